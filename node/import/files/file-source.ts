/**
 * This folder brings the files of a Galaxy server from its object stores into the blob store. This file gathers the
 * files of each dataset, and compares them with what Galaxy's database says about them.
 */
import { GALAXY_HASH_ALGORITHM_NAMES } from '../../../protocol/account/content.js';
import type { DatasetContentFile } from '../../../protocol/account/entries.js';
import type { BlobStore } from '../../../protocol/blobs/blob.js';
import { SmallFileIo } from '../../../protocol/blobs/small-files.js';
import { describeError } from '../../../protocol/runtime/errors.js';
import type { KeyValueStore } from '../../../protocol/runtime/store/store.js';
import type { UrlDownloadDeps } from '../../remote/download.js';
import type { DatasetFileRequest, DatasetFileResult, DatasetFileSource } from '../context.js';
import { groupRows } from '../records/row-values.js';
import type { GalaxyDatabase, GalaxyRow } from '../source/database.js';
import type { GalaxyServerSettings } from '../source/server.js';
import { DiskFileFinder } from './disk-reader.js';
import { type FileFinding, importFileErrors, UnreadableFileError } from './errors.js';
import { type CachedFile, ImportedFileCache } from './file-cache.js';
import type { ExtraFileListing, LinkFolders } from './found-file.js';
import { DatasetFileLocator, type FoundPrimaryFile, getRecordedSize } from './locator.js';
import { measureReadRate, type SampledFile, sampleFiles } from './probe.js';
import { readObjectStoreConfig } from './store-config.js';
import { type DatasetFileProbe, type DatasetFileTotals, RowNumberSet } from './totals.js';
import { FileTransfers, type ImportBlobStore } from './transfer.js';

const DATASET_CONCURRENCY = 256;
const EXTRA_FILE_CONCURRENCY = 64;
/** The states in which no job writes the dataset's files any more. */
const FINISHED_STATES = ['ok', 'empty', 'error', 'failed_metadata'];
const HASH_ALGORITHMS = new Map<unknown, string>(
  Object.entries(GALAXY_HASH_ALGORITHM_NAMES).map(([algorithm, name]) => [name, algorithm]),
);

export interface DatasetFileSourceDeps extends UrlDownloadDeps {
  settings: GalaxyServerSettings;
  database: GalaxyDatabase;
  blobs: BlobStore;
  store: Pick<KeyValueStore, 'get' | 'getSync' | 'iterate' | 'commit'>;
  signal: AbortSignal;
  /** Receives the number of bytes done since its last call. The calls add up to `totals().bytes`. */
  onProgress?: ((bytes: number) => void) | undefined;
}

export interface DatasetFileSourceOptions {
  /** The id that the old server has here. */
  server: string;
  isDryRun: boolean;
  /** Whether files that cannot be cloned are hard-linked instead of copied. */
  isInPlace: boolean;
  /** The node's data folder and shared folder. A linked file inside them is never imported. */
  nodeFolders: readonly string[];
  links?: LinkFolders;
}

export interface GalaxyFileSource extends DatasetFileSource {
  totals(): DatasetFileTotals;
  /** Reads a few files. Pass the result to `estimateFileImportMs`, and show its warnings. */
  probe(): Promise<DatasetFileProbe>;
}

/** @throws `import-files/bad-config`, `import-files/no-store` */
export function createDatasetFileSource(
  deps: DatasetFileSourceDeps,
  options: DatasetFileSourceOptions,
): GalaxyFileSource {
  return new ObjectStoreFileSource(deps, options);
}

/** The files of a `dataset` row, which all its items share. */
interface SharedFiles {
  primary: DatasetContentFile | undefined;
  linked?: DatasetFileResult['linked'];
  extra: DatasetContentFile[];
  place: Omit<FoundPrimaryFile, 'file'>;
  problems: string[];
  findings: FileFinding[];
}

