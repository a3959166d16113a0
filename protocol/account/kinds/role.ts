/** Sharing roles, created when a user shares a dataset. Members can read the datasets that require the role. */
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

const created = z.object({
  id: entityId,
  createdAt: timestampSchema,
  name: accountRecordNameSchema,
  users: z.array(entityId).max(1000),
});
type Created = Omit<z.output<typeof created>, 'id'>;

export interface SharingRoleRecord extends AccountLogRecordBase, Created {}

export const sharingRoleKind = defineRecordKind<SharingRoleRecord, Created>()({
  defaults: {},
  entries: {
    'role.created': defineLogEntryType({
      said: 'creates a sharing role for a set of users',
      schema: created,
      patches: (payload) => [createUpsertPatch('role', payload, { creates: true })],
      thing: 'settings',
      blobs: 'none',
    }),
  },
});
