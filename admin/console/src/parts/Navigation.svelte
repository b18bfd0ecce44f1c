<script lang="ts">
  import { lang } from '../i18n/index.svelte';
  import type { Section } from '../sections';
  import { router } from '../state/router.svelte';
  import { session } from '../state/session.svelte';

  type Group = 'network' | 'people' | 'operations';
  /** The sections in their order, each with its group and the outline of its icon. */
  const LINKS: Record<Section, [Group | '', string]> = {
    mine: ['', 'M2 8l6-6 6 6M4 7v7h8V7'],
    overview: ['', 'M2 2h5v5H2zM9 2h5v5H9zM2 9h5v5H2zM9 9h5v5H9z'],
    machines: ['network', 'M2 3h12v8H2zM5 14h6'],
    routes: ['network', 'M2 5h12l-3-3M14 11H2l3 3'],
    services: ['network', 'M8 2l6 3v6l-6 3-6-3V5zM2 5l6 3 6-3M8 8v6'],
    users: ['people', 'M8 2a3 3 0 100 6 3 3 0 000-6M2 14c1-5 11-5 12 0'],
    groups: ['people', 'M5 4a2 2 0 100 4 2 2 0 000-4M11 4a2 2 0 100 4 2 2 0 000-4M1 13c1-4 6-4 7 0 1-4 6-4 7 0'],
    keys: ['people', 'M5 8a3 3 0 100 6 3 3 0 000-6M7 9l7-7M11 5l2 2'],
    policy: ['people', 'M8 2l5 2v4c0 3-2 5-5 6-3-1-5-3-5-6V4z'],
    access: ['people', 'M7 2a5 5 0 100 10A5 5 0 007 2M11 11l3 3'],
    cluster: ['operations', 'M2 2h12v5H2zM2 9h12v5H2zM5 4.5h1M5 11.5h1'],
    settings: ['operations', 'M2 4h12M2 12h12M6 2v4M10 10v4'],
    log: ['operations', 'M2 3h12M2 8h12M2 13h8'],
  };
  const t = $derived(lang.t);
  const names = $derived((Object.keys(LINKS) as Section[]).filter((name) => session.may.open(name)));

  let nav = $state<HTMLElement>();
  $effect(() => {
    void router.route;
    nav?.querySelector('[aria-current]')?.scrollIntoView({ block: 'nearest', inline: 'center' });
  });
</script>

<nav aria-label={t.frame.sections} bind:this={nav}>
  {#each names as name, index (name)}
    {@const [group, icon] = LINKS[name]}
    {#if group && index > 0 && group !== LINKS[names[index - 1]!][0]}<span>{t.frame.parts[group]}</span>{/if}
    <a href="#/{name}" aria-current={router.route.section === name ? 'page' : undefined}>
      <svg viewBox="0 0 16 16" aria-hidden="true"><path d={icon} /></svg>{t.frame[name]}
    </a>
  {/each}
</nav>

<style>
  nav {
    grid-area: nav;
    display: flex;
    overflow-x: auto;
    scrollbar-width: none;
  }

  a {
    display: flex;
    align-items: center;
    gap: 0.4rem;
    padding: 0.45rem 0.5rem;
    border-bottom: 2px solid transparent;
    color: var(--soft);
    white-space: nowrap;
    outline-offset: -2px;
  }

  a:hover {
    color: var(--ink);
    text-decoration: none;
  }

  a[aria-current] {
    border-color: var(--deed);
    color: var(--ink);
    font-weight: 600;
  }

  svg {
    flex: none;
    width: 1.1em;
    fill: none;
    stroke: currentColor;
    stroke-width: 1.3;
    stroke-linejoin: round;
  }

  span {
    margin: 0.6rem 0.4rem;
    border-inline-start: 1px solid var(--line);
    color: var(--soft);
    font-size: 0;
  }

  /* Where the widest page still has room beside it. */
  @media (min-width: 1400px) {
    nav {
      position: fixed;
      inset: 0 auto 0 0;
      flex-direction: column;
      width: 13rem;
      padding: 0.6rem;
      border-inline-end: 1px solid var(--line);
      background: var(--sheet);
    }

    a {
      gap: 0.6rem;
      border: 0;
      border-radius: 6px;
    }

    a[aria-current] {
      background: var(--chosen);
    }

    span {
      margin: 1rem 0.5rem 0.2rem;
      border: 0;
      font-size: 0.85rem;
    }
  }
</style>
