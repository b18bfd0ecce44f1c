<script lang="ts">
  import type { AccessMatrix } from '../../api/types';
  import { lang } from '../../i18n/index.svelte';
  import { accessText } from '../../text/access';
  import Field from '../Field.svelte';
  import RuleLink from './RuleLink.svelte';

  let { matrix, linkTo }: { matrix: AccessMatrix; linkTo: (subject: string) => string } = $props();
  const t = $derived(lang.t);
  const PAGE = 40;
  let limit = $state(PAGE);
  let from = $state('');
  let to = $state('');
  let chosen = $state('');

  const keyOf = (source: number, destination: number): string =>
    `${matrix.names[source]} → ${matrix.names[destination]}`;
  const matching = (text: string): number[] =>
    [...matrix.names.keys()].filter((at) => matrix.names[at]!.toLowerCase().includes(text.trim().toLowerCase()));
  const texts = (all: number[]): string =>
    all.map((at) => accessText(t, matrix.access[at], matrix.what[at]!)).join('; ');
  const cells = $derived(new Map(matrix.cells.map((cell) => [keyOf(cell.source, cell.destination), cell])));
  const [rows, columns] = $derived([matching(from), matching(to)]);
  const left = $derived(Math.max(rows.length, columns.length) - limit);
  const selected = $derived(cells.get(chosen));
</script>

{#snippet name(at: number)}
  <span>
    <a href={linkTo(matrix.names[at]!)}><bdi>{matrix.names[at]}</bdi></a> <span class="soft">{matrix.counts[at]}</span>
  </span>
{/snippet}

<section class="card matrix" aria-label={t.review.matrix}>
  <div class="inner">
    <div class="row">
      <Field label={t.review.rows}><input type="search" bind:value={from} placeholder="group:" /></Field>
      <Field label={t.review.columns}><input type="search" bind:value={to} placeholder="tag:" /></Field>
    </div>
    <div class="detail" role="status">
      {#if selected}
        <p>
          <strong><bdi>{chosen}</bdi></strong>{#each selected.lines as line (line)}{' · '}<RuleLink {line} />{/each}
        </p>
        {#if selected.all.length > 0}<p>● {t.review.all}: <bdi>{texts(selected.all)}</bdi></p>{/if}
        {#if selected.some.length > 0}<p>○ {t.review.some}: <bdi>{texts(selected.some)}</bdi></p>{/if}
      {:else}<p>● {t.review.all}</p>
        <p>○ {t.review.some}</p>
        <p class="soft">{t.review.matrixHint}</p>{/if}
    </div>
    <div class="scroll">
      <table>
        <thead>
          <tr>
            <td></td>{#each columns.slice(0, limit) as column (column)}<th scope="col">
                {@render name(column)}
              </th>{/each}
          </tr>
        </thead>
        <tbody>
          {#each rows.slice(0, limit) as row (row)}
            <tr>
              <th scope="row">{@render name(row)}</th>
              {#each columns.slice(0, limit) as column (column)}
                {@const key = keyOf(row, column)}
                {@const cell = cells.get(key)}
                <td>
                  {#if cell}
                    {@const isAll = cell.all.length > 0}
                    <button
                      type="button"
                      class:all={isAll}
                      title={key}
                      aria-label="{key}: {isAll ? t.review.all : t.review.some}"
                      aria-pressed={key === chosen}
                      onclick={() => (chosen = key)}
                    >
                      {isAll ? '●' : '○'}
                    </button>
                  {/if}
                </td>
              {/each}
            </tr>
          {/each}
        </tbody>
      </table>
    </div>
    {#if left > 0}<button type="button" onclick={() => (limit += PAGE)}>{t.common.showMore(left)}</button>{/if}
  </div>
</section>

<style>
  .detail {
    min-height: 4.5em;
    overflow-wrap: anywhere;
  }
  .scroll {
    overflow: auto;
    max-height: 75dvh;
  }
  table {
    border-spacing: 2px;
  }
  th {
    position: sticky;
    padding: 0.2rem;
    background: var(--sheet);
    font-weight: 400;
    white-space: nowrap;
  }
  thead th {
    top: 0;
    vertical-align: bottom;
  }
  thead th > span {
    writing-mode: vertical-rl;
  }
  tbody th {
    left: 0;
    max-width: 45vw;
    overflow: hidden;
    text-align: end;
  }
  tbody td {
    min-width: 34px;
    height: 28px;
    padding: 0;
    background: var(--raised);
  }
  td button {
    display: flex;
    width: 100%;
    min-height: 28px;
    padding: 0;
    border: 0;
    border-radius: 2px;
    background: var(--chosen);
  }
  td button.all {
    background: var(--deed);
    color: var(--on-deed);
  }
  [aria-pressed='true'] {
    outline: 2px solid var(--ink);
  }
</style>
