/**
 * Heartbeats: a member signs its announcement again in each interval, with its current load, and members fetch the newer
 * ones from each other in batches. Gossipsub would cost each member several messages and a second signature check for
 * every heartbeat.
 * Heartbeats only inform. Liveness is decided by detector.ts, so an old heartbeat cannot revive a member.
 */
import { z } from 'zod';
import {
  ANNOUNCEMENT_CHARS_MAX,
  ANNOUNCEMENT_RESPONSE_CHARS_MAX,
  HEARTBEATS_PER_RESPONSE_MAX,
  TRACKED_PEERS_MAX,
} from '../wire/limits.js';
import { defineCall } from '../wire/rpc.js';
import { type MemberLoad, type MemberNodeAnnouncement, peerFailureAccusationSchema } from './announcement.js';
import { applyHeartbeatRenewal, heartbeatRenewalSchema, toHeartbeatRenewal } from './heartbeat-renewal.js';

const INTERVAL_MS_MIN = 10_000;
const INTERVAL_MS_PER_MEMBER = 1000;

const count = z.number().int().nonnegative();

export const fetchHeartbeatsCall = defineCall({
  protocol: 'members',
  name: 'heartbeats',
  request: z.object({
    /** The node number of each member whose next heartbeat is due, with the boot and beat that the caller has, or zeros. */
    wanted: z.array(z.tuple([count, count, count])).max(TRACKED_PEERS_MAX),
  }),
  response: z.object({
    /** The node number, the age in milliseconds, and the whole announcement or its renewal. */
    heartbeats: z
      .array(z.tuple([count, count, z.union([z.string().min(1).max(ANNOUNCEMENT_CHARS_MAX), heartbeatRenewalSchema])]))
      .max(HEARTBEATS_PER_RESPONSE_MAX),
    /** The accusations against the signers, without which a caller would take a dead member that is new to it as alive. */
    accusations: z.array(peerFailureAccusationSchema).max(HEARTBEATS_PER_RESPONSE_MAX),
  }),
});
export type WantedHeartbeat = z.output<typeof fetchHeartbeatsCall.request>['wanted'][number];
type SentHeartbeat = z.output<typeof fetchHeartbeatsCall.response>['heartbeats'][number];

/** A member's last heartbeat, as a peer list shows it. */
export interface MemberHeartbeat extends MemberLoad, Pick<MemberNodeAnnouncement, 'state' | 'freeBytes'> {
  /** An upper bound of the time since the member signed it. */
  ageMs: number;
}

interface DatedHeartbeat {
  announcement: MemberNodeAnnouncement;
  token: string;
  nodeNumber: number;
  /** The earliest time at which it can have been signed, on this process's monotonic clock. */
  signedAt: number;
}

interface StoredHeartbeat extends DatedHeartbeat {
  /** The earliest known beat of this boot from which a renewal rebuilds this heartbeat. */
  renewsFromBeat: number;
}

/** Returns the time between a member's heartbeats. Each member thus verifies at most one heartbeat per second. */
export function getHeartbeatIntervalMs(members: number): number {
  return Math.max(INTERVAL_MS_MIN, members * INTERVAL_MS_PER_MEMBER);
}

/**
 * Returns the time between a member's requests for heartbeats. Each round about doubles the members that have a
 * heartbeat, and an interval has twice the rounds that this needs. A small network needs only one for each peer.
 */
export function getHeartbeatRoundMs(members: number): number {
  const rounds = Math.min(members - 1, 2 * Math.log2(members));
  return getHeartbeatIntervalMs(members) / (members > 1 ? rounds : 1);
}

/** Whether a heartbeat shows that a further job would have to wait at its member. */
export function isBusy(heartbeat: MemberHeartbeat | undefined): boolean {
  return heartbeat?.freeSlots === 0;
}

/** Each member's newest heartbeat of known age. The caller removes former members, which limits the size. */
export class HeartbeatTable {
  private readonly heartbeats = new Map<string, StoredHeartbeat>();

