import { render } from 'svelte/server';
import { expect, test, vi } from 'vitest';
import type { AuditRecord } from '../../src/api/types';
import History from '../../src/parts/History.svelte';
import Moment from '../../src/parts/Moment.svelte';

// The real modules need a browser.
vi.mock('../../src/i18n/index.svelte', async () => ({ lang: { t: (await import('../../src/i18n/en')).en } }));
vi.mock('../../src/state/changes.svelte', () => ({ capital: (text: string) => text }));
vi.mock('../../src/state/clock.svelte', () => ({ clock: { now: Date.parse('2026-03-01T12:00:00Z') } }));

const moment = (at: string | number | null) => render(Moment, { props: { at, otherwise: 'never' } }).body;

test('a moment is RFC 3339 or, as in the backup status, milliseconds', () => {
  const at = '2026-03-01T11:57:00.000Z';
  for (const shown of [moment(at), moment(Date.parse(at))]) {
    expect(shown).toContain('3 min ago');
    expect(shown).toContain(`datetime="${at}"`);
  }
  for (const shown of [moment(null), moment(0)]) expect(shown).toContain('never');
});

test('the log names the person behind a key, if the record has one', () => {
  const record: AuditRecord = {
    number: 1,
    index: 1,
    at: '2026-03-01T11:57:00Z',
    by: 'api key abc',
    from: '',
    what: 'create user',
    changes: [],
  };
  const log = (one: AuditRecord) => render(History, { props: { records: [one], names: {} } }).body;
  expect(log({ ...record, user: 'alice' })).toMatch(/>alice<.*>api key abc</s);
  expect(log(record)).toContain('>api key abc<');
});