class ObjectStoreFileSource implements GalaxyFileSource {
  private readonly blobs: ImportBlobStore;
  private readonly cache: ImportedFileCache;
  private readonly locator: DatasetFileLocator;
  private readonly transfers: FileTransfers;
  private readonly counted = { datasets: new RowNumberSet(), indexes: new RowNumberSet() };
  private samples: Promise<SampledFile[]> | undefined;

  constructor(
    private readonly deps: DatasetFileSourceDeps,
    private readonly options: DatasetFileSourceOptions,
  ) {
    const { blobs, settings, environment = process.env } = deps;
    if (!canStoreForeignFiles(blobs)) throw new Error('this blob store cannot import files');
    const files = new SmallFileIo(deps.clock);
    const disk = new DiskFileFinder({ ...deps, files }, options);
    this.blobs = blobs;
    this.cache = new ImportedFileCache({ ...deps, files }, options.server);
    this.locator = new DatasetFileLocator({ ...deps, disk }, readObjectStoreConfig(settings, environment));
    this.transfers = new FileTransfers({ ...deps, blobs, disk, cache: this.cache }, options);
  }

  totals(): DatasetFileTotals {
    return { ...this.transfers.totals };
  }

  async probe(): Promise<DatasetFileProbe> {
    const samples = await this.getSamples();
    const warnings = [...this.locator.warnings];
    for (const { folder } of this.options.links?.kept ?? [])
      warnings.push(`The linked files in ${folder} stay there, and have no copies. Back that folder up yourself.`);
    const obstacle = await this.findInPlaceObstacle();
    const copied = samples.find(({ method }) => method === 'copy');
    if (obstacle !== undefined) warnings.push(describeError(obstacle));
    else if (this.options.isInPlace && copied !== undefined)
      warnings.push(
        `Some files cannot be adopted in place and will be copied, such as ${copied.file.shown}. If they are on another disk, first add a folder on it with \`galaxy-node storage add\`.`,
      );
    return {
      // Only a dry run estimates the time.
      bytesPerSecond: this.options.isDryRun ? await measureReadRate(this.deps, samples) : undefined,
      canClone: samples.some(({ method }) => method === 'clone'),
      canAdopt: samples.some(({ method }) => method === 'link'),
      warnings,
    };
  }

  async bring(requests: readonly DatasetFileRequest[]): Promise<DatasetFileResult[]> {
    if (this.options.isDryRun) return this.gather(requests);
    const obstacle = await this.findInPlaceObstacle();
    if (obstacle !== undefined) throw obstacle;
    let results: DatasetFileResult[];
    try {
      results = await this.gather(requests);
    } catch (error) {
      // The next run continues after the files that were stored. On a full disk this fails too, and less clearly.
      await this.cache.commit().catch(() => {});
      throw error;
    }
    await this.cache.commit();
    // No entry refers to the blobs yet. This restarts their grace period, and shows whether one was deleted meanwhile.
    const blobs = [...new Set(results.flatMap(({ files }) => files.map(({ blob }) => blob)))];
    return (await this.blobs.keep(blobs)).size === blobs.length ? results : this.bring(requests);
  }

  storeText(text: string): Promise<string> {
    return this.transfers.storeBytes(Buffer.from(text));
  }

  private getSamples(): Promise<SampledFile[]> {
    this.samples ??= sampleFiles({ ...this.deps, blobs: this.blobs, locator: this.locator }, this.options.isInPlace);
    return this.samples;
  }

  /** Returns an error if the import should be in place, but would copy every file on disk. */
  private async findInPlaceObstacle(): Promise<Error | undefined> {
    if (!this.options.isInPlace) return undefined;
    const onDisk = (await this.getSamples()).filter(({ file }) => 'disk' in file);
    if (onDisk.length === 0 || onDisk.some(({ method }) => method !== 'copy')) return undefined;
    return importFileErrors('cannot-link', { file: onDisk[0]?.file.shown });
  }

