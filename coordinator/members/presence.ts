/**
 * Pure function that derives a peer's presence from the coordinator's own observations. Gossip between peers matters
 * only while the coordinator is down (protocol/membership). Times are monotonic, so clock changes have no effect.
 * - away: announced a temporary absence, or has not registered since the coordinator started.
 * - alive: registered and sending heartbeats, or its stream just broke and the single redial is pending.
 * - unroutable: silent, or its stream broke and the redial failed. It gets no requests until it recovers.
 * - dead: unroutable for `deadMs`. Its users may be failed over (rehome.ts).
 * - left: drained, and its process has exited.
 * An orderly stop changes only the reason, because the node's users must fail over as after any other loss.
 */
import { formatUtcDateTime } from '../../protocol/runtime/text/amounts.js';
import { getPatienceMs } from '../../protocol/runtime/waiting/loop-lag.js';

export type PeerPresence = 'away' | 'alive' | 'unroutable' | 'dead' | 'left';

export interface PeerContactState {
  /** The number of the peer's drain receipt, if it was drained. */
  receipt?: string;
  /** Announced end of a temporary absence, in Unix milliseconds. Undefined once that time has passed. */
  awayUntil?: number;
  /** When the peer reported an orderly stop, in Unix milliseconds. */
  stoppedAt?: number | undefined;
  /** Whether a registration stream is open. */
  open: boolean;
  lastHeardMs?: number;
  /** The lag that the peer last reported. */
  lagMs?: number | undefined;
  closedAtMs?: number;
  /**
   * Result of the redial after the stream closed. `answered` means that the process is alive and will register again.
   */
  redialed?: 'answered' | 'refused';
}

export interface PeerPresenceTimingRules {
  /** When the coordinator started. */
  startedAtMs: number;
  silentMs: number;
  deadMs: number;
  redialMs: number;
  /** The coordinator's event loop lag, which is added to every timeout so that peers are not blamed for it. */
  loopLateMs: number;
  /** The coordinator's lag over the last seconds. A peer may be silent for longer while either of them lags. */
  lagMs?: number;
}

export interface PeerPresenceResult {
  presence: PeerPresence;
  /** When the peer became unreachable. Undefined while it is alive. */
  lostAtMs: number | undefined;
  reason: string;
}

export function computePeerPresence(
  contact: PeerContactState,
  nowMs: number,
  rules: PeerPresenceTimingRules,
): PeerPresenceResult {
  const { loopLateMs } = rules;
  const patienceMs = getPatienceMs(contact.lagMs, rules.lagMs);
  const silentMs = rules.silentMs + patienceMs;
  const stopReason =
    contact.stoppedAt === undefined ? undefined : `it was stopped at ${formatUtcDateTime(contact.stoppedAt)}`;
  if (contact.receipt !== undefined && !contact.open) {
    const lostAtMs = contact.closedAtMs ?? rules.startedAtMs;
    return { presence: 'left', lostAtMs, reason: `it was drained (receipt ${contact.receipt}) and has left` };
  }
  if (contact.awayUntil !== undefined && !contact.open) {
    const lostAtMs = contact.closedAtMs ?? rules.startedAtMs;
    return {
      presence: 'away',
      lostAtMs,
      reason: `it is temporarily away, expected back by ${formatUtcDateTime(contact.awayUntil)}`,
    };
  }
  if (contact.lastHeardMs === undefined) {
    const lostAtMs = rules.startedAtMs;
    return { presence: 'away', lostAtMs, reason: stopReason ?? 'it has not registered since the coordinator started' };
  }
  const quietMs = nowMs - contact.lastHeardMs;
  // The coordinator itself closes the stream of a silent node. That must not restart the `deadMs` timer.
  const wasSilent = (contact.closedAtMs ?? contact.lastHeardMs) - contact.lastHeardMs > silentMs + loopLateMs;
  if (!contact.open && contact.closedAtMs !== undefined && !wasSilent) {
    const goneMs = nowMs - contact.closedAtMs;
    if (contact.redialed === 'refused')
      return lost(contact.closedAtMs, 'its connection closed and a redial was refused');
    if (contact.redialed === undefined && goneMs > rules.redialMs + patienceMs + loopLateMs) {
      return lost(contact.closedAtMs, 'its connection closed and a redial was not answered');
    }
  }
  if (quietMs > silentMs + loopLateMs)
    return lost(contact.lastHeardMs, `it has been silent for ${Math.round(quietMs)} ms`, patienceMs);
  return {
    presence: 'alive',
    lostAtMs: undefined,
    reason: contact.open ? 'heard' : 'its connection closed and the coordinator is redialling',
  };

  function lost(lostAtMs: number, reason: string, extraMs = 0): PeerPresenceResult {
    const dead = nowMs - lostAtMs >= rules.deadMs + loopLateMs + extraMs;
    return { presence: dead ? 'dead' : 'unroutable', lostAtMs, reason: stopReason ?? reason };
  }
}
