<script lang="ts">
  import type { UserRangesList } from '../api/types';
  import { lang } from '../i18n/index.svelte';
  import { policyOverview } from '../state/policy';
  import { resource } from '../state/resource.svelte';
  import { client } from '../state/session.svelte';
  import Loading from './Loading.svelte';
  import Table from './Table.svelte';

  const t = $derived(lang.t);
  const found = resource(async () => {
    const [overview, { users }] = await Promise.all([
      policyOverview(),
      client.get<UserRangesList>('/api/v1/cluster/users/ranges'),
    ]);
    return [
      ...(overview?.pools ?? []).map(({ targets, ranges }) => ({ name: targets.join(', '), ranges, source: 'ipPool' })),
      ...users.map(({ user, ranges }) => ({ name: user, ranges, source: 'users set-ranges' })),
    ].map((row, index) => ({ ...row, id: String(index) }));
  }, ['policy', 'user']);
</script>

<Loading of={found}>
  {#snippet children(all)}
    {#if all.length > 0}
      <section class="card">
        <header>
          <div>
            <h2>{t.ranges.title}</h2>
            <p class="soft">{t.ranges.hint}</p>
          </div>
        </header>
        <Table rows={all} columns={[t.common.name, t.machines.address, t.ranges.source]} key={({ id }) => id}>
          {#snippet cells({ name, ranges, source })}
            <td><bdi>{name}</bdi></td><td class="mono">{ranges.join(', ')}</td><td class="mono soft">
              {source}
            </td>
          {/snippet}
        </Table>
      </section>
    {/if}
  {/snippet}
</Loading>
