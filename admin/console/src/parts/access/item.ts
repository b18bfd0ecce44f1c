import type { GrantFields } from '../../api/types';

export type Section = 'groups' | 'tagOwners' | 'grants';
export type List = keyof GrantFields | 'members';
/** A group, a tag or a grant. A new one has no name. */
export interface Item {
  name: string;
  lists: Partial<Record<List, string[] | null>>;
}
