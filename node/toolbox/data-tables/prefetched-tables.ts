/**
 * The data tables of a running node. Files outside its data folder may be on CVMFS or NFS, where one access can take
 * seconds, so they are read in the background and served from memory. The old rows stay in use until the new ones are
 * complete.
 */
import { readFile, stat } from 'node:fs/promises';
import type { Clock } from '../../../protocol/runtime/clock.js';
import { BackgroundTasks, type LifecycleService } from '../../../protocol/runtime/lifecycle.js';
import type { Logger } from '../../../protocol/runtime/logging/logger.js';
import { raceWithAbortSignal, waitAtMost } from '../../../protocol/runtime/waiting/deadline.js';
import { type DataTables, type DataTablesOptions, FileTables, LOC_FILE_BYTES_MAX } from './data-tables.js';
import { DIRECT_TABLE_DISK, formatFileStamp, type TableDisk } from './table-disk.js';

interface PrefetchedFile {
  stats?: ReturnType<TableDisk['stat']>;
  bytes?: Buffer;
  error?: unknown;
}

export interface PrefetchedTablesDeps {
  clock: Clock;
  logger: Logger;
  files?: {
    stat(path: string): Promise<NonNullable<PrefetchedFile['stats']>>;
    readFile(path: string): Promise<Buffer>;
  };
}

const START_WAIT_MS = 30_000;
/** How long after a check began a request still waits for it. */
const CHECK_WAIT_MS = 1000;
const CHECK_INTERVAL_MS = 5000;
/** How long a job keeps its slot while it waits for a check. */
const JOB_WAIT_MS = 30_000;
/** With more files than this, requests neither start a check each nor wait for one. */
const CHECKED_ALWAYS_MAX = 32;
/** A slow access occupies one of Node.js's four file threads, which the store needs too. */
const READERS = 2;
const NOT_READ: PrefetchedFile = {
  error: Object.assign(new Error('it has not been read yet'), { code: 'still waiting' }),
};

export class PrefetchedTables implements DataTables, LifecycleService {
  private files = new Map<string, PrefetchedFile>();
  private version = 0;
  private readonly tables: FileTables;
  /** The files that the tables have asked for and that are not in memory. */
  private readonly wanted = new Set<string>();
  /** The files that this process has written during the running check, which may have read them before. */
  private readonly written = new Map<string, PrefetchedFile>();
  private running: Promise<void> | undefined;
  private checkedAt = Number.NEGATIVE_INFINITY;
  private completedAt = Number.NEGATIVE_INFINITY;
  private readonly background: BackgroundTasks;

  constructor(
    private readonly deps: PrefetchedTablesDeps,
    private readonly options: DataTablesOptions,
    private readonly dataFolder: string,
  ) {
    this.background = new BackgroundTasks({ log: deps.logger });
    this.tables = new FileTables(options, {
      ...this.diskOf(() => this.files, this.wanted),
      version: () => this.version,
    });
  }

  async start(): Promise<void> {
    await waitAtMost(this.deps.clock, START_WAIT_MS, this.check());
    if (this.running) this.deps.logger.warn({}, 'starting without some data tables, whose files are slow to respond');
  }

  stop(): Promise<void> {
    return this.background.stop();
  }

  table = (name: string) => this.fresh().table(name);
  file = (name: string, separator: string) => this.tables.file(name, separator);
  names = () => this.fresh().names();
  definition = (name: string) => this.fresh().definition(name);
  problems = () => this.tables.problems();

  async refresh(isUrgent = false): Promise<void> {
    const { clock } = this.deps;
    this.tables.examineFiles();
    const isCheap = this.files.size > 0 && this.files.size <= CHECKED_ALWAYS_MAX;
    if (!isUrgent && !isCheap && this.wanted.size === 0) return;
    const done = this.check();
    const leftMs = this.checkedAt + CHECK_WAIT_MS - clock.monotonic();
    if (leftMs > 0) await waitAtMost(clock, leftMs, done);
  }

  async untilCurrent(names?: readonly string[]): Promise<boolean> {
    const { clock } = this.deps;
    // A share that hangs must not stop the jobs that read nothing from it.
    if (names && this.areOwnTables(names)) await this.refresh();
    if (names && this.areOwnTables(names)) return true;
    const since = clock.monotonic() - CHECK_INTERVAL_MS;
    const isCurrent = () => {
      this.tables.examineFiles();
      const hasOnlyOwnFiles = this.files.size === 0 && this.running === undefined;
      return this.wanted.size === 0 && (hasOnlyOwnFiles || this.completedAt >= since);
    };
    if (!isCurrent()) await waitAtMost(clock, JOB_WAIT_MS, this.check());
    return isCurrent();
  }

