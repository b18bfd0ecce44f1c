<script lang="ts" generics="T">
  import type { Snippet } from 'svelte';
  import { lang } from '../i18n/index.svelte';
  import type { Action } from './action';
  import Paged from './Paged.svelte';
  import RowMenu from './RowMenu.svelte';

  /** A list of objects, a page at a time, with one menu for the actions of each. */
  interface Props {
    rows: T[];
    columns: string[];
    cells: Snippet<[T]>;
    /** Identifies a row, so that an open menu stays with it when the list changes. */
    key: (row: T) => string;
    /** How the menu is announced. By default, the key. */
    name?: (row: T) => string;
    actions?: (row: T) => (Action | false)[];
  }
  let { rows, columns, cells, key, name = key, actions }: Props = $props();
</script>

<Paged {rows}>
  {#snippet children(shown)}
    <table class="list">
      <thead>
        <tr>
          {#each columns as column, index (index)}<th>{column}</th>{/each}
          {#if actions}<th><span class="hidden">{lang.t.common.actions}</span></th>{/if}
        </tr>
      </thead>
      <tbody>
        {#each shown as row (key(row))}
          <tr>
            {@render cells(row)}
            {#if actions}<td class="does"><RowMenu name={name(row)} actions={actions(row)} /></td>{/if}
          </tr>
        {/each}
      </tbody>
    </table>
  {/snippet}
</Paged>
