<script lang="ts">
  import { untrack } from 'svelte';
  import type { Invitation, OneUserWithWarnings, User } from '../api/types';
  import { guide } from '../i18n/guide';
  import { lang } from '../i18n/index.svelte';
  import Command from '../parts/Command.svelte';
  import Field from '../parts/Field.svelte';
  import FormDialog from '../parts/FormDialog.svelte';
  import Qr from '../parts/Qr.svelte';
  import { changes } from '../state/changes.svelte';
  import { clock } from '../state/clock.svelte';
  import { findUsers } from '../text/users';

  let { user, all, onclose }: { user?: User | undefined; all: User[]; onclose: () => void } = $props();
  const t = $derived(lang.t);
  const g = $derived(guide(lang.code));
  let typed = $state(untrack(() => user?.name ?? ''));
  let days = $state(7);
  let link = $state('');
  const name = $derived(typed.trim());
  const matches = $derived(user ? [user] : findUsers(all, name));
  // Computed once, so that a request that is sent again is the same change.
  const began = clock.read();

  async function invite() {
    const invited =
      matches[0] ??
      (await changes.send<OneUserWithWarnings>({ path: '/api/v1/user', method: 'POST', json: { name } })).user;
    const json = { user: invited.id, expiration: new Date(began + days * 86_400_000).toISOString() };
    link = (await changes.send<Invitation>({ path: '/api/v1/cluster/invitations', method: 'POST', json })).url ?? '';
  }
</script>

<FormDialog
  title={g.invite.createTitle}
  submit={link ? '' : t.common.create}
  cancel={link ? t.common.close : ''}
  isReady={name !== '' && matches.length <= 1}
  closes={false}
  action={invite}
  {onclose}
>
  <p>{g.invite.hint}</p>
  {#if link}
    <Command text={link} title={g.invite.link} prominent />
    <Qr text={link} label={g.invite.title} />
  {:else}
    <Field label={t.common.name} hint={name && matches.length === 0 ? t.add.newUser(name) : ''}>
      <input
        bind:value={typed}
        readonly={user !== undefined}
        autocapitalize="off"
        autocomplete="off"
        spellcheck="false"
      />
    </Field>
    {#if matches.length > 1}<p class="bad" role="alert">{t.add.ambiguousUser(name)}</p>{/if}
    <Field label={g.invite.days}><input type="number" required min="1" max="30" bind:value={days} /></Field>
  {/if}
</FormDialog>
