/**
 * The legacy heartbeat, which nodes that predate announcements (announcement.ts) gossip every few seconds and expect
 * from others. It carries only hints, so losing one is harmless.
 */
import { z } from 'zod';
import { geoCoordinatesSchema, timestampMsSchema } from '../trust/credential.js';
import { peerIdSchema } from '../trust/identity.js';
import { GOSSIP_HEARTBEAT_BYTES_MAX, REGISTRATION_CLOCK_SKEW_MS_MAX } from '../wire/limits.js';
import { membershipGossipErrors } from './errors.js';

/** The states that a node reports for itself. Its liveness is determined by its peers (liveness.ts). */
export const NODE_STATES = ['joining', 'serving', 'draining', 'drained'] as const;
export type NodeState = (typeof NODE_STATES)[number];

const count = z.number().int().nonnegative().max(Number.MAX_SAFE_INTEGER);

export const gossipHeartbeatSchema = z.object({
  peerId: peerIdSchema,
  /** Increases with each start of the process. */
  boot: count,
  /** Increases with each heartbeat within one boot. */
  sequence: count,
  state: z.enum(NODE_STATES),
  /** The node's public URL, or null if browsers reach it only through the coordinator. */
  publicUrl: z
    .url({ protocol: /^https?$/ })
    .max(300)
    .nullable(),
  location: geoCoordinatesSchema.nullable(),
  /** Maximum number of concurrent jobs. */
  slots: count,
  queued: count,
  running: count,
  freeBytes: count,
  /** The size of the node's under-replicated data, and the age of the oldest. */
  replicationLag: z.object({ bytes: count, ageMs: count }),
  /** The program's version. */
  version: z.string().min(1).max(40),
  hearsCoordinator: z.boolean(),
  /** Milliseconds since 1970 by the sender's clock. */
  sentAt: timestampMsSchema,
  /** Set if the sender uses announcements (announcement.ts) and needs no heartbeats. Older versions omit it. */
  announces: z.boolean().optional(),
});
export type GossipHeartbeat = z.output<typeof gossipHeartbeatSchema>;

export function encodeHeartbeat(digest: GossipHeartbeat): Uint8Array {
  const bytes = Buffer.from(JSON.stringify(gossipHeartbeatSchema.parse(digest)));
  if (bytes.byteLength > GOSSIP_HEARTBEAT_BYTES_MAX)
    throw new Error(`a heartbeat of ${bytes.byteLength} bytes exceeds the size limit`);
  return bytes;
}

/**
 * Parses a heartbeat.
 * @throws `membership/malformed-digest`
 */
export function decodeHeartbeat(bytes: Uint8Array): GossipHeartbeat {
  const malformed = (reason: string) => membershipGossipErrors('malformed-digest', { reason });
  if (bytes.byteLength > GOSSIP_HEARTBEAT_BYTES_MAX) throw malformed(`it is too large (${bytes.byteLength} bytes)`);
  let value: unknown;
  try {
    value = JSON.parse(Buffer.from(bytes).toString('utf8'));
  } catch {
    throw malformed('it is not JSON');
  }
  const parsed = gossipHeartbeatSchema.safeParse(value);
  if (parsed.success) return parsed.data;
  const issue = parsed.error.issues[0];
  throw malformed(`${issue?.path.join('.') || 'it'}: ${issue?.message ?? 'not valid'}`);
}

/** Whether heartbeat `a` is newer than `b`, by boot and sequence number. */
export function isNewerHeartbeat(
  a: Pick<GossipHeartbeat, 'boot' | 'sequence'>,
  b: Pick<GossipHeartbeat, 'boot' | 'sequence'>,
): boolean {
  return a.boot > b.boot || (a.boot === b.boot && a.sequence > b.sequence);
}

export function heartbeatTopic(network: string): string {
  return `/galaxy/${network}/heartbeat/1`;
}

/**
 * Returns the heartbeat interval that limits the network to 25 per second. Every peer verifies each one, and a core
 * manages about 400 per second.
 */
export function gossipIntervalMs(members: number): number {
  return members <= 50 ? 2000 : members * 40;
}

export type HeartbeatValidationResult =
  | { verdict: 'accept'; digest: GossipHeartbeat }
  | { verdict: 'ignore' | 'reject'; reason: string; peer?: string };

/** Validates a gossiped heartbeat: rejects what no honest member would send, and ignores what may just be stale. */
export function validateHeartbeat(
  from: string,
  bytes: Uint8Array,
  known: {
    admits: (peer: string) => boolean;
    last: (peer: string) => Pick<GossipHeartbeat, 'boot' | 'sequence'> | undefined;
    now: number;
  },
): HeartbeatValidationResult {
  if (!known.admits(from)) return { verdict: 'ignore', reason: 'not a member', peer: from };
  let digest: GossipHeartbeat;
  try {
    digest = decodeHeartbeat(bytes);
  } catch (error) {
    return { verdict: 'reject', reason: (error as Error).message, peer: from };
  }
  if (digest.peerId !== from) return { verdict: 'reject', reason: 'its PeerId does not match the sender', peer: from };
  if (Math.abs(digest.sentAt - known.now) > REGISTRATION_CLOCK_SKEW_MS_MAX) {
    return { verdict: 'ignore', reason: 'its clock is off', peer: from };
  }
  const last = known.last(from);
  if (last !== undefined && !isNewerHeartbeat(digest, last))
    return { verdict: 'ignore', reason: 'not newer', peer: from };
  return { verdict: 'accept', digest };
}
