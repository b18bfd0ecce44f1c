<script lang="ts">
  import { onMount, untrack, type Component } from 'svelte';
  import { lang } from './i18n/index.svelte';
  import Head from './parts/Head.svelte';
  import Notices from './parts/Notices.svelte';
  import PartMissing from './parts/PartMissing.svelte';
  import Shortcuts from './parts/Shortcuts.svelte';
  import SignIn from './parts/SignIn.svelte';
  import { keepEverything, loadSection, standalone } from './sections';
  import { cluster } from './state/cluster.svelte';
  import { parseHash } from './state/hash';
  import { router } from './state/router.svelte';
  import { session } from './state/session.svelte';
  import './state/theme.svelte';

  const KEEP_AFTER = 300;
  const t = $derived(lang.t);
  const page = $derived(router.route.section === 'machines' && router.route.id ? 'machine' : router.route.section);
  const isOpen = $derived(page !== '' && session.may.open(page));
  const alone = $derived(Object.hasOwn(standalone, page) ? standalone[page] : undefined);
  const hasStream = $derived(session.may.read('cluster'));
  let shown = $state.raw<{ key: string; View: Component } | null>(null);
  let isMissing = $state(false);
  let isStarted = false;

  async function show(name: string) {
    isMissing = false;
    try {
      const { default: View } = await loadSection(name);
      // Another machine is another page, even when it looks the same.
      if (name === page) shown = { key: `${name}/${router.route.id}`, View };
    } catch {
      isMissing = name === page;
    }
  }

  $effect(() => {
    void router.route.id;
    if (session.phase !== 'in' || alone) return;
    if (isOpen) void show(page);
    // The address may have moved on already, as after a sign-in at the provider.
    else if (parseHash(location.hash).section === page) location.replace(`#/${page ? 'machines' : session.may.home}`);
  });

  $effect(() => {
    void hasStream;
    if (session.phase === 'in') untrack(() => cluster.follow());
  });

  $effect(() => {
    if (session.phase !== 'in' || isStarted) return;
    isStarted = true;
    cluster.start();
    // Before the member that served this page has a chance to die.
    setTimeout(() => void keepEverything(), KEEP_AFTER);
  });

  $effect(() => {
    document.documentElement.lang = t.code;
    const names = {
      ...t.frame,
      machine: t.frame.machines,
      add: t.add.title,
      diagnose: t.diagnosis.title,
      login: t.login.title,
    } as unknown as Record<string, string>;
    const isWell = !cluster.status || cluster.status.verdict === 'healthy';
    document.title = `${isWell && !cluster.isUnreachable ? '' : '▲ '}${names[page] ?? t.frame.machines} · hsraft`;
  });

  onMount(() => {
    void session.start();
    // While the session is asked for; `show` tells if it fails.
    loadSection(page || 'overview').catch(() => undefined);
  });
</script>

{#if alone}
  <!-- Signing in must not overtake the request for an earlier session. -->
  {#if session.phase !== 'starting'}
    {#await alone() then { default: View }}<View />{:catch}<PartMissing again={() => location.reload()} />{/await}
  {/if}
{:else if session.phase === 'in'}
  <div class="frame">
    <a
      class="skip"
      href="#content"
      onclick={(event) => {
        event.preventDefault();
        document.getElementById('content')?.focus();
      }}
    >
      {t.frame.skip}
    </a>
    <Head />
    <main id="content" tabindex="-1">
      {#if isMissing}
        <PartMissing again={() => show(page)} />
      {:else if shown}
        {#key shown.key}<shown.View />{/key}
      {/if}
    </main>
  </div>
  <Shortcuts />
  {#if session.isOver}<SignIn isAgain />{/if}
{:else if session.phase === 'out'}
  <SignIn />
{/if}
<Notices />

<style>
  .frame {
    height: 100dvh;
    display: flex;
    flex-direction: column;
  }

  @media (min-width: 1400px) {
    .frame {
      margin-inline-start: 13rem;
    }
  }

  main {
    flex: 1;
    min-height: 0;
    min-width: 0;
    overflow: auto;
    outline: none;
  }

  .skip {
    position: absolute;
    z-index: 5;
    padding: 0.5rem 1rem;
    background: var(--sheet);
    transform: translateY(-200%);
  }

  .skip:focus {
    transform: none;
  }
</style>
