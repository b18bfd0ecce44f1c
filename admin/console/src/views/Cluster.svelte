<script lang="ts">
  import type {
    CertificateStatus,
    ClientCertificateInfo,
    MemberInfo,
    NewJoinToken,
    SavedBackup,
    UpgradeStatus,
  } from '../api/types';
  import { lang } from '../i18n/index.svelte';
  import BackupSetup from '../parts/BackupSetup.svelte';
  import ClusterMap from '../parts/ClusterMap.svelte';
  import Command from '../parts/Command.svelte';
  import Deed from '../parts/Deed.svelte';
  import Drills from '../parts/Drills.svelte';
  import Field from '../parts/Field.svelte';
  import Findings from '../parts/Findings.svelte';
  import FormDialog from '../parts/FormDialog.svelte';
  import Incidents from '../parts/Incidents.svelte';
  import Moment from '../parts/Moment.svelte';
  import ProblemText from '../parts/ProblemText.svelte';
  import RelayHosts from '../parts/RelayHosts.svelte';
  import RowMenu from '../parts/RowMenu.svelte';
  import State from '../parts/State.svelte';
  import UnappliedEdits from '../parts/UnappliedEdits.svelte';
  import { changes } from '../state/changes.svelte';
  import { clock } from '../state/clock.svelte';
  import { cluster } from '../state/cluster.svelte';
  import { resource } from '../state/resource.svelte';
  import { client, session } from '../state/session.svelte';
  import { command } from '../text/commands';
  import { saveFile } from '../text/csv';
  import { affectsVerdict, isOutage } from '../text/findings';
  import { bytes, milliseconds, span, throughput } from '../text/format';
  import { memberState } from '../text/links';

  const MEMBERS = '/api/v1/cluster/members';
  const t = $derived(lang.t);
  const status = $derived(cluster.status);
  const isAdmin = $derived(session.may.write('cluster'));
  const certificates = resource(() => client.get<CertificateStatus>('/api/v1/cluster/certificates'), ['member']);
  const upgrade = resource(() => client.get<UpgradeStatus>('/api/v1/cluster/upgrade'), ['member', 'cluster']);
  const findings = $derived(status?.summary.findings ?? []);
  const found = $derived([...findings.filter(affectsVerdict), ...findings.filter(isOutage)]);
  const backupFindings = $derived(findings.filter(({ code }) => code.startsWith('backup_')));
  const backups = $derived((status?.members ?? []).filter((member) => member.backup !== null));
  /** Each member reports only its own test restores, and the one that acts now may not have made the last. */
  const verifiedAt = (place: string) =>
    Math.max(...backups.map(({ backup }) => (backup?.place === place ? backup.verifiedAt : 0)));
  /** Members usually show the same certificate; then it is told once. */
  const shownCertificates = $derived.by(() => {
    const groups = new Map<string, { members: string; row: ClientCertificateInfo }>();
    for (const row of certificates.value?.clients ?? []) {
      const { member, ...rest } = row;
      const known = groups.get(JSON.stringify(rest));
      groups.set(JSON.stringify(rest), { members: known ? `${known.members}, ${member}` : member, row });
    }
    return [...groups.values()];
  });

  let open = $state.raw<{ what: 'lead' | 'drain' | 'remove' | 'add' | 'finalize'; member?: MemberInfo } | null>(null);
  const close = () => (open = null);

  async function lead(name: string) {
    await changes.send({ path: '/api/v1/cluster/transfer-leader', method: 'POST', json: { to: name } });
    changes.tell({ text: t.cluster.leads(name), command: command('member', 'transfer-leader', '--to', name) });
  }

  async function drain(member: MemberInfo, draining: boolean) {
    const set = (wanted: boolean) =>
      changes.send({ path: `${MEMBERS}/${member.id}/draining`, method: 'POST', json: { draining: wanted } });
    await set(draining);
    changes.tell({
      text: (draining ? t.cluster.drained : t.cluster.undrained)(member.name),
      command: command('member', draining ? 'drain' : 'undrain', member.name),
      undo: () => set(!draining),
    });
  }

  async function remove(member: MemberInfo) {
    await changes.send({ path: `${MEMBERS}/${member.id}`, method: 'DELETE' });
    changes.tell({ text: t.cluster.removed(member.name) });
  }

  /** How many may fail once this one is gone. */
  function spareWithout(member: MemberInfo): number {
    const voters = (status?.members ?? []).filter((one) => one.role === 'voter' && one.id !== member.id);
    const alive = voters.filter((one) => one.state === 'leader' || one.state === 'follower').length;
    return Math.max(0, alive - (Math.floor(voters.length / 2) + 1));
  }

  let newName = $state('');
  let joinLine = $state('');
  let knownMembers: string[] = [];
  const joined = $derived((status?.members ?? []).find(({ id }) => joinLine !== '' && !knownMembers.includes(id)));

  async function makeToken() {
    const json = { name: newName.trim() };
    const { token, addresses } = await changes.send<NewJoinToken>({
      path: '/api/v1/cluster/tokens',
      method: 'POST',
      json,
    });
    knownMembers = (status?.members ?? []).map(({ id }) => id);
    // The usual port needs not be said.
    joinLine = command('join', (addresses[0] ?? '').replace(/:7443$/, ''), '--token', token);
  }

  async function download() {
    const { file, data, hasRecoveryKey } = await client.get<SavedBackup>('/api/v1/cluster/backup', {
      patience: 120_000,
      slowAfter: 60_000,
    });
    const content = Uint8Array.from(atob(data), (letter) => letter.charCodeAt(0));
    saveFile(file, new Blob([content], { type: 'application/octet-stream' }));
    const details = hasRecoveryKey ? [] : [t.cluster.noRecoveryKey];
    changes.tell({ text: t.cluster.downloaded(file), details, command: command('backup', 'save') });
  }

  async function finalize() {
    await changes.send({ path: '/api/v1/cluster/upgrade/finalize', method: 'POST', json: {} });
    changes.tell({ text: t.cluster.finalized, command: command('cluster', 'upgrade', 'finalize') });
    void upgrade.read();
  }

  const days = (at: string | null) => (at === null ? NaN : Math.floor((Date.parse(at) - clock.now) / 86_400_000));
