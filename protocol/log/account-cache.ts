/**
 * The accounts in memory: loads each once, and lets residents.ts say which go. A view that somebody still holds when it was
 * evicted is taken back as it is, because two views of one account would each see only the appends made through themselves.
 *
 * A generation ends with each failed write; what belongs to an older one is never written again. A view of an older
 * generation that somebody still holds leads to the account's new view, once that is loaded.
 */
import type { Clock } from '../runtime/clock.js';
import { isDomainError } from '../runtime/errors.js';
import { Background } from '../runtime/lifecycle.js';
import type { Logger } from '../runtime/logging/logger.js';
import type { Store } from '../runtime/store/store.js';
import { checkAccount, loadAccount } from './account-loader.js';
import { type AccountState, putAccount, type SegmentState } from './account-state.js';
import { ChangeTimes } from './change-times.js';
import { Residents } from './residents.js';
import type { RowReader } from './rows.js';
import type { FoldedView } from './view.js';

/** That an account was checked is remembered for one account per so many records of the bound. Forgetting costs a check. */
const RECORDS_PER_CHECKED = 4;

/** `pass` is reading for a pass over many accounts. */
export type Purpose = 'read' | 'write' | 'pass';

export interface AccountCacheDeps {
  store: Pick<Store, 'get' | 'getSync' | 'iterate' | 'commit'>;
  clock: Pick<Clock, 'now'>;
  log: Logger;
  rows: RowReader;
  /** Resolves when the disk may be believed; rejects while it takes no bytes. */
  ready: () => Promise<void>;
  /** A write failed and none was saved since: what is read may be used, and nothing may be built on it. */
  isInDoubt: () => boolean;
  onRewind?: (now: number) => void;
  isErased?: ((account: string) => boolean) | undefined;
}

/** Erased accounts are loaded from here, because their rows may be partly deleted. */
const EMPTY_STORE: AccountCacheDeps['store'] = {
  get: async () => undefined,
  getSync: () => undefined,
  iterate: async function* () {},
  commit: async () => {},
};

export class AccountCache {
  private generation = 0;
  private readonly residents: Residents;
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

  constructor(
    private readonly deps: AccountCacheDeps,
    private readonly options: { viewRecordsMax: number },
  ) {
    this.background = new Background({ log: deps.log });
    this.times = new ChangeTimes(deps);
    this.residents = new Residents({ clock: deps.clock, onEvicted: (state) => this.keepWhileHeld(state) }, options);
  }

  stop(): Promise<void> {
    return this.background.stop();
  }

  /** Loads when needed. Each call is answered by one `release`. For reading, what is on the disk is good enough. */
  async acquire(account: string, purpose: Purpose): Promise<AccountState> {
    for (;;) {
      if (purpose === 'write') await this.deps.ready();
      if (this.damaged.has(account) && !this.deps.isErased?.(account)) throw this.damaged.get(account);
      const state = this.residents.get(account) ?? this.revive(account);
      if (state && state.segments.size > 0 && this.deps.isErased?.(account)) this.drop(account);
      else if (state) {
        if (purpose !== 'pass') this.residents.used(state);
        state.view.followClock(this.times);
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
    this.residents.released(state);
  }

  drop(account: string): void {
    this.residents.remove(account);
    this.evicted.delete(account);
  }

  isCurrent(state: AccountState): boolean {
    return state.generation === this.generation;
  }

  /** Everything in memory may be ahead of the disk, or beside it. */
  forget(): void {
    for (const state of this.residents.states()) this.keepWhileHeld(state);
    this.residents.clear();
    this.loading.clear();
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
      const deps = this.deps.isErased?.(account) ? { ...this.deps, store: EMPTY_STORE } : this.deps;
      const loaded = await loadAccount(deps, {
        account,
        generation,
        check: !this.checked.has(account),
        save: !this.deps.isInDoubt(),
        applied: this.nextApplied(),
        recordsMax: Math.ceil(this.options.viewRecordsMax / 2),
        onRead: () => this.residents.grew(account),
      });
      // Also when it is of no use any more: later times must be above all that is stored.
      this.times.found(loaded.applied);
      loaded.state.view.shownTimes.reset(this.times.ceiling, loaded.applied);
      if (loaded.refolded !== undefined) {
        this.deps.log.info({ account, changes: loaded.refolded }, 'an account was folded anew');
      }
      if (generation !== this.generation) return;
      this.noteChecked(account);
      const { unchecked, unsavedRow } = loaded;
      // Whatever is written of the account comes after it, and if it fails everything here is forgotten.
      if (unsavedRow && !this.deps.isInDoubt()) this.deps.store.commit([unsavedRow]).catch(() => {});
      const { clock, view, tally } = loaded.state;
      const { substitute } = view.shownTimes;
      if (substitute !== undefined && loaded.applied > this.times.ceiling && !this.deps.isInDoubt()) {
        this.deps.store.commit([putAccount(account, clock.last, substitute, tally, substitute)]).catch(() => {});
      }
      if (unchecked) this.background.run('check a log', (signal) => this.checkBehind(account, unchecked, signal));
      this.evicted.get(account)?.deref()?.supersede(loaded.state.view);
      this.evicted.delete(account);
      this.residents.add(loaded.state);
      this.stateOf.set(loaded.state.view, loaded.state);
    } catch (error) {
      // What was folded anew could not be saved: whoever waits looks again, and knows then that the disk is in doubt.
      if (generation === this.generation) throw error;
    } finally {
      if (generation === this.generation) this.loading.delete(account);
    }
  }

  private noteChecked(account: string): void {
    this.checked.add(account);
    for (const oldest of this.checked) {
      if (this.checked.size <= this.options.viewRecordsMax / RECORDS_PER_CHECKED) return;
      this.checked.delete(oldest);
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
      if (signal.aborted || generation !== this.generation || this.deps.isErased?.(account)) return;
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
    const state = view && this.stateOf.get(view);
    if (!state || !this.isCurrent(state)) return undefined;
    this.evicted.delete(account);
    this.collected.unregister(view);
    this.residents.add(state);
    return state;
  }

  private keepWhileHeld({ account, view }: AccountState): void {
    this.evicted.set(account, new WeakRef(view));
    this.collected.register(view, account, view);
  }

  /** @deprecated Kept for programs written against 0.1.0. */
  get currentGeneration(): number {
    return this.generation;
  }
}
