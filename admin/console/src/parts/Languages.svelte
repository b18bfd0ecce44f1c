<script lang="ts">
  import { lang } from '../i18n/index.svelte';
</script>

<div class="row">
  {#each lang.choices as { code, name } (code)}
    <button
      type="button"
      class="quiet small"
      lang={code}
      aria-pressed={lang.code === code}
      onclick={() => lang.choose(code)}
    >
      {name}
    </button>
  {/each}
</div>

<style>
  .row {
    justify-content: center;
  }

  [aria-pressed='true'] {
    color: var(--ink);
    font-weight: 600;
  }
</style>
