/**
 * Makes one backup: the folder's other files, the moment, those files again, the uploads of that moment, the store, the blobs that
 * the store names, and last the snapshot. See docs/decisions/041-backups.md.
 */
import { lstat, readFile, realpath, stat } from 'node:fs/promises';
import { basename, dirname, join, resolve, sep } from 'node:path';
import type { BlobRef } from '../../blobs/blob.js';
import { blobInRow, recordedBlob } from '../../blobs/blob-index.js';
import type { Bucket } from '../../blobs/offsite.js';
import { blobFoldersOf } from '../../blobs/shared-folder.js';
import { DataFolder } from '../../runtime/data-folder.js';
import { describeError, isDomainError } from '../../runtime/errors.js';
import { packageVersion } from '../../runtime/package.js';
import { isPuttingBack } from '../../runtime/store/migrations/kept-copy.js';
import { formatsOf, STORE, storeFormat } from '../../runtime/store/migrations/store-format.js';
import { storeErrors } from '../../runtime/store/store.js';
import { damagedBlocks } from '../../runtime/store/store-check.js';
import { placeOfRow } from '../../runtime/store/store-snapshots.js';
import { CHUNK_BYTES } from '../../wire/limits.js';
import { type BackupDeps, type Damage, meter, piecesIn, ReadFailure, WRONG_BYTES } from './copying.js';
import { backupErrors } from './errors.js';
import { changesBetween, type Entries, saveFile, walkFolder } from './folder-walk.js';
import { UNDER_WAY } from './layout.js';
import { inPool } from './pool.js';
import { type Pruned, prune } from './prune.js';
import { recordBackupTarget } from './record.js';
import { bytesOfRow } from './rows.js';
import { runningSource } from './running-source.js';
import { type Amount, type Snapshot, snapshotSchema, type Table } from './snapshot.js';
import { inRanges, type Source } from './source.js';
import { stoppedSource } from './stopped-source.js';
import { blobsOf, entriesOf, lackingOf, TableWriter } from './tables.js';
import { jsonIn, named, Target, targetError } from './target.js';

/** Walks after the moment. A file that changes between each two of them is taken as it was last read. */
const WALKS_MAX = 4;

export interface BackupOptions {
  folder: DataFolder;
  target: string;
  /** The configuration file that is in force, and the name that it has in a data folder. */
  config?: { file: string; name: string } | undefined;
  /** The bucket of a stopped coordinator. A running one reads its own. */
  openBucket?: (() => Promise<Bucket | undefined>) | undefined;
  skipBucket?: boolean | undefined;
  /** Afterwards only so many snapshots stay. */
  keep?: number | undefined;
}

export interface Made {
  snapshot: Snapshot;
  /** Blobs that the store names and that could not be read. */
  lacking: Damage[];
  /** False: a blob is lacking that the backup before did not lack. */
  isGood: boolean;
  pruned: Pruned | null;
  notes: string[];
}

export async function takeBackup(deps: BackupDeps, options: BackupOptions): Promise<Made> {
  const { folder, keep } = options;
  let target: Target | undefined;
  try {
    await refuseNested(options.target, folder.path);
    target = await Target.prepare(deps, options.target, folder.info);
    await target.take('write');
    const notes = hideFromJobs(folder, target);
    const made = await withSource(deps, target, options);
    made.notes.push(...notes);
    if (!(await target.isPrivate())) {
      made.notes.push(`Other users can read ${target.path}, and it holds keys: its file system keeps no permissions.`);
    }
    // Nothing is thrown away on the day on which the disk shows damage.
    return keep === undefined || !made.isGood ? made : { ...made, pruned: await prune(deps, target, keep) };
  } catch (error) {
    if (!(error instanceof ReadFailure)) throw targetError(options.target, error);
    throw backupErrors('unreadable', { file: error.file, reason: error.message }, { cause: error });
  } finally {
    await target?.release();
  }
}

