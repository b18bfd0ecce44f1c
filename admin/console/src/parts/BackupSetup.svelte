<script lang="ts">
  import { lang } from '../i18n/index.svelte';
  import { command } from '../text/commands';
  import Command from './Command.svelte';

  /** The packaged service may write only below `/backup` (`deploy/systemd/hsraft.service`). */
  const FOLDER = '/backup/hsraft';
  const t = $derived(lang.t);
</script>

<p>{t.cluster.backupNext}</p>
<Command text="install -d -m 750 -o hsraft -g hsraft {FOLDER}" title={t.cluster.backupFolder} />
<!-- Without `cluster:`, which the file has already and must not have twice. -->
<Command text="  backup_dir: {FOLDER}" title={t.cluster.backupLine} />
<Command text={command('restart')} title={t.cluster.backupRestart} />
<Command text={command('recovery-key', 'create')} title={t.cluster.backupKey} />
<p class="soft">{t.cluster.backupOthers}</p>
