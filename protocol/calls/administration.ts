/**
 * Calls with which an institution administers its users whose home is another node. See
 * docs/design/protocol/account.md.
 */
import { z } from 'zod';
import { timestampSchema } from '../account/kind.js';
import { defineCall } from '../wire/rpc.js';
import { entityId, peerId, signedTokenSchema } from './shapes.js';

const text = z.string().max(2048);
const notification = z.object({
  source: text,
  variant: z.enum(['info', 'warning', 'urgent']),
  category: z.literal('message'),
  content: z.object({ subject: text, message: z.string().max(16_384) }),
  publishedAt: timestampSchema.optional(),
  expiresAt: timestampSchema.nullish(),
});

const userAction = z.discriminatedUnion('type', [
  /** With `byOwner`, the account also stops sharing. */
  z.object({ type: z.literal('disable'), disabled: z.boolean(), byOwner: z.boolean().optional() }),
  z.object({ type: z.literal('purge') }),
  z.object({ type: z.literal('verify') }),
  z.object({ type: z.literal('rename'), email: text.optional(), username: text.optional() }),
  z.object({ type: z.literal('set-password'), password: text, confirm: text.nullish() }),
  z.object({ type: z.literal('password-link') }),
  z.object({ type: z.literal('create-key'), replaces: z.boolean() }),
  z.object({ type: z.literal('revoke-keys') }),
  z.object({ type: z.literal('revoke-key'), key: entityId }),
  z.object({ type: z.literal('revoke-access'), identities: z.boolean() }),
  /** Signs out one session, or all of them if `session` is omitted. */
  z.object({ type: z.literal('sign-out'), session: entityId.optional() }),
  z.object({ type: z.literal('notify'), notification }),
  /** Sets whether volunteers may see the user's data. */
  z.object({ type: z.literal('volunteers'), allowed: z.boolean() }),
  /** Signs in a user whom the institution's directory or proxy has authenticated. */
  z.object({ type: z.literal('sign-in') }),
]);
export type AdminActionOnUser = z.output<typeof userAction>;

const nothing = z.object({});
export const adminActionResultSchemas = {
  disable: nothing,
  purge: nothing,
  verify: nothing,
  rename: nothing,
  'set-password': nothing,
  'password-link': z.object({ url: z.string().max(16_384), hours: z.number() }),
  'create-key': z.object({ key: text }),
  'revoke-keys': nothing,
  'revoke-key': nothing,
  'revoke-access': z.object({ keys: z.number() }),
  'sign-out': nothing,
  notify: z.object({ sent: z.boolean() }),
  volunteers: nothing,
  'sign-in': z.object({ home: peerId, handOff: signedTokenSchema.optional() }),
};
export type AdminActionResult<A extends AdminActionOnUser> = z.output<(typeof adminActionResultSchemas)[A['type']]>;

/**
 * Performs an administrative action on a user. The caller must be a node of the user's institution.
 * @throws `accounts/elsewhere`, `accounts/other-institution`
 */
export const administerUserCall = defineCall({
  protocol: 'account',
  name: 'administer',
  request: z.object({ account: entityId, action: userAction }),
  response: z.record(z.string().max(64), z.union([z.string().max(16_384), z.number(), z.boolean()])),
});
