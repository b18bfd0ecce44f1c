<script lang="ts">
  import type { Named, OneNode, OneUserWithWarnings, WaitingLogin } from '../api/types';
  import { lang } from '../i18n/index.svelte';
  import Field from '../parts/Field.svelte';
  import FormDialog from '../parts/FormDialog.svelte';
  import LoginFacts from '../parts/LoginFacts.svelte';
  import ProblemText from '../parts/ProblemText.svelte';
  import { changes } from '../state/changes.svelte';
  import { loginName } from '../state/logins';
  import { allUsers } from '../state/nodes';
  import { resource } from '../state/resource.svelte';
  import { session } from '../state/session.svelte';
  import { command } from '../text/commands';
  import { findUsers } from '../text/users';

  interface Props {
    login: WaitingLogin;
    onclose: () => void;
    ondone: (node: Named) => void;
  }
  let { login, onclose, ondone }: Props = $props();
  const t = $derived(lang.t);
  const may = $derived(session.may);
  const users = resource(allUsers, ['user']);
  const owners = $derived((users.value ?? []).filter((one) => !one.suspended && may.actFor('devices:core', one)));

  let typed = $state('');
  /** A typing mistake must not create a user, so the tick holds for one name only. */
  let confirmedName = $state('');
  const name = $derived(typed.trim());
  const matches = $derived(findUsers(users.value ?? [], name));
  const owner = $derived(matches.length === 1 ? matches[0] : undefined);
  const isNew = $derived(name !== '' && users.value !== undefined && matches.length === 0);
  const isBarred = $derived(owner ? !owners.includes(owner) : isNew && !may.write('users'));
  const creates = $derived(isNew && confirmedName === name);
  const line = $derived(
    [
      ...(creates ? [command('users', 'create', name)] : []),
      command('auth', 'register', '--user', name || 'NAME', '--auth-id', login.id),
    ].join('\n'),
  );

  async function createUser(): Promise<string> {
    const { user } = await changes.send<OneUserWithWarnings>({ path: '/api/v1/user', method: 'POST', json: { name } });
    changes.tell({ text: t.users.created(user.name), command: command('users', 'create', user.name) });
    return user.id;
  }

  async function approve() {
    const json = { authId: login.id, user: owner?.id ?? (await createUser()) };
    const { node } = await changes.send<OneNode>({ path: '/api/v1/auth/register', method: 'POST', json });
    changes.tell({ text: t.add.letInDone(node.givenName) });
    ondone({ id: node.id, name: node.givenName });
  }
</script>

<FormDialog
  title={t.add.letInTitle(loginName(login))}
  submit={t.actions.approve}
  isReady={(owner !== undefined || creates) && !isBarred}
  action={approve}
  {onclose}
  command={line}
>
  <LoginFacts {login} />
  <Field label={t.add.owner} hint={t.login.ownerHint}>
    <input bind:value={typed} list="login-users" autocapitalize="off" autocomplete="off" spellcheck="false" />
  </Field>
  <datalist id="login-users">
    {#each owners as one (one.id)}<option value={one.name}></option>{/each}
  </datalist>
  {#if users.problem}<ProblemText problem={users.problem} again={() => users.read()} />{/if}
  {#if matches.length > 1}
    <p class="bad" role="alert">{t.add.ambiguousUser(name)}</p>
  {:else if isBarred}
    <p class="bad" role="alert">{t.add.notForUser(name)}</p>
  {:else if isNew}
    <label class="tick">
      <input type="checkbox" bind:checked={() => creates, (isTicked) => (confirmedName = isTicked ? name : '')} />
      <span>{t.login.createUser(name)}</span>
    </label>
  {/if}
</FormDialog>

<style>
  span {
    overflow-wrap: anywhere;
  }
</style>
