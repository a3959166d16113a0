/**
 * A background task that verifies a draining node's inventory against the serving holders, page by page. If it fails, a
 * later request restarts it.
 * Each page's result is saved before the next page, so no work is repeated after a restart, a lost call or a new round.
 * A result stays valid while all its holders still serve with the same store. A new round rechecks only the pages that
 * lacked copies.
 */

import {
  DRAIN_PROGRESS_AT_RISK_ITEMS_MAX,
  DRAIN_RESULT_AT_RISK_ITEMS_MAX,
  type DrainInventoryComparisonResponse,
} from '../../protocol/calls/handover.js';
import { describeError } from '../../protocol/runtime/errors.js';
import type { BackgroundTasks } from '../../protocol/runtime/lifecycle.js';
import type { Logger } from '../../protocol/runtime/logging/logger.js';
import type { Semaphore } from '../../protocol/runtime/waiting/semaphore.js';
import type { HolderCopyVerifier, ReplicaHolderIdentity } from './holder-verifier.js';
import type { DrainInventoryPageComparison, DrainInventoryStatus, DrainInventoryStore } from './inventories.js';
import { checkInventoryCopies } from './receipts.js';

export interface DrainInventoryVerifierDeps {
  inventories: Pick<DrainInventoryStore, 'page' | 'save' | 'saveResult' | 'results' | 'unsafe'>;
  questions: Pick<HolderCopyVerifier, 'ask' | 'isRight'>;
  /** Returns the holders that can be queried now, the repository first. */
  holders: () => ReplicaHolderIdentity[];
  /** Returns an institution's serving nodes, which are the only valid holders of its local-only items. */
  localHolders: (institution: string) => ReplicaHolderIdentity[];
  /**
   * Whether a holder's confirmation is still valid: it is serving (even if briefly unreachable) with the same store.
   */
  counts: (holder: { peerId: string; storeId: string }) => boolean;
  /** Whether the inventory being checked for copies still belongs to the node's current drain. */
  isCurrent: () => boolean;
  /** Resolves when holders have had time to reconnect after the coordinator started. */
  settled: (signal: AbortSignal) => Promise<void>;
  /** Limits how many pages of draining nodes' inventories are checked for copies concurrently, across all drains. */
  pages: Semaphore;
  /** Whether an account is erased. Erased accounts need no copies, although a node may still list them. */
  isErased: (account: string) => boolean;
  background: BackgroundTasks;
  log: Logger;
}

/**
 * Summary of a successful check that a draining node's data has enough copies elsewhere, as recorded in the receipt.
 */
export interface DrainVerificationSummary {
  copiesLeast: number;
  holders: string[];
  sampled: number;
}

export class DrainInventoryVerifier {
  private readonly results = new Map<number, DrainInventoryPageComparison>();
  private readonly controller = new AbortController();
  private isRunning = false;
  private failure: { error: unknown } | undefined;

  constructor(
    private readonly deps: DrainInventoryVerifierDeps,
    private readonly peer: string,
    private readonly record: DrainInventoryStatus,
  ) {}

  /** Loads the results, saved before a restart, of checking each page of the draining node's inventory for copies. */
  async load(): Promise<void> {
    for await (const [page, result] of this.deps.inventories.results(this.peer)) this.results.set(page, result);
  }

  /**
   * Aborts the check that a draining node's data has copies elsewhere, because the drain was cancelled or the node sent
   * a new list of its data.
   */
  stop(): void {
    this.controller.abort(new Error('the inventory comparison was cancelled'));
  }

  /**
   * Starts or resumes checking that the draining node's data has enough copies. A higher `round` rechecks the inventory
   * pages that lacked copies. If the previous check failed, its error is thrown once.
   */
  async begin(round: number): Promise<void> {
    const { failure, record } = this;
    this.failure = undefined;
    if (failure !== undefined) throw failure.error;
    if (round > record.round && !this.isRunning) {
      record.round = round;
      await this.saveRecord();
    }
    if (!this.isRunning && this.nextPage() !== undefined) this.launch();
  }

  /** Returns the progress of checking that the draining node's data has enough copies elsewhere. */
  async answer(): Promise<DrainInventoryComparisonResponse> {
    const checked = { objects: 0, bytes: 0 };
    const missing = { objects: 0, bytes: 0 };
    const lacking: number[] = [];
    for (let page = 0; page < this.record.pages; page++) {
      const result = this.results.get(page);
      if (result === undefined || !this.isValid(result)) continue;
      checked.objects += result.size.objects;
      checked.bytes += result.size.bytes;
      missing.objects += result.missing.objects;
      missing.bytes += result.missing.bytes;
      if (result.missing.objects > 0) lacking.push(page);
    }
    const { accounts, blobs, bytes } = this.record;
    const isFinished = !this.isRunning && this.failure === undefined && this.nextPage() === undefined;
    const first: DrainInventoryComparisonResponse['missing']['first'] = [];
    const most = isFinished ? DRAIN_RESULT_AT_RISK_ITEMS_MAX : DRAIN_PROGRESS_AT_RISK_ITEMS_MAX;
    for (const page of lacking) {
      if (first.length >= most) break;
      for (const { kind, id, reason } of await this.deps.inventories.unsafe(this.peer, page)) {
        if (first.length < most) first.push({ kind, id, reason });
      }
    }
    return {
      state: !isFinished ? 'comparing' : missing.objects > 0 ? 'unsafe' : 'safe',
      checked,
      total: { objects: accounts + blobs, bytes },
      missing: { ...missing, first },
    };
  }

