<script lang="ts">
  import type { EmptyWithWarnings, NodePage, OneUserWithWarnings, User } from '../api/types';
  import InviteUser from '../actions/InviteUser.svelte';
  import SuspendUser from '../actions/SuspendUser.svelte';
  import UserRole from '../actions/UserRole.svelte';
  import { guide } from '../i18n/guide';
  import { lang } from '../i18n/index.svelte';
  import Deed from '../parts/Deed.svelte';
  import Empty from '../parts/Empty.svelte';
  import Field from '../parts/Field.svelte';
  import FormDialog from '../parts/FormDialog.svelte';
  import Invitations from '../parts/Invitations.svelte';
  import Loading from '../parts/Loading.svelte';
  import Moment from '../parts/Moment.svelte';
  import ProviderCheck from '../parts/ProviderCheck.svelte';
  import State from '../parts/State.svelte';
  import Table from '../parts/Table.svelte';
  import { changes } from '../state/changes.svelte';
  import { allUsers, NODES } from '../state/nodes';
  import { policyOverview } from '../state/policy';
  import { resource } from '../state/resource.svelte';
  import { hashOf, router } from '../state/router.svelte';
  import { client, session } from '../state/session.svelte';
  import { command } from '../text/commands';
  import { matches } from '../text/search';

  const t = $derived(lang.t);
  const g = $derived(guide(lang.code));
  const may = $derived(session.may);
  const roleName = (user: User) => t.roles.names[user.role];
  const users = resource(allUsers, ['user']);
  // A check that changes no access causes no event.
  $effect(() => {
    const timer = setInterval(() => {
      if (!document.hidden && users.value?.[0]?.providerCheck) users.readSoon();
    }, 60_000);
    return () => clearInterval(timer);
  });
  const counts = resource(async () => {
    const { facets } = await client.get<NodePage>(`${NODES}?limit=1&facets=true`);
    return new Map((facets?.users ?? []).map(({ id, count }) => [id, count]));
  }, ['node', 'user']);
  const overview = resource(policyOverview, ['policy', 'user']);
  const groupsOf = ({ id }: User): string[] => overview.value?.groupsOfUsers[id] ?? [];
  const search = $derived(router.route.query.get('search') ?? '');
  const fits = (user: User) =>
    matches(
      search,
      user.name,
      user.displayName,
      user.email,
      roleName(user),
      ...groupsOf(user),
      user.suspended ? t.users.suspended : '',
      user.providerCheck ? t.users.checks[user.providerCheck.state] : '',
    );

  const names = $derived(new Map(users.value?.map(({ id, name }) => [id, name])));
  const managed = ({ manages }: User) =>
    manages
      ? [
          ...manages.users.flatMap((id) => names.get(id) ?? []),
          ...manages.tags,
          ...(manages.roleTags ?? []).map((tag) => `+${tag}`),
        ].join(', ')
      : '';

  type Form = 'add' | 'invite' | 'rename' | 'delete' | 'role' | 'suspend' | 'restore';
  let open = $state.raw<{ what: Form; user?: User } | null>(null);
  let name = $state('');
  let displayName = $state('');
  let email = $state('');

  function begin(what: Form, user?: User) {
    [name, displayName, email] = [user?.name ?? '', '', ''];
    open = user ? { what, user } : { what };
  }

  const mayInvite = $derived(may.write('users') && may.write('api_access_tokens'));
  const actions = (user: User) => {
    const form = (label: string, what: Form) => ({ label, run: () => begin(what, user) });
    return [
      mayInvite && !user.suspended && user.role === 'member' && form(g.invite.create, 'invite'),
      may.rolesFor(user).length > 0 && form(t.users.role, 'role'),
      may.renameUser(user) && form(t.common.rename, 'rename'),
      user.suspended
        ? may.restore(user) && form(t.users.restore, 'restore')
        : may.suspend(user) && form(t.users.suspend, 'suspend'),
      may.renameUser(user) && { ...form(t.common.delete, 'delete'), kind: 'danger' as const },
    ];
  };

  const createLine = $derived(
    command(
      'users',
      'create',
      name.trim() || 'NAME',
      ...(displayName ? ['--display-name', displayName] : []),
      ...(email ? ['--email', email] : []),
    ),
  );

  async function create() {
    const json = { name: name.trim(), displayName, email };
    await changes.send({ path: '/api/v1/user', method: 'POST', json });
    changes.tell({ text: t.users.created(json.name), command: createLine });
  }

  async function rename(user: User) {
    const to = name.trim();
    const path = (wanted: string) => `/api/v1/user/${user.id}/rename/${encodeURIComponent(wanted)}`;
    const { warnings = [] } = await changes.send<OneUserWithWarnings>({ path: path(to), method: 'POST', json: {} });
    changes.tell({
      text: t.users.renamed(user.name, to),
      details: warnings,
      command: command('users', 'rename', '--identifier', user.id, '--new-name', to),
      undo: () => changes.send({ path: path(user.name), method: 'POST', json: {} }),
    });
  }

  const restoreLine = (user: User) => command('users', 'restore', '--identifier', user.id);

  async function restore(user: User) {
    await changes.send({ path: `/api/v1/cluster/users/${user.id}/restore`, method: 'POST', json: {} });
    changes.tell({ text: t.users.restored(user.name), command: restoreLine(user) });
  }

  async function remove(user: User) {
    const { warnings = [] } = await changes.send<EmptyWithWarnings>({
      path: `/api/v1/user/${user.id}`,
      method: 'DELETE',
    });
    changes.tell({ text: t.users.deleted(user.name), details: warnings });
  }
</script>

