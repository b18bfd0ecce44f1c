/** Records of the audit log in words: names in place of ids. */
import type { AuditChange, AuditPage, AuditRecord } from '../api/types';
import type { Messages } from '../i18n/en';
import { valueText } from './format';

/** By kind and id. */
export type Names = AuditPage['names'];

/** Fields that hold ids, and the kind of object that they refer to. */
const REFERENCES: Partial<Record<string, string>> = {
  user: 'user',
  created_by_user: 'user',
  manages_users: 'user',
  pre_auth_key: 'pre-auth key',
  approved_hosts: 'node',
  source: 'node',
  target: 'node',
  used_by: 'member',
};

export function mergeNames(known: Names, more: Names): Names {
  const merged = { ...known };
  for (const [kind, names] of Object.entries(more ?? {})) merged[kind] = { ...merged[kind], ...names };
  return merged;
}

/** What a changed object is called: as in the record, or else as it is now. Empty where there is only one. */
export function objectName(t: Messages, { object, id, before, after }: AuditChange, names: Names): string {
  const field = (name: string) => {
    const value = after?.[name] ?? before?.[name];
    return typeof value === 'string' ? value : undefined;
  };
  if (object === 'policy') return t.log.version(id);
  if (object === 'attribute')
    return id.replace(/^(\d+)\//, (_, node: string) => `${fieldText('source', node, names)}: `);
  if (object === 'ssh check') {
    return ['source', 'target'].map((end) => fieldText(end, field(end), names)).join(' → ');
  }
  const other = field('prefix') ?? field('to') ?? (object === 'login' ? field('hostname') : undefined);
  return field('name') ?? names?.[object]?.[id] ?? other ?? (/^\d+$/.test(id) ? `#${id}` : id);
}

/** Whether a change concerns an object. The attributes of a node are objects of their own. */
export function isAbout({ object, id }: AuditChange, about: { object: string; id: string }): boolean {
  if (object === 'attribute' && about.object === 'node') return id.startsWith(`${about.id}/`);
  return object === about.object && id === about.id;
}

/** What a record is about. Side effects, such as the key that a machine used up, are neither named nor counted. */
export function subject(t: Messages, { what, changes, left_out }: AuditRecord, names: Names): string {
  const first = changes.find(({ object }) => what.includes(object.replace('-', ' '))) ?? changes[0];
  if (!first) return '';
  const name = objectName(t, first, names);
  const others = changes.filter(({ object }) => object === first.object).length - 1;
  if (others === 0) return name;
  // Changes are listed kind by kind, so only the last kind can be incomplete.
  return left_out && changes.at(-1)?.object === first.object
    ? t.log.andAtLeast(name, others)
    : t.log.andOthers(name, others);
}

export function fieldText(field: string, value: unknown, names: Names): string {
  const kind = REFERENCES[field];
  if (!kind || value === null || value === undefined) return valueText(value);
  return valueText([value].flat().map((id) => names?.[kind]?.[valueText(id)] ?? `#${valueText(id)}`));
}

/** Who acted: the person or the key's description first. Anybody can choose a description, so the key stays beside it. */
export function actor({ by, user }: AuditRecord, names: Names): { name: string; key: string } {
  const prefix = /^(?:api key|oauth client|federated identity) (\S+)/.exec(by)?.[1];
  const description = prefix && names?.['caller']?.[prefix];
  const name = description && user ? `${description} (${user})` : description || user;
  return name ? { name, key: by } : { name: by, key: '' };
}
