/** A lab cluster of the program `HSRAFT_BIN`, on ports that are free, with its mock login provider on request. */
import { execFile, execFileSync, spawn, type ChildProcess } from 'node:child_process';
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { createServer } from 'node:net';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import { promisify } from 'node:util';
import { vi } from 'vitest';
import { ClusterClient, newChangeKey } from '../../src/api/client';
import type { OneNode, TimedStatus } from '../../src/api/types';

const build = (): string => execFileSync('../../deploy/build/program.sh', ['hsraft'], { encoding: 'utf8' }).trim();
const PROGRAM = resolve(process.env['HSRAFT_BIN'] ?? build());
/** Below the ports that the system gives to outgoing connections. */
const FIRST_PORT = 18_000;
const PORTS = 30;
/** Only a failure takes so long, also on a loaded machine. */
export const PATIENCE = Number(process.env['CONSOLE_PATIENCE_MS'] ?? 60_000);

export const eventually = <T>(check: () => T | Promise<T>) => vi.waitFor(check, { timeout: PATIENCE, interval: 100 });

export class Lab {
  key = '';
  readonly names: string[];
  readonly #dir = mkdtempSync(join(tmpdir(), 'console-'));
  readonly #client = new ClusterClient();
  readonly #killed = new Set<string>();
  readonly #cut = new Set<string>();
  #port = 0;
  #provider: ChildProcess | undefined;

  constructor(members: number) {
    this.names = Array.from({ length: members }, (_, index) => `hs${index + 1}`);
  }

