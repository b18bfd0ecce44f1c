<script lang="ts">
  import type { NodePage } from '../api/types';
  import { lang } from '../i18n/index.svelte';
  import { machineList as list } from '../state/machines.svelte';
  import { NODES } from '../state/nodes';
  import { resource } from '../state/resource.svelte';
  import { client } from '../state/session.svelte';

  const t = $derived(lang.t);
  const filter = $derived(list.filter);
  const facets = resource(
    async () => (await client.get<NodePage>(`${NODES}?limit=1&facets=true`)).facets,
    ['node', 'user'],
  );

  function filters({ users, tags, systems, versions }: NonNullable<NodePage['facets']>) {
    const counted = (all: { id?: string; name: string; count: number }[]) =>
      all.filter(({ name }) => name).map(({ id, name, count }) => ({ value: id ?? name, text: `${name} (${count})` }));
    const spans = [1, 7, 30, 90].map((days) => ({ value: String(days * 86_400), text: t.machines.atLeastDays(days) }));
    return [
      { name: 'user', label: t.machines.filterUser, options: counted(users) },
      { name: 'tag', label: t.machines.filterTag, options: counted(tags) },
      { name: 'os', label: t.machines.filterSystem, options: counted(systems) },
      { name: 'version', label: t.machines.filterVersion, options: counted(versions) },
      { name: 'offlineFor', label: t.machines.filterOffline, options: spans },
    ] as const;
  }
</script>

{#if facets.value}
  {#each filters(facets.value).filter(({ name, options }) => options.length > 0 || filter[name]) as { name, label, options } (name)}
    <select
      aria-label={label}
      value={filter[name]}
      onchange={(event) => list.refine({ [name]: event.currentTarget.value })}
    >
      <option value="">{label}: {t.machines.any}</option>
      {#each options as { value, text } (value)}<option {value}>{text}</option>{/each}
    </select>
  {/each}
{/if}

<style>
  select {
    max-width: 12rem;
  }

  @media (max-width: 700px) {
    select {
      display: none;
    }
  }
</style>
