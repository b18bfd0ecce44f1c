import { readdirSync, readFileSync, statSync } from 'node:fs';
import { basename } from 'node:path';
import { expect, test } from 'vitest';

const ASSETS = 'dist/assets';
const BUDGET = 200_000;

/** A file and all it imports before it runs. */
function withImports(name: string, found = new Set<string>()): Set<string> {
  if (found.has(name)) return found;
  found.add(name);
  const text = readFileSync(`${ASSETS}/${name}`, 'utf8');
  for (const [, imported] of text.matchAll(/(?:from|import)\s*["'`]\.\/([\w.-]+\.js)["'`]/g))
    withImports(imported!, found);
  return found;
}

test('the first view stays small', () => {
  const page = readFileSync('dist/index.html', 'utf8');
  const entries = [...page.matchAll(/(?:src|href)="\.\/assets\/([^"]+)"/g)].map((match) => match[1]!);
  expect(entries.length).toBeGreaterThan(1);
  const machines = readdirSync(ASSETS).filter((name) => name.startsWith('Machines-'));
  expect(machines, 'the list of machines comes with the frame').toEqual([]);
  const files = new Set(entries.flatMap((name) => (name.endsWith('.js') ? [...withImports(name)] : [name])));
  const sizeOf = (name: string) => statSync(`${ASSETS}/${basename(name)}`).size;
  const languages = readdirSync(ASSETS).filter((name) => /^(en|zh)-/.test(name));
  expect(languages, 'the first view fetches one of them').toHaveLength(2);
  const size = [...files].reduce((sum, name) => sum + sizeOf(name), page.length + Math.max(...languages.map(sizeOf)));
  expect(size).toBeGreaterThan(100_000);
  expect(size).toBeLessThan(BUDGET);
});
