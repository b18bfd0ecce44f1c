<script lang="ts">
  import { onMount, untrack } from 'svelte';
  import { asProblem, Problem } from '../api/problem';
  import type {
    EditedPolicy,
    NodePage,
    Policy,
    PolicyCheckReply,
    PolicyHistory,
    PolicyImpact,
    PolicyVersion,
  } from '../api/types';
  import { lang } from '../i18n/index.svelte';
  import PolicyForms from '../parts/access/PolicyForms.svelte';
  import PolicyQuestion from '../parts/access/PolicyQuestion.svelte';
  import Command from '../parts/Command.svelte';
  import Deed from '../parts/Deed.svelte';
  import type { Mark, PolicyEditor } from '../parts/editor';
  import Effect from '../parts/Effect.svelte';
  import FormDialog from '../parts/FormDialog.svelte';
  import Moment from '../parts/Moment.svelte';
  import ProblemText from '../parts/ProblemText.svelte';
  import State from '../parts/State.svelte';
  import { capital, changes } from '../state/changes.svelte';
  import { cluster } from '../state/cluster.svelte';
  import { allUsers, NODES } from '../state/nodes';
  import { askPolicy, DRAFT } from '../state/policy';
  import { resource } from '../state/resource.svelte';
  import { router } from '../state/router.svelte';
  import { client, session } from '../state/session.svelte';
  import { remember, remembered } from '../state/storage';
  import { command } from '../text/commands';
  import { saveFile } from '../text/csv';
  import { BYTES_MAX, EXAMPLE, namesIn, placeOf, SECTIONS } from '../text/policy';

  const PATH = '/api/v2/tailnet/-/acl';
  const CHECK_AFTER = 350;
  const DRAFT_ETAG = 'policy-etag';
  const t = $derived(lang.t);
  const mayChange = $derived(session.may.write('policy_file'));

  /** What is in force, and the mark by which the cluster knows that one has seen it. */
  let inForce = $state.raw<{ text: string; etag: string } | null>(null);
  /** What the editor began with; newer than that is somebody else's. */
  let base = $state.raw<{ text: string; etag: string } | null>(null);
  let text = $state('');
  let problem = $state.raw<Problem | null>(null);
  let refusal = $state.raw<{ mark: Mark | null; text: string } | null>(null);
  let warnings = $state.raw<{ mark: Mark | null; text: string }[]>([]);
  let isChecking = $state(false);
  let comparedWith = $state<number | 'mine' | null>(null);
  let tab = $state<'effect' | 'forms' | 'ask' | 'history'>(
    router.route.query.has('to') ? 'ask' : router.route.query.has('forms') ? 'forms' : 'effect',
  );
  let isSaving = $state(false);
  let rollingBack = $state.raw<PolicyVersion | null>(null);

  const isEdited = $derived(base !== null && text !== base.text);
  const isOvertaken = $derived(base !== null && inForce !== null && inForce.etag !== base.etag);
  const isTooLong = $derived(text.length > BYTES_MAX || new Blob([text]).size > BYTES_MAX);

  const versions = resource(
    async () => (await client.get<PolicyHistory>('/api/v1/policy/history')).history,
    ['policy'],
  );
  const current = $derived(versions.value?.[0]);

  let host: HTMLElement;
  let editor: PolicyEditor | undefined;
  let names = $state.raw<{ users: string[]; tags: string[] }>({ users: [], tags: [] });
  let hasNames = false;

  let isGone = false;
  let reads = 0;
  let newest = { number: 0, text: '', etag: '' };

  /** Reads overlap, and a late answer must not replace that of a later request. */
  async function read(): Promise<{ text: string; etag: string }> {
    const number = ++reads;
    const { data, headers } = await client.send<string>({ path: PATH, headers: { Accept: 'application/hujson' } });
    if (number > newest.number) newest = { number, text: data, etag: headers.get('etag') ?? '' };
    return newest;
  }

  /** Whichever call succeeds first opens the editor: the first one may fail, or be slower than a later one. */
  async function refresh(): Promise<void> {
    try {
      const [{ PolicyEditor }] = await Promise.all([import('../parts/editor'), read()]);
      inForce = newest;
      problem = null;
      if (isGone) return;
      if (!editor) {
        openEditor(PolicyEditor);
      } else if (!isEdited || text === newest.text) {
        // Whoever has typed nothing sees the new one; whoever has keeps their own and is told.
        base = newest;
        setText(newest.text);
      }
      if (!hasNames) await readNames();
    } catch (error) {
      problem = asProblem(error);
    }
  }

  function openEditor(Editor: typeof PolicyEditor): void {
    base = newest;
    const draft = remembered(DRAFT, 'session');
    text = draft && mayChange ? draft : newest.text;
    if (text !== newest.text) {
      // What others applied since the draft was begun is a conflict, as if the page had stayed open.
      base = { text: newest.text, etag: remembered(DRAFT_ETAG, 'session') ?? '' };
      changes.tell({ text: t.policy.draft });
    }
    editor = new Editor(host, {
      text,
      label: t.policy.editor,
      names: () => namesIn(text, names.users, names.tags),
      sections: SECTIONS,
      phrases: t.editor,
      onchange: (next) => (text = next),
    });
    const line = Number(router.route.query.get('line'));
    if (Number.isInteger(line) && line > 0) editor.go({ line, column: 1 });
  }

  async function readNames(): Promise<void> {
    const [users, page] = await Promise.all([allUsers(), client.get<NodePage>(`${NODES}?limit=1&facets=true`)]);
    names = { users: users.map(({ name }) => name), tags: (page.facets?.tags ?? []).map(({ name }) => name) };
    hasNames = true;
  }

  onMount(() => {
    void refresh();
    const end = cluster.listen(['policy'], () => void refresh());
    const leave = (event: BeforeUnloadEvent) => {
      keepDraft();
      if (isEdited) event.preventDefault();
    };
    window.addEventListener('beforeunload', leave);
    return () => {
      isGone = true;
      keepDraft();
      end();
      window.removeEventListener('beforeunload', leave);
      editor?.destroy();
    };
  });

  function keepDraft() {
    // Until the policy is read, an earlier draft waits to be restored.
    if (!base) return;
    remember(DRAFT, text === base.text ? '' : text, 'session');
    remember(DRAFT_ETAG, base.etag, 'session');
  }

  let checking = 0;
  $effect(() => {
    const wanted = text;
    const number = ++checking;
    if (!isEdited) {
      untrack(keepDraft);
      [refusal, warnings, isChecking] = [null, [], false];
      editor?.mark([]);
      return;
    }
    isChecking = true;
    const timer = setTimeout(() => {
      keepDraft();
      void check(wanted, number);
    }, CHECK_AFTER);
    return () => clearTimeout(timer);
  });

  async function check(wanted: string, number: number) {
    const marked = (message: string, isError: boolean) => {
      const { place, text } = placeOf(message);
      return { mark: place && { place, text, isError }, text: capital(text) };
    };
    try {
      if (untrack(() => isTooLong)) throw new Problem('refused', { message: t.policy.tooLong });
      const path = '/api/v1/cluster/policy/check';
      const found = await client.send<PolicyCheckReply>({ path, method: 'POST', json: { policy: wanted } });
      if (number !== checking) return;
      refusal = null;
      warnings = found.data.warnings.map((warning) => marked(warning, false));
    } catch (error) {
      if (number !== checking) return;
      const reason = asProblem(error);
      // Nobody answers: that says nothing about the text.
      if (reason.kind !== 'refused') return;
      refusal = marked(reason.message, true);
      warnings = [];
    } finally {
      if (number === checking) isChecking = false;
    }
    editor?.mark([refusal, ...warnings].flatMap((one) => (one?.mark ? [one.mark] : [])));
  }

  const impactOf = (policy: string) => askPolicy<PolicyImpact>('impact', { policy });
  const managed = resource(() => askPolicy<EditedPolicy>('edit', {}), ['settings']);
  const isInFile = $derived(managed.value?.managedInFile);

  let impact = $state.raw<PolicyImpact | null>(null);
  let impactProblem = $state.raw<Problem | null>(null);
  $effect(() => {
    const wanted = text;
    const isWanted = isEdited && !isChecking && !refusal && (tab === 'effect' || isSaving);
    if (!isWanted) return;
    [impact, impactProblem] = [null, null];
    let isStale = false;
    impactOf(wanted).then(
      (found) => isStale || (impact = found),
      (error) => isStale || (impactProblem = asProblem(error)),
    );
    return () => void (isStale = true);
  });

  async function save() {
    const wanted = text;
    const before = inForce;
    const headers = { 'Content-Type': 'application/hujson', 'If-Match': base!.etag };
    try {
      await changes.send({ path: PATH, method: 'POST', text: wanted, headers });
    } catch (error) {
      await refresh();
      // An earlier try was applied and its answer was lost.
      if (inForce?.text !== wanted) throw error;
    }
    const after = await read();
    [base, inForce] = [after, after];
    // Somebody else may have been quick.
    const isMine = after.text === wanted;
    setText(after.text);
    compare(null);
    changes.tell({
      text: t.policy.saved,
      command: command('policy', 'set', '--file', 'policy.hujson'),
      // Only over this very text: what somebody else wrote since then stays.
      undo: () =>
        changes.send({
          path: PATH,
          method: 'POST',
          text: before?.text ?? '',
          headers: { 'Content-Type': 'application/hujson', 'If-Match': isMine ? after.etag : headers['If-Match'] },
        }),
    });
  }

  async function rollback(version: PolicyVersion) {
    await changes.send({ path: '/api/v1/cluster/policy/rollback', method: 'POST', json: { number: version.number } });
    changes.tell({
      text: t.policy.rollbackDone(version.number),
      command: command('policy', 'rollback', version.number),
    });
    if (!isEdited) await refresh();
  }

  function compare(version: PolicyVersion | 'mine' | null) {
    if (version === null) {
      comparedWith = null;
      editor?.compare(null);
    } else if (version === 'mine') {
      comparedWith = 'mine';
      editor?.compare(inForce?.text ?? '');
    } else {
      comparedWith = version.number;
      client.get<Policy>(`/api/v1/policy?number=${version.number}`).then(
        ({ policy }) => editor?.compare(policy),
        (error) => changes.fail(error),
      );
    }
  }

  function discard() {
    compare(null);
    base = inForce;
    setText(inForce?.text ?? '');
  }

  /** The editor has only one kind of line ending, and must not change the others in a text that nobody has typed in. */
  function setText(next: string): void {
    editor?.replace(next);
    text = next;
  }