</script>

<div class="page">
  <header>
    <h1>{t.cluster.title}</h1>
    {#if isAdmin}<Deed
        kind="main"
        onclick={() => {
          joinLine = newName = '';
          open = { what: 'add' };
        }}
      >
        {t.cluster.add}
      </Deed>{/if}
  </header>
  <UnappliedEdits />

  {#if status}
    {#if found.length > 0}
      <section class="card">
        <div class="inner">
          <h2 class={status.verdict === 'no_quorum' ? 'bad' : 'warn'}>{t.verdict.reasons}</h2>
          <Findings findings={found} />
        </div>
      </section>
    {/if}

    {#if status.members.length > 1}<ClusterMap {status} isLive={cluster.isLive} />{/if}

    <section class="card">
      <header>
        <h2>{t.cluster.members}</h2>
        <span class="soft">
          {status.leader
            ? t.cluster.leadingFor(status.leader, span(t, status.summary.leadingSecs * 1000))
            : t.cluster.nobodyLeads}, {t.cluster.term(status.summary.term)}
        </span>
      </header>
      <table class="list">
        <thead>
          <tr>
            <th>{t.common.name}</th><th>{t.cluster.lag}</th><th>{t.cluster.connected}</th><th>{t.machine.relay}</th><th>
              {t.cluster.disk}
            </th><th>
              {t.cluster.clock}
            </th>
            <th title={t.cluster.linkHint(status.me)}>{t.cluster.link}</th>
            <th>{t.cluster.sync}</th><th>{t.cluster.certificate}</th><th>
              <span class="hidden">{t.common.actions}</span>
            </th>
          </tr>
        </thead>
        <tbody>
          {#each status.members as member (member.id)}
            {@const state = memberState(t, status, member, cluster.isLive)}
            {@const relay = status.relays?.[member.name]}
            {@const isUp = member.state === 'leader' || member.state === 'follower'}
            <tr>
              <td>
                <strong>{member.name}</strong>
                <State kind={state.kind} text={state.text} />
                <div class="soft number">
                  {member.peerAddress}, {member.version}{member.me ? `, ${t.cluster.answers}` : ''}
                </div>
              </td>
              <td data-label={t.cluster.lag} class="number">
                {#if member.lag !== null && isUp}{t.cluster.entries(
                    member.lag,
                  )}{:else if member.lastContactMs !== null}{t.time.ago(span(t, member.lastContactMs))}{/if}
              </td>
              <td data-label={t.cluster.connected} class="number">{member.nodes.toLocaleString(t.code)}</td>
              <td data-label={t.machine.relay} class="number">
                {#if relay}{t.cluster.relay(relay.region, relay.nodes)}{:else if status.relays}{t.common.none}{/if}
              </td>
              <td data-label={t.cluster.disk} class="number" class:bad={member.diskFull}>
                {member.diskFreeBytes === null ? '' : bytes(member.diskFreeBytes)}
              </td>
              <td data-label={t.cluster.clock} class="number" class:warn={Math.abs(member.clockAheadMs ?? 0) > 250}>
                {member.clockAheadMs === null ? '' : `${member.clockAheadMs > 0 ? '+' : ''}${member.clockAheadMs} ms`}
              </td>
              <td data-label={t.cluster.link} class="number">
                {member.roundTripUs && cluster.isLive ? milliseconds(member.roundTripUs) : '–'}
                {#if member.bitsPerSecond}<div class="soft">{throughput(member.bitsPerSecond)}</div>{/if}
              </td>
              <td data-label={t.cluster.sync} class="number">
                {member.appendP99Us === null ? '–' : milliseconds(member.appendP99Us)}
              </td>
              <td data-label={t.cluster.certificate} class="number" class:warn={days(member.certificateEnds) < 7}>
                {member.certificateEnds === null ? '' : t.cluster.days(days(member.certificateEnds))}
              </td>
              <td class="does">
                {#if isAdmin}<RowMenu
                    name={member.name}
                    actions={[
                      member.role === 'voter' &&
                        member.state === 'follower' &&
                        !member.draining && { label: t.cluster.lead, run: () => (open = { what: 'lead', member }) },
                      member.draining
                        ? { label: t.cluster.undrain, run: () => drain(member, false) }
                        : isUp &&
                          status.members.length > 1 && {
                            label: t.cluster.drain,
                            run: () => (open = { what: 'drain', member }),
                          },
                      status.members.length > 1 && {
                        label: t.cluster.remove,
                        kind: 'danger',
                        run: () => (open = { what: 'remove', member }),
                      },
                    ]}
                  />{/if}
              </td>
            </tr>
          {/each}
        </tbody>
      </table>
      {#if status.members.length === 1}<p class="below warn">{t.cluster.one}</p>{/if}
    </section>

    <Incidents />

    <RelayHosts hosts={status.relayHosts} />

    <div class="two">
      <section class="card">
        <header>
          <h2>{t.cluster.backups}</h2>
          {#if isAdmin}<Deed isSmall onclick={download}>{t.cluster.download}</Deed>{/if}
        </header>
        <div class="inner">
          {#if backups.length === 0 && (status.verdict === 'no_quorum' || !status.summary.isFresh)}
            <p class="soft">{t.cluster.backupUnknown}</p>
          {:else if backups.length === 0}
            <p class="warn">{t.cluster.backupNone}</p>
            <BackupSetup />
          {/if}
          {#each backups as { id, name, backup } (id)}
            {#if backup}
              <dl class="facts">
                <dt>{name}</dt>
                <dd>
                  <span class="mono">{backup.place}</span>
                  <span class="soft">{backup.acting ? t.cluster.backupActing : t.cluster.backupStandby}</span>
                </dd>
                {#if backup.acting}
                  <dt>{t.cluster.backupAge}</dt>
                  <dd><Moment at={backup.archivedAt} otherwise={t.cluster.notYet} /></dd>
                  <dt>{t.cluster.backupFull}</dt>
                  <dd><Moment at={backup.fullAt} otherwise={t.cluster.notYet} /></dd>
                  <dt>{t.cluster.backupTried}</dt>
                  <dd><Moment at={verifiedAt(backup.place)} otherwise={t.cluster.notYet} /></dd>
                {/if}
              </dl>
            {/if}
          {/each}
          {#if backupFindings.length > 0}<Findings findings={backupFindings} />{/if}
        </div>
      </section>

      <section class="card">
        <header><h2>{t.cluster.certificates} <span class="soft">{t.cluster.forClients}</span></h2></header>
        <div class="inner">
          {#if certificates.problem}<ProblemText
              problem={certificates.problem}
              again={() => certificates.read()}
            />{/if}
          {#each shownCertificates as { members, row } (members)}
            <dl class="facts">
              <dt>{t.cluster.members}</dt>
              <dd>{members}</dd>
              <dt>{t.cluster.source}</dt>
              <dd>{t.cluster.sources[row.source] ?? row.source}{row.issuer ? `, ${row.issuer}` : ''}</dd>
              {#if row.names.length > 0}<dt>{t.cluster.names}</dt>
                <dd>{row.names.join(', ')}</dd>{/if}
              {#if row.notAfter}<dt>{t.cluster.ends}</dt>
                <dd><Moment at={row.notAfter} /></dd>{/if}
            </dl>
          {/each}
          {#if certificates.value?.findings?.length}<Findings findings={certificates.value.findings} />{/if}
        </div>
      </section>

      {#if upgrade.value?.canFinalize && isAdmin}
        <section class="card">
          <header><h2>{t.cluster.upgrade}</h2></header>
          <div class="inner">
            <p>{t.cluster.finalizeText}</p>
            <div><Deed kind="main" onclick={() => (open = { what: 'finalize' })}>{t.cluster.finalize}</Deed></div>
          </div>
        </section>
      {/if}

      <Drills />
    </div>
  {:else}
    <p class="soft">{t.common.loading}</p>
  {/if}
</div>

{#if open?.what === 'lead' && open.member}
  {@const { name } = open.member}
  <FormDialog
    title={t.cluster.leadTitle(name)}
    submit={t.cluster.lead}
    action={() => lead(name)}
    onclose={close}
    command={command('member', 'transfer-leader', '--to', name)}
  >
    <p>{t.cluster.leadText}</p>
  </FormDialog>
{:else if open?.what === 'drain' && open.member}
  {@const member = open.member}
  <FormDialog
    title={t.cluster.drainTitle(member.name)}
    submit={t.cluster.drain}
    action={() => drain(member, true)}
    onclose={close}
    command={command('member', 'drain', member.name)}
  >
    <p>{t.cluster.drainText}</p>
  </FormDialog>
{:else if open?.what === 'remove' && open.member}
  {@const member = open.member}
  <FormDialog
    title={t.cluster.removeTitle(member.name)}
    submit={t.cluster.remove}
    isDangerous
    action={() => remove(member)}
    onclose={close}
    command={command('member', 'remove', member.name)}
  >
    <p>{t.cluster.removeText}</p>
    <p class="warn">{t.cluster.removeRisk(spareWithout(member))}</p>
  </FormDialog>
{:else if open?.what === 'finalize'}
  <FormDialog
    title={t.cluster.finalize}
    submit={t.cluster.finalize}
    isDangerous
    action={finalize}
    onclose={close}
    command={command('cluster', 'upgrade', 'finalize')}
  >
    <p>{t.cluster.finalizeText}</p>
  </FormDialog>
{:else if open?.what === 'add'}
  <FormDialog
    title={t.cluster.addTitle}
    submit={t.cluster.addMake}
    closes={false}
    isReady={joinLine === ''}
    action={makeToken}
    onclose={close}
    command={command('member', 'token', 'create', ...(newName.trim() ? ['--name', newName.trim()] : []))}
  >
    {#if joinLine}
      <p>{t.cluster.addText}</p>
      <Command text={joinLine} prominent />
      <p>
        <State kind={joined ? 'good' : 'off'} text={joined ? t.cluster.addDone(joined.name) : t.cluster.addWaiting} />
      </p>
    {:else}
      <Field label={t.cluster.addName}>
        <input bind:value={newName} autocapitalize="off" autocomplete="off" spellcheck="false" />
      </Field>
    {/if}
  </FormDialog>
{/if}

<style>
  .two {
    display: grid;
    grid-template-columns: repeat(auto-fit, minmax(min(100%, 30rem), 1fr));
    gap: 1.1rem;
    align-items: start;
  }

  .below {
    padding: 0.7rem 1rem;
  }
</style>
