<script lang="ts">
  import type { EditedPolicy, NamedList, PolicyImpact } from '../api/types';
  import { guide } from '../i18n/guide';
  import { lang } from '../i18n/index.svelte';
  import type { Item } from '../parts/access/item';
  import PolicyItemForm from '../parts/access/PolicyItemForm.svelte';
  import Deed from '../parts/Deed.svelte';
  import Effect from '../parts/Effect.svelte';
  import Empty from '../parts/Empty.svelte';
  import FormDialog from '../parts/FormDialog.svelte';
  import Loading from '../parts/Loading.svelte';
  import Table from '../parts/Table.svelte';
  import { changes } from '../state/changes.svelte';
  import { allUsers } from '../state/nodes';
  import { askPolicy } from '../state/policy';
  import { resource } from '../state/resource.svelte';
  import { hashOf } from '../state/router.svelte';
  import { session } from '../state/session.svelte';
  import { namesIn } from '../text/policy';

  const MEMBERS_SHOWN = 30;
  const t = $derived(lang.t);
  const g = $derived(guide(lang.code));
  const found = resource(() => askPolicy<EditedPolicy>('edit', {}), ['policy', 'settings']);
  const users = resource(allUsers, ['user']);
  const mayChange = $derived(session.may.write('policy_file') && found.value?.managedInFile === false);
  const known = $derived(
    namesIn(
      '',
      (users.value ?? []).map(({ name }) => name),
      [],
    ),
  );

  let open = $state.raw<Item | null>(null);
  let draft = $state.raw<{ edited: EditedPolicy; impact: PolicyImpact } | null>(null);

  async function prepare(edit: object) {
    const edited = await askPolicy<EditedPolicy>('edit', { edit: { section: 'groups', ...edit } });
    draft = { edited, impact: await askPolicy<PolicyImpact>('impact', { policy: edited.policy }) };
  }

  async function save({ policy, etag }: EditedPolicy) {
    const headers = { 'Content-Type': 'application/hujson', 'If-Match': etag };
    await changes.send({ path: '/api/v2/tailnet/-/acl', method: 'POST', text: policy, headers });
    changes.tell({ text: t.policy.saved });
  }

  const actions = ({ name, members }: NamedList) => [
    mayChange && { label: t.common.edit, run: () => (open = { name, lists: { members } }) },
    mayChange && { label: t.common.delete, kind: 'danger' as const, run: () => prepare({ action: 'delete', name }) },
  ];
</script>

<div class="page">
  <header>
    <h1>{t.frame.groups}</h1>
    {#if mayChange}<Deed kind="main" onclick={() => (open = { name: '', lists: {} })}>{g.groups.add}</Deed>{/if}
  </header>
  {#if found.value?.managedInFile}<p class="soft">{g.groups.inFile}</p>{/if}
  <section class="card">
    <Loading of={found}>
      {#snippet children({ groups })}
        {#if groups.length === 0}
          <Empty title={g.groups.none} text={g.groups.noneNext} />
        {:else}
          <Table rows={groups} columns={[t.common.name, t.forms.members]} key={({ name }) => name} {actions}>
            {#snippet cells({ name, members })}
              <td><a href={hashOf('access', '', { of: name })}><bdi>{name}</bdi></a></td>
              <td>
                {#each members.slice(0, MEMBERS_SHOWN) as member, index (index)}<span class="tag short">
                    <bdi>{member}</bdi>
                  </span>{' '}{/each}
                {#if members.length > MEMBERS_SHOWN}{t.common.andMore(members.length - MEMBERS_SHOWN)}{/if}
              </td>
            {/snippet}
          </Table>
        {/if}
      {/snippet}
    </Loading>
  </section>
</div>

{#if open}
  <PolicyItemForm section="groups" item={open} {known} apply={prepare} onclose={() => (open = null)} />
{:else if draft}
  {@const { edited, impact } = draft}
  <FormDialog
    title={g.groups.review}
    submit={t.common.save}
    isWide
    action={() => save(edited)}
    onclose={() => (draft = null)}
  >
    {#if edited.managedExternally}<p class="warn">{g.groups.external}</p>{/if}
    <Effect {impact} />
  </FormDialog>
{/if}
