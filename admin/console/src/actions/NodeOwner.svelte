<script lang="ts">
  import { untrack } from 'svelte';
  import type { NodeRow } from '../api/types';
  import { lang } from '../i18n/index.svelte';
  import Field from '../parts/Field.svelte';
  import FormDialog from '../parts/FormDialog.svelte';
  import Loading from '../parts/Loading.svelte';
  import { allUsers, changeNodes, counted } from '../state/nodes';
  import { resource } from '../state/resource.svelte';
  import { session } from '../state/session.svelte';
  import { commands } from '../text/commands';

  let { nodes: given, onclose }: { nodes: NodeRow[]; onclose: () => void } = $props();
  const nodes = untrack(() => [...given]);
  const t = $derived(lang.t);
  const users = resource(allUsers, ['user']);
  let user = $state(nodes[0]?.user?.id ?? '');
  const untagged = nodes.filter((node) => node.tags.length === 0);
  const owners = $derived(
    (users.value ?? []).filter((one) => !one.suspended && session.may.actFor('devices:core', one)),
  );
  const name = $derived(owners.find((one) => one.id === user)?.name ?? '');
  const line = $derived(
    commands(
      untagged.map(({ id }) => id),
      (id) => ['nodes', 'move', '--identifier', id, '--user', name || user],
    ),
  );
</script>

<FormDialog
  title={t.actions.ownerTitle(counted(nodes))}
  submit={t.common.save}
  isReady={name !== '' && untagged.length > 0}
  action={() => changeNodes(untagged, { user }, (count) => t.actions.ownerDone(count, name), line)}
  {onclose}
  command={line}
>
  {#if untagged.length < nodes.length}<p class="soft">{t.actions.ownerTagged}</p>{/if}
  {#if untagged.length > 0}
    <Loading of={users}>
      <Field label={t.machines.owner}>
        <select bind:value={user}>
          {#each owners as one (one.id)}<option value={one.id}>
              {one.name}{one.displayName ? ` (${one.displayName})` : ''}
            </option>{/each}
        </select>
      </Field>
    </Loading>
  {/if}
</FormDialog>