/** Runs before any key is copied. Returns a note if it fails: a full or read-only data folder must still get its backup. */
function hideFromJobs(folder: BackupOptions['folder'], target: Target): string[] {
  try {
    if (folder.info.kind === 'node') recordBackupTarget(folder.path, target.path);
    return [];
  } catch (error) {
    return [`Add ${target.path} to jobs.hidden, because the node could not record it: ${describeError(error)}`];
  }
}

/** Error: `backup/in-data-folder`. Neither has to exist. */
export async function refuseNested(one: string, other: string): Promise<void> {
  const [inner = '', outer = ''] = [await realPathOf(one), await realPathOf(other)].sort((a, b) => b.length - a.length);
  if (`${inner}${sep}`.startsWith(`${outer}${sep}`)) throw backupErrors('in-data-folder', { inner, outer });
}

async function realPathOf(path: string): Promise<string> {
  const full = resolve(path);
  return realpath(full).catch(async () => join(await realPathOf(dirname(full)), basename(full)));
}

async function withSource(deps: BackupDeps, target: Target, options: BackupOptions): Promise<Made> {
  const { folder } = options;
  const running = DataFolder.running(folder.path);
  if (running !== undefined && running.control === undefined) {
    throw backupErrors('starting', { folder: folder.path, pid: running.pid });
  }
  if (isPuttingBack(folder)) throw backupErrors('half-a-store', { folder: folder.path });
  // This refuses a newer store, in which this program might not find the names of all files.
  formatsOf(folder);
  const source = running
    ? await runningSource(deps, folder.path)
    : stoppedSource(deps, { folder, scratch: await target.scratch(), bucket: await options.openBucket?.() });
  let made: Made;
  try {
    const signal = AbortSignal.any([deps.signal, source.signal]);
    made = await new Backup({ ...deps, signal }, target, source, options).run();
  } catch (error) {
    // A process that has started or ended meanwhile is the cause of whatever else went wrong.
    const cause = deps.signal.aborted ? undefined : await source.confirm().catch((why: unknown) => why);
    await source.close(false).catch(() => {});
    throw isDomainError(cause, 'backup/broken-off') ? cause : error;
  }
  await source.close(made.isGood).catch((error: unknown) => {
    made.notes.push(`The backup is whole, but \`status\` will not show its time: ${describeError(error)}`);
  });
  return made;
}

class Backup {
  private readonly notes: string[] = [];
  /** Small blobs whose files a power cut may have taken, and no start has made again. The blob store's backlog bounds them. */
  private readonly unsynced = new Map<string, Uint8Array>();

  constructor(
    private readonly deps: BackupDeps,
    private readonly target: Target,
    private readonly source: Source,
    private readonly options: BackupOptions,
  ) {}

  async run(): Promise<Made> {
    const { target, source } = this;
    const { folder, skipBucket = false } = this.options;
    if (skipBucket && source.fromBucket === undefined) throw backupErrors('no-bucket');
    const blobFolders = await blobFoldersOf(folder.path);
    const lastId = (await target.ids()).at(-1) ?? 0;
    const before = await this.earlier(lastId);
    await this.checkStore();
    const { takenAt, entries } = await this.copyFiles(before.entries);
    const { blobs, ...tables } = await this.copyStore(before.storeBytes);
    const lacking = await this.copyBlobs(tables.list, blobs, blobFolders);
    const sizes = [...entries.values()].flatMap((entry) => (entry.is === 'file' ? [entry.size] : []));
    const lists = { lacking: await this.list(lacking), files: await this.list(entries) };
    const snapshot: Snapshot = {
      id: lastId + 1,
      takenAt,
      version: packageVersion(),
      wasRunning: source.isRunning,
      path: folder.path,
      uid: (await stat(folder.path)).uid,
      folder: snapshotSchema.shape.folder.parse(jsonIn(await readFile(folder.file('folder.json')))),
      storeFormat: storeFormat(folder.file(STORE)),
      bucket: source.fromBucket === undefined ? 'none' : skipBucket ? 'skipped' : 'copied',
      tables: { store: tables.store, blobs: tables.list, ...lists },
      blobs,
      files: { files: sizes.length, bytes: sizes.reduce((sum, size) => sum + size, 0) },
      copied: { ...target.copied },
    };
    await source.confirm();
    await target.commit(snapshot);
    return {
      snapshot,
      lacking: [...lacking].map(([blob, reason]) => ({ what: `the user's file ${blob}`, reason })),
      // A file that was lost for good must not fail every backup from then on.
      isGood: [...lacking.keys()].every((blob) => before.lacking.has(blob)),
      pruned: null,
      notes: this.notes,
    };
  }

