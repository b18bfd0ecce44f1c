<script lang="ts">
  import type { NodePage, OnePreAuthKeyWithWarnings, PreAuthKey } from '../api/types';
  import NodeActions from '../actions/NodeActions.svelte';
  import { asProblem, type Problem } from '../api/problem';
  import { lang } from '../i18n/index.svelte';
  import Command from '../parts/Command.svelte';
  import Field from '../parts/Field.svelte';
  import Moment from '../parts/Moment.svelte';
  import ProblemText from '../parts/ProblemText.svelte';
  import Qr from '../parts/Qr.svelte';
  import State from '../parts/State.svelte';
  import TagInput from '../parts/TagInput.svelte';
  import WaitingRoom from '../parts/Waiting.svelte';
  import { changes } from '../state/changes.svelte';
  import { clock } from '../state/clock.svelte';
  import { cluster } from '../state/cluster.svelte';
  import { allUsers, NODES } from '../state/nodes';
  import { resource } from '../state/resource.svelte';
  import { hashOf, router } from '../state/router.svelte';
  import { client, session } from '../state/session.svelte';
  import { command } from '../text/commands';
  import { tagProblem } from '../text/tags';
  import { isNetwork, upLine, type System } from '../text/up';
  import { findUsers } from '../text/users';

  const t = $derived(lang.t);
  const may = $derived(session.may);
  const users = resource(allUsers, ['user']);
  const owners = $derived((users.value ?? []).filter((one) => !one.suspended && may.createPreAuthKey(one)));
  const allowedTags = $derived(may.tags('auth_keys'));
  const hasChoice = $derived(may.write('auth_keys') || may.manages !== null);
  const facets = resource(async () => (await client.get<NodePage>(`${NODES}?limit=1&facets=true`)).facets, ['user']);

  /** 90 days, in hours. */
  const LONGEST = 2160;
  const systems: [System, string][] = [
    ['linux', 'Linux'],
    ['macos', 'macOS'],
    ['windows', 'Windows'],
    ['phone', ''],
  ];
  let system = $state<System>('linux');
  let kind = $state<'user' | 'tags'>('user');
  let user = $state(session.may.write('auth_keys') ? '' : (session.info?.user?.name ?? ''));
  let tags = $state<string[]>([]);
  let leads = $state(false);
  let routes = $state<string[]>([]);
  let exitNode = $state(false);
  let acceptRoutes = $state(false);
  let ssh = $state(false);
  let ephemeral = $state(false);
  let hostname = $state('');
  let reusable = $state(false);
  let hours = $state(1);
  let description = $state('');
  let needsApproval = $state(false);

  /** The fields that are part of a key. The others only change the command. */
  const keyFields = $derived({
    kind,
    user: kind === 'user' ? user.trim() : '',
    tags: kind === 'tags' ? [...tags] : [],
    reusable,
    ephemeral,
    hours,
    description: description.trim(),
    needsApproval,
  });
  let last = $state.raw<{ key: PreAuthKey; fields: typeof keyFields; warnings: string[] } | null>(null);
  /** The last key, but only while the form describes it: otherwise a machine would join as somebody else. */
  const made = $derived(last && JSON.stringify(last.fields) === JSON.stringify(keyFields) ? last.key : null);

  function restoreForm(fields: typeof keyFields) {
    ({ kind, user, tags, reusable, ephemeral, hours, description, needsApproval } = fields);
  }

  let problem = $state.raw<Problem | null>(null);
  let isBusy = $state(false);
  let tagInput = $state<TagInput>();
  let routeInput = $state<TagInput>();

  const matches = $derived(kind === 'user' ? findUsers(users.value ?? [], user.trim()) : []);
  const owner = $derived(matches.length === 1 ? matches[0] : undefined);
  const isNewUser = $derived(
    kind === 'user' && user.trim() !== '' && users.value !== undefined && matches.length === 0 && may.write('users'),
  );
  const isSelfService = $derived(may.isSelfService(owner?.id));
  const waits = $derived(needsApproval && !isSelfService);
  const server = $derived(session.info?.serverUrl || cluster.status?.serverUrl || location.origin);
  const line = $derived(
    upLine({
      system,
      server,
      key: made?.key ?? 'hskey-auth-KEY',
      routes: leads ? routes : [],
      exitNode,
      acceptRoutes,
      ssh,
      hostname: hostname.trim(),
    }),
  );
  const makeLine = $derived(
    command(
      'preauthkeys',
      'create',
      ...(kind === 'user' ? ['--user', user.trim() || 'NAME'] : ['--tags', tags.join(',') || 'tag:NAME']),
      ...(reusable ? ['--reusable'] : []),
      ...(ephemeral ? ['--ephemeral'] : []),
      ...(waits ? ['--needs-approval'] : []),
      ...(description.trim() ? [`--description=${description.trim()}`] : []),
      '--expiration',
      `${hours}h`,
    ),
  );

  async function make(event: SubmitEvent) {
    event.preventDefault();
    if (isBusy || changes.barred) return;
    const isWhole = (tagInput?.finish() ?? true) && (routeInput?.finish() ?? true);
    if (!isWhole) return;
    if (kind === 'user' ? user.trim() === '' : tags.length === 0) {
      problem = asProblem(new Error(t.add.needOwner));
      return;
    }
    if (kind === 'user' && users.value && !isNewUser && !(owner && owners.includes(owner))) {
      problem = asProblem(new Error((matches.length > 1 ? t.add.ambiguousUser : t.add.notForUser)(user.trim())));
      return;
    }
    isBusy = true;
    problem = null;
    try {
      // Read before the first request: the form stays editable meanwhile.
      const fields = keyFields;
      const json = {
        user: kind === 'user' ? (owner?.id ?? user.trim()) : '',
        aclTags: fields.tags,
        reusable,
        ephemeral,
        // The longest life of one's own key depends on a setting that only the server knows.
        ...(isSelfService && hours === LONGEST
          ? {}
          : { expiration: new Date(clock.read() + hours * 3_600_000).toISOString() }),
        ...(description.trim() ? { description: description.trim() } : {}),
        ...(waits ? { preauthorized: false } : {}),
      };
      if (isNewUser) await changes.send({ path: '/api/v1/user', method: 'POST', json: { name: fields.user } });
      const { preAuthKey, warnings = [] } = await changes.send<OnePreAuthKeyWithWarnings>({
        path: '/api/v1/preauthkey',
        method: 'POST',
        json,
      });
      last = { key: preAuthKey, fields, warnings };
      arrived.value = [];
      void arrived.read();
    } catch (error) {
      problem = asProblem(error);
    } finally {
      isBusy = false;
    }
  }

  const arrived = resource(async () => {
    if (!last) return [];
    return (await client.get<NodePage>(`${NODES}?preAuthKey=${last.key.id}&sort=created&order=desc&limit=20`)).nodes;
  }, ['node', 'presence']);

  const FORWARD = `printf 'net.ipv4.ip_forward = 1\\nnet.ipv6.conf.all.forwarding = 1\\n' | sudo tee /etc/sysctl.d/99-tailscale.conf && sudo sysctl -p /etc/sysctl.d/99-tailscale.conf`;
  const isWaitingFirst = router.route.query.get('show') === 'waiting';
