<script lang="ts">
  import { onMount } from 'svelte';
  import { lang } from '../i18n/index.svelte';
  import AccessResult from '../parts/access/AccessResult.svelte';
  import { DRAFT } from '../state/policy';
  import { hashOf, router } from '../state/router.svelte';
  import { session } from '../state/session.svelte';
  import { remembered } from '../state/storage';

  const t = $derived(lang.t);
  const subject = $derived(router.route.query.get('of') ?? '');
  let typed = $derived(subject);
  let draft = $state<string>();
  // The editor saves it as it closes.
  onMount(() => (draft = remembered(DRAFT, 'session') ?? ''));
  const policy = $derived((router.route.query.has('draft') && draft) || null);
  const linkTo = (of: string): string => hashOf('access', '', { of, draft: policy ? 'yes' : '' });

  function show(event: SubmitEvent): void {
    event.preventDefault();
    location.hash = linkTo(typed.trim());
  }
</script>

<div class="page">
  <header>
    <h1>{t.frame.access}</h1>
    {#if subject}<a href={linkTo('')}>{t.review.matrix}</a>{/if}
    <a href={linkTo('*')}>{t.review.everything}</a>
    {#if session.may.open('diagnose')}<a href="#/diagnose">{t.diagnosis.title}</a>{/if}
  </header>
  <form class="row" onsubmit={show}>
    <input
      type="search"
      data-search
      bind:value={typed}
      placeholder={t.review.subject}
      aria-label={t.review.subject}
      autocapitalize="off"
      spellcheck="false"
    />
    <button class="main">{t.review.show}</button>
    {#if draft}
      <label class="tick" class:warn={policy}>
        <input
          type="checkbox"
          checked={policy !== null}
          onchange={() => router.refine({ of: subject, draft: policy ? '' : 'yes' })}
        />
        {t.review.draft}
      </label>
    {/if}
  </form>
  {#if draft !== undefined}{#key linkTo(subject)}<AccessResult {subject} {policy} {linkTo} />{/key}{/if}
</div>

<style>
  .page {
    grid-template-columns: minmax(0, 1fr);
  }
  [type='search'] {
    flex: 0 1 26rem;
  }
</style>
