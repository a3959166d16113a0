/** Log entries that record when an administrator impersonates the account's owner. */
import { z } from 'zod';
import { defineKind, entityId, entry, type Folded, time, upsert } from '../kind.js';

const begun = z.object({
  id: entityId,
  /** The administrator's account. */
  by: entityId,
  byEmail: z.string().max(255),
  createdAt: time,
});
type Begun = Omit<z.output<typeof begun>, 'id'>;

export interface ImpersonationRecord extends Folded, Begun {
  endedAt?: number;
}

export const impersonation = defineKind<ImpersonationRecord, Begun>()({
  defaults: {},
  entries: {
    'impersonation.begun': entry({
      said: 'records that an administrator started impersonating the user',
      schema: begun,
      patches: (payload) => [upsert('impersonation', payload, { creates: true })],
      thing: 'settings',
      blobs: 'none',
    }),
    'impersonation.ended': entry({
      said: 'records that the administrator stopped impersonating the user',
      schema: z.object({ id: entityId, endedAt: time }),
      patches: (payload) => [upsert('impersonation', payload)],
      thing: 'settings',
      blobs: 'none',
    }),
  },
});
