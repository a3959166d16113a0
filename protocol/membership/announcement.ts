/**
 * Membership gossip messages. An announcement is a member's signed statement about itself, which any peer may relay. It
 * is published when the member starts, stops, changes state or address, or is suspected, and is renewed in between as
 * the member's heartbeat (heartbeats.ts). An accusation reports that a member is not responding.
 */
import { z } from 'zod';
import { networkNameSchema } from '../trust/credential.js';
import { peerIdSchema, type Signer } from '../trust/identity.js';
import { signToken, verifySignedToken } from '../trust/signed.js';
import { GOSSIP_MESSAGE_BYTES_MAX } from '../wire/limits.js';
import { membershipGossipErrors } from './errors.js';

const KIND = 'announcement';

export const ANNOUNCED_ACCOUNT_LOG_PARTNERS_MAX = 16;

const count = z.number().int().nonnegative();

/** The states that a node reports for itself. Its liveness is determined by its peers (detector.ts). */
const NODE_STATES = ['joining', 'serving', 'draining', 'drained'] as const;

const loadSchema = z.object({
  slots: count,
  /** The slots that no running job takes. */
  freeSlots: count,
  running: count,
  queued: count,
  /** Bytes that the member has accepted but not yet fully replicated. */
  atRiskBytes: count,
});
export type MemberLoad = z.output<typeof loadSchema>;

const announcementSchema = z.object({
  network: networkNameSchema,
  /** Increases with each start of the process. */
  boot: count.max(Number.MAX_SAFE_INTEGER),
  /**
   * SWIM's incarnation number. It increases when the member refutes an accusation, which voids those with a lower
   * number.
   */
  refutation: count.max(2 ** 40),
  /** Increases with each change within one boot. A heartbeat that only renews the load and free space repeats it. */
  sequence: count.max(2 ** 40),
  state: z.enum(NODE_STATES),
  /** Set if the process is shutting down cleanly, so that peers need not detect a failure. */
  leaves: z.boolean().optional(),
  publicUrl: z.string().max(512).nullable(),
  addresses: z.array(z.string().min(1).max(512)).max(32),
  capacityBytes: count,
  /** Free space. Only a significant difference counts as a change; see `isSignificantFreeSpaceChange`. */
  freeBytes: count,
  /** Cores that the member can lend besides its own slots. Absent if there are none. */
  spareCores: count.optional(),
  /** When the member last lost files with a disk. Peers then audit it. Absent if never. */
  lostAt: count.max(Number.MAX_SAFE_INTEGER).optional(),
  version: z.string().min(1).max(64),
  /** The member's up-to-date log partners, whose copies readers trust while it is down. */
  followers: z.array(peerIdSchema).max(ANNOUNCED_ACCOUNT_LOG_PARTNERS_MAX).optional(),
  /** The member's load. `beat` increases with each announcement within one boot. A member of 0.6.0 omits it. */
  heartbeat: loadSchema.extend({ beat: count.max(2 ** 40) }).optional(),
});
type AnnouncementPayload = z.output<typeof announcementSchema>;

export interface MemberNodeAnnouncement extends Omit<AnnouncementPayload, 'network'> {
  peer: string;
}

export function issueMembershipAnnouncement(signer: Signer, fields: AnnouncementPayload): string {
  return signToken(signer, KIND, announcementSchema.parse(fields));
}

/**
 * Verifies and parses a signed announcement.
 * @throws `trust/malformed`, `trust/wrong-kind`, `trust/bad-signature`, or `membership/malformed-change` if it is for
 * another network
 */
export function verifyMemberAnnouncement(token: string, network: string): MemberNodeAnnouncement {
  const { payload, signer } = verifySignedToken(token, KIND, announcementSchema);
  const { network: found, ...fields } = payload;
  if (found !== network) throw membershipGossipErrors('malformed-change', { reason: 'it belongs to another network' });
  return { peer: signer, ...fields };
}

/**
 * Why a member is suspected. `refused`: its connection closed and new ones are refused, so the process is gone.
 * `silent`: a probe timed out, which may be a network fault.
 */
export const PEER_FAILURE_CAUSES = ['refused', 'silent'] as const;

export const peerFailureAccusationSchema = z.object({
  peer: peerIdSchema,
  /**
   * The suspected member's boot number, from its latest announcement known to the accuser. Accusations with outdated
   * numbers are ignored.
   */
  boot: count,
  refutation: count.max(2 ** 39),
  cause: z.enum(PEER_FAILURE_CAUSES),
  /** Whether the accuser's wait for a refutation has timed out. */
  isDead: z.boolean(),
});
export type PeerFailureAccusation = z.output<typeof peerFailureAccusationSchema>;

const changeSchema = z.union([
  z.object({ announcement: z.string().min(1).max(GOSSIP_MESSAGE_BYTES_MAX) }),
  z.object({ accusation: peerFailureAccusationSchema }),
]);
export type MembershipGossipMessage = z.output<typeof changeSchema>;

export function membershipGossipTopic(network: string): string {
  return `/galaxy/${network}/changes/1`;
}

export function encodeMembershipGossip(change: MembershipGossipMessage): Uint8Array {
  return Buffer.from(JSON.stringify(change));
}

/**
 * Parses a membership gossip message.
 * @throws `membership/malformed-change`
 */
export function decodeMembershipGossip(bytes: Uint8Array): MembershipGossipMessage {
  let value: unknown;
  try {
    value = JSON.parse(Buffer.from(bytes).toString('utf8'));
  } catch {
    throw membershipGossipErrors('malformed-change', { reason: 'it is not JSON' });
  }
  const parsed = changeSchema.safeParse(value);
  if (parsed.success) return parsed.data;
  throw membershipGossipErrors('malformed-change', { reason: parsed.error.issues[0]?.message ?? 'not valid' });
}

/**
 * Whether free space differs by more than about a fifth from the last reported value, and so should be reported again.
 */
export function isSignificantFreeSpaceChange(reportedBytes: number, bytes: number): boolean {
  return Math.abs(Math.log2((bytes + 1) / (reportedBytes + 1))) > 0.25;
}
