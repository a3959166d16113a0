/** Sharing roles, created when a user shares a dataset. Members can read the datasets that require the role. */
import { z } from 'zod';
import {
  type BaseRecord,
  createUpsertPatch,
  defineEntry,
  defineRecordKind,
  entityId,
  recordNameSchema,
  timestampSchema,
} from '../kind.js';

const created = z.object({
  id: entityId,
  createdAt: timestampSchema,
  name: recordNameSchema,
  users: z.array(entityId).max(1000),
});
type Created = Omit<z.output<typeof created>, 'id'>;

export interface RoleRecord extends BaseRecord, Created {}

export const sharingRoleKind = defineRecordKind<RoleRecord, Created>()({
  defaults: {},
  entries: {
    'role.created': defineEntry({
      said: 'creates a sharing role for a set of users',
      schema: created,
      patches: (payload) => [createUpsertPatch('role', payload, { creates: true })],
      thing: 'settings',
      blobs: 'none',
    }),
  },
});
