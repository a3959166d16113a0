/** Tries the ways to a peer in order of preference, without waiting long for one whose packets a firewall drops. */
import type { Clock } from '../clock.js';
import { runWithTimeout } from '../waiting/deadline.js';

export const DIAL_MS = 15_000;
/** How long a route may stay silent before the next is tried beside it. */
export const NEXT_ROUTE_AFTER_MS = 1500;
/** The same, once the route's machine has answered. Further handshakes would only add to a slow peer's load. */
export const NEXT_ROUTE_AFTER_ANSWER_MS = 6000;

/** `onAnswer` is called when the handshake begins. */
export type DialRoute<T> = (signal: AbortSignal, onAnswer: () => void) => Promise<T>;

/**
 * Returns the result of the first route that succeeds, and cancels the later ones. Earlier routes continue until their
 * own deadline, so that a slow handshake still leads to the better connection.
 * @throws The only route's error, or an `AggregateError` in the routes' order
 */
export function dialFirstRoute<T>(routes: readonly DialRoute<T>[], clock: Clock, signal: AbortSignal): Promise<T> {
  return new Promise((resolve, reject) => {
    const started: AbortController[] = [];
    const failures: unknown[] = [];
    let failed = 0;
    let hasSucceeded = false;
    let cancelTimer = () => {};
    const startNext = () => {
      cancelTimer();
      const at = started.length;
      const route = routes[at];
      if (route === undefined || hasSucceeded) return;
      const own = new AbortController();
      const onAbort = () => own.abort(signal.reason);
      started.push(own);
      if (signal.aborted) onAbort();
      signal.addEventListener('abort', onAbort, { once: true });
      if (at + 1 < routes.length) cancelTimer = clock.after(NEXT_ROUTE_AFTER_MS, startNext);
      const onAnswer = () => {
        if (at + 1 !== started.length || at + 1 === routes.length || hasSucceeded) return;
        cancelTimer();
        cancelTimer = clock.after(NEXT_ROUTE_AFTER_ANSWER_MS, startNext);
      };
      runWithTimeout(clock, DIAL_MS, own.signal, (limit) => route(limit, onAnswer))
        .finally(() => signal.removeEventListener('abort', onAbort))
        .then(
          (result) => {
            hasSucceeded = true;
            cancelTimer();
            for (const later of started.slice(at + 1)) later.abort(new Error('a better route succeeded'));
            resolve(result);
          },
          (error: unknown) => {
            failures[at] = error;
            if (++failed === routes.length) reject(failed === 1 ? error : new AggregateError(failures));
            else if (at === started.length - 1) startNext();
          },
        );
    };
    if (routes.length === 0) reject(new Error('no address is known, and no relay is connected'));
    startNext();
  });
}
