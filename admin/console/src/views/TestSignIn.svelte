<script lang="ts">
  import { guide } from '../i18n/guide';
  import { lang } from '../i18n/index.svelte';
  import Empty from '../parts/Empty.svelte';
  import { router } from '../state/router.svelte';
  import { TEST_CHANNEL } from '../state/settings';

  /** Where the identity provider returns to during a test. */
  const g = $derived(guide(lang.code));
  new BroadcastChannel(TEST_CHANNEL).postMessage(router.route.query.toString());
  router.refine({});
</script>

<main><Empty title={g.provider.back} /></main>
