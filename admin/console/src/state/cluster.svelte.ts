import type { ServerEvent } from '../api/sse';
import { EventStream } from '../api/stream';
import type { AuditRecord, MemberUrl, NodeIds, PresenceEvent, StatusEvent, TimedStatus, Waiting } from '../api/types';
import { clock } from './clock.svelte';
import { client, session } from './session.svelte';

/** What may have changed: the log's names of objects, `presence`, `waiting`, `status`. */
export type Topic = string;

/** Only the event stream reports relays; a status that was polled has none. */
type Status = TimedStatus & Partial<Pick<StatusEvent, 'relays'>>;

interface Listener {
  topics: ReadonlySet<Topic>;
  call: (news: News) => void;
}

export interface News {
  topic: Topic;
  /** Of single machines: which; otherwise anything may have changed. */
  ids?: ReadonlySet<string>;
  presence?: { id: string } & Pick<PresenceEvent, 'online' | 'lastSeen'>;
}

/** Without a majority for so long it is worth a banner; a new leader takes less than a second. */
const GRACE = 3_000;
/** With one address there is no other member to wait for. */
const GRACE_ALONE = 1_500;
/** So long after another member has answered, it has noticed the silence too, if it is not just the way from this browser. */
const SILENT_SHOWN = 5_000;
/** Hidden tabs close their stream: browsers keep only six connections to a host. */
const HIDDEN = 20_000;
const ASK_HIDDEN = 60_000;
const ASK_OWN = 15_000;

/** How the cluster is, live. */
class ClusterState {
  status = $state.raw<Status | null>(null);
  waiting = $state.raw<Waiting>({ logins: 0, nodes: 0, sshChecks: 0 });
  isLive = $state(false);
  /** Since when it is not. */
  notLiveSince = $state(Date.now());
  /** The last moment at which a majority stood behind what is shown. */
  currentAt = $state(0);
  /** No majority, and not just for the moment a new leader takes. */
  hasNoQuorum = $state(false);
  /** Nobody answers, and not just for the moment it takes to ask another member. */
  isUnreachable = $state(false);
  /** Another member took over; said once. */
  switchedTo = $state('');
  /** The member that has just stopped answering this page. */
  silent = $state('');

  #listeners = new Set<Listener>();
  #stream: EventStream;
  #quorumTimer: ReturnType<typeof setTimeout> | undefined;
  #liveTimer: ReturnType<typeof setTimeout> | undefined;
  #silentTimer: ReturnType<typeof setTimeout> | undefined;
  #poll: ReturnType<typeof setInterval> | undefined;
  #hiding: ReturnType<typeof setTimeout> | undefined;
  #lastMember = '';

