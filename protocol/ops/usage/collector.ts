/**
 * Converts new account log entries into batches of rows under `usage/`. A batch is on disk before the read position
 * advances, and rows replace those with the same id, which gives exactly-once results across crashes.
 * The log is the source of truth: if the folder does not match the store or the key, it is rebuilt.
 */
import { createHmac } from 'node:crypto';
import { type Clock, sleep } from '../../runtime/clock.js';
import { isDomainError } from '../../runtime/errors.js';
import type { Logger } from '../../runtime/logging/logger.js';
import { LruCache } from '../../runtime/lru-cache.js';
import { type Random, randomHex } from '../../runtime/random.js';
import type { KeyValueStore } from '../../runtime/store/store.js';
import { UsageCollectorCheckpoints } from './checkpoints.js';
import { readUsageStatsFolderState, type UsageStatsFolderState, type UsageStatsFolderWriter } from './files.js';
import { type AccountLogToUsageRowsDeps, findAccountsWithUncollectedUsage, readNextUsageRows } from './log-reader.js';
import type { StoredAccountLogReader } from './stored-log.js';
import { firstDayOfRecentPeriod, USAGE_FILE_FORMAT_VERSION, type UsageStatisticsRowUpsert } from './tables.js';

const BATCH_ROWS_MAX = 10_000;
const ACCOUNTS_PAGE = 500;
/** Maximum number of changed accounts to track. Beyond it, all accounts are rescanned. */
const CHANGED_MAX = 10_000;
/**
 * The collector alternates between working and sleeping for this long, so it uses at most half of the process's time.
 */
const WORK_MS = 250;
/** Checkpoint key for the number of the last batch. All other keys start with an account id. */
const LAST_BATCH = 'batch';

export interface UsageRowsRequest extends Pick<AccountLogToUsageRowsDeps, 'key' | 'generation' | 'self'> {
  /** The account's checkpoints that are not in the store yet. */
  uncommitted: Map<string, string>;
}

export interface UsageRowsResponse {
  changes: UsageStatisticsRowUpsert[];
  isDone: boolean;
  /** The checkpoints to commit once the rows are on disk. */
  written: Map<string, string>;
}

/** Runs `readNextUsageRows` on another thread. */
export type UsageRowsReader = (
  account: string,
  request: UsageRowsRequest,
  nameOf: AccountLogToUsageRowsDeps['nameOf'],
) => Promise<UsageRowsResponse>;

export interface UsageStatisticsCollectorDeps extends Pick<AccountLogToUsageRowsDeps, 'nameOf' | 'self'> {
  files: UsageStatsFolderWriter;
  log: StoredAccountLogReader;
  store: Pick<KeyValueStore, 'get' | 'commit'>;
  /** Returns the reader on a worker thread, if there is one. Not called before startup. */
  threadedReader?(): UsageRowsReader | undefined;
  key(): Uint8Array;
  /** Returns the store id, which changes after a restore from a backup. */
  storeId(): string;
  /** The number of erased accounts. The tables are rebuilt when it changes, which drops their rows. */
  erasures: () => number;
  clock: Clock;
  random: Random;
  logger: Logger;
}

export class UsageStatisticsCollector {
  private readonly changed = new Set<string>();
  /** An account that this node only holds for others has no rows here, and stays so while its writer is the same. */
  private readonly lastWriters = new LruCache<string, { writer: string; isOnlyHeld: boolean }>(CHANGED_MAX);
  /** Cursor of the full scan: the last account id scanned. Undefined if no scan is in progress. */
  private scanned: string | undefined = '';
  private isLoaded = false;
  /** Whether the usage statistics are incomplete, because at least one account log could not be read. */
  hasGaps = false;

  constructor(
    private readonly deps: UsageStatisticsCollectorDeps,
    private readonly options: { keepDays: number | null },
  ) {}

  /** Marks an account as changed by `writer`. This is the only usage work on the log's write path. */
  touch(account: string, writer?: string): void {
    const last = this.lastWriters.get(account);
    if (writer === undefined) this.lastWriters.delete(account);
    else if (last?.writer !== writer) this.lastWriters.set(account, { writer, isOnlyHeld: false });
    else if (last.isOnlyHeld) return;
    if (this.changed.size < CHANGED_MAX) this.changed.add(account);
    else if (!this.changed.has(account)) this.scanned = '';
  }

  get isIdle(): boolean {
    return this.changed.size === 0 && this.scanned === undefined;
  }

  /** Writes at most one batch, and returns true if all changes from before the call are now on disk. Not reentrant. */
  async step(signal: AbortSignal): Promise<boolean> {
    try {
      return await this.fill(signal);
    } catch (error) {
      // After a failure the usage files and the set of changed accounts are unreliable, so reload the files and rescan
      // all accounts.
      this.isLoaded = false;
      this.scanned = '';
      throw error;
    }
  }

