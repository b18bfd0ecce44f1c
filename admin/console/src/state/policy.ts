/** Questions about the policy, and the draft that the editor keeps for this tab. */
import type { PolicyOverview } from '../api/types';
import { client, session } from './session.svelte';

export const DRAFT = 'policy';

/** These are slow in a large tailnet, and asking a second member would double the work. */
export const askPolicy = <T>(question: string, json: object): Promise<T> =>
  client.get<T>(`/api/v1/cluster/policy/${question}`, { method: 'POST', json, slowAfter: 15_000, patience: 60_000 });

export const policyOverview = async (): Promise<PolicyOverview | null> =>
  session.may.read('policy_file') ? client.get<PolicyOverview>('/api/v1/cluster/policy/overview') : null;
