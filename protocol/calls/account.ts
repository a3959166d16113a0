/**
 * `/galaxy/account/1`, between nodes: operations that only an account's home node may perform, requested by the node
 * that the user is visiting before sign-in. See docs/design/protocol/account.md.
 */

import { z } from 'zod';
import { roleIdsSchema } from '../account/kind.js';
import { landingRequestContentSchema } from '../account/kinds/landing.js';
import { SHAREABLE_ITEM_KINDS } from '../account/kinds/shareable.js';
import { defineCall } from '../wire/rpc.js';
import { entityId, peerId, signedTokenSchema } from './shapes.js';
import { volunteerNameSchema } from './volunteer.js';

/** Maximum number of jobs in one warning, and so in one notification. */
export const WARNED_JOBS_PER_CALL_MAX = 200;

/** A sign-in result: the home node, and a token that signs the user's browser in to the network. */
const signInResponse = z.object({ home: peerId, handOff: signedTokenSchema.optional() });

const restrictionChange = z.object({ dataset: entityId, access: roleIdsSchema });
export type DatasetAccessRolesChange = z.output<typeof restrictionChange>;
export const DATASET_ACCESS_CHANGES_PER_CALL = 100;

export const homeNodeAccountCalls = {
  /** E-mails the account's owner a password reset link, if the home node can send e-mail. */
  sendLink: defineCall({
    protocol: 'account',
    name: 'send-link',
    request: z.object({ account: entityId }),
    response: z.object({}),
  }),
  /**
   * Sets a new password using a reset link, and signs the user in.
   * @throws `accounts/bad-link`, `accounts/invalid`
   */
  choosePassword: defineCall({
    protocol: 'account',
    name: 'choose-password',
    request: z.object({
      account: entityId,
      link: z.string().max(8192),
      password: z.string().min(1).max(1024),
      revokesKeys: z.boolean().optional(),
    }),
    // `areKeysRevoked` confirms `revokesKeys`. Without it, a caller of 0.6.0 tells the user that the keys remain.
    response: signInResponse.extend({ areKeysRevoked: z.boolean().optional() }),
  }),
  /**
   * Signs a user in with an OpenID Connect ID token, which the home node verifies.
   * @throws `openid/refused`, `openid/no-provider`
   */
  enter: defineCall({
    protocol: 'account',
    name: 'enter',
    request: z.object({
      account: entityId,
      issuer: z.string().max(1024),
      idToken: z.string().max(32_768),
      nonce: z.string().max(255),
    }),
    response: signInResponse,
  }),
  /**
   * Asks the home node to fetch the work that a user did anonymously on the calling node, and to copy it into the
   * account once.
   * @throws `accounts/not-found`
   */
  takeVisitor: defineCall({
    protocol: 'account',
    name: 'take-visitor',
    request: z.object({ account: entityId, visitor: entityId }),
    response: z.object({}),
  }),
  /**
   * Reads or claims a landing request that an external site created on the called node. `content` is absent if there is
   * no such request.
   * @throws `landings/…`
   */
  landing: defineCall({
    protocol: 'account',
    name: 'landing',
    request: z.object({
      uuid: z.uuid(),
      runs: landingRequestContentSchema.shape.runs,
      account: entityId.optional(),
      claim: z.object({ secret: z.string().max(1024).optional() }).optional(),
    }),
    response: z.object({ content: landingRequestContentSchema.optional() }),
  }),
  /**
   * Tells the home of `account` that the access restrictions of some datasets changed, so that it updates their copies
   * in its libraries.
   */
  restrictCopies: defineCall({
    protocol: 'account',
    name: 'restrict-copies',
    request: z.object({ account: entityId, changes: z.array(restrictionChange).max(DATASET_ACCESS_CHANGES_PER_CALL) }),
    response: z.object({}),
  }),
  /** Leaves a controlled copy to its holder, for an administrator at the calling node. */
  releaseCopy: defineCall({
    protocol: 'account',
    name: 'release-copy',
    request: z.object({ account: entityId, dataset: entityId }),
    response: z.object({ released: z.number().int().nonnegative() }),
  }),
  /** Tells the home of `account` that a history was used at the calling node, so that it does not expire. */
  recordUse: defineCall({
    protocol: 'account',
    name: 'record-use',
    // `isByOwner` also restores an expired history.
    request: z.object({ account: entityId, history: entityId, isByOwner: z.literal(true).optional() }),
    response: z.object({}),
  }),
  /** Tells the home of `account` that these jobs ran, without a check, on a volunteer that has turned out to be faulty. */
  warnOfResults: defineCall({
    protocol: 'account',
    name: 'warn-of-results',
    request: z.object({
      account: entityId,
      volunteer: volunteerNameSchema,
      jobs: z.array(entityId).min(1).max(WARNED_JOBS_PER_CALL_MAX),
    }),
    response: z.object({}),
  }),
  /** Asks whether a user can be given a share. Releases up to 0.6.0 lack this call and the next. */
  checkRecipient: defineCall({
    protocol: 'account',
    name: 'check-recipient',
    request: z.object({ account: entityId }),
    response: z.object({ isDeleted: z.boolean(), isAddressClaimed: z.boolean() }),
  }),
  /** When the user last signed in at her home, as far as its audit log goes back. */
  lastSignIn: defineCall({
    protocol: 'account',
    name: 'last-sign-in',
    request: z.object({ account: entityId }),
    response: z.object({ at: z.number().nullable() }),
  }),
  /** Notifies a user of an item that its owner has shared with her. It has no names, which could never be erased. */
  announceShare: defineCall({
    protocol: 'account',
    name: 'announce-share',
    request: z.object({ account: entityId, owner: entityId, kind: z.enum(SHAREABLE_ITEM_KINDS), item: entityId }),
    response: z.object({}),
  }),
};

export const SUSPECT_MARKS_PER_CALL_MAX = 1000;

/** Tells any member the marks by which it recognises copies of results that may be wrong. */
export const suspectMarksCall = defineCall({
  protocol: 'account',
  name: 'suspect-marks',
  request: z.object({
    marks: z
      .array(
        z
          .string()
          .max(45)
          .regex(/^[a-z2-7]{12}\.[0-9a-f]{32}$/),
      )
      .max(SUSPECT_MARKS_PER_CALL_MAX),
  }),
  response: z.object({}),
});
