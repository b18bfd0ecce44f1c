<script lang="ts">
  import type { SettingValue } from '../../api/types';
  import { guide } from '../../i18n/guide';
  import { lang } from '../../i18n/index.svelte';
  import { resource } from '../../state/resource.svelte';
  import { session } from '../../state/session.svelte';
  import { allSettings, settingText, type SettingField } from '../../state/settings';
  import Deed from '../Deed.svelte';
  import Loading from '../Loading.svelte';
  import Table from '../Table.svelte';
  import BucketForm from './BucketForm.svelte';
  import ProviderForm from './ProviderForm.svelte';
  import SettingsForm from './SettingsForm.svelte';

  const t = $derived(lang.t);
  const g = $derived(guide(lang.code));
  const mayChange = $derived(session.may.write('cluster'));
  const found = resource(allSettings, ['settings']);
  let search = $state('');
  let showsAll = $state(false);
  let open = $state.raw<'provider' | 'bucket' | SettingField[] | null>(null);
  const onclose = () => (open = null);

  const isShown = ({ key }: SettingValue) => (search ? key.includes(search.trim().toLowerCase()) : showsAll);
  const source = (origin: string) => ({ file: g.stored.ofFile, default: g.stored.byDefault })[origin] ?? origin;

  function edit({ group }: SettingValue) {
    open = (found.value ?? [])
      .filter((other) => other.group === group)
      .map(({ key, secret }) => ({ key, label: key, ...(secret ? { kind: 'secret' as const } : {}) }));
  }
</script>

<section class="card">
  <header>
    <div>
      <h2>{g.stored.title}</h2>
      <p class="soft">{g.stored.hint}</p>
    </div>
    {#if mayChange}
      <Deed onclick={() => (open = 'provider')}>{g.provider.title}…</Deed>
      <Deed onclick={() => (open = 'bucket')}>{g.bucket.title}…</Deed>
    {/if}
    <input type="search" bind:value={search} placeholder={g.stored.search} aria-label={g.stored.search} />
  </header>
  <Loading of={found}>
    {#snippet children(all)}
      {#if search || showsAll}
        <Table
          rows={all.filter(isShown)}
          columns={[g.stored.key, g.stored.value, g.stored.origin]}
          key={({ key }) => key}
          actions={(setting) => [mayChange && { label: t.common.edit, run: () => edit(setting) }]}
        >
          {#snippet cells({ key, value, origin })}
            <td class="mono">{key}</td>
            <td class="mono"><bdi>{settingText(value).slice(0, 200)}</bdi></td>
            <td class="soft"><bdi>{source(origin)}</bdi></td>
          {/snippet}
        </Table>
      {:else}
        <div class="inner">
          <p><button type="button" onclick={() => (showsAll = true)}>{t.common.showMore(all.length)}</button></p>
        </div>
      {/if}
    {/snippet}
  </Loading>
</section>

{#if open === 'provider'}
  <ProviderForm {onclose} />
{:else if open === 'bucket'}
  <BucketForm {onclose} />
{:else if open}
  <SettingsForm title={t.settings.title} fields={open} {onclose} />
{/if}
