/**
 * Measures how late a process runs, and lengthens its time-outs accordingly. A starved process that gives up a
 * handshake or a call must repeat it, which starves it and its peer further.
 */
import type { Cancel, Clock } from '../clock.js';

/** A timer that is late by no more than this counts as punctual. */
const TOLERANCE_MS = 50;
const SAMPLE_MS = 100;
const HALF_LIFE_MS = 10_000;
const LAG_MS_MAX = 15_000;
/** A wait grows by twice the lag, because the peer on a shared machine is as late as this process. */
const PATIENCE_PER_LAG = 2;
/** Limits a time-out to four times its usual length. */
const EXTRA_SHARE_MAX = 3;

/** Returns a clock that adds up the lateness of its own timers, and lets the sum decay. It starts no timer itself. */
export function withLagMeter(clock: Clock): Clock {
  let sumMs = 0;
  let summedAt = Number.NEGATIVE_INFINITY;
  let adopted = { ms: 0, at: 0 };
  const decay = (ms: number, since: number) => ms * 0.5 ** ((clock.monotonic() - since) / HALF_LIFE_MS);
  const noteFiring = (dueAt: number) => {
    const now = clock.monotonic();
    // Timers that one stall has delayed together count it once.
    const lateMs = now - Math.max(dueAt + TOLERANCE_MS, summedAt);
    if (lateMs <= 0) return;
    sumMs = Math.min(LAG_MS_MAX, decay(sumMs, summedAt) + lateMs);
    summedAt = now;
  };
  return {
    now: () => clock.now(),
    monotonic: () => clock.monotonic(),
    lagMs: () => Math.round(decay(sumMs, summedAt)),
    adoptedLagMs: () => Math.round(decay(adopted.ms, adopted.at)),
    adoptLag(lagMs) {
      adopted = { ms: Math.min(LAG_MS_MAX, lagMs), at: clock.monotonic() };
    },
    after(delayMs, run) {
      const dueAt = clock.monotonic() + Math.max(0, delayMs);
      return clock.after(delayMs, () => {
        noteFiring(dueAt);
        run();
      });
    },
    every(intervalMs, run) {
      let dueAt = clock.monotonic() + intervalMs;
      return clock.every(intervalMs, () => {
        noteFiring(dueAt);
        dueAt = clock.monotonic() + intervalMs;
        run();
      });
    },
  };
}

/** Keeps a timer running during a start, so that a process on an overloaded machine knows that before it dials. */
export async function sampleLagDuring<T>(clock: Clock, work: () => Promise<T>): Promise<T> {
  const cancel = clock.every(SAMPLE_MS, () => {});
  try {
    return await work();
  } finally {
    // The timer must fire once more to measure the last stall.
    clock.after(SAMPLE_MS, cancel);
  }
}

export function getOwnLagMs(clock: Pick<Clock, 'lagMs'>): number {
  return clock.lagMs?.() ?? 0;
}

/** Returns the lag that slows this process's dials and lengthens its waits: its own, or an adopted one. */
export function getLagMs(clock: Pick<Clock, 'lagMs' | 'adoptedLagMs'>): number {
  return Math.max(getOwnLagMs(clock), clock.adoptedLagMs?.() ?? 0);
}

/** Returns the time to add to a wait between processes with these lags. A peer's claim cannot make it unbounded. */
export function getPatienceMs(...lagsMs: (number | undefined)[]): number {
  return PATIENCE_PER_LAG * Math.min(LAG_MS_MAX, Math.max(...lagsMs.map((lagMs) => lagMs ?? 0)));
}

/** Returns a clock for time-outs, whose `after` waits longer while this process lags. */
export function withPatience(clock: Clock): Clock {
  if (clock.lagMs === undefined) return clock;
  return {
    now: () => clock.now(),
    monotonic: () => clock.monotonic(),
    lagMs: () => getLagMs(clock),
    every: (intervalMs, run) => clock.every(intervalMs, run),
    after(delayMs, run) {
      const dueAt = clock.monotonic() + delayMs;
      const runIfDue = () => {
        const extraMs = Math.min(EXTRA_SHARE_MAX * delayMs, getPatienceMs(getLagMs(clock)));
        const leftMs = dueAt + extraMs - clock.monotonic();
        if (leftMs > TOLERANCE_MS) cancel = clock.after(leftMs, runIfDue);
        else run();
      };
      let cancel: Cancel = clock.after(delayMs, runIfDue);
      return () => cancel();
    },
  };
}
