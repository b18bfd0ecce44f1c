import { expect, test } from 'vitest';
import { generateTypes, TYPES_FILE } from '../../scripts/types';

// `npm run types` runs this test with --update, which writes the file: Node 20 cannot run TypeScript by itself.
test('the API types match the OpenAPI document', async () => {
  const advice = 'src/api/types.ts is out of date: run `npm run types`';
  await expect(await generateTypes(), advice).toMatchFileSnapshot(TYPES_FILE);
}, 30_000);
