/**
 * This folder is the node's side of blob deletion. This file decides whether a blob may be deleted. The local index
 * covers the accounts whose home is this node; on a member, the coordinator covers all other accounts and checks that
 * every member has reported.
 */

import type { BlobRefWithLastKeptTime } from '../../../protocol/blobs/blob.js';
import {
  type BlobDeletionDecision,
  type BlobDeletionDecisionInputs,
  clampFutureTimestamps,
  decideBlobDeletion,
  type FutureTimestampClampingClock,
} from '../../../protocol/deletion/decision.js';
import type { BlobDeletionPolicy } from '../../../protocol/deletion/deletion.js';
import type { AccountLog, AccountLogWriteLeaseSource } from '../../../protocol/log/account-log.js';
import { listRetainingAccounts } from '../../../protocol/log/blob-needs.js';
import { Listeners } from '../../../protocol/runtime/waiting/listeners.js';
import type { ReplicationLedger } from '../replication/ledger.js';

/** Number of blobs released from the ledger in one batch, during which other ledger updates wait. */
const RELEASE_BATCH_SIZE = 200;
/** Further blobs are looked up twice, so that memory does not grow with the node's files. */
const CACHED_NEEDS_MAX = 100_000;

export interface NodeBlobDeletionPolicyDeps {
  log: Pick<AccountLog, 'needs'>;
  leases: AccountLogWriteLeaseSource;
  /**
   * Whether an account is local-only. The repository lacks its log, so each node of its institution uses its own copy
   * to decide which blobs the account needs.
   */
  isLocalOnly: (account: string) => boolean;
  ledger: Pick<ReplicationLedger, 'tracked' | 'release'>;
  jobs: { busySince(): number | undefined };
  clock: FutureTimestampClampingClock;
  /** Asks the rest of the network whether blobs may be deleted. Throws if the network is unreachable. */
  others: NetworkBlobDeletionCheck;
}

/**
 * Asks the network whether each blob may be deleted. Returns one decision per blob, or an empty list if no other node
 * is involved.
 */
export type NetworkBlobDeletionCheck = (
  blobs: readonly BlobRefWithLastKeptTime[],
  holder: Pick<BlobDeletionDecisionInputs, 'graceMs' | 'busySince'>,
  signal: AbortSignal,
) => Promise<BlobDeletionDecision[]>;

export class NodeBlobDeletionPolicy implements BlobDeletionPolicy {
  /**
   * When the last completed `prepare` call, which releases unneeded blobs from the ledger, started. Undefined until one
   * completes.
   */
  releasedAt: number | undefined;
  /**
   * Blobs that `prepare` found this node's accounts to need, cached so that `judge` need not look them up again in the
   * same garbage collection.
   */
  private readonly needed = new Set<string>();
  /** Emits the blobs of a garbage collection that stay, and that may be only intermediates. */
  readonly possibleIntermediates = new Listeners<string>();

  constructor(
    private readonly deps: NodeBlobDeletionPolicyDeps,
    private readonly options: { graceMs: number },
  ) {}

  /**
   * Releases from the ledger all blobs that this node's accounts no longer need, so that it stops relying on their
   * copies.
   */
  async prepare(signal: AbortSignal): Promise<void> {
    this.needed.clear();
    await this.releaseUnneeded(signal, (blob) => {
      if (this.needed.size < CACHED_NEEDS_MAX) this.needed.add(blob);
    });
  }

  /** Like `prepare`, but outside a garbage collection. */
  async releaseUnneeded(signal: AbortSignal, onNeeded: (blob: string) => void = () => {}): Promise<void> {
    const at = this.deps.clock.now();
    const isNeeded = async (blob: string) => {
      const needed = await this.isReplicated(blob);
      if (needed) onNeeded(blob);
      return needed;
    };
    let batch: string[] = [];
    const release = async () => {
      signal.throwIfAborted();
      await this.deps.ledger.release(batch, isNeeded);
      batch = [];
    };
    for await (const [blob] of this.deps.ledger.tracked()) if (batch.push(blob) >= RELEASE_BATCH_SIZE) await release();
    await release();
    this.releasedAt = at;
  }

  async judge(blobs: readonly BlobRefWithLastKeptTime[], signal: AbortSignal): Promise<BlobDeletionDecision[]> {
    const { log, jobs, clock, others } = this.deps;
    const busySince = jobs.busySince();
    const circumstances = { now: clock.now(), graceMs: this.options.graceMs, busySince, reports: [] };
    const decisions: BlobDeletionDecision[] = [];
    const unnamed = new Set<string>();
    for (const { blob, keptAt } of blobs) {
      if (this.needed.delete(blob)) {
        decisions.push({ may: 'stay', because: 'needed' });
        continue;
      }
      const references = await log.needs.of(blob);
      const { neededBy, endedAt, intermediates } = references;
      if (neededBy.size === 0 && intermediates) this.possibleIntermediates.tell(blob);
      else if (neededBy.size === 0) unnamed.add(blob);
      decisions.push(
        decideBlobDeletion(
          clampFutureTimestamps({ isNeeded: this.isHome(listRetainingAccounts(references)), endedAt, keptAt }, clock),
          circumstances,
        ),
      );
    }
    const free = blobs
      .filter((_, index) => decisions[index]?.may === 'go')
      .map((kept) => clampFutureTimestamps(kept, clock));
    const remoteDecisions = free.length === 0 ? [] : await others(free, circumstances, signal);
    const all = decisions.map((decision) => (decision.may === 'go' ? (remoteDecisions.shift() ?? decision) : decision));
    // Only the network knows what a lender has stored.
    for (const [index, { blob }] of blobs.entries()) {
      const decision = all[index];
      const isWaiting = decision?.may === 'stay' && decision.because === 'grace';
      if (isWaiting && unnamed.has(blob)) this.possibleIntermediates.tell(blob);
    }
    return all;
  }

  async mayGo({ blob }: BlobRefWithLastKeptTime): Promise<boolean> {
    return !(await this.isNeeded(blob));
  }

  /** Stops tracking the copies of the given blobs, except those that an account on this node needs. */
  async release(blobs: readonly string[]): Promise<void> {
    await this.deps.ledger.release(blobs, (blob) => this.isReplicated(blob));
  }

  async isNeeded(blob: string): Promise<boolean> {
    return this.isHome(listRetainingAccounts(await this.deps.log.needs.of(blob)));
  }

  private async isReplicated(blob: string): Promise<boolean> {
    return this.isHome((await this.deps.log.needs.of(blob)).neededBy);
  }

  /**
   * Whether any of the accounts is served by this node or is local-only. The local log of any other account may be
   * stale.
   */
  private isHome(accounts: Iterable<string>): boolean {
    return [...accounts].some(
      (account) => this.deps.leases.current(account) !== undefined || this.deps.isLocalOnly(account),
    );
  }
}
