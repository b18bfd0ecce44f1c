import { newChangeKey } from '../api/client';
import { asProblem } from '../api/problem';
import type { DrillStatus, TimedStatus } from '../api/types';
import { clock } from './clock.svelte';
import { cluster } from './cluster.svelte';
import { client } from './session.svelte';
import { remember, remembered } from './storage';

export type DrillKind = 'move' | 'crash' | 'cut';
/** Words of the timeline are keys of the catalogue, so that a record is read in either language. */
export type Mark = 'began' | 'broken' | 'leader' | 'noLeader' | 'recovered' | 'well' | 'missing' | 'aborted';

export interface DrillRecord {
  id: string;
  kind: DrillKind;
  at: string;
  writes: number;
  failed: number;
  /** The longest wait between two answered changes before the fault, and from then on; in milliseconds. */
  usualGap: number;
  gap: number;
  readGap: number;
  isDone: boolean;
  timeline: { at: number; mark: Mark; name?: string }[];
}

const BEFORE = 4_000;
const WELL_FOR = 3_000;
/** A fault begins a moment after it was asked for. */
const SETTLE = 1_000;
const MOST = 90_000;
/** A service starts a member again within seconds. */
const BACK = 20_000;
const EVERY = 50;
const CUT = 10_000;
const KEPT = 20;

/**
 * Breaks something on purpose while changes and readings go through this page's own way to the cluster, and measures
 * what waits. The changes are test writes, which are no part of the tailnet.
 */
class Drill {
  phase = $state<'idle' | 'before' | 'during' | 'after'>('idle');
  record = $state<DrillRecord | null>(null);
  records = $state.raw<DrillRecord[]>(kept());
  #stop = false;
  #begun = 0;
  /** When the last change was answered, and when the longest wait for one was over. */
  #written = 0;
  #gapEnd = 0;

  get isRunning(): boolean {
    return this.phase !== 'idle';
  }

  abort(): void {
    this.#stop = true;
  }

