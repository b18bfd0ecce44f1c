<script lang="ts">
  import type { ApiKey, ApiKeys, OneApiKey, PreAuthKey, PreAuthKeys } from '../api/types';
  import { lang } from '../i18n/index.svelte';
  import Command from '../parts/Command.svelte';
  import Creator from '../parts/Creator.svelte';
  import Deed from '../parts/Deed.svelte';
  import Empty from '../parts/Empty.svelte';
  import Field from '../parts/Field.svelte';
  import FormDialog from '../parts/FormDialog.svelte';
  import Loading from '../parts/Loading.svelte';
  import Moment from '../parts/Moment.svelte';
  import OauthClients from '../parts/OauthClients.svelte';
  import State from '../parts/State.svelte';
  import Table from '../parts/Table.svelte';
  import { changes } from '../state/changes.svelte';
  import { clock } from '../state/clock.svelte';
  import { allUsers } from '../state/nodes';
  import { resource } from '../state/resource.svelte';
  import { ROLE_OF_KEY, type KeyRole } from '../state/rights';
  import { client, session } from '../state/session.svelte';
  import { command } from '../text/commands';
  import { matches } from '../text/search';

  const t = $derived(lang.t);
  const may = $derived(session.may);
  const preAuth = resource(
    async () => (await client.get<PreAuthKeys>('/api/v1/preauthkey')).preAuthKeys,
    ['pre-auth key', 'user'],
  );
  const api = resource(
    async () => (may.read('api_access_tokens') ? (await client.get<ApiKeys>('/api/v1/apikey')).apiKeys : []),
    ['api key', 'user'],
  );
  const users = resource(async () => (may.write('api_access_tokens') ? allUsers() : []), ['user']);
  const userOf = (key: ApiKey) => users.value?.find(({ name }) => name === key.user);
  let showsOld = $state(false);
  let search = $state('');

  const isPast = (at: string | null) => at !== null && Date.parse(at) <= clock.now;
  const isGood = (key: PreAuthKey) => !isPast(key.expiration) && (key.reusable || !key.used);
  const newest = <T extends { createdAt: string | null }>(keys: T[]) =>
    [...keys].sort((a, b) => (b.createdAt ?? '').localeCompare(a.createdAt ?? ''));

  let ending = $state.raw<{ name: string; text: string; line: string; end: () => Promise<unknown> } | null>(null);

  function endPreAuth(key: PreAuthKey) {
    ending = {
      name: key.key,
      text: t.keys.endText,
      line: command('preauthkeys', 'expire', '--id', key.id),
      end: () => changes.send({ path: '/api/v1/preauthkey/expire', method: 'POST', json: { id: key.id } }),
    };
  }

  function endApi(key: ApiKey) {
    ending = {
      name: key.prefix,
      text: session.info?.keyPrefix === key.prefix ? t.keys.endOwn : t.keys.endApiText,
      line: command('apikeys', 'expire', '--id', key.id),
      end: () => changes.send({ path: '/api/v1/apikey/expire', method: 'POST', json: { id: key.id } }),
    };
  }

  let isMaking = $state(false);
  let role = $state<KeyRole>('read_only');
  let user = $state('');
  let days = $state(90);
  let description = $state('');
  let made = $state('');
  const active = $derived((users.value ?? []).filter(({ suspended }) => !suspended));
  const owners = $derived(active.filter((one) => may.keyFor(role, one)));
  const hasUser = $derived(role === 'user' || role === 'personal');
  const owner = $derived(owners.find(({ id }) => id === user));
  const FLAGS: Partial<Record<KeyRole, string[]>> = {
    read_only: ['--read-only'],
    network_admin: ['--role', 'network-admin'],
    it_admin: ['--role', 'it-admin'],
    personal: ['--role', 'personal'],
  };
  const makeLine = $derived(
    command(
      'apikeys',
      'create',
      '--expiration',
      `${days}d`,
      ...(FLAGS[role] ?? []),
      ...(hasUser ? ['--user', owner?.name ?? 'NAME'] : []),
      ...(description.trim() ? [`--description=${description.trim()}`] : []),
    ),
  );

  async function make() {
    const expiration = new Date(clock.read() + days * 86_400_000).toISOString();
    const json = {
      role,
      expiration,
      ...(hasUser ? { user } : {}),
      ...(description.trim() ? { description: description.trim() } : {}),
    };
    const { apiKey } = await changes.send<OneApiKey>({ path: '/api/v1/apikey', method: 'POST', json });
    made = apiKey;
    description = '';
  }

  function roleName(of: KeyRole): string {
    if (of === 'user') return t.keys.roleUser;
    if (of === 'personal') return t.keys.rolePersonal;
    const same = ROLE_OF_KEY[of];
    return same ? t.roles.names[same] : of;
  }

  const roleText = $derived(role === 'personal' ? t.keys.personalText : t.roles.texts[ROLE_OF_KEY[role] ?? 'member']);
