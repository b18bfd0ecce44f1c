<script lang="ts">
  import { untrack } from 'svelte';
  import type { NodeRow } from '../api/types';
  import { lang } from '../i18n/index.svelte';
  import FormDialog from '../parts/FormDialog.svelte';
  import { clock } from '../state/clock.svelte';
  import { changeNodes, counted } from '../state/nodes';
  import { session } from '../state/session.svelte';
  import { commands } from '../text/commands';

  let { nodes: given, onclose }: { nodes: NodeRow[]; onclose: () => void } = $props();
  const nodes = untrack(() => [...given]);
  const t = $derived(lang.t);
  const day = (offset: number) => new Date(clock.read() + offset * 86_400_000).toISOString().slice(0, 10);
  /** Their owner can only shorten the expiry. */
  const own = nodes.filter((node) => !session.may.administerNode(node));
  const last = own.flatMap((node) => node.expiry?.slice(0, 10) ?? []).sort()[0];
  const hasDays = !last || last > day(0);
  let choice = $state<'until' | 'never' | 'now'>(hasDays ? 'until' : 'now');
  let until = $state(last && last < day(180) ? last : day(180));

  const expiry = $derived(choice === 'until' ? `${until}T00:00:00Z` : choice);
  const line = $derived(
    commands(
      nodes.map(({ id }) => id),
      (id) => {
        const how = { until: ['--expiry', expiry], never: ['--disable'], now: [] }[choice];
        return ['nodes', 'expire', '--identifier', id, ...how];
      },
    ),
  );
</script>

<FormDialog
  title={t.actions.keyTitle(counted(nodes))}
  submit={t.common.save}
  isReady={choice !== 'until' || (until > day(0) && (!last || until <= last))}
  isDangerous={choice === 'now'}
  action={() => changeNodes(nodes, { expiry }, t.actions.keyDone, line)}
  {onclose}
  command={line}
>
  <fieldset>
    <legend class="hidden">{t.actions.keyTitle(counted(nodes))}</legend>
    {#if hasDays}<label class="tick">
        <input type="radio" value="until" bind:group={choice} />
        {t.actions.keyUntil}
        <input
          type="date"
          bind:value={until}
          min={day(1)}
          max={last}
          onfocus={() => (choice = 'until')}
          aria-label={t.actions.keyUntil}
        />
      </label>{/if}
    {#if own.length === 0}<label class="tick">
        <input type="radio" value="never" bind:group={choice} />{t.actions.keyNever}
      </label>{/if}
    <label class="tick"><input type="radio" value="now" bind:group={choice} />{t.actions.keyNow}</label>
  </fieldset>
  {#if own.length > 0}<p class="soft">{t.actions.keySooner}</p>{/if}
</FormDialog>

<style>
  fieldset {
    border: 0;
    display: grid;
    gap: 0.3rem;
  }
</style>
