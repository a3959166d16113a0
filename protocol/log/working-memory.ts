/**
 * Accounts in memory, and the work on them. Memory runs ahead of the disk by what is being committed. When a batch fails,
 * everything in memory is forgotten, and a new writer id is drawn before anything is read again: whether the failed batch
 * reached the disk is known only after the store was reopened, and a segment whose end is in doubt must never be continued,
 * because somebody may hold the other version of it. Until a write succeeds again what is on the disk is read and shown, so a
 * full disk keeps nobody from her data; then all of it is forgotten once more.
 */
import type { Clock } from '../runtime/clock.js';
import type { Logger } from '../runtime/logging/logger.js';
import type { Store, StoreOp } from '../runtime/store/store.js';
import { AccountCache, type Purpose } from './account-cache.js';
import type { AccountState, SegmentState } from './account-state.js';
import type { ChangeTimes } from './change-times.js';
import { logErrors } from './errors.js';
import { journalEnd, type OwnJournal } from './own-journal.js';
import type { RowReader } from './rows.js';

/** Each try needs another failed write in between. */
const TRIES_MAX = 20;

const ACCOUNT_ID = /^[0-9a-f]{16}$/;

/** The state was forgotten while it was awaited: begin anew. */
class Forgotten extends Error {}

export interface WorkingMemoryDeps {
  store: Store;
  clock: Clock;
  log: Logger;
  rows: RowReader;
  journal: OwnJournal;
  isErased?: ((account: string) => boolean) | undefined;
}

export class WorkingMemory {
  private readonly cache: AccountCache;
  private readonly running = new Set<Promise<unknown>>();
  private readonly unsubscribe: () => void;
  private recovering: Promise<void> | undefined;
  private doubt = false;
  private stopped = false;

  constructor(
    private readonly deps: WorkingMemoryDeps,
    options: { viewRecordsMax: number },
  ) {
    const { store, clock, log, rows, isErased } = deps;
    const onRewind = (now: number) => {
      deps.journal.rewind(now);
      log.warn({}, 'the clock was set back; changes that are dated in the future are shown with the present time');
    };
    this.cache = new AccountCache(
      { store, clock, log, rows, isErased, ready: () => this.ready(), isInDoubt: () => this.doubt, onRewind },
      options,
    );
    this.unsubscribe = store.onFailure(() => this.forget());
  }

  /** A write failed and none was saved since. */
  get isInDoubt(): boolean {
    return this.doubt;
  }

  async stop(): Promise<void> {
    this.stopped = true;
    while (this.running.size > 0) await Promise.allSettled([...this.running]);
    await this.cache.stop();
    this.unsubscribe();
  }

  async unload(account: string): Promise<void> {
    await Promise.all([...this.running]);
    this.cache.drop(account);
  }

  get times(): ChangeTimes {
    return this.cache.times;
  }

  nextApplied(state: AccountState): number {
    return this.cache.nextApplied(state);
  }

  /** For work that goes on after it awaited something: if the state was forgotten meanwhile, the work begins anew. */
  assertCurrent(state: AccountState): void {
    if (!this.cache.isCurrent(state)) throw new Forgotten();
  }

  /**
   * Runs on the account's state, loaded and held. What `run` does before its first await happens in one step with the
   * check that the state is still good.
   */
  work<T>(account: string, run: (state: AccountState) => Promise<T>, purpose: Purpose = 'write'): Promise<T> {
    const promise = this.tryWork(account, run, purpose);
    const settled = promise.then(
      () => {},
      () => {},
    );
    this.running.add(settled);
    void settled.then(() => this.running.delete(settled));
    return promise;
  }

  /** A step that changes memory and must not stop halfway: if it does, memory is forgotten. */
  whole<T>(step: () => T): T {
    try {
      return step();
    } catch (error) {
      this.forget();
      throw error;
    }
  }

  async commit(state: AccountState, segment: SegmentState | undefined, ops: StoreOp[]): Promise<void> {
    const committed = this.deps.store.commit(ops);
    if (segment) {
      segment.committed = committed;
      committed.catch(() => {});
    }
    try {
      await committed;
      state.view.saved();
    } catch (error) {
      // Usually the store has told already; a closed one tells only the caller.
      if (this.cache.isCurrent(state)) this.forget();
      throw error;
    }
  }

  /** Resolves when the disk may be believed; rejects while it takes no bytes. */
  async ready(): Promise<void> {
    while (this.doubt) {
      this.recovering ??= this.recover().finally(() => {
        this.recovering = undefined;
      });
      await this.recovering;
    }
  }

  private async tryWork<T>(account: string, run: (state: AccountState) => Promise<T>, purpose: Purpose): Promise<T> {
    if (this.stopped) throw logErrors('stopped');
    if (!ACCOUNT_ID.test(account)) throw new Error(`not an account id: ${account}`);
    for (let tries = 0; tries < TRIES_MAX; tries++) {
      const state = await this.cache.acquire(account, purpose);
      try {
        if (this.cache.isCurrent(state)) return await run(state);
      } catch (error) {
        if (!(error instanceof Forgotten)) throw error;
      } finally {
        this.cache.release(state);
      }
    }
    throw new Error('the store failed again and again while an account was read');
  }

  /** Once is enough: while the disk is in doubt nothing in memory runs ahead of it. */
  private forget(): void {
    if (this.doubt) return;
    this.cache.forget();
    this.doubt = true;
  }

  /** The first write after a failure makes the store open anew, so that what is read after it is what is there. */
  private async recover(): Promise<void> {
    const { store, log, journal } = this.deps;
    const writer = await journal.drawWriter();
    await store.commit([journalEnd(writer, 0)]);
    // What was read meanwhile may lack what is there after all.
    this.cache.forget();
    journal.goOnAs(writer);
    this.doubt = false;
    log.warn({ writer }, 'a write had failed; accounts are read anew and continued in new segments');
  }
}
