import { expect, test, vi } from 'vitest';
import { EventParser } from '../../src/api/sse';
import { parseHash, hashOf } from '../../src/state/hash';
import { WindowedRows } from '../../src/state/rows.svelte';

interface Row {
  id: string;
  name: string;
}

/** Ten thousand rows on a server that answers when told to. */
function list(total = 10_000) {
  const calls: [number, number][] = [];
  let prefix = 'm';
  const fetchRows = vi.fn((offset: number, limit: number, signal: AbortSignal) => {
    calls.push([offset, limit]);
    const rows: Row[] = Array.from({ length: Math.max(0, Math.min(limit, total - offset)) }, (_, index) => ({
      id: String(offset + index),
      name: `${prefix}${offset + index}`,
    }));
    return new Promise<{ total: number; rows: Row[] }>((resolve, reject) => {
      signal.addEventListener('abort', () => reject(new DOMException('', 'AbortError')));
      queueMicrotask(() => resolve({ total, rows }));
    });
  });
  return { rows: new WindowedRows<Row>(fetchRows), calls, fetchRows, rename: (next: string) => (prefix = next) };
}

/** Long enough for what is in view to be fetched. */
const settled = () => new Promise((resolve) => setTimeout(resolve, 60));

test('only what is in view is fetched', async () => {
  const { rows, calls } = list();
  rows.show(0, 40);
  await rows.reload(true);
  expect(rows.total).toBe(10_000);
  expect(rows.at(39)?.name).toBe('m39');
  rows.show(5_030, 5_070);
  expect(rows.at(5_030)).toBeUndefined();
  await settled();
  expect(rows.at(5_030)?.name).toBe('m5030');
  rows.show(5_080, 5_120);
  await settled();
  expect(calls).toEqual([
    [0, 100],
    [5_000, 100],
    [5_100, 100],
  ]);
});

test('what was only scrolled past is not fetched', async () => {
  const { rows, calls } = list();
  await rows.reload(true);
  for (let at = 0; at < 10_000; at += 40) rows.show(at, at + 40);
  await settled();
  expect(calls.slice(1)).toEqual([[9_900, 100]]);
  expect(rows.at(9_960)?.name).toBe('m9960');
});

test('while newer rows are fetched the old ones stay', async () => {
  const { rows, rename } = list();
  rows.show(80, 130);
  await rows.reload();
  rename('n');
  const reloaded = rows.reload();
  expect(rows.at(99)?.name).toBe('m99');
  await reloaded;
  expect([rows.at(99)?.name, rows.at(100)?.name]).toEqual(['n99', 'n100']);
});

test('an answer to an older question is not shown', async () => {
  const { rows, rename } = list();
  const first = rows.reload(true);
  rename('new');
  await Promise.all([first, rows.reload(true)]);
  expect(rows.at(0)?.name).toBe('new0');
  expect(rows.problem).toBeNull();
});

test('a row is changed in place', async () => {
  const { rows } = list(3);
  await rows.reload(true);
  const { version } = rows;
  expect(rows.patch('1', { name: 'renamed' })).toBe(true);
  expect(rows.patch('9', { name: 'nobody' })).toBe(false);
  expect(rows.at(1)?.name).toBe('renamed');
  expect(rows.version).toBe(version + 1);
});

test('a problem keeps what is known', async () => {
  const { rows, fetchRows } = list(3);
  await rows.reload(true);
  fetchRows.mockRejectedValueOnce(new Error('gone'));
  await rows.reload();
  expect(rows.problem?.message).toBe('gone');
  expect(rows.at(0)?.name).toBe('m0');
});

test('events come in pieces', () => {
  const parser = new EventParser();
  expect(parser.push('event: change\nid: 7\nda')).toEqual([]);
  expect(parser.push('ta: {"a":1}\n\n:\n\nevent: status\r\ndata: x\r\ndata: y\r\n\r\n')).toEqual([
    { kind: 'change', id: '7', data: '{"a":1}' },
    { kind: 'status', id: '', data: 'x\ny' },
  ]);
});

test('addresses are read as they are written', () => {
  const hash = hashOf('machines', 'a/b?', { search: 'ann & bob', state: '' });
  expect(hash).toBe('#/machines/a%2Fb%3F?search=ann+%26+bob');
  const { section, id, query } = parseHash(hash);
  expect([section, id, query.get('search')]).toEqual(['machines', 'a/b?', 'ann & bob']);
  expect(parseHash('').section, 'the role decides on the first page').toBe('');
  expect(parseHash('#/%E0%A4%A/x').section).toBe('%E0%A4%A');
});
