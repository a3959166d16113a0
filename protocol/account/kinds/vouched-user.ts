/**
 * The users whom an institution's directory or proxy signs in. These are records of the institution's log, which
 * cannot be erased, so they contain no names. See docs/design/decisions/114-vouched-users.md.
 */
import { z } from 'zod';
import {
  type AccountLogRecordBase,
  createUpsertPatch,
  defineLogEntryType,
  defineRecordKind,
  entityId,
  timestampSchema,
} from '../kind.js';

export const VOUCHED_USER_GRANTS_MAX = 2000;

const saved = z.object({
  /** The account's id. */
  id: entityId,
  /**
   * - `optional`: the person with the account's address may claim it. Until then it is an ordinary account.
   * - `expected`: likewise, but it has no password meanwhile.
   * - `active`: claimed. `suspended`: no longer in the directory. `released`: an ordinary account again.
   */
  state: z.enum(['optional', 'expected', 'active', 'suspended', 'released']),
  /** The identity provider that authenticates the user, such as `ldap dc=example,dc=org`. */
  source: z.string().max(1024),
  /** SHA-256 of the person's identity at the source or, until the account is claimed, of its address. */
  subject: z.string().max(64),
  /** The query with which the source finds the person again. Empty if there is none. */
  handle: z.string().max(2048),
  /** The roles and groups that the user has only because the source said so. */
  granted: z.array(entityId).max(VOUCHED_USER_GRANTS_MAX),
  /** When sessions and keys stop working unless the source vouches again. Only for a source that cannot be asked. */
  lapsesAt: timestampSchema.nullish(),
});
export type VouchedUser = z.output<typeof saved>;

export interface VouchedUserRecord extends AccountLogRecordBase, VouchedUser {}

export const vouchedUserKind = defineRecordKind<VouchedUserRecord, Omit<VouchedUser, 'id'>>()({
  defaults: {},
  entries: {
    'vouched_user.saved': defineLogEntryType({
      said: "records in an institution's log that its directory or proxy signs a user in, or no longer does",
      schema: saved,
      patches: (payload) => [createUpsertPatch('vouchedUser', payload, { creates: true })],
      thing: 'settings',
      blobs: 'none',
    }),
  },
});
