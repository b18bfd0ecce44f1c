<script lang="ts">
  import type { NodeRow } from '../api/types';
  import { lang } from '../i18n/index.svelte';
  import type { Action } from '../parts/action';
  import ActionMenu from '../parts/ActionMenu.svelte';
  import { changes } from '../state/changes.svelte';
  import { copyText } from '../state/clipboard';
  import { session } from '../state/session.svelte';
  import NodeActions from './NodeActions.svelte';
  import NodeAddresses from './NodeAddresses.svelte';
  import RenameNode from './RenameNode.svelte';

  /** The menu of a row in the list of machines. It stays mounted after it has closed, for the form that it opened. */
  interface Props {
    node: NodeRow;
    anchor: HTMLElement;
    isOpen: boolean;
    onclose: () => void;
    onshow: () => void;
    ondelete: () => void;
  }
  let { node, anchor, isOpen, onclose, onshow, ondelete }: Props = $props();
  const t = $derived(lang.t);
  let form = $state<'' | 'name' | 'addresses'>('');

  async function copy(address: string) {
    await copyText(address);
    changes.tell({ text: t.actions.addressCopied(address) });
  }

  const own = $derived.by(() => {
    const actions: Action[] = [{ label: t.common.details, run: onshow, isReadOnly: true }];
    const [address] = node.addresses;
    if (address) actions.push({ label: t.actions.copyAddress, run: () => copy(address), isReadOnly: true });
    if (session.may.changeNode(node)) actions.push({ label: t.common.rename, run: () => (form = 'name') });
    if (session.may.write('devices:core')) actions.push({ label: t.actions.address, run: () => (form = 'addresses') });
    return actions;
  });
</script>

<NodeActions nodes={[node]} ondone={ondelete}>
  {#snippet children(shared)}
    {#if isOpen}
      <ActionMenu label={t.machines.menu(node.name)} {anchor} actions={[...own, ...shared]} {onclose} />
    {/if}
  {/snippet}
</NodeActions>

{#if form === 'name'}
  <RenameNode {node} onclose={() => (form = '')} />
{:else if form === 'addresses'}
  <NodeAddresses {node} onclose={() => (form = '')} />
{/if}
