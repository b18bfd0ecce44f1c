<script lang="ts">
  import type { Badge } from '../text/badges';

  let { of }: { of: Badge[] } = $props();
</script>

{#each of as { kind, text, title } (text)}<span class="badge {kind}" {title}>{text}</span>{' '}{/each}

<style>
  .badge {
    padding: 0.1em 0.4rem;
    border-radius: 4px;
    font-size: 0.86rem;
    font-weight: 400;
    white-space: nowrap;
  }

  .role {
    background: var(--chosen);
  }

  .warn {
    background: var(--warn-ground);
  }

  .bad {
    background: var(--bad-ground);
  }
</style>
