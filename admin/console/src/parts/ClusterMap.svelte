<script lang="ts">
  import type { TimedStatus } from '../api/types';
  import { lang } from '../i18n/index.svelte';
  import { labelPlace, linkState, memberState, places } from '../text/links';
  import State from './State.svelte';

  /** The members and the links between them, as a picture and as a list. */
  let { status, isLive }: { status: TimedStatus; isLive: boolean } = $props();
  /** With more members the labels would cover each other; the list still has all. */
  const LABELLED_MAX = 5;
  const t = $derived(lang.t);
  const count = $derived(status.members.length);
  const members = $derived(places(count).map((place, index) => ({ place, member: status.members[index]! })));
  const links = $derived(
    members.flatMap((from, index) =>
      members.slice(index + 1).map((to, skipped) => {
        const names = [from.member.name, to.member.name];
        return {
          name: names.join(' – '),
          from: from.place,
          to: to.place,
          label: labelPlace(from.place, to.place, count > 2 && 2 * (skipped + 1) === count),
          ...linkState(t, status.links, names, isLive),
        };
      }),
    ),
  );
  const note = $derived.by(() => {
    if (!isLive) return t.cluster.linksOld;
    return status.verdict === 'no_quorum' ? t.cluster.linksAlone(status.me) : '';
  });
</script>

<section class="card">
  <header>
    <h2>{t.cluster.network}</h2>
    <span class="soft">{t.cluster.networkHint}</span>
  </header>
  <div class="inner">
    <div class="both">
      <div class="picture" class:flat={count === 2} class:tall={count > 3} aria-hidden="true">
        <svg>
          {#each links as { name, from, to, kind } (name)}
            <line class={kind} x1="{from.x}%" y1="{from.y}%" x2="{to.x}%" y2="{to.y}%" />
          {/each}
        </svg>
        {#each links as { name, label, kind, text } (name)}
          {#if count <= LABELLED_MAX || kind === 'bad'}
            <span class="label number {kind}" style:left="{label.x}%" style:top="{label.y}%">
              {kind === 'bad' ? '✕' : ''}
              {count <= LABELLED_MAX ? text : ''}
            </span>
          {/if}
        {/each}
        {#each members as { place, member } (member.id)}
          {@const state = memberState(t, status, member, isLive)}
          <div class="member" style:left="{place.x}%" style:top="{place.y}%" title={member.name}>
            <strong>{member.name}</strong>
            <State {...state} />
          </div>
        {/each}
      </div>
      <ul class="links" aria-label={t.cluster.networkHint}>
        {#each links as { name, kind, text } (name)}
          <li><span>{name}</span> <span class="number"><State {kind} {text} /></span></li>
        {/each}
      </ul>
    </div>
    {#if note}<p class="warn">{note}</p>{/if}
  </div>
</section>

<style>
  .both {
    display: flex;
    flex-wrap: wrap;
    align-items: center;
    justify-content: space-evenly;
    gap: 0.5rem 2rem;
  }

  /* The margin is the room for the boxes, whose centres lie on the edges. */
  .picture {
    position: relative;
    flex: 0 1 22rem;
    height: 8rem;
    margin: 1.9rem 3.9rem;
    max-width: calc(100% - 7.8rem);
  }

  .flat {
    height: 0.5rem;
  }

  .tall {
    flex-basis: 28rem;
    height: 18rem;
  }

  svg {
    display: block;
    width: 100%;
    height: 100%;
    overflow: visible;
  }

  line {
    stroke: currentcolor;
    stroke-width: 2;
  }

  line.bad {
    stroke-width: 3;
    stroke-dasharray: 9 6;
  }

  line.off {
    stroke-dasharray: 2 5;
  }

  .off {
    color: var(--soft);
  }

  .label,
  .member {
    position: absolute;
    transform: translate(-50%, -50%);
    background: var(--sheet);
    white-space: nowrap;
  }

  .label {
    padding: 0 0.3rem;
    border-radius: 4px;
    font-size: 0.9rem;
  }

  .label.bad {
    z-index: 1;
    background: var(--bad-ground);
    font-weight: 600;
  }

  .member {
    display: grid;
    justify-items: center;
    min-width: 5.5rem;
    max-width: 7.8rem;
    padding: 0.25rem 0.4rem;
    border: 1px solid var(--soft);
    border-radius: 8px;
    font-size: 0.93rem;
  }

  strong {
    max-width: 6.8rem;
    overflow: hidden;
    text-overflow: ellipsis;
  }

  ul {
    flex: 0 1 18rem;
    list-style: none;
  }

  li {
    display: grid;
    grid-template-columns: minmax(0, 1fr) 6rem;
    gap: 1rem;
    padding: 0.25rem 0;
    overflow-wrap: anywhere;
  }

  li + li {
    border-top: 1px solid var(--line);
  }
</style>