  async up(): Promise<void> {
    this.#port = await freePorts();
    const printed = await this.#lab('up', '--members', String(this.names.length), '--base-port', String(this.#port));
    this.key = this.#client.token = /hskey-api-\S+/.exec(printed)![0];
    this.#client.learn(
      this.names.map((name) => ({ name, url: this.url(name) })),
      '',
    );
  }

  async down(): Promise<void> {
    this.#provider?.kill();
    await this.#lab('down');
    rmSync(this.#dir, { recursive: true, force: true });
  }

  url(member = 'hs1'): string {
    return `http://127.0.0.1:${this.#port + 10 * this.names.indexOf(member)}`;
  }

  /** Asks whichever member answers; with `json` it is a change. */
  api<T>(path: string, json?: unknown, method: 'POST' | 'PUT' | 'PATCH' = 'POST'): Promise<T> {
    const change = json === undefined ? {} : { method, json, changeKey: newChangeKey() };
    return this.#client.get<T>(path, { patience: PATIENCE, slowAfter: 10_000, ...change });
  }

  /** A machine asks to log in; the id of its login. */
  async knock(user: string, name: string, routes: string[] = []): Promise<string> {
    const key = `hskey-authreq-${newChangeKey().slice(0, 24)}`;
    await this.api('/api/v1/debug/node', { user, key, name, routes });
    return key;
  }

  /** A machine without a client; its id. */
  async addMachine(user: string, name: string, routes: string[] = []): Promise<string> {
    const authId = await this.knock(user, name, routes);
    return (await this.api<OneNode>('/api/v1/auth/register', { user, authId })).node.id;
  }

  /** Runs a line that the console shows. */
  async shell(line: string): Promise<string> {
    const env = { ...process.env, API_KEY: this.key, PROGRAM, SOCKET: join(this.#dir, 'hs1', 'hsraft.sock') };
    const script = `hsraft() { "$PROGRAM" --socket "$SOCKET" "$@"; }\n${line}`;
    return (await promisify(execFile)('sh', ['-ec', script], { env })).stdout;
  }

  signal(member: string, signal: 'SIGKILL' | 'SIGSTOP' | 'SIGCONT'): void {
    process.kill(Number(readFileSync(join(this.#dir, member, 'hsraft.pid'), 'utf8')), signal);
    if (signal === 'SIGKILL') this.#killed.add(member);
  }

  /** Cuts a member off from these others, or from all, for a minute at most. */
  async cut(member: string, others: string[] = []): Promise<void> {
    this.#cut.add(member);
    await this.#drill(member, 'POST', '', { id: 'walk', forSecs: 60 });
    await this.#drill(member, 'POST', '/walk/faults', { kind: 'cut', forMs: 60_000, members: others });
  }

  /** Starts the killed members, repairs what was cut, and waits until each finds the cluster healthy; its leader. */
  async heal(): Promise<string> {
    await Promise.all([...this.#cut].map((member) => this.#drill(member, 'DELETE', '')));
    this.#cut.clear();
    // Otherwise the third kill of a member is the finding that it keeps crashing.
    for (const member of this.#killed) rmSync(join(this.#dir, member, 'data', 'ready.probe'), { force: true });
    await Promise.all([...this.#killed].map((member) => this.#lab('start', member)));
    this.#killed.clear();
    return eventually(async () => {
      // A member that has just started finds the cluster healthy up to a second later than the others do.
      const leaders = new Set(await Promise.all(this.names.map((name) => this.#leaderIfHealthy(name))));
      if (leaders.size > 1) throw new Error(`the members name different leaders: ${[...leaders].join(', ')}`);
      return [...leaders][0]!;
    });
  }

  /** Starts a login provider at which these people sign in, one after the other; its issuer. */
  async startProvider(people: object[]): Promise<string> {
    const port = this.#port + 9;
    const env = {
      MOCKOIDC_ADDR: '127.0.0.1',
      MOCKOIDC_PORT: String(port),
      MOCKOIDC_CLIENT_ID: 'hsraft',
      MOCKOIDC_CLIENT_SECRET: 'secret',
      MOCKOIDC_USERS: JSON.stringify(people),
    };
    this.#provider = spawn(PROGRAM, ['mockoidc'], { env, stdio: 'ignore' });
    const issuer = `http://127.0.0.1:${port}/oidc`;
    await eventually(() => fetch(issuer));
    return issuer;
  }

  /** Restarts the members with such a provider in their files. */
  async addProvider(people: object[], roles: object): Promise<void> {
    const issuer = await this.startProvider(people);
    const oidc = JSON.stringify({
      issuer,
      client_id: 'hsraft',
      client_secret: 'secret',
      console: roles,
      offboarding: { enabled: true },
    });
    await this.configure((text) => `${text}\noidc: ${oidc}\n`);
  }

  /** A path that is deleted with the lab. */
  path(name: string): string {
    return join(this.#dir, name);
  }

  /** Edits the configuration file of each member and restarts it. */
  async configure(edit: (text: string) => string): Promise<void> {
    for (const name of this.names) {
      const file = join(this.#dir, name, 'config.yaml');
      writeFileSync(file, edit(readFileSync(file, 'utf8')));
      await this.#lab('kill', name);
      this.#killed.add(name);
      await this.heal();
    }
  }

  async #leaderIfHealthy(member: string): Promise<string> {
    const answer = await this.#client.at<TimedStatus>(this.url(member), { path: '/api/v1/cluster/status' });
    const { verdict, leader, reasons, links } = answer;
    if (verdict !== 'healthy' || !leader) throw new Error(`${member}: ${verdict}: ${reasons.join('; ')}`);
    if (links.some(({ state }) => state !== 'up')) throw new Error(`${member}: ${JSON.stringify(links)}`);
    return leader;
  }

  async #drill(member: string, method: 'POST' | 'DELETE', path: string, json?: object): Promise<void> {
    await this.#client.at(this.url(member), { path: `/api/v1/cluster/drill${path}`, method, json, patience: PATIENCE });
  }

  async #lab(...words: string[]): Promise<string> {
    return (await promisify(execFile)(PROGRAM, ['lab', ...words, '--dir', this.#dir])).stdout;
  }
}

async function freePorts(): Promise<number> {
  const isFree = (port: number) =>
    new Promise<boolean>((done) => {
      const server = createServer().once('error', () => done(false));
      server.listen(port, '127.0.0.1', () => server.close(() => done(true)));
    });
  for (let tries = 0; tries < 100; tries++) {
    const first = FIRST_PORT + PORTS * Math.floor(Math.random() * 30);
    const free = await Promise.all(Array.from({ length: PORTS }, (_, index) => isFree(first + index)));
    if (free.every(Boolean)) return first;
  }
  throw new Error(`no ${PORTS} free ports in a row from ${FIRST_PORT}`);
}
