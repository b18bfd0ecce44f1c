import type { ClusterClient } from './client';
import { Problem } from './problem';
import { EventParser, type ServerEvent } from './sse';
import type { MemberUrl } from './types';

/** What the console wants to be told. */
const KINDS = 'change,presence,nodes,waiting,status';
/** The server says something at least so often. */
const ALIVE_SECS = 1;
/** Then silence means that the member, or the way to it, is dead. */
const SILENCE = 2_300;
/** A member has so long to begin; longer where no other one is faster. */
const BEGIN = 1_500;
const BEGIN_SLOW = 8_000;
/** With one name for all members, the browser needs time to give up on a silent address and to try the next. */
const BEGIN_ALONE = 60_000;
/** A stream that ends earlier counts as none, so that nobody is asked in a tight loop. */
const LASTED = 1_000;
const PAUSES = [50, 250, 500, 1_000, 2_000];

export interface StreamListener {
  event(event: ServerEvent): void;
  /** The stream stands, at this member. */
  opened(endpoint: MemberUrl): void;
  /** It broke, or the member has fallen silent; another one is being opened. */
  closed(isSilent: boolean): void;
  /** This session is not told what others do. */
  refused(): void;
}

/**
 * Follows what changes, at whichever member answers. Nothing is asked for that was missed in between: whoever listens
 * reads again what it shows when the stream stands again.
 */
export class EventStream {
  #stop: AbortController | undefined;

  constructor(
    private readonly client: ClusterClient,
    private readonly listener: StreamListener,
    private readonly fetcher: typeof fetch = (input, init) => fetch(input, init),
  ) {}

  get isRunning(): boolean {
    return this.#stop !== undefined;
  }

  start(): void {
    if (this.#stop) return;
    this.#stop = new AbortController();
    void this.#run(this.#stop.signal);
  }

  stop(): void {
    this.#stop?.abort();
    this.#stop = undefined;
  }

  async #run(stop: AbortSignal): Promise<void> {
    for (let failures = 0; !stop.aborted;) {
      const endpoint = this.client.order()[0]!;
      const token = this.client.token;
      const outcome = await this.#follow(endpoint, failures < this.client.endpoints.length, stop);
      if (stop.aborted) return;
      if (outcome === 'refused') {
        this.listener.refused();
        this.stop();
        return;
      }
      if (outcome === 'signed-out') {
        // The client knows whether other members take the session, and asks for a new one if none does.
        await this.client.get('/api/v1/health').catch(() => undefined);
        if (this.client.token === token) this.client.failed(endpoint);
      } else {
        this.client.failed(endpoint);
      }
      failures = outcome === 'broke' ? 0 : failures + 1;
      const round = Math.floor(failures / this.client.endpoints.length);
      if (failures > 0) await pause(PAUSES[Math.min(round, PAUSES.length - 1)]!, stop);
    }
  }

  async #follow(
    endpoint: MemberUrl,
    isFirstRound: boolean,
    stop: AbortSignal,
  ): Promise<'broke' | 'unreachable' | 'signed-out' | 'refused'> {
    const attempt = new AbortController();
    const cancel = () => attempt.abort();
    stop.addEventListener('abort', cancel);
    let watch = setTimeout(
      cancel,
      this.client.endpoints.length === 1 ? BEGIN_ALONE : isFirstRound ? BEGIN : BEGIN_SLOW,
    );
    const begun = Date.now();
    let isOpen = false;
    try {
      const query = new URLSearchParams({ kinds: KINDS, alive: String(ALIVE_SECS) });
      const response = await this.fetcher(`${endpoint.url}/api/v1/cluster/events?${query}`, {
        headers: { Authorization: `Bearer ${this.client.token}` },
        cache: 'no-store',
        signal: attempt.signal,
      });
      if (response.status === 401) return 'signed-out';
      if (response.status === 403) return 'refused';
      if (!response.ok || !response.body) throw Problem.of(response.status, await response.text());
      const reader = response.body.pipeThrough(new TextDecoderStream()).getReader();
      const parser = new EventParser();
      for (;;) {
        const { value, done } = await reader.read();
        if (done) break;
        clearTimeout(watch);
        watch = setTimeout(cancel, SILENCE);
        if (!isOpen) {
          isOpen = true;
          this.listener.opened(endpoint);
        }
        for (const event of parser.push(value)) this.listener.event(event);
      }
    } catch {
      // Whatever it was, another member is asked.
    } finally {
      clearTimeout(watch);
      stop.removeEventListener('abort', cancel);
      const isSilent = attempt.signal.aborted && !stop.aborted;
      attempt.abort();
      if (isOpen) this.listener.closed(isSilent);
    }
    return isOpen && Date.now() - begun > LASTED ? 'broke' : 'unreachable';
  }
}

function pause(milliseconds: number, signal: AbortSignal): Promise<void> {
  return new Promise((resolve) => {
    const end = () => {
      clearTimeout(timer);
      signal.removeEventListener('abort', end);
      resolve();
    };
    const timer = setTimeout(end, milliseconds);
    signal.addEventListener('abort', end);
  });
}