  /** What the last backup knew. It only saves work, so a damaged one is as good as none. */
  private async earlier(id: number) {
    const { target } = this;
    const entries: Entries = new Map();
    try {
      const { tables } = await target.snapshot(id);
      for await (const pair of entriesOf(target, tables.files)) entries.set(...pair);
      return { entries, lacking: await lackingOf(target, tables.lacking), storeBytes: tables.store.bytes };
    } catch (error) {
      if (!isDomainError(error, 'backup/damaged')) throw error;
      return { entries, lacking: new Map<string, string>(), storeBytes: 0 };
    }
  }

  /** The database reads a changed byte as it is, and the backup would seal it with a hash of its own. */
  private async checkStore(): Promise<void> {
    const folder = this.options.folder.file('store');
    const onBytes = meter(this.deps, 'checking the store', 0);
    const reason = await damagedBlocks(folder, this.deps.signal, onBytes).catch((cause: unknown) => {
      throw this.deps.signal.aborted ? cause : new ReadFailure(folder, cause);
    });
    if (reason !== undefined) throw storeErrors('damaged', { folder, reason });
  }

  private async copyFiles(known: Entries): Promise<{ takenAt: number; entries: Entries }> {
    const { deps, target, notes } = this;
    const onBytes = meter(deps, 'keys, tools and other files', 0);
    const root = this.options.folder.path;
    let entries = await walkFolder(deps, target, { root, from: [''], known, onBytes });
    const { takenAt, underWay } = await this.source.freeze();
    for (let walks = 1; ; walks++) {
      const last = entries;
      entries = await walkFolder(deps, target, { root, from: [''], known: last, onBytes });
      const changed = changesBetween(last, entries);
      if (changed.length === 0) break;
      if (walks < WALKS_MAX) continue;
      notes.push(`These files kept changing, and were saved as they were last read: ${named(changed)}.`);
      break;
    }
    for (const pair of await walkFolder(deps, target, { root: underWay, from: UNDER_WAY, known, onBytes })) {
      entries.set(...pair);
    }
    await this.addConfig(entries, onBytes);
    const links = [...entries].flatMap(([path, entry]) => {
      const isOutside = entry.is === 'link' && !resolve(root, dirname(path), entry.to).startsWith(`${root}${sep}`);
      return isOutside ? [path] : [];
    });
    if (links.length > 0) {
      notes.push(
        `These symbolic links lead out of the data folder; what they point to is not in the backup: ${named(links)}.`,
      );
    }
    return { takenAt, entries };
  }

  /** A configuration file from elsewhere is restored into the data folder, where it is found without a flag. */
  private async addConfig(entries: Entries, onBytes: (bytes: number) => void): Promise<void> {
    const { config, folder } = this.options;
    if (config === undefined || resolve(config.file) === folder.file(config.name)) return;
    const file = await realpath(config.file);
    const entry = await saveFile(this.deps, this.target, { file, found: await lstat(file, { bigint: true }) }, onBytes);
    if (entry === undefined) return;
    const unused = entries.get(config.name);
    if (unused !== undefined) entries.set(`${config.name}.unused`, unused);
    entries.set(config.name, entry);
  }

