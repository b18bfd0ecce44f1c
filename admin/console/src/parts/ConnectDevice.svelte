<script lang="ts">
  import type { OnePreAuthKeyWithWarnings } from '../api/types';
  import { guide } from '../i18n/guide';
  import { lang } from '../i18n/index.svelte';
  import { changes } from '../state/changes.svelte';
  import { clock } from '../state/clock.svelte';
  import { session } from '../state/session.svelte';
  import { quote } from '../text/commands';
  import { upLine } from '../text/up';
  import Command from './Command.svelte';
  import Deed from './Deed.svelte';

  /** How a person connects a device of their own. The names are those of the server's `/download` route. */
  const SYSTEMS = { windows: 'Windows', mac: 'macOS', linux: 'Linux', ios: 'iOS', android: 'Android' };
  type System = keyof typeof SYSTEMS;
  const AGENTS: [RegExp, System][] = [
    [/Android/, 'android'],
    [/iPhone|iPad/, 'ios'],
    [/Mac/, 'mac'],
    [/Linux/, 'linux'],
  ];
  const g = $derived(guide(lang.code));
  const server = session.serverUrl.replace(/\/$/, '');
  let system = $state(AGENTS.find(([pattern]) => pattern.test(navigator.userAgent))?.[1] ?? 'windows');
  let key = $state('');

  const desktops = $derived({
    windows: { text: g.mine.windows, line: upLine({ system: 'windows', server, key }) },
    mac: { text: g.mine.mac, line: upLine({ system: 'macos', server, key }) },
    linux: {
      text: g.mine.linux,
      line: `curl -fsSL ${quote(`${server}/install.sh`)} | sudo sh -s -- --auth-key=${key}`,
    },
  });

  async function createKey() {
    const json = { user: session.may.own, expiration: new Date(clock.read() + 3_600_000).toISOString() };
    const request = { path: '/api/v1/preauthkey', method: 'POST', json } as const;
    key = (await changes.send<OnePreAuthKeyWithWarnings>(request)).preAuthKey.key;
  }
</script>

<section class="card connect">
  <header><h2>{g.mine.add}</h2></header>
  <div class="inner">
    <div class="row">
      {#each Object.entries(SYSTEMS) as [name, label] (name)}
        <button type="button" aria-pressed={system === name} onclick={() => (system = name as System)}>{label}</button>
      {/each}
    </div>
    {#if system !== 'linux'}
      <p><a class="button" href="{server}/download/{system}" target="_blank" rel="noreferrer">{g.mine.download}</a></p>
    {/if}
    {#if system === 'ios' || system === 'android'}
      <p>{system === 'ios' ? g.mine.ios : g.mine.android}</p>
      <Command text={server} prominent />
      <p>{g.mine.thenApprove}</p>
    {:else}
      <p>{desktops[system].text}</p>
      {#if key}
        <Command text={desktops[system].line} prominent />
        <p class="soft">{g.mine.commandLife}</p>
      {/if}
      <p><Deed kind={key ? '' : 'main'} onclick={createKey}>{g.mine.makeCommand}</Deed></p>
    {/if}
  </div>
</section>

<style>
  [aria-pressed='true'] {
    border-color: var(--deed);
    background: var(--chosen);
    font-weight: 600;
  }
</style>
