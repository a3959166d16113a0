/**
 * Pure, timeout-based liveness: a peer becomes suspect after one period of silence and dead after a second. Any newer
 * message from it makes it alive again. The coordinator has its own rules (coordinator/members/presence.ts).
 * An observer that lags (a busy event loop, a suspended machine) would suspect every peer. As in Lifeguard (Dadgar et
 * al. 2017), it monitors its own timers, and after lag extends and restarts its timeouts. Phi-accrual is not used,
 * because operators cannot follow its decisions.
 */
import { gossipIntervalMs } from './heartbeat.js';

/** A peer's liveness. `left` means that it departed deliberately and is not expected back. */
export type Liveness = 'alive' | 'suspect' | 'dead' | 'left';

export interface PeerLivenessAssessment {
  liveness: Liveness;
  /** A readable explanation, for the peer list and the log. */
  reason: string;
  silentMs: number;
}

export interface PeerLivenessTimeouts {
  /** Silence after which a peer is suspect. */
  timeoutMs: number;
  /** How much longer a suspect peer must stay silent to be declared dead. */
  suspicionMs: number;
}

/** How punctually this process's timers fire. A `score` of 0 is healthy. */
export interface EventLoopLagScore {
  score: number;
  /** Monotonic time of the last tick. */
  tickAt: number;
  /** Time of the last late tick. A peer's silence before this time is not counted. */
  lateAt: number;
}

const SCORE_MAX = 8;

export function getLivenessTimeouts(members: number): PeerLivenessTimeouts {
  const timeoutMs = Math.max(5000, 4 * gossipIntervalMs(members));
  return { timeoutMs, suspicionMs: timeoutMs };
}

export function createEventLoopLagScore(nowMs: number): EventLoopLagScore {
  return { score: 0, tickAt: nowMs, lateAt: nowMs };
}

/** Updates the local health score on each tick of a timer with period `intervalMs`. */
export function updateEventLoopLagScore(
  health: EventLoopLagScore,
  nowMs: number,
  intervalMs: number,
): EventLoopLagScore {
  const lateMs = nowMs - health.tickAt - intervalMs;
  if (lateMs <= intervalMs / 2) return { ...health, score: Math.max(0, health.score - 1), tickAt: nowMs };
  const missed = 1 + Math.floor(lateMs / intervalMs);
  return { score: Math.min(SCORE_MAX, health.score + missed), tickAt: nowMs, lateAt: nowMs };
}

/** Determines a peer's liveness from the time of its last message. All times are local monotonic milliseconds. */
export function assessLiveness(
  heardAt: number,
  nowMs: number,
  parameters: PeerLivenessTimeouts,
  observer: EventLoopLagScore,
): PeerLivenessAssessment {
  const silentMs = Math.max(0, nowMs - heardAt);
  // Count only the silence since this process last lagged.
  const provenMs = Math.max(0, nowMs - Math.max(heardAt, observer.lateAt));
  const widening = 1 + observer.score;
  const timeoutMs = parameters.timeoutMs * widening;
  const deadAfterMs = timeoutMs + parameters.suspicionMs * widening;
  const seconds = (ms: number) => `${(ms / 1000).toFixed(1)} s`;
  if (provenMs >= deadAfterMs) {
    return { liveness: 'dead', silentMs, reason: `silent for ${seconds(silentMs)}` };
  }
  if (provenMs >= timeoutMs) {
    return { liveness: 'suspect', silentMs, reason: `silent for ${seconds(silentMs)}, past ${seconds(timeoutMs)}` };
  }
  if (silentMs >= parameters.timeoutMs) {
    return {
      liveness: 'alive',
      silentMs,
      reason: `silent for ${seconds(silentMs)}, but this process was itself lagging`,
    };
  }
  return { liveness: 'alive', silentMs, reason: `last seen ${seconds(silentMs)} ago` };
}
