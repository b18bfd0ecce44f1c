<script lang="ts">
  import { lang } from '../i18n/index.svelte';
  import { changes } from '../state/changes.svelte';
  import { cluster } from '../state/cluster.svelte';
  import Copy from './Copy.svelte';

  const t = $derived(lang.t);

  $effect(() => {
    if (!cluster.switchedTo) return;
    changes.tell({ text: t.frame.switched(cluster.switchedTo) });
    cluster.switchedTo = '';
  });
</script>

<div class="notices" aria-live="polite">
  {#if changes.slow > 0}<div class="notice slow fades"><p class="text">{t.frame.slowChange}</p></div>{/if}
  {#each changes.notices as notice (notice.id)}
    <div class="notice fades" class:problem={notice.isProblem} id="notice-{notice.id}">
      <div class="text">
        <p>{notice.text}</p>
        {#each notice.details ?? [] as detail (detail)}<p class="soft">{detail}</p>{/each}
      </div>
      {#if notice.undo}<button type="button" class="quiet" onclick={() => changes.undo(notice)}>
          {t.common.undo}
        </button>{/if}
      {#if notice.command}<Copy text={notice.command} label={t.common.copyCommand} small />{/if}
      <button type="button" class="quiet" aria-label={t.common.close} onclick={() => changes.dismiss(notice.id)}>
        ×
      </button>
    </div>
  {/each}
</div>

<style>
  .notices {
    position: fixed;
    z-index: 6;
    inset: auto auto 1rem 1rem;
    display: grid;
    gap: 0.5rem;
    max-width: min(36rem, calc(100vw - 2rem));
  }

  .notice {
    display: flex;
    align-items: center;
    flex-wrap: wrap;
    gap: 0 0.25rem;
    padding: 0.4rem 0.4rem 0.4rem 0.9rem;
    border: 1px solid var(--line);
    border-inline-start: 3px solid var(--good);
    border-radius: 8px;
    background: var(--sheet);
    box-shadow: 0 6px 24px rgb(0 0 0 / 0.2);
  }

  .notice.slow {
    border-inline-start-color: var(--warn);
  }

  .notice.problem {
    border-inline-start-color: var(--bad);
  }

  .text {
    flex: 1 1 12rem;
    min-width: 12rem;
    overflow-wrap: anywhere;
    padding: 0.25rem 0;
  }
</style>
