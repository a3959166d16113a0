/**
 * The short form of a heartbeat, for a member that has an earlier one with the same status. That member rebuilds the
 * signed announcement from both, and verifies it like any other.
 */
import { z } from 'zod';
import { amendToken, getTokenSignature } from '../trust/signed.js';
import type { SignedAnnouncement } from './announcement-store.js';

const count = z.number().int().nonnegative();

/** An array, because field names would add more than half to its size. */
export const heartbeatRenewalSchema = z.tuple([count, count, count, count, count, count, count, z.string().max(86)]);
export type HeartbeatRenewal = z.output<typeof heartbeatRenewalSchema>;

export function toHeartbeatRenewal({ announcement, token }: SignedAnnouncement): HeartbeatRenewal | undefined {
  if (announcement.heartbeat === undefined) return undefined;
  const { beat, slots, freeSlots, running, queued, atRiskBytes } = announcement.heartbeat;
  return [beat, slots, freeSlots, running, queued, atRiskBytes, announcement.freeBytes, getTokenSignature(token)];
}

/** Returns the renewed announcement, which is not yet verified. */
export function applyHeartbeatRenewal(earlierToken: string, renewal: HeartbeatRenewal): string {
  const [beat, slots, freeSlots, running, queued, atRiskBytes, freeBytes, signature] = renewal;
  // The signature covers the order of the fields, which is that of the announcement's schema.
  const heartbeat = { slots, freeSlots, running, queued, atRiskBytes, beat };
  return amendToken(earlierToken, { freeBytes, heartbeat }, signature);
}
