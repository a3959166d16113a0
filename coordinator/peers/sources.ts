/** Fetches data from members for the repository: logs over `/galaxy/log/1` and files over `/galaxy/blob/1`. */
import type { FastTransferChannel } from '../../protocol/blobs/fast-channel.js';
import { BlobFetcher } from '../../protocol/blobs/fetch.js';
import { queryHeldBlobs } from '../../protocol/blobs/held.js';
import { AccountLogExchangeClient } from '../../protocol/log/exchange-client.js';
import type { Clock } from '../../protocol/runtime/clock.js';
import { isDomainError } from '../../protocol/runtime/errors.js';
import type { LifecycleService } from '../../protocol/runtime/lifecycle.js';
import type { Logger } from '../../protocol/runtime/logging/logger.js';
import type { P2pHost } from '../../protocol/runtime/p2p/host.js';
import { runWithTimeout } from '../../protocol/runtime/waiting/deadline.js';
import type { CoordinatorStorageRebuildSources } from '../repository/rebuild.js';
import type { CoordinatorDataRepository } from '../repository/repository.js';

/** Transfer timeouts. They are long because a log or a file can be very large. */
const PULL_MS = 10 * 60_000;
const FETCH_MS = 24 * 3600_000;
const QUERY_TIMEOUT_MS = 20_000;

export interface NodeAccountLogAndBlobFetcherDeps {
  host: Pick<P2pHost, 'openStream' | 'connect' | 'isConnected'>;
  fastLane?: Pick<FastTransferChannel, 'mayOpen' | 'open'>;
  repository: Pick<CoordinatorDataRepository, 'accounts' | 'blobs' | 'whyNotStored'>;
  clock: Clock;
  log: Logger;
}

export class NodeAccountLogAndBlobFetcher implements CoordinatorStorageRebuildSources, LifecycleService {
  private opened: { exchange: AccountLogExchangeClient; fetcher: BlobFetcher } | undefined;

  constructor(private readonly deps: NodeAccountLogAndBlobFetcherDeps) {}

  /** Creates the log and blob clients. Must run after the repository has started. */
  async start(): Promise<void> {
    const { host, fastLane, repository, clock, log } = this.deps;
    this.opened = {
      exchange: new AccountLogExchangeClient({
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
    return runWithTimeout(this.deps.clock, PULL_MS, signal, async (limit) => {
      const { exchange } = this.parts;
      try {
        return await exchange.pull(peer, account, limit);
      } catch (error) {
        // Pull again: entries written before their node joined (epoch 0) are accepted only once a lease naming that
        // node as the account's creator is stored.
        if (!isDomainError(error, 'log/untrusted')) throw error;
        return 1 + (await exchange.pull(peer, account, limit));
      }
    });
  }

  /** Sends a member the account's log entries that it lacks, and returns their number. */
  async offer(peer: string, account: string, signal: AbortSignal): Promise<number> {
    return (await this.parts.exchange.offerAccount(peer, account, signal)).entries;
  }

  held(peer: string, ids: readonly string[], signal: AbortSignal): Promise<ReadonlySet<string>> {
    const { host, clock } = this.deps;
    return runWithTimeout(
      clock,
      QUERY_TIMEOUT_MS,
      signal,
      async (limit) => (await queryHeldBlobs({ host, clock }, { peer, ids }, limit)).held,
    );
  }

  fetch(blob: string, peers: readonly string[], signal: AbortSignal): Promise<number> {
    return runWithTimeout(this.deps.clock, FETCH_MS, signal, async (limit) => {
      const sources = peers.map((peer) => ({ peer }));
      return (await this.parts.fetcher.fetch({ id: blob, sources }, limit)).size;
    });
  }

  private get parts(): { exchange: AccountLogExchangeClient; fetcher: BlobFetcher } {
    if (this.opened === undefined) throw new Error('the member data client has not been started');
    return this.opened;
  }
}
