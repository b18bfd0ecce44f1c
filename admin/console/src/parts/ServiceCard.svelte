<script lang="ts">
  import type { HostStatus, ServiceDetails, ServiceHostDetails } from '../api/types';
  import { lang } from '../i18n/index.svelte';
  import { capital, changes } from '../state/changes.svelte';
  import { hashOf } from '../state/router.svelte';
  import { definitionPath } from '../state/services';
  import { session } from '../state/session.svelte';
  import { command, serveCommand } from '../text/commands';
  import Command from './Command.svelte';
  import Copy from './Copy.svelte';
  import Deed from './Deed.svelte';
  import State from './State.svelte';

  /** A service with its hosts. */
  interface Props {
    service: ServiceDetails;
    onaction: (action: 'edit' | 'rebalance' | 'delete') => void;
  }
  let { service, onaction }: Props = $props();
  const t = $derived(lang.t);
  const mayWrite = $derived(session.may.write('services'));
  const serving = $derived(service.hosts.filter(({ status }) => status === 'serving' || status === 'standby').length);

  const KINDS: Partial<Record<HostStatus, 'good' | 'off' | 'bad'>> = {
    serving: 'good',
    standby: 'good',
    drained: 'off',
    offline: 'off',
    not_offered: 'off',
    unresponsive: 'bad',
    expired: 'bad',
  };

  async function setApproval(host: ServiceHostDetails, approved: boolean) {
    const { name } = service;
    const path = `${definitionPath(name)}/device/${host.node}/approved`;
    const set = (approved: boolean) => changes.send({ path, method: 'POST', json: { approved } });
    await set(approved);
    changes.tell({
      text: approved ? t.services.approved(name, host.name) : t.services.withdrawn(name, host.name),
      command: command('services', approved ? 'approve' : 'unapprove', name, host.node),
      undo: () => set(!approved),
    });
  }
</script>

<section class="card">
  <header>
    <h2>
      <span class="mono">{service.name}</span>
      {#if service.displayName}<bdi class="soft">{service.displayName}</bdi>{/if}
    </h2>
    {#if serving === 0}<span class="bad"><State kind="bad" text={t.services.down} /></span>
    {:else if serving === 1}<span class="warn"><State kind="warn" text={t.routes.alone} /></span>{/if}
    {#if mayWrite}
      <div class="row">
        {#if serving > 1}
          <Deed isSmall label="{t.services.rebalance} {service.name}" onclick={() => onaction('rebalance')}>
            {t.services.rebalance}
          </Deed>
        {/if}
        <Deed isSmall label="{t.common.edit} {service.name}" onclick={() => onaction('edit')}>{t.common.edit}</Deed>
        <Deed isSmall label="{t.common.delete} {service.name}" onclick={() => onaction('delete')}>
          {t.common.delete}
        </Deed>
      </div>
    {/if}
  </header>
  <div class="inner">
    <dl class="facts">
      {#if service.dnsName}<dt>{t.machine.dnsName}</dt>
        <dd><span class="mono">{service.dnsName}</span> <Copy text={service.dnsName} small /></dd>{/if}
      <dt>{t.machine.addresses}</dt>
      <dd class="mono">{service.addresses.join(' ')}</dd>
      {#if service.ports.length > 0}<dt>{t.services.ports}</dt>
        <dd class="mono">{service.ports.join(' ')}</dd>{/if}
      {#if service.tags.length > 0}<dt>{t.add.ownerTags}</dt>
        <dd>
          {#each service.tags as tag, index (index)}<bdi class="tag">{tag}</bdi>{' '}{/each}
        </dd>{/if}
      {#if service.comment}<dt>{t.services.comment}</dt>
        <dd><bdi>{service.comment}</bdi></dd>{/if}
    </dl>
    {#if service.hosts.length === 0}
      <Command text={serveCommand(service)} title={t.services.noHosts} />
    {/if}
  </div>
  {#if service.hosts.length > 0}
    <table class="list">
      <thead>
        <tr>
          <th>{t.services.host}</th><th>{t.services.status}</th><th>{t.services.approval}</th>
          <th>{t.machine.relay}</th><th>{t.services.clients}</th>
          <th><span class="hidden">{t.common.actions}</span></th>
        </tr>
      </thead>
      <tbody>
        {#each service.hosts as host (host.node)}
          {@const isManual = host.approval === 'manual'}
          {@const verb = isManual ? t.routes.withdraw : t.routes.approve}
          <tr>
            <td><a href={hashOf('machines', host.node)}><bdi>{host.name}</bdi></a></td>
            <td>
              <State kind={KINDS[host.status] ?? 'warn'} text={t.services.statuses[host.status]} />
              {#if host.advice}<div class="soft" lang="en"><bdi>{capital(host.advice)}</bdi></div>{/if}
            </td>
            <td data-label={t.services.approval}>{t.services.approvals[host.approval]}</td>
            <td data-label={t.machine.relay}><bdi>{host.region || t.common.none}</bdi></td>
            <td class="number" data-label={t.services.clients}>{host.viewers}</td>
            <td class="does">
              {#if mayWrite && host.approval !== 'auto'}
                <Deed
                  isSmall
                  kind={isManual ? '' : 'main'}
                  label="{verb} {service.name} {host.name}"
                  onclick={() => setApproval(host, !isManual)}
                >
                  {verb}
                </Deed>
              {/if}
            </td>
          </tr>
        {/each}
      </tbody>
    </table>
  {/if}
</section>

<style>
  h2,
  dd {
    min-width: 0;
    overflow-wrap: anywhere;
  }

  /* The same columns in every card. */
  @media (min-width: 701px) {
    table {
      table-layout: fixed;
    }

    th:nth-child(2) {
      width: 40%;
    }
  }
</style>
