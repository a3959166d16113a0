/** Members as sources for the repository: their logs over `/galaxy/log/1`, their files over `/galaxy/blob/1`. */
import type { FastLane } from '../../protocol/blobs/fast-lane.js';
import { BlobFetcher } from '../../protocol/blobs/fetch.js';
import { askHeld } from '../../protocol/blobs/held.js';
import { LogExchange } from '../../protocol/log/exchange.js';
import type { Clock } from '../../protocol/runtime/clock.js';
import { isDomainError } from '../../protocol/runtime/errors.js';
import type { Part } from '../../protocol/runtime/lifecycle.js';
import type { Logger } from '../../protocol/runtime/logging/logger.js';
import type { Host } from '../../protocol/runtime/p2p/host.js';
import { within } from '../../protocol/runtime/waiting/deadline.js';
import type { Sources } from '../repository/rebuild.js';
import type { Repository } from '../repository/repository.js';

/** One account may have a long past, and one file be large. */
const PULL_MS = 10 * 60_000;
const FETCH_MS = 24 * 3600_000;
const QUESTION_MS = 20_000;

export interface MemberSourcesDeps {
  host: Pick<Host, 'openStream' | 'connect' | 'isConnected'>;
  fastLane?: Pick<FastLane, 'mayOpen' | 'open'>;
  repository: Pick<Repository, 'accounts' | 'blobs' | 'whyNotStored'>;
  clock: Clock;
  log: Logger;
}

export class MemberSources implements Sources, Part {
  private opened: { exchange: LogExchange; fetcher: BlobFetcher } | undefined;

  constructor(private readonly deps: MemberSourcesDeps) {}

  /** After the repository. */
  async start(): Promise<void> {
    const { host, fastLane, repository, clock, log } = this.deps;
    this.opened = {
      exchange: new LogExchange({
        host,
        log: repository.accounts,
        mayStore: (segment) => repository.whyNotStored(segment),
      }),
      fetcher: new BlobFetcher({ host, fastLane, blobs: repository.blobs, clock, log }),
    };
  }

  async stop(): Promise<void> {
    await this.opened?.fetcher.stop();
  }

  accounts(peer: string, signal: AbortSignal): AsyncIterable<string> {
    return this.parts.exchange.accounts(peer, signal);
  }

  pull(peer: string, account: string, signal: AbortSignal): Promise<number> {
    return within(this.deps.clock, PULL_MS, signal, async (limit) => {
      const { exchange } = this.parts;
      try {
        return await exchange.pull(peer, account, limit);
      } catch (error) {
        // What the maker of the account wrote by its own word is taken once a lease is here that names it.
        if (!isDomainError(error, 'log/untrusted')) throw error;
        return 1 + (await exchange.pull(peer, account, limit));
      }
    });
  }

  /** The other way: gives a member what it lacks of the account. Resolves with the number of entries. */
  async offer(peer: string, account: string, signal: AbortSignal): Promise<number> {
    return (await this.parts.exchange.offerAccount(peer, account, signal)).entries;
  }

  held(peer: string, ids: readonly string[], signal: AbortSignal): Promise<ReadonlySet<string>> {
    const { host, clock } = this.deps;
    return within(
      clock,
      QUESTION_MS,
      signal,
      async (limit) => (await askHeld({ host, clock }, { peer, ids }, limit)).held,
    );
  }

  fetch(blob: string, peers: readonly string[], signal: AbortSignal): Promise<number> {
    return within(this.deps.clock, FETCH_MS, signal, async (limit) => {
      const sources = peers.map((peer) => ({ peer }));
      return (await this.parts.fetcher.fetch({ id: blob, sources }, limit)).size;
    });
  }

  private get parts(): { exchange: LogExchange; fetcher: BlobFetcher } {
    if (this.opened === undefined) throw new Error('the sources are not started');
    return this.opened;
  }
}
