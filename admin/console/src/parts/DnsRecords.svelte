<script lang="ts">
  import type { ExtraRecord, ExtraRecords } from '../api/types';
  import { lang } from '../i18n/index.svelte';
  import { changes } from '../state/changes.svelte';
  import { resource } from '../state/resource.svelte';
  import { client, session } from '../state/session.svelte';
  import { curl } from '../text/commands';
  import Deed from './Deed.svelte';
  import Empty from './Empty.svelte';
  import Field from './Field.svelte';
  import FormDialog from './FormDialog.svelte';
  import Loading from './Loading.svelte';
  import Paged from './Paged.svelte';

  const RECORDS = '/api/v1/cluster/dns/records';
  const t = $derived(lang.t);
  const mayChange = $derived(session.may.write('dns'));
  const found = resource(() => client.get<ExtraRecords>(RECORDS), ['settings']);

  /** The records that the open form replaces: none, or one. */
  let replaced = $state.raw<ExtraRecord[] | null>(null);
  let name = $state('');
  let value = $state('');
  const wanted = $derived({ name: name.trim(), value: value.trim() });

  function begin(record?: ExtraRecord) {
    [name, value] = [record?.name ?? '', record?.value ?? ''];
    replaced = record ? [record] : [];
  }

  const send = (remove: ExtraRecord[], add: ExtraRecord[]) =>
    changes.send<ExtraRecords>({ path: RECORDS, method: 'PATCH', json: { remove, add } });
  const line = (remove: ExtraRecord[], add: ExtraRecord[]) =>
    curl('PATCH', session.serverUrl + RECORDS, { remove, add });

  async function change(remove: ExtraRecord[], add: ExtraRecord[], text: string) {
    const before = found.value?.records ?? [];
    const { records } = await send(remove, add);
    // Undo must not remove a record that was there already.
    const isSame = (one: ExtraRecord, other: ExtraRecord) => one.name === other.name && one.value === other.value;
    const hasNew = records.some((record) => !before.some((old) => isSame(old, record)));
    changes.tell({ text, command: line(remove, add), undo: () => send(hasNew ? add : [], remove) });
  }
</script>

<section class="card">
  <header>
    <div>
      <h2>{t.records.title}</h2>
      <p class="soft">{t.records.hint}</p>
    </div>
    {#if mayChange}<Deed onclick={() => begin()}>{t.records.add}</Deed>{/if}
  </header>
  <Loading of={found}>
    {#snippet children({ records: addresses, aliases = {} })}
      {@const records = [...addresses, ...Object.entries(aliases).map(([name, value]) => ({ name, value }))]}
      {#if records.length === 0}
        <Empty title={t.records.none} />
      {:else}
        <Paged rows={records}>
          {#snippet children(rows)}
            <table class="list">
              <thead>
                <tr>
                  <th>{t.common.name}</th><th>{t.keys.kind}</th><th>{t.machines.address}</th>
                  <th><span class="hidden">{t.common.actions}</span></th>
                </tr>
              </thead>
              <tbody>
                {#each rows as record, index (index)}
                  {@const isAlias = index >= addresses.length}
                  <tr>
                    <td class="mono"><bdi>{record.name}</bdi></td>
                    <td data-label={t.keys.kind}>{isAlias ? 'CNAME' : record.value.includes(':') ? 'AAAA' : 'A'}</td>
                    <td data-label={t.machines.address}><span class="mono">{record.value}</span></td>
                    <td class="does">
                      {#if isAlias}<span class="soft mono">dns.extra_records</span>{:else if mayChange}
                        <Deed isSmall label="{t.common.edit} {record.name}" onclick={() => begin(record)}>
                          {t.common.edit}
                        </Deed>
                        <Deed
                          isSmall
                          label="{t.actions.deleteSubmit} {record.name}"
                          onclick={() => change([record], [], t.actions.deleted(record.name))}
                        >
                          {t.actions.deleteSubmit}
                        </Deed>
                      {/if}
                    </td>
                  </tr>
                {/each}
              </tbody>
            </table>
          {/snippet}
        </Paged>
      {/if}
    {/snippet}
  </Loading>
</section>

{#if replaced}
  {@const old = replaced}
  <FormDialog
    title={old[0] ? t.records.editTitle(old[0].name) : t.records.add}
    submit={t.common.save}
    isReady={wanted.name !== '' && wanted.value !== ''}
    action={() => change(old, [wanted], t.records.saved(wanted.name, wanted.value))}
    onclose={() => (replaced = null)}
    command={line(old, [wanted])}
  >
    <Field label={t.common.name}>
      <input bind:value={name} placeholder="wiki.example.com" autocapitalize="off" spellcheck="false" />
    </Field>
    <Field label={t.machines.address} hint={t.records.valueHint}>
      <input bind:value placeholder="100.64.0.7" autocapitalize="off" spellcheck="false" />
    </Field>
  </FormDialog>
{/if}
