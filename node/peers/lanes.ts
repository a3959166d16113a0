/** Replication's two lanes on the network: entries over `/galaxy/log/1`, bytes over `/galaxy/blob/1`. */
import type { BlobRef, BlobStore, OnComing } from '../../protocol/blobs/blob.js';
import type { FastLane } from '../../protocol/blobs/fast-lane.js';
import { BlobFetcher, type BlobSource } from '../../protocol/blobs/fetch.js';
import { isBatched } from '../../protocol/blobs/fetch-many.js';
import { askHeld } from '../../protocol/blobs/held.js';
import { pushBlobs } from '../../protocol/blobs/push.js';
import { placementErrors } from '../../protocol/calls/placement.js';
import type { AccountLog } from '../../protocol/log/account-log.js';
import { LogExchange, type Offered } from '../../protocol/log/exchange.js';
import type { Vector } from '../../protocol/log/segment.js';
import type { BlobRules } from '../../protocol/placement/blob-rules.js';
import type { RuleExchange } from '../../protocol/placement/exchange.js';
import type { PlacementPolicy } from '../../protocol/placement/policy.js';
import type { Clock } from '../../protocol/runtime/clock.js';
import { defineErrors } from '../../protocol/runtime/errors.js';
import type { Part } from '../../protocol/runtime/lifecycle.js';
import type { Logger } from '../../protocol/runtime/logging/logger.js';
import type { Host } from '../../protocol/runtime/p2p/host.js';
import { startDeadline, waitAtMost } from '../../protocol/runtime/waiting/deadline.js';
import type { LogCourier } from '../network/homes/gathering.js';
import type { BlobLane, BlobPushResult, LogLane, LogPush, Pacer, SegmentLane } from '../network/replication/holders.js';

type LanesHost = Pick<Host, 'openStream' | 'connect' | 'isConnected' | 'findProviders'>;

/** Who might have a blob, best first, before the DHT is asked. */
export type LikelyHolders = (blob: string) => BlobSource[];

/** Callers choose allowed peers. The lanes check each transfer again, because the rules may have changed while it waited. */
export interface TransferRules {
  policy: PlacementPolicy;
  blobRules: BlobRules;
  exchange: Pick<RuleExchange, 'tell'>;
}

export interface FetchCounts {
  asked: number;
  dht: number;
}

export const laneErrors = defineErrors('lane', {
  'no-holder': {
    kind: 'unavailable',
    say: 'No node that holds {blob} can be found at the moment.',
    mend: 'It is tried again; the nodes that hold it may be off.',
  },
});

const DHT_MS = 3000;
/** A lookup that meets a dead node takes all its time, so the fetch begins after this much of it. */
const DHT_HEAD_START_MS = 150;
const DHT_SOURCES_MAX = 8;

export class NetworkLanes implements LogLane, SegmentLane, BlobLane, LogCourier, Part {
  /** How blobs that were not here were found, since the start. */
  readonly fetched: FetchCounts = { asked: 0, dht: 0 };
  private readonly counted = new WeakSet<BlobRef>();
  private readonly exchange: LogExchange;
  private readonly fetcher: BlobFetcher;

  constructor(
    private readonly deps: {
      host: LanesHost;
      fastLane?: Pick<FastLane, 'mayOpen' | 'open'>;
      accountLog: AccountLog;
      blobs: BlobStore;
      likelyHolders: LikelyHolders;
      placement?: (() => TransferRules | undefined) | undefined;
      /** The other nodes of this institution, which hold its local-only files. */
      siblings?: () => BlobSource[];
      /** Whether entries of epoch 0 that a holder gives count; see origin-check.ts. A reason when not. */
      mayStore: (segment: { account: string; node: string }) => Promise<string | undefined>;
      /** Large enough to have a provider record of its own. */
      isLarge: (blob: string) => boolean | Promise<boolean>;
      /** The size that the ledger records, if any. */
      sizeOf?: ((blob: string) => Promise<number | undefined>) | undefined;
      clock: Clock;
      log: Logger;
    },
  ) {
    this.exchange = new LogExchange({ host: deps.host, log: deps.accountLog, mayStore: deps.mayStore });
    this.fetcher = new BlobFetcher({
      host: deps.host,
      fastLane: deps.fastLane,
      blobs: deps.blobs,
      clock: deps.clock,
      log: deps.log,
      onWrongBytes: ({ peer, id, chunk }) =>
        deps.log.error({ peer, blob: id, chunk }, 'a peer sent wrong bytes; nothing of them was stored'),
    });
  }

  async stop(): Promise<void> {
    await this.fetcher.stop();
  }

  async push(peer: string, push: LogPush, signal: AbortSignal): Promise<{ position: number; storeId: string }> {
    if (this.rules)
      await this.requireAllowed(
        peer,
        push.runs.map(({ key }) => key.account),
        signal,
      );
    return this.exchange.push(peer, push, signal);
  }

  position(peer: string, writer: string, signal: AbortSignal): Promise<{ position: number; storeId: string }> {
    return this.exchange.position(peer, writer, signal);
  }

