/**
 * Runs operations on in-memory accounts and recovers from failed writes. Memory is ahead of the disk by the pending
 * commits, so a failed batch discards the whole cache. Whether that batch reached the disk is unknown until the store
 * reopens, and continuing its segment could fork it, so writing resumes under a new writer id.
 * Until a write succeeds, accounts are served read-only from disk, so a full disk does not lock users out. The cache is
 * then discarded once more.
 */

import type { CopyGuard } from '../account/copy-control.js';
import type { AccountRecordKind, AccountView } from '../account/records.js';
import type { Clock } from '../runtime/clock.js';
import type { Logger } from '../runtime/logging/logger.js';
import type { KeyValueStore, KeyValueWriteOp } from '../runtime/store/store.js';
import { type AccountCacheLoadReason, AccountViewCache, type AccountViewCacheDeps } from './account-cache.js';
import type { AccountLogSegmentState, InMemoryAccountLogState } from './account-state.js';
import type { MonotonicUpdateTimeClock } from './change-times.js';
import { accountLogErrors } from './errors.js';
import { type CrossAccountWriteOrderJournal, createWriterJournalPositionOp } from './own-journal.js';
import type { AccountLogRowParser } from './rows.js';
import type { AccountSecretSealer } from './secret-sealer.js';

/** Maximum attempts at an operation on a cached account. It is retried only if a failed write discards the cache. */
const ATTEMPTS_MAX = 20;

const ACCOUNT_ID = /^[0-9a-f]{16}$/;

/** Thrown to restart an operation whose account state was discarded during an await. */
class StaleStateError extends Error {}

export interface CachedAccountOperationRunnerDeps {
  findCopyGuard: (() => CopyGuard | undefined) | undefined;
  store: KeyValueStore;
  clock: Clock;
  log: Logger;
  rows: AccountLogRowParser;
  journal: CrossAccountWriteOrderJournal;
  secrets: AccountSecretSealer | undefined;
  isErased: (account: string) => boolean;
  rebuilds: AccountViewCacheDeps['rebuilds'];
}

export class CachedAccountOperationRunner {
  private readonly cache: AccountViewCache;
  private readonly running = new Set<Promise<unknown>>();
  private readonly unsubscribe: () => void;
  private recovering: Promise<void> | undefined;
  private needsRecovery = false;
  private stopped = false;

  constructor(
    private readonly deps: CachedAccountOperationRunnerDeps,
    options: { viewRecordsMax: number },
  ) {
    const { store, log } = deps;
    const onRewind = (now: number) => {
      deps.journal.rewind(now);
      log.warn({}, 'the clock was set back; changes with future timestamps are shown with the current time');
    };
    this.cache = new AccountViewCache(
      { ...deps, ready: () => this.ready(), isInDoubt: () => this.needsRecovery, onRewind },
      options,
    );
    this.unsubscribe = store.onFailure(() => this.invalidate());
  }

  /** Whether a write has failed and none has succeeded since. */
  get isInDoubt(): boolean {
    return this.needsRecovery;
  }

  interrupt(): void {
    this.cache.interrupt();
  }

  async stop(): Promise<void> {
    this.stopped = true;
    this.interrupt();
    while (this.running.size > 0) await Promise.allSettled([...this.running]);
    await this.cache.stop();
    this.unsubscribe();
  }

  async unload(account: string): Promise<void> {
    await Promise.all([...this.running]);
    this.cache.drop(account);
  }

  get times(): MonotonicUpdateTimeClock {
    return this.cache.times;
  }

  nextApplied(state: InMemoryAccountLogState): number {
    return this.cache.nextApplied(state);
  }

  /** Call after an await. Throws to restart the operation if the account's cached state was discarded meanwhile. */
  assertCurrent(state: InMemoryAccountLogState): void {
    if (!this.cache.isCurrent(state)) throw new StaleStateError();
  }

  /**
   * Loads and pins an account's state, and runs the callback. The state is guaranteed current until the callback's
   * first await.
   */
  work<T>(
    account: string,
    run: (state: InMemoryAccountLogState) => Promise<T>,
    purpose: AccountCacheLoadReason = 'write',
  ): Promise<T> {
    return this.track(this.tryWork(account, run, purpose));
  }

  /** Returns a view that has at least these kinds of records. It loads the account only if an excerpt would not do. */
  async excerpt(account: string, kinds: readonly AccountRecordKind[]): Promise<AccountView> {
    const excerpt = this.stopped ? undefined : await this.track(this.cache.readExcerpt(account, kinds));
    return excerpt ?? this.work(account, async (state) => state.view, 'pass');
  }

  private track<T>(promise: Promise<T>): Promise<T> {
    const settled = promise.then(
      () => {},
      () => {},
    );
    this.running.add(settled);
    void settled.then(() => this.running.delete(settled));
    return promise;
  }

  /** Runs an in-memory update that must be atomic. If it throws, the cache is discarded. */
  whole<T>(step: () => T): T {
    try {
      return step();
    } catch (error) {
      this.invalidate();
      throw error;
    }
  }

  async commit(
    state: InMemoryAccountLogState,
    segment: AccountLogSegmentState | undefined,
    ops: KeyValueWriteOp[],
  ): Promise<void> {
    const committed = this.deps.store.commit(ops);
    if (segment) {
      segment.committed = committed;
      committed.catch(() => {});
    }
    try {
      await committed;
      state.view.saved();
    } catch (error) {
      // The store's failure listener has usually discarded the cache already, but a closed store only rejects.
      if (this.cache.isCurrent(state)) this.invalidate();
      throw error;
    }
  }

  /** Resolves once the store has recovered from any failed write. Rejects while the disk is not writable. */
  async ready(): Promise<void> {
    while (this.needsRecovery) {
      this.recovering ??= this.recover().finally(() => {
        this.recovering = undefined;
      });
      await this.recovering;
    }
  }

  private async tryWork<T>(
    account: string,
    run: (state: InMemoryAccountLogState) => Promise<T>,
    purpose: AccountCacheLoadReason,
  ): Promise<T> {
    if (this.stopped) throw accountLogErrors('stopped');
    if (!ACCOUNT_ID.test(account)) throw new Error(`not an account id: ${account}`);
    for (let attempts = 0; attempts < ATTEMPTS_MAX; attempts++) {
      const state = await this.cache.acquire(account, purpose);
      try {
        if (this.cache.isCurrent(state)) return await run(state);
      } catch (error) {
        if (!(error instanceof StaleStateError)) throw error;
      } finally {
        this.cache.release(state);
      }
    }
    throw new Error('the store failed repeatedly while an account was being loaded');
  }

  /**
   * Discards the cached accounts after a failed write. Once is enough, since no new writes are staged until recovery.
   */
  private invalidate(): void {
    if (this.needsRecovery) return;
    this.cache.forget();
    this.needsRecovery = true;
  }

  /**
   * Recovers from a failed write by switching to a new writer id. Committing that id reopens the store, so that later
   * reads are reliable.
   */
  private async recover(): Promise<void> {
    const { store, log, journal } = this.deps;
    const writer = await journal.drawWriter();
    await store.commit([createWriterJournalPositionOp(writer, 0)]);
    // Accounts loaded before the store reopened may lack a batch that did reach the disk.
    this.cache.forget();
    journal.goOnAs(writer);
    this.needsRecovery = false;
    log.warn({ writer }, 'recovered from a failed write; reloading accounts and starting new segments');
  }
}
