<script lang="ts">
  import { onMount } from 'svelte';
  import { changes } from '../state/changes.svelte';
  import type { Action } from './action';

  /** A menu at its button, with the keys of the ARIA menu pattern. It opens when it is mounted. */
  interface Props {
    label: string;
    anchor: HTMLElement;
    actions: Action[];
    /** Gives the focus back; called before an action runs, so that a dialog returns it there too. */
    onclose: () => void;
  }
  let { label, anchor, actions, onclose }: Props = $props();
  const MARGIN = 8;
  let menu: HTMLElement;
  let place = $state({ top: 0, left: 0 });

  const items = () => [...menu.querySelectorAll('button')];
  const barred = (action: Action) => (action.isReadOnly ? '' : changes.barred);

  onMount(() => {
    menu.showPopover();
    const [button, { width, height }] = [anchor.getBoundingClientRect(), menu.getBoundingClientRect()];
    const top = button.bottom + height + MARGIN <= innerHeight ? button.bottom : button.top - height;
    place = { top: Math.max(MARGIN, top), left: Math.min(button.right, innerWidth - MARGIN) - width };
    items()[0]?.focus();
  });

  function close() {
    menu.hidePopover();
    onclose();
  }

  async function run(action: Action) {
    if (barred(action)) return;
    close();
    try {
      await action.run();
    } catch (error) {
      changes.fail(error);
    }
  }

  function onkeydown(event: KeyboardEvent) {
    // The page's shortcuts would act behind the menu.
    event.stopPropagation();
    const all = items();
    const at = all.findIndex((item) => item === document.activeElement);
    const next = { ArrowDown: (at + 1) % all.length, ArrowUp: at - 1, Home: 0, End: -1 }[event.key];
    if (next !== undefined) all.at(next)?.focus();
    else if (event.key === 'Escape' || event.key === 'Tab') close();
    else return;
    event.preventDefault();
  }
</script>

<svelte:window
  onpointerdown={({ target }) => {
    const isOutside = !menu.contains(target as Node) && !anchor.contains(target as Node);
    if (isOutside && menu.matches(':popover-open')) close();
  }}
  onwheel={({ target }) => {
    if (!menu.contains(target as Node) && menu.matches(':popover-open')) close();
  }}
/>

<div
  bind:this={menu}
  popover="manual"
  role="menu"
  tabindex="-1"
  aria-label={label}
  style:top="{place.top}px"
  style:left="{place.left}px"
  {onkeydown}
>
  {#each actions as action (action.label)}
    <button
      type="button"
      role="menuitem"
      tabindex="-1"
      class:bad={action.kind === 'danger'}
      aria-disabled={barred(action) !== ''}
      title={barred(action) || undefined}
      onclick={() => run(action)}
    >
      {action.label}
    </button>
  {/each}
</div>

<style>
  div {
    inset: auto;
    width: max-content;
    min-width: 11rem;
    max-height: calc(100dvh - 16px);
    margin: 0;
    padding: 0.3rem;
    border: 1px solid var(--line);
    border-radius: 8px;
    background: var(--sheet);
    box-shadow: 0 8px 28px rgb(0 0 0 / 0.18);
  }

  button {
    display: flex;
    justify-content: start;
    width: 100%;
    min-height: 34px;
    border: 0;
    outline-offset: -2px;
  }
</style>
