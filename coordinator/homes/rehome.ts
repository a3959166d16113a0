/**
 * Pure decision on whether to fail over an account whose home node is not responding.
 * Failover is expensive, so it happens only on demand: either the home announced its departure and has had time to hand
 * the account over, or it has been unreachable for a while. It is suspended while the fault may be the coordinator's:
 * it has just started, its event loop lags, other nodes reach the home, or many nodes went silent together.
 * The mass-outage hold ends early if another node cannot reach the home either and the repository has all known changes
 * to the account. Otherwise the silent nodes get `massHoldMs` to return.
 */

import { ABSENCE_ACCOUNT_HANDOVER_TIMEOUT_MS } from '../../protocol/calls/handover.js';
import type { PeerState } from '../members/peer.js';
import type { PeerPresence } from '../members/presence.js';
import { chooseBestNodeForUser, type UserRoutingCandidateNode, type UserRoutingRequest } from '../members/routing.js';
import type { IndirectNodeProbeResults } from '../members/witnesses.js';

export interface AccountFailoverDecisionInput extends Omit<UserRoutingRequest, 'home' | 'exclude' | 'institution'> {
  /** The current time on the monotonic clock, which all other times in this object also use. */
  nowMs: number;
  home: {
    peerId: string;
    name: string;
    state: PeerState;
    presence: PeerPresence;
    lostAtMs?: number;
    isAway?: boolean;
    /** Whether the node was shut down in order. This changes only the reason that its users are given. */
    isStopped?: boolean;
    awaySinceMs?: number | undefined;
  };
  nodes: readonly UserRoutingCandidateNode[];
  /** All serving members, each with the time at which it became unreachable, if it has. */
  servers: readonly { peerId: string; lostAtMs?: number }[];
  /** Other nodes' reports on whether they can reach the home node; see witnesses.ts. */
  witnesses: IndirectNodeProbeResults;
  /** Number of the account's changes that exist only on unreachable nodes, or undefined if unknown. */
  missing: number | undefined;
  self: { startedAtMs: number; loopLateMs: number };
  thresholds: {
    deadMs: number;
    massWindowMs: number;
    massHoldMs: number;
    loopLateMs: number;
    startGraceMs: number;
  };
}

export type AccountFailoverDecision =
  | { rehome: true; to: string; reasons: string[] }
  | {
      rehome: false;
      homeServes: boolean;
      reasons: string[];
      retryAfterMs: number /* Set if failover is on hold, for at most `retryAfterMs`, in case the home node returns. */;
      isHold?: true;
    };

/** Fraction of serving nodes above which simultaneous losses (at least two) count as a mass outage. */
const MASS_SHARE = 0.3;
/** Retry delay while other nodes are checking whether they can reach the home. */
const WITNESSES_MS = 250;
/** Allowance for response latency: a leaving node starts its handover timer only when it receives the response. */
const AWAY_ANSWER_MS = 5000;

