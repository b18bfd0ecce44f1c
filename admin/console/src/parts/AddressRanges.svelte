<script lang="ts">
  import type { UserRangesList } from '../api/types';
  import { lang } from '../i18n/index.svelte';
  import { policyOverview } from '../state/policy';
  import { resource } from '../state/resource.svelte';
  import { client } from '../state/session.svelte';
  import Loading from './Loading.svelte';
  import Paged from './Paged.svelte';

  const t = $derived(lang.t);
  const found = resource(async () => {
    const [overview, { users }] = await Promise.all([
      policyOverview(),
      client.get<UserRangesList>('/api/v1/cluster/users/ranges'),
    ]);
    return [
      ...(overview?.pools ?? []).map(({ targets, ranges }) => ({ name: targets.join(', '), ranges, source: 'ipPool' })),
      ...users.map(({ user, ranges }) => ({ name: user, ranges, source: 'users set-ranges' })),
    ];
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
        <Paged rows={all}>
          {#snippet children(rows)}
            <table class="list">
              <thead><tr><th>{t.common.name}</th><th>{t.machines.address}</th><th>{t.ranges.source}</th></tr></thead>
              <tbody>
                {#each rows as { name, ranges, source }, index (index)}
                  <tr>
                    <td><bdi>{name}</bdi></td><td class="mono">{ranges.join(', ')}</td><td class="mono soft">
                      {source}
                    </td>
                  </tr>
                {/each}
              </tbody>
            </table>
          {/snippet}
        </Paged>
      </section>
    {/if}
  {/snippet}
</Loading>
