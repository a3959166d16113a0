/**
 * Log entries and records for the file sources that users add themselves, and for the keys that keep their secrets
 * within an institution. Versions before 0.4.0 ignore them. See docs/design/decisions/113-own-file-sources.md.
 */
import { z } from 'zod';
import {
  type AccountLogRecordBase,
  accountRecordNameSchema,
  createUpsertPatch,
  defineLogEntryType,
  defineRecordKind,
  entityId,
} from '../kind.js';

const details = z.object({
  name: accountRecordNameSchema,
  description: z.string().nullable(),
  hidden: z.boolean(),
  active: z.boolean(),
});
/** These fields are written together, because the encrypted values open only with the others. */
const settings = z.object({
  type: z.enum(['posix', 's3fs', 'webdav', 'ftp', 'ssh']),
  templateId: accountRecordNameSchema,
  templateVersion: z.number().int(),
  variables: z.record(z.string(), z.union([z.string(), z.number(), z.boolean()])),
  secretNames: z.array(accountRecordNameSchema),
  /** The secrets, encrypted for the user's institution. Null if they were last saved at another institution. */
  sealed: z.string().nullable(),
  /** The secrets, encrypted for the whole network. Null unless the user has agreed that they follow the account. */
  carried: z.string().nullable(),
});
const created = z.object({ id: entityId, uuid: z.uuid(), ...details.shape, ...settings.shape });

export type UserSourceDetails = z.output<typeof details>;
export type UserSourceSettings = z.output<typeof settings>;
type Created = Omit<z.output<typeof created>, 'id'>;

export interface UserSourceRecord extends AccountLogRecordBase, Created {
  purged: boolean;
}

export const userSourceKind = defineRecordKind<UserSourceRecord, Created>()({
  defaults: { purged: false },
  entries: {
    'file_source.created': defineLogEntryType({
      said: "adds a user's own file source, with its secrets encrypted",
      schema: created,
      patches: (payload) => [createUpsertPatch('fileSource', payload, { creates: true })],
      thing: 'settings',
      blobs: 'none',
    }),
    'file_source.updated': defineLogEntryType({
      said: "renames, hides or deactivates a user's own file source",
      schema: z.object({ id: entityId, ...details.partial().shape }),
      patches: (payload) => [createUpsertPatch('fileSource', payload)],
      thing: 'settings',
      blobs: 'none',
    }),
    'file_source.configured': defineLogEntryType({
      said: "replaces the template version, variables and encrypted secrets of a user's own file source",
      schema: z.object({ id: entityId, ...settings.shape }),
      patches: (payload) => [createUpsertPatch('fileSource', payload)],
      thing: 'settings',
      blobs: 'none',
    }),
    'file_source.purged': defineLogEntryType({
      said: "removes a user's own file source and its secrets",
      schema: z.object({ id: entityId }),
      patches: ({ id }) => [
        { kind: 'fileSource', id, once: ['purged'], last: { secretNames: [], sealed: null, carried: null } },
      ],
      thing: 'settings',
      blobs: 'none',
    }),
  },
});

export interface InstitutionKeyRecord extends AccountLogRecordBase {
  /** The key, encrypted for each node of the institution, by PeerId. */
  copies: { [node: string]: string };
}

export const institutionKeyKind = defineRecordKind<InstitutionKeyRecord, unknown>()({
  defaults: { copies: {} },
  entries: {
    'institution_key.sealed': defineLogEntryType({
      said: "stores a key of an institution's secrets in its log, encrypted for one of its nodes",
      schema: z.object({ id: entityId, node: z.string().max(64), sealed: z.string().max(1024) }),
      patches: ({ id, node, sealed }) => [
        { kind: 'institutionKey', id, creates: true, keys: { copies: { [node]: sealed } } },
      ],
      thing: 'nothing',
      blobs: 'none',
    }),
  },
});