</script>

{#snippet finding({ mark, text: said }: { mark: Mark | null; text: string }, kind: 'bad' | 'warn')}
  <li class={kind}>
    <State {kind} />
    {#if mark}<button type="button" class="quiet small" title={t.policy.goTo} onclick={() => editor?.go(mark.place)}>
        {t.policy.line(mark.place.line)}
      </button>{/if}
    <span lang="en"><bdi>{said}</bdi></span>
  </li>
{/snippet}

<div class="policy">
  <header>
    <h1>{t.policy.title}</h1>
    <span class="soft about">
      {#if typeof comparedWith === 'number'}{t.policy.comparing(comparedWith)}
      {:else if isEdited}{t.policy.changed}
      {:else if current}{t.policy.inForce(current.number, current.author)}, <Moment at={current.setAt} />
      {:else if versions.value}{t.policy.none}{/if}
    </span>
    {#if comparedWith !== null}
      <button type="button" onclick={() => compare(null)}>{t.policy.endCompare}</button>
    {:else if isEdited}
      <button type="button" onclick={() => compare('mine')}>{t.policy.compare}</button>
    {/if}
    {#if !isEdited && versions.value?.length === 0 && mayChange}
      <button type="button" onclick={() => editor?.replace(EXAMPLE)}>{t.policy.start}</button>
    {/if}
    {#if isEdited}<button type="button" onclick={discard}>{t.policy.discard}</button>{/if}
    {#if mayChange}
      <button
        type="button"
        class="main"
        disabled={!isEdited || isChecking || refusal !== null || isOvertaken}
        onclick={() => (isSaving = true)}
      >
        {isInFile ? t.policy.showChange : t.policy.save}
      </button>
    {/if}
  </header>

  {#if problem}<div class="over"><ProblemText {problem} again={() => refresh()} /></div>{/if}
  {#if managed.value?.managedExternally}
    {@const link = managed.value.externalLink}
    <p class="over overtaken" role="note">
      {t.policy.external}
      {#if link}<a href={link} target="_blank" rel="noreferrer">{link}</a>{/if}
    </p>
  {/if}
  {#if isOvertaken && isEdited}
    <div class="over overtaken" role="alert">
      <strong>{t.policy.conflict}</strong>
      <p>
        {#if current}{t.policy.theirs(current.author)}{/if}
        {t.policy.conflictNext}
      </p>
      <div class="row">
        <button type="button" onclick={() => compare('mine')}>{t.policy.takeTheirs}</button>
        <button type="button" onclick={() => (base = inForce)}>{t.policy.saveAnyway}</button>
        <button type="button" onclick={discard}>{t.policy.discard}</button>
      </div>
    </div>
  {/if}

  <div class="both">
    <section class="text">
      <div class="editor" bind:this={host}></div>
      <ul class="findings" aria-live="polite">
        {#if isChecking}<li class="soft">{t.policy.checking}</li>
        {:else if refusal}{@render finding(refusal, 'bad')}
        {:else if isEdited}<li class="good"><State kind="good" text={t.policy.good} /></li>
        {:else}<li class="soft">{t.policy.help}</li>{/if}
        {#each warnings as warning (warning.text)}{@render finding(warning, 'warn')}{/each}
      </ul>
    </section>

    <section class="side">
      <div role="tablist" class="tabs">
        {#each [['effect', t.policy.tabEffect], ['forms', t.forms.tab], ['ask', t.policy.tabAsk], ['history', t.policy.tabHistory]] as const as [name, label] (name)}
          <button
            type="button"
            role="tab"
            id="tab-{name}"
            aria-selected={tab === name}
            aria-controls="policy-side"
            onclick={() => (tab = name)}
          >
            {label}
          </button>
        {/each}
      </div>
      <div class="inner" role="tabpanel" id="policy-side" aria-labelledby="tab-{tab}" tabindex="0">
        {#if tab === 'effect'}
          {#if !isEdited}<p class="soft">{mayChange ? t.policy.unchanged : t.policy.tryOnly}</p>
          {:else if refusal}<p class="soft">{refusal.text}</p>
          {:else if impactProblem}<ProblemText problem={impactProblem} />
          {:else if impact}<Effect {impact} /><a href="#/access?draft=yes">{t.policy.draftAccess}</a>
          {:else}<p class="soft">{t.common.loading}</p>{/if}
        {:else if tab === 'ask'}
          <PolicyQuestion goTo={(line) => editor?.go({ line, column: 1 })} />
        {:else if tab === 'forms'}
          {#if base}<PolicyForms {text} {names} onchange={setText} />{/if}
        {:else}
          <ol class="versions">
            {#each versions.value ?? [] as version, index (version.number)}
              <li>
                <div>
                  <strong class="number">{version.number}</strong> <bdi>{version.author}</bdi>
                  <span class="soft"><Moment at={version.setAt} /></span>
                </div>
                <div class="row">
                  {#if index === 0}<span class="soft">{t.policy.current}</span>{/if}
                  <button
                    type="button"
                    class="small"
                    aria-pressed={comparedWith === version.number}
                    onclick={() => compare(version)}
                  >
                    {t.policy.compare}
                  </button>
                  {#if index > 0 && mayChange}<Deed isSmall onclick={() => (rollingBack = version)}>
                      {t.policy.rollback}
                    </Deed>{/if}
                </div>
              </li>
            {:else}<li class="soft">{t.policy.none}</li>{/each}
          </ol>
        {/if}
      </div>
    </section>
  </div>
</div>

{#if isSaving}
  <FormDialog
    title={isInFile ? t.policy.inFile : t.policy.saveTitle}
    submit={isInFile ? t.policy.download : t.policy.saveSubmit}
    isWide
    isReady={!isOvertaken && (impact !== null || impactProblem !== null)}
    action={isInFile ? () => Promise.resolve(saveFile('policy.hujson', text)) : save}
    onclose={() => (isSaving = false)}
    command={isInFile ? '' : command('policy', 'set', '--file', 'policy.hujson')}
  >
    {#if isInFile}
      {#await askPolicy<EditedPolicy>('edit', { policy: text }) then { diff }}<Command
          isWhole
          text={diff}
          title={t.policy.inFileNext}
        />
      {:catch error}<ProblemText problem={asProblem(error)} />{/await}
    {/if}
    {#if isOvertaken && isEdited}<p class="warn">{t.policy.conflict}</p>{/if}
    {#if impactProblem}<ProblemText problem={impactProblem} />
    {:else if impact}<Effect {impact} />
    {:else}<p class="soft">{t.common.loading}</p>{/if}
    {#if warnings.length > 0}<ul class="findings">
        {#each warnings as warning (warning.text)}{@render finding(warning, 'warn')}{/each}
      </ul>{/if}
  </FormDialog>
{/if}

{#if rollingBack}
  {@const version = rollingBack}
  <FormDialog
    title={t.policy.rollbackTitle(version.number)}
    submit={t.policy.saveSubmit}
    action={() => rollback(version)}
    onclose={() => (rollingBack = null)}
    command={command('policy', 'rollback', version.number)}
  >
    {#await client.get<Policy>(`/api/v1/policy?number=${version.number}`).then(({ policy }) => impactOf(policy))}
      <p class="soft">{t.common.loading}</p>
    {:then found}
      <Effect impact={found} />
    {:catch error}
      <ProblemText problem={asProblem(error)} />
    {/await}
  </FormDialog>
{/if}

<style>
  .policy {
    height: 100%;
    display: flex;
    flex-direction: column;
  }

  header {
    display: flex;
    flex-wrap: wrap;
    align-items: center;
    gap: 0.4rem 0.6rem;
    padding: 0.7rem 1.25rem;
  }

  .about {
    margin-inline-end: auto;
  }

  .over {
    padding: 0 1.25rem 0.7rem;
  }

  .overtaken {
    display: grid;
    gap: 0.4rem;
    padding: 0.7rem 1.25rem;
    background: var(--warn-ground);
    overflow-wrap: anywhere;
  }

  .both {
    flex: 1;
    min-height: 0;
    display: grid;
    grid-template-columns: minmax(0, 1fr) 26rem;
    border-top: 1px solid var(--line);
    background: var(--sheet);
  }

  .text {
    display: grid;
    grid-template-rows: minmax(0, 1fr) auto;
    min-height: 0;
  }

  .editor {
    min-height: 0;
    overflow: hidden;
  }

  .findings {
    list-style: none;
    max-height: 9rem;
    overflow: auto;
    padding: 0.4rem 1rem;
    border-top: 1px solid var(--line);
    display: grid;
    gap: 0.1rem;
  }

  .findings li {
    overflow-wrap: anywhere;
  }

  .side {
    display: flex;
    flex-direction: column;
    min-height: 0;
    border-inline-start: 1px solid var(--line);
  }

  .tabs {
    display: flex;
    border-bottom: 1px solid var(--line);
  }

  .tabs button {
    flex: 1;
    padding: 0 0.25rem;
    border: 0;
    border-bottom: 2px solid transparent;
    border-radius: 0;
    background: none;
    color: var(--soft);
  }

  .tabs [aria-selected='true'] {
    border-bottom-color: var(--deed);
    color: var(--ink);
    font-weight: 600;
  }

  .side .inner {
    flex: 1;
    overflow: auto;
    padding: 0.9rem 1rem;
    display: grid;
    gap: 0.7rem;
    align-content: start;
  }

  .versions {
    list-style: none;
    display: grid;
    gap: 0.7rem;
    overflow-wrap: anywhere;
  }

  .versions .row {
    margin-top: 0.25rem;
  }

  .versions [aria-pressed='true'] {
    background: var(--chosen);
  }

  @media (max-width: 900px) {
    .policy {
      height: auto;
    }

    header,
    .over {
      padding-inline: 0.75rem;
    }

    .both {
      grid-template-columns: minmax(0, 1fr);
    }

    .text {
      grid-template-rows: 55dvh auto;
    }

    .side {
      border: 0;
      border-top: 1px solid var(--line);
    }
  }
</style>
