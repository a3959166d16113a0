/** What the registry keeps in memory about one member, and what follows from it at a given time. */

import type { MemberStatus } from '../../protocol/membership/member-status.js';
import type { Clock } from '../../protocol/runtime/clock.js';
import { getLagMs } from '../../protocol/runtime/waiting/loop-lag.js';
import { RoutedUsersNotYetArrived } from './expected-users.js';
import type { LatLon } from './location.js';
import {
  type CoordinatorPeerView,
  createInitialPublicUrlCheck,
  type PeerLoad,
  type PeerRecord,
  type PublicUrlCheckResult,
} from './peer.js';
import {
  computePeerPresence,
  type PeerContactState,
  type PeerPresence,
  type PeerPresenceTimingRules,
} from './presence.js';

export interface PeerEntry {
  record: PeerRecord;
  location: LatLon | undefined;
  /** Location estimated from the node's IP address, used if its credential has none. */
  estimatedLocation?: LatLon | undefined;
  heard: PeerContactState;
  presence: PeerPresence;
  presenceReason: string;
  /** The status as last computed. Undefined until the entry is first reviewed. */
  status?: MemberStatus;
  /** When a drained node was found to have started again, until it registers. */
  resumedAtMs?: number | undefined;
  lostAtMs: number | undefined;
  wellSinceMs: number | undefined;
  awaySinceMs?: number;
  load: PeerLoad | undefined;
  fullSince?: number | undefined;
  url: PublicUrlCheckResult;
  logPartners: readonly string[];
  /** Whether a drain was announced over `/galaxy/handover/1`, so that a delayed heartbeat cannot cancel it. */
  drainAnnounced: boolean;
  expected: RoutedUsersNotYetArrived;
}

/** Time after the coordinator's start by which every running node has normally registered. */
const REGISTRATION_DUE_MS = 30_000;

/** `startedAtMs` is the monotonic time of the registry's start. */
export function createPeerEntry(
  record: PeerRecord,
  location: LatLon | undefined,
  clock: Clock,
  startedAtMs: number,
): PeerEntry {
  return {
    record,
    location,
    heard: { open: false },
    presence: 'away',
    presenceReason: 'it has not registered since the coordinator started',
    lostAtMs: startedAtMs,
    wellSinceMs: undefined,
    load: undefined,
    url: createInitialPublicUrlCheck(record.publicUrl),
    logPartners: [],
    drainAnnounced: false,
    expected: new RoutedUsersNotYetArrived(clock),
  };
}

export function updatePeerPresence(
  entry: PeerEntry,
  clock: Clock,
  rules: Omit<PeerPresenceTimingRules, 'lagMs'>,
): void {
  const { state, receipt } = entry.record;
  const left = state === 'drained' && receipt !== undefined ? { receipt } : {};
  const awayUntil = getAwayUntil(entry, clock);
  const away = awayUntil === undefined ? {} : { awayUntil };
  const contact = { ...entry.heard, ...left, ...away, stoppedAt: entry.record.stop?.at };
  const result = computePeerPresence(contact, clock.monotonic(), {
    ...rules,
    // A later lag of the coordinator, perhaps from the failover itself, must not revive a lost node.
    lagMs: entry.presence === 'alive' ? getLagMs(clock) : 0,
  });
  entry.presence = result.presence;
  entry.presenceReason = result.reason;
  entry.lostAtMs = result.lostAtMs;
  const isHealthy = result.presence === 'alive' && state === 'serving' && awayUntil === undefined;
  entry.wellSinceMs = isHealthy ? (entry.wellSinceMs ?? clock.monotonic()) : undefined;
}

export function toPeerView(entry: PeerEntry, clock: Clock, startedAtMs: number): CoordinatorPeerView {
  const { record, location, presence, presenceReason, lostAtMs, wellSinceMs, load, url, logPartners } = entry;
  const { lastHeardMs } = entry.heard;
  const awayUntil = getAwayUntil(entry, clock);
  const isAwaited = presence === 'away' && awayUntil === undefined && record.state !== 'joined';
  return {
    record,
    location: location ?? entry.estimatedLocation,
    presence,
    presenceReason,
    lostAtMs,
    wellSinceMs,
    lastHeardAt: lastHeardMs === undefined ? undefined : Math.round(clock.now() - (clock.monotonic() - lastHeardMs)),
    load,
    isOverdue: isAwaited && record.state !== 'revoked' && clock.monotonic() - startedAtMs >= REGISTRATION_DUE_MS,
    isResuming: entry.resumedAtMs !== undefined && clock.monotonic() - entry.resumedAtMs < REGISTRATION_DUE_MS,
    fullSince: entry.fullSince,
    url,
    awayUntil,
    awaySinceMs: entry.awaySinceMs,
    routable: presence === 'alive' && load !== undefined && record.state !== 'revoked',
    logPartners,
    assigned: entry.expected.size,
  };
}

function getAwayUntil({ record: { awayUntil } }: PeerEntry, clock: Clock): number | undefined {
  return awayUntil !== undefined && clock.now() < awayUntil ? awayUntil : undefined;
}
