/**
 * Fetches the entries of one restricted account that only a holder has. A holder that was unreachable during the
 * takeover may have some, and no repository forwards those of a local-only account. A failure does not affect the
 * holder's confirmation.
 */
import type { Clock } from '../../../protocol/runtime/clock.js';
import { describeError, isDomainError, throwIfUnexpected } from '../../../protocol/runtime/errors.js';
import type { BackgroundTasks } from '../../../protocol/runtime/lifecycle.js';
import type { Logger } from '../../../protocol/runtime/logging/logger.js';
import { getExponentialDelayMs } from '../../../protocol/runtime/waiting/backoff.js';
import type { Semaphore } from '../../../protocol/runtime/waiting/semaphore.js';

const RETRY = { firstMs: 250, mostMs: 15_000 };
/** Rejected entries are downloaded again at each attempt, so those attempts back off further. */
const REJECTED_RETRY = { firstMs: 250, mostMs: 5 * 60_000 };

export interface HolderFetchesDeps {
  account: string;
  pull(peer: string, signal: AbortSignal): Promise<unknown>;
  /** Returns what keeps this node from fetching from the peer now, if anything does. */
  findObstacle(peer: string): string | undefined;
  limitOf(peer: string): Semaphore;
  background: BackgroundTasks;
  clock: Clock;
  logger: Logger;
}

/** Changes that a holder is known to have, and that this node cannot fetch at the moment. */
export interface UnfetchedChanges {
  peer: string;
  changes: number;
  reason: string;
}

interface Fetch {
  changes: number;
  /** Counts the holder's reports of further entries, so that one during a pull causes another pull. */
  reports: number;
  problem?: string | undefined;
  running?: AbortController | undefined;
}

export class HolderFetches {
  private readonly fetches = new Map<string, Fetch>();

  constructor(private readonly deps: HolderFetchesDeps) {}

  /** Records that the holder has `changes` entries which this node lacks, and fetches them. */
  add(peer: string, changes: number): void {
    const fetch = this.fetches.get(peer) ?? { changes, reports: 0 };
    this.fetches.set(peer, Object.assign(fetch, { changes, reports: fetch.reports + 1 }));
    this.review();
  }

  /** Forgets a holder that has nothing more, because its entries arrived another way or will never arrive. */
  drop(peer: string): void {
    this.fetches.get(peer)?.running?.abort(new Error('the entries are no longer wanted'));
    this.fetches.delete(peer);
  }

  /** Stops the fetches that meet an obstacle, even in mid-transfer, and starts the others without any earlier delay. */
  review(): void {
    for (const [peer, fetch] of this.fetches) {
      const obstacle = this.deps.findObstacle(peer);
      if (obstacle === undefined) fetch.running ??= this.start(peer, fetch);
      else {
        fetch.running?.abort(new Error(obstacle));
        Object.assign(fetch, { running: undefined, problem: obstacle });
      }
    }
  }

  listUnfetched(): UnfetchedChanges[] {
    return [...this.fetches].flatMap(([peer, { changes, problem }]) =>
      problem === undefined ? [] : [{ peer, changes, reason: problem }],
    );
  }

  private start(peer: string, fetch: Fetch): AbortController {
    const { account, pull, limitOf, background, clock, logger } = this.deps;
    const running = new AbortController();
    let failures = 0;
    const pass = async (signal: AbortSignal) => {
      try {
        const fetched = await limitOf(peer).run(async () => {
          signal.throwIfAborted();
          const { reports } = fetch;
          await pull(peer, signal);
          return reports;
        });
        signal.throwIfAborted();
        fetch.problem = undefined;
        if (fetch.reports > fetched) return 'again';
        this.fetches.delete(peer);
        return 'done';
      } catch (error) {
        signal.throwIfAborted();
        fetch.problem = describeError(error);
        if (failures++ === 0)
          logger.warn(
            { account, peer, reason: fetch.problem },
            'failed to fetch changes to an account that only a holder has; will retry',
          );
        throwIfUnexpected([error]);
        const isRejected = isDomainError(error) && error.kind === 'untrusted';
        return getExponentialDelayMs(failures, isRejected ? REJECTED_RETRY : RETRY);
      }
    };
    const retryMs = (count: number) => getExponentialDelayMs(count, RETRY);
    const details = { account, peer };
    background.repeat('fetch a restricted log', { clock, retryMs, details, until: running.signal, pass });
    return running;
  }
}