  private async fill(signal: AbortSignal): Promise<boolean> {
    const { files, store, clock } = this.deps;
    const key = this.deps.key();
    const { generation, isFilled } = await this.prepareFolder(key);
    const from = firstDayOfRecentPeriod(clock.now(), this.options.keepDays);
    const notes = new UsageCollectorCheckpoints(store);
    const rows = new Map<string, UsageStatisticsRowUpsert>();
    const hasCapacity = () => !signal.aborted && Math.max(rows.size, notes.size) < BATCH_ROWS_MAX;
    let restedAt = clock.monotonic();
    const queue = [...this.changed];
    while (hasCapacity() && (queue.length > 0 || this.scanned !== undefined)) {
      const account = queue.shift();
      if (account === undefined) {
        queue.push(...(await this.nextPage(notes, generation)));
        continue;
      }
      this.changed.delete(account);
      const last = this.lastWriters.get(account);
      const slice = await this.sliceOf(account, notes, { key, generation });
      if (last !== undefined) last.isOnlyHeld = 'isOnlyHeld' in slice;
      for (const change of slice.changes) if (change.day >= from || change.moved) rows.set(change.id, change);
      if (!slice.isDone) {
        // Requeue the account, so that one long log does not delay the others.
        this.changed.add(account);
        queue.push(account);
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
    const isDone = queue.length === 0 && this.scanned === undefined;
    if (isDone && !isFilled) await files.save({ isFilled: true });
    return isDone;
  }

  private async nextPage(notes: UsageCollectorCheckpoints, generation: string): Promise<string[]> {
    const { log } = this.deps;
    const after = this.scanned ?? '';
    const page = await log.accounts(after, ACCOUNTS_PAGE);
    // On error, collect usage from every account in this page; the faulty account is reported when it is read
    // individually.
    const unread = await findAccountsWithUncollectedUsage({ log, notes, generation }, page).catch(() => page);
    // If the set of changed accounts is full, a concurrent change may have been dropped, so process every account in
    // this page.
    const due = this.changed.size < CHANGED_MAX ? unread : page;
    // Advance the cursor of the scan over all accounts, unless an overflow of `changed` has restarted the scan
    // meanwhile.
    if (this.scanned === after) this.scanned = page.length < ACCOUNTS_PAGE ? undefined : page.at(-1);
    for (const account of due) this.changed.add(account);
    return due;
  }

  /** Reads the next entries of one account. A corrupt log is skipped, so that the other accounts are still counted. */
  private async sliceOf(
    account: string,
    batch: UsageCollectorCheckpoints,
    given: Pick<AccountLogToUsageRowsDeps, 'key' | 'generation'>,
  ) {
    const { log, nameOf, self, logger } = this.deps;
    const notes = new UsageCollectorCheckpoints(batch);
    const readOnThread = this.deps.threadedReader?.();
    try {
      const slice = readOnThread
        ? await readOnThread(account, { ...given, self, uncommitted: batch.writtenFor(account) }, nameOf)
        : { ...(await readNextUsageRows({ ...given, log, notes, nameOf, self }, account)), written: notes.written };
      batch.take(slice);
      return slice;
    } catch (error) {
      if (isDomainError(error) && error.kind !== 'corrupt') throw error;
      logger.warn({ account, err: error }, 'failed to read an account log for the usage tables');
      this.hasGaps = true;
      return { changes: [], isDone: true };
    }
  }

  /** Returns the usage folder's state, first resetting the folder if it no longer matches the store. */
  private async prepareFolder(key: Uint8Array): Promise<UsageStatsFolderState> {
    const { files, store, random } = this.deps;
    const source = createHmac('sha256', key)
      .update(JSON.stringify([this.deps.storeId(), this.options.keepDays]))
      .update(String(this.deps.erasures() || ''))
      .digest('hex');
    // Reload if the folder has changed: an operator may have deleted it, as the `usage/unreadable` error advises.
    if (!this.isLoaded || (await readUsageStatsFolderState(files.folder))?.generation !== files.state?.generation)
      await files.load();
    this.isLoaded = true;
    const { state } = files;
    if (state?.format === USAGE_FILE_FORMAT_VERSION && state.source === source) {
      const noted = await new UsageCollectorCheckpoints(store).find<number>(state.generation, LAST_BATCH);
      if ((noted ?? 0) <= files.lastBatch) return state;
    }
    const fresh = {
      format: USAGE_FILE_FORMAT_VERSION,
      source,
      generation: randomHex(random, 6),
      merged: 0,
      isFilled: false,
    };
    await files.beginAnew(fresh);
    this.scanned = '';
    this.hasGaps = false;
    return fresh;
  }
}
