/** The only writer of `usage/`: it adds batches and installs the files that DuckDB has merged. See layout.ts. */
import { mkdtemp, readFile, rename, rm, writeFile } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { promisify } from 'node:util';
import { gzip } from 'node:zlib';
import { z } from 'zod';
import { createFoldersDurably, fsyncPath } from '../../runtime/folders.js';
import { Semaphore } from '../../runtime/waiting/semaphore.js';
import type { UsageStatisticsQueryEngine } from './engine.js';
import type { MergedUsageStatsFile } from './engine-messages.js';
import {
  fallbackIfFileMissing,
  isUsagePeriodBeforeDay,
  listStoredUsagePeriods,
  listUsageBatches,
  takeBatchesWithinLimit,
  USAGE_STATS_BATCH_FOLDER,
  USAGE_STATS_STAGING_FOLDER,
  USAGE_STATS_STATE_FILE,
  type UsageBatchFile,
  type UsageRetentionWindow,
  usageBatchFileName,
  usagePeriodFilePath,
} from './layout.js';
import { USAGE_TABLE_NAMES, type UsageStatisticsRowUpsert } from './tables.js';

/** Maximum amount of batches in one merge, about 700,000 rows. */
export const USAGE_STATS_MERGE_LIMITS = { count: 1000, bytes: 48 * 2 ** 20 };

const stateFile = z.object({
  format: z.number(),
  /** A hash of the inputs of the usage tables other than the account logs. If it changes, the tables are rebuilt. */
  source: z.string(),
  generation: z.string(),
  /** Number of the last batch of usage rows that was merged into the Parquet files. */
  merged: z.number().int().nonnegative(),
  /** Whether the usage tables have been filled by the initial scan of all account logs. */
  isFilled: z.boolean(),
  /** Boot number of the last process that stopped with all account log entries read into the usage tables. */
  wholeAtBoot: z.number().optional(),
});
export type UsageStatsFolderState = z.output<typeof stateFile>;

/**
 * Reads the usage folder's state file. Undefined if it is missing or corrupt, in which case the whole folder is
 * ignored.
 */
export async function readUsageStatsFolderState(folder: string): Promise<UsageStatsFolderState | undefined> {
  const text = await readFile(join(folder, USAGE_STATS_STATE_FILE), 'utf8').catch(fallbackIfFileMissing(''));
  try {
    return stateFile.parse(JSON.parse(text));
  } catch {
    return undefined;
  }
}

export class UsageStatsFolderWriter {
  /** The batches that wait for a merge, the oldest first. */
  batches: UsageBatchFile[] = [];
  private current: UsageStatsFolderState | undefined;
  /** Mutex for merging and resetting the folder. Batches can still be added meanwhile. */
  private readonly filesLock = new Semaphore(1);
  private readonly saving = new Semaphore(1);

  constructor(
    private readonly deps: { engine: Pick<UsageStatisticsQueryEngine, 'merge'> },
    readonly folder: string,
  ) {}

  get state(): UsageStatsFolderState | undefined {
    return this.current;
  }

  get lastBatch(): number {
    return this.batches.at(-1)?.number ?? this.current?.merged ?? 0;
  }

  /**
   * Loads the usage folder's state file and lists its unmerged batch files. If a batch is missing, the state is
   * discarded.
   */
  load(): Promise<void> {
    return this.filesLock.run(async () => {
      const state = await readUsageStatsFolderState(this.folder);
      const merged = state?.merged ?? 0;
      const all = await listUsageBatches(this.folder);
      for (const { number, path } of all) if (number <= merged) await rm(path, { force: true });
      await rm(join(this.folder, USAGE_STATS_STAGING_FOLDER), { recursive: true, force: true });
      this.batches = all.filter(({ number }) => number > merged);
      this.current = this.batches.every(({ number }, index) => number === merged + index + 1) ? state : undefined;
    });
  }

  /** Deletes all rows. The state file is removed first and written last, so that a partial folder never looks valid. */
  beginAnew(state: UsageStatsFolderState): Promise<void> {
    return this.filesLock.run(async () => {
      this.current = undefined;
      this.batches = [];
      await createFoldersDurably(this.folder, 0o700);
      for (const name of [
        USAGE_STATS_STATE_FILE,
        USAGE_STATS_BATCH_FOLDER,
        USAGE_STATS_STAGING_FOLDER,
        ...USAGE_TABLE_NAMES,
      ]) {
        await rm(join(this.folder, name), { recursive: true, force: true });
        if (name === USAGE_STATS_STATE_FILE) await fsyncPath(this.folder);
      }
      await this.write(USAGE_STATS_STATE_FILE, JSON.stringify(state));
      this.current = state;
    });
  }