<div class="page">
  <header>
    <h1>{t.users.title}</h1>
    <input
      type="search"
      data-search
      value={search}
      placeholder={t.users.search}
      aria-label={t.users.search}
      oninput={(event) => router.refine({ search: event.currentTarget.value })}
    />
    {#if mayInvite}<Deed onclick={() => begin('invite')}>{g.invite.create}</Deed>{/if}
    {#if may.write('users')}<Deed kind="main" onclick={() => begin('add')}>{t.users.add}</Deed>{/if}
  </header>
  <section class="card">
    <Loading of={users}>
      {#snippet children(all)}
        {@const found = all.filter(fits)}
        {#if found.length === 0}
          <Empty title={all.length ? t.users.nothing : t.users.empty} text={all.length ? '' : t.users.emptyNext} />
        {:else}
          <Table
            rows={found}
            columns={[t.common.name, t.keys.role, t.users.email, t.users.provider, t.users.machines, t.common.created]}
            key={({ id }) => id}
            name={({ name }) => name}
            {actions}
          >
            {#snippet cells(user)}
              {@const count = counts.value?.get(user.id) ?? 0}
              <td>
                <strong><bdi>{user.name}</bdi></strong>{#if user.displayName}{' '}<span class="soft">
                    <bdi>{user.displayName}</bdi>
                  </span>{/if}
                <div>
                  {#each groupsOf(user) as of (of)}<a class="tag short" href={hashOf('access', '', { of })}>
                      <bdi>{of}</bdi>
                    </a>{' '}{/each}
                </div>
                {#if user.suspended}<div class="bad"><State kind="bad" text={t.users.suspended} /></div>{/if}
              </td>
              <td data-label={t.keys.role}>
                <span class="short">{roleName(user)}</span>
                {#if user.manages}<div class="soft"><bdi>{managed(user)}</bdi></div>{/if}
                {#if user.roleFromProvider}<div class="soft">{t.users.fromProvider}</div>{/if}
              </td>
              <td data-label={user.email ? t.users.email : undefined}><bdi>{user.email}</bdi></td>
              <td data-label={t.users.provider}>
                {#if user.providerCheck}<ProviderCheck check={user.providerCheck} />{:else}<span class="soft short">
                    {user.provider || t.users.byHand}
                  </span>{/if}
              </td>
              <td data-label={t.users.machines}>
                <a class="number" href={hashOf('machines', '', { user: user.id })}>
                  {count.toLocaleString(t.code)}
                </a>
              </td>
              <td data-label={t.common.created} class="soft"><Moment at={user.createdAt} /></td>
            {/snippet}
          </Table>
        {/if}
      {/snippet}
    </Loading>
  </section>
  {#if may.read('api_access_tokens')}<Invitations />{/if}
</div>

{#if open?.what === 'add'}
  <FormDialog
    title={t.users.addTitle}
    submit={t.common.create}
    isReady={name.trim() !== ''}
    action={create}
    onclose={() => (open = null)}
    command={createLine}
  >
    <Field label={t.common.name} hint={t.users.nameHint}>
      <!-- svelte-ignore a11y_autofocus -->
      <input bind:value={name} autofocus autocapitalize="off" autocomplete="off" spellcheck="false" />
    </Field>
    <Field label={t.users.displayName}><input bind:value={displayName} autocomplete="off" /></Field>
    <Field label={t.users.email}><input type="email" bind:value={email} autocomplete="off" /></Field>
  </FormDialog>
{:else if open?.what === 'invite'}
  <InviteUser user={open.user} all={users.value ?? []} onclose={() => (open = null)} />
{:else if open?.what === 'rename' && open.user}
  {@const user = open.user}
  <FormDialog
    title={t.users.renameTitle(user.name)}
    submit={t.common.save}
    isReady={name.trim() !== '' && name.trim() !== user.name}
    action={() => rename(user)}
    onclose={() => (open = null)}
    command={command('users', 'rename', '--identifier', user.id, '--new-name', name.trim() || 'NAME')}
  >
    <Field label={t.common.name} hint={t.users.renameHint}>
      <!-- svelte-ignore a11y_autofocus -->
      <input bind:value={name} autofocus autocapitalize="off" autocomplete="off" spellcheck="false" />
    </Field>
  </FormDialog>
{:else if open?.what === 'role' && open.user}
  <UserRole user={open.user} all={users.value ?? []} onclose={() => (open = null)} />
{:else if open?.what === 'suspend' && open.user}
  <SuspendUser user={open.user} onclose={() => (open = null)} />
{:else if open?.what === 'restore' && open.user}
  {@const user = open.user}
  <FormDialog
    title={t.users.restoreTitle(user.name)}
    submit={t.users.restoreSubmit}
    action={() => restore(user)}
    onclose={() => (open = null)}
    command={restoreLine(user)}
  >
    <p>{t.users.restoreText}</p>
  </FormDialog>
{:else if open?.what === 'delete' && open.user}
  {@const user = open.user}
  {@const count = counts.value?.get(user.id) ?? 0}
  <FormDialog
    title={t.users.deleteTitle(user.name)}
    submit={t.actions.deleteSubmit}
    isDangerous
    isReady={count === 0}
    action={() => remove(user)}
    onclose={() => (open = null)}
    command={command('users', 'destroy', '--identifier', user.id, '--force')}
  >
    {#if count > 0}
      <p class="warn">
        {t.users.hasMachines(t.common.machines(count))}
        <a href={hashOf('machines', '', { user: user.id })}>{t.frame.machines}</a>
      </p>
    {:else}
      <p>{t.users.deleteText}</p>
    {/if}
  </FormDialog>
{/if}

<style>
  .short {
    white-space: nowrap;
  }
</style>
