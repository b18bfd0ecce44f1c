<script lang="ts">
  import { onDestroy } from 'svelte';
  import type { TestSignIn } from '../../api/types';
  import { asProblem, type Problem } from '../../api/problem';
  import { guide } from '../../i18n/guide';
  import { lang } from '../../i18n/index.svelte';
  import { client, session } from '../../state/session.svelte';
  import { SETTINGS, TEST_CHANNEL, WITH_TRIALS } from '../../state/settings';
  import Command from '../Command.svelte';
  import ProblemText from '../ProblemText.svelte';
  import State from '../State.svelte';
  import SettingsForm from './SettingsForm.svelte';

  type Values = Record<string, string>;
  let { onclose }: { onclose: () => void } = $props();
  const t = $derived(lang.t);
  const g = $derived(guide(lang.code));
  const server = session.serverUrl.replace(/\/$/, '');
  /** The window of the test can reach this one only from the same origin. */
  const canTest = new URL(server).origin === location.origin;

  let attempt = $state.raw<{ values: Values; state?: string | null; result?: TestSignIn; problem?: Problem }>();
  const ask = (values: Values, callback: string) =>
    client.get<TestSignIn>(`${SETTINGS}/test-sign-in`, { ...WITH_TRIALS, json: { values, callback } });

  async function begin(values: Values) {
    // Browsers open a window only in direct response to a click.
    const popup = window.open('', '_blank', 'width=560,height=720');
    attempt = { values };
    try {
      if (!popup) throw new Error(g.provider.blocked);
      popup.opener = null;
      const url = new URL((await ask(values, '')).url);
      attempt = { values, state: url.searchParams.get('state') };
      popup.location.href = url.href;
    } catch (error) {
      popup?.close();
      attempt = { values, problem: asProblem(error) };
    }
  }

  const channel = new BroadcastChannel(TEST_CHANNEL);
  onDestroy(() => channel.close());
  channel.onmessage = async ({ data: callback }: MessageEvent<string>) => {
    if (!attempt?.state || new URLSearchParams(callback).get('state') !== attempt.state) return;
    const { values } = attempt;
    attempt = await ask(values, callback).then(
      (result) => ({ values, result }),
      (error: unknown) => ({ values, problem: asProblem(error) }),
    );
  };
</script>

<SettingsForm
  title={g.provider.title}
  {onclose}
  proofOf={(values) => (attempt?.values === values && attempt.result ? attempt.result.proof : null)}
  fields={[
    { key: 'oidc.issuer', label: g.provider.issuer, example: 'https://sso.example.com/realms/staff', isRequired: true },
    { key: 'oidc.client_id', label: g.provider.clientId, isRequired: true },
    { key: 'oidc.client_secret', label: g.provider.secret, kind: 'secret' },
    { key: 'oidc.scope', label: g.provider.scope, kind: 'list' },
    { key: 'oidc.allowed_groups', label: g.provider.groups, hint: g.provider.groupsHint, kind: 'list' },
    { key: 'oidc.console.admin', label: g.provider.admins, hint: g.provider.rolesHint, kind: 'list' },
    { key: 'oidc.console.user', label: g.provider.members, hint: g.provider.rolesHint, kind: 'list' },
  ]}
>
  {#snippet test(values)}
    {@const { result, problem } = attempt?.values === values ? attempt : { result: undefined, problem: undefined }}
    <Command text="{server}/oidc/callback" title={g.provider.redirect} />
    {#if canTest}
      <div class="row">
        <button type="button" onclick={() => begin(values)}>{g.provider.test}</button>
        {#if !result}<span class="soft">{g.provider.testFirst}</span>{/if}
      </div>
    {:else}
      <p class="warn">{g.provider.elsewhere} <a href="{server}/console/#/settings">{server}</a></p>
    {/if}
    {#if problem}<ProblemText {problem} />{/if}
    {#if result}
      {@const name = result.email || result.name}
      <p role="status">
        {#if result.refusal}<State kind="bad" text={g.provider.refused(name)} /> <span lang="en">{result.refusal}</span>
        {:else}<State kind="good" text={g.provider.signedIn(name)} />{/if}
      </p>
      <dl class="facts">
        <dt>{g.provider.role}</dt>
        <dd>{result.role ? t.roles.names[result.role] : t.common.none}</dd>
        <dt>{g.provider.groupsFound}</dt>
        <dd><bdi>{result.groups.join(', ') || t.common.none}</bdi></dd>
      </dl>
    {/if}
  {/snippet}
</SettingsForm>
