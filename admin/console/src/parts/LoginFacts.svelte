<script lang="ts">
  import type { WaitingLogin } from '../api/types';
  import { lang } from '../i18n/index.svelte';
  import Moment from './Moment.svelte';

  /** What is known about a login request, and which of it is only the client's claim. */
  let { login }: { login: WaitingLogin } = $props();
  const t = $derived(lang.t);
  const system = $derived([login.os, login.clientVersion.split('-')[0]].filter(Boolean).join(' '));
</script>

<dl class="facts">
  <dt>{t.login.source}</dt>
  <dd class:mono={login.sourceAddress}>{login.sourceAddress ?? t.keys.noCreator}</dd>
  <dt>{t.login.asked}</dt>
  <dd><Moment at={login.createdAt} /></dd>
  {#if login.node}<dt>{t.login.known}</dt>
    <dd><bdi>{login.node.name}</bdi></dd>{/if}
  <dt>{t.machine.hostname}</dt>
  <dd><bdi>{login.hostname || t.machine.noEndpoints}</bdi></dd>
  <dt>{t.machines.system}</dt>
  <dd><bdi>{system || t.machine.noEndpoints}</bdi></dd>
  {#if login.tags.length > 0}<dt>{t.login.tags}</dt>
    <dd><bdi>{login.tags.join(', ')}</bdi></dd>{/if}
</dl>
<p class="soft">{t.login.claims}</p>