  constructor() {
    this.#stream = new EventStream(client, {
      event: (event) => this.#hear(event),
      opened: (endpoint) => this.#opened(endpoint),
      closed: (isSilent) => this.#closed(isSilent),
      refused: () => this.#pollEvery(ASK_OWN),
    });
  }

  start(): void {
    document.addEventListener('visibilitychange', () => this.#showOrHide());
    window.addEventListener('online', () => {
      if (!this.isLive && this.#stream.isRunning) {
        this.#stream.stop();
        this.#stream.start();
      }
    });
  }

  /** Opens the stream, or asks from time to time where the session gets none. Again whenever that right changes. */
  follow(): void {
    clearInterval(this.#poll);
    this.#poll = undefined;
    if (session.may.read('cluster')) {
      this.notLiveSince = clock.read();
      this.#stream.start();
      this.#expectLife();
    } else {
      this.#stream.stop();
      this.status = null;
      this.hasNoQuorum = this.isUnreachable = false;
      this.#pollEvery(ASK_OWN);
    }
  }

  /** This page has changed something. Without a stream nothing else would say so. */
  changed(): void {
    if (!session.may.read('cluster')) this.#tellAll();
  }

  get waitingCount(): number {
    return this.waiting.logins + this.waiting.nodes + this.waiting.sshChecks;
  }

  /** Tells when one of these may have changed; the result ends it. */
  listen(topics: Topic[], call: (news: News) => void): () => void {
    const listener = { topics: new Set(topics), call };
    this.#listeners.add(listener);
    return () => this.#listeners.delete(listener);
  }

  #tell(news: News): void {
    for (const { topics, call } of this.#listeners) if (topics.has(news.topic)) call(news);
  }

  /** Something was missed, perhaps: everybody reads again. */
  #tellAll(): void {
    for (const { topics, call } of this.#listeners) {
      const [topic] = topics;
      if (topic) call({ topic });
    }
  }

  #hear(event: ServerEvent): void {
    const data: unknown = JSON.parse(event.data);
    switch (event.kind) {
      case 'status':
        return this.#take(data as StatusEvent);
      case 'waiting':
        this.waiting = data as Waiting;
        return this.#tell({ topic: 'waiting' });
      case 'presence': {
        const { node, online, lastSeen } = data as PresenceEvent;
        return this.#tell({ topic: 'presence', presence: { id: node, online, lastSeen } });
      }
      case 'nodes':
        return this.#tell({ topic: 'node', ids: new Set((data as NodeIds).nodes) });
      case 'services':
        return this.#tell({ topic: 'service' });
      case 'change': {
        const byObject = new Map<string, Set<string>>();
        for (const { object, id } of (data as AuditRecord).changes) {
          byObject.set(object, (byObject.get(object) ?? new Set()).add(id));
        }
        // A record names only so many objects.
        const isWhole = !(data as AuditRecord).left_out;
        for (const [topic, ids] of byObject) this.#tell(isWhole ? { topic, ids } : { topic });
        if (!isWhole || byObject.get('user')?.has(session.info?.user?.id ?? '')) void session.rereadRights();
        return this.#tell({ topic: 'log' });
      }
    }
  }

  #take(status: Status): void {
    clock.set(status.now);
    if (status.verdict === 'no_quorum') {
      this.#quorumTimer ??= setTimeout(() => (this.hasNoQuorum = true), GRACE);
    } else {
      clearTimeout(this.#quorumTimer);
      this.#quorumTimer = undefined;
      if (this.hasNoQuorum) this.#tellAll();
      this.hasNoQuorum = false;
      this.currentAt = clock.read();
    }
    this.status = status;
    if (this.#lastMember && this.#lastMember !== status.me) this.switchedTo = status.me;
    this.#lastMember = status.me;
    if (this.silent === status.me) this.silent = '';
    else if (this.silent) this.#silentTimer ??= setTimeout(() => (this.silent = ''), SILENT_SHOWN);
    const members = status.members.map(({ name, clientUrl }) => ({ name, url: clientUrl }));
    client.learn(members, location.origin);
    this.#tell({ topic: 'status' });
  }

  #opened(_: MemberUrl): void {
    this.isLive = true;
    clearTimeout(this.#liveTimer);
    this.isUnreachable = false;
    void session.rereadRights();
    this.#tellAll();
  }

  #closed(isSilent: boolean): void {
    if (isSilent) {
      this.silent = this.#lastMember;
      clearTimeout(this.#silentTimer);
      this.#silentTimer = undefined;
    }
    this.isLive = false;
    this.notLiveSince = clock.read();
    this.#expectLife();
  }

  /** A stream that does not stand is no news while members answer other questions. */
  #expectLife(): void {
    clearTimeout(this.#liveTimer);
    const grace = client.endpoints.length > 1 ? GRACE : GRACE_ALONE;
    this.#liveTimer = setTimeout(() => {
      if (this.isLive || !this.#stream.isRunning) return;
      this.isUnreachable = Date.now() - client.answeredAt > grace;
      this.#expectLife();
    }, grace);
  }

  #showOrHide(): void {
    clearTimeout(this.#hiding);
    if (document.hidden) {
      this.#hiding = setTimeout(() => {
        if (this.#poll) return;
        this.#stream.stop();
        this.#pollEvery(ASK_HIDDEN);
      }, HIDDEN);
    } else if (this.#poll && session.may.read('cluster')) {
      clearInterval(this.#poll);
      this.#poll = undefined;
      this.notLiveSince = clock.read();
      this.#stream.start();
    }
  }

  #pollEvery(milliseconds: number): void {
    clearInterval(this.#poll);
    this.isLive = false;
    this.#poll = setInterval(() => void this.#ask(), milliseconds);
    void this.#ask();
  }

  async #ask(): Promise<void> {
    await session.rereadRights();
    if (!session.may.read('cluster')) {
      if (!document.hidden) this.#tellAll();
      return;
    }
    const status = await client.get<TimedStatus>('/api/v1/cluster/status').catch(() => null);
    if (status) this.#take(status);
  }
}

export const cluster = new ClusterState();
