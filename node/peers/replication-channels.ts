/** The transfer channels of replication: log entries over `/galaxy/log/1`, and blobs over `/galaxy/blob/1`. */
import type { BlobRef, BlobStore, InFlightBlobReaderCallback } from '../../protocol/blobs/blob.js';
import { ChunkPacker } from '../../protocol/blobs/chunk-packer.js';
import type { FastTransferChannel } from '../../protocol/blobs/fast-channel.js';
import { BlobFetcher, type BlobSourcePeer } from '../../protocol/blobs/fetch.js';
import { canBatchBlobFetch } from '../../protocol/blobs/fetch-many.js';
import { queryHeldBlobs } from '../../protocol/blobs/held.js';
import { LinkSpeeds } from '../../protocol/blobs/link-speeds.js';
import { pushBlobs } from '../../protocol/blobs/push.js';
import { IdlePushStreams } from '../../protocol/blobs/push-streams.js';
import { dataPlacementErrors } from '../../protocol/calls/placement.js';
import type { AccountLog } from '../../protocol/log/account-log.js';
import { AccountLogExchangeClient, type AccountLogSendResult } from '../../protocol/log/exchange-client.js';
import type { VersionVector } from '../../protocol/log/segment.js';
import type { BlobPlacementRules } from '../../protocol/placement/blob-rules.js';
import type { DataPlacementRuleExchange } from '../../protocol/placement/exchange.js';
import type { DataPlacementPolicy } from '../../protocol/placement/policy.js';
import type { Clock } from '../../protocol/runtime/clock.js';
import { defineErrors } from '../../protocol/runtime/errors.js';
import type { LifecycleService } from '../../protocol/runtime/lifecycle.js';
import type { Logger } from '../../protocol/runtime/logging/logger.js';
import type { P2pHost } from '../../protocol/runtime/p2p/host.js';
import { startDeadline, waitAtMost } from '../../protocol/runtime/waiting/deadline.js';
import type { AccountLogTransport } from '../network/homes/log-collector.js';
import type {
  AccountLogBatchPushChannel,
  AccountLogPushBatch,
  BlobPushResult,
  BlobTransferChannel,
  SingleAccountLogPushChannel,
  TransferRateLimiter,
} from '../network/replication/holders.js';

type LanesHost = Pick<P2pHost, 'openStream' | 'connect' | 'isConnected' | 'findProviders' | 'roundTripMs'>;

/** Returns the peers that probably have a blob, most likely first, without querying the DHT. */
export type LikelyHolderLookup = (blob: string) => BlobSourcePeer[];

/**
 * The placement rules against which each transfer is checked again, because they may have changed while it was queued.
 */
export interface TransferDataPlacementRules {
  policy: DataPlacementPolicy;
  blobRules: BlobPlacementRules;
  exchange: Pick<DataPlacementRuleExchange, 'tell'>;
}

export interface BlobFetchCountsByLookupMethod {
  asked: number;
  dht: number;
}

export const blobHolderLookupErrors = defineErrors('lane', {
  'no-holder': {
    kind: 'unavailable',
    say: 'Cannot find a node that holds the file {blob} at the moment.',
    mend: 'The nodes that hold the file may be offline. The transfer is retried.',
  },
});

type LogPushWatcher = <T>(peer: string, push: Promise<T>, bytes?: number) => Promise<T>;

const DHT_MS = 3000;
/**
 * How long a fetch waits for the DHT lookup before starting, because a lookup that meets a dead node runs until its
 * timeout.
 */
const DHT_HEAD_START_MS = 150;
const DHT_SOURCES_MAX = 8;

