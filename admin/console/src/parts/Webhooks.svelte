<script lang="ts">
  import type { NewWebhook, Tried, WebhookInfo, WebhookList } from '../api/types';
  import CreateWebhook from '../actions/CreateWebhook.svelte';
  import { lang } from '../i18n/index.svelte';
  import { changes } from '../state/changes.svelte';
  import { resource } from '../state/resource.svelte';
  import { client } from '../state/session.svelte';
  import { command } from '../text/commands';
  import { span } from '../text/format';
  import { eventsText, hostOf, WEBHOOKS } from '../text/webhooks';
  import Command from './Command.svelte';
  import Deed from './Deed.svelte';
  import Empty from './Empty.svelte';
  import FormDialog from './FormDialog.svelte';
  import Loading from './Loading.svelte';
  import Table from './Table.svelte';

  const t = $derived(lang.t);
  const found = resource(async () => (await client.get<WebhookList>(WEBHOOKS)).webhooks, ['webhook']);
  let isCreating = $state(false);
  let created = $state.raw<NewWebhook | null>(null);
  let deleting = $state.raw<WebhookInfo | null>(null);

  async function test({ id, url }: WebhookInfo) {
    // The member waits for the receiver; asking another one meanwhile would send the event twice.
    const request = { path: `${WEBHOOKS}/${id}/test`, method: 'POST', json: {}, slowAfter: 25_000 } as const;
    const { status } = await changes.send<Tried>(request);
    changes.tell({ text: t.webhooks.tested(hostOf(url), status), command: command('cluster', 'webhooks', 'test', id) });
  }

  async function remove({ id, url }: WebhookInfo) {
    await changes.send({ path: `${WEBHOOKS}/${id}`, method: 'DELETE' });
    if (created?.id === id) created = null;
    changes.tell({ text: t.actions.deleted(hostOf(url)), command: command('cluster', 'webhooks', 'delete', id) });
  }
</script>

<section class="card">
  <header>
    <div>
      <h2>{t.webhooks.title}</h2>
      <p class="soft">{t.webhooks.hint}</p>
    </div>
    <Deed onclick={() => (isCreating = true)}>{t.webhooks.add}</Deed>
  </header>
  {#if created?.secret}
    <div class="inner" {@attach (secret) => secret.scrollIntoView({ block: 'nearest' })}>
      <Command text={created.secret} title={t.webhooks.newSecret} prominent />
      <div><button type="button" onclick={() => (created = null)}>{t.common.close}</button></div>
    </div>
  {/if}
  <Loading of={found}>
    {#snippet children(webhooks)}
      {#if webhooks.length === 0}
        <Empty title={t.webhooks.none} />
      {:else}
        <Table
          rows={webhooks}
          columns={[t.webhooks.receiver, t.webhooks.format, t.webhooks.events]}
          key={({ id }) => id}
          name={({ url }) => hostOf(url)}
          actions={(webhook) => [
            { label: t.webhooks.test, run: () => test(webhook) },
            { label: t.common.delete, kind: 'danger', run: () => (deleting = webhook) },
          ]}
        >
          {#snippet cells(webhook)}
            {@const host = hostOf(webhook.url)}
            <td class="receiver">
              <!-- The rest of the URL is often the receiver's secret. -->
              <details>
                <summary><bdi>{host}</bdi> <span class="mono soft">{webhook.id}</span></summary>
                <bdi class="mono">{webhook.url}</bdi>
              </details>
            </td>
            <td data-label={t.webhooks.format} class="format">{t.webhooks.formats[webhook.format ?? 'json']}</td>
            <td data-label={t.webhooks.events}>
              {eventsText(t, webhook.events)}
              {#if webhook.tags?.length}<div class="soft">
                  <bdi>{t.webhooks.only(webhook.tags.join(', '))}</bdi>
                </div>{/if}
              {#if webhook.minOfflineSecs}<div class="soft">
                  {t.webhooks.offlineFor(span(t, webhook.minOfflineSecs * 1000))}
                </div>{/if}
            </td>
          {/snippet}
        </Table>
      {/if}
    {/snippet}
  </Loading>
</section>

{#if isCreating}
  <CreateWebhook onclose={() => (isCreating = false)} ondone={(webhook) => (created = webhook)} />
{:else if deleting}
  {@const webhook = deleting}
  <FormDialog
    title={t.webhooks.deleteTitle(hostOf(webhook.url))}
    submit={t.actions.deleteSubmit}
    isDangerous
    action={() => remove(webhook)}
    onclose={() => (deleting = null)}
    command={command('cluster', 'webhooks', 'delete', webhook.id)}
  >
    <p>{t.webhooks.deleteText}</p>
  </FormDialog>
{/if}

<style>
  summary {
    cursor: pointer;
  }

  .receiver {
    min-width: 16rem;
  }

  .format {
    white-space: nowrap;
  }
</style>