  private copyStore(bytesBefore: number): Promise<{ store: Table; list: Table; blobs: Amount }> {
    const { deps, target, source } = this;
    const onBytes = meter(deps, 'the store', bytesBefore);
    return inPool(deps.signal, async (begin) => {
      const [store, list] = [new TableWriter(target, begin), new TableWriter(target, begin)];
      const blobs: Amount = { files: 0, bytes: 0 };
      for (let rows = await source.rows(); rows.length > 0; rows = await source.rows()) {
        for (const row of rows) {
          const place = placeOfRow(row);
          // The target gets such a blob as a file, like every other.
          const small = this.options.skipBucket ? undefined : blobInRow(place);
          if (small === undefined) await store.add(row);
          else if (!source.isRunning) this.unsynced.set(small, new Uint8Array(row[1]));
          // Blobs that are known to be damaged count too: the target may have the last good copy, and must keep it.
          const ref = this.options.skipBucket ? undefined : recordedBlob(place, row[1]);
          if (ref === undefined) continue;
          await list.addJson(ref.blob, ref.size);
          blobs.files += 1;
          blobs.bytes += ref.size;
        }
        onBytes(rows.reduce((sum, row) => sum + bytesOfRow(row), 0));
      }
      return { store: await store.end(), list: await list.end(), blobs };
    });
  }

  /** Gives the blobs that could not be read, each with the reason. */
  private async copyBlobs(list: Table, all: Amount, folders: readonly string[]): Promise<Map<string, string>> {
    const { deps, target } = this;
    const lacking = new Map<string, string>();
    // The estimate of the time goes by what has to be copied.
    const wanted: BlobRef[] = [];
    const onLooked = meter(deps, "looking for users' new files", all.bytes);
    await inPool(deps.signal, async (begin) => {
      for await (const ref of blobsOf(target, list)) {
        await begin(async () => {
          if (!(await target.hasBlob(ref))) wanted.push(ref);
          onLooked(ref.size);
        });
      }
    });
    const bytes = wanted.reduce((sum, { size }) => sum + size, 0);
    const onBytes = bytes === 0 ? () => {} : meter(deps, "users' new files", bytes);
    await inPool(deps.signal, async (begin) => {
      for (const ref of wanted) {
        await begin(async () => {
          const reason = await this.copyBlob(ref, folders, onBytes);
          if (reason !== undefined) lacking.set(ref.blob, reason);
        });
      }
    });
    return lacking;
  }

  /** From the first place that has it whole. Gives why none has. */
  private async copyBlob(ref: BlobRef, folders: readonly string[], onBytes: (bytes: number) => void) {
    const { fromBucket } = this.source;
    const unsynced = this.unsynced.get(ref.blob);
    const places: (() => AsyncIterable<Uint8Array>)[] = [
      ...folders.map((folder) => () => piecesIn(join(folder, ref.blob.slice(-2), ref.blob), CHUNK_BYTES)),
      ...(fromBucket === undefined ? [] : [() => fromBucket(ref)]),
      ...(unsynced === undefined
        ? []
        : [() => inRanges(ref.size, async ({ start, end }) => unsynced.subarray(start, end))]),
    ];
    let reason = 'it is missing';
    for (const content of places) {
      try {
        if (await this.target.putBlob(ref, content(), onBytes)) return undefined;
        reason = WRONG_BYTES;
      } catch (error) {
        if (error instanceof ReadFailure && error.isDamage) {
          if (error.errno !== 'ENOENT') reason = error.message;
        } else if (!isDomainError(error, 'blobs/damaged') && !isDomainError(error, 'blobs/not-found')) throw error;
      }
    }
    return reason;
  }

  private list(values: ReadonlyMap<string, unknown>): Promise<Table> {
    return inPool(this.deps.signal, async (begin) => {
      const table = new TableWriter(this.target, begin);
      for (const key of [...values.keys()].sort()) await table.addJson(key, values.get(key));
      return table.end();
    });
  }
}
