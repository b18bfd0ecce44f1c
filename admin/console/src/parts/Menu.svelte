<script lang="ts">
  import { lang } from '../i18n/index.svelte';
  import { session } from '../state/session.svelte';
  import { theme } from '../state/theme.svelte';
  import Popup from './Popup.svelte';

  const t = $derived(lang.t);
  const info = $derived(session.info);
</script>

<Popup label={t.frame.menu} className="menu">
  {#snippet button()}<span aria-hidden="true">☰</span>{/snippet}
  <div class="sheet">
    {#if info}
      <p>{t.frame.signedInAs(info.name)}<br /><span class="soft">{t.roles.texts[session.may.role]}</span></p>
    {/if}
    <label>
      <span>{t.frame.language}</span>
      <select value={lang.code} onchange={(event) => lang.choose(event.currentTarget.value)}>
        {#each lang.choices as { code, name } (code)}<option value={code}>{name}</option>{/each}
      </select>
    </label>
    <label>
      <span>{t.frame.theme}</span>
      <select value={theme.choice} onchange={(event) => theme.choose(event.currentTarget.value)}>
        <option value="system">{t.frame.themeSystem}</option>
        <option value="light">{t.frame.themeLight}</option>
        <option value="dark">{t.frame.themeDark}</option>
      </select>
    </label>
    <button type="button" onclick={() => window.dispatchEvent(new Event('shortcuts'))}>{t.frame.shortcuts}</button>
    <button type="button" onclick={() => session.signOut()}>{t.frame.signOut}</button>
    {#if info}<p class="soft number">hsraft {info.version}</p>{/if}
  </div>
</Popup>

<style>
  .sheet {
    display: grid;
    gap: 0.6rem;
  }

  p {
    overflow-wrap: anywhere;
  }

  label {
    display: grid;
    grid-template-columns: 1fr auto;
    align-items: center;
    gap: 0.75rem;
  }
</style>