</script>

{#snippet facts(key: PreAuthKey)}
  <p class="facts-of-key">
    <strong>{t.add.keyFor(key.aclTags.join(', ') || (key.user?.name ?? ''))}</strong>
    <span class="tag">{key.reusable ? t.keys.reusable : t.keys.once}</span>
    {#if key.ephemeral}<span class="tag">{t.keys.ephemeral}</span>{/if}
    {#if !key.preauthorized}<span class="tag">{t.keys.needsApproval}</span>{/if}
    <span class="soft">{t.keys.ends}: <Moment at={key.expiration} otherwise={t.common.never} /></span>
  </p>
{/snippet}

<div class="page">
  {#if isWaitingFirst || !may.addMachines}<WaitingRoom isAlways />{/if}
  {#if may.addMachines}
    <header>
      <div>
        <h1>{t.add.title}</h1>
        <p class="soft">{t.add.intro}</p>
      </div>
    </header>

    <div class="two">
      <form class="card" onsubmit={make}>
        <div class="inner">
          <div class="choice" role="radiogroup" aria-label={t.add.system}>
            {#each systems as [name, label] (name)}
              <label>
                <input type="radio" class="hidden" value={name} bind:group={system} /><span>
                  {label || t.add.phone}
                </span>
              </label>
            {/each}
          </div>

          {#if hasChoice}
            <fieldset>
              <legend>{t.add.owner}</legend>
              <div class="row">
                <label class="tick"><input type="radio" value="user" bind:group={kind} />{t.add.ownerUser}</label>
                {#if allowedTags?.length !== 0}<label class="tick">
                    <input type="radio" value="tags" bind:group={kind} />{t.add.ownerTags}
                  </label>{/if}
              </div>
              {#if kind === 'user'}
                <input
                  bind:value={user}
                  list="known-users"
                  aria-label={t.add.ownerUser}
                  placeholder="ann"
                  autocapitalize="off"
                  autocomplete="off"
                  spellcheck="false"
                />
                <datalist id="known-users">
                  {#each owners as one (one.id)}<option value={one.name}></option>{/each}
                </datalist>
                {#if isNewUser}<p class="soft">{t.add.newUser(user.trim())}</p>{/if}
              {:else}
                <TagInput
                  bind:this={tagInput}
                  bind:values={tags}
                  known={allowedTags ?? (facets.value?.tags ?? []).map(({ name }) => name)}
                  label={t.add.ownerTags}
                  placeholder="tag:server"
                  check={(word) => tagProblem(t, word, allowedTags)}
                />
              {/if}
              <p class="soft">{t.add.ownerHint}</p>
            </fieldset>
          {/if}

          <fieldset>
            <legend>{t.add.roles}</legend>
            {#if system !== 'phone'}
              <label class="tick"><input type="checkbox" bind:checked={leads} />{t.add.advertise}</label>
              {#if leads}
                <TagInput
                  bind:this={routeInput}
                  bind:values={routes}
                  known={[]}
                  label={t.add.advertise}
                  placeholder={t.add.advertiseHint}
                  check={(word) => (isNetwork(word) ? '' : t.add.badRoute(word))}
                />
              {/if}
              <label class="tick"><input type="checkbox" bind:checked={exitNode} />{t.add.exitNode}</label>
            {/if}
            {#if system === 'linux'}<label class="tick">
                <input type="checkbox" bind:checked={acceptRoutes} />{t.add.acceptRoutes}
              </label>{/if}
            {#if system === 'linux' || system === 'macos'}<label class="tick">
                <input type="checkbox" bind:checked={ssh} />{t.add.ssh}
              </label>{/if}
            <label class="tick"><input type="checkbox" bind:checked={ephemeral} />{t.add.ephemeral}</label>
            {#if hasChoice && !isSelfService}<label class="tick">
                <input type="checkbox" bind:checked={needsApproval} />{t.add.needsApproval}
              </label>{/if}
          </fieldset>

          <div class="pair">
            <Field label={t.add.count}>
              <select bind:value={reusable}>
                <option value={false}>{t.add.countOne}</option>
                <option value={true}>{t.add.countMany}</option>
              </select>
            </Field>
            <Field label={t.add.life}>
              <select bind:value={hours}>
                <option value={1}>{t.add.hour}</option>
                <option value={24}>{t.add.day}</option>
                <option value={168}>{t.add.week}</option>
                <option value={LONGEST}>{isSelfService ? t.add.longest : t.add.quarter}</option>
              </select>
            </Field>
          </div>
          {#if system !== 'phone'}
            <Field label={t.add.hostname}>
              <input bind:value={hostname} autocapitalize="off" autocomplete="off" spellcheck="false" maxlength="63" />
            </Field>
          {/if}
          <Field label={t.keys.description}>
            <input bind:value={description} autocomplete="off" maxlength="255" />
          </Field>
          {#if isSelfService}<p class="soft">{t.add.ownKeys}</p>{/if}

          {#if problem}<ProblemText {problem} />{/if}
          {#if changes.barred}<p class="warn">{changes.barred}</p>{/if}
          <div>
            <button class="main" disabled={isBusy || changes.barred !== '' || !(users.value ?? users.problem)}>
              {isBusy ? t.common.sending : made ? t.add.makeAgain : t.add.make}
            </button>
          </div>
          <Command text={makeLine} title={t.common.command} />
        </div>
      </form>

      <section class="card result" aria-live="polite">
        <div class="inner">
          {#if last && !made}
            {@const { key, fields } = last}
            <div class="aside">
              {@render facts(key)}
              <p>{t.add.setAside}</p>
              <div><button type="button" onclick={() => restoreForm(fields)}>{t.add.backToKey}</button></div>
            </div>
          {/if}
          {#if made}
            {@render facts(made)}
            {#each last?.warnings ?? [] as warning (warning)}<p class="warn" lang="en">{warning}</p>{/each}
            {#if system === 'phone'}
              <p>{t.add.phoneServer}</p>
              <Command text={server} prominent />
              <Qr text={server} label={t.add.qrServer} />
              <p>{t.add.phoneKey}</p>
              <Command text={made.key} prominent />
              <Qr text={made.key} label={t.add.qrKey} />
            {:else}
              <Command text={line} title={system === 'windows' ? t.add.lineWindows : t.add.line} prominent />
              {#if system === 'linux'}
                {#if leads || exitNode}<Command text={FORWARD} title={t.add.forward} />{/if}
                <Command text={t.add.installLinux} title={t.add.install} />
              {:else}
                <p class="soft">{t.add.install} {t.add.installOther}</p>
              {/if}
            {/if}
            <p class="soft">{t.add.once}</p>
            <hr />
            {#each arrived.value ?? [] as node (node.id)}
              <div class="arrived">
                <p>
                  <State kind={node.online ? 'good' : 'off'} />
                  <a href={hashOf('machines', node.id)}><strong>{t.add.arrived(node.name)}</strong></a>
                  <span class="number soft">{node.addresses[0] ?? ''}</span>
                </p>
                {#if node.offeredRoutes.some((route) => !node.approvedRoutes.includes(route))}
                  <p class="soft">{may.write('devices:routes') ? t.add.approveLater : t.add.approveByOthers}</p>
                  <NodeActions nodes={[node]} />
                {/if}
              </div>
            {:else}
              <p><State kind="off" text={t.add.waiting} /></p>
              <p class="soft">{t.add.waitingNext}</p>
            {/each}
          {:else if system === 'phone'}
            <p class="soft">{t.add.installOther}</p>
          {:else}
            <Command text={line} title={t.add.preview} prominent isPreview />
          {/if}
        </div>
      </section>
    </div>
    {#if !isWaitingFirst}<WaitingRoom />{/if}
  {/if}
</div>

<style>
  .two {
    display: grid;
    grid-template-columns: repeat(auto-fit, minmax(min(100%, 24rem), 1fr));
    gap: 1.1rem;
    align-items: start;
  }

  fieldset {
    border: 0;
    display: grid;
    gap: 0.3rem;
  }

  legend {
    font-weight: 600;
    padding: 0 0 0.2rem;
  }

  .choice {
    display: flex;
    border: 1px solid var(--line);
    border-radius: 6px;
    overflow: hidden;
  }

  .choice label {
    position: relative;
    flex: 1;
    text-align: center;
    cursor: pointer;
  }

  .choice span {
    display: block;
    padding: 0.35rem 0.25rem;
  }

  .choice input:checked + span {
    background: var(--chosen);
    font-weight: 600;
  }

  .choice input:focus-visible + span {
    outline: 2px solid var(--deed);
    outline-offset: -2px;
  }

  .pair {
    display: grid;
    grid-template-columns: 1fr 1fr;
    gap: 0.75rem;
  }

  hr {
    width: 100%;
    margin: 0;
    border: 0;
    border-top: 1px solid var(--line);
  }

  .facts-of-key {
    overflow-wrap: anywhere;
  }

  .aside {
    display: grid;
    gap: 0.5rem;
    padding: 0.6rem 0.8rem;
    border-radius: 6px;
    background: var(--warn-ground);
  }

  .arrived {
    display: grid;
    gap: 0.4rem;
  }
</style>
