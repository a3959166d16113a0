/**
 * Which accounts are in memory. Bounded by the records of their views: the least recently used go first, one in use
 * never. A view that somebody still holds when it was evicted is taken back as it is, because two views of one account
 * would each see only the appends made through themselves.
 *
 * A generation ends with each failed write; what belongs to an older one is never used again.
 */
import type { Clock } from '../runtime/clock.js';
import { isDomainError } from '../runtime/errors.js';
import { Background } from '../runtime/lifecycle.js';
import type { Logger } from '../runtime/logger.js';
import type { Store } from '../runtime/store.js';
import { checkAccount, loadAccount } from './account-loader.js';
import type { AccountState, SegmentState } from './account-state.js';
import { ChangeTimes } from './change-times.js';
import type { RowReader } from './rows.js';
import type { FoldedView } from './view.js';

/** An account without a record takes memory too: that of about so many records. */
const ACCOUNT_WEIGHT = 20;

export interface AccountCacheDeps {
  store: Pick<Store, 'get' | 'getSync' | 'iterate' | 'commit'>;
  clock: Pick<Clock, 'now'>;
  log: Logger;
  rows: RowReader;
  /** Resolves when the disk may be believed; rejects while it takes no bytes. */
  ready: () => Promise<void>;
  /** A write failed and none was saved since: what is read may be used, and nothing may be built on it. */
  isInDoubt: () => boolean;
}

export class AccountCache {
  private generation = 0;
  /** In order of use, the latest last. */
  private readonly states = new Map<string, AccountState>();
  private readonly loading = new Map<string, Promise<void>>();
  private readonly evicted = new Map<string, WeakRef<FoldedView>>();
  private readonly stateOf = new WeakMap<FoldedView, AccountState>();
  private readonly collected = new FinalizationRegistry<string>((account) => {
    if (this.evicted.get(account)?.deref() === undefined) this.evicted.delete(account);
  });
  /** Accounts whose chains were followed since the process began, or are being. */
  private readonly checked = new Set<string>();
  /** What was found when that was done behind an account's first answers. */
  private readonly damaged = new Map<string, unknown>();
  private readonly background: Background;
  /** The last of them: it may read a gigabyte, so one follows the other. */
  private checking: Promise<void> = Promise.resolve();
  readonly times: ChangeTimes;
  /** The weight of all states in memory. */
  private weight = 0;

  constructor(
    private readonly deps: AccountCacheDeps,
    private readonly options: { viewRecordsMax: number },
  ) {
    this.background = new Background({ log: deps.log });
    this.times = new ChangeTimes(deps);
  }

  stop(): Promise<void> {
    return this.background.stop();
  }

  /** Loads when needed. Each call is answered by one `release`. For reading, what is on the disk is good enough. */
  async acquire(account: string, purpose: 'read' | 'write'): Promise<AccountState> {
    for (;;) {
      if (purpose === 'write') await this.deps.ready();
      if (this.damaged.has(account)) throw this.damaged.get(account);
      const state = this.states.get(account) ?? this.revive(account);
      if (state) {
        this.states.delete(account);
        this.states.set(account, state);
        state.users++;
        return state;
      }
      let loading = this.loading.get(account);
      if (!loading) {
        loading = this.load(account);
        this.loading.set(account, loading);
      }
      await loading;
    }
  }

  release(state: AccountState): void {
    state.users--;
    if (this.states.get(state.account) !== state) return;
    this.weigh(state);
    if (this.weight > this.options.viewRecordsMax) this.evict();
  }

  isCurrent(state: AccountState): boolean {
    return state.generation === this.generation;
  }

  /** Everything in memory may be ahead of the disk, or beside it. */
  forget(): void {
    this.states.clear();
    this.loading.clear();
    this.evicted.clear();
    this.weight = 0;
    // A failed write may have left anything.
    this.checked.clear();
    this.damaged.clear();
    this.generation++;
  }

  /** See ChangeTimes. */
  nextApplied(state?: AccountState): number {
    return this.times.next(state?.clock.lastMs);
  }

  private async load(account: string): Promise<void> {
    const { generation } = this;
    try {
      const loaded = await loadAccount(this.deps, {
        account,
        generation,
        check: !this.checked.has(account),
        save: !this.deps.isInDoubt(),
        applied: this.nextApplied(),
      });
      // Also when it is of no use any more: later times must be above all that is stored.
      this.times.found(loaded.applied);
      if (loaded.refolded !== undefined) {
        this.deps.log.info({ account, changes: loaded.refolded }, 'an account was folded anew');
      }
      if (generation !== this.generation) return;
      this.checked.add(account);
      const { unchecked } = loaded;
      if (unchecked) this.background.run('check a log', (signal) => this.checkBehind(account, unchecked, signal));
      this.states.set(account, loaded.state);
      this.weigh(loaded.state);
      this.stateOf.set(loaded.state.view, loaded.state);
    } catch (error) {
      // What was folded anew could not be saved: whoever waits looks again, and knows then that the disk is in doubt.
      if (generation === this.generation) throw error;
    } finally {
      if (generation === this.generation) this.loading.delete(account);
    }
  }

  private async checkBehind(
    account: string,
    segments: ReadonlyMap<string, SegmentState>,
    signal: AbortSignal,
  ): Promise<void> {
    const { generation } = this;
    const mine = this.checking.then(() => checkAccount(this.deps, account, segments, signal));
    this.checking = mine.catch(() => {});
    try {
      await mine;
    } catch (error) {
      if (signal.aborted || generation !== this.generation) return;
      if (!isDomainError(error, 'log/corrupt')) {
        this.checked.delete(account);
        throw error;
      }
      this.deps.log.error({ account, err: error }, 'the log of an account is damaged, and is not served any more');
      this.damaged.set(account, error);
    }
  }

  private revive(account: string): AccountState | undefined {
    const view = this.evicted.get(account)?.deref();
    this.evicted.delete(account);
    const state = view && this.stateOf.get(view);
    if (!state) return undefined;
    this.collected.unregister(view);
    this.weigh(state);
    return state;
  }

  private weigh(state: AccountState): void {
    const weight = state.view.weight + ACCOUNT_WEIGHT;
    this.weight += weight - state.weight;
    state.weight = weight;
  }

  private evict(): void {
    for (const [account, state] of this.states) {
      if (this.weight <= this.options.viewRecordsMax) return;
      if (state.users > 0) continue;
      this.weight -= state.weight;
      state.weight = 0;
      this.states.delete(account);
      this.evicted.set(account, new WeakRef(state.view));
      this.collected.register(state.view, account, state.view);
    }
  }
}
