<script lang="ts">
  import { untrack } from 'svelte';
  import type { NodePage, OneUserWithWarnings, Role, User } from '../api/types';
  import { lang } from '../i18n/index.svelte';
  import FormDialog from '../parts/FormDialog.svelte';
  import TagInput from '../parts/TagInput.svelte';
  import { changes } from '../state/changes.svelte';
  import { NODES } from '../state/nodes';
  import { resource } from '../state/resource.svelte';
  import { client, session } from '../state/session.svelte';
  import { command } from '../text/commands';
  import { tagProblem } from '../text/tags';

  let { user: given, all, onclose }: { user: User; all: User[]; onclose: () => void } = $props();
  const user = untrack(() => given);
  const t = $derived(lang.t);
  const isSelf = user.id === session.info?.user?.id;
  const facets = resource(async () => (await client.get<NodePage>(`${NODES}?limit=1&facets=true`)).facets, []);

  const managed = untrack(() => all.filter(({ id }) => user.manages?.users.includes(id)));
  const members = $derived(all.filter(({ id, role }) => role === 'member' && id !== user.id));
  let role = $state<Role>(user.role);
  let names = $state(managed.map(({ name }) => name));
  let tags = $state(user.manages?.tags ?? []);
  let roleTags = $state(user.manages?.roleTags ?? []);
  let roleInput = $state<TagInput>();
  let nameInput = $state<TagInput>();
  let tagInput = $state<TagInput>();
  let isEmpty = $state(false);

  const isDelegated = $derived(role === 'delegated-admin');
  const listed = (flag: string, words: string[]) => (isDelegated && words.length > 0 ? [flag, words.join(',')] : []);
  const line = $derived(
    command(
      'users',
      'set-role',
      user.id,
      role,
      ...listed('--users', names),
      ...listed('--tags', tags),
      ...listed('--role-tags', roleTags),
    ),
  );

  function isValid(): boolean {
    if (!isDelegated) return true;
    if (!nameInput?.finish() || !tagInput?.finish() || !roleInput?.finish()) return false;
    isEmpty = names.length + tags.length === 0;
    return !isEmpty;
  }

  const set = (json: object) =>
    changes.send<OneUserWithWarnings>({ path: `/api/v1/cluster/users/${user.id}/role`, method: 'POST', json });

  async function save() {
    const notice = { text: t.users.roleDone(user.name, t.roles.names[role]), command: line };
    // By id, because a name of digits would be read as one.
    const users = names.map((name) => [...managed, ...members].find((one) => one.name === name)?.id ?? name);
    const { warnings = [] } = await set(
      isDelegated ? { role, users, tags, ...(roleTags.length > 0 && { roleTags }) } : { role },
    );
    // One's own rights may be gone, and a role that is set here no longer follows the login provider.
    const undo = isSelf || user.roleFromProvider ? {} : { undo: () => set({ role: user.role, ...user.manages }) };
    changes.tell({ ...notice, details: warnings, ...undo });
  }
</script>

<FormDialog
  title={t.users.roleTitle(user.name)}
  submit={t.common.save}
  isReady={role !== user.role || isDelegated || user.roleFromProvider === true}
  isWide
  {isValid}
  action={save}
  {onclose}
  command={line}
>
  <fieldset>
    <legend class="hidden">{t.keys.role}</legend>
    {#each session.may.rolesFor(user) as one (one)}
      <label>
        <input type="radio" name="role" value={one} bind:group={role} />
        <strong>{t.roles.names[one]}</strong>
        <span class="soft">{t.roles.texts[one]}</span>
      </label>
    {/each}
  </fieldset>
  {#if isDelegated}
    <div class="managed">
      <strong>{t.users.managedUsers}</strong>
      <TagInput
        bind:this={nameInput}
        bind:values={names}
        known={members.map(({ name }) => name)}
        label={t.users.managedUsers}
        check={(word) => (members.some(({ name }) => name === word) ? '' : t.users.notMember(word))}
      />
    </div>
    <div class="managed">
      <strong>{t.users.managedTags}</strong>
      <TagInput
        bind:this={tagInput}
        bind:values={tags}
        known={(facets.value?.tags ?? []).map(({ name }) => name)}
        label={t.users.managedTags}
        placeholder="tag:staging"
        check={(word) => tagProblem(t, word, null)}
      />
    </div>
    <div class="managed">
      <strong>{t.users.roleTags}</strong>
      <TagInput
        bind:this={roleInput}
        bind:values={roleTags}
        known={(facets.value?.tags ?? []).map(({ name }) => name)}
        label={t.users.roleTags}
        placeholder="tag:web"
        check={(word) => tagProblem(t, word, null)}
      />
      <span class="soft">{t.users.roleTagsHint}</span>
    </div>
    {#if isEmpty && names.length + tags.length === 0}<p class="bad" role="alert">{t.add.needOwner}</p>{/if}
  {/if}
  {#if user.roleFromProvider}<p class="warn">{t.users.roleOfProvider}</p>{/if}
  {#if isSelf}<p class="warn">{t.users.roleOwn}</p>{/if}
</FormDialog>

<style>
  fieldset {
    border: 0;
    display: grid;
    gap: 0.45rem;
  }

  label {
    display: grid;
    grid-template-columns: auto minmax(0, 1fr);
    align-items: center;
    gap: 0 0.5rem;
  }

  .managed {
    display: grid;
    gap: 0.25rem;
  }

  span {
    grid-column: 2;
  }
</style>
