import { newChangeKey, type ApiRequest } from '../api/client';
import { Problem, asProblem } from '../api/problem';
import type { Delivery } from '../api/types';
import { cluster } from './cluster.svelte';
import { client } from './session.svelte';
import { lang } from '../i18n/index.svelte';

export interface Notice {
  id: number;
  text: string;
  details?: string[];
  command?: string;
  undo?: () => Promise<unknown>;
  isProblem?: boolean;
}

/** After so long somebody who waits is told why. */
const SLOW = 1_500;
/** How long a change is tried before the person decides again. */
const PATIENCE = 30_000;
/** Members remember answers for ten minutes; after that a change sent again would be a new one. */
const REMEMBERED = 8 * 60_000;
const NOTICE_LIFE = 9_000;
const NOTICES_MAX = 4;
const DELIVERY_EVERY = 2_000;
/** The changes that can revoke access. */
const REACHES_NODES = /\/(nodes?|device|users?|policy|acl|service)(\/|\?|$)/;

/** Everything people change goes through here, once. */
class Changes {
  notices = $state<Notice[]>([]);
  slow = $state(0);
  #unanswered = new Map<string, { key: string; at: number }>();
  #count = 0;
  #followsDelivery = false;

  /** Why nothing can be changed now; empty: it can. */
  get barred(): string {
    return cluster.hasNoQuorum ? lang.t.verdict.noQuorum : '';
  }

  /**
   * Sends a change to whichever member answers. One that got no answer keeps its key: sent again, by hand or by the
   * client, it is the same change.
   */
  async send<T = unknown>(request: ApiRequest): Promise<T> {
    const identity = JSON.stringify([request.method, request.path, request.json, request.text]);
    const before = this.#unanswered.get(identity);
    const isRepeated = before !== undefined && Date.now() - before.at < REMEMBERED;
    const changeKey = isRepeated ? before.key : newChangeKey();
    let isSlow = false;
    const timer = setTimeout(() => {
      isSlow = true;
      this.slow += 1;
    }, SLOW);
    try {
      const response = await client.send<T>({ patience: PATIENCE, ...request, changeKey });
      this.#unanswered.delete(identity);
      cluster.changed();
      if (REACHES_NODES.test(request.path)) void this.#followDelivery();
      return response.data;
    } catch (error) {
      const problem = asProblem(error);
      // An earlier try had deleted it.
      if ((isRepeated || problem.tries > 1) && request.method === 'DELETE' && problem.status === 404) {
        this.#unanswered.delete(identity);
        return {} as T;
      }
      if (problem.kind === 'refused') this.#unanswered.delete(identity);
      else this.#unanswered.set(identity, { key: changeKey, at: before && isRepeated ? before.at : Date.now() });
      throw problem;
    } finally {
      clearTimeout(timer);
      if (isSlow) this.slow -= 1;
    }
  }

  /** Says what was done, with a way back where there is one. */
  tell(notice: Omit<Notice, 'id'>): void {
    const id = ++this.#count;
    this.notices = [...this.notices, { ...notice, id }].slice(-NOTICES_MAX);
    if (!notice.isProblem && !notice.details?.length) setTimeout(() => this.#fade(id), NOTICE_LIFE);
  }

  fail(error: unknown): void {
    const problem = asProblem(error);
    this.tell({ text: tellProblem(problem), details: [problem.next].filter(Boolean), isProblem: true });
  }

  dismiss(id: number): void {
    this.notices = this.notices.filter((notice) => notice.id !== id);
  }

  async undo(notice: Notice): Promise<void> {
    this.dismiss(notice.id);
    try {
      await notice.undo?.();
      this.tell({ text: lang.t.actions.undone });
    } catch (error) {
      this.fail(error);
    }
  }

  /** One notice counts down while machines wait on a member that has failed. */
  async #followDelivery(): Promise<void> {
    // Without the right to read the cluster there is no status.
    if (this.#followsDelivery || !cluster.status) return;
    this.#followsDelivery = true;
    let id = 0;
    for (;;) {
      const delivery = await client.get<Delivery>('/api/v1/cluster/delivery').catch(() => undefined);
      if (!delivery?.delayed) break;
      const { t } = lang;
      const when = delivery.withinSecs > 0 ? t.delivery.within(delivery.withinSecs) : t.delivery.overdue;
      const content = {
        text: t.delivery.delayed(delivery.delayed, delivery.online),
        details: [when, delivery.delayedNames.join(', ')],
      };
      if (id === 0) this.tell({ ...content, isProblem: true });
      id ||= this.#count;
      const shown = this.notices.find((notice) => notice.id === id);
      if (!shown) break;
      Object.assign(shown, content);
      await new Promise((resolve) => setTimeout(resolve, DELIVERY_EVERY));
    }
    this.dismiss(id);
    this.#followsDelivery = false;
  }

  /** Whoever is about to press a button in it keeps it. */
  #fade(id: number): void {
    const element = document.getElementById(`notice-${id}`);
    if (element?.matches(':hover, :focus-within')) setTimeout(() => this.#fade(id), 2_000);
    else this.dismiss(id);
  }
}

/** What a problem is, in the language of the page. */
export function tellProblem(problem: Problem): string {
  const { t } = lang;
  if (problem.kind === 'unreachable') return t.problem.unreachable;
  return t.codes[problem.code] ?? capital(problem.message || t.problem.unavailable);
}

export function capital(text: string): string {
  return text.charAt(0).toUpperCase() + text.slice(1);
}

export const changes = new Changes();
