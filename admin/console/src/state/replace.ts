/** A form replaces its object as a whole, so it must fail if somebody else has changed the object meanwhile. */
import { changes } from './changes.svelte';
import { client } from './session.svelte';

type Replace = (json: unknown) => Promise<unknown>;

/** Notes the object's current version, and returns a function that replaces only that version. */
export function replacerOf(path: string): Replace {
  const read = async (): Promise<Record<string, string>> => {
    const etag = (await client.send({ path })).headers.get('ETag');
    return etag ? { 'If-Match': etag } : {};
  };
  const seen = read().catch(() => undefined);
  return async (json) => changes.send({ path, method: 'PUT', json, headers: (await seen) ?? (await read()) });
}
