/**
 * Whether an account whose home does not answer gets another home now: pure, with its reasons.
 *
 * Taking a home away is expensive, so it happens only for a user who asks now, at once when the home said that it goes and has
 * had its time to hand the account over itself, and else only after it was out of reach for a while, and never while the coordinator has reason to doubt itself: it has just started, its own timers are late, others
 * reach the home, or so many nodes fell silent at once that its own network is the likelier cause.
 *
 * That last doubt ends early when another node does not reach the home either, and nobody would miss anything: everything
 * that was heard of the account is in the repository. Otherwise the silent ones get a minute to come back with it.
 */

import { AWAY_HAND_OVER_MS } from '../../protocol/calls/handover.js';
import type { PeerState } from '../members/peer.js';
import type { Presence } from '../members/presence.js';
import { nearest, type RoutingNode, type RoutingQuestion } from '../members/routing.js';
import type { Testimony } from '../members/witnesses.js';

export interface RehomeQuestion extends Omit<RoutingQuestion, 'home' | 'exclude' | 'institution'> {
  /** Monotonic, like the other times here. */
  nowMs: number;
  home: {
    peerId: string;
    name: string;
    state: PeerState;
    presence: Presence;
    lostAtMs?: number;
    isAway?: boolean;
    awaySinceMs?: number | undefined;
  };
  nodes: readonly RoutingNode[];
  /** Every member that served, and when it was lost (undefined: it is there). */
  servers: readonly { peerId: string; lostAtMs?: number }[];
  /** What other nodes say of the home; see witnesses.ts. */
  witnesses: Testimony;
  /** Changes of the account that are only at nodes out of reach; undefined: not known. */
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

export type RehomeDecision =
  | { rehome: true; to: string; reasons: string[] }
  | {
      rehome: false;
      homeServes: boolean;
      reasons: string[];
      retryAfterMs: number /** A wait for the home, which ends after `retryAfterMs` at the latest. */;
      isHold?: true;
    };

/** Share of the servers above which a silence is doubted, when at least two fell silent. */
const MASS_SHARE = 0.3;
/** The words of others come soon. */
const WITNESSES_MS = 250;
/** A node counts its time for handing over from the answer, which may be this late. */
const AWAY_ANSWER_MS = 5000;

export function decideRehome(question: RehomeQuestion): RehomeDecision {
  const { home, nowMs, self, thresholds } = question;
  const planned = home.state === 'drained' || home.state === 'revoked' || home.isAway === true;
  const awayMs = nowMs - (home.awaySinceMs ?? Number.NEGATIVE_INFINITY);
  if (
    home.isAway &&
    home.state === 'serving' &&
    home.presence === 'alive' &&
    awayMs < AWAY_HAND_OVER_MS + AWAY_ANSWER_MS
  ) {
    // Only the home can send along what is not in the log yet, such as an upload under way.
    return stay(`${home.name} goes away for a while and hands its accounts over itself`, 0, true);
  }
  if (!planned) {
    if (home.presence === 'alive') return stay(`${home.name} is ${home.state} and answers`, 0, true);
    if (self.loopLateMs > thresholds.loopLateMs) {
      return stay(`the coordinator's own timers are ${Math.round(self.loopLateMs)} ms late`, 2000);
    }
    const upMs = nowMs - self.startedAtMs;
    if (upMs < thresholds.startGraceMs) {
      return stay('the coordinator has just started and nodes are coming back', thresholds.startGraceMs - upMs);
    }
    const lostMs = nowMs - (home.lostAtMs ?? nowMs);
    if (lostMs < thresholds.deadMs) {
      return stay(`${home.name} has been out of reach for ${Math.round(lostMs)} ms only`, thresholds.deadMs - lostMs);
    }
    const doubt = doubted(question, lostMs) ?? massSilence(question);
    if (doubt !== undefined) return doubt;
  }
  const { peerId } = home;
  const route = nearest(
    { client: question.client, institution: home.name, exclude: [peerId], logEntries: question.logEntries },
    question.nodes,
  );
  if (route.node === undefined) {
    // Somebody who goes away still serves until it has gone.
    const serves = home.isAway === true && home.presence === 'alive';
    return stay('no other node can take the account', 2000, serves, route.reasons);
  }
  const why = planned
    ? `${home.name} is ${home.isAway ? 'away for a while' : home.state}`
    : `${home.name} has been out of reach for ${Math.round(nowMs - (home.lostAtMs ?? nowMs))} ms`;
  return { rehome: true, to: route.node, reasons: [why, ...route.reasons] };
}

/** Others may reach what this process does not. Its users cannot be served through them, so that is believed for a minute. */
function doubted(
  { home, witnesses: { reach, awaited = [], isAsking }, thresholds }: RehomeQuestion,
  lostMs: number,
): RehomeDecision | undefined {
  if (isAsking) return stay(`other nodes are asked whether they reach ${home.name}`, WITNESSES_MS);
  const leftMs = thresholds.massHoldMs - lostMs;
  if (leftMs <= 0) return undefined;
  if (reach.length > 0) {
    const who = `${reach.join(' and ')} ${reach.length === 1 ? 'reaches' : 'reach'}`;
    return hold(`${who} ${home.name}, and only the coordinator does not`, leftMs);
  }
  if (awaited.length === 0) return undefined;
  return hold(`${awaited.join(' and ')} could not say yet whether ${home.name} is gone`, leftMs);
}

function massSilence({
  home,
  nowMs,
  servers,
  thresholds,
  witnesses,
  missing,
}: RehomeQuestion): RehomeDecision | undefined {
  const lost = servers.map((server) => server.lostAtMs).filter((lostAtMs) => lostAtMs !== undefined);
  const around = home.lostAtMs ?? nowMs;
  const together = lost.filter((lostAtMs) => Math.abs(lostAtMs - around) <= thresholds.massWindowMs);
  if (together.length < 2 || together.length <= servers.length * MASS_SHARE) return undefined;
  const heldUntilMs = Math.max(...together) + thresholds.massHoldMs;
  if (nowMs >= heldUntilMs) return undefined;
  const isConfirmed = witnesses.lack.length > 0;
  if (isConfirmed && missing === 0) return undefined;
  const why = isConfirmed
    ? `the latest changes of this account are there alone, and ${home.name} may bring them back`
    : 'the coordinator doubts itself';
  return hold(`${together.length} of ${servers.length} nodes fell silent together: ${why}`, heldUntilMs - nowMs);
}

function hold(reason: string, leftMs: number): RehomeDecision {
  return { rehome: false, homeServes: false, reasons: [reason], retryAfterMs: Math.ceil(leftMs), isHold: true };
}

function stay(reason: string, retryAfterMs: number, homeServes = false, more: string[] = []): RehomeDecision {
  return { rehome: false, homeServes, reasons: [reason, ...more], retryAfterMs: Math.max(0, Math.ceil(retryAfterMs)) };
}
