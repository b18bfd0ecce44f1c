import type { Messages } from '../i18n/en';

/** As the server reads them (`policy::check_tag`). */
export function isTag(word: string): boolean {
  return /^tag:[^\s\p{Cc}"\\]+$/u.test(word) && new TextEncoder().encode(word).length <= 255;
}

export function wrongTag(t: Messages, word: string): string {
  return t.actions.tagsBad(word);
}

/** What is wrong with a typed tag; empty: nothing. Without `allowed` every tag is. */
export function tagProblem(t: Messages, word: string, allowed: string[] | null): string {
  if (!isTag(word)) return wrongTag(t, word);
  return !allowed || allowed.includes(word) ? '' : t.actions.tagsOnly(allowed.join(', '));
}
