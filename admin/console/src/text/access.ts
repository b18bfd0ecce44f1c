/** What a policy gives or takes, in the language of the page. */
import type { Access, AccessEntry, NodeGroup, NodeSet, Place } from '../api/types';
import type { Messages } from '../i18n/en';

/** Empty for all addresses of the machine itself. */
export function placeText(t: Messages, { kind, addresses, except, family }: Place): string {
  if (addresses.length > 0) return addresses.join(' ');
  const name = { node: '', subnet: '', internet: t.access.internet, privateIpv6: t.access.privateIpv6 }[kind];
  const only = family && t.access.only(family === 'ipv4' ? 'IPv4' : 'IPv6');
  return [name, only, except.length > 0 && t.access.except(except.join(' '))].filter(Boolean).join(' ');
}

/** `english` is the server's text, for what this version cannot word. */
export function accessText(t: Messages, access: Access | undefined, english: string): string {
  const text = access && describe(t, access);
  if (!text) return english;
  return access.standby ? `${text} ${t.access.standby}` : text;
}

function describe(t: Messages, access: Access): string | undefined {
  const { name, value, protocols } = access;
  const to = placeText(t, access.to);
  const at = (what: string) => (to ? t.access.at(to, what) : what);
  switch (access.kind) {
    case 'traffic': {
      const ports = access.ports === '*' ? t.machine.allPorts : access.ports && t.access.ports(access.ports);
      return at(protocols.length === 1 ? `${protocols[0]} ${ports}`.trim() : ports);
    }
    case 'ssh':
      return sshText(t, access);
    case 'app':
      return at(`${t.access.app(name)} ${value}`.trim());
    case 'route':
      return t.access.route(to);
    case 'peer':
      return t.access.peer;
    case 'attribute':
      return `${t.access.attribute(name)} ${value}`.trim();
    case 'approval':
      return t.access.approval(to);
    case 'hosting':
      return t.access.hosting(name);
    case 'connector':
      return t.access.connector(name, value);
  }
}

function sshText(t: Messages, { name, except, check, recorders, enforced, environment }: Access): string {
  const user = name === '*' ? t.access.anyUser(['root', ...except].join(', ')) : name;
  return [
    t.access.ssh(user),
    check && t.access.check,
    recorders.length > 0 && (enforced ? t.access.onlyRecorded : t.access.recorded)(recorders.join(' ')),
    environment.length > 0 && t.access.accepts(environment.join(' ')),
  ]
    .filter(Boolean)
    .join(' ');
}

export const setsOf = (group: NodeGroup, all: NodeSet[]): NodeSet[] =>
  (group.sets ?? []).flatMap((at) => all[at] ?? []);

/** One machine out of several goes by its own name. */
export function setLabel(t: Messages, { name, nodes, total }: NodeSet): { title: string; text: string } {
  if (nodes.length === total) return { title: name, text: total <= 2 ? nodes.join(', ') : t.common.machines(total) };
  return nodes.length === 1
    ? { title: nodes[0]!, text: name }
    : { title: name, text: t.review.someOf(nodes.length, total) };
}

export function entryTexts(t: Messages, { access, what, postures }: AccessEntry): string[] {
  const posture = postures.length > 0 ? [t.review.posture(postures.join(' / '))] : [];
  return [...what.map((english, index) => accessText(t, access[index], english)), ...posture];
}
