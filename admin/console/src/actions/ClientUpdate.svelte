<script lang="ts">
  import type { NodeDetails } from '../api/types';
  import { lang } from '../i18n/index.svelte';
  import Deed from '../parts/Deed.svelte';
  import Moment from '../parts/Moment.svelte';
  import { changes } from '../state/changes.svelte';
  import { session } from '../state/session.svelte';
  import { command } from '../text/commands';

  let { node, onchange }: { node: NodeDetails; onchange: () => unknown } = $props();
  const t = $derived(lang.t);
  const update = $derived(node.update);

  async function start() {
    const notice = { text: t.update.started(node.name), command: command('nodes', 'update', '--identifier', node.id) };
    try {
      await changes.send({ path: `/api/v2/device/${node.id}/update-client`, method: 'POST' });
      changes.tell(notice);
    } finally {
      onchange();
    }
  }
</script>

{#if update.updateAvailable}<div class="warn">{t.update.available}</div>{/if}
{#if update.state !== 'not-requested'}
  <div>
    {t.update.states[update.state]} · <Moment at={update.requestedAt} />
    {#if update.error}<div class="soft"><bdi>{update.error}</bdi></div>{/if}
  </div>
{/if}
{#if !update.enabled}
  <div class="soft">{t.update.notAllowed}</div>
{:else if node.online && session.may.administerNode(node)}
  <Deed isSmall onclick={start}>{t.update.start}</Deed>
{:else}
  <div>{t.update.allowed}</div>
{/if}
