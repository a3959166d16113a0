/** Finds files at the members, and fetches them into the repository within one bandwidth limit. */
import { type Clock, sleep } from '../../protocol/runtime/clock.js';
import { describeError } from '../../protocol/runtime/errors.js';
import type { Logger } from '../../protocol/runtime/logging/logger.js';
import { Semaphore } from '../../protocol/runtime/waiting/semaphore.js';

export interface MemberFileSources {
  held(peer: string, blobs: readonly string[], signal: AbortSignal): Promise<ReadonlySet<string>>;
  /** Fetches a blob from the given peers and returns its size. */
  fetch(blob: string, peers: readonly string[], signal: AbortSignal): Promise<number>;
}

export interface MemberFileFetcherDeps {
  sources: MemberFileSources;
  /** Lists the members that can be asked now. */
  members: () => string[];
  clock: Clock;
  log: Logger;
}

const QUERY_CONCURRENCY = 32;

export class MemberFileFetcher {
  /** Time until which fetches pause. Shared, so that concurrent fetches obey one rate limit. */
  private pacedUntilMs = 0;

  constructor(
    private readonly deps: MemberFileFetcherDeps,
    private readonly options: { bytesPerSecond: number },
  ) {}

  async holdersOf(
    blobs: readonly string[],
    signal: AbortSignal,
  ): Promise<{ holders: Map<string, string[]>; answers: number }> {
    const holders = new Map<string, string[]>();
    let answers = 0;
    const limit = new Semaphore(QUERY_CONCURRENCY);
    const ask = async (peer: string) => {
      if (signal.aborted) return;
      try {
        for (const blob of await this.deps.sources.held(peer, blobs, signal)) {
          holders.set(blob, [...(holders.get(blob) ?? []), peer]);
        }
        answers += 1;
      } catch (error) {
        if (signal.aborted) return;
        this.deps.log.warn({ peer, reason: describeError(error) }, 'failed to query which files a member holds');
      }
    };
    // Query concurrently, so that slow members do not add up and the fastest becomes a file's first source.
    await Promise.all(this.deps.members().map((peer) => limit.run(() => ask(peer))));
    signal.throwIfAborted();
    return { holders, answers };
  }

  /** A failure is only logged. `onFetched` runs before the pause that the bandwidth limit requires. */
  async fetch(
    blob: string,
    peers: readonly string[],
    signal: AbortSignal,
    onFetched: (bytes: number) => void | Promise<void>,
  ): Promise<void> {
    const { sources, clock, log } = this.deps;
    const begun = clock.monotonic();
    try {
      const bytes = await sources.fetch(blob, peers, signal);
      await onFetched(bytes);
      this.pacedUntilMs = Math.max(this.pacedUntilMs, begun) + (bytes * 1000) / this.options.bytesPerSecond;
      const pauseMs = this.pacedUntilMs - clock.monotonic();
      if (pauseMs > 0) await sleep(clock, pauseMs, signal);
    } catch (error) {
      signal.throwIfAborted();
      log.warn({ blob, reason: describeError(error) }, 'failed to recover a file; will retry');
    }
  }
}
