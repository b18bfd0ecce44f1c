<script lang="ts">
  import { guide } from '../../i18n/guide';
  import { lang } from '../../i18n/index.svelte';
  import SettingsForm from './SettingsForm.svelte';

  let { onclose }: { onclose: () => void } = $props();
  const g = $derived(guide(lang.code));
</script>

<SettingsForm
  title={g.bucket.title}
  {onclose}
  fields={[
    { key: 'cluster.backup_url', label: g.bucket.url, example: 's3://backups/hsraft', isRequired: true },
    {
      key: 'cluster.backup_s3.endpoint',
      label: g.bucket.endpoint,
      hint: g.bucket.endpointHint,
      example: 'https://s3.example.com',
    },
    { key: 'cluster.backup_s3.region', label: g.bucket.region },
    { key: 'cluster.backup_s3.access_key_id', label: g.bucket.keyId },
    { key: 'cluster.backup_s3.secret_access_key', label: g.bucket.secret, kind: 'secret' },
    { key: 'cluster.backup_s3.allow_http', label: g.bucket.http, kind: 'flag' },
  ]}
/>
