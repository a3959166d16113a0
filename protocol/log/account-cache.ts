/**
 * The in-memory cache of accounts; residents.ts decides on eviction. An evicted view that a caller still holds is
 * reused, because two views of one account would miss each other's appends.
 * Each failed write starts a new generation. State from an older generation is never written again, and its views
 * forward to the account's new view once that is loaded.
 */

import type { CopyGuard } from '../account/copy-control.js';
import type { AccountRecordKind } from '../account/records.js';
import { type Clock, yieldToEventLoop } from '../runtime/clock.js';
import { isDomainError } from '../runtime/errors.js';
import { BackgroundTasks } from '../runtime/lifecycle.js';
import type { Logger } from '../runtime/logging/logger.js';
import { LruCache } from '../runtime/lru-cache.js';
import type { KeyValueStore } from '../runtime/store/store.js';
import { readAccountExcerpt } from './account-excerpt.js';
import { loadAccountFromDisk, verifyAccountLog } from './account-loader.js';
import {
  type AccountLogSegmentState,
  buildAccountLogSummaryPutOp,
  type InMemoryAccountLogState,
} from './account-state.js';
import { MonotonicUpdateTimeClock } from './change-times.js';
import { accountLogErrors } from './errors.js';
import type { AccountRebuildMonitor } from './rebuild-monitor.js';
import { AccountCacheEvictionPolicy } from './residents.js';
import type { AccountLogRowParser } from './rows.js';
import type { AccountSecretSealer } from './secret-sealer.js';
import type { MaterialisedAccountView } from './view.js';

/**
 * The cache's capacity in records, divided by this number, is how many accounts are remembered as having verified hash
 * chains. A forgotten account is verified again.
 */
const RECORDS_PER_CHECKED = 4;
/** Size of an account from which its indexes are built ahead. Batches are small, because a user is waiting for a page. */
const BACKGROUND_INDEX_RECORDS_MIN = 5000;
const BACKGROUND_INDEX_BATCH_SIZE = 128;

/** Why an account is loaded. `pass` is a read during a scan of many accounts, and `pass-write` a write. */
export type AccountCacheLoadReason = 'read' | 'write' | 'pass' | 'pass-write';

const isInPassing = (purpose: AccountCacheLoadReason) => purpose === 'pass' || purpose === 'pass-write';

export interface AccountViewCacheDeps {
  store: Pick<KeyValueStore, 'get' | 'getSync' | 'iterate' | 'commit'>;
  clock: Pick<Clock, 'now'>;
  log: Logger;
  rows: AccountLogRowParser;
  /** Resolves when the stored state can be trusted after a failed write. Rejects while the disk is not writable. */
  ready: () => Promise<void>;
  /** Whether the last write failed. Stored data may then be read, but must not be the basis of new writes. */
  isInDoubt: () => boolean;
  onRewind?: (now: number) => void;
  secrets: AccountSecretSealer | undefined;
  findCopyGuard: (() => CopyGuard | undefined) | undefined;
  isErased: (account: string) => boolean;
  rebuilds: Pick<AccountRebuildMonitor, 'superviseAccount'>;
}

/** An empty store from which erased accounts are loaded, because their real rows may be partly deleted. */
const EMPTY_STORE: AccountViewCacheDeps['store'] = {
  get: async () => undefined,
  getSync: () => undefined,
  iterate: async function* () {},
  commit: async () => {},
};

/** Ends a rebuild whose result would be discarded. The callers that wait for it load the account again. */
class OutdatedLoadError extends Error {}

export class AccountViewCache {
  private generation = 0;
  private isInterrupted = false;
  private readonly residents: AccountCacheEvictionPolicy;
  private readonly loading = new Map<string, Promise<void>>();
  private readonly evicted = new Map<string, WeakRef<MaterialisedAccountView>>();
  private readonly stateByView = new WeakMap<MaterialisedAccountView, InMemoryAccountLogState>();
  private readonly collected = new FinalizationRegistry<string>((account) => {
    if (this.evicted.get(account)?.deref() === undefined) this.evicted.delete(account);
  });
  /** Accounts whose hash chains have been verified since startup, or are being verified. */
  private readonly checked: LruCache<string, true>;
  /** The verifications that a write in passing left out. Any other use of the state waits for them. */
  private readonly deferredChecks = new WeakMap<InMemoryAccountLogState, () => Promise<void>>();
  /** Corruption errors found by background verification, by account. */
  private readonly damaged = new Map<string, unknown>();
  private readonly background: BackgroundTasks;
  /** The last queued background verification. They run one at a time, since each may read a gigabyte. */
  private checking: Promise<void> = Promise.resolve();
  readonly times: MonotonicUpdateTimeClock;

