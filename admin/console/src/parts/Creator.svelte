<script lang="ts">
  import type { KeyCreator } from '../api/types';
  import { lang } from '../i18n/index.svelte';

  /** Who created a key: the user, and the key or session that was used. Older keys have no record of it. */
  let { of }: { of: KeyCreator | null | undefined } = $props();
</script>

{#if of?.user}<bdi>{of.user}</bdi>{' '}{/if}<bdi class="soft">{of?.name ?? lang.t.keys.noCreator}</bdi>