</script>

<div class="page">
  <header>
    <h1>{t.keys.title}</h1>
    <input type="search" data-search bind:value={search} aria-label={t.keys.search} placeholder={t.keys.search} />
    <label class="tick"><input type="checkbox" bind:checked={showsOld} />{t.keys.showOld}</label>
  </header>

  <section class="card">
    <header>
      <div>
        <h2>{t.keys.preAuth}</h2>
        <p class="soft">{t.keys.preAuthHint}</p>
      </div>
      {#if may.addMachines}<a class="button main" href="#/add">{t.keys.newPreAuth}</a>{/if}
    </header>
    <Loading of={preAuth}>
      {#snippet children(all)}
        {@const keys = newest(all).filter(
          (key) =>
            (showsOld || isGood(key)) && matches(search, key.key, key.description, key.user?.name, ...key.aclTags),
        )}
        {#if keys.length === 0}
          <Empty
            title={search ? t.common.noMatch : t.keys.noPreAuth}
            text={may.addMachines && !search ? t.keys.noPreAuthNext : ''}
          />
        {:else}
          <Table
            rows={keys}
            columns={[t.common.name, t.keys.owner, t.keys.kind, t.keys.creator, t.keys.ends]}
            key={({ id }) => id}
            name={({ key }) => key}
            actions={(key) => [
              isGood(key) &&
                may.expirePreAuthKey(key) && { label: t.keys.end, kind: 'danger', run: () => endPreAuth(key) },
            ]}
          >
            {#snippet cells(key)}
              <td>
                <span class="mono">{key.key}</span>{#if key.description}<div class="soft">
                    <bdi>{key.description}</bdi>
                  </div>{/if}
              </td>
              <td data-label={t.keys.owner}>
                {#if key.aclTags.length > 0}{#each key.aclTags as tag (tag)}<span class="tag">
                      <bdi>{tag}</bdi>
                    </span>{' '}{/each}
                {:else}<bdi>{key.user?.name ?? ''}</bdi>{/if}
              </td>
              <td data-label={t.keys.kind}>
                {key.reusable ? t.keys.reusable : t.keys.once}{key.ephemeral ? `, ${t.keys.ephemeral}` : ''}
                {#if !key.preauthorized}<span class="tag" title={t.add.needsApproval}>
                    {t.keys.needsApproval}
                  </span>{/if}
              </td>
              <td data-label={t.keys.creator}><Creator of={key.createdBy} /></td>
              <td data-label={t.keys.ends}>
                {#if isGood(key)}<Moment at={key.expiration} otherwise={t.common.never} />
                {:else}<State kind="off" text={isPast(key.expiration) ? t.keys.ended : t.keys.used} />{/if}
              </td>
            {/snippet}
          </Table>
        {/if}
      {/snippet}
    </Loading>
  </section>

  {#if may.read('api_access_tokens')}
    <section class="card">
      <header>
        <div>
          <h2>{t.keys.api}</h2>
          <p class="soft">{t.keys.apiHint}</p>
        </div>
        {#if may.write('api_access_tokens')}<Deed onclick={() => (isMaking = true)}>{t.keys.newApi}</Deed>{/if}
      </header>
      {#if made}
        <div class="inner">
          <Command text={made} title="{t.keys.newKey}. {t.keys.once_}" prominent />
          <div><button type="button" onclick={() => (made = '')}>{t.common.close}</button></div>
        </div>
      {/if}
      <Loading of={api}>
        {#snippet children(all)}
          {@const keys = newest(all).filter(
            (key) =>
              !['oauth_client', 'federated_identity'].includes(key.role) &&
              (showsOld || !isPast(key.expiration)) &&
              matches(search, key.prefix, key.description, key.user, key.person),
          )}
          {#if keys.length === 0}
            <Empty title={search ? t.common.noMatch : t.keys.noApi} />
          {:else}
            <Table
              rows={keys}
              columns={[t.common.name, t.keys.role, t.keys.creator, t.keys.lastUsed, t.keys.ends]}
              key={({ id }) => id}
              name={({ prefix }) => prefix}
              actions={(key) => [
                !isPast(key.expiration) &&
                  may.expireApiKey(key, userOf(key)) && { label: t.keys.end, kind: 'danger', run: () => endApi(key) },
              ]}
            >
              {#snippet cells(key)}
                <td>
                  <span class="mono">{key.prefix}</span>{#if key.person}<div class="soft">
                      {t.keys.session(key.person)}
                    </div>{:else if key.description}<div class="soft"><bdi>{key.description}</bdi></div>{/if}
                </td>
                <td data-label={t.keys.role}>
                  {roleName(key.role)}
                  {#if key.user}<bdi class="tag short" title={key.user}>{key.user}</bdi>{/if}
                </td>
                <td data-label={t.keys.creator}><Creator of={key.createdBy} /></td>
                <td data-label={t.keys.lastUsed} class="soft">
                  <Moment at={key.lastSeen} otherwise={t.machines.neverSeen} />
                </td>
                <td data-label={t.keys.ends}>
                  {#if isPast(key.expiration)}<State kind="off" text={t.keys.ended} />{:else}<Moment
                      at={key.expiration}
                      otherwise={t.common.never}
                    />{/if}
                </td>
              {/snippet}
            </Table>
          {/if}
        {/snippet}
      </Loading>
    </section>
  {/if}

  {#if may.read('oauth_keys')}<OauthClients {showsOld} {search} /><OauthClients {showsOld} {search} isFederated />{/if}
</div>

{#if ending}
  {@const { name, text, line, end } = ending}
  <FormDialog
    title={t.keys.endTitle(name)}
    submit={t.keys.end}
    isDangerous
    action={async () => {
      await end();
      changes.tell({ text: t.keys.keyEnded(name), command: line });
    }}
    onclose={() => (ending = null)}
    command={line}
  >
    <p>{text}</p>
  </FormDialog>
{/if}

{#if isMaking}
  <FormDialog
    title={t.keys.newApi}
    submit={t.common.create}
    isReady={!hasUser || owner !== undefined}
    action={make}
    onclose={() => (isMaking = false)}
    command={makeLine}
  >
    <Field label={t.keys.role} hint={roleText}>
      <select bind:value={role}>
        {#each may.keyRoles(active) as one (one)}<option value={one}>{roleName(one)}</option>{/each}
      </select>
    </Field>
    {#if hasUser}
      <Field label={t.add.ownerUser}>
        <select bind:value={user}>
          {#each owners as one (one.id)}<option value={one.id}>{one.name}</option>{/each}
        </select>
      </Field>
    {/if}
    <Field label={t.keys.description}>
      <input bind:value={description} autocomplete="off" maxlength="255" />
    </Field>
    <Field label={t.keys.life}>
      <select bind:value={days}>
        <option value={30}>{t.keys.month}</option>
        <option value={90}>{t.keys.quarter}</option>
        <option value={365}>{t.keys.year}</option>
      </select>
    </Field>
  </FormDialog>
{/if}
