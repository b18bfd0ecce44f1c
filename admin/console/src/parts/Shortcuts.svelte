<script lang="ts">
  import { lang } from '../i18n/index.svelte';
  import { router } from '../state/router.svelte';
  import { session } from '../state/session.svelte';
  import { sections } from '../sections';

  const t = $derived(lang.t);
  const GO: Record<string, keyof typeof sections> = {
    m: 'machines',
    u: 'users',
    k: 'keys',
    r: 'routes',
    v: 'services',
    p: 'policy',
    s: 'settings',
    c: 'cluster',
    l: 'log',
  };
  let dialog: HTMLDialogElement;
  let goUntil = 0;

  // The menu has an entry for this list, too.
  $effect(() => {
    const open = () => dialog.showModal();
    window.addEventListener('shortcuts', open);
    return () => window.removeEventListener('shortcuts', open);
  });

  const places = $derived(Object.entries(GO).filter(([, section]) => session.may.open(section)));
  const rows = $derived([
    ['/', t.keyboard.search],
    ...places.map(([key, section]) => [`g + ${key}`, t.keyboard.go(t.frame[section])]),
    ...(session.may.addMachines ? [['a', t.keyboard.add]] : []),
    ['↑ ↓', t.keyboard.move],
    ...(session.may.changeSomeNodes
      ? [
          ['Space', t.keyboard.select],
          ['Shift + Space', t.keyboard.selectMany],
        ]
      : []),
    ['Enter', t.keyboard.open],
    ['.', t.keyboard.menu],
    ['Esc', t.keyboard.back],
    ['?', t.keyboard.help],
  ]);

  function onkeydown(event: KeyboardEvent) {
    const target = event.composedPath()[0];
    const isTyping =
      target instanceof HTMLElement && (target.matches('input, select, textarea') || target.isContentEditable);
    if (isTyping || event.ctrlKey || event.metaKey || event.altKey || document.querySelector('dialog[open]')) return;
    if (Date.now() < goUntil) {
      goUntil = 0;
      const section = GO[event.key];
      if (section && session.may.open(section)) {
        event.preventDefault();
        router.go(section);
      }
      return;
    }
    const search = document.querySelector<HTMLInputElement>('[data-search]');
    if (event.key === 'g') goUntil = Date.now() + 1_200;
    else if (event.key === 'a' && session.may.addMachines) router.go('add');
    else if (event.key === '?') dialog.showModal();
    else if (event.key === '/' && search) {
      event.preventDefault();
      search.focus();
      search.select();
    }
  }
</script>

<svelte:window {onkeydown} />

<dialog bind:this={dialog} aria-labelledby="shortcuts-title">
  <h2 id="shortcuts-title">{t.keyboard.title}</h2>
  <dl>
    {#each rows as [keys, meaning] (keys)}<dt><kbd>{keys}</kbd></dt>
      <dd>{meaning}</dd>{/each}
  </dl>
  <button type="button" onclick={() => dialog.close()}>{t.common.close}</button>
</dialog>

<style>
  dialog {
    width: min(32rem, calc(100vw - 1.5rem));
    padding: 1.1rem 1.25rem;
    border: 1px solid var(--line);
    border-radius: 10px;
    background: var(--sheet);
    color: var(--ink);
  }

  dl {
    display: grid;
    grid-template-columns: max-content 1fr;
    gap: 0.4rem 1rem;
    margin: 1rem 0;
  }

  kbd {
    font: 0.92em var(--mono);
  }
</style>
