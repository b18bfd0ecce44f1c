<script lang="ts">
  import type { Invitation, Invitations } from '../api/types';
  import { guide } from '../i18n/guide';
  import { lang } from '../i18n/index.svelte';
  import { changes } from '../state/changes.svelte';
  import { resource } from '../state/resource.svelte';
  import { client, session } from '../state/session.svelte';
  import { command } from '../text/commands';
  import Moment from './Moment.svelte';
  import Table from './Table.svelte';

  const PATH = '/api/v1/cluster/invitations';
  const t = $derived(lang.t);
  const g = $derived(guide(lang.code));
  const found = resource(() => client.get<Invitations>(PATH), ['api key', 'user']);
  const rows = $derived([...(found.value?.invitations ?? [])].reverse());

  async function revoke({ id, user }: Invitation) {
    await changes.send({ path: `${PATH}/${id}`, method: 'DELETE' });
    changes.tell({ text: g.invite.revoked(user), command: command('users', 'revoke-invitation', id) });
  }
</script>

{#if rows.length > 0}
  <section class="card invitations">
    <header><h2>{g.invite.title}</h2></header>
    <Table
      {rows}
      columns={[t.common.name, g.invite.state, t.keys.ends]}
      key={({ id }) => id}
      name={({ user }) => user}
      actions={(one) => [
        one.state !== 'ended' &&
          session.may.write('api_access_tokens') && { label: g.invite.revoke, kind: 'danger', run: () => revoke(one) },
      ]}
    >
      {#snippet cells({ user, state, expiration })}
        <td><bdi>{user}</bdi></td>
        <td data-label={g.invite.state}>{g.invite.states[state]}</td>
        <td data-label={t.keys.ends} class="soft"><Moment at={expiration} /></td>
      {/snippet}
    </Table>
  </section>
{/if}
