<script lang="ts">
  import { lang } from '../i18n/index.svelte';
  import { clock } from '../state/clock.svelte';
  import { cluster } from '../state/cluster.svelte';
  import { router } from '../state/router.svelte';
  import { client, session } from '../state/session.svelte';
  import { span } from '../text/format';
  import { manualUrl, SCREENS } from '../text/manual';
  import { headline } from '../text/verdict';
  import Menu from './Menu.svelte';
  import Health from './Health.svelte';
  import Navigation from './Navigation.svelte';
  import State from './State.svelte';

  const t = $derived(lang.t);
  const status = $derived(cluster.status);
  /** Then the browser chooses the member, and this page cannot ask the others. */
  const hasOneAddress = () => client.endpoints.length === 1 && (status?.members.length ?? 0) > 1;

  const tone = $derived.by(() => {
    if (cluster.isUnreachable || cluster.hasNoQuorum) return 'bad';
    if (!status) return 'off';
    if (cluster.silent) return 'warn';
    if (status.verdict === 'healthy' && (status.summary.canLose ?? 0) > 0) return 'good';
    return 'warn';
  });
  const sentence = $derived.by(() => {
    if (cluster.isUnreachable) return status && hasOneAddress() ? t.verdict.silent(status.me) : t.verdict.unreachable;
    if (!status) return t.verdict.starting;
    // The silent member's own last verdict is outdated, and another member may not have noticed the silence yet.
    const isOutdated = status.me === cluster.silent || status.verdict === 'healthy';
    if (cluster.silent && isOutdated) return t.verdict.silent(cluster.silent);
    // A new leader is chosen within a second; that is no news.
    if (status.verdict === 'no_quorum' && !cluster.hasNoQuorum) return t.verdict.starting;
    return headline(t, status);
  });
  const liveness = $derived.by(() => {
    if (cluster.isLive) return t.frame.live;
    return cluster.isUnreachable ? t.frame.notLive(span(t, clock.now - cluster.notLiveSince)) : t.frame.connecting;
  });
</script>

<header class:trouble={tone === 'bad'}>
  <a class="mark" href="#/">hsraft</a>
  <Navigation />
  <span class="tag role" title={t.roles.texts[session.may.role]}>{t.roles.names[session.may.role]}</span>
  <a class="manual" href={manualUrl(t.code, SCREENS[router.route.section])} target="_blank">{t.frame.manual}</a>
  <Menu />
  {#if session.may.read('cluster')}
    <div class="status" role="status">
      <Health>
        <State kind={tone} text={sentence} />
      </Health>
      <span class="soft live" class:warn={!cluster.isLive}>
        {#if status?.me}{status.me} ·{/if}
        {liveness}
      </span>
      {#if cluster.waitingCount > 0}
        <a class="waits" href="#/add?show=waiting">{t.frame.waiting(cluster.waitingCount)}</a>
      {/if}
    </div>
  {/if}
</header>
{#if cluster.hasNoQuorum || cluster.isUnreachable}
  <div class="banner" role="alert">
    <strong>{sentence}.</strong>
    {#if cluster.currentAt > 0}{t.verdict.age(
        span(t, clock.now - cluster.currentAt),
      )}{:else if status}{t.verdict.lastSeenBy(span(t, status.summary.seenMsAgo))}{/if}
    {cluster.isUnreachable
      ? hasOneAddress()
        ? t.verdict.tryingAddress
        : t.verdict.tryingMembers
      : t.verdict.startMissing(
          (status?.members ?? [])
            .filter((member) => !member.me && member.state !== 'follower' && member.state !== 'leader')
            .map(({ name }) => name)
            .join(', '),
        )}
  </div>
{/if}

<style>
  header {
    display: grid;
    grid-template-columns: auto minmax(0, 1fr) auto auto auto;
    grid-template-areas: 'mark status role manual menu' 'nav nav nav nav nav';
    align-items: center;
    gap: 0 1rem;
    padding: 0.25rem 0.5rem 0 1.25rem;
    border-bottom: 1px solid var(--line);
    background: var(--sheet);
  }

  .mark {
    grid-area: mark;
    color: var(--ink);
    font-weight: 700;
    letter-spacing: 0.01em;
  }

  .status {
    grid-area: status;
    display: flex;
    justify-content: flex-end;
    align-items: center;
    gap: 0 0.9rem;
    min-width: 0;
  }

  .live {
    white-space: nowrap;
  }

  .waits {
    padding: 0.1rem 0.6rem;
    border-radius: 99px;
    background: var(--warn-ground);
    color: var(--warn);
    font-weight: 600;
    white-space: nowrap;
  }

  .role {
    grid-area: role;
  }

  .manual {
    grid-area: manual;
  }

  header :global(.menu) {
    grid-area: menu;
  }

  .banner {
    padding: 0.55rem 1.25rem;
    background: var(--bad-ground);
    border-bottom: 1px solid var(--line);
  }

  @media (min-width: 1400px) {
    header {
      padding-bottom: 0.25rem;
    }
  }

  @media (max-width: 700px) {
    header {
      grid-template-areas: 'status role manual menu' 'nav nav nav nav';
      grid-template-columns: minmax(0, 1fr) auto auto auto;
      gap: 0 0.4rem;
      padding-inline-start: 0.75rem;
    }

    .mark {
      display: none;
    }

    .status {
      justify-content: flex-start;
      flex-wrap: wrap;
      gap: 0 0.6rem;
      font-size: 0.93rem;
    }

    .status > :global(.health) {
      flex-basis: 100%;
    }

    /* The button is at the left edge now. */
    .status :global(.health > .sheet) {
      inset-inline: 0 auto;
    }

    .live,
    .waits {
      margin-inline-start: 0.25rem;
    }

    .banner {
      padding-inline: 0.75rem;
    }
  }
</style>