  get(peer: string, now: number): MemberHeartbeat | undefined {
    const dated = this.heartbeats.get(peer);
    if (dated?.announcement.heartbeat === undefined) return undefined;
    const { state, freeBytes } = dated.announcement;
    const { beat: _, ...load } = dated.announcement.heartbeat;
    return { state, ...load, freeBytes, ageMs: getAgeMs(dated, now) };
  }

  /** Stores a heartbeat if it is newer than the stored one. A repeated heartbeat therefore never becomes younger. */
  keep(dated: DatedHeartbeat): void {
    const renewal = toHeartbeatRenewal(dated);
    if (renewal === undefined) return;
    const { announcement } = dated;
    const stored = this.heartbeats.get(announcement.peer);
    if (stored !== undefined && !isAfter(positionOf(announcement), positionOf(stored.announcement))) return;
    const isRenewal = stored !== undefined && applyHeartbeatRenewal(stored.token, renewal) === dated.token;
    const [beat] = renewal;
    this.heartbeats.set(announcement.peer, { ...dated, renewsFromBeat: isRenewal ? stored.renewsFromBeat : beat });
  }

  forget(peer: string): void {
    this.heartbeats.delete(peer);
  }

  /**
   * Returns a request for a member's next heartbeat, with the token that a renewal would apply to. Returns undefined while
   * the stored one is younger than the interval and has the member's `latestChange`, because no newer one exists then.
   */
  findWanted(
    member: { peerId: string; nodeNumber: number },
    latestChange: MemberNodeAnnouncement | undefined,
    { now, intervalMs }: { now: number; intervalMs: number },
  ): { wanted: WantedHeartbeat; token?: string } | undefined {
    const stored = this.heartbeats.get(member.peerId);
    if (stored === undefined) return { wanted: [member.nodeNumber, 0, 0] };
    const position = positionOf(stored.announcement);
    const lacksChange = latestChange !== undefined && isAfter(positionOf(latestChange), position);
    if (!lacksChange && getAgeMs(stored, now) < intervalMs) return undefined;
    return { wanted: [member.nodeNumber, ...position], token: stored.token };
  }

  /** Returns the `wanted` heartbeats that this table has, as far as they fit in a response. */
  listNewer(wanted: readonly WantedHeartbeat[], now: number): { peer: string; sent: SentHeartbeat }[] {
    const positions = new Map(wanted.map(([nodeNumber, ...position]) => [nodeNumber, position]));
    const newer: { peer: string; sent: SentHeartbeat }[] = [];
    let chars = 0;
    for (const [peer, stored] of this.heartbeats) {
      const position = positions.get(stored.nodeNumber);
      if (position === undefined || !isAfter(positionOf(stored.announcement), position)) continue;
      if (stored.token.length > ANNOUNCEMENT_CHARS_MAX) continue;
      chars += stored.token.length;
      if (chars > ANNOUNCEMENT_RESPONSE_CHARS_MAX || newer.length === HEARTBEATS_PER_RESPONSE_MAX) break;
      const [boot, beat] = position;
      const canRenew = boot === stored.announcement.boot && beat >= stored.renewsFromBeat;
      const content = (canRenew ? toHeartbeatRenewal(stored) : undefined) ?? stored.token;
      newer.push({ peer, sent: [stored.nodeNumber, getAgeMs(stored, now), content] });
    }
    return newer;
  }
}

type Position = readonly [boot: number, beat: number];

function positionOf({ boot, heartbeat }: MemberNodeAnnouncement): Position {
  return [boot, heartbeat?.beat ?? 0];
}

function isAfter([boot, beat]: Position, [otherBoot, otherBeat]: Position): boolean {
  return boot > otherBoot || (boot === otherBoot && beat > otherBeat);
}

function getAgeMs({ signedAt }: DatedHeartbeat, now: number): number {
  return Math.min(Number.MAX_SAFE_INTEGER, Math.ceil(now - signedAt));
}
