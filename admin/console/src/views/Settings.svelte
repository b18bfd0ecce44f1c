<script lang="ts">
  import type { AuditPage, AuditRecord, DnsConfiguration, Resolver, TailnetSettings } from '../api/types';
  import { asProblem, type Problem } from '../api/problem';
  import { lang } from '../i18n/index.svelte';
  import AddressRanges from '../parts/AddressRanges.svelte';
  import DnsRecords from '../parts/DnsRecords.svelte';
  import Field from '../parts/Field.svelte';
  import Loading from '../parts/Loading.svelte';
  import ProblemText from '../parts/ProblemText.svelte';
  import AllSettings from '../parts/setup/AllSettings.svelte';
  import TailnetLock from '../parts/TailnetLock.svelte';
  import UnappliedEdits from '../parts/UnappliedEdits.svelte';
  import Webhooks from '../parts/Webhooks.svelte';
  import { changes } from '../state/changes.svelte';
  import { clock } from '../state/clock.svelte';
  import { cluster } from '../state/cluster.svelte';
  import { resource } from '../state/resource.svelte';
  import { client, session } from '../state/session.svelte';
  import { actor } from '../text/audit';
  import { curl } from '../text/commands';
  import { relative, valueText } from '../text/format';

  const DNS = '/api/v2/tailnet/-/dns/configuration';
  const SETTINGS = '/api/v2/tailnet/-/settings';
  const t = $derived(lang.t);
  const mayDns = $derived(session.may.write('dns'));
  const maySettings = $derived(session.may.write('feature_settings'));

  interface Form {
    magic: boolean;
    override: boolean;
    servers: string;
    split: string;
    search: string;
    days: number;
    approval: boolean;
  }
  interface Both {
    dns: DnsConfiguration;
    settings: TailnetSettings;
  }

  const found = resource(async (): Promise<Both> => {
    const [dns, settings] = await Promise.all([
      client.get<DnsConfiguration>(DNS),
      client.get<TailnetSettings>(SETTINGS),
    ]);
    take({ dns, settings });
    return { dns, settings };
  }, ['settings']);
  const log = resource(
    () => client.get<AuditPage>('/api/v1/cluster/audit?object=settings&limit=1000&names=true'),
    ['settings'],
  );

  let form = $state<Form | null>(null);
  /** What the form began with. */
  let base = $state.raw<Both | null>(null);
  let problem = $state.raw<Problem | null>(null);
  let isBusy = $state(false);

  const lines = (text: string) =>
    text
      .split('\n')
      .map((line) => line.trim())
      .filter(Boolean);
  const formOf = ({ dns, settings }: Both): Form => ({
    magic: dns.preferences.magicDNS,
    override: dns.preferences.overrideLocalDNS,
    servers: dns.nameservers.map(({ address }) => address).join('\n'),
    split: Object.entries(dns.splitDNS)
      .map(([domain, servers]) => [domain, ...servers.map(({ address }) => address)].join(' '))
      .join('\n'),
    search: dns.searchPaths.join('\n'),
    days: settings.devicesKeyDurationDays,
    approval: settings.devicesApprovalOn,
  });
  const isEdited = $derived(form !== null && base !== null && JSON.stringify(form) !== JSON.stringify(formOf(base)));
  const isOvertaken = $derived(
    isEdited && found.value !== undefined && JSON.stringify(found.value) !== JSON.stringify(base),
  );

  /** New values fill the form, unless somebody is typing in it. */
  function take(next: Both) {
    if (isEdited) return;
    base = next;
    form = formOf(next);
  }

  function load() {
    base = found.value ?? null;
    form = base && formOf(base);
    problem = null;
  }

  const isServer = (text: string) => /^https:\/\/\S+$/.test(text) || /^[\da-f:.]+$/i.test(text);

  /** The form as the server reads it. Which servers are asked beside an exit node stays as it is. */
  function dnsOf(wish: Form, before: DnsConfiguration): DnsConfiguration {
    const resolver = (address: string, known: Resolver[]): Resolver => {
      if (!isServer(address)) throw new Error(t.settings.badServer(address));
      return { address, useWithExitNode: known.find((one) => one.address === address)?.useWithExitNode ?? false };
    };
    const splitDNS: DnsConfiguration['splitDNS'] = {};
    for (const line of lines(wish.split)) {
      const [domain = '', ...servers] = line.split(/[\s,]+/);
      if (servers.length === 0) throw new Error(t.settings.badSplit(line));
      splitDNS[domain] = servers.map((address) => resolver(address, before.splitDNS[domain] ?? []));
    }
    return {
      nameservers: lines(wish.servers).map((address) => resolver(address, before.nameservers)),
      splitDNS,
      searchPaths: lines(wish.search),
      preferences: { magicDNS: wish.magic, overrideLocalDNS: wish.override && lines(wish.servers).length > 0 },
    };
  }

  function requests({ dns, settings }: Both) {
    const { devicesApprovalOn, devicesKeyDurationDays } = settings;
    return [
      { path: DNS, method: 'POST', json: dns },
      { path: SETTINGS, method: 'PATCH', json: { devicesApprovalOn, devicesKeyDurationDays } },
    ] as const;
  }

  /** Only what differs: a key lifetime of 36 hours would come back as whole days. */
  function differences(from: Both, to: Both) {
    const [[dnsBefore, before], [dns, after]] = [requests(from), requests(to)];
    const changed = Object.entries(after.json).filter(
      ([name, value]) => value !== before.json[name as keyof typeof before.json],
    );
    return [
      ...(JSON.stringify(dns) === JSON.stringify(dnsBefore) ? [] : [dns]),
      ...(changed.length > 0 ? [{ ...after, json: Object.fromEntries(changed) }] : []),
    ];
  }

  async function put(from: Both, to: Both) {
    for (const request of differences(from, to)) await changes.send(request);
  }

  async function save(event: Event) {
    event.preventDefault();
    if (!form || !base || isBusy || changes.barred) return;
    isBusy = true;
    problem = null;
    const before = base;
    try {
      const dns = dnsOf(form, before.dns);
      const settings = { ...before.settings, devicesApprovalOn: form.approval, devicesKeyDurationDays: form.days };
      const after = { dns, settings };
      await put(before, after);
      base = { dns: await client.get<DnsConfiguration>(DNS), settings };
      form = formOf(base);
      const lines = differences(before, after).map(({ method, path, json }) =>
        curl(method, session.serverUrl + path, json),
      );
      changes.tell({ text: t.settings.saved, command: lines.join('\n'), undo: () => put(after, before) });
    } catch (error) {
      problem = asProblem(error);
    } finally {
      isBusy = false;
    }
  }

  /** The latest change of each setting: who made it, and when. */
  const origins = $derived.by(() => {
    const latest = new Map<string, { value: string; record: AuditRecord }>();
    for (const { record } of log.value?.rows ?? []) {
      for (const { object, after, before } of record.changes) {
        if (object !== 'settings') continue;
        for (const field of Object.keys({ ...before, ...after })) {
          const value = after?.[field] ?? null;
          latest.set(field, { value: valueText(value), record });
        }
      }
    }
    return [...latest].filter(([field]) => t.settings.fields[field]);
  });
  const memberNames = $derived(new Set((cluster.status?.members ?? []).map(({ name }) => name)));
  function origin(record: AuditRecord): string {
    const { by, at } = record;
    const when = relative(t, Date.parse(at), clock.now);
    if (by === 'founder') return t.settings.originStart(when);
    if (memberNames.has(by)) return t.settings.originFile(by, when);
    return t.settings.originPerson(actor(record, log.value?.names).name, when);
  }