  private async gather(requests: readonly DatasetFileRequest[]): Promise<DatasetFileResult[]> {
    const ids = [...new Set(requests.map(({ dataset }) => dataset.id))];
    const hashes = await this.deps.database.select('dataset_hash', { dataset_id: ids });
    const usable = hashes.filter((row) => HASH_ALGORITHMS.has(row.hash_function) && row.hash_value);
    const hashesOf = groupRows(usable, 'dataset_id');
    const datasets = new Map<number, Promise<SharedFiles>>();
    return mapConcurrently(requests, DATASET_CONCURRENCY, async ({ dataset, indexes }) => {
      // A purge is a deletion, so not even the cache may answer.
      if (dataset.purged) return { files: [], problems: [] };
      const sharing = datasets.get(dataset.id) ?? this.bringShared(dataset, hashesOf(dataset.id));
      datasets.set(dataset.id, sharing);
      const { primary, linked, extra, place, findings, ...shared } = await sharing;
      const problems = [...shared.problems];
      if (primary === undefined) return { files: [], problems };
      const files = linked ? [] : [primary];
      for (const [name, row] of Object.entries(indexes)) {
        const file = await this.transfers.bring({
          key: this.cache.getIndexKey(row.id),
          uuid: String(row.uuid),
          find: () => this.locator.findIndex(row, dataset, place.store),
          // Galaxy rewrites an index when it detects the metadata again.
          isFinished: false,
          algorithms: [],
          isCounted: this.counted.indexes.add(row.id),
        });
        if (typeof file === 'string') problems.push(`The index ${name} is left out. ${file}`);
        else files.push(toContentFile('metadata', name, file));
      }
      return {
        files: files.concat(extra),
        problems,
        ...(linked && { linked }),
        ...(findings.length > 0 && { findings }),
      };
    });
  }

  private async bringShared(dataset: GalaxyRow, hashes: readonly GalaxyRow[]): Promise<SharedFiles> {
    const { cache, locator, transfers } = this;
    const shared: SharedFiles = { primary: undefined, extra: [], place: {}, problems: [], findings: [] };
    const common = {
      uuid: String(dataset.uuid),
      isFinished: FINISHED_STATES.includes(String(dataset.state)),
      isCounted: this.counted.datasets.add(dataset.id),
    };
    const getHashes = (path: string) => hashes.filter((row) => (row.extra_files_path ?? '') === path);
    const key = cache.getDatasetKey(dataset.id);
    const primary = await transfers.bring({
      ...common,
      key,
      algorithms: listAlgorithms(getHashes('')),
      find: async () => {
        const found = await locator.findPrimary(dataset);
        shared.place = found;
        shared.linked = found.file.linked;
        shared.findings = found.isElsewhere ? [{ rule: 'file-found-elsewhere', detail: found.file.shown }] : [];
        if (shared.linked) shared.findings.push({ rule: 'linked-file-kept', detail: found.file.shown });
        return found.file;
      },
    });
    if (typeof primary === 'string') return { ...shared, problems: [primary] };
    shared.primary = toContentFile('primary', '', primary);
    shared.findings.push(...compareSize(dataset, primary), ...compareHashes(getHashes(''), primary));

    const listing = await this.listExtraFiles(dataset, shared.place, primary);
    shared.problems = listing.problems;
    shared.findings = shared.findings.concat(listing.findings);
    if (listing.files.size > 0 && !primary.hasExtraFiles && !this.options.isDryRun)
      cache.set(key, { ...primary, hasExtraFiles: true });
    // A folder's order can change, but the result must not.
    const listed = [...listing.files].sort(([a], [b]) => (a < b ? -1 : 1));
    const extra = await mapConcurrently(listed, EXTRA_FILE_CONCURRENCY, async ([path, find]) => ({
      path,
      file: await transfers.bring({
        ...common,
        key: cache.getDatasetKey(dataset.id, path),
        algorithms: listAlgorithms(getHashes(path)),
        extra: { path, primaryBlob: primary.blobs[0] },
        find,
      }),
    }));
    for (const { path, file } of extra) {
      if (typeof file === 'string') shared.problems.push(`The extra file ${path} is left out. ${file}`);
      else {
        shared.extra.push(toContentFile('extra', path, file));
        shared.findings.push(...compareHashes(getHashes(path), file));
      }
    }
    const isExplained = shared.problems.length > 0 || listing.findings.some(({ isTemporary }) => isTemporary);
    if (!isExplained) shared.problems = compareTotalSize(dataset, primary, shared.extra);
    return shared;
  }