  async run(kind: DrillKind): Promise<void> {
    const at = new Date(clock.read()).toISOString();
    const id = `console-${at.slice(0, 19).replace(/\D/g, '')}`;
    const record: DrillRecord = {
      id,
      kind,
      at,
      writes: 0,
      failed: 0,
      usualGap: 0,
      gap: 0,
      readGap: 0,
      isDone: false,
      timeline: [],
    };
    this.record = record;
    this.#stop = false;
    this.#begun = performance.now();
    this.#written = 0;
    this.phase = 'before';
    this.#mark('began');
    const path = `/api/v1/cluster/drill/${id}`;
    let serial = 0;
    const write = () =>
      client.send({
        path: `${path}/writes`,
        method: 'POST',
        json: { serial: serial++ },
        changeKey: newChangeKey(),
        slowAfter: 500,
      });
    await write().catch((error: unknown) => {
      [this.phase, this.record] = ['idle', null];
      throw error;
    });
    const writing = this.#repeat((gap, isGood) => {
      const now = this.record!;
      if (isGood) now.writes += 1;
      else now.failed += 1;
      if (this.phase === 'before') {
        now.usualGap = Math.max(now.usualGap, gap);
      } else {
        if (gap > now.gap) [now.gap, this.#gapEnd] = [gap, this.#since()];
        if (isGood) this.#written = performance.now();
      }
    }, write);
    const reading = this.#repeat(
      (gap) => {
        if (this.phase !== 'before') this.record!.readGap = Math.max(this.record!.readGap, gap);
      },
      () => client.get(`${path}/writes`, { slowAfter: 500 }),
    );
    const end = this.#watchLeaders();
    try {
      await this.#wait(BEFORE);
      if (!this.#stop) {
        this.phase = 'during';
        this.#mark('broken');
        const brokenAt = performance.now();
        await this.#break(kind, id);
        this.phase = 'after';
        await this.#untilWell(brokenAt);
        if (this.#written > 0) this.#insert({ at: this.#gapEnd, mark: 'recovered' });
      }
      this.record.isDone = !this.#stop;
      if (this.#stop) this.#mark('aborted');
    } finally {
      this.phase = 'idle';
      end();
      await Promise.all([writing, reading]);
      await client
        .send({
          path: `${path}/result`,
          method: 'POST',
          json: { verdict: this.record.isDone ? 'FINISHED' : 'ABORTED' },
          changeKey: newChangeKey(),
        })
        .catch(() => undefined);
      this.records = [$state.snapshot(this.record), ...this.records].slice(0, KEPT);
      remember('drills', JSON.stringify(this.records));
    }
  }

  /** One after the other; tells how long it was since the last good answer. */
  async #repeat(tell: (gap: number, isGood: boolean) => void, ask: () => Promise<unknown>): Promise<void> {
    let last = performance.now();
    while (this.isRunning) {
      const isGood = await ask().then(
        () => true,
        () => false,
      );
      const now = performance.now();
      tell(Math.round(now - last), isGood);
      if (isGood) last = now;
      await new Promise((resolve) => setTimeout(resolve, EVERY));
    }
  }

  #watchLeaders(): () => void {
    let leader = cluster.status?.leader ?? null;
    return cluster.listen(['status'], () => {
      const next = cluster.status?.leader ?? null;
      if (next === leader) return;
      leader = next;
      if (next) this.#mark('leader', next);
      else this.#mark('noLeader');
    });
  }

  async #break(kind: DrillKind, id: string): Promise<void> {
    const status = cluster.status!;
    if (kind === 'move') {
      const to = status.members.find((member) => member.role === 'voter' && member.state === 'follower')?.name ?? '';
      await client.send({
        path: '/api/v1/cluster/transfer-leader',
        method: 'POST',
        json: { to },
        changeKey: newChangeKey(),
      });
      return;
    }
    const { clientUrl } = leaderOf(status)!;
    const path = '/api/v1/cluster/drill';
    await client.at(clientUrl, { path, method: 'POST', json: { id, forSecs: 45 } });
    const fault = kind === 'crash' ? { kind, forMs: 1_000 } : { kind, forMs: CUT };
    await client.at(clientUrl, { path: `${path}/${id}/faults`, method: 'POST', json: fault });
    if (kind !== 'cut') return;
    await this.#wait(CUT);
    // Ends the fault of an aborted drill, and lets the next one begin. Failing that, both end by themselves.
    await client.at(clientUrl, { path: `${path}/${id}`, method: 'DELETE' }).catch(() => undefined);
  }

  /** Changes go through again, and all members are there; or one of them does not come back by itself. */
  async #untilWell(brokenAt: number): Promise<void> {
    const until = performance.now() + MOST;
    let [recoveredAt, wellSince] = [0, 0];
    while (!this.#stop && performance.now() < until) {
      const now = performance.now();
      const { status } = cluster;
      if (this.#written > brokenAt + SETTLE) recoveredAt ||= now;
      wellSince = recoveredAt && cluster.isLive && status?.verdict === 'healthy' ? wellSince || now : 0;
      if (wellSince && now - wellSince > WELL_FOR) return this.#mark('well');
      if (recoveredAt && now - recoveredAt > BACK) {
        const missing = (status?.members ?? []).filter(({ state }) => state === 'unreachable').map(({ name }) => name);
        return this.#mark('missing', missing.join(', '));
      }
      await this.#wait(100);
    }
    this.#stop = true;
  }

  async #wait(milliseconds: number): Promise<void> {
    const until = performance.now() + milliseconds;
    while (!this.#stop && performance.now() < until) await new Promise((resolve) => setTimeout(resolve, 50));
  }

  #mark(mark: Mark, name?: string): void {
    this.#insert({ at: this.#since(), mark, ...(name ? { name } : {}) });
  }

  #insert(entry: DrillRecord['timeline'][number]): void {
    const timeline = [...this.record!.timeline, entry];
    this.record!.timeline = timeline.sort((one, other) => one.at - other.at);
  }

  #since(): number {
    return Math.round(performance.now() - this.#begun);
  }
}

export function leaderOf(status: TimedStatus) {
  return status.members.find(({ state }) => state === 'leader');
}

/** Whether the leader lets itself be broken from here: allowed, and if not, why. */
export async function lookAtLeader(status: TimedStatus): Promise<'allowed' | 'off' | 'not-from-here'> {
  const leader = leaderOf(status);
  if (!leader?.clientUrl) return 'not-from-here';
  try {
    const look = await client.at<DrillStatus>(leader.clientUrl, { path: '/api/v1/cluster/drill', patience: 3_000 });
    if (look.member !== leader.name) return 'not-from-here';
    return look.allowed ? 'allowed' : 'off';
  } catch (error) {
    return asProblem(error).kind === 'refused' ? 'off' : 'not-from-here';
  }
}

function kept(): DrillRecord[] {
  try {
    const records: unknown = JSON.parse(remembered('drills') ?? '[]');
    return Array.isArray(records) ? (records as DrillRecord[]) : [];
  } catch {
    return [];
  }
}

export const drill = new Drill();
