<script lang="ts">
  import type { NewWebhook, WebhookFormat } from '../api/types';
  import { lang } from '../i18n/index.svelte';
  import Field from '../parts/Field.svelte';
  import FormDialog from '../parts/FormDialog.svelte';
  import { changes } from '../state/changes.svelte';
  import { command } from '../text/commands';
  import { hostOf, WEBHOOKS } from '../text/webhooks';

  const OUTAGE_EVENTS = ['nodeOffline', 'nodeOnline'];

  let { onclose, ondone }: { onclose: () => void; ondone: (webhook: NewWebhook) => void } = $props();
  const t = $derived(lang.t);
  let url = $state('');
  let format = $state<WebhookFormat>('json');
  let typedSecret = $state('');
  let selection = $state<'default' | 'all' | 'chosen'>('default');
  let chosen = $state<string[]>([]);
  let language = $state(lang.t.code.startsWith('zh') ? 'zh' : 'en');
  let typedTags = $state('');
  let minutes = $state<number | null>(null);

  const takesSecret = $derived(format === 'dingtalk' || format === 'feishu');
  const secret = $derived(takesSecret ? typedSecret.trim() : '');
  const events = $derived({ default: [], all: ['all'], chosen }[selection]);
  const isChinese = $derived(format !== 'json' && language === 'zh');
  const tags = $derived(typedTags.split(/[\s,，]+/).filter(Boolean));
  const hasOutages = $derived(selection === 'all' || events.some((event) => OUTAGE_EVENTS.includes(event)));
  const minOfflineSecs = $derived(hasOutages ? Math.round((minutes ?? 0) * 60) : 0);
  const line = $derived(
    command(
      'cluster',
      'webhooks',
      'create',
      url.trim() || 'URL',
      ...(format === 'json' ? [] : ['--format', format]),
      ...(secret ? ['--secret-file', 'FILE'] : []),
      ...(events.length > 0 ? ['--events', events.join(',')] : []),
      ...(isChinese ? ['--language', 'zh'] : []),
      ...(tags.length > 0 ? ['--tags', tags.join(',')] : []),
      ...(minOfflineSecs > 0 ? ['--min-offline', `${minOfflineSecs}s`] : []),
    ),
  );

  async function create() {
    // Only without a format does the server refuse the URL of a chat service, which would drop JSON events silently.
    const json = {
      url: url.trim(),
      events,
      ...(format === 'json' ? {} : { format }),
      ...(secret ? { secret } : {}),
      ...(isChinese ? { language } : {}),
      ...(tags.length > 0 ? { tags } : {}),
      ...(minOfflineSecs > 0 ? { minOfflineSecs } : {}),
    };
    ondone(await changes.send<NewWebhook>({ path: WEBHOOKS, method: 'POST', json }));
    changes.tell({ text: t.webhooks.created(hostOf(json.url)) });
  }
</script>

<FormDialog
  title={t.webhooks.add}
  submit={t.common.create}
  isReady={url.trim() !== '' && (selection !== 'chosen' || chosen.length > 0)}
  action={create}
  {onclose}
  command={line}
>
  <Field label="URL">
    <input bind:value={url} placeholder="https://" autocapitalize="off" autocomplete="off" spellcheck="false" />
  </Field>
  <Field label={t.webhooks.format} hint={format === 'json' ? t.webhooks.jsonHint : t.webhooks.chatHint}>
    <select bind:value={format}>
      {#each Object.entries(t.webhooks.formats) as [name, label] (name)}<option value={name}>{label}</option>{/each}
    </select>
  </Field>
  {#if format !== 'json'}
    <Field label={t.webhooks.language}>
      <select bind:value={language}><option value="en">English</option><option value="zh">中文</option></select>
    </Field>
  {/if}
  {#if takesSecret}
    <Field label={t.webhooks.secret} hint={t.webhooks.secretHint}>
      <input type="password" bind:value={typedSecret} autocomplete="new-password" />
    </Field>
  {/if}
  <Field label={t.webhooks.events} hint={selection === 'default' ? t.webhooks.defaultsHint : ''}>
    <select bind:value={selection}>
      <option value="default">{t.webhooks.defaults}</option>
      <option value="all">{t.webhooks.all}</option>
      <option value="chosen">{t.webhooks.chosen}</option>
    </select>
  </Field>
  {#if selection === 'chosen'}
    <div role="group" aria-label={t.webhooks.chosen}>
      {#each Object.entries(t.webhooks.eventNames) as [name, label] (name)}
        <label class="tick"><input type="checkbox" value={name} bind:group={chosen} />{label}</label>
      {/each}
    </div>
  {/if}
  <Field label={t.webhooks.tags} hint={t.webhooks.tagsHint}>
    <input bind:value={typedTags} placeholder="tag:server" autocapitalize="off" autocomplete="off" spellcheck="false" />
  </Field>
  {#if hasOutages}
    <Field label={t.webhooks.minOffline}><input type="number" min="0" bind:value={minutes} /></Field>
  {/if}
</FormDialog>

<style>
  div {
    display: grid;
    grid-template-columns: repeat(auto-fit, minmax(12.5rem, 1fr));
  }
</style>
