/**
 * Brings what is new in the account logs into `usage/`, as batches of rows. A batch is on the disk before the notes say that its
 * entries were read, and a row replaces the one with its id. Together that is "exactly once", wherever the process is killed.
 *
 * The log stays the only truth. When the folder does not fit the store or the key, it is emptied and filled again.
 */
import { createHmac } from 'node:crypto';
import { type Clock, sleep } from '../../runtime/clock.js';
import { isDomainError } from '../../runtime/errors.js';
import type { Logger } from '../../runtime/logging/logger.js';
import { type Random, randomHex } from '../../runtime/random.js';
import type { Store } from '../../runtime/store/store.js';
import { stateOf, type UsageFiles, type UsageState } from './files.js';
import { Notes } from './notes.js';
import { nextSlice, type SliceDeps, withUnread } from './slice.js';
import type { StoredLog } from './stored-log.js';
import { type Change, firstDay, USAGE_FORMAT } from './tables.js';

const BATCH_ROWS_MAX = 10_000;
const ACCOUNTS_PAGE = 500;
/** With more changed accounts than this, all accounts are looked at. */
const CHANGED_MAX = 10_000;
/** It rests as long as it has worked, so a long log takes at most half of the process's time. */
const WORK_MS = 250;
/** The key of the note that names the last batch. Every other key begins with an account. */
const LAST_BATCH = 'batch';

export interface CollectorDeps extends Pick<SliceDeps, 'nameOf' | 'self'> {
  files: UsageFiles;
  log: StoredLog;
  store: Pick<Store, 'get' | 'commit'>;
  key(): Uint8Array;
  /** Another one after a restore from a backup. */
  storeId(): string;
  /** The number of erased accounts. The tables are rebuilt when it changes, which drops their rows. */
  erasures?(): number;
  clock: Clock;
  random: Random;
  logger: Logger;
}

export class Collector {
  private readonly changed = new Set<string>();
  /** While all accounts are being looked at: the last one that was taken into `changed`. */
  private scanned: string | undefined = '';
  private isLoaded = false;
  /** The log of some account could not be read. */
  hasGaps = false;

  constructor(
    private readonly deps: CollectorDeps,
    private readonly options: { keepDays: number | null },
  ) {}

  /** This is all that writing an entry pays for. */
  touch(account: string): void {
    if (this.changed.size < CHANGED_MAX) this.changed.add(account);
    else if (!this.changed.has(account)) this.scanned = '';
  }

  get isIdle(): boolean {
    return this.changed.size === 0 && this.scanned === undefined;
  }

  /** Writes one batch at most. True: all that had changed when it began is on the disk. One call at a time. */
  async step(signal: AbortSignal): Promise<boolean> {
    try {
      return await this.fill(signal);
    } catch (error) {
      // What is on the disk is not known, and neither is which accounts were taken off the list for nothing.
      this.isLoaded = false;
      this.scanned = '';
      throw error;
    }
  }

  private async fill(signal: AbortSignal): Promise<boolean> {
    const { files, store, clock } = this.deps;
    const key = this.deps.key();
    const { generation, isFilled } = await this.settle(key);
    const from = firstDay(clock.now(), this.options.keepDays);
    const notes = new Notes(store);
    const rows = new Map<string, Change>();
    const hasRoom = () => !signal.aborted && Math.max(rows.size, notes.size) < BATCH_ROWS_MAX;
    let restedAt = clock.monotonic();
    const line = [...this.changed];
    while (hasRoom() && (line.length > 0 || this.scanned !== undefined)) {
      const account = line.shift();
      if (account === undefined) {
        line.push(...(await this.nextPage(notes, generation)));
        continue;
      }
      this.changed.delete(account);
      const slice = await this.sliceOf(account, notes, { key, generation });
      for (const change of slice.changes) if (change.day >= from || change.moved) rows.set(change.id, change);
      if (!slice.isDone) {
        // Accounts take turns, so that a very long log does not keep the news of the others waiting.
        this.changed.add(account);
        line.push(account);
      }
      if (clock.monotonic() - restedAt < WORK_MS) continue;
      await sleep(clock, WORK_MS, signal).catch(() => {});
      restedAt = clock.monotonic();
    }
    if (rows.size > 0) {
      await files.add(rows.values(), clock.now());
      notes.put(generation, LAST_BATCH, files.lastBatch);
    }
    await store.commit(notes.ops());
    const isDone = line.length === 0 && this.scanned === undefined;
    if (isDone && !isFilled) await files.save({ isFilled: true });
    return isDone;
  }

  private async nextPage(notes: Notes, generation: string): Promise<string[]> {
    const { log } = this.deps;
    const after = this.scanned ?? '';
    const page = await log.accounts(after, ACCOUNTS_PAGE);
    // What is wrong with one of them is found again, and said, when each is read by itself.
    const unread = await withUnread({ log, notes, generation }, page).catch(() => page);
    // A change that came meanwhile may have found no room in `changed`.
    const due = this.changed.size < CHANGED_MAX ? unread : page;
    // Too many changes meanwhile have set it back to the beginning.
    if (this.scanned === after) this.scanned = page.length < ACCOUNTS_PAGE ? undefined : page.at(-1);
    for (const account of due) this.changed.add(account);
    return due;
  }

  /** One damaged log does not keep the others from being counted. */
  private async sliceOf(account: string, batch: Notes, given: Pick<SliceDeps, 'key' | 'generation'>) {
    const { log, nameOf, self, logger } = this.deps;
    const notes = new Notes(batch);
    try {
      const slice = await nextSlice({ ...given, log, notes, nameOf, self }, account);
      batch.take(notes);
      return slice;
    } catch (error) {
      if (isDomainError(error) && error.kind !== 'corrupt') throw error;
      logger.warn({ account, err: error }, 'the log of an account cannot be read for the usage tables');
      this.hasGaps = true;
      return { changes: [], isDone: true };
    }
  }

  /** Gives the state of a folder that can be added to. */
  private async settle(key: Uint8Array): Promise<UsageState> {
    const { files, store, random } = this.deps;
    const source = createHmac('sha256', key)
      .update(JSON.stringify([this.deps.storeId(), this.options.keepDays]))
      .update(String(this.deps.erasures?.() || ''))
      .digest('hex');
    // Somebody may have removed the folder, as the message about a damaged one advises.
    if (!this.isLoaded || (await stateOf(files.folder))?.generation !== files.state?.generation) await files.load();
    this.isLoaded = true;
    const { state } = files;
    if (state?.format === USAGE_FORMAT && state.source === source) {
      const noted = await new Notes(store).find<number>(state.generation, LAST_BATCH);
      if ((noted ?? 0) <= files.lastBatch) return state;
    }
    const fresh = { format: USAGE_FORMAT, source, generation: randomHex(random, 6), merged: 0, isFilled: false };
    await files.beginAnew(fresh);
    this.scanned = '';
    this.hasGaps = false;
    return fresh;
  }
}
