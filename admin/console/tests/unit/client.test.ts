import { afterEach, beforeEach, describe, expect, test, vi } from 'vitest';
import { ClusterClient, newChangeKey } from '../../src/api/client';
import { Problem } from '../../src/api/problem';

const ORIGIN = 'https://hs1.example.com';
const members = [1, 2, 3].map((number) => ({ name: `hs${number}`, url: `https://hs${number}.example.com` }));

interface Call {
  member: string;
  path: string;
  key: string | undefined;
  token: string | undefined;
}

type Behaviour = 'ok' | 'down' | 'hangs' | 'no quorum' | 'unauthorized' | 'refuses' | 'applies, then breaks';

/** Three members that behave as told, and what they applied. */
function clusterOf(behaviours: Record<string, Behaviour>) {
  const calls: Call[] = [];
  const applied = new Set<string>();
  const fetcher: typeof fetch = (input, init) => {
    const url = new URL(input as string, ORIGIN);
    const headers = new Headers(init?.headers);
    const member = url.hostname.split('.')[0]!;
    const key = headers.get('Idempotency-Key') ?? undefined;
    calls.push({ member, path: url.pathname, key, token: headers.get('Authorization') ?? undefined });
    const json = (status: number, body: unknown) =>
      Promise.resolve(new Response(JSON.stringify(body), { status, headers: { 'content-type': 'application/json' } }));
    switch (behaviours[member]) {
      case 'down':
        return Promise.reject(new TypeError('Failed to fetch'));
      case 'hangs':
        return new Promise((_, reject) => {
          init?.signal?.addEventListener('abort', () => reject(new DOMException('aborted', 'AbortError')));
        });
      case 'no quorum':
        return json(503, { message: 'no quorum', hsr: 'HSR-2001', why: 'too few', next: 'start them' });
      case 'unauthorized':
        return Promise.resolve(new Response('Unauthorized', { status: 401 }));
      case 'refuses':
        return json(409, { message: 'the name is taken', hsr: 'HSR-1002', why: '', next: 'choose another' });
      case 'applies, then breaks':
        applied.add(key!);
        return Promise.reject(new TypeError('connection reset'));
      default:
        if (key) applied.add(key);
        return json(200, { member });
    }
  };
  const client = new ClusterClient(fetcher);
  client.learn(members, ORIGIN);
  client.token = 'session';
  return { client, calls, applied, behaviours };
}

beforeEach(() => vi.useFakeTimers());
afterEach(() => vi.useRealTimers());

describe('whom it asks', () => {
  test('members are learnt; the page’s own origin is one of them', () => {
    const { client } = clusterOf({});
    expect(client.endpoints).toEqual([{ name: 'hs1', url: '' }, members[1], members[2]]);
    client.learn(
      [
        { name: 'a', url: 'http://insecure.example.com' },
        { name: 'b', url: 'javascript:alert(1)' },
        { name: 'c', url: '' },
      ],
      ORIGIN,
    );
    expect(client.endpoints).toEqual([{ name: '', url: '' }]);
  });

  test('a member that is down costs one try, and is left alone for a while', async () => {
    const { client, calls, behaviours } = clusterOf({ hs1: 'down' });
    const switched = vi.fn();
    client.onSwitch = switched;
    expect(await client.get('/api/v1/user')).toEqual({ member: 'hs2' });
    expect(switched).toHaveBeenCalledExactlyOnceWith(members[1]);
    await client.get('/api/v1/user');
    expect(calls.map(({ member }) => member)).toEqual(['hs1', 'hs2', 'hs2']);
    // The second dies, too; the first was avoided and is back.
    behaviours['hs2'] = 'down';
    behaviours['hs1'] = 'ok';
    expect(await client.get('/api/v1/user')).toEqual({ member: 'hs3' });
  });

  test('a slow member is not waited for', async () => {
    const { client, calls } = clusterOf({ hs1: 'hangs' });
    const answer = client.get('/api/v1/user');
    await vi.advanceTimersByTimeAsync(1_499);
    expect(calls).toHaveLength(1);
    await vi.advanceTimersByTimeAsync(1);
    expect(await answer).toEqual({ member: 'hs2' });
  });

  test('nobody there: it says so when patience ends, not before', async () => {
    const { client, calls } = clusterOf({ hs1: 'down', hs2: 'down', hs3: 'hangs' });
    const answer = client.get('/api/v1/user', { patience: 5_000 }).catch((error: unknown) => error);
    await vi.advanceTimersByTimeAsync(5_000);
    const problem = (await answer) as Problem;
    expect(problem).toBeInstanceOf(Problem);
    expect(problem.kind).toBe('unreachable');
    expect(calls.length).toBeLessThan(20);
  });

  test('whoever goes away is not served', async () => {
    const { client } = clusterOf({ hs1: 'hangs', hs2: 'hangs', hs3: 'hangs' });
    const stop = new AbortController();
    const answer = client.get('/api/v1/user', { signal: stop.signal }).catch((error: unknown) => error);
    await vi.advanceTimersByTimeAsync(10);
    stop.abort();
    expect(((await answer) as Error).name).toBe('AbortError');
  });
});

