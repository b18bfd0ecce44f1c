<script lang="ts">
  import ServiceForm from '../actions/ServiceForm.svelte';
  import type { ServiceDetails, ServiceOffer, ServiceOverviewWithWarnings } from '../api/types';
  import { lang } from '../i18n/index.svelte';
  import Deed from '../parts/Deed.svelte';
  import Empty from '../parts/Empty.svelte';
  import FormDialog from '../parts/FormDialog.svelte';
  import Loading from '../parts/Loading.svelte';
  import Paged from '../parts/Paged.svelte';
  import ServiceCard from '../parts/ServiceCard.svelte';
  import Table from '../parts/Table.svelte';
  import { changes } from '../state/changes.svelte';
  import { resource } from '../state/resource.svelte';
  import { router } from '../state/router.svelte';
  import { definitionPath, SERVICES } from '../state/services';
  import { client, session } from '../state/session.svelte';
  import { command } from '../text/commands';
  import { matches } from '../text/search';

  interface Dialog {
    action: 'edit' | 'rebalance' | 'delete';
    service?: ServiceDetails;
    offer?: ServiceOffer;
  }

  const t = $derived(lang.t);
  const mayWrite = $derived(session.may.write('services'));
  const found = resource(
    () => client.get<ServiceOverviewWithWarnings>(SERVICES),
    ['service', 'policy', 'node', 'presence'],
  );
  const search = $derived(router.route.query.get('search') ?? '');
  let dialog = $state.raw<Dialog | null>(null);

  function fits({ name, displayName, comment, tags, addresses, hosts }: ServiceDetails): boolean {
    return matches(search, name, displayName, comment, ...tags, ...addresses, ...hosts.map((host) => host.name));
  }

  async function rebalance(name: string) {
    await changes.send({ path: `${SERVICES}/${encodeURIComponent(name)}/rebalance`, method: 'POST', json: {} });
    changes.tell({ text: t.services.rebalanced(name), command: command('services', 'rebalance', name) });
  }

  async function remove(name: string) {
    await changes.send({ path: definitionPath(name), method: 'DELETE' });
    changes.tell({ text: t.actions.deleted(name), command: command('services', 'delete', name) });
  }
</script>

<div class="page">
  <header>
    <h1>{t.frame.services}</h1>
    <input
      type="search"
      data-search
      value={search}
      aria-label={t.services.search}
      placeholder={t.services.search}
      oninput={(event) => router.refine({ search: event.currentTarget.value })}
    />
    {#if mayWrite}<Deed kind="main" onclick={() => (dialog = { action: 'edit' })}>{t.services.add}</Deed>{/if}
  </header>
  <p class="soft">{t.services.intro}</p>
  <Loading of={found}>
    {#snippet children({ services, offers })}
      {@const shown = services.filter(fits)}
      {#if offers.length > 0}
        <section class="card">
          <header><h2>{t.services.offers}</h2></header>
          <Table
            rows={offers}
            columns={[t.common.name, t.services.host]}
            key={({ name }) => name}
            actions={(offer) => [
              mayWrite && { label: `${t.common.create}…`, run: () => (dialog = { action: 'edit', offer }) },
            ]}
          >
            {#snippet cells(offer)}
              <td class="mono">{offer.name}</td>
              <td><bdi>{offer.nodes.join(t.common.comma)}</bdi></td>
            {/snippet}
          </Table>
        </section>
      {/if}
      {#if shown.length === 0}
        <section class="card"><Empty title={services.length === 0 ? t.services.empty : t.services.noMatch} /></section>
      {/if}
      <Paged rows={shown}>
        {#snippet children(rows)}
          {#each rows as service (service.name)}
            <ServiceCard {service} onaction={(action) => (dialog = { action, service })} />
          {/each}
        {/snippet}
      </Paged>
    {/snippet}
  </Loading>
</div>

{#if dialog?.action === 'edit'}
  <ServiceForm
    edited={dialog.service}
    offer={dialog.offer}
    taken={(found.value?.services ?? []).map(({ name }) => name)}
    onclose={() => (dialog = null)}
  />
{:else if dialog?.service}
  {@const { name } = dialog.service}
  {@const isDeleted = dialog.action === 'delete'}
  <FormDialog
    title={isDeleted ? t.actions.deleteTitle(name) : t.services.rebalanceTitle(name)}
    submit={isDeleted ? t.actions.deleteSubmit : t.services.rebalanceSubmit}
    isDangerous={isDeleted}
    action={() => (isDeleted ? remove(name) : rebalance(name))}
    onclose={() => (dialog = null)}
    command={command('services', dialog.action, name)}
  >
    <p>{isDeleted ? t.services.deleteText : t.services.rebalanceText}</p>
  </FormDialog>
{/if}
