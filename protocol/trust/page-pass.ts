/**
 * The token with which an open page reaches its user's new home, where it has no cookie. It stands for the page's
 * session, and ends with it. See "Pages that outlive their node" in docs/design/protocol/http.md.
 */
import { z } from 'zod';
import { entityIdSchema } from '../wire/ids.js';

export const PAGE_PASS_KIND = 'page-pass';
export const PAGE_PASS_HEADER = 'x-galaxy-pass';
export const PAGE_PASS_LIFETIME_MS_MAX = 12 * 3_600_000;

const millis = z.number().int().nonnegative();

/** What the home states about the session and the page. */
export const pagePassClaimsSchema = z.object({
  account: entityIdSchema,
  /** The session's id. */
  id: z.string().regex(/^[0-9a-f]{16}$/),
  /** The pass ends once the account's sessions are revoked at a later time than this. */
  cutoff: millis,
  csrf: z.string().regex(/^[0-9a-f]{32}$/),
  /** The page's origin. Browsers can use the pass from no other. */
  origin: z.string().max(512),
  /** The PeerId of the node that issued the page's first pass. Its revocation ends the renewals. */
  node: z.string().max(128),
});
export type PagePassClaims = z.output<typeof pagePassClaimsSchema>;

export const pagePassSchema = pagePassClaimsSchema.extend({
  issuedAt: millis,
  expiresAt: millis,
  /** The home's lease, if the home has signed the pass instead of the coordinator. */
  lease: z.string().max(2048).optional(),
});
export type PagePass = z.output<typeof pagePassSchema>;

/** Limits the cutoff to the present, because no revocation of the account's sessions would reach a later one. */
export function buildPagePass(claims: PagePassClaims, now: number, lifetimeMs: number): PagePass {
  return { ...claims, cutoff: Math.min(claims.cutoff, now), issuedAt: now, expiresAt: now + lifetimeMs };
}
