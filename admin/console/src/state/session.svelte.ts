import { ClusterClient } from '../api/client';
import { Problem, asProblem } from '../api/problem';
import type { MemberUrl, Session } from '../api/types';
import { clock } from './clock.svelte';
import { Rights } from './rights';
import { remember, remembered } from './storage';

const PATH = '/api/v1/cluster/session';
const RENEW_CHECK = 60_000;
const SIGN_OUT = { path: PATH, method: 'DELETE', anonymous: true, patience: 3_000 } as const;

/** Who is signed in, at whichever member. */
class SessionState {
  readonly client = new ClusterClient();
  info = $state.raw<Session | null>(null);
  readonly may = $derived(new Rights(this.info));
  phase = $state<'starting' | 'out' | 'in'>('starting');
  /** It ended while somebody worked: the form lies over the page. */
  isOver = $state(false);
  /** Where the login provider is asked; empty: there is none. */
  provider = $state('');
  /** Why nobody could be asked whether somebody is signed in. */
  problem = $state.raw<Problem | null>(null);

  #rereading: Promise<unknown> | undefined;
  #waiting: (() => void)[] = [];
  /** Tells the other tabs the token of a new session, or an empty one after signing out. */
  readonly #tabs = new BroadcastChannel('hsraft.session');

  /** A token of this tab, or the cookie of an earlier one. */
  async start(): Promise<void> {
    this.client.signInAgain = () => this.#signInAgain();
    this.client.token = remembered('session', 'session') ?? '';
    this.client.learn(knownMembers(), location.origin);
    this.problem = null;
    this.#tabs.onmessage = ({ data }: MessageEvent<string>) => this.#hearTab(data);
    setInterval(() => void this.#renew(), RENEW_CHECK);
    if (remembered('signed-out')) await this.#dropCookie();
    try {
      const { data } = await this.client.send<Session>({ path: PATH, anonymous: true });
      this.#take(data);
      // The way through the login provider loses what stood behind `#`.
      const wanted = remembered('return', 'session');
      remember('return', '', 'session');
      if (wanted) location.hash = wanted;
    } catch (error) {
      const problem = asProblem(error);
      this.client.token = '';
      this.phase = 'out';
      if (problem.kind === 'signed-out') this.provider = problem.providerUrl;
      else this.problem = problem;
    }
  }

  /** Exchanges an API key for a session that all members take. */
  async signIn(key: string): Promise<void> {
    const headers = { Authorization: `Bearer ${key.trim()}` };
    const { data } = await this.client.send<Session>({
      path: PATH,
      method: 'POST',
      json: {},
      headers,
      anonymous: true,
    });
    this.#take(data);
  }

  async acceptInvitation(token: string, nonce: string): Promise<void> {
    const request = { method: 'POST', json: { token, nonce }, anonymous: true } as const;
    this.#take(await this.client.get<Session>(`${PATH}/invitation`, request));
  }

  /** A session that acts for a user follows the role of that user. */
  async rereadRights(): Promise<void> {
    if (!this.info?.user || this.isOver) return;
    const asked = this.client.get<Session>(PATH, { anonymous: true, patience: 3_000 }).catch(() => null);
    this.#rereading = asked;
    const fresh = await asked;
    // The cookie may be that of another session.
    if (fresh?.keyPrefix === this.info.keyPrefix) this.info = { ...this.info, rights: fresh.rights };
  }

  async signOut(): Promise<void> {
    // Its answer would set the cookie again.
    await this.#rereading;
    if (!(await this.#dropCookie())) await this.client.send(SIGN_OUT).catch(() => undefined);
    this.#tabs.postMessage('');
    remember('session', '', 'session');
    location.reload();
  }

  /** Before the browser follows the link to the login provider. */
  leaveForProvider(): void {
    remember('signed-out', '');
    if (!this.isOver) remember('return', location.hash, 'session');
  }

  /** Where clients and programs reach the cluster. */
  get serverUrl(): string {
    return this.info?.serverUrl || location.origin;
  }

  /** Only the page's own address can take the cookie back. If that is down, the next start tries again. */
  async #dropCookie(): Promise<boolean> {
    const isDone = await this.client.at('', SIGN_OUT).then(
      () => true,
      () => false,
    );
    remember('signed-out', isDone ? '' : 'yes');
    return isDone;
  }

  #hearTab(token: string): void {
    if (token === '') {
      remember('session', '', 'session');
      this.client.token = '';
      this.isOver = this.phase === 'in';
    } else if (this.isOver || this.phase === 'out') {
      this.signIn(token).catch(() => undefined);
    }
  }

  #take(session: Session): void {
    this.info = session;
    this.phase = 'in';
    this.isOver = false;
    this.problem = null;
    this.client.token = session.token;
    clock.set(session.now);
    remember('session', session.token, 'session');
    remember('members', JSON.stringify(session.members));
    this.client.learn(session.members, location.origin);
    this.provider = session.providerUrl ?? '';
    remember('signed-out', '');
    this.#tabs.postMessage(session.token);
    for (const resume of this.#waiting.splice(0)) resume();
  }

  #signInAgain(): Promise<void> {
    this.isOver = true;
    return new Promise((resolve) => this.#waiting.push(resolve));
  }

  /** In good time, so that nobody who works is asked for a key. */
  async #renew(): Promise<void> {
    if (!this.info || this.isOver) return;
    const left = Date.parse(this.info.expiresAt) - clock.read();
    if (left > 3_600_000) return;
    const renewed = await this.client.get<Session>(PATH, { anonymous: true }).catch(() => null);
    if (renewed) this.#take(renewed);
  }
}

function knownMembers(): MemberUrl[] {
  try {
    const members: unknown = JSON.parse(remembered('members') ?? '[]');
    const isMember = (one: unknown): one is MemberUrl =>
      typeof one === 'object' && one !== null && 'url' in one && typeof one.url === 'string' && 'name' in one;
    return Array.isArray(members) ? members.filter(isMember) : [];
  } catch {
    return [];
  }
}

export const session = new SessionState();
export const client = session.client;
