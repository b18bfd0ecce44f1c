/** The cluster-wide settings, by the keys of the configuration file. */
import type { SettingList, SettingValue } from '../api/types';
import { client } from './session.svelte';

export const SETTINGS = '/api/v1/cluster/settings';
/** Each member tries new values before they are stored, and asking a second member would double that. */
export const WITH_TRIALS = { method: 'POST', slowAfter: 30_000, patience: 60_000 } as const;

/** The window of a test sign-in hands the provider's answer to the form through it. */
export const TEST_CHANNEL = 'hsraft.test-sign-in';

export interface SettingField {
  key: string;
  label: string;
  hint?: string;
  example?: string;
  kind?: 'secret' | 'list' | 'flag';
  /** It is sent even if it is unchanged: its value may still come from a file. */
  isRequired?: boolean;
}

export const allSettings = async (): Promise<SettingValue[]> => (await client.get<SettingList>(SETTINGS)).settings;

export function settingText(value: unknown): string {
  return typeof value === 'string' ? value : value === null || value === undefined ? '' : JSON.stringify(value);
}
