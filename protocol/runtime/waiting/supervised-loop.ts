/** The one loop in which background work repeats. Services start it with `BackgroundTasks.repeat` or `retry`. */
import { type Cancel, type Clock, sleep } from '../clock.js';
import { describeError, getErrorMessage, isDomainError, sanitiseForDisplay } from '../errors.js';
import type { Logger } from '../logging/logger.js';
import { redactSecrets } from '../logging/redaction.js';
import { getExponentialDelayMs } from './backoff.js';
import { WakeupSignal } from './wakeup.js';

const FIRST_RETRY_MS = 1000;
const LONGEST_RETRY_MS = 30_000;
const RETRY_MESSAGE = 'background task failed; will retry';

/**
 * When the next pass starts: after a number of milliseconds or an earlier wake-up, after the next wake-up (`idle`), at
 * once (`again`), or never (`done`).
 */
export type NextPass = number | 'idle' | 'again' | 'done';

export interface LoopProgress {
  /** The number of passes in a row that have failed. */
  readonly failures: number;
  /** Resets `failures`. For a pass that does not return while all is well, such as one that holds a connection. */
  markRecovered(): void;
}

export interface SupervisedLoop {
  clock: Clock;
  /** Does one round of work. After an error it runs again, so it must not forget work that it has not finished. */
  pass(signal: AbortSignal, progress: LoopProgress): NextPass | Promise<NextPass>;
  /** The delay before the first pass, unless the loop is woken earlier. */
  firstDelayMs?: number;
  /** Lets the service wake the loop itself. */
  wakeup?: WakeupSignal;
  /** Subscriptions that wake the loop. Each returns its unsubscribe function, which is called when the loop ends. */
  wakeOn?: readonly ((wake: () => void) => () => void)[];
  /**
   * The delay after the first error, which doubles with each further error up to 30 s, or a function of the number of
   * errors in a row. Wake-ups do not shorten it, or a busy node would fail at every change.
   */
  retryMs?: number | ((failures: number) => number);
  /** The log message for an error. */
  failureMessage?: string;
  /** Logged with each error. Ids belong here, because the task's name is a metric label. */
  details?: object;
  /** Ends this loop before its service stops. */
  until?: AbortSignal;
  /** Called when a loop that has started ends, for whatever reason. */
  onEnd?(): void;
}

/** Runs `loop` until a pass returns `done` or `signal` aborts. An error is logged and counted, and the loop goes on. */
export async function runSupervisedLoop(
  name: string,
  loop: SupervisedLoop,
  { logger, signal }: { logger: Logger; signal: AbortSignal },
): Promise<void> {
  const { clock, wakeup = new WakeupSignal(clock) } = loop;
  const task = logger.tasks?.track(name);
  const releases = (loop.wakeOn ?? []).map((subscribe) => subscribe(() => wakeup.wake()));
  const progress = {
    failures: 0,
    markRecovered() {
      progress.failures = 0;
      task?.recordSuccess();
    },
  };
  try {
    if (loop.firstDelayMs !== undefined) await wakeup.wait(signal, loop.firstDelayMs);
    while (!signal.aborted) {
      try {
        task?.beginPass();
        const next = await loop.pass(signal, progress);
        progress.markRecovered();
        if (next === 'done') return;
        if (next !== 'again') await wakeup.wait(signal, next === 'idle' ? undefined : next);
      } catch (error) {
        if (signal.aborted) return;
        const failures = ++progress.failures;
        task?.recordFailure({ reason: describeFailure(error), at: clock.now() });
        const fields = { work: name, ...loop.details, err: error, failures };
        const message = loop.failureMessage ?? RETRY_MESSAGE;
        logger[isDomainError(error) ? 'warn' : 'error'](fields, message);
        await sleep(clock, getRetryDelayMs(failures, loop.retryMs), signal).catch(() => {});
      }
    }
  } finally {
    for (const release of releases) release();
    task?.end();
    loop.onEnd?.();
  }
}

/**
 * Calls a synchronous check at a fixed interval, and reports its errors like those of a loop. An error in a plain timer
 * would end the process.
 */
export function startSupervisedTimer(
  name: string,
  { clock, logger, intervalMs }: { clock: Pick<Clock, 'every' | 'now'>; logger: Logger; intervalMs: number },
  check: () => void,
): Cancel {
  const task = logger.tasks?.track(name);
  const cancel = clock.every(intervalMs, () => {
    try {
      task?.beginPass();
      check();
      task?.recordSuccess();
    } catch (error) {
      task?.recordFailure({ reason: describeFailure(error), at: clock.now() });
      logger.error({ work: name, err: error }, RETRY_MESSAGE);
    }
  });
  return () => {
    cancel();
    task?.end();
  };
}

function describeFailure(error: unknown): string {
  // Redact before shortening, because a secret that is cut in two is no longer recognised.
  return sanitiseForDisplay(redactSecrets(isDomainError(error) ? describeError(error) : getErrorMessage(error)));
}

function getRetryDelayMs(failures: number, retryMs: SupervisedLoop['retryMs'] = FIRST_RETRY_MS): number {
  if (typeof retryMs === 'function') return retryMs(failures);
  return getExponentialDelayMs(failures - 1, { firstMs: retryMs, mostMs: Math.max(retryMs, LONGEST_RETRY_MS) });
}
