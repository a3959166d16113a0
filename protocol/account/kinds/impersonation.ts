/** Log entries that record when an administrator impersonates the account's owner. */
import { z } from 'zod';
import {
  type AccountLogRecordBase,
  createUpsertPatch,
  defineLogEntryType,
  defineRecordKind,
  entityId,
  timestampSchema,
} from '../kind.js';

const begun = z.object({
  id: entityId,
  /** The administrator's account. */
  by: entityId,
  byEmail: z.string().max(255),
  createdAt: timestampSchema,
});
type Begun = Omit<z.output<typeof begun>, 'id'>;

export interface ImpersonationRecord extends AccountLogRecordBase, Begun {
  endedAt?: number;
}

export const impersonationKind = defineRecordKind<ImpersonationRecord, Begun>()({
  defaults: {},
  entries: {
    'impersonation.begun': defineLogEntryType({
      said: 'records that an administrator started impersonating the user',
      schema: begun,
      patches: (payload) => [createUpsertPatch('impersonation', payload, { creates: true })],
      thing: 'settings',
      blobs: 'none',
    }),
    'impersonation.ended': defineLogEntryType({
      said: 'records that the administrator stopped impersonating the user',
      schema: z.object({ id: entityId, endedAt: timestampSchema }),
      patches: (payload) => [createUpsertPatch('impersonation', payload)],
      thing: 'settings',
      blobs: 'none',
    }),
  },
});
