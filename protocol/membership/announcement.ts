/**
 * What members gossip about each other. An *announcement* is a member's signed word about itself: said at its start, when
 * its state or address changes, when it was accused, and when it stops; anybody may hand it on. An *accusation* says that a
 * member does not answer. Changes only: nobody who is well and does the same as before says anything.
 */
import { z } from 'zod';
import { networkSchema } from '../trust/credential.js';
import { peerIdSchema, type Signer } from '../trust/identity.js';
import { openToken, signToken } from '../trust/signed.js';
import { GOSSIP_BYTES_MAX } from '../wire/limits.js';
import { membershipErrors } from './errors.js';
import { NODE_STATES } from './heartbeat.js';

const KIND = 'announcement';

export const FOLLOWERS_MAX = 16;

const count = z.number().int().nonnegative();

const announcementSchema = z.object({
  network: networkSchema,
  /** Rises with each start of the process. */
  boot: count.max(Number.MAX_SAFE_INTEGER),
  /** Rises when it refutes an accusation: one that names a lower number is settled. */
  refutation: count.max(2 ** 40),
  /** Rises with each announcement of one boot. */
  sequence: count.max(2 ** 40),
  state: z.enum(NODE_STATES),
  /** The process ends, as it should: nobody needs to find out. */
  leaves: z.boolean().optional(),
  publicUrl: z.string().max(512).nullable(),
  addresses: z.array(z.string().min(1).max(512)).max(32),
  capacityBytes: count,
  /** Told again by `isOtherSpace` only. */
  freeBytes: count,
  version: z.string().min(1).max(64),
  /** The nodes that follow its logs and have caught up. Readers trust their copies while it is down. Absent before 0.3.0. */
  followers: z.array(peerIdSchema).max(FOLLOWERS_MAX).optional(),
});
type Said = z.output<typeof announcementSchema>;

export interface Announcement extends Omit<Said, 'network'> {
  peer: string;
}

export function issueAnnouncement(signer: Signer, said: Said): string {
  return signToken(signer, KIND, announcementSchema.parse(said));
}

/** Errors: `trust/malformed`, `trust/wrong-kind`, `trust/bad-signature`; `membership/malformed-change` for another network. */
export function openAnnouncement(token: string, network: string): Announcement {
  const { payload, signer } = openToken(token, KIND, announcementSchema);
  const { network: found, ...said } = payload;
  if (found !== network) throw membershipErrors('malformed-change', { reason: 'it is of another network' });
  return { peer: signer, ...said };
}

/**
 * `refused`: the connection ended, and nobody takes a new one: the process is gone. `silent`: no answer came in time, which may
 * also be the line's fault.
 */
export const ACCUSATION_CAUSES = ['refused', 'silent'] as const;

export const accusationSchema = z.object({
  peer: peerIdSchema,
  /** Of the last announcement that the accuser knows: an accusation that names older numbers is settled. */
  boot: count,
  refutation: count.max(2 ** 39),
  cause: z.enum(ACCUSATION_CAUSES),
  /** The accuser has waited in vain for a refutation. */
  isDead: z.boolean(),
});
export type Accusation = z.output<typeof accusationSchema>;

const changeSchema = z.union([
  z.object({ announcement: z.string().min(1).max(GOSSIP_BYTES_MAX) }),
  z.object({ accusation: accusationSchema }),
]);
export type Change = z.output<typeof changeSchema>;

export function changesTopic(network: string): string {
  return `/galaxy/${network}/changes/1`;
}

export function encodeChange(change: Change): Uint8Array {
  return Buffer.from(JSON.stringify(change));
}

/** Error: `membership/malformed-change`. */
export function decodeChange(bytes: Uint8Array): Change {
  let value: unknown;
  try {
    value = JSON.parse(Buffer.from(bytes).toString('utf8'));
  } catch {
    throw membershipErrors('malformed-change', { reason: 'it is not JSON' });
  }
  const parsed = changeSchema.safeParse(value);
  if (parsed.success) return parsed.data;
  throw membershipErrors('malformed-change', { reason: parsed.error.issues[0]?.message ?? 'not valid' });
}

/** Free space changes all the time; it is told again when it is a fifth more or less than was told last. */
export function isOtherSpace(toldBytes: number, bytes: number): boolean {
  return Math.abs(Math.log2((bytes + 1) / (toldBytes + 1))) > 0.25;
}
