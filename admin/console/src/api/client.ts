import { Problem, isAgain } from './problem';
import type { MemberUrl } from './types';

export interface ApiRequest {
  path: string;
  method?: 'GET' | 'POST' | 'PUT' | 'PATCH' | 'DELETE';
  json?: unknown;
  text?: string;
  headers?: Record<string, string>;
  /** The same for every try of one change: members apply it once. */
  changeKey?: string;
  /** How long members are tried, in milliseconds. */
  patience?: number;
  /** After so long without an answer another member is asked, too. */
  slowAfter?: number;
  /** Nobody needs to be signed in; 401 is an answer like others. */
  anonymous?: boolean;
  signal?: AbortSignal;
}

export interface ApiResponse<T> {
  data: T;
  headers: Headers;
  endpoint: MemberUrl;
  /** More than one: an earlier try may have been applied without an answer. */
  tries: number;
}

const PATIENCE = 20_000;
const SLOW_READ = 1_500;
const SLOW_CHANGE = 3_000;
/** A member that failed is asked last for so long. */
const AVOID = 5_000;
/** Between two rounds through all members. */
const PAUSES = [100, 250, 500, 1_000];

type Outcome =
  | { kind: 'answer'; response: ApiResponse<unknown> }
  | { kind: 'no'; problem: Problem; endpoint: MemberUrl }
  | { kind: 'again'; problem: Problem; endpoint: MemberUrl };

/**
 * Asks the cluster, whichever member answers.
 *
 * The member that answered last is asked first. When it fails the next one is asked at once, when it is slow the next
 * one is asked as well, and the first answer counts. Changes carry a key, so that a second member that gets the same
 * change does not make it again.
 */
export class ClusterClient {
  /** An empty URL stands for the address that the page came from. */
  endpoints: MemberUrl[];
  token = '';
  /** Opens the sign-in form and resolves when somebody signed in; then the request goes on. */
  signInAgain: ((refusedToken: string) => Promise<void>) | undefined;
  /** Another member answers now. */
  onSwitch: (endpoint: MemberUrl) => void = () => {};

  /** When a member last answered anything. */
  answeredAt = 0;

  #current: MemberUrl;
  #failedAt = new Map<string, number>();
  readonly #fetch: typeof fetch;

