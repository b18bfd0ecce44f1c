<script lang="ts">
  import { lang } from '../i18n/index.svelte';
  import { copyText } from '../state/clipboard';

  let { text, label = '', small = false }: { text: string; label?: string; small?: boolean } = $props();
  let isCopied = $state(false);

  async function copy() {
    await copyText(text);
    isCopied = true;
    setTimeout(() => (isCopied = false), 1_500);
  }
</script>

<button type="button" class:quiet={small} class:small onclick={copy} aria-live="polite">
  {isCopied ? lang.t.common.copied : label || lang.t.common.copy}
</button>
