<script lang="ts">
  import type { EmptyWithWarnings, TailscaleKey, TailscaleKeys } from '../api/types';
  import OauthClientForm, { KEYS } from '../actions/OauthClientForm.svelte';
  import { lang } from '../i18n/index.svelte';
  import { changes } from '../state/changes.svelte';
  import { resource } from '../state/resource.svelte';
  import { client, session } from '../state/session.svelte';
  import { claimLines } from '../text/claims';
  import { command } from '../text/commands';
  import { matches } from '../text/search';
  import Command from './Command.svelte';
  import Creator from './Creator.svelte';
  import Deed from './Deed.svelte';
  import Empty from './Empty.svelte';
  import FormDialog from './FormDialog.svelte';
  import Loading from './Loading.svelte';
  import State from './State.svelte';
  import Table from './Table.svelte';

  /** The OAuth clients, or the federated identities. */
  let {
    showsOld,
    search,
    isFederated = false,
  }: { showsOld: boolean; search: string; isFederated?: boolean } = $props();
  const t = $derived(lang.t);
  const may = $derived(session.may);
  const found = resource(
    async () =>
      (await client.get<TailscaleKeys>(`${KEYS}?all=true`)).keys.filter(
        (key) => key.keyType === (isFederated ? 'federated' : 'client'),
      ),
    ['api key', 'user'],
  );
  let form = $state.raw<{ edited?: TailscaleKey } | null>(null);
  let created = $state.raw<TailscaleKey | null>(null);
  let deleting = $state.raw<TailscaleKey | null>(null);

  const name = (key: TailscaleKey) => key.description || key.id;
  const mayChange = ({ scopes = [] }: TailscaleKey) => may.expireApiKey({ role: 'oauth_client', scopes }, undefined);
  const deleteLine = (key: TailscaleKey) =>
    command('oauth-clients', ...(isFederated ? ['federated'] : []), 'delete', `--id=${key.id}`);

  async function remove(key: TailscaleKey) {
    const { warnings = [] } = await changes.send<EmptyWithWarnings>({ path: `${KEYS}/${key.id}`, method: 'DELETE' });
    if (created?.id === key.id) created = null;
    changes.tell({ text: t.actions.deleted(name(key)), details: warnings, command: deleteLine(key) });
  }
</script>

<section class="card">
  <header>
    <div>
      <h2>{isFederated ? t.federation.title : t.oauth.title}</h2>
      <p class="soft">{isFederated ? t.federation.hint : t.oauth.hint}</p>
    </div>
    {#if may.write('oauth_keys')}<Deed onclick={() => (form = {})}>
        {isFederated ? t.federation.add : t.oauth.add}
      </Deed>{/if}
  </header>
  {#if created}
    <div class="inner" {@attach (secret) => secret.scrollIntoView({ block: 'nearest' })}>
      <Command text={created.id} title={t.oauth.id} prominent />
      {#if isFederated}<Command text={created.audience ?? ''} title={t.federation.audience} prominent />
      {:else}<Command text={created.key ?? ''} title={t.oauth.secret} prominent />{/if}
      {#if created.authKey}<Command text={created.authKey} title={t.oauth.authKey} prominent />{/if}
      <div><button type="button" onclick={() => (created = null)}>{t.common.close}</button></div>
    </div>
  {/if}
  <Loading of={found}>
    {#snippet children(all)}
      {@const keys = all
        .filter((key) => (showsOld || !key.invalid) && matches(search, key.id, key.description))
        .reverse()}
      {#if keys.length === 0}
        <Empty title={search ? t.common.noMatch : isFederated ? t.federation.none : t.oauth.none} />
      {:else}
        <Table
          rows={keys}
          columns={[t.common.name, t.oauth.scopes, t.add.ownerTags, t.keys.creator]}
          key={({ id }) => id}
          {name}
          actions={(key) => [
            mayChange(key) && !key.invalid && { label: t.common.edit, run: () => (form = { edited: key }) },
            mayChange(key) && { label: t.common.delete, kind: 'danger', run: () => (deleting = key) },
          ]}
        >
          {#snippet cells(key)}
            <td>
              <span class="mono">{key.id}</span>
              {#if key.invalid}<State kind="off" text={t.keys.ended} />{/if}
              {#if key.description}<div class="soft"><bdi>{key.description}</bdi></div>{/if}
              {#if isFederated}
                {@const rules = { iss: key.issuer, sub: key.subject, aud: key.audience }}
                {#each [rules, key.customClaimRules ?? {}].flatMap(claimLines) as rule, index (index)}
                  <div class="soft mono"><bdi>{rule}</bdi></div>
                {/each}
              {/if}
            </td>
            <td data-label={t.oauth.scopes}>
              {#each key.scopes ?? [] as scope (scope)}<span class="tag">{scope}</span>{' '}{/each}
            </td>
            <td data-label={key.tags ? t.add.ownerTags : undefined}>
              {#each key.tags ?? [] as tag (tag)}<bdi class="tag short">{tag}</bdi>{' '}{/each}
            </td>
            <td data-label={t.keys.creator}><Creator of={key.createdBy} /></td>
          {/snippet}
        </Table>
      {/if}
    {/snippet}
  </Loading>
</section>

{#if form}
  <OauthClientForm
    {isFederated}
    edited={form.edited}
    onclose={() => (form = null)}
    oncreated={(key) => (created = key)}
  />
{:else if deleting}
  {@const key = deleting}
  <FormDialog
    title={t.actions.deleteTitle(name(key))}
    submit={t.actions.deleteSubmit}
    isDangerous
    action={() => remove(key)}
    onclose={() => (deleting = null)}
    command={deleteLine(key)}
  >
    <p>{isFederated ? t.federation.deleteText : t.oauth.deleteText}</p>
  </FormDialog>
{/if}
