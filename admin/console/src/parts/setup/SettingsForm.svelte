<script lang="ts">
  import type { Snippet } from 'svelte';
  import type { SettingsReport } from '../../api/types';
  import { asProblem, type Problem } from '../../api/problem';
  import { guide } from '../../i18n/guide';
  import { lang } from '../../i18n/index.svelte';
  import { changes } from '../../state/changes.svelte';
  import { resource } from '../../state/resource.svelte';
  import { client } from '../../state/session.svelte';
  import { allSettings, SETTINGS, settingText, WITH_TRIALS, type SettingField } from '../../state/settings';
  import { command } from '../../text/commands';
  import Field from '../Field.svelte';
  import FormDialog from '../FormDialog.svelte';
  import Loading from '../Loading.svelte';
  import ProblemText from '../ProblemText.svelte';
  import State from '../State.svelte';

  type Values = Record<string, string>;
  interface Props {
    title: string;
    fields: SettingField[];
    onclose: () => void;
    /** What a test of the caller has returned for these values; null while they are untested. */
    proofOf?: (values: Values) => string | null;
    /** Replaces the test from all members. */
    test?: Snippet<[Values]>;
  }
  let { title, fields, onclose, proofOf = () => '', test }: Props = $props();
  const t = $derived(lang.t);
  const g = $derived(guide(lang.code));

  let typed = $state<Values>({});
  const before = resource(async () => {
    const stored = new Map((await allSettings()).map(({ key, value }) => [key, value]));
    const texts = fields.map(({ key, kind }) => {
      const value = stored.get(key);
      return [key, kind === 'secret' ? '' : Array.isArray(value) && kind ? value.join('\n') : settingText(value)];
    });
    typed = Object.fromEntries(texts) as Values;
    return { ...typed };
  }, []);

  const edited = $derived.by((): Values => {
    const sent = fields.filter(({ key, isRequired }) => isRequired || typed[key] !== before.value?.[key]);
    const lines = (text: string) => JSON.stringify(text.split('\n').flatMap((line) => line.trim() || []));
    return Object.fromEntries(
      sent.map(({ key, kind }) => [key, kind === 'list' ? lines(typed[key] ?? '') : (typed[key] ?? '').trim()]),
    );
  });
  const editedText = $derived(JSON.stringify(edited));
  /** The same object while its content is the same, because a test holds for one object. */
  const values = $derived(JSON.parse(editedText) as Values);
  const isComplete = $derived(
    Object.keys(values).length > 0 && fields.every(({ key, isRequired }) => !isRequired || values[key]),
  );
  const line = $derived.by(() => {
    const words = fields.flatMap(({ key, kind }) =>
      key in values ? [key, kind === 'secret' ? '-' : values[key]!] : [],
    );
    return isComplete ? command('settings', 'set', ...words) : '';
  });

  let tried = $state.raw<{ values: Values; report?: SettingsReport; problem?: Problem } | null>(null);

  async function tryOnMembers() {
    const attempt = { values };
    tried = attempt;
    const result = await client.get<SettingsReport>(SETTINGS, { ...WITH_TRIALS, json: { values, dryRun: true } }).then(
      (report) => ({ report }),
      (error: unknown) => ({ problem: asProblem(error) }),
    );
    if (tried === attempt) tried = { ...attempt, ...result };
  }

  async function save() {
    const [proof, shown] = [proofOf(values), line];
    const json = { values, ...(proof ? { proof } : {}) };
    const { warnings } = await changes.send<SettingsReport>({ path: SETTINGS, ...WITH_TRIALS, json });
    changes.tell({ text: t.settings.saved, details: warnings, command: shown });
  }
</script>

<FormDialog
  {title}
  submit={t.common.save}
  isWide
  isReady={isComplete && proofOf(values) !== null}
  action={save}
  {onclose}
  command={line}
>
  <Loading of={before}>
    {#each fields as { key, label, hint = '', example, kind } (key)}
      {#if kind === 'flag'}
        <label class="tick">
          <input
            type="checkbox"
            name={key}
            bind:checked={() => typed[key] === 'true', (isOn) => (typed[key] = String(isOn))}
          />{label}
        </label>
      {:else if kind === 'list'}
        <Field {label} hint="{hint} {g.stored.onePerLine}">
          <textarea name={key} rows="2" bind:value={typed[key]} spellcheck="false"></textarea>
        </Field>
      {:else if kind === 'secret'}
        <Field {label} hint={g.stored.keepSecret}>
          <input name={key} type="password" bind:value={typed[key]} autocomplete="new-password" />
        </Field>
      {:else}
        <Field {label} {hint}>
          <input name={key} bind:value={typed[key]} placeholder={example} autocapitalize="off" spellcheck="false" />
        </Field>
      {/if}
    {/each}
    {#if test}
      {@render test(values)}
    {:else}
      <div class="row">
        <button type="button" disabled={!isComplete} onclick={tryOnMembers}>{g.stored.test}</button>
      </div>
      <div class="trials" role="status">
        {#if tried?.values === values}
          {#if tried.problem}
            <ProblemText problem={tried.problem} />
          {:else if tried.report}
            {#each tried.report.trials ?? [] as { member, error }, index (index)}
              <p><State kind={error ? 'bad' : 'good'} /> <bdi>{member}: {error || g.stored.passed}</bdi></p>
            {:else}
              <p><State kind="good" text={g.stored.valid} /></p>
            {/each}
            {#each tried.report.warnings ?? [] as warning, index (index)}<p class="warn" lang="en">{warning}</p>{/each}
          {:else}
            <p class="soft">{t.common.sending}</p>
          {/if}
        {/if}
      </div>
    {/if}
  </Loading>
</FormDialog>

<style>
  .trials {
    overflow-wrap: anywhere;
  }
</style>
