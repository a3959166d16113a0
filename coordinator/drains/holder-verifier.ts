/**
 * Finds out which holders have copies of the blobs and account logs in one page of a draining node's inventory. The
 * repository is queried first, then nodes, each only for items that still lack copies. An unresponsive holder is
 * skipped for a minute. A holder that fails a spot check is reported to the caller, and none of its copies count.
 */
import { setMaxListeners } from 'node:events';
import { chunkCount } from '../../protocol/blobs/manifest.js';
import type { DrainInventoryItem } from '../../protocol/calls/handover.js';
import type { Clock } from '../../protocol/runtime/clock.js';
import { describeError, isDomainError } from '../../protocol/runtime/errors.js';
import type { Logger } from '../../protocol/runtime/logging/logger.js';
import type { Random } from '../../protocol/runtime/random.js';
import { startDeadline } from '../../protocol/runtime/waiting/deadline.js';
import { versionVectorCovers } from './receipts.js';

/** Queries to a holder, which is either a remote node or the local repository. */
export interface HolderContentQueries {
  /** Returns the given blobs of which the peer has a complete copy. */
  held(peer: string, ids: readonly string[], signal: AbortSignal): Promise<ReadonlySet<string>>;
  /** Reads one whole chunk and checks it against the blob's id; throws when it is wrong. */
  checkChunk(peer: string, id: string, chunk: number, signal: AbortSignal): Promise<void>;
  /**
   * Returns the peer's version vector for an account: segment key → last sequence number. A segment with a hash in
   * `known` counts only up to that entry, and is omitted if it has another hash there.
   */
  vector(
    peer: string,
    account: string,
    signal: AbortSignal,
    known?: Pick<DrainInventoryItem, 'vector' | 'hashes'>,
  ): Promise<Readonly<Record<string, number>>>;
}

export interface ReplicaHolderIdentity {
  peerId: string;
  name: string;
  /** The failure domain: the institution's name. The repository is a separate failure domain. */
  domain: string;
  /**
   * Id of the holder's data store when it confirmed its copies. If the id changes, the holder must be queried again.
   */
  storeId: string;
}

export interface BlobChunkRef {
  id: string;
  chunk: number;
}

export interface HolderCopyCheckResult {
  found: ReadonlyMap<DrainInventoryItem, ReadonlySet<string>>;
  /** The holders whose confirmations were counted. */
  holders: ReplicaHolderIdentity[];
  sampled: number;
  /** Holders that failed to return a randomly sampled chunk correctly, each with that chunk. */
  wrong: Map<string, BlobChunkRef>;
}

/** One random chunk is spot-checked per this many blobs that a holder confirms in a page, rounded up. */
const BLOBS_PER_SAMPLE = 500;
const SAMPLES_PER_PAGE_MAX = 2;
const VECTOR_CONCURRENCY = 16;
/** Timeout of one query to a holder. The copies of a holder that responds more slowly are not counted. */
const QUERY_TIMEOUT_MS = 15_000;
/** How long an unresponsive holder is skipped. */
const BACKOFF_MS = 60_000;

export class HolderCopyVerifier {
  /** Unresponsive holder → time until which it is skipped. Has at most one entry per member. */
  private readonly backoffUntil = new Map<string, number>();

  constructor(private readonly deps: { queries: HolderContentQueries; clock: Clock; random: Random; log: Logger }) {}

  async ask(
    items: readonly DrainInventoryItem[],
    copies: number,
    holders: readonly ReplicaHolderIdentity[],
    signal: AbortSignal,
  ): Promise<HolderCopyCheckResult> {
    const found = new Map<DrainInventoryItem, Set<string>>(items.map((item) => [item, new Set()]));
    const asked: HolderCopyCheckResult = { found, holders: [], sampled: 0, wrong: new Map() };
    for (const holder of holders) {
      const lacking = items.filter((item) => (found.get(item)?.size ?? 0) < copies);
      if (lacking.length === 0) break;
      if (this.isBackedOff(holder.peerId)) continue;
      try {
        const { has, sampled } = await this.queryHolder(holder, lacking, signal);
        for (const item of has) found.get(item)?.add(holder.domain);
        asked.sampled += sampled;
        if (has.length > 0) asked.holders.push(holder);
      } catch (error) {
        signal.throwIfAborted();
        if (error instanceof WrongChunk) asked.wrong.set(holder.peerId, error.where);
        else this.backoffUntil.set(holder.peerId, this.deps.clock.monotonic() + BACKOFF_MS);
        this.deps.log.warn(
          { peer: holder.peerId, reason: describeError(error) },
          'holder check failed; its copies do not count towards the drain',
        );
      }
    }
    return asked;
  }

