<script lang="ts" module>
  export const KEYS = '/api/v2/tailnet/-/keys';
</script>

<script lang="ts">
  import { untrack } from 'svelte';
  import type { TailscaleKey } from '../api/types';
  import { lang } from '../i18n/index.svelte';
  import Field from '../parts/Field.svelte';
  import FormDialog from '../parts/FormDialog.svelte';
  import TagInput from '../parts/TagInput.svelte';
  import { changes } from '../state/changes.svelte';
  import { CLIENT_SCOPES } from '../state/rights';
  import { session } from '../state/session.svelte';
  import { command, curl } from '../text/commands';
  import { tagProblem } from '../text/tags';

  /** Creates an OAuth client, or changes one. */
  interface Props {
    edited: TailscaleKey | undefined;
    onclose: () => void;
    oncreated: (key: TailscaleKey) => void;
  }
  let { edited, onclose, oncreated }: Props = $props();
  const t = $derived(lang.t);
  const old = untrack(() => edited);
  const before = { scopes: old?.scopes ?? [], tags: old?.tags ?? [], description: old?.description ?? '' };

  const granted = (scope: string) => [scope, `${scope}:read`].find((name) => before.scopes.includes(name)) ?? '';
  /** For each of `CLIENT_SCOPES`: its name, the same with `:read`, or nothing. */
  const grants = $state(CLIENT_SCOPES.map(granted));
  let tags = $state([...before.tags]);
  let description = $state(before.description);
  let tagInput: TagInput;

  const wanted = $derived({ scopes: grants.filter(Boolean), tags: [...tags], description: description.trim() });
  const line = $derived(
    old
      ? curl('PUT', `${session.serverUrl}${KEYS}/${old.id}`, wanted)
      : command(
          'oauth-clients',
          'create',
          ...(wanted.scopes.length > 0 ? wanted.scopes : ['SCOPE']).flatMap((scope) => ['--scope', scope]),
          ...tags.flatMap((tag) => ['--tag', tag]),
          ...(wanted.description ? [`--description=${wanted.description}`] : []),
        ),
  );

  async function save() {
    if (!old) {
      const json = { keyType: 'client', ...wanted };
      return oncreated(await changes.send<TailscaleKey>({ path: KEYS, method: 'POST', json }));
    }
    const put = (json: typeof before) => changes.send({ path: `${KEYS}/${old.id}`, method: 'PUT', json });
    await put(wanted);
    changes.tell({ text: t.oauth.saved(wanted.description || old.id), command: line, undo: () => put(before) });
  }
</script>

<FormDialog
  title={old ? t.oauth.editTitle(old.description || old.id) : t.oauth.add}
  submit={old ? t.common.save : t.common.create}
  isReady={wanted.scopes.length > 0}
  isValid={() => tagInput.finish()}
  isWide
  action={save}
  {onclose}
  command={line}
>
  <Field label={t.keys.description}><input bind:value={description} autocomplete="off" maxlength="255" /></Field>
  <fieldset>
    <legend>{t.oauth.scopes}</legend>
    {#each CLIENT_SCOPES as scope, index (scope)}
      <label>
        <span>{t.oauth.scopeNames[scope]} <span class="mono soft">{scope}</span></span>
        <select bind:value={grants[index]} name={scope}>
          <option value="">{t.oauth.noAccess}</option>
          <option value="{scope}:read">{t.oauth.read}</option>
          {#if session.may.grant(scope)}<option value={scope}>{t.oauth.write}</option>{/if}
        </select>
      </label>
    {/each}
  </fieldset>
  <Field label={t.add.ownerTags} hint={t.oauth.tagsHint}>
    <TagInput
      bind:this={tagInput}
      bind:values={tags}
      known={[]}
      label={t.add.ownerTags}
      placeholder="tag:ci"
      check={(word) => tagProblem(t, word, null)}
    />
  </Field>
</FormDialog>

<style>
  fieldset {
    display: grid;
    grid-template-columns: repeat(auto-fit, minmax(min(100%, 19rem), 1fr));
    gap: 0.3rem 1.5rem;
    min-width: 0;
    border: 0;
  }

  legend {
    padding: 0 0 0.2rem;
    font-weight: 600;
  }

  label {
    display: grid;
    grid-template-columns: minmax(0, 1fr) 7.5rem;
    align-items: center;
    gap: 0.5rem;
    line-height: 1.25;
  }

  .mono {
    display: block;
    font-size: 0.82em;
  }
</style>
