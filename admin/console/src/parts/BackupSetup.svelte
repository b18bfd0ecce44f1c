<script lang="ts">
  import { guide } from '../i18n/guide';
  import { lang } from '../i18n/index.svelte';
  import { session } from '../state/session.svelte';
  import { command } from '../text/commands';
  import Command from './Command.svelte';
  import Deed from './Deed.svelte';
  import BucketForm from './setup/BucketForm.svelte';

  /** The packaged service may write only below `/backup` (`deploy/systemd/hsraft.service`). */
  const FOLDER = '/backup/hsraft';
  const t = $derived(lang.t);
  const g = $derived(guide(lang.code));
  let isOpen = $state(false);
</script>

{#if session.may.write('cluster')}<p><Deed kind="main" onclick={() => (isOpen = true)}>{g.bucket.title}…</Deed></p>{/if}
{#if isOpen}<BucketForm onclose={() => (isOpen = false)} />{/if}
<p>{t.cluster.backupNext}</p>
<Command text="install -d -m 750 -o hsraft -g hsraft {FOLDER}" title={t.cluster.backupFolder} />
<!-- Without `cluster:`, which the file has already and must not have twice. -->
<Command text="  backup_dir: {FOLDER}" title={t.cluster.backupLine} />
<Command text={command('member', 'restart')} title={t.cluster.backupRestart} />
<Command text={command('key', 'recovery', 'create')} title={t.cluster.backupKey} />
<p class="soft">{t.cluster.backupOthers}</p>
