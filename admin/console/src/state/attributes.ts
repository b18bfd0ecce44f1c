/** Custom posture attributes of machines. */
import type { NodeAttribute } from '../api/types';
import { changes } from './changes.svelte';

/** Sets an attribute, or deletes it if `wanted` is undefined. */
export function changeAttribute(node: string, name: string, wanted: Omit<NodeAttribute, 'name'> | undefined) {
  const path = `/api/v2/device/${node}/attributes/${encodeURIComponent(name)}`;
  if (!wanted) return changes.send({ path, method: 'DELETE' });
  const { value, expiry, comment } = wanted;
  return changes.send({ path, method: 'POST', json: { value, comment, ...(expiry ? { expiry } : {}) } });
}
