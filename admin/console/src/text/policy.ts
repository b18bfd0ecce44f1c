/** What the console reads of a policy's text. The server alone judges it. */

export interface Place {
  line: number;
  column: number;
}

/** `… line 3, column 5: expected a value` → where, and what. */
export function placeOf(message: string): { place: Place | null; text: string } {
  const found = /line (\d+), column (\d+): ?/.exec(message);
  const text = message.replace(/^parsing policy from bytes: /, '').replace(/^line \d+, column \d+: /, '');
  return { place: found && { line: Number(found[1]), column: Number(found[2]) }, text };
}

const AUTOGROUPS = ['member', 'admin', 'tagged', 'self', 'internet', 'nonroot', 'danger-all'].map(
  (name) => `autogroup:${name}`,
);

/** Names that may stand in a rule: what the text defines, who there is, and what the language knows. */
export function namesIn(text: string, users: string[], tags: string[]): string[] {
  const defined = [...text.matchAll(/"((?:group|tag|ipset|svc|posture):[^"\\\n]{1,100})"/g)].map((match) => match[1]!);
  const section = /"hosts"\s*:\s*\{([^{}]*)\}/.exec(text)?.[1] ?? '';
  const hosts = [...section.matchAll(/"([^"\\\n]{1,100})"\s*:/g)].map((match) => match[1]!);
  // A user without a domain is written with a bare @.
  const people = users.map((name) => (name.includes('@') ? name : `${name}@`));
  return [...new Set([...defined, ...hosts, ...tags, ...people, ...AUTOGROUPS])];
}

export const SECTIONS = [
  'acls',
  'grants',
  'groups',
  'tagOwners',
  'hosts',
  'autoApprovers',
  'ssh',
  'nodeAttrs',
  'postures',
  'defaultSrcPosture',
  'tests',
  'sshTests',
];

/** The cluster takes no longer text. */
export const BYTES_MAX = 1 << 20;

/** Where nobody has written one yet: everybody keeps what they have, and sees how it goes on. */
export const EXAMPLE = `{
  // Who belongs together.
  "groups": {
    "group:admins": [],
  },
  // Who may give machines a tag.
  "tagOwners": {
    "tag:server": ["group:admins"],
  },
  "acls": [
    // People reach their own machines.
    { "action": "accept", "src": ["autogroup:member"], "dst": ["autogroup:self:*"] },
    // Everybody reaches web pages of servers.
    { "action": "accept", "src": ["autogroup:member"], "dst": ["tag:server:80,443"] },
  ],
}
`;
