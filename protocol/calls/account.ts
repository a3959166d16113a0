/**
 * `/galaxy/account/1`, between nodes: what only an account's home may do, asked by the node where its owner is before she
 * has signed in. See docs/protocol/account.md.
 */
import { z } from 'zod';
import { roles } from '../account/kind.js';
import { landingContent } from '../account/kinds/landing.js';
import { defineCall } from '../wire/rpc.js';
import { entityId, peerId, token } from './shapes.js';

/** What lets her browser in: a hand-off of the network's, as after a sign-in with a password. */
const letIn = z.object({ home: peerId, handOff: token.optional() });

const restrictionChange = z.object({ dataset: entityId, access: roles });
export type RestrictionChange = z.output<typeof restrictionChange>;
export const RESTRICTIONS_PER_CALL = 100;

export const accountCalls = {
  /** Sends its owner a link to choose a new password, if the home can send e-mail. */
  sendLink: defineCall({
    protocol: 'account',
    name: 'send-link',
    request: z.object({ account: entityId }),
    response: z.object({}),
  }),
  /** Errors: `accounts/bad-link`, `accounts/invalid`. */
  choosePassword: defineCall({
    protocol: 'account',
    name: 'choose-password',
    request: z.object({ account: entityId, link: z.string().max(8192), password: z.string().min(1).max(1024) }),
    response: letIn,
  }),
  /** An OpenID Connect provider has said who she is; the home makes sure of it. Errors: `openid/refused`, `openid/no-provider`. */
  enter: defineCall({
    protocol: 'account',
    name: 'enter',
    request: z.object({
      account: entityId,
      issuer: z.string().max(1024),
      idToken: z.string().max(32_768),
      nonce: z.string().max(255),
    }),
    response: letIn,
  }),
  /**
   * She has signed in at the calling node, where she had worked as a visitor: the home brings that log and writes what is in it
   * into her account, once. Errors: `accounts/not-found`.
   */
  takeVisitor: defineCall({
    protocol: 'account',
    name: 'take-visitor',
    request: z.object({ account: entityId, visitor: entityId }),
    response: z.object({}),
  }),
  /**
   * What a web site has left at the called node, for the home of the account that opens or claims it. Left out: there is no
   * such request. Errors: `landings/…`.
   */
  landing: defineCall({
    protocol: 'account',
    name: 'landing',
    request: z.object({
      uuid: z.uuid(),
      runs: landingContent.shape.runs,
      account: entityId.optional(),
      claim: z.object({ secret: z.string().max(1024).optional() }).optional(),
    }),
    response: z.object({ content: landingContent.optional() }),
  }),
  /** An owner changed the restrictions of her datasets. The home of `account` updates their copies in its libraries. */
  restrictCopies: defineCall({
    protocol: 'account',
    name: 'restrict-copies',
    request: z.object({ account: entityId, changes: z.array(restrictionChange).max(RESTRICTIONS_PER_CALL) }),
    response: z.object({}),
  }),
};
