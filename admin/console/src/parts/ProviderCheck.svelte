<script lang="ts">
  import type { CheckState, ProviderCheck } from '../api/types';
  import { lang } from '../i18n/index.svelte';
  import Moment from './Moment.svelte';
  import State from './State.svelte';

  const KINDS: Partial<Record<CheckState, 'good' | 'off' | 'bad'>> = {
    confirmed: 'good',
    offboarded: 'bad',
    'not-linked': 'off',
  };
  let { check }: { check: ProviderCheck } = $props();
  const t = $derived(lang.t);
</script>

<div class="check">
  <State kind={KINDS[check.state] ?? 'warn'} text={t.users.checks[check.state]} />
  {#if check.confirmedAt}<div class="soft">{t.users.confirmedAt} <Moment at={check.confirmedAt} /></div>{/if}
  {#if check.detail}<div class="soft detail"><bdi lang="en">{check.detail}</bdi></div>{/if}
</div>

<style>
  .check {
    display: inline-block;
    vertical-align: top;
    min-width: 13em;
  }

  .detail {
    max-width: 22em;
    overflow-wrap: anywhere;
  }
</style>
