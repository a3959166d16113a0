/** Log entries and records for tool credentials: named groups of values that a user stores for a tool's service. */
import { z } from 'zod';
import {
  type AccountLogRecordBase,
  accountRecordNameSchema,
  createUpsertPatch,
  defineLogEntryType,
  defineRecordKind,
  entityId,
  timestampSchema,
} from '../kind.js';

const namedValues = z.array(z.object({ name: accountRecordNameSchema, value: z.string() }));

const saved = z.object({
  id: entityId,
  savedAt: timestampSchema,
  tool: accountRecordNameSchema,
  toolVersion: accountRecordNameSchema,
  service: accountRecordNameSchema,
  serviceVersion: accountRecordNameSchema,
  name: accountRecordNameSchema,
  variables: namedValues,
  /** Secret values are encrypted like API keys. A secret that is not set has an empty value. */
  secrets: namedValues,
});
type Saved = Omit<z.output<typeof saved>, 'id'>;

export interface ToolCredentialGroupRecord extends AccountLogRecordBase, Saved {
  /** When the user selected this group for its service, or null. The latest selection wins after a merge. */
  selectedAt: number | null;
  deleted: boolean;
}

export const toolCredentialRecordKind = defineRecordKind<ToolCredentialGroupRecord, Saved>()({
  defaults: { selectedAt: null, deleted: false },
  entries: {
    'tool_credential.saved': defineLogEntryType({
      said: 'creates or replaces a group of tool credentials, with its secrets encrypted',
      schema: saved,
      patches: (payload) => [createUpsertPatch('toolCredential', payload, { creates: true })],
      thing: 'settings',
      blobs: 'none',
    }),
    'tool_credential.selected': defineLogEntryType({
      said: 'selects or deselects a group of tool credentials for new jobs',
      schema: z.object({ id: entityId, selectedAt: timestampSchema.nullable() }),
      patches: (payload) => [createUpsertPatch('toolCredential', payload)],
      thing: 'settings',
      blobs: 'none',
    }),
    'tool_credential.deleted': defineLogEntryType({
      said: 'deletes a group of tool credentials',
      schema: z.object({ id: entityId }),
      patches: ({ id }) => [{ kind: 'toolCredential', id, once: ['deleted'], last: { variables: [], secrets: [] } }],
      thing: 'settings',
      blobs: 'none',
    }),
  },
});
