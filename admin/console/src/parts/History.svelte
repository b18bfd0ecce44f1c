<script lang="ts">
  import type { AuditChange, AuditRecord } from '../api/types';
  import { lang } from '../i18n/index.svelte';
  import { capital } from '../state/changes.svelte';
  import { actor, fieldText, isAbout, objectName, subject, type Names } from '../text/audit';
  import Moment from './Moment.svelte';

  interface Props {
    /** Newest first. */
    records: AuditRecord[];
    names: Names;
    /** Only what happened to this one. */
    about?: { object: string; id: string };
  }
  let { records, names, about }: Props = $props();
  const t = $derived(lang.t);

  const verb = (what: string) => t.log.verbs[what] ?? capital(what);
  const changesOf = (record: AuditRecord) => record.changes.filter((change) => !about || isAbout(change, about));
  const fields = ({ before, after }: AuditChange) => [
    ...new Set([...Object.keys(before ?? {}), ...Object.keys(after ?? {})]),
  ];
</script>

<table class="list">
  <thead>
    <tr><th>{t.log.when}</th><th>{t.log.what}</th><th>{t.log.who}</th><th>{t.log.from}</th></tr>
  </thead>
  <tbody>
    {#each records as record (record.number)}
      {@const changes = changesOf(record)}
      {@const title = about ? '' : subject(t, record, names)}
      {@const who = actor(record, names)}
      <tr>
        <td class="when soft"><Moment at={record.at} /></td>
        <td>
          <details>
            <summary>
              {verb(record.what)}{#if title}<span class="soft">: <bdi>{title}</bdi></span>{/if}
            </summary>
            <div class="changes">
              {#each changes as change, index (index)}
                {#if about ? change.object !== about.object : changes.length > 1}<p>
                    <span class="soft">{t.log.kinds[change.object] ?? change.object}</span>
                    <strong><bdi>{objectName(t, change, names)}</bdi></strong>
                  </p>{/if}
                <dl>
                  {#each fields(change) as field (field)}
                    <dt>{t.log.fields[field] ?? t.settings.fields[field] ?? field.replaceAll('_', ' ')}</dt>
                    <dd>
                      {#if change.before}<del title={t.log.before}>
                          <bdi>{fieldText(field, change.before[field], names)}</bdi>
                        </del>{/if}
                      {#if change.before && change.after}→{/if}
                      {#if change.after}<ins title={t.log.after}>
                          <bdi>{fieldText(field, change.after[field], names)}</bdi>
                        </ins>{/if}
                      {#if change.partial?.includes(field)}<span class="soft">{t.log.partial}</span>{/if}
                    </dd>
                  {/each}
                </dl>
              {/each}
              {#if record.left_out}<p class="soft">{t.log.leftOut(record.left_out)}</p>{/if}
            </div>
          </details>
        </td>
        <td data-label={t.log.who} class="who"><bdi>{who.name}</bdi> <bdi class="soft key">{who.key}</bdi></td>
        <td data-label={record.from ? t.log.from : undefined} class="soft number">{record.from}</td>
      </tr>
    {/each}
  </tbody>
</table>

<style>
  table.list td {
    vertical-align: top;
  }

  .when {
    white-space: nowrap;
    width: 8rem;
  }

  @media (min-width: 701px) {
    .who {
      width: 27%;
    }
  }

  .key {
    display: inline-block;
  }

  summary {
    cursor: pointer;
  }

  .changes {
    padding: 0.4rem 0 0.4rem 1rem;
    display: grid;
    gap: 0.4rem;
  }

  dl {
    display: grid;
    grid-template-columns: minmax(5rem, max-content) minmax(0, 1fr);
    gap: 0.15rem 0.9rem;
  }

  dt {
    color: var(--soft);
  }

  dd {
    overflow-wrap: anywhere;
  }

  del {
    color: var(--soft);
  }

  ins {
    text-decoration: none;
  }
</style>
