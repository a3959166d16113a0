/**
 * The liveness of a peer, and the health of its observer. An observer that lags (a busy event loop, a suspended machine)
 * would suspect every peer. As in Lifeguard (Dadgar et al. 2017), it monitors its own timers, and detector.ts extends
 * its timeouts after lag.
 */

/** A peer's liveness. `left` means that it departed deliberately and is not expected back. */
export type Liveness = 'alive' | 'suspect' | 'dead' | 'left';

/** How punctually this process's timers fire. A `score` of 0 is healthy. */
export interface EventLoopLagScore {
  score: number;
  /** Monotonic time of the last tick. */
  tickAt: number;
  /** Time of the last late tick. */
  lateAt: number;
}

const SCORE_MAX = 8;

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
