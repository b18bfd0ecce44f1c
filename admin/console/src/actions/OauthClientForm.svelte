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
  import { replacerOf } from '../state/replace';
  import { CLIENT_SCOPES } from '../state/rights';
  import { session } from '../state/session.svelte';
  import { claimLines, parseClaims } from '../text/claims';
  import { command, curl } from '../text/commands';
  import { tagProblem } from '../text/tags';

  /** Creates or changes an OAuth client, or a federated identity: a client that has a token in place of a secret. */
  interface Props {
    isFederated: boolean;
    edited: TailscaleKey | undefined;
    onclose: () => void;
    oncreated: (key: TailscaleKey) => void;
  }
  let { isFederated, edited, onclose, oncreated }: Props = $props();
  const t = $derived(lang.t);
  const old = untrack(() => edited);
  const replace = old && replacerOf(`${KEYS}/${old.id}`);
  const before = { scopes: old?.scopes ?? [], tags: old?.tags ?? [], description: old?.description ?? '' };

  const trustBefore = {
    keyType: 'federated',
    issuer: old?.issuer ?? '',
    subject: old?.subject ?? '',
    audience: old?.audience ?? '',
    customClaimRules: old?.customClaimRules ?? {},
    jwks: old?.jwks ?? '',
  };

  const granted = (scope: string) => [scope, `${scope}:read`].find((name) => before.scopes.includes(name)) ?? '';
  /** For each of `CLIENT_SCOPES`: its name, the same with `:read`, or nothing. */
  const grants = $state(CLIENT_SCOPES.map(granted));
  // Most federated identities only let a job join.
  if (untrack(() => isFederated) && !old && session.may.grant('auth_keys'))
    grants[CLIENT_SCOPES.indexOf('auth_keys')] = 'auth_keys';
  let tags = $state([...before.tags]);
  let description = $state(before.description);
  let issuer = $state(trustBefore.issuer);
  let subject = $state(trustBefore.subject);
  let audience = $state(trustBefore.audience);
  let claimText = $state(claimLines(trustBefore.customClaimRules).join('\n'));
  let jwks = $state(trustBefore.jwks);
  let tagInput: TagInput;

  const claims = $derived(parseClaims(claimText));
  const trust = $derived({
    keyType: 'federated',
    issuer: issuer.trim(),
    subject: subject.trim(),
    audience: audience.trim(),
    customClaimRules: claims.rules,
    jwks: jwks.trim(),
  });
  const isTrustReady = $derived(trust.issuer !== '' && trust.subject !== '' && claims.wrong === '');
  const trustFlags = $derived([
    `--issuer=${trust.issuer || 'URL'}`,
    `--subject=${trust.subject || 'PATTERN'}`,
    ...(trust.audience ? [`--audience=${trust.audience}`] : []),
    ...claimLines(claims.rules).map((rule) => `--claim=${rule}`),
    ...(trust.jwks ? ['--jwks', 'jwks.json'] : []),
  ]);
  const wanted = $derived({
    ...{ scopes: grants.filter(Boolean), tags: [...tags], description: description.trim() },
    ...(isFederated ? trust : {}),
  });
  const line = $derived(
    old
      ? curl('PUT', `${session.serverUrl}${KEYS}/${old.id}`, wanted)
      : command(
          'oauth-clients',
          ...(isFederated ? ['federated', 'create', ...trustFlags] : ['create']),
          ...(wanted.scopes.length > 0 ? wanted.scopes : ['SCOPE']).flatMap((scope) => ['--scope', scope]),
          ...tags.flatMap((tag) => ['--tag', tag]),
          ...(wanted.description ? [`--description=${wanted.description}`] : []),
        ),
  );

  async function save() {
    if (!old || !replace) {
      const json = { keyType: 'client', ...wanted };
      return oncreated(await changes.send<TailscaleKey>({ path: KEYS, method: 'POST', json }));
    }
    await replace(wanted);
    const restore = replacerOf(`${KEYS}/${old.id}`);
    const restored = { ...before, ...(isFederated ? trustBefore : {}) };
    changes.tell({ text: t.oauth.saved(wanted.description || old.id), command: line, undo: () => restore(restored) });
  }
</script>

<FormDialog
  title={old ? t.oauth.editTitle(old.description || old.id) : isFederated ? t.federation.add : t.oauth.add}
  submit={old ? t.common.save : t.common.create}
  isReady={wanted.scopes.length > 0 && (!isFederated || isTrustReady)}
  isValid={() => tagInput.finish()}
  isWide
  action={save}
  {onclose}
  command={line}
>
  <Field label={t.keys.description}><input bind:value={description} autocomplete="off" maxlength="255" /></Field>
  {#if isFederated}
    <Field label={t.federation.issuer}>
      <input
        name="issuer"
        bind:value={issuer}
        placeholder="https://token.actions.githubusercontent.com"
        autocomplete="off"
      />
    </Field>
    <Field label={t.federation.subject} hint={t.federation.subjectHint}>
      <input name="subject" bind:value={subject} placeholder="repo:example/app:*" autocomplete="off" />
    </Field>
    <Field label={t.federation.audience} hint={old ? '' : t.federation.audienceHint}>
      <input name="audience" bind:value={audience} required={old !== undefined} autocomplete="off" />
    </Field>
    <Field label={t.federation.claims} hint={t.federation.claimsHint}>
      <textarea name="claims" rows="2" bind:value={claimText} aria-invalid={claims.wrong !== ''} spellcheck="false"
      ></textarea>
    </Field>
    {#if claims.wrong}<p class="bad">{t.federation.wrongClaim(claims.wrong)}</p>{/if}
    <Field label={t.federation.jwks} hint={t.federation.jwksHint}>
      <textarea name="jwks" rows="2" bind:value={jwks} spellcheck="false"></textarea>
    </Field>
  {/if}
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
