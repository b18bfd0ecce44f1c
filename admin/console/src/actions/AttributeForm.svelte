<script lang="ts">
  import type { NodeAttribute } from '../api/types';
  import { lang } from '../i18n/index.svelte';
  import Field from '../parts/Field.svelte';
  import FormDialog from '../parts/FormDialog.svelte';
  import { changeAttribute } from '../state/attributes';
  import { changes } from '../state/changes.svelte';
  import { command } from '../text/commands';

  /** Sets a custom attribute of a machine. */
  let { node, current, onclose }: { node: string; current: NodeAttribute[]; onclose: () => void } = $props();
  const t = $derived(lang.t);
  const HOURS = [1, 8, 24, 7 * 24, 30 * 24];

  let typed = $state('');
  let type = $state<'boolean' | 'number' | 'string'>('boolean');
  let flag = $state(true);
  let text = $state('');
  let hours = $state(1);
  let comment = $state('');

  const key = $derived(typed.trim().replace(/^custom:/, ''));
  const name = $derived(`custom:${key}`);
  const value = $derived({ boolean: flag, number: Number(text), string: text }[type]);
  const isNumberWrong = $derived(type === 'number' && !(/^-?\d+$/.test(text) && Number.isSafeInteger(value)));
  const line = $derived(
    command(
      ...['nodes', 'attributes', 'set', node, key ? name : 'custom:NAME'],
      ...(hours > 0 ? ['--expiration', `${hours}h`] : []),
      ...(comment ? [`--comment=${comment}`] : []),
      ...(type === 'string' ? ['--text'] : []),
      ...(String(value).startsWith('-') ? ['--'] : []),
      isNumberWrong ? 'VALUE' : String(value),
    ),
  );

  async function save() {
    const [id, saved, before] = [node, name, current.find((attribute) => attribute.name === name)];
    const notice = { text: t.posture.saved(saved), command: line, undo: () => changeAttribute(id, saved, before) };
    const expiry = hours > 0 ? new Date(Date.now() + hours * 3_600_000).toISOString() : null;
    await changeAttribute(id, saved, { value, expiry, comment });
    changes.tell(notice);
  }
</script>

<FormDialog
  title={t.posture.setTitle}
  submit={t.common.save}
  isReady={key !== '' && !isNumberWrong}
  action={save}
  {onclose}
  command={line}
>
  <Field label={t.common.name}>
    <input name="name" bind:value={typed} placeholder="custom:oncall" autocapitalize="off" autocomplete="off" />
  </Field>
  <Field label={t.posture.type}>
    <select name="type" bind:value={type}>
      <option value="boolean">{t.posture.boolean}</option>
      <option value="number">{t.posture.number}</option>
      <option value="string">{t.posture.string}</option>
    </select>
  </Field>
  <Field label={t.posture.value}>
    {#if type === 'boolean'}
      <select name="value" bind:value={flag}>
        {#each [true, false] as one (one)}<option value={one}>{one}</option>{/each}
      </select>
    {:else}
      <input name="value" bind:value={text} aria-invalid={isNumberWrong} autocomplete="off" />
    {/if}
  </Field>
  {#if isNumberWrong && text !== ''}<p class="bad">{t.posture.notInteger}</p>{/if}
  <Field label={t.posture.expires}>
    <select name="expires" bind:value={hours}>
      {#each HOURS as one (one)}
        <option value={one}>{one < 24 ? t.posture.inHours(one) : t.posture.inDays(one / 24)}</option>
      {/each}
      <option value={0}>{t.common.never}</option>
    </select>
  </Field>
  <Field label={t.services.comment}><input name="comment" bind:value={comment} autocomplete="off" /></Field>
</FormDialog>
