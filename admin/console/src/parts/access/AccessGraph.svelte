<script lang="ts">
  import type { AccessReview } from '../../api/types';
  import { lang } from '../../i18n/index.svelte';
  import { hashOf } from '../../state/router.svelte';
  import { arcsOf, draw, SIZE } from './graph';

  let { review, linkTo }: { review: AccessReview; linkTo: (subject: string) => string } = $props();
  const t = $derived(lang.t);
  /** On each side. */
  const PAGE = 25;
  let limit = $state(PAGE);
  const sides = $derived([true, false].map((isInbound) => arcsOf(t, review, isInbound)));
  const shown = $derived(sides.flatMap((arcs) => arcs.slice(0, limit)));
  const left = $derived(sides.flat().length - shown.length);
  const { boxes, paths, width, height } = $derived(draw(t, review, shown));
</script>

<section class="card graph" aria-label={t.review.graph}>
  <header>
    <h2>{t.review.graph}</h2>
    <p class="soft">{t.review.graphHint}</p>
  </header>
  <div class="scroll">
    <div class="canvas" style:width="{width}px" style:height="{height}px">
      <svg {width} {height} aria-hidden="true">
        {#each paths as d, index (index)}<path {d} />{/each}
      </svg>
      {#each boxes as { title, text, line, subject, x, y }, index (index)}
        <a
          href={line === undefined ? linkTo(subject ?? title) : hashOf('policy', '', { line: String(line) })}
          {title}
          class:rule={line !== undefined}
          aria-current={line === undefined && subject === undefined}
          style:left="{x}px"
          style:top="{y}px"
          style:width="{SIZE.width}px"
          style:height="{SIZE.height}px"
        >
          <bdi>{title}</bdi>
          <span class="soft">{text}</span>
        </a>
      {/each}
    </div>
  </div>
  {#if left > 0}<div class="inner">
      <button type="button" onclick={() => (limit += PAGE)}>{t.common.showMore(left)}</button>
    </div>{/if}
</section>

<style>
  .scroll {
    overflow-x: auto;
    padding: 0.8rem;
  }
  .canvas {
    position: relative;
    margin-inline: auto;
  }
  path {
    fill: none;
    stroke: var(--soft);
  }
  a {
    position: absolute;
    translate: -50% -50%;
    display: grid;
    align-content: center;
    padding-inline: 0.7rem;
    border: 1px solid var(--deed);
    border-radius: 6px;
    background: var(--sheet);
    text-align: center;
  }
  a > * {
    overflow: hidden;
    text-overflow: ellipsis;
    white-space: nowrap;
  }
  .rule {
    border-color: var(--line);
    border-radius: 24px;
    background: var(--raised);
    color: var(--ink);
    font-size: 0.9em;
  }
  [aria-current='true'] {
    background: var(--deed);
    color: var(--on-deed);
    font-weight: 600;
  }
</style>