  /** Repeats a failed spot check, and returns whether the holder now has the correct chunk. */
  async isRight(peer: string, { id, chunk }: BlobChunkRef, signal: AbortSignal): Promise<boolean> {
    try {
      await this.check(peer, id, chunk, signal);
      return true;
    } catch (error) {
      signal.throwIfAborted();
      this.deps.log.warn({ peer, blob: id, chunk, reason: describeError(error) }, 'chunk failed the spot check again');
      return false;
    }
  }

  private isBackedOff(peer: string): boolean {
    const until = this.backoffUntil.get(peer);
    if (until === undefined) return false;
    if (this.deps.clock.monotonic() < until) return true;
    this.backoffUntil.delete(peer);
    return false;
  }

  private async queryHolder(
    { peerId }: ReplicaHolderIdentity,
    items: readonly DrainInventoryItem[],
    signal: AbortSignal,
  ): Promise<{ has: DrainInventoryItem[]; sampled: number }> {
    const { queries, random } = this.deps;
    const blobs = items.filter(({ kind }) => kind === 'blob');
    const ids = blobs.map(({ id }) => id);
    const held = await this.withTimeout(signal, (limit) => queries.held(peerId, ids, limit));
    const has = blobs.filter(({ id }) => held.has(id));
    // Do not spot-check local-only files, because the sampled chunk would leave their institution.
    const readable = has.filter(({ localTo }) => localTo === undefined);
    const sampled = Math.min(SAMPLES_PER_PAGE_MAX, Math.ceil(readable.length / BLOBS_PER_SAMPLE));
    for (let sample = 0; sample < sampled; sample++) {
      const { id, bytes } = readable[Math.floor(random.float() * readable.length)] as DrainInventoryItem;
      await this.check(peerId, id, Math.floor(random.float() * chunkCount(bytes)), signal);
    }
    has.push(...(await this.accountsOf(peerId, items, signal)));
    return { has, sampled };
  }

  private async accountsOf(
    peer: string,
    items: readonly DrainInventoryItem[],
    signal: AbortSignal,
  ): Promise<DrainInventoryItem[]> {
    const has: DrainInventoryItem[] = [];
    const accounts = items.filter(({ kind }) => kind === 'account').values();
    // One timeout aborts the other queries; otherwise an unresponsive holder would cost a timeout per account.
    const silent = new AbortController();
    const asked = AbortSignal.any([signal, silent.signal]);
    setMaxListeners(VECTOR_CONCURRENCY, asked);
    const asking = Array.from({ length: VECTOR_CONCURRENCY }, async () => {
      for (const item of accounts) {
        // A holder may reject the query because it does not replicate this account, which is not a failure.
        const query = this.withTimeout(asked, (limit) => this.deps.queries.vector(peer, item.id, limit, item));
        const vector = await query.catch((error: unknown) => {
          signal.throwIfAborted();
          if (asked.aborted || isTimeout(error)) throw error;
          this.deps.log.debug({ peer, account: item.id, err: error }, 'failed to get the version vector of an account');
          return undefined;
        });
        if (vector !== undefined && versionVectorCovers(vector, item.vector ?? {})) has.push(item);
      }
    });
    try {
      await Promise.all(asking);
    } catch (error) {
      silent.abort(error);
      await Promise.allSettled(asking);
      throw error;
    }
    return has;
  }

  private async check(peer: string, id: string, chunk: number, signal: AbortSignal): Promise<void> {
    try {
      await this.withTimeout(signal, (limit) => this.deps.queries.checkChunk(peer, id, chunk, limit));
    } catch (error) {
      // Only holder and blob errors fail the spot check. A broken connection says nothing about the content.
      if (isDomainError(error) && /^(holder|blobs)\//.test(error.code)) throw new WrongChunk({ id, chunk }, error);
      throw error;
    }
  }

  private async withTimeout<T>(signal: AbortSignal, query: (limit: AbortSignal) => Promise<T>): Promise<T> {
    const limit = startDeadline(this.deps.clock, QUERY_TIMEOUT_MS, signal);
    try {
      return await query(limit.signal);
    } catch (error) {
      // Report any error caused by the deadline as a timeout.
      throw limit.signal.aborted ? limit.signal.reason : error;
    } finally {
      limit.cancel();
    }
  }
}

class WrongChunk extends Error {
  constructor(
    readonly where: BlobChunkRef,
    cause: unknown,
  ) {
    super(describeError(cause), { cause });
  }
}

function isTimeout(error: unknown): boolean {
  return error instanceof DOMException && error.name === 'TimeoutError';
}
