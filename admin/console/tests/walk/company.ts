/** A company with four environments, servers that are tagged by environment and role, and 3,000 machines. */
import { lab, setPolicy } from './steps';

const ENVIRONMENTS = ['prod', 'staging', 'testing', 'dev'];
const ROLES = ['web', 'api', 'db', 'cache', 'mq', 'k8s', 'monitoring', 'bastion'];
const GROUPS = ['ops-admin', 'ops-member', 'dev-senior', 'dev-junior', 'qa', 'dba'];
const RULES = [
  '* 100.64.0.1:53',
  '* tag:monitoring:9090,9093,3000',
  'group:ops-admin *:*',
  'group:ops-member tag:staging:* tag:testing:* tag:dev:*',
  'group:ops-member tag:bastion:22',
  'group:dba tag:db:3306,5432,6379,27017',
  'group:dba tag:bastion:22',
  'group:dev-senior tag:staging:* tag:testing:* tag:dev:*',
  'group:dev-junior tag:dev:*',
  'group:qa tag:testing:* tag:staging:80,443,8080',
  'tag:web tag:api:8080,8443',
  'tag:api tag:db:3306,5432 tag:cache:6379 tag:mq:5672,15672',
  'tag:k8s tag:k8s:*',
  'jenkins tag:testing:22,80,443,8080',
].map((rule) => rule.split(' '));

export const POLICY = `{
  // 用户组
  "groups": {
${GROUPS.map((name) => `    "group:${name}": ["${name}1@", "${name}2@"],`).join('\n')}
  },
  "tagOwners": {
${[...ENVIRONMENTS, ...ROLES].map((name) => `    "tag:${name}": ["group:ops-admin"],`).join('\n')}
  },
  "hosts": {"jenkins": "100.67.100.1"},
  "acls": [
${RULES.map(([from, ...dst]) => `    ${JSON.stringify({ action: 'accept', src: [from], dst })},`).join('\n')}
  ],
  "ssh": [
    {"action": "accept", "src": ["group:ops-admin"], "dst": ["autogroup:tagged", "autogroup:self"], "users": ["root", "ubuntu", "centos"]},
    {"action": "accept", "src": ["group:ops-member"], "dst": ["tag:staging", "tag:testing", "tag:dev"], "users": ["ubuntu", "centos"]},
  ],
  "tests": [{"src": "dev-senior1@", "accept": ["tag:dev:22"], "deny": ["tag:prod:22"]}],
}
`;

/** 93 servers of each role in each environment, and two machines for each person. */
export async function createCompany(): Promise<void> {
  const people = GROUPS.flatMap((name) => [`${name}1`, `${name}2`]);
  for (const name of [...people, 'servers']) await lab.api('/api/v1/user', { name });
  await setPolicy(POLICY);
  for (const environment of ENVIRONMENTS) {
    for (const role of ROLES) {
      const add = async (_: unknown, number: number) => {
        const id = await lab.addMachine('servers', `${environment}-${role}-${number}`);
        await lab.api(`/api/v1/node/${id}/tags`, { tags: [`tag:${environment}`, `tag:${role}`] });
      };
      await Promise.all(Array.from({ length: 93 }, add));
    }
  }
  for (const name of people) for (const kind of ['laptop', 'phone']) await lab.addMachine(name, `${name}-${kind}`);
}