  save(change: Partial<UsageStatsFolderState>): Promise<void> {
    return this.saving.run(async () => {
      if (this.current === undefined) return;
      const state = { ...this.current, ...change };
      await this.write(USAGE_STATS_STATE_FILE, JSON.stringify(state));
      this.current = state;
    });
  }

  /** Durably writes a batch of changes, which must have distinct ids. */
  async add(changes: Iterable<UsageStatisticsRowUpsert>, nowMs: number): Promise<void> {
    const number = this.lastBatch + 1;
    const lines = Array.from(changes, (change) => `${JSON.stringify({ ...change, batch: number })}\n`);
    const bytes = await promisify(gzip)(lines.join(''), { level: 3 });
    const name = join(USAGE_STATS_BATCH_FOLDER, usageBatchFileName(number));
    await this.write(name, bytes);
    this.batches.push({ number, path: join(this.folder, name), bytes: bytes.length, writtenAt: nowMs });
  }

  /** Merges the oldest batches into the daily files, and combines those of past months into monthly files. */
  merge(horizon: UsageRetentionWindow, signal: AbortSignal): Promise<void> {
    return this.filesLock.run(async () => {
      const { folder } = this;
      const batches = takeBatchesWithinLimit(this.batches, USAGE_STATS_MERGE_LIMITS);
      const last = batches.at(-1);
      if (last === undefined) return;
      await createFoldersDurably(join(folder, USAGE_STATS_STAGING_FOLDER), 0o700);
      // Give DuckDB its own staging folder, so that an orphaned process cannot interfere with a later merge.
      const work = await mkdtemp(join(folder, USAGE_STATS_STAGING_FOLDER, 'merge-'));
      try {
        const paths = batches.map(({ path }) => path);
        const merged = await this.deps.engine.merge({ folder, work, batches: paths, ...horizon }, signal);
        for (const file of merged) {
          signal.throwIfAborted();
          await this.replace(file, work);
        }
        await this.save({ merged: last.number });
        this.batches = this.batches.filter(({ number }) => number > last.number);
        for (const path of paths) await rm(path, { force: true });
      } finally {
        await rm(work, { recursive: true, force: true });
      }
    });
  }

  /** Removes the files that hold only days before `from`. */
  expire(from: string): Promise<void> {
    return this.filesLock.run(async () => {
      for (const table of USAGE_TABLE_NAMES) {
        for (const period of await listStoredUsagePeriods(this.folder, table)) {
          if (isUsagePeriodBeforeDay(period, from))
            await rm(usagePeriodFilePath(this.folder, table, period), { force: true });
        }
      }
    });
  }

  /**
   * Moves a merged Parquet file into the usage folder. A monthly file is synced before its daily files are deleted. If
   * the month has no rows left, the monthly file is deleted after them.
   */
  private async replace({ table, period, rows }: MergedUsageStatsFile, work: string): Promise<void> {
    const { folder } = this;
    await createFoldersDurably(join(folder, table), 0o700);
    if (rows > 0) {
      await fsyncPath(usagePeriodFilePath(work, table, period));
      await rename(usagePeriodFilePath(work, table, period), usagePeriodFilePath(folder, table, period));
      await fsyncPath(join(folder, table));
    }
    for (const one of await listStoredUsagePeriods(folder, table)) {
      if (one.startsWith(period) && (one !== period || rows === 0)) await rm(usagePeriodFilePath(folder, table, one));
    }
    if (rows === 0) await fsyncPath(join(folder, table));
  }

  private async write(name: string, content: string | Uint8Array): Promise<void> {
    const target = join(this.folder, name);
    const temporary = join(
      this.folder,
      USAGE_STATS_STAGING_FOLDER,
      name === USAGE_STATS_STATE_FILE ? 'state' : 'batch',
    );
    for (const path of [temporary, target]) await createFoldersDurably(dirname(path), 0o700);
    await writeFile(temporary, content, { mode: 0o600 });
    await fsyncPath(temporary);
    await rename(temporary, target);
    await fsyncPath(dirname(target));
  }
}
