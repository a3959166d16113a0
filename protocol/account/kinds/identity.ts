/** Log entries and records for the OpenID Connect identities with which a user can sign in. */
import { z } from 'zod';
import {
  type AccountLogRecordBase,
  createUpsertPatch,
  defineLogEntryType,
  defineRecordKind,
  entityId,
  timestampSchema,
} from '../kind.js';

const linked = z.object({
  id: entityId,
  provider: z.string().max(255),
  issuer: z.string().max(1024),
  /** The hash by which the directory looks up this identity. */
  hash: z.string().length(64),
  /** The e-mail address that the OpenID provider reported when the identity was linked. For display only. */
  email: z.string().max(255),
  createdAt: timestampSchema,
});
type Linked = Omit<z.output<typeof linked>, 'id'>;

export interface OpenIdIdentityRecord extends AccountLogRecordBase, Linked {
  revoked: boolean;
}

export const openIdIdentityKind = defineRecordKind<OpenIdIdentityRecord, Linked>()({
  defaults: { revoked: false },
  entries: {
    'identity.linked': defineLogEntryType({
      said: 'links an OpenID Connect identity to the account',
      schema: linked,
      patches: (payload) => [createUpsertPatch('identity', payload, { creates: true })],
      thing: 'settings',
      blobs: 'none',
    }),
    'identity.unlinked': defineLogEntryType({
      said: 'unlinks an OpenID Connect identity from the account',
      schema: z.object({ id: entityId }),
      patches: ({ id }) => [{ kind: 'identity', id, once: ['revoked'] }],
      thing: 'settings',
      blobs: 'none',
    }),
  },
});
