<script lang="ts">
  import type { NodeRow } from '../api/types';
  import { lang } from '../i18n/index.svelte';
  import Deed from '../parts/Deed.svelte';
  import { changeNodes } from '../state/nodes';
  import { session } from '../state/session.svelte';
  import { commands } from '../text/commands';
  import DeleteNodes from './DeleteNodes.svelte';
  import NodeKeys from './NodeKeys.svelte';
  import NodeOwner from './NodeOwner.svelte';
  import NodeTags from './NodeTags.svelte';

  /** What can be done with machines, one or many. */
  let { nodes, ondone = () => {} }: { nodes: NodeRow[]; ondone?: (isGone: boolean) => void } = $props();
  const t = $derived(lang.t);
  const may = $derived(session.may);
  // The server refuses a whole request if one of its machines is out of reach.
  const mayAdminister = $derived(nodes.every((node) => may.administerNode(node)));
  const mayChange = $derived(nodes.every((node) => may.changeNode(node)));
  const mayTag = $derived(mayAdminister && may.tags('devices:core')?.length !== 0);
  const mayMove = $derived(mayAdminister && (may.write('devices:core') || may.manages?.users.length !== 0));
  const mayExpire = $derived(mayAdminister || (mayChange && nodes.some((node) => !node.expired)));
  let open = $state<'' | 'tags' | 'owner' | 'key' | 'delete'>('');

  const routers = $derived(
    nodes.filter((node) => node.offeredRoutes.some((route) => !node.approvedRoutes.includes(route))),
  );
  const waiting = $derived(nodes.filter((node) => node.unapproved && may.administerNode(node)));

  function approveRoutes() {
    const line = (node: NodeRow) => {
      const routes = [...new Set([...node.approvedRoutes, ...node.offeredRoutes])];
      return ['nodes', 'approve-routes', '--identifier', node.id, '--routes', routes.join(',')];
    };
    return changeNodes(routers, { routes: { approve: 'offered' } }, t.actions.routesDone, commands(routers, line));
  }

  function approve() {
    const ids = waiting.map(({ id }) => id);
    const line = (id: string) => ['nodes', 'approve', '--identifier', id];
    return changeNodes(waiting, { approved: true }, t.actions.approved, commands(ids, line));
  }

  function close() {
    open = '';
  }
</script>

<div class="row" role="group" aria-label={t.common.actions}>
  {#if waiting.length > 0}<Deed kind="main" onclick={approve}>{t.actions.approve}</Deed>{/if}
  {#if routers.length > 0 && may.write('devices:routes')}<Deed onclick={approveRoutes}>
      {t.actions.approveRoutes}
    </Deed>{/if}
  {#if mayTag}<Deed onclick={() => (open = 'tags')}>{t.actions.tags}</Deed>{/if}
  {#if mayMove}<Deed onclick={() => (open = 'owner')}>{t.actions.owner}</Deed>{/if}
  {#if mayExpire}<Deed onclick={() => (open = 'key')}>{t.actions.key}</Deed>{/if}
  {#if mayChange}<Deed kind="danger" onclick={() => (open = 'delete')}>{t.common.delete}</Deed>{/if}
</div>

{#if open === 'tags'}
  <NodeTags {nodes} onclose={close} />
{:else if open === 'owner'}
  <NodeOwner {nodes} onclose={close} />
{:else if open === 'key'}
  <NodeKeys {nodes} onclose={close} />
{:else if open === 'delete'}
  <DeleteNodes {nodes} onclose={close} ondone={() => ondone(true)} />
{/if}