</script>

<div class="page">
  <header><h1>{t.settings.title}</h1></header>
  <UnappliedEdits />
  <Loading of={found}>
    {#if form}
      <form class="two" onsubmit={save}>
        <section class="card">
          <fieldset class="inner" disabled={!mayDns} aria-label={t.settings.dns}>
            <h2>{t.settings.dns}</h2>
            {#if !mayDns}<p class="soft">{t.settings.readOnly}</p>{/if}
            <label class="tick"><input type="checkbox" bind:checked={form.magic} />{t.settings.magicDns}</label>
            <Field label={t.settings.nameservers} hint={t.settings.nameserversHint}>
              <textarea rows="3" bind:value={form.servers} spellcheck="false"></textarea>
            </Field>
            <label class="tick">
              <input type="checkbox" bind:checked={form.override} disabled={form.servers.trim() === ''} />{t.settings
                .override}
            </label>
            <Field label={t.settings.split} hint={t.settings.splitHint}>
              <textarea rows="3" bind:value={form.split} spellcheck="false"></textarea>
            </Field>
            <Field label={t.settings.search} hint={t.settings.searchHint}>
              <textarea rows="2" bind:value={form.search} spellcheck="false"></textarea>
            </Field>
          </fieldset>
        </section>
        <section class="card">
          <fieldset class="inner" disabled={!maySettings} aria-label={t.settings.access}>
            <h2>{t.settings.access}</h2>
            {#if !maySettings}<p class="soft">{t.settings.readOnly}</p>{/if}
            <Field label={t.settings.keyLife} hint={t.settings.keyLifeHint}>
              <span class="row">
                <input type="number" required min="0" max="36500" bind:value={form.days} />
                {t.settings.days}
              </span>
            </Field>
            <label class="tick"><input type="checkbox" bind:checked={form.approval} />{t.settings.approval}</label>
          </fieldset>
        </section>
        {#if mayDns || maySettings}<div class="saving">
            {#if problem}<ProblemText {problem} />{/if}
            {#if isOvertaken}
              <div class="overtaken" role="alert">
                <p>{t.settings.conflict}</p>
                <div class="row">
                  <button type="button" onclick={load}>{t.settings.loadTheirs}</button>
                  <button type="button" onclick={() => (base = found.value ?? null)}>{t.settings.saveMine}</button>
                </div>
              </div>
            {/if}
            {#if changes.barred}<p class="warn">{changes.barred}</p>{/if}
            <div class="row">
              <button class="main" disabled={!isEdited || isOvertaken || isBusy || changes.barred !== ''}>
                {isBusy ? t.common.sending : t.common.save}
              </button>
              {#if isEdited}<button type="button" onclick={load}>{t.policy.discard}</button>{/if}
            </div>
            <p class="soft">{t.settings.reloadWarning}</p>
          </div>{/if}
      </form>
    {/if}
  </Loading>

  <DnsRecords />
  <AddressRanges />
  {#if session.may.read('devices:core')}<TailnetLock />{/if}
  {#if session.may.write('cluster')}<Webhooks />{/if}
  {#if session.may.read('cluster')}<AllSettings />{/if}

  {#if origins.length > 0}
    <section class="card">
      <header><h2>{t.settings.origin}</h2></header>
      <table class="list">
        <tbody>
          {#each origins as [field, change] (field)}
            <tr>
              <td>{t.settings.fields[field]}</td>
              <td class="mono"><bdi>{change.value}</bdi></td>
              <td class="soft">{origin(change.record)}</td>
            </tr>
          {/each}
        </tbody>
      </table>
    </section>
  {/if}
</div>

<style>
  .two {
    display: grid;
    grid-template-columns: repeat(auto-fit, minmax(min(100%, 28rem), 1fr));
    gap: 1.1rem;
    align-items: start;
  }

  .saving {
    grid-column: 1 / -1;
    display: grid;
    gap: 0.7rem;
  }

  fieldset {
    min-width: 0;
    border: 0;
  }

  textarea {
    font: 0.93em/1.5 var(--mono);
  }

  input[type='number'] {
    width: 6rem;
  }

  .overtaken {
    display: grid;
    gap: 0.5rem;
    padding: 0.6rem 0.8rem;
    border-radius: 6px;
    background: var(--warn-ground);
  }
</style>
