<script lang="ts">
  import { lang } from '../../i18n/index.svelte';
  import { hashOf } from '../../state/router.svelte';

  let { line }: { line: number } = $props();
</script>

{#if line > 0}<a href={hashOf('policy', '', { line: String(line) })}>{lang.t.policy.line(line)}</a>{/if}

<style>
  a {
    white-space: nowrap;
  }
</style>
