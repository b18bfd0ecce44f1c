<script lang="ts">
  import { untrack } from 'svelte';
  import type { SuspendedUserWithWarnings, User } from '../api/types';
  import { lang } from '../i18n/index.svelte';
  import FormDialog from '../parts/FormDialog.svelte';
  import State from '../parts/State.svelte';
  import { changes } from '../state/changes.svelte';
  import { hashOf } from '../state/router.svelte';
  import { session } from '../state/session.svelte';
  import { command } from '../text/commands';

  /** Asks, suspends, and then shows what keeps working without the user. */
  let { user: given, onclose }: { user: User; onclose: () => void } = $props();
  const user = untrack(() => given);
  const t = $derived(lang.t);
  const SHOWN = 20;
  const line = command('users', 'suspend', '--identifier', user.id);
  let result = $state.raw<SuspendedUserWithWarnings | null>(null);
  /** Keys that are still valid after that are beyond this session's rights. */
  let hasTried = $state(false);

  const send = (json: object) =>
    changes.send<SuspendedUserWithWarnings>({ path: `/api/v1/cluster/users/${user.id}/suspend`, method: 'POST', json });

  async function suspend() {
    const answer = await send({});
    changes.tell({ text: t.users.suspendDone(user.name), command: line });
    if (answer.programKeys.length + answer.taggedNodes.length > 0 || answer.warnings?.length) result = answer;
    else onclose();
  }

  async function expireKeys() {
    result = await send({ expireKeys: true });
    hasTried = true;
  }
</script>

{#if !result}
  <FormDialog
    title={t.users.suspendTitle(user.name)}
    submit={t.users.suspendSubmit}
    isDangerous
    closes={false}
    action={suspend}
    {onclose}
    command={line}
  >
    <p>{t.users.suspendText}</p>
    <p>{t.users.suspendKeeps}</p>
    {#if !session.may.restore(user)}<p class="warn">{t.users.suspendForGood}</p>{/if}
    {#if user.id === session.info?.user?.id}<p class="warn">{t.users.suspendOwn}</p>{/if}
  </FormDialog>
{:else}
  {@const { programKeys, taggedNodes, warnings = [] } = result}
  {@const isOffered = !hasTried && programKeys.length > 0}
  <FormDialog
    title={t.users.suspendDone(user.name)}
    submit={isOffered ? t.users.expireKeys : ''}
    cancel={t.common.close}
    isDangerous
    isWide
    closes={false}
    action={expireKeys}
    {onclose}
    command={isOffered ? `${line} --expire-keys` : ''}
  >
    {#if programKeys.length > 0}
      <h3>{t.users.programKeys}</h3>
      {#if isOffered}<p class="soft">{t.users.programKeysText}</p>{/if}
      <table class="list">
        <tbody>
          {#each programKeys as key (key.kind + key.id)}
            <tr>
              <td>{t.users.keyKinds[key.kind] ?? key.kind}</td>
              <td><span class="mono">{key.prefix}</span> <bdi class="soft">{key.description}</bdi></td>
              <td class="does">
                <State kind={key.expired ? 'off' : 'warn'} text={key.expired ? t.keys.ended : t.users.stillValid} />
              </td>
            </tr>
          {/each}
        </tbody>
      </table>
    {/if}
    {#each warnings as warning (warning)}<p class="warn" lang="en">{warning}</p>{/each}
    {#if taggedNodes.length > 0}
      <h3>{t.users.taggedNodes}</h3>
      <p class="soft">{t.users.taggedNodesText}</p>
      <p class="row">
        {#each taggedNodes.slice(0, SHOWN) as name (name)}
          <a href={hashOf('machines', '', { search: name })}><bdi>{name}</bdi></a>
        {/each}
        {#if taggedNodes.length > SHOWN}<span class="soft">{t.common.andMore(taggedNodes.length - SHOWN)}</span>{/if}
      </p>
    {/if}
  </FormDialog>
{/if}