  noteWritten = (path: string) => {
    if (!this.files.has(path)) return;
    // The write was synchronous too, so the file system has just responded.
    const file = { stats: DIRECT_TABLE_DISK.stat(path), bytes: DIRECT_TABLE_DISK.read(path) };
    this.files.set(path, file);
    this.written.set(path, file);
    this.version++;
  };

  private isOwnFile(path: string): boolean {
    return path === this.options.folder || path.startsWith(`${this.dataFolder}/`);
  }

  /** Whether every configuration has been read, and gives these tables no file outside the data folder. */
  private areOwnTables(names: readonly string[]): boolean {
    const { configurations = [], adopted = [] } = this.options;
    return (
      [...configurations, ...adopted].every((path) => this.isOwnFile(path) || this.files.has(path)) &&
      names.flatMap((name) => this.tables.definition(name)?.files ?? []).every((path) => this.isOwnFile(path))
    );
  }

  /** Returns the tables, and starts a check of their files if one is due. */
  private fresh(): FileTables {
    const isDue = this.files.size > 0 && this.deps.clock.monotonic() - this.checkedAt > CHECK_INTERVAL_MS;
    if (isDue || this.wanted.size > 0) void this.check();
    return this.tables;
  }

  private check(): Promise<void> {
    if (this.running) return this.running;
    this.checkedAt = this.deps.clock.monotonic();
    if (this.background.signal.aborted) return Promise.resolve();
    const update = this.update()
      .then(() => {
        this.completedAt = this.deps.clock.monotonic();
      })
      .finally(() => {
        this.running = undefined;
      });
    // A failed check is not retried, because the next access starts another.
    this.background.run('read the data tables', () => update);
    this.running = update.catch(() => {});
    return this.running;
  }

  private async update(): Promise<void> {
    const old = this.files;
    this.written.clear();
    // At first there are no old rows to keep, so each file is served as soon as it has been read.
    const next = old.size === 0 ? old : new Map<string, PrefetchedFile>();
    await this.fetchAll([...old.keys()], next);
    if (old.size > 0 && this.wanted.size === 0 && [...old].every(([path, file]) => next.get(path) === file)) return;
    // A configuration names further files, and which of them exist decides the paths of its tables.
    const missing = new Set<string>();
    do {
      await this.fetchAll([...missing], next);
      missing.clear();
      new FileTables(
        this.options,
        this.diskOf(() => next, missing),
      ).examineFiles();
    } while (missing.size > 0);
    for (const [path, file] of this.written) next.set(path, file);
    this.files = next;
    this.wanted.clear();
    this.version++;
  }

  private async fetchAll(paths: string[], into: Map<string, PrefetchedFile>): Promise<void> {
    const read = async () => {
      for (let path = paths.pop(); path !== undefined; path = paths.pop()) {
        // An access to a file system that hangs cannot be cancelled, so a stop leaves it behind.
        into.set(path, await raceWithAbortSignal(this.fetch(path, this.files.get(path)), this.background.signal));
        if (into === this.files) this.version++;
      }
    };
    await Promise.all(Array.from({ length: READERS }, read));
  }

  /** Reads a file, or returns `old` if it has not changed. */
  private async fetch(path: string, old: PrefetchedFile | undefined): Promise<PrefetchedFile> {
    const { files = { stat, readFile } } = this.deps;
    try {
      const stats = await files.stat(path);
      if (old && formatFileStamp(old.stats) === formatFileStamp(stats)) return old;
      return stats.size > LOC_FILE_BYTES_MAX ? { stats } : { stats, bytes: await files.readFile(path) };
    } catch (error) {
      const codeOf = (one: unknown) => (one as NodeJS.ErrnoException | undefined)?.code;
      // An error of the file system says nothing about the rows, unlike a file that is gone.
      if (old?.bytes && codeOf(error) !== 'ENOENT') return old;
      return old && codeOf(old.error) === codeOf(error) ? old : { error };
    }
  }

  private diskOf(files: () => ReadonlyMap<string, PrefetchedFile>, missing: Set<string>): TableDisk {
    const find = (path: string) => {
      const file = files().get(path);
      if (file === undefined) missing.add(path);
      return file ?? NOT_READ;
    };
    return {
      stat: (path) => (this.isOwnFile(path) ? DIRECT_TABLE_DISK.stat(path) : find(path).stats),
      read: (path) => {
        if (this.isOwnFile(path)) return DIRECT_TABLE_DISK.read(path);
        const { bytes, error = new Error(`the file is larger than ${LOC_FILE_BYTES_MAX} bytes`) } = find(path);
        if (bytes === undefined) throw error;
        return bytes;
      },
    };
  }
}