  constructor(
    private readonly deps: AccountViewCacheDeps,
    private readonly options: { viewRecordsMax: number },
  ) {
    this.background = new BackgroundTasks({ log: this.deps.log });
    this.times = new MonotonicUpdateTimeClock(this.deps);
    this.checked = new LruCache(options.viewRecordsMax / RECORDS_PER_CHECKED);
    this.residents = new AccountCacheEvictionPolicy(
      { clock: this.deps.clock, onEvicted: (state) => this.retainWeakly(state) },
      options,
    );
  }

  /** Ends all rebuilds at their next batch. They continue after a restart. */
  interrupt(): void {
    this.isInterrupted = true;
  }

  stop(): Promise<void> {
    return this.background.stop();
  }

  /**
   * Returns an account's state, loading it if necessary. Pair each call with `release`. Only writers wait for recovery
   * from a failed write.
   */
  async acquire(account: string, purpose: AccountCacheLoadReason): Promise<InMemoryAccountLogState> {
    for (;;) {
      if (purpose === 'write' || purpose === 'pass-write') await this.deps.ready();
      if (this.damaged.has(account) && !this.deps.isErased(account)) throw this.damaged.get(account);
      const state = this.residents.get(account) ?? this.revive(account);
      if (state && state.segments.size > 0 && this.deps.isErased(account)) this.drop(account);
      else if (state && purpose !== 'pass-write' && this.deferredChecks.has(state)) {
        await this.deferredChecks.get(state)?.();
        continue;
      } else if (state) {
        if (!isInPassing(purpose)) this.residents.used(state);
        state.view.followClock(this.times);
        state.users++;
        return state;
      }
      let loading = this.loading.get(account);
      if (!loading) {
        loading = this.load(account, purpose);
        this.loading.set(account, loading);
      }
      await loading;
    }
  }

  /** Reads some kinds of records from disk, without caching them. Returns undefined if the caller must use `acquire`. */
  async readExcerpt(
    account: string,
    kinds: readonly AccountRecordKind[],
  ): Promise<MaterialisedAccountView | undefined> {
    const { generation } = this;
    if (!this.isOnlyOnDisk(account)) return undefined;
    const excerpt = await readAccountExcerpt(this.deps, account, kinds);
    if (generation !== this.generation || !this.isOnlyOnDisk(account) || !excerpt?.isCurrent()) return undefined;
    const { view, row, unsavedRow } = excerpt;
    this.times.found(row.applied);
    // Loading chooses and saves the time that is shown instead of a future one.
    if (row.applied > this.times.ceiling) return undefined;
    view.secrets = this.deps.secrets;
    view.shownTimes.substitute = row.substitute;
    view.shownTimes.reset(this.times.ceiling, row.applied);
    // No write to the account is pending, and later ones are ordered after this one.
    if (unsavedRow && !this.deps.isInDoubt()) this.deps.store.commit([unsavedRow]).catch(() => {});
    return view;
  }

  release(state: InMemoryAccountLogState): void {
    state.users--;
    this.residents.released(state);
  }

  drop(account: string): void {
    this.residents.remove(account);
    this.evicted.delete(account);
  }

  isCurrent(state: InMemoryAccountLogState): boolean {
    return state.generation === this.generation;
  }

  /** Invalidates the cache after a failed write, when memory may no longer match the disk. */
  forget(): void {
    for (const state of this.residents.states()) this.retainWeakly(state);
    this.residents.clear();
    this.loading.clear();
    // A failed write may have corrupted any account, so verify them all again.
    this.checked.clear();
    this.damaged.clear();
    this.generation++;
  }

  /** Returns the timestamp for the next applied change. See `MonotonicUpdateTimeClock`. */
  nextApplied(state?: InMemoryAccountLogState): number {
    return this.times.next(state?.clock.lastMs);
  }