  /** Lists the extra files that the store has, and those that it had in an earlier run. */
  private async listExtraFiles(
    dataset: GalaxyRow,
    place: SharedFiles['place'],
    primary: CachedFile,
  ): Promise<ExtraFileListing> {
    let listing: ExtraFileListing = { files: new Map(), findings: [], problems: [] };
    try {
      listing = (await this.locator.listExtraFiles(dataset, place)) ?? listing;
    } catch (error) {
      if (!(error instanceof UnreadableFileError)) throw error;
      listing.problems.push(`The extra files are left out. ${error.message}`);
    }
    if (!primary.hasExtraFiles) return listing;
    for (const path of await this.cache.listExtraFiles(dataset.id, primary.blobs[0])) {
      if (listing.files.has(path)) continue;
      listing.files.set(path, () => Promise.reject(new UnreadableFileError('It is no longer in the object store.')));
    }
    return listing;
  }
}

function canStoreForeignFiles(blobs: BlobStore): blobs is BlobStore & ImportBlobStore {
  return blobs.storeForeignFile !== undefined && blobs.tryForeignFileMethod !== undefined;
}

function toContentFile(role: DatasetContentFile['role'], path: string, file: CachedFile): DatasetContentFile {
  return { role, path, blob: file.blobs[0], size: file.size };
}

function listAlgorithms(hashes: readonly GalaxyRow[]): string[] {
  return [...new Set(hashes.flatMap((row) => HASH_ALGORITHMS.get(row.hash_function) ?? []))];
}

function compareSize(dataset: GalaxyRow, { size }: CachedFile): FileFinding[] {
  // Galaxy treats a size of 0 as not measured yet.
  const recorded = getRecordedSize(dataset) || size;
  if (recorded === size) return [];
  return [{ rule: 'file-size-differs', detail: `The file has ${size} bytes, but Galaxy recorded ${recorded}.` }];
}

/** Galaxy does not list extra files, so only `total_size` shows that their folder is absent or incomplete. */
function compareTotalSize(dataset: GalaxyRow, primary: CachedFile, extra: readonly DatasetContentFile[]): string[] {
  const recorded = Number(dataset.total_size ?? 0) - (getRecordedSize(dataset) || primary.size);
  const found = extra.reduce((sum, { size }) => sum + size, 0);
  return found < recorded ? [`Galaxy recorded ${recorded} bytes of extra files, but only ${found} were found.`] : [];
}

/** A checksum is skipped if the file has not been read for it, as in a dry run. */
function compareHashes(hashes: readonly GalaxyRow[], { digests, path }: CachedFile): FileFinding[] {
  return hashes.flatMap(({ hash_function: name, hash_value: recorded }): FileFinding[] => {
    const digest = digests?.[HASH_ALGORITHMS.get(name) ?? ''];
    if (digest === undefined || digest === String(recorded).trim().toLowerCase()) return [];
    const detail = `The ${name} of ${path ?? 'the file'} is ${digest}, but Galaxy recorded ${recorded}.`;
    return [{ rule: 'file-hash-differs', detail }];
  });
}

/** Maps with a limit on concurrency. After a failure it starts nothing more, and waits for what is running. */
async function mapConcurrently<T, R>(items: readonly T[], limit: number, map: (item: T) => Promise<R>): Promise<R[]> {
  const results: R[] = [];
  const failures: unknown[] = [];
  let next = 0;
  const work = async () => {
    for (let index = next++; index < items.length && failures.length === 0; index = next++)
      results[index] = await map(items[index] as T);
  };
  const workers = Array.from({ length: Math.min(limit, items.length) }, work);
  await Promise.all(workers.map((worker) => worker.catch((error: unknown) => failures.push(error))));
  if (failures.length > 0) throw failures[0];
  return results;
}
