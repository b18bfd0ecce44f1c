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
  import Table from './Table.svelte';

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

  const kindOf = ({ value }: ExtraRecord) => (value.includes(':') ? 'AAAA' : /^[\d.]+$/.test(value) ? 'A' : 'CNAME');
  const isAlias = (record: ExtraRecord) => kindOf(record) === 'CNAME';
  const all = ({ records, aliases = {} }: ExtraRecords): ExtraRecord[] => [
    ...records,
    ...Object.entries(aliases).map(([name, value]) => ({ name, value })),
  ];

  /** One request changes either address records or aliases. */
  function body(remove: ExtraRecord[], add: ExtraRecord[]): object {
    if (![...remove, ...add].some(isAlias)) return { remove, add };
    const aliases = [...remove.map(({ name }) => [name, null]), ...add.map(({ name, value }) => [name, value])];
    return { aliases: Object.fromEntries(aliases) as object };
  }
  const send = (remove: ExtraRecord[], add: ExtraRecord[]) =>
    changes.send<ExtraRecords>({ path: RECORDS, method: 'PATCH', json: body(remove, add) });
  const line = (remove: ExtraRecord[], add: ExtraRecord[]) =>
    curl('PATCH', session.serverUrl + RECORDS, body(remove, add));

  async function change(remove: ExtraRecord[], add: ExtraRecord[], text: string) {
    const before = found.value ? all(found.value) : [];
    const after = all(await send(remove, add));
    // Undo must not remove a record that was there already.
    const isSame = (one: ExtraRecord, other: ExtraRecord) => one.name === other.name && one.value === other.value;
    const hasNew = after.some((record) => !before.some((old) => isSame(old, record)));
    // A new alias replaces one of the same name.
    const lost = before.filter((old) => isAlias(old) && add.some(({ name }) => name === old.name));
    changes.tell({ text, command: line(remove, add), undo: () => send(hasNew ? add : [], [...remove, ...lost]) });
  }

  const actions = (record: ExtraRecord) => [
    mayChange && { label: t.common.edit, run: () => begin(record) },
    mayChange && {
      label: t.actions.deleteSubmit,
      kind: 'danger' as const,
      run: () => change([record], [], t.actions.deleted(record.name)),
    },
  ];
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
    {#snippet children(stored)}
      {@const records = all(stored)}
      {#if records.length === 0}
        <Empty title={t.records.none} />
      {:else}
        <Table
          rows={records}
          columns={[t.common.name, t.keys.kind, t.machines.address]}
          key={({ name, value }) => `${name} ${value}`}
          name={({ name }) => name}
          {actions}
        >
          {#snippet cells(record)}
            <td class="mono"><bdi>{record.name}</bdi></td>
            <td data-label={t.keys.kind}>{kindOf(record)}</td>
            <td data-label={t.machines.address}><span class="mono">{record.value}</span></td>
          {/snippet}
        </Table>
      {/if}
    {/snippet}
  </Loading>
</section>

{#if replaced}
  {@const old = replaced}
  {@const isOtherKind = wanted.value !== '' && old.some((record) => isAlias(record) !== isAlias(wanted))}
  <FormDialog
    title={old[0] ? t.records.editTitle(old[0].name) : t.records.add}
    submit={t.common.save}
    isReady={wanted.name !== '' && wanted.value !== '' && !isOtherKind}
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
    {#if isOtherKind}<p class="warn" role="alert">{t.records.otherKind}</p>{/if}
  </FormDialog>
{/if}
