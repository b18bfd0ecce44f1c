<script lang="ts">
  import type { Snippet } from 'svelte';
  import type { NodeRow } from '../api/types';
  import { lang } from '../i18n/index.svelte';
  import type { Action } from '../parts/action';
  import Deed from '../parts/Deed.svelte';
  import { changeNodes } from '../state/nodes';
  import { session } from '../state/session.svelte';
  import { commands } from '../text/commands';
  import DeleteNodes from './DeleteNodes.svelte';
  import NodeKeys from './NodeKeys.svelte';
  import NodeOwner from './NodeOwner.svelte';
  import NodeTags from './NodeTags.svelte';

  /** What can be done with machines, one or many. */
  interface Props {
    nodes: NodeRow[];
    ondone?: (isGone: boolean) => void;
    /** Shows the actions in another way than as a row of buttons. */
    children?: Snippet<[Action[]]>;
  }
  let { nodes, ondone = () => {}, children }: Props = $props();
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

  const actions = $derived.by(() => {
    const all: [boolean, Action][] = [
      [waiting.length > 0, { label: t.actions.approve, kind: 'main', run: approve }],
      [routers.length > 0 && may.write('devices:routes'), { label: t.actions.approveRoutes, run: approveRoutes }],
      [mayTag, { label: t.actions.tags, run: () => (open = 'tags') }],
      [mayMove, { label: t.actions.owner, run: () => (open = 'owner') }],
      [mayExpire, { label: t.actions.key, run: () => (open = 'key') }],
      [mayChange, { label: t.common.delete, kind: 'danger', run: () => (open = 'delete') }],
    ];
    return all.filter(([isOffered]) => isOffered).map(([, action]) => action);
  });

  function close() {
    open = '';
  }
</script>

{#if children}
  {@render children(actions)}
{:else}
  <div class="row" role="group" aria-label={t.common.actions}>
    {#each actions as { label, kind, run } (label)}<Deed kind={kind ?? ''} onclick={run}>{label}</Deed>{/each}
  </div>
{/if}

{#if open === 'tags'}
  <NodeTags {nodes} onclose={close} />
{:else if open === 'owner'}
  <NodeOwner {nodes} onclose={close} />
{:else if open === 'key'}
  <NodeKeys {nodes} onclose={close} />
{:else if open === 'delete'}
  <DeleteNodes {nodes} onclose={close} ondone={() => ondone(true)} />
{/if}