  async pull(peer: string, account: string, signal: AbortSignal, onVector?: (theirs: Vector) => void): Promise<number> {
    const policy = this.rules?.policy;
    if (policy) await policy.require(account, policy.self);
    return this.exchange.pull(peer, account, signal, onVector);
  }

  async offerAccount(peer: string, account: string, signal: AbortSignal): Promise<Offered> {
    if (this.rules) await this.requireAllowed(peer, [account], signal);
    return this.exchange.offerAccount(peer, account, signal);
  }

  /** Undefined in a network without placement rules. */
  private get rules(): TransferRules | undefined {
    const rules = this.deps.placement?.();
    return rules?.policy.isUnused ? undefined : rules;
  }

  private async requireAllowed(peer: string, accounts: readonly string[], signal: AbortSignal): Promise<void> {
    await this.rules?.exchange.tell(peer, signal);
    for (const account of accounts) await this.rules?.policy.require(account, peer);
  }

  /** The sources of a local-only blob. Error: `placement/forbidden` if the blob may not be at this node. */
  private async localSources({ policy, blobRules }: TransferRules, blob: string): Promise<BlobSource[]> {
    const { localTo, whyNot } = blobRules.ruleFor(await blobRules.localOwners(blob));
    const reason = whyNot(policy.self) && (await blobRules.whyNotGiven(blob, policy.self));
    if (reason !== undefined) throw placementErrors('forbidden', { reason });
    return localTo === undefined ? [] : (this.deps.siblings?.() ?? []);
  }

  async have(
    peer: string,
    blobs: readonly string[],
    signal: AbortSignal,
  ): Promise<{ storeId: string; held: string[] }> {
    const { storeId, held } = await askHeld(
      { host: this.deps.host, clock: this.deps.clock },
      { peer, ids: blobs },
      signal,
    );
    return { storeId, held: [...held] };
  }

  /**
   * A large blob from whom the DHT names, and from likely holders beside them: several sources share the work, and one
   * that lies or stalls is dropped. A small blob, which has no record there, from likely holders, and by DHT only when
   * none of them has it: looking up every small file would be slow. Before all of them comes the shared folder, if there is one.
   */
  async fetch(
    blob: string,
    signal: AbortSignal,
    onComing?: OnComing,
    spared?: ReadonlySet<string>,
    given: readonly BlobSource[] = [],
    size?: number,
  ): Promise<void> {
    const { blobs, host, clock, log } = this.deps;
    if (blobs.has(blob)) return;
    const local = this.rules ? await this.localSources(this.rules, blob) : [];
    const known = given.length > 0 ? given : local.filter(({ peer }) => !spared?.has(peer));
    if (blobs.takeFromSibling && (await blobs.takeFromSibling(blob, signal, onComing))) return;
    const sizeHint = size ?? (await this.deps.sizeOf?.(blob));
    const fetchFrom = (all: readonly BlobSource[]) => {
      if (all.length === 0) throw laneErrors('no-holder', { blob });
      const sources = [...all].sort((a, b) => Number(host.isConnected(b.peer)) - Number(host.isConnected(a.peer)));
      return this.fetcher.fetch({ id: blob, sizeHint, sources, onComing }, signal);
    };
    const ended = new AbortController();
    const named: BlobSource[] = [];
    const lookUp = () => this.findProviders(blob, named, [signal, ended.signal], spared);
    const lookup = !isBatched(sizeHint) && (await this.deps.isLarge(blob)) ? lookUp() : undefined;
    if (lookup !== undefined) await waitAtMost(clock, DHT_HEAD_START_MS, lookup);
    let result: BlobRef;
    try {
      const isOther = ({ peer }: BlobSource) => !spared?.has(peer) && !known.some((one) => one.peer === peer);
      result = await fetchFrom([...known, ...named, ...this.deps.likelyHolders(blob).filter(isOther)]);
    } catch (error) {
      signal.throwIfAborted();
      const tried = named.length;
      await (lookup ?? lookUp());
      signal.throwIfAborted();
      if (named.length === tried) throw error;
      result = await fetchFrom(named.slice(tried));
    } finally {
      ended.abort(new Error('the fetch has ended'));
    }
    // Callers that share a fetch get the same result, and count it once.
    if (this.counted.has(result)) return;
    this.counted.add(result);
    const by = named.length > 0 ? 'dht' : 'asked';
    this.fetched[by] += 1;
    log.info({ blob, by }, 'a blob was fetched');
  }

  /** Adds whom the DHT names to `found`, and to the fetch if it runs already. Never rejects. */
  private async findProviders(
    blob: string,
    found: BlobSource[],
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
      this.deps.log.debug({ blob, err: error }, 'the DHT gave no more providers');
    } finally {
      limit.cancel();
    }
  }

  async send(peer: string, wanted: readonly string[], signal: AbortSignal, pace?: Pacer): Promise<BlobPushResult> {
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
      { ...this.deps, pace },
      {
        peer,
        ids,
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
