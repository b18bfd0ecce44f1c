<script lang="ts">
  import { untrack } from 'svelte';
  import AttributeForm from '../actions/AttributeForm.svelte';
  import type { NodeAttribute, NodeDetails, NodePosture } from '../api/types';
  import { lang } from '../i18n/index.svelte';
  import { changeAttribute } from '../state/attributes';
  import { changes } from '../state/changes.svelte';
  import { resource } from '../state/resource.svelte';
  import { client, session } from '../state/session.svelte';
  import { command } from '../text/commands';
  import Deed from './Deed.svelte';
  import Loading from './Loading.svelte';
  import Moment from './Moment.svelte';
  import State from './State.svelte';

  /** The attributes of a machine, and which postures of the policy it meets. */
  let { node }: { node: NodeDetails } = $props();
  const t = $derived(lang.t);
  const { id } = untrack(() => node);
  const found = resource(
    () => client.get<NodePosture>(`/api/v1/node/${id}/posture`),
    ['node', 'attribute', 'policy'],
    id,
  );
  const mayWrite = $derived(session.may.setAttributes(node));
  let isAdding = $state(false);

  async function remove(attribute: NodeAttribute) {
    await changeAttribute(id, attribute.name, undefined);
    changes.tell({
      text: t.actions.deleted(attribute.name),
      command: command('nodes', 'attributes', 'delete', id, attribute.name),
      undo: () => changeAttribute(id, attribute.name, attribute),
    });
  }
</script>

<section class="card">
  <header>
    <h2>{t.posture.title}</h2>
    {#if mayWrite}<Deed isSmall onclick={() => (isAdding = true)}>{t.posture.set}</Deed>{/if}
  </header>
  <Loading of={found}>
    {#snippet children({ attributes, postures })}
      {#if postures.length > 0}
        <ul class="inner">
          {#each postures as { name, met, failedConditions } (name)}
            <li>
              <State kind={met ? 'good' : 'warn'} text={met ? t.posture.met(name) : t.posture.notMet(name)} />
              {#each failedConditions as condition, index (index)}<bdi class="mono soft">{condition}</bdi>{/each}
            </li>
          {/each}
        </ul>
      {/if}
      <table class="list">
        <tbody>
          {#each attributes as attribute (attribute.name)}
            {@const isCustom = attribute.name.startsWith('custom:')}
            <tr>
              <td class="mono">{attribute.name}</td>
              <td>
                <bdi class="mono">{JSON.stringify(attribute.value)}</bdi>
                {#if attribute.comment}<div class="soft"><bdi>{attribute.comment}</bdi></div>{/if}
              </td>
              <td class="soft">
                {#if !isCustom}{t.posture.reported}
                {:else if attribute.expiry}{t.posture.expires} <Moment at={attribute.expiry} />
                {:else}{t.posture.permanent}{/if}
              </td>
              <td class="does">
                {#if isCustom && mayWrite}
                  <Deed isSmall label="{t.posture.remove} {attribute.name}" onclick={() => remove(attribute)}>
                    {t.posture.remove}
                  </Deed>
                {/if}
              </td>
            </tr>
          {:else}
            <tr><td class="soft">{t.posture.none}</td></tr>
          {/each}
        </tbody>
      </table>
    {/snippet}
  </Loading>
</section>

{#if isAdding}
  <AttributeForm node={id} current={found.value?.attributes ?? []} onclose={() => (isAdding = false)} />
{/if}

<style>
  ul {
    list-style: none;
    border-bottom: 1px solid var(--line);
  }

  li {
    display: flex;
    flex-wrap: wrap;
    gap: 0 1rem;
    overflow-wrap: anywhere;
  }
</style>
