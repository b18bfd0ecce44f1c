<script lang="ts">
  import type { DeletedNode, DeletedNodes } from '../api/types';
  import { lang } from '../i18n/index.svelte';
  import FormDialog from '../parts/FormDialog.svelte';
  import Moment from '../parts/Moment.svelte';
  import Paged from '../parts/Paged.svelte';
  import ProblemText from '../parts/ProblemText.svelte';
  import { changes } from '../state/changes.svelte';
  import { NODES } from '../state/nodes';
  import { resource } from '../state/resource.svelte';
  import { client, session } from '../state/session.svelte';
  import { command } from '../text/commands';

  let { onclose }: { onclose: () => void } = $props();
  const t = $derived(lang.t);
  const found = resource(() => client.get<DeletedNodes>('/api/v1/cluster/deleted-nodes'), ['node']);
  let chosen = $state.raw<{ node: DeletedNode; isPurge: boolean } | null>(null);

  const lineOf = ({ id }: DeletedNode, isPurge: boolean): string =>
    isPurge
      ? command('nodes', 'delete', '--identifier', id, '--permanent', '--force')
      : command('nodes', 'undelete', '--identifier', id);

  async function change(node: DeletedNode, isPurge: boolean): Promise<void> {
    await changes.send({ path: `${NODES}/${node.id}/${isPurge ? 'purge' : 'undelete'}`, method: 'POST', json: {} });
    const text = isPurge ? t.deletedNodes.purged(node.name) : t.deletedNodes.restored(node.name);
    changes.tell({ text, command: lineOf(node, isPurge) });
    onclose();
  }
</script>

{#if chosen}
  {@const { node, isPurge } = chosen}
  <FormDialog
    title={isPurge ? t.deletedNodes.purgeTitle(node.name) : t.deletedNodes.restoreTitle(node.name)}
    submit={isPurge ? t.actions.deleteSubmit : t.deletedNodes.restoreSubmit}
    isDangerous={isPurge}
    action={() => change(node, isPurge)}
    onclose={() => (chosen = null)}
    command={lineOf(node, isPurge)}
  >
    <p>{isPurge ? t.deletedNodes.purgeText : t.deletedNodes.restoreText}</p>
  </FormDialog>
{:else}
  <FormDialog title={t.deletedNodes.title} submit="" cancel={t.common.close} action={async () => {}} isWide {onclose}>
    {#if found.problem}<ProblemText problem={found.problem} again={() => found.read()} />{/if}
    {#if found.value}
      <p class="soft">{found.value.nodes.length > 0 ? t.deletedNodes.hint : t.deletedNodes.none}</p>
      <Paged rows={found.value.nodes}>
        {#snippet children(nodes)}
          <ul>
            {#each nodes as node (node.id)}
              <li>
                <div>
                  <strong><bdi>{node.name}</bdi></strong>
                  <bdi>{node.user || node.tags.join(', ')}</bdi>
                  <p class="soft"><span class="number">{node.ipAddresses[0]}</span> · <Moment at={node.deletedAt} /></p>
                </div>
                {#if session.may.administerNode( { user: node.userId ? { id: node.userId, name: node.user } : null, tags: node.tags } )}
                  {#each [false, true] as isPurge (isPurge)}
                    {@const label = isPurge ? t.deletedNodes.purge : t.deletedNodes.restore}
                    <button
                      type="button"
                      class="small"
                      aria-label="{label} {node.name}"
                      onclick={() => (chosen = { node, isPurge })}
                    >
                      {label}
                    </button>
                  {/each}
                {/if}
              </li>
            {/each}
          </ul>
        {/snippet}
      </Paged>
    {:else if !found.problem}<p class="soft">{t.common.loading}</p>{/if}
  </FormDialog>
{/if}

<style>
  ul {
    padding: 0;
    list-style: none;
  }

  li {
    display: flex;
    flex-wrap: wrap;
    align-items: center;
    gap: 0.4rem;
    padding: 0.5rem 0;
    border-top: 1px solid var(--line);
  }

  li div {
    flex: 1 1 14rem;
    min-width: 0;
    overflow-wrap: anywhere;
  }
</style>