  constructor(fetcher: typeof fetch = (input, init) => fetch(input, init)) {
    this.#fetch = fetcher;
    this.#current = { name: '', url: '' };
    this.endpoints = [this.#current];
  }

  get current(): MemberUrl {
    return this.#current;
  }

  /**
   * Learns where members answer. The page's own origin stays first in the list: behind it may be a name or a proxy that
   * leads to any of them.
   */
  learn(members: MemberUrl[], pageOrigin: string): void {
    const isSecure = pageOrigin.startsWith('https:');
    const known = new Map<string, MemberUrl>([['', { name: '', url: '' }]]);
    for (const member of members) {
      const url = originOf(member.url);
      // Browsers let no secure page ask an insecure address.
      if (!url || (isSecure && !url.startsWith('https:'))) continue;
      if (url === pageOrigin) known.set('', { name: member.name, url: '' });
      else known.set(url, { name: member.name, url });
    }
    this.endpoints = [...known.values()];
    this.#current = known.get(this.#current.url) ?? this.endpoints[0]!;
  }

  /** Said by the event stream, which notices first. */
  failed(endpoint: MemberUrl): void {
    this.#failedAt.set(endpoint.url, Date.now());
    const next = this.order()[0]!;
    if (endpoint.url === this.#current.url && next.url !== endpoint.url) this.#use(next);
  }

  /** Whom to ask in which order. */
  order(): MemberUrl[] {
    const isAvoided = (endpoint: MemberUrl) => Date.now() - (this.#failedAt.get(endpoint.url) ?? -Infinity) < AVOID;
    const others = this.endpoints.filter((endpoint) => endpoint.url !== this.#current.url);
    const all = [this.#current, ...others];
    return [...all.filter((endpoint) => !isAvoided(endpoint)), ...all.filter(isAvoided)];
  }

  async send<T>(request: ApiRequest): Promise<ApiResponse<T>> {
    for (;;) {
      const token = this.token;
      try {
        return (await this.#tryMembers(request)) as ApiResponse<T>;
      } catch (error) {
        const isOver = error instanceof Problem && error.kind === 'signed-out';
        if (!isOver || request.anonymous || !this.signInAgain) throw error;
        if (this.token === token) await this.signInAgain(token);
      }
    }
  }

  async get<T>(path: string, more: Partial<ApiRequest> = {}): Promise<T> {
    return (await this.send<T>({ path, ...more })).data;
  }

  /** Asks this very member, once: what it does is about itself. */
  async at<T>(url: string, request: ApiRequest): Promise<T> {
    const origin = originOf(url);
    const endpoint = this.endpoints.find((one) => one.url === origin) ?? this.endpoints[0]!;
    const stop = new AbortController();
    const timer = new Timer(request.patience ?? PATIENCE);
    void timer.done.then(() => stop.abort());
    const outcome = await this.#try(request, endpoint, 1, stop.signal);
    timer.clear();
    if (outcome.kind !== 'answer') throw outcome.problem;
    return outcome.response.data as T;
  }

  async #tryMembers(request: ApiRequest): Promise<ApiResponse<unknown>> {
    const deadline = Date.now() + (request.patience ?? PATIENCE);
    const slowAfter = request.slowAfter ?? (request.changeKey ? SLOW_CHANGE : SLOW_READ);
    const stop = new AbortController();
    const cancel = () => stop.abort();
    request.signal?.addEventListener('abort', cancel);
    const running = new Set<Promise<Outcome>>();
    let problem = new Problem('unreachable', { message: '' });
    let order = this.order();
    let [next, tries, round] = [0, 0, 0];
    let isSignedOut = false;
    try {
      for (;;) {
        request.signal?.throwIfAborted();
        if (next < order.length) {
          const attempt: Promise<Outcome> = this.#try(request, order[next]!, ++tries, stop.signal);
          void attempt.then(() => running.delete(attempt));
          running.add(attempt);
          next += 1;
        }
        const left = deadline - Date.now();
        const timer = new Timer(next < order.length ? Math.min(slowAfter, left) : left);
        const outcome = await Promise.race([...running, timer.done]).finally(() => timer.clear());
        if (outcome === undefined) {
          if (Date.now() >= deadline) throw problem;
          continue;
        }
        if (outcome.kind === 'answer') {
          this.#failedAt.delete(outcome.response.endpoint.url);
          this.#use(outcome.response.endpoint);
          return outcome.response;
        }
        if (outcome.kind === 'no') {
          this.#use(outcome.endpoint);
          outcome.problem.tries = tries;
          throw outcome.problem;
        }
        // What a member says is worth more than the silence of another.
        if (outcome.problem.kind !== 'unreachable' || problem.kind === 'unreachable') problem = outcome.problem;
        isSignedOut ||= outcome.problem.kind === 'signed-out';
        if (outcome.problem.kind === 'unreachable') this.#failedAt.set(outcome.endpoint.url, Date.now());
        if (running.size > 0 || next < order.length) continue;
        // All were asked, because a member that lags behind may not know the key of the session yet.
        if (isSignedOut) throw new Problem('signed-out', { message: problem.message }, 401);
        const pause = PAUSES[Math.min(round++, PAUSES.length - 1)]!;
        if (Date.now() + pause >= deadline) throw problem;
        await new Timer(pause).done;
        order = this.order();
        next = 0;
      }
    } finally {
      request.signal?.removeEventListener('abort', cancel);
      stop.abort();
    }
  }

  async #try(request: ApiRequest, endpoint: MemberUrl, tries: number, signal: AbortSignal): Promise<Outcome> {
    try {
      const response = await this.#fetch(endpoint.url + request.path, this.#init(request, signal));
      const text = await response.text();
      this.answeredAt = Date.now();
      if (response.ok) {
        const data: unknown = text === '' ? {} : isJson(response) ? JSON.parse(text) : text;
        return { kind: 'answer', response: { data, headers: response.headers, endpoint, tries } };
      }
      const problem = Problem.of(response.status, text);
      const isWorthAnother = isAgain(response.status) || (response.status === 401 && !request.anonymous);
      return { kind: isWorthAnother ? 'again' : 'no', problem, endpoint };
    } catch (error) {
      const message = error instanceof Error ? error.message : String(error);
      return { kind: 'again', problem: new Problem('unreachable', { message }), endpoint };
    }
  }

  #init(request: ApiRequest, signal: AbortSignal): RequestInit {
    const headers: Record<string, string> = { ...request.headers };
    if (this.token && !headers['Authorization']) headers['Authorization'] = `Bearer ${this.token}`;
    if (request.changeKey) headers['Idempotency-Key'] = request.changeKey;
    if (request.json !== undefined) headers['Content-Type'] = 'application/json';
    const body = request.json !== undefined ? JSON.stringify(request.json) : request.text;
    return {
      method: request.method ?? 'GET',
      headers,
      signal,
      cache: 'no-store',
      credentials: 'same-origin',
      redirect: 'error',
      ...(body === undefined ? {} : { body }),
    };
  }

  #use(endpoint: MemberUrl): void {
    if (endpoint.url === this.#current.url) return;
    this.#current = endpoint;
    this.onSwitch(endpoint);
  }
}

/** A key nobody else has, also where the page came by plain HTTP and `crypto.randomUUID` is missing. */
export function newChangeKey(): string {
  const bytes = crypto.getRandomValues(new Uint8Array(16));
  return Array.from(bytes, (byte) => byte.toString(16).padStart(2, '0')).join('');
}

function originOf(url: string): string {
  try {
    const { protocol, origin } = new URL(url);
    return protocol === 'https:' || protocol === 'http:' ? origin : '';
  } catch {
    return '';
  }
}

function isJson(response: Response): boolean {
  // Not `application/hujson`, which is text with comments.
  return /[/+]json\b/.test(response.headers.get('content-type') ?? '');
}

class Timer {
  readonly done: Promise<undefined>;
  #id: ReturnType<typeof setTimeout> | undefined;

  constructor(milliseconds: number) {
    this.done = new Promise((resolve) => {
      this.#id = setTimeout(() => resolve(undefined), Math.max(0, milliseconds));
    });
  }

  clear(): void {
    clearTimeout(this.#id);
  }
}
