<script lang="ts">
  import { untrack } from 'svelte';
  import type { NodePage, NodeRow } from '../api/types';
  import { lang } from '../i18n/index.svelte';
  import Field from '../parts/Field.svelte';
  import FormDialog from '../parts/FormDialog.svelte';
  import TagInput from '../parts/TagInput.svelte';
  import { NODES, changeNodes, counted } from '../state/nodes';
  import { client, session } from '../state/session.svelte';
  import { commands } from '../text/commands';
  import { tagProblem } from '../text/tags';

  let { nodes: given, onclose }: { nodes: NodeRow[]; onclose: () => void } = $props();
  // What was selected when the form was opened, whatever the list does meanwhile.
  const nodes = untrack(() => [...given]);
  const t = $derived(lang.t);
  const present = [...new Set(nodes.flatMap((node) => node.tags))].sort();
  let add = $state<string[]>([]);
  let remove = $state<string[]>([]);
  let known = $state<string[]>([]);
  const allowed = session.may.tags('devices:core');
  let input: TagInput;

  void client.get<NodePage>(`${NODES}?limit=1&facets=true`).then(
    (page) => (known = (page.facets?.tags ?? []).map(({ name }) => name)),
    () => undefined,
  );

  const after = (node: NodeRow) => [...new Set([...node.tags.filter((tag) => !remove.includes(tag)), ...add])].sort();
  const touched = $derived(nodes.filter((node) => after(node).join() !== [...node.tags].sort().join()));
  const line = $derived(
    commands(touched, (node) => ['nodes', 'tag', '--identifier', node.id, '--tags', after(node).join(',')]),
  );

  function save() {
    return changeNodes(nodes, { tags: { add, remove } }, t.actions.tagsDone, line);
  }
</script>

<FormDialog
  title={t.actions.tagsTitle(counted(nodes))}
  submit={t.common.save}
  isValid={() => input.finish()}
  action={save}
  {onclose}
  command={line}
>
  <Field label={t.actions.tagsAdd} hint={t.actions.tagsHint}>
    <TagInput
      bind:this={input}
      bind:values={add}
      known={(allowed ?? known).filter((tag) => !present.includes(tag) || nodes.length > 1)}
      label={t.actions.tagsAdd}
      placeholder="tag:web"
      check={(word) => tagProblem(t, word, allowed)}
    />
  </Field>
  {#if present.length > 0}
    <fieldset>
      <legend>{t.actions.tagsRemove}</legend>
      {#each present as tag (tag)}
        <label class="tick"><input type="checkbox" value={tag} bind:group={remove} /><bdi>{tag}</bdi></label>
      {/each}
    </fieldset>
  {:else if (allowed ?? known).length === 0}
    <p class="soft">{t.actions.tagsNone}</p>
  {/if}
</FormDialog>

<style>
  fieldset {
    border: 0;
    max-height: 12rem;
    overflow: auto;
  }

  legend {
    font-weight: 600;
  }
</style>
