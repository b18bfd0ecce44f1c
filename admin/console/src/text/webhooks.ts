import type { Messages } from '../i18n/en';

export const WEBHOOKS = '/api/v1/cluster/webhooks';

/** The part of a webhook's URL that is no secret. */
export function hostOf(url: string): string {
  return URL.canParse(url) ? new URL(url).host : '';
}

/** An event of a newer version keeps the server's name. */
export function eventsText(t: Messages, events: string[]): string {
  const { eventNames } = t.webhooks;
  if (events.length === 0) return t.webhooks.defaults;
  if (Object.keys(eventNames).every((event) => events.includes(event))) return t.webhooks.all;
  return events.map((event) => eventNames[event] ?? event).join(t.common.comma);
}