export function decideAccountFailover(input: AccountFailoverDecisionInput): AccountFailoverDecision {
  const { home, nowMs, self, thresholds } = input;
  const planned = home.state === 'drained' || home.state === 'revoked' || home.isAway === true;
  const awayMs = nowMs - (home.awaySinceMs ?? Number.NEGATIVE_INFINITY);
  if (
    home.isAway &&
    home.state === 'serving' &&
    home.presence === 'alive' &&
    awayMs < ABSENCE_ACCOUNT_HANDOVER_TIMEOUT_MS + AWAY_ANSWER_MS
  ) {
    // Let the home hand the account over: only it can transfer state outside the log, such as an upload in progress.
    return stay(`${home.name} is leaving temporarily and is handing over its accounts`, 0, true);
  }
  if (!planned) {
    if (home.presence === 'alive') return stay(`${home.name} is ${home.state} and responding`, 0, true);
    if (self.loopLateMs > thresholds.loopLateMs) {
      return stay(`the coordinator's event loop is lagging by ${Math.round(self.loopLateMs)} ms`, 2000);
    }
    const upMs = nowMs - self.startedAtMs;
    if (upMs < thresholds.startGraceMs) {
      return stay('the coordinator has just started and nodes are reconnecting', thresholds.startGraceMs - upMs);
    }
    const lostMs = nowMs - (home.lostAtMs ?? nowMs);
    if (lostMs < thresholds.deadMs) {
      return stay(`${home.name} has been unreachable for only ${Math.round(lostMs)} ms`, thresholds.deadMs - lostMs);
    }
    const delay = holdIfReachable(input, lostMs) ?? holdIfMassOutage(input);
    if (delay !== undefined)
      return home.isStopped ? { ...delay, reasons: [`${home.name} was stopped`, ...delay.reasons] } : delay;
  }
  const { peerId } = home;
  const route = chooseBestNodeForUser(
    { client: input.client, institution: home.name, exclude: [peerId], logEntries: input.logEntries },
    input.nodes,
  );
  if (route.node === undefined) {
    // A node that announced an absence keeps serving until it actually stops.
    const serves = home.isAway === true && home.presence === 'alive';
    return stay('no other node can accept the account', 2000, serves, route.reasons);
  }
  const why = planned
    ? `${home.name} is ${home.isAway ? 'temporarily away' : home.state}`
    : `${home.name} has been unreachable for ${Math.round(nowMs - (home.lostAtMs ?? nowMs))} ms`;
  return { rehome: true, to: route.node, reasons: [why, ...route.reasons] };
}

/**
 * Delays failover while other nodes may still reach the home. Users cannot be served through them, so the delay is at
 * most `massHoldMs`.
 */
function holdIfReachable(
  { home, witnesses: { reach, awaited = [], isAsking }, thresholds }: AccountFailoverDecisionInput,
  lostMs: number,
): AccountFailoverDecision | undefined {
  if (isAsking) return stay(`other nodes are checking whether they can reach ${home.name}`, WITNESSES_MS);
  const leftMs = thresholds.massHoldMs - lostMs;
  if (leftMs <= 0) return undefined;
  if (reach.length > 0) {
    const who = `${reach.join(' and ')} ${reach.length === 1 ? 'reaches' : 'reach'}`;
    return hold(`${who} ${home.name}, but the coordinator cannot`, leftMs);
  }
  if (awaited.length === 0) return undefined;
  return hold(`${awaited.join(' and ')} did not confirm yet that ${home.name} is down`, leftMs);
}

function holdIfMassOutage({
  home,
  nowMs,
  servers,
  thresholds,
  witnesses,
  missing,
}: AccountFailoverDecisionInput): AccountFailoverDecision | undefined {
  const lost = servers.map((server) => server.lostAtMs).filter((lostAtMs) => lostAtMs !== undefined);
  const around = home.lostAtMs ?? nowMs;
  const together = lost.filter((lostAtMs) => Math.abs(lostAtMs - around) <= thresholds.massWindowMs);
  if (together.length < 2 || together.length <= servers.length * MASS_SHARE) return undefined;
  const heldUntilMs = Math.max(...together) + thresholds.massHoldMs;
  if (nowMs >= heldUntilMs) return undefined;
  const isConfirmed = witnesses.lack.length > 0;
  if (isConfirmed && missing === 0) return undefined;
  const why = isConfirmed
    ? `only ${home.name} has the latest changes to this account, and it may come back`
    : "the coordinator's own connection may be at fault";
  return hold(
    `${together.length} of ${servers.length} nodes stopped responding at the same time: ${why}`,
    heldUntilMs - nowMs,
  );
}

function hold(reason: string, leftMs: number): AccountFailoverDecision {
  return { rehome: false, homeServes: false, reasons: [reason], retryAfterMs: Math.ceil(leftMs), isHold: true };
}

function stay(reason: string, retryAfterMs: number, homeServes = false, more: string[] = []): AccountFailoverDecision {
  return { rehome: false, homeServes, reasons: [reason, ...more], retryAfterMs: Math.max(0, Math.ceil(retryAfterMs)) };
}
