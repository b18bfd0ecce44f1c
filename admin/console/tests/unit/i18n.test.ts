import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { en } from '../../src/i18n/en';
import { FINDINGS } from '../../src/i18n/findings';
import * as guide from '../../src/i18n/guide';
import { isolate, isolating } from '../../src/i18n/isolate';
import { zh } from '../../src/i18n/zh';

/** `machines.title` and how it is made: text or sentence with so many gaps. Tables by server words are one entry. */
function shape(messages: object, path = ''): Map<string, string> {
  const found = new Map<string, string>();
  for (const [key, value] of Object.entries(messages) as [string, unknown][]) {
    const name = path ? `${path}.${key}` : key;
    if (typeof value === 'function') found.set(name, `sentence of ${value.length}`);
    else if (typeof value === 'object' && value !== null && !TABLES.includes(name)) {
      for (const [inner, kind] of shape(value, name)) found.set(inner, kind);
    } else found.set(name, typeof value);
  }
  return found;
}

/** Looked up by words of the server; where one is missing the server's own word is shown. */
const TABLES = ['codes', 'log.verbs'];

function sources(folder: string): string {
  const entries = readdirSync(folder, { withFileTypes: true });
  return entries
    .map((entry) => {
      const path = join(folder, entry.name);
      if (entry.isDirectory()) return entry.name === 'i18n' ? '' : sources(path);
      return readFileSync(path, 'utf8');
    })
    .join('\n');
}

test('both languages have every message, with the same gaps', () => {
  expect([...shape(zh)].sort()).toEqual([...shape(en)].sort());
  expect([...shape(guide.zh)].sort()).toEqual([...shape(guide.en)].sort());
});

test('no message is empty or left in English', () => {
  const texts = (messages: object): string[] =>
    Object.values(messages).flatMap((value: unknown) =>
      typeof value === 'string' ? [value] : typeof value === 'object' && value !== null ? texts(value) : [],
    );
  for (const text of [...texts(en), ...texts(zh)]) expect(text.trim()).not.toBe('');
  const chinese = texts(zh).filter((text) => /[\u4e00-\u9fff]/.test(text));
  expect(chinese.length / texts(zh).length).toBeGreaterThan(0.9);
});

test('every message is used', () => {
  // Long lines are broken before a dot.
  const text = sources('src').replace(/\s+\./g, '.');
  // Read by the editor, or by names of the server.
  const computed =
    /^(code|codes|editor\.|log\.(verbs|kinds|fields)|oauth\.scopeNames|webhooks\.(formats|eventNames)|services\.(approvals|statuses)|settings\.fields|cluster\.sources|relayHosts\.states|update\.states|lock\.problems|frame\.(machines|users|keys|routes|policy|settings|cluster|log|parts\.\w+)$|machines\.(all|online|offline|expired|expiring|unapproved|routes|warnings)$|drill\.|diagnosis\.(checks|statuses)|roles\.|users\.(keyKinds|checks)|machine\.by)/;
  const unused = [...shape(en).keys()].filter((key) => !computed.test(key) && !text.includes(`t.${key}`));
  expect(unused).toEqual([]);
  const ofGuide = [...shape(guide.en).keys()].filter((key) => !key.startsWith('invite.states.'));
  expect(ofGuide.filter((key) => !text.includes(`g.${key}`))).toEqual([]);
});

test('names of users do not turn sentences around', () => {
  expect(isolate('plain')).toBe('plain');
  expect(isolate('\u202egnp.exe')).toBe('gnp.exe');
  expect(isolate('שלום')).toBe('\u2068שלום\u2069');
  const { hello, deep } = isolating({
    hello: (name: string) => `Hello ${name}!`,
    deep: { twice: (n: number) => n * 2 },
  });
  expect(hello('שלום')).toBe('Hello \u2068שלום\u2069!');
  expect(deep.twice(4)).toBe(8);
});

test('every finding of a diagnosis is translated', () => {
  const rows = readFileSync('../src/diagnosis/findings.rs', 'utf8').matchAll(/^ +[A-Z_]+: \w+ \w+ "(\w+)"/gm);
  expect(Object.keys(FINDINGS)).toEqual([...rows].map((row) => row[1]));
});
