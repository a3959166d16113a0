/** The only writer of `usage/`: it adds batches and installs the files that DuckDB has merged. See layout.ts. */
import { mkdtemp, readFile, rename, rm, writeFile } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { promisify } from 'node:util';
import { gzip } from 'node:zlib';
import { z } from 'zod';
import { makeFolders, syncPath } from '../../runtime/folders.js';
import { Limit } from '../../runtime/waiting/limit.js';
import type { Engine } from './engine.js';
import type { MergedFile } from './engine-messages.js';
import {
  BATCHES,
  type Batch,
  batchesOf,
  batchName,
  endsBefore,
  filesOf,
  firstBatches,
  type Horizon,
  ifMissing,
  periodPath,
  STATE,
  WORK,
} from './layout.js';
import { type Change, TABLE_NAMES } from './tables.js';

/** Maximum amount of batches in one merge, about 700,000 rows. */
export const MERGED_MAX = { count: 1000, bytes: 48 * 2 ** 20 };

const stateFile = z.object({
  format: z.number(),
  /** A hash of everything other than the log that the rows depend on. */
  source: z.string(),
  generation: z.string(),
  /** Number of the last batch merged into the Parquet files. */
  merged: z.number().int().nonnegative(),
  /** Whether the initial scan of all logs has finished. */
  isFilled: z.boolean(),
  /** Boot number of the last process that had read all entries when it stopped. */
  wholeAtBoot: z.number().optional(),
});
export type UsageState = z.output<typeof stateFile>;

/**
 * Reads the usage folder's state file. Undefined if it is missing or corrupt, in which case the whole folder is
 * ignored.
 */
export async function stateOf(folder: string): Promise<UsageState | undefined> {
  const text = await readFile(join(folder, STATE), 'utf8').catch(ifMissing(''));
  try {
    return stateFile.parse(JSON.parse(text));
  } catch {
    return undefined;
  }
}

export class UsageFiles {
  /** The batches that wait for a merge, the oldest first. */
  batches: Batch[] = [];
  private current: UsageState | undefined;
  /** Mutex for merging and resetting the folder. Batches can still be added meanwhile. */
  private readonly filesLock = new Limit(1);
  private readonly saving = new Limit(1);

  constructor(
    private readonly deps: { engine: Pick<Engine, 'merge'> },
    readonly folder: string,
  ) {}

  get state(): UsageState | undefined {
    return this.current;
  }

  get lastBatch(): number {
    return this.batches.at(-1)?.number ?? this.current?.merged ?? 0;
  }

  /** Loads the state and pending batches from disk. If a batch is missing, the state is discarded. */
  load(): Promise<void> {
    return this.filesLock.run(async () => {
      const state = await stateOf(this.folder);
      const merged = state?.merged ?? 0;
      const all = await batchesOf(this.folder);
      for (const { number, path } of all) if (number <= merged) await rm(path, { force: true });
      await rm(join(this.folder, WORK), { recursive: true, force: true });
      this.batches = all.filter(({ number }) => number > merged);
      this.current = this.batches.every(({ number }, index) => number === merged + index + 1) ? state : undefined;
    });
  }

  /** Deletes all rows. The state file is removed first and written last, so that a partial folder never looks valid. */
  beginAnew(state: UsageState): Promise<void> {
    return this.filesLock.run(async () => {
      this.current = undefined;
      this.batches = [];
      await makeFolders(this.folder, 0o700);
      for (const name of [STATE, BATCHES, WORK, ...TABLE_NAMES]) {
        await rm(join(this.folder, name), { recursive: true, force: true });
        if (name === STATE) await syncPath(this.folder);
      }
      await this.write(STATE, JSON.stringify(state));
      this.current = state;
    });
  }

  save(change: Partial<UsageState>): Promise<void> {
    return this.saving.run(async () => {
      if (this.current === undefined) return;
      const state = { ...this.current, ...change };
      await this.write(STATE, JSON.stringify(state));
      this.current = state;
    });
  }

  /** Durably writes a batch of changes, which must have distinct ids. */
  async add(changes: Iterable<Change>, nowMs: number): Promise<void> {
    const number = this.lastBatch + 1;
    const lines = Array.from(changes, (change) => `${JSON.stringify({ ...change, batch: number })}\n`);
    const bytes = await promisify(gzip)(lines.join(''), { level: 3 });
    const name = join(BATCHES, batchName(number));
    await this.write(name, bytes);
    this.batches.push({ number, path: join(this.folder, name), bytes: bytes.length, writtenAt: nowMs });
  }

  /** Merges the oldest batches into the daily files, and combines those of past months into monthly files. */
  merge(horizon: Horizon, signal: AbortSignal): Promise<void> {
    return this.filesLock.run(async () => {
      const { folder } = this;
      const batches = firstBatches(this.batches, MERGED_MAX);
      const last = batches.at(-1);
      if (last === undefined) return;
      await makeFolders(join(folder, WORK), 0o700);
      // Give DuckDB its own staging folder, so that an orphaned process cannot interfere with a later merge.
      const work = await mkdtemp(join(folder, WORK, 'merge-'));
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
      for (const table of TABLE_NAMES) {
        for (const period of await filesOf(this.folder, table)) {
          if (endsBefore(period, from)) await rm(periodPath(this.folder, table, period), { force: true });
        }
      }
    });
  }

  /**
   * Installs a merged file. A monthly file is synced before its daily files are deleted, and is itself deleted last.
   */
  private async replace({ table, period, rows }: MergedFile, work: string): Promise<void> {
    const { folder } = this;
    await makeFolders(join(folder, table), 0o700);
    if (rows > 0) {
      await syncPath(periodPath(work, table, period));
      await rename(periodPath(work, table, period), periodPath(folder, table, period));
      await syncPath(join(folder, table));
    }
    for (const one of await filesOf(folder, table)) {
      if (one.startsWith(period) && (one !== period || rows === 0)) await rm(periodPath(folder, table, one));
    }
    if (rows === 0) await syncPath(join(folder, table));
  }

  private async write(name: string, content: string | Uint8Array): Promise<void> {
    const target = join(this.folder, name);
    const temporary = join(this.folder, WORK, name === STATE ? 'state' : 'batch');
    for (const path of [temporary, target]) await makeFolders(dirname(path), 0o700);
    await writeFile(temporary, content, { mode: 0o600 });
    await syncPath(temporary);
    await rename(temporary, target);
    await syncPath(dirname(target));
  }
}
