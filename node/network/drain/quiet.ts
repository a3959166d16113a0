/**
 * Keeps a drained node running until no browser page polls it, because open pages learn their new home at their next
 * poll. Pages poll every few seconds, so one that is silent for 15 s is assumed to be closed.
 */
import { type Clock, sleep } from '../../../protocol/runtime/clock.js';

export const DRAIN_BROWSER_IDLE_THRESHOLD_MS = 15_000;
export const DRAIN_BROWSER_IDLE_WAIT_MS_MAX = 60_000;
const POLL_MS = 250;

/**
 * Waits until no session has sent a request for `quietMs`, but at most `atMostMs`. `lastPolledAt` uses the monotonic
 * clock.
 */
export async function waitUntilPagesStopPolling(
  deps: { clock: Clock; lastPolledAt: () => number | undefined },
  signal: AbortSignal,
  {
    quietMs = DRAIN_BROWSER_IDLE_THRESHOLD_MS,
    atMostMs = DRAIN_BROWSER_IDLE_WAIT_MS_MAX,
  }: { quietMs?: number; atMostMs?: number } = {},
): Promise<void> {
  const begun = deps.clock.monotonic();
  for (;;) {
    const now = deps.clock.monotonic();
    const end = Math.min(begun + atMostMs, (deps.lastPolledAt() ?? Number.NEGATIVE_INFINITY) + quietMs);
    if (now >= end) return;
    await sleep(deps.clock, Math.min(POLL_MS, end - now), signal);
  }
}
