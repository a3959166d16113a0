/**
 * This folder provides concurrency primitives: timeouts, locks, listeners and throttles. This file implements timeouts
 * and cancellation on the injected clock.
 */
import type { Cancel, Clock } from '../clock.js';

export interface Deadline {
  /** Aborts with a `TimeoutError` at the deadline, or with a parent signal's reason. */
  readonly signal: AbortSignal;
  /** Clears the timer and removes the listeners from the parent signals. */
  cancel(): void;
}

/**
 * Runs `work` with a signal that aborts after `ms` or when `signal` does. The timeout is cleared when `work` settles,
 * so it does not apply to a returned stream or body.
 */
export async function runWithTimeout<T>(
  clock: Clock,
  ms: number,
  signal: AbortSignal | undefined,
  work: (limit: AbortSignal) => Promise<T>,
): Promise<T> {
  const limit = startDeadline(clock, ms, signal);
  try {
    return await work(limit.signal);
  } finally {
    limit.cancel();
  }
}

/**
 * Starts a deadline that the caller must cancel. For cases that `within` does not cover, such as several signals or a
 * generator.
 */
export function startDeadline(clock: Clock, ms: number, ...signals: (AbortSignal | undefined)[]): Deadline {
  const controller = new AbortController();
  const undo: (() => void)[] = [];
  const end = (reason: unknown) => {
    cancel();
    controller.abort(reason);
  };
  const cancel = () => {
    for (const one of undo.splice(0)) one();
  };
  undo.push(clock.after(ms, () => end(new DOMException(`no response within ${ms} ms`, 'TimeoutError'))));
  for (const signal of signals) {
    if (signal === undefined) continue;
    const onAbort = () => end(signal.reason);
    if (signal.aborted) onAbort();
    else {
      signal.addEventListener('abort', onAbort, { once: true });
      undo.push(() => signal.removeEventListener('abort', onAbort));
    }
  }
  return { signal: controller.signal, cancel };
}

/**
 * Waits up to `ms` for a promise, without cancelling it. Resolves on timeout, and rejects only if the promise rejects
 * first.
 */
export async function waitAtMost(clock: Clock, ms: number, work: Promise<unknown>): Promise<void> {
  let cancel: Cancel = () => {};
  const late = new Promise<void>((resolve) => {
    cancel = clock.after(ms, resolve);
  });
  await Promise.race([work, late]).finally(() => cancel());
}

/** Settles like `work`, but rejects as soon as the signal aborts. The work itself is not cancelled. */
export function raceWithAbortSignal<T>(
  work: Promise<T>,
  signal: AbortSignal,
  error = (): unknown => signal.reason,
): Promise<T> {
  return new Promise((resolve, reject) => {
    const onAbort = () => reject(error());
    if (signal.aborted) onAbort();
    signal.addEventListener('abort', onAbort, { once: true });
    work.then(resolve, reject).finally(() => signal.removeEventListener('abort', onAbort));
  });
}
