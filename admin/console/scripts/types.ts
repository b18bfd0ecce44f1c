/** Generates `src/api/types.ts` from the server's OpenAPI document. `tests/unit/types.test.ts` compares or writes it. */
import { readFile } from 'node:fs/promises';
import { fileURLToPath } from 'node:url';
import { compile, type JSONSchema } from 'json-schema-to-typescript';
import { format, resolveConfig } from 'prettier';

const DOCUMENT = new URL('../../openapi.json', import.meta.url);
export const TYPES_FILE = fileURLToPath(new URL('../src/api/types.ts', import.meta.url));

const HEADER = '// Generated from admin/openapi.json by `npm run types`. Do not edit.';
const REFERENCE = '#/components/schemas/';

/** The replies, events and requests that the console uses. Schemas that they refer to are added automatically. */
const ROOTS = [
  'AccessExplanation',
  'AccessMatrix',
  'AccessReview',
  'ConnectionDiagnosis',
  'EditedPolicy',
  'PolicyOverview',
  'UserRangesList',
  'ApiKeys',
  'AuditPage',
  'CertificateStatus',
  'DeletedNodes',
  'Destinations',
  'DnsConfiguration',
  'Delivery',
  'DrillStatus',
  'EmptyWithWarnings',
  'ExtraRecords',
  'History',
  'Invitations',
  'LockStatus',
  'NewJoinToken',
  'NewRelayHost',
  'NewWebhook',
  'NodeDetailsReply',
  'NodeIds',
  'NodePage',
  'NodePosture',
  'NodeReach',
  'NodesChange',
  'NodesChanged',
  'OneApiKey',
  'OneNode',
  'OnePreAuthKeyWithWarnings',
  'OneUserWithWarnings',
  'Overview',
  'Policy',
  'PolicyCheckReply',
  'PolicyHistory',
  'PolicyImpact',
  'PreAuthKeys',
  'PresenceEvent',
  'Problem',
  'RecoveryKeyBody',
  'RouteList',
  'SavedBackup',
  'ServiceDefinition',
  'ServiceOverviewWithWarnings',
  'Session',
  'SettingList',
  'SettingsReport',
  'SignedOut',
  'SshCheckList',
  'StatusEvent',
  'SuspendedUserWithWarnings',
  'TailnetSettings',
  'TailscaleKeys',
  'TestSignIn',
  'TimedStatus',
  'Tried',
  'UpgradeStatus',
  'Users',
  'Waiting',
  'WaitingLogins',
  'WebhookList',
];

/**
 * Replaces a reference with the name of its target. Left to resolve it, the library would declare a numbered copy
 * (`Timestamp1`) for each reference that has a description of its own.
 */
function referByName(_key: string, value: unknown): unknown {
  if (typeof value !== 'object' || value === null || !('$ref' in value)) return value;
  const { $ref, description } = value as JSONSchema;
  return { tsType: $ref?.replace(REFERENCE, ''), description };
}

/** The names of `ROOTS` and of every schema that is reachable from them, sorted. */
function reachable(schemas: Record<string, JSONSchema>): string[] {
  const names = new Set(ROOTS);
  // Iterating a set also visits the entries that are added on the way.
  for (const name of names) {
    if (!schemas[name]) throw new Error(`admin/openapi.json has no schema ${name}; update ROOTS in scripts/types.ts`);
    for (const [, target] of JSON.stringify(schemas[name]).matchAll(new RegExp(`"${REFERENCE}(\\w+)"`, 'g'))) {
      names.add(target!);
    }
  }
  return [...names].sort();
}

export async function generateTypes(): Promise<string> {
  const document = JSON.parse(await readFile(DOCUMENT, 'utf8')) as {
    components: { schemas: Record<string, JSONSchema> };
  };
  const { schemas } = document.components;
  const declarations = await Promise.all(
    reachable(schemas).map((name) => {
      const schema = JSON.parse(JSON.stringify(schemas[name]), referByName) as JSONSchema;
      // The library would name the type after the title, which references do not use.
      delete schema.title;
      // An index signature would let a misspelled field pass the type check.
      return compile(schema, name, { additionalProperties: false, bannerComment: '', format: false });
    }),
  );
  return format([HEADER, ...declarations].join('\n\n'), { ...(await resolveConfig(TYPES_FILE)), filepath: TYPES_FILE });
}
