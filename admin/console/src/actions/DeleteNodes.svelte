<script lang="ts">
  import { untrack } from 'svelte';
  import type { NodeRow } from '../api/types';
  import { lang } from '../i18n/index.svelte';
  import Field from '../parts/Field.svelte';
  import FormDialog from '../parts/FormDialog.svelte';
  import { changeNodes, counted } from '../state/nodes';
  import { commands } from '../text/commands';

  interface Props {
    nodes: NodeRow[];
    onclose: () => void;
    ondone?: () => void;
  }
  let { nodes: given, onclose, ondone = () => {} }: Props = $props();
  const nodes = untrack(() => [...given]);
  const t = $derived(lang.t);
  const SHOWN = 8;
  /** More than that many nobody deletes by a slip of the hand. */
  const TYPED_FROM = 5;
  const word = nodes.length < TYPED_FROM ? '' : String(nodes.length);
  let typed = $state('');
  const served = [...new Set(nodes.flatMap((node) => node.servedRoutes))];
  const signing = nodes.filter((node) => node.signing).map((node) => node.name);
  const line = commands(
    nodes.map(({ id }) => id),
    (id) => ['nodes', 'delete', '--identifier', id, '--force'],
  );

  async function remove() {
    await changeNodes(nodes, { delete: true }, t.actions.deleted, line);
    ondone();
  }
</script>

<FormDialog
  title={t.actions.deleteTitle(counted(nodes))}
  submit={t.actions.deleteSubmit}
  isDangerous
  isReady={typed.trim() === word}
  action={remove}
  {onclose}
  command={line}
>
  {#if nodes.length > 1}
    <ul>
      {#each nodes.slice(0, SHOWN) as node (node.id)}<li><bdi>{node.name}</bdi></li>{/each}
      {#if nodes.length > SHOWN}<li class="soft">{t.common.andMore(nodes.length - SHOWN)}</li>{/if}
    </ul>
  {/if}
  <p>{t.actions.deleteText}</p>
  {#if served.length > 0}<p class="warn">{t.actions.deleteRoutes(served.slice(0, SHOWN).join(', '))}</p>{/if}
  {#if signing.length > 0}<p class="warn">{t.lock.deleteSigning(signing.join(', '))}</p>{/if}
  {#if word}
    <Field label={t.actions.deleteType(word)}>
      <input bind:value={typed} inputmode="numeric" autocomplete="off" />
    </Field>
  {/if}
</FormDialog>

<style>
  ul {
    padding-inline-start: 1.2rem;
    overflow-wrap: anywhere;
  }
</style>