export class ReplicationTransport
  implements
    AccountLogBatchPushChannel,
    SingleAccountLogPushChannel,
    BlobTransferChannel,
    AccountLogTransport,
    LifecycleService
{
  /** Number of blobs fetched since startup, by how they were located: from likely holders or through the DHT. */
  readonly fetched: BlobFetchCountsByLookupMethod = { asked: 0, dht: 0 };
  /** The speed of the link to each peer, as measured by pushes and fetches. */
  readonly speeds: LinkSpeeds;
  private readonly packer: ChunkPacker;
  private readonly counted = new WeakSet<BlobRef>();
  private readonly exchange: AccountLogExchangeClient;
  private readonly fetcher: BlobFetcher;
  private readonly idleStreams: IdlePushStreams;
  private watchLogPush: LogPushWatcher = (_peer, push) => push;

  constructor(
    private readonly deps: {
      host: LanesHost;
      fastLane?: Pick<FastTransferChannel, 'mayOpen' | 'open'>;
      accountLog: AccountLog;
      blobs: BlobStore;
      likelyHolders: LikelyHolderLookup;
      /** The repository's PeerId. */
      repository: string;
      placement: () => TransferDataPlacementRules;
      /** The other nodes of this institution, which hold its local-only files. */
      siblings?: () => BlobSourcePeer[];
      /**
       * Returns the reason to reject a segment that `node` wrote without a coordinator's lease (epoch 0), or undefined
       * to accept it (origin-check.ts).
       */
      mayStore: (segment: { account: string; node: string }) => Promise<string | undefined>;
      /** Whether the blob is large enough to have its own provider record in the DHT. */
      isLarge: (blob: string) => boolean | Promise<boolean>;
      /** Returns the blob's size from the ledger, if known. */
      sizeOf?: ((blob: string) => Promise<number | undefined>) | undefined;
      clock: Clock;
      log: Logger;
    },
  ) {
    this.exchange = new AccountLogExchangeClient({ host: deps.host, log: deps.accountLog, mayStore: deps.mayStore });
    this.idleStreams = new IdlePushStreams(deps.clock);
    this.packer = new ChunkPacker(deps);
    this.speeds = new LinkSpeeds(deps.clock);
    this.fetcher = new BlobFetcher({
      speeds: this.speeds,
      host: deps.host,
      fastLane: deps.fastLane,
      // A node fetches only what its users or jobs need. Other nodes' replicas arrive by push.
      blobs: {
        size: (id) => deps.blobs.size(id),
        partial: (id, manifest) => deps.blobs.partial(id, manifest, { isOwn: true }),
      },
      clock: deps.clock,
      log: deps.log,
      onWrongBytes: ({ peer, id, chunk }) =>
        deps.log.error({ peer, blob: id, chunk }, 'a peer sent a corrupt blob chunk; it was discarded'),
    });
  }

  async stop(): Promise<void> {
    this.idleStreams.stop();
    await this.fetcher.stop();
  }

  /** Supplies the service that gives log entries precedence over files. It is built after this transport. */
  watchLogPushes(watcher: LogPushWatcher): void {
    this.watchLogPush = watcher;
  }

  async push(
    peer: string,
    push: AccountLogPushBatch,
    signal: AbortSignal,
  ): Promise<{ position: number; storeId: string }> {
    if (this.rules)
      await this.requireAllowed(
        peer,
        push.runs.map(({ key }) => key.account),
        signal,
      );
    const bytes = push.runs.flatMap(({ entries }) => entries).reduce((sum, { length }) => sum + length, 0);
    return this.watchLogPush(peer, this.exchange.push(peer, push, signal), bytes);
  }

  position(peer: string, writer: string, signal: AbortSignal): Promise<{ position: number; storeId: string }> {
    return this.exchange.position(peer, writer, signal);
  }

  async pull(
    peer: string,
    account: string,
    signal: AbortSignal,
    onVector?: (theirs: VersionVector) => void,
  ): Promise<number> {
    const policy = this.rules?.policy;
    if (policy) await policy.require(account, policy.self);
    return this.exchange.pull(peer, account, signal, onVector);
  }

  async offerAccount(peer: string, account: string, signal: AbortSignal): Promise<AccountLogSendResult> {
    if (this.rules) await this.requireAllowed(peer, [account], signal);
    return this.watchLogPush(peer, this.exchange.offerAccount(peer, account, signal));
  }

  /** The placement rules to enforce, or undefined if the network has none. */
  private get rules(): TransferDataPlacementRules | undefined {
    const rules = this.deps.placement();
    return rules.policy.isUnused ? undefined : rules;
  }

  private async requireAllowed(peer: string, accounts: readonly string[], signal: AbortSignal): Promise<void> {
    await this.rules?.exchange.tell(peer, signal);
    for (const account of accounts) await this.rules?.policy.require(account, peer);
  }

  /**
   * Returns the peers to fetch a blob from if it is local-only.
   * @throws `placement/forbidden` if this node may not hold the blob
   */
  private async localSources(
    { policy, blobRules }: TransferDataPlacementRules,
    blob: string,
  ): Promise<BlobSourcePeer[]> {
    const { localTo, whyNot } = blobRules.ruleFor(await blobRules.localOwners(blob));
    const reason = whyNot(policy.self) && (await blobRules.whyNotGiven(blob, policy.self));
    if (reason !== undefined) throw dataPlacementErrors('forbidden', { reason });
    return localTo === undefined ? [] : (this.deps.siblings?.() ?? []);
  }

  async have(
    peer: string,
    blobs: readonly string[],
    signal: AbortSignal,
  ): Promise<{ storeId: string; held: string[] }> {
    const { storeId, held } = await queryHeldBlobs(
      { host: this.deps.host, clock: this.deps.clock },
      { peer, ids: blobs },
      signal,
    );
    return { storeId, held: [...held] };
  }

  /** Fetches a blob without naming it to another institution. */
  async fetchFromSiblings(blob: string, signal: AbortSignal, sizeHint?: number): Promise<void> {
    if (await this.deps.blobs.takeFromSibling?.(blob, signal)) return;
    const sources = this.deps.siblings?.() ?? [];
    if (sources.length === 0) throw blobHolderLookupErrors('no-holder', { blob });
    await this.fetcher.fetch({ id: blob, sizeHint, sources }, signal);
  }

  /**
   * Fetches a blob, trying the shared folder first. A large blob is fetched in parallel from DHT providers and likely
   * holders, dropping sources that stall or send corrupt data. A small blob is fetched from likely holders, with the
   * slower DHT lookup only as a fallback.
   */
  async fetch(
    blob: string,
    signal: AbortSignal,
    onComing?: InFlightBlobReaderCallback,
    spared?: ReadonlySet<string>,
    given: readonly BlobSourcePeer[] = [],
    size?: number,
  ): Promise<void> {
    const { blobs, host, clock, log } = this.deps;
    await blobs.checkFiles?.([blob]);
    if (blobs.has(blob)) return;
    const local = this.rules ? await this.localSources(this.rules, blob) : [];
    const known = given.length > 0 ? given : local.filter(({ peer }) => !spared?.has(peer));
    if (blobs.takeFromSibling && (await blobs.takeFromSibling(blob, signal, onComing))) return;
    const sizeHint = size ?? (await this.deps.sizeOf?.(blob));
    const fetchFrom = (all: readonly BlobSourcePeer[]) => {
      if (all.length === 0) throw blobHolderLookupErrors('no-holder', { blob });
      const sources = [...all].sort((a, b) => Number(host.isConnected(b.peer)) - Number(host.isConnected(a.peer)));
      return this.fetcher.fetch({ id: blob, sizeHint, sources, onComing }, signal);
    };
    const ended = new AbortController();
    const providers: BlobSourcePeer[] = [];
    const lookUp = () => this.findProviders(blob, providers, [signal, ended.signal], spared);
    const lookup = !canBatchBlobFetch(sizeHint) && (await this.deps.isLarge(blob)) ? lookUp() : undefined;
    if (lookup !== undefined) await waitAtMost(clock, DHT_HEAD_START_MS, lookup);
    let result: BlobRef;
    try {
      const isOther = ({ peer }: BlobSourcePeer) => !spared?.has(peer) && !known.some((one) => one.peer === peer);
      result = await fetchFrom([...known, ...providers, ...this.deps.likelyHolders(blob).filter(isOther)]);
    } catch (error) {
      signal.throwIfAborted();
      const tried = providers.length;
      await (lookup ?? lookUp());
      signal.throwIfAborted();
      if (providers.length === tried) throw error;
      result = await fetchFrom(providers.slice(tried));
    } finally {
      ended.abort(new Error('the fetch has ended'));
    }
    // Callers that share a blob fetch get the same result object, so count each result only once in the statistics.
    if (this.counted.has(result)) return;
    this.counted.add(result);
    const by = providers.length > 0 ? 'dht' : 'asked';
    this.fetched[by] += 1;
    log.info({ blob, by }, 'a blob was fetched');
  }

  /** Whether the placement rules let a peer have a blob's content. */
  async mayGive(blob: string, peer: string): Promise<boolean> {
    return (await this.deps.placement().blobRules.whyNotGiven(blob, peer)) === undefined;
  }

  /**
   * Returns a blob's verified first chunk without storing it, or undefined if no holder sends it.
   * @throws `placement/forbidden`
   */
  async readFirstChunk(ref: BlobRef, signal: AbortSignal): Promise<Uint8Array | undefined> {
    const { host, likelyHolders, repository } = this.deps;
    const local = this.rules ? await this.localSources(this.rules, ref.blob) : [];
    const likely = likelyHolders(ref.blob);
    // The repository has nearly every file, so it is asked before the holders that probably lack it.
    const sources = [...local, ...likely.slice(0, 1), { peer: repository }, ...likely];
    const distinct = [...new Map(sources.map((source) => [source.peer, source])).values()];
    distinct.sort((a, b) => Number(host.isConnected(b.peer)) - Number(host.isConnected(a.peer)));
    const chunk = await this.fetcher.readFirstChunk(ref, distinct, signal);
    if (chunk !== undefined || canBatchBlobFetch(ref.size)) return chunk;
    const providers: BlobSourcePeer[] = [];
    await this.findProviders(ref.blob, providers, [signal], new Set(distinct.map(({ peer }) => peer)));
    return this.fetcher.readFirstChunk(ref, providers, signal);
  }

  /** Looks up a blob's providers in the DHT, and adds them to `found` and to any fetch in progress. Never rejects. */
  private async findProviders(
    blob: string,
    found: BlobSourcePeer[],
    signals: AbortSignal[],
    spared: ReadonlySet<string> | undefined,
  ): Promise<void> {
    const limit = startDeadline(this.deps.clock, DHT_MS, ...signals);
    try {
      for await (const { peer, addresses } of this.deps.host.findProviders(blob, limit.signal)) {
        if (spared?.has(peer)) continue;
        found.push({ peer, addresses });
        this.fetcher.addSources(blob, [{ peer, addresses }]);
        if (found.length >= DHT_SOURCES_MAX) break;
      }
    } catch (error) {
      this.deps.log.debug({ blob, err: error }, 'DHT lookup of blob providers failed or timed out');
    } finally {
      limit.cancel();
    }
  }

  async send(
    peer: string,
    wanted: readonly string[],
    signal: AbortSignal,
    pace?: TransferRateLimiter,
    isRefill = false,
  ): Promise<BlobPushResult> {
    const result: BlobPushResult = { storeId: '', confirmed: [], had: [], refused: [] };
    const { rules } = this;
    if (rules) await rules.exchange.tell(peer, signal);
    const ids: string[] = [];
    const reasons = rules ? await Promise.all(wanted.map((blob) => rules.blobRules.whyNotGiven(blob, peer))) : [];
    for (const [index, blob] of wanted.entries()) {
      const reason = reasons[index];
      if (reason === undefined) ids.push(blob);
      else result.refused.push({ blob, code: 'placement/forbidden', reason });
    }
    if (ids.length === 0) return result;
    await pushBlobs(
      { ...this.deps, pace, speeds: this.speeds },
      {
        peer,
        ids,
        isRefill,
        idleStreams: this.idleStreams,
        packer: this.packer,
        onOutcome: (outcome) => {
          if (outcome.held) {
            result.storeId = outcome.storeId;
            result.confirmed.push(outcome.id);
            if (!outcome.sent) result.had?.push(outcome.id);
          } else result.refused.push({ blob: outcome.id, code: outcome.code, reason: outcome.reason });
        },
      },
      signal,
    );
    return result;
  }
}
