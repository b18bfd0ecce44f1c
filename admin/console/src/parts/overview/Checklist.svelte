<script lang="ts">
  import type { Overview, TimedStatus } from '../../api/types';
  import { guide } from '../../i18n/guide';
  import { lang } from '../../i18n/index.svelte';
  import { router } from '../../state/router.svelte';
  import { session } from '../../state/session.svelte';
  import { remember, remembered } from '../../state/storage';
  import BucketForm from '../setup/BucketForm.svelte';
  import ProviderForm from '../setup/ProviderForm.svelte';
  import RecoveryKey from '../setup/RecoveryKey.svelte';
  import State from '../State.svelte';

  let { overview, status, machines }: { overview: Overview; status: TimedStatus; machines: number } = $props();
  const g = $derived(guide(lang.code));
  let open = $state<'' | 'bucket' | 'recovery' | 'provider'>('');
  let isHidden = $state(Boolean(remembered('checklist-hidden')));
  const onclose = () => (open = '');

  const steps = $derived([
    {
      title: g.checklist.members,
      why: g.checklist.membersWhy,
      isDone: status.summary.voters >= 3,
      run: () => router.go('cluster'),
    },
    {
      title: g.checklist.policy,
      why: g.checklist.policyWhy,
      isDone: overview.hasPolicy,
      run: () => router.go('policy'),
    },
    {
      title: g.checklist.backup,
      why: g.checklist.backupWhy,
      isDone: status.members.some(({ backup }) => backup),
      run: () => (open = 'bucket'),
    },
    {
      title: g.checklist.recovery,
      why: g.checklist.recoveryWhy,
      isDone: overview.isRecoveryKeyConfirmed,
      run: () => (open = 'recovery'),
    },
    {
      title: g.checklist.signIn,
      why: g.checklist.signInWhy,
      isDone: overview.hasProvider || overview.hasInvitations,
      run: () => (open = 'provider'),
    },
    { title: g.checklist.device, why: g.checklist.deviceWhy, isDone: machines > 0, run: () => router.go('add') },
  ]);
  const done = $derived(steps.filter(({ isDone }) => isDone).length);

  function hide(isWanted: boolean) {
    isHidden = isWanted;
    remember('checklist-hidden', isWanted ? 'yes' : '');
  }
</script>

{#if done < steps.length && session.may.write('cluster')}
  {#if isHidden}
    <p><button type="button" class="small" onclick={() => hide(false)}>{g.checklist.show}</button></p>
  {:else}
    <section class="card checklist">
      <header>
        <h2>{g.checklist.title}</h2>
        <span class="soft">{g.checklist.progress(done, steps.length)}</span>
        <button type="button" class="quiet small" onclick={() => hide(true)}>{g.checklist.hide}</button>
      </header>
      <ol>
        {#each steps as { title, why, isDone, run }, index (index)}
          <li>
            <State kind={isDone ? 'good' : 'off'} />
            <div>
              <strong>{title}</strong>
              <p class="soft">{why}</p>
            </div>
            {#if isDone}<span class="good">{g.checklist.done}</span>
            {:else}<button type="button" aria-label={title} onclick={run}>→</button>{/if}
          </li>
        {/each}
      </ol>
    </section>
  {/if}
{/if}

{#if open === 'bucket'}
  <BucketForm {onclose} />
{:else if open === 'provider'}
  <ProviderForm {onclose} />
{:else if open === 'recovery'}
  <RecoveryKey exists={overview.hasRecoveryKey} {onclose} />
{/if}

<style>
  li {
    display: grid;
    grid-template-columns: auto minmax(0, 1fr) auto;
    align-items: center;
    gap: 0.8rem;
    padding: 0.55rem 1rem;
  }

  li + li {
    border-top: 1px solid var(--line);
  }
</style>
