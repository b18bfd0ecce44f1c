<script lang="ts">
  import { lang } from '../i18n/index.svelte';
  import type { Action } from './action';
  import ActionMenu from './ActionMenu.svelte';

  /** The button that opens the actions of a row. A row without any has none. */
  let { name, actions: given }: { name: string; actions: (Action | false)[] } = $props();
  const actions = $derived(given.filter((action) => action !== false));
  const label = $derived(lang.t.machines.menu(name));
  let anchor = $state<HTMLElement>();
  let isOpen = $state(false);

  function close() {
    isOpen = false;
    anchor?.focus();
  }
</script>

{#if actions.length > 0}
  <button
    bind:this={anchor}
    type="button"
    class="quiet small"
    aria-label={label}
    aria-haspopup="menu"
    aria-expanded={isOpen}
    onclick={() => (isOpen = !isOpen)}
  >
    ⋯
  </button>
  {#if isOpen && anchor}<ActionMenu {label} {anchor} {actions} onclose={close} />{/if}
{/if}
