<script lang="ts">
  import { lang } from '../i18n/index.svelte';

  /** A few words out of many: what exists is offered, new ones can be typed. */
  interface Props {
    values: string[];
    known: string[];
    label: string;
    /** Says what is wrong with a word; empty: nothing. */
    check?: (word: string) => string;
    placeholder?: string;
  }
  let { values = $bindable(), known, label, check = () => '', placeholder = '' }: Props = $props();
  const id = $props.id();
  let typed = $state('');
  let wrong = $state('');
  const offered = $derived(
    known.filter((word) => !values.includes(word) && word.toLowerCase().includes(typed.toLowerCase())).slice(0, 200),
  );

  export function finish(): boolean {
    const word = typed.trim();
    if (word === '') return wrong === '';
    wrong = check(word);
    if (wrong) return false;
    if (!values.includes(word)) values = [...values, word];
    typed = '';
    return true;
  }

  function onkeydown(event: KeyboardEvent) {
    if (
      (event.key === 'Enter' || event.key === ',' || event.key === ' ') &&
      typed.trim() !== '' &&
      !event.isComposing
    ) {
      event.preventDefault();
      finish();
    } else if (event.key === 'Backspace' && typed === '') {
      values = values.slice(0, -1);
    }
  }
</script>

<div class="words">
  {#each values as word (word)}
    <span class="tag">
      <bdi>{word}</bdi>
      <button
        type="button"
        class="quiet"
        aria-label="{lang.t.actions.tagsRemove} {word}"
        onclick={() => (values = values.filter((one) => one !== word))}
      >
        ×
      </button>
    </span>
  {/each}
  <input
    bind:value={typed}
    list="{id}-known"
    aria-label={label}
    aria-invalid={wrong !== ''}
    aria-describedby={wrong ? `${id}-wrong` : undefined}
    {placeholder}
    autocapitalize="off"
    autocomplete="off"
    spellcheck="false"
    {onkeydown}
    oninput={(event) => {
      wrong = '';
      // Only when it is picked from the list: whoever types tag:prod may be on the way to tag:prod-web.
      const isPicked = !(event instanceof InputEvent) || event.inputType === 'insertReplacementText';
      if (isPicked && known.includes(typed)) finish();
    }}
    onblur={finish}
  />
  <datalist id="{id}-known">
    {#each offered as word (word)}<option value={word}></option>{/each}
  </datalist>
</div>
{#if wrong}<p class="bad" id="{id}-wrong">{wrong}</p>{/if}

<style>
  .words {
    display: flex;
    flex-wrap: wrap;
    gap: 0.3rem;
    align-items: center;
  }

  .tag {
    display: inline-flex;
    align-items: center;
    padding-inline-end: 0;
  }

  .tag bdi {
    overflow: hidden;
    text-overflow: ellipsis;
  }

  .tag button {
    min-height: 24px;
    min-width: 24px;
    color: var(--soft);
  }

  input {
    flex: 1 1 9rem;
  }
</style>