describe('changes', () => {
  const change = { path: '/api/v1/user', method: 'POST', json: { name: 'ann' } } as const;

  test('one that was applied without an answer is sent again with its key', async () => {
    const { client, calls, applied } = clusterOf({ hs1: 'applies, then breaks' });
    const changeKey = newChangeKey();
    const { data, tries } = await client.send({ ...change, changeKey });
    expect(data).toEqual({ member: 'hs2' });
    expect(tries).toBe(2);
    expect(calls.map(({ key }) => key)).toEqual([changeKey, changeKey]);
    expect([...applied]).toEqual([changeKey]);
  });

  test('while a leader is chosen it waits and tries again', async () => {
    const { client, behaviours } = clusterOf({ hs1: 'no quorum', hs2: 'no quorum', hs3: 'no quorum' });
    const answer = client.send({ ...change, changeKey: 'k' });
    await vi.advanceTimersByTimeAsync(400);
    behaviours['hs2'] = 'ok';
    await vi.advanceTimersByTimeAsync(1_000);
    expect((await answer).data).toEqual({ member: 'hs2' });
  });

  test('without a quorum it ends with the server’s own words', async () => {
    const { client } = clusterOf({ hs1: 'no quorum', hs2: 'no quorum', hs3: 'down' });
    const answer = client.send({ ...change, changeKey: 'k', patience: 3_000 }).catch((error: unknown) => error);
    await vi.advanceTimersByTimeAsync(3_000);
    expect(await answer).toMatchObject({ code: 'HSR-2001', next: 'start them' });
  });

  test('no is an answer', async () => {
    const { client, calls } = clusterOf({ hs1: 'refuses' });
    await expect(client.send({ ...change, changeKey: 'k' })).rejects.toMatchObject({
      kind: 'refused',
      status: 409,
      code: 'HSR-1002',
    });
    expect(calls).toHaveLength(1);
  });

  test('keys are not guessed', () => {
    const keys = new Set(Array.from({ length: 100 }, newChangeKey));
    expect(keys.size).toBe(100);
    for (const key of keys) expect(key).toMatch(/^[\da-f]{32}$/);
  });
});

describe('sessions', () => {
  test('a member that refuses the session alone does not sign anybody out', async () => {
    const { client } = clusterOf({ hs1: 'unauthorized' });
    client.signInAgain = vi.fn();
    expect(await client.get('/api/v1/user')).toEqual({ member: 'hs2' });
    expect(client.signInAgain).not.toHaveBeenCalled();
  });

  test('one that ended is renewed in the middle of a change, which then goes on', async () => {
    const { client, calls, behaviours } = clusterOf({ hs1: 'unauthorized', hs2: 'unauthorized', hs3: 'unauthorized' });
    client.signInAgain = vi.fn(() => {
      client.token = 'new session';
      behaviours['hs1'] = behaviours['hs2'] = behaviours['hs3'] = 'ok';
      return Promise.resolve();
    });
    await client.send({ path: '/api/v1/user', method: 'POST', json: {}, changeKey: 'k' });
    expect(client.signInAgain).toHaveBeenCalledTimes(1);
    expect(calls.at(-1)).toMatchObject({ key: 'k', token: 'Bearer new session' });
    expect(calls).toHaveLength(4);
  });
});

describe('problems', () => {
  test('answers of proxies and of the server are both understood', () => {
    expect(Problem.of(502, '<html>Bad Gateway</html>')).toMatchObject({ kind: 'unavailable', message: 'HTTP 502' });
    expect(Problem.of(401, 'Unauthorized')).toMatchObject({ kind: 'signed-out' });
    expect(Problem.of(400, '{"message":"no","why":"w","next":"n","hsr":"HSR-1003"}')).toMatchObject({
      kind: 'refused',
      message: 'no',
      why: 'w',
      next: 'n',
    });
    expect(Problem.of(400, 'null').message).toBe('null');
  });
});
