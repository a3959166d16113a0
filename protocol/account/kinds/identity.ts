/** Who its owner is elsewhere: an identity at an OpenID Connect provider that lets her in. */
import { z } from 'zod';
import { defineKind, entityId, entry, type Folded, time, upsert } from '../kind.js';

const linked = z.object({
  id: entityId,
  provider: z.string().max(255),
  issuer: z.string().max(1024),
  /** What the directory knows it by. */
  hash: z.string().length(64),
  /** As the provider said when it was linked; for showing. */
  email: z.string().max(255),
  createdAt: time,
});
type Linked = Omit<z.output<typeof linked>, 'id'>;

export interface IdentityRecord extends Folded, Linked {
  revoked: boolean;
}

export const identity = defineKind<IdentityRecord, Linked>()({
  defaults: { revoked: false },
  entries: {
    'identity.linked': entry({
      said: 'an identity at an OpenID Connect provider opens the account',
      schema: linked,
      patches: (payload) => [upsert('identity', payload, { creates: true })],
      thing: 'settings',
      blobs: 'none',
    }),
    'identity.unlinked': entry({
      said: 'the identity no longer opens the account',
      schema: z.object({ id: entityId }),
      patches: ({ id }) => [{ kind: 'identity', id, once: ['revoked'] }],
      thing: 'settings',
      blobs: 'none',
    }),
  },
});
