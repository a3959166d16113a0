/** Sharing roles, created when a user shares a dataset. Members can read the datasets that require the role. */
import { z } from 'zod';
import { defineKind, entityId, entry, type Folded, name, time, upsert } from '../kind.js';

const created = z.object({ id: entityId, createdAt: time, name, users: z.array(entityId).max(1000) });
type Created = Omit<z.output<typeof created>, 'id'>;

export interface RoleRecord extends Folded, Created {}

export const role = defineKind<RoleRecord, Created>()({
  defaults: {},
  entries: {
    'role.created': entry({
      said: 'creates a sharing role for a set of users',
      schema: created,
      patches: (payload) => [upsert('role', payload, { creates: true })],
      thing: 'settings',
      blobs: 'none',
    }),
  },
});
