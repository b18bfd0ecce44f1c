<script lang="ts">
  import type { AccessMatrix as Matrix, AccessReview } from '../../api/types';
  import { lang } from '../../i18n/index.svelte';
  import { changes } from '../../state/changes.svelte';
  import { askPolicy } from '../../state/policy';
  import { resource } from '../../state/resource.svelte';
  import { command } from '../../text/commands';
  import { saveFile } from '../../text/csv';
  import Command from '../Command.svelte';
  import Loading from '../Loading.svelte';
  import NodeSets from '../NodeSets.svelte';
  import AccessGraph from './AccessGraph.svelte';
  import AccessMatrix from './AccessMatrix.svelte';
  import AccessTable from './AccessTable.svelte';

  /** The access of one subject, or the matrix without one. */
  let { subject, policy, linkTo }: { subject: string; policy: string | null; linkTo: (subject: string) => string } =
    $props();
  const t = $derived(lang.t);
  // Not at every change of a machine, which in a large tailnet would keep a core of the member busy.
  const found = resource<AccessReview | Matrix>(
    () => (subject ? askPolicy('access', { subject, policy }) : askPolicy('matrix', { policy })),
    ['policy', 'user'],
  );

  function exportCsv(): void {
    askPolicy<string>('access/csv', { subject: subject || '*', policy }).then(
      // The browser has removed the byte order mark.
      (text) => saveFile('access.csv', `\ufeff${text}`, 'text/csv'),
      (error) => changes.fail(error),
    );
  }
</script>

<Loading of={found}>
  {#snippet children(answer)}
    <div class="row">
      <button type="button" disabled={found.isLoading} onclick={() => found.read()}>{t.review.refresh}</button>
      <button type="button" onclick={exportCsv}>{t.review.csv}</button>
    </div>
    {#if 'cells' in answer}<AccessMatrix matrix={answer} {linkTo} />
    {:else}
      {#if answer.omitted.count > 0}<div class="warn">{t.review.omitted} <NodeSets group={answer.omitted} /></div>{/if}
      {#if answer.usersWithoutNodes.length > 0}<p class="warn">
          {t.review.withoutMachines(answer.usersWithoutNodes.join(', '))}
        </p>{/if}
      {#if subject === '*'}<AccessTable title={t.review.everything} entries={answer.inbound} sets={answer.sets} />
      {:else}
        <AccessGraph review={answer} {linkTo} />
        <AccessTable title={t.review.inbound(subject)} entries={answer.inbound} sets={answer.sets} />
        <AccessTable title={t.review.outbound(subject)} entries={answer.outbound} sets={answer.sets} />
      {/if}
    {/if}
  {/snippet}
</Loading>
<Command
  text={command(
    'policy',
    ...(subject ? ['access', subject] : ['matrix']),
    ...(policy ? ['--file', 'policy.hujson'] : []),
  )}
  title={t.common.command}
/>