  /**
   * Returns the drain's verification summary if every item of the draining node has enough copies and all their holders
   * are still serving. Synchronous, so the result cannot go stale.
   */
  safeNow(serves: (peerId: string) => boolean): DrainVerificationSummary | undefined {
    if (this.isRunning || this.failure !== undefined || this.nextPage() !== undefined) return undefined;
    const holders = new Set<string>();
    let copiesLeast = Number.POSITIVE_INFINITY;
    let sampled = 0;
    for (const result of this.results.values()) {
      if (result.missing.objects > 0) return undefined;
      for (const { peerId } of result.holders) {
        if (!serves(peerId)) return undefined;
        holders.add(peerId);
      }
      copiesLeast = Math.min(copiesLeast, result.copiesLeast);
      sampled += result.sampled;
    }
    return { copiesLeast, holders: [...holders], sampled };
  }

  private launch(): void {
    this.isRunning = true;
    this.deps.background.run('compare an inventory', async (stopping) => {
      const signal = AbortSignal.any([stopping, this.controller.signal]);
      try {
        await this.deps.settled(signal);
        for (let page = this.nextPage(); page !== undefined && this.deps.isCurrent(); page = this.nextPage(page)) {
          const next = page;
          await this.deps.pages.run(() => this.comparePage(next, signal));
        }
      } catch (error) {
        if (signal.aborted) return;
        this.deps.log.warn({ peer: this.peer, reason: describeError(error) }, 'drain inventory comparison failed');
        this.failure = { error };
      } finally {
        this.isRunning = false;
      }
    });
  }

  private async comparePage(page: number, signal: AbortSignal): Promise<void> {
    const { inventories, questions } = this.deps;
    const { record, peer } = this;
    const { round, copies } = record;
    const items = await inventories.page(peer, page);
    const needed = items.filter(({ kind, id }) => kind !== 'account' || !this.deps.isErased(id));
    const inside = (institution: string | undefined) => needed.filter(({ localTo }) => localTo === institution);
    const replies = await questions.ask(inside(undefined), copies, await this.getTrustedHolders(signal), signal);
    for (const institution of new Set(needed.flatMap(({ localTo }) => localTo ?? []))) {
      const holders = this.deps.localHolders(institution).filter(({ peerId }) => !record.wrong[peerId]);
      const local = await questions.ask(inside(institution), 1, holders, signal);
      replies.found = new Map([...replies.found, ...local.found]);
      replies.holders.push(...local.holders);
    }
    if (replies.wrong.size > 0) {
      for (const [holder, chunk] of replies.wrong) record.wrong[holder] = { ...chunk, round };
      await this.saveRecord();
    }
    const { unsafe, copiesLeast } = checkInventoryCopies(
      needed,
      (item) => replies.found.get(item) ?? new Set(),
      copies,
    );
    const result: DrainInventoryPageComparison = {
      round,
      copies,
      size: sizeOf(items),
      missing: sizeOf(unsafe),
      copiesLeast,
      holders: replies.holders.map(({ peerId, storeId }) => ({ peerId, storeId })),
      sampled: replies.sampled,
    };
    signal.throwIfAborted();
    await inventories.saveResult(peer, page, result, unsafe);
    this.results.set(page, result);
  }

  /** Returns the holders to query. Excludes those that failed a spot check, until they pass it in a later round. */
  private async getTrustedHolders(signal: AbortSignal): Promise<ReplicaHolderIdentity[]> {
    const { record } = this;
    const holders: ReplicaHolderIdentity[] = [];
    for (const holder of this.deps.holders()) {
      const wrong = record.wrong[holder.peerId];
      if (wrong === undefined) holders.push(holder);
      else if (wrong.round < record.round) {
        if (await this.deps.questions.isRight(holder.peerId, wrong, signal)) {
          delete record.wrong[holder.peerId];
          holders.push(holder);
        } else wrong.round = record.round;
        await this.saveRecord();
      }
    }
    return holders;
  }

  /** Saves the drain's status, unless the row now belongs to a newer inventory or is being deleted. */
  private async saveRecord(): Promise<void> {
    if (!this.controller.signal.aborted) await this.deps.inventories.save(this.peer, this.record);
  }

  /** Searches from page `first` on and wraps around, since starting at 0 each time would take quadratic time. */
  private nextPage(first = 0): number | undefined {
    for (let offset = 0; offset < this.record.pages; offset++) {
      const page = (first + offset) % this.record.pages;
      const result = this.results.get(page);
      if (result === undefined || !this.isValid(result)) return page;
    }
    return undefined;
  }

  private isValid({ copies, round, missing, holders }: DrainInventoryPageComparison): boolean {
    if (copies !== this.record.copies) return false;
    if (missing.objects > 0 && round !== this.record.round) return false;
    return holders.every((holder) => this.record.wrong[holder.peerId] === undefined && this.deps.counts(holder));
  }
}

function sizeOf(items: readonly { bytes: number }[]): { objects: number; bytes: number } {
  return { objects: items.length, bytes: items.reduce((sum, { bytes }) => sum + bytes, 0) };
}