  private async load(account: string, purpose: AccountCacheLoadReason): Promise<void> {
    const { generation } = this;
    // An outdated rebuild must write nothing more, since another may have begun, or the rows are being deleted.
    const assertWanted = () => {
      if (this.isInterrupted) throw accountLogErrors('stopped');
      if (generation !== this.generation || this.deps.isErased(account)) throw new OutdatedLoadError();
    };
    try {
      const deps = this.deps.isErased(account) ? { ...this.deps, store: EMPTY_STORE } : this.deps;
      const loaded = await loadAccountFromDisk(deps, {
        account,
        generation,
        check: !this.checked.get(account),
        defersCheck: purpose === 'pass-write',
        save: !this.deps.isInDoubt(),
        applied: this.nextApplied(),
        recordsMax: Math.ceil(this.options.viewRecordsMax / 2),
        onRead: () => this.residents.grew(account),
        supervise: this.deps.rebuilds.superviseAccount(account, assertWanted),
      });
      // Advance the update time clock past the account's stored timestamp even if this load is discarded as stale,
      // because new timestamps must exceed all stored ones.
      this.times.found(loaded.applied);
      loaded.state.view.secrets = this.deps.secrets;
      loaded.state.view.findCopyGuard = this.deps.findCopyGuard;
      loaded.state.view.shownTimes.reset(this.times.ceiling, loaded.applied);
      if (loaded.refolded !== undefined) {
        this.deps.log.info({ account, changes: loaded.refolded }, 'rebuilt the records of an account from its log');
      }
      if (generation !== this.generation) return;
      if (loaded.deferredCheck) this.deferCheck(loaded.state, loaded.deferredCheck);
      else this.checked.set(account, true);
      const { unchecked, unsavedRow } = loaded;
      // Not awaited: later writes are ordered after this one, and a failure invalidates the whole cache.
      if (unsavedRow && !this.deps.isInDoubt()) this.deps.store.commit([unsavedRow]).catch(() => {});
      const { clock, view, tally } = loaded.state;
      const { substitute } = view.shownTimes;
      if (substitute !== undefined && loaded.applied > this.times.ceiling && !this.deps.isInDoubt()) {
        this.deps.store
          .commit([buildAccountLogSummaryPutOp(account, clock.last, substitute, tally, substitute)])
          .catch(() => {});
      }
      const needsIndexing = !isInPassing(purpose) && view.size > BACKGROUND_INDEX_RECORDS_MIN;
      if (needsIndexing || unchecked) {
        this.background.run('index and verify an account log', async (signal) => {
          // The first change would otherwise build the view's indexes without yielding.
          while (needsIndexing && !signal.aborted && view.indexSome(BACKGROUND_INDEX_BATCH_SIZE))
            await yieldToEventLoop();
          if (unchecked) await this.verifyInBackground(account, unchecked, signal);
        });
      }
      this.evicted.get(account)?.deref()?.supersede(loaded.state.view);
      this.evicted.delete(account);
      this.residents.add(loaded.state);
      this.stateByView.set(loaded.state.view, loaded.state);
    } catch (error) {
      // A failure to save rebuilt records invalidates the cache and starts a new generation. Do not throw then: waiting
      // callers load the account again without saving.
      if (generation === this.generation && !(error instanceof OutdatedLoadError)) throw error;
    } finally {
      if (generation === this.generation) this.loading.delete(account);
    }
  }

  /** Whether the stored rows are all that is known about an account. */
  private isOnlyOnDisk(account: string): boolean {
    if (this.residents.get(account) || this.evicted.get(account)?.deref() || this.loading.has(account)) return false;
    return !this.damaged.has(account) && !this.deps.isErased(account);
  }

  /** Concurrent callers share one verification. Like a load, it is repeated after a failure. */
  private deferCheck(state: InMemoryAccountLogState, check: () => Promise<void>): void {
    let running: Promise<void> | undefined;
    const run = async () => {
      try {
        await check();
        this.deferredChecks.delete(state);
        if (this.isCurrent(state)) this.checked.set(state.account, true);
      } catch (error) {
        running = undefined;
        if (this.isCurrent(state) && !this.deps.isErased(state.account)) throw error;
      }
    };
    this.deferredChecks.set(state, () => (running ??= run()));
  }

  private async verifyInBackground(
    account: string,
    segments: ReadonlyMap<string, AccountLogSegmentState>,
    signal: AbortSignal,
  ): Promise<void> {
    const { generation } = this;
    const verification = this.checking.then(() => verifyAccountLog(this.deps, account, segments, signal));
    this.checking = verification.catch(() => {});
    try {
      await verification;
    } catch (error) {
      if (signal.aborted || generation !== this.generation || this.deps.isErased(account)) return;
      if (!isDomainError(error, 'log/corrupt')) {
        this.checked.delete(account);
        throw error;
      }
      this.deps.log.error({ account, err: error }, 'account log is corrupt and is no longer served');
      this.damaged.set(account, error);
    }
  }

  private revive(account: string): InMemoryAccountLogState | undefined {
    const view = this.evicted.get(account)?.deref();
    const state = view && this.stateByView.get(view);
    if (!state || !this.isCurrent(state)) return undefined;
    this.evicted.delete(account);
    this.collected.unregister(view);
    this.residents.add(state);
    return state;
  }

  private retainWeakly({ account, view }: InMemoryAccountLogState): void {
    this.evicted.set(account, new WeakRef(view));
    this.collected.register(view, account, view);
  }
}
