import type { Messages } from '../i18n/en';

/** As the server reads them. */
export function isTag(word: string): boolean {
  return /^tag:[a-z][a-z0-9-]{0,62}$/.test(word);
}

export function wrongTag(t: Messages, word: string): string {
  return t.actions.tagsBad(word);
}

/** What is wrong with a typed tag; empty: nothing. Without `allowed` every tag is. */
export function tagProblem(t: Messages, word: string, allowed: string[] | null): string {
  if (!isTag(word)) return wrongTag(t, word);
  return !allowed || allowed.includes(word) ? '' : t.actions.tagsOnly(allowed.join(', '));
}
