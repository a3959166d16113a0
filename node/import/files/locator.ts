/** Finds the files of a `dataset` row among the object stores, in the order in which Galaxy looks for them. */
import { isAbsolute } from 'node:path';
import type { UrlDownloadDeps } from '../../remote/download.js';
import type { GalaxyRow } from '../source/database.js';
import { BucketStoreReader } from './bucket-reader.js';
import type { DiskFileFinder } from './disk-reader.js';
import { importFileErrors, UnreadableFileError } from './errors.js';
import { type ExtraFileListing, type FoundFile, type ObjectStoreReader, omitExtraFile } from './found-file.js';
import { getFileKey, getKeyFolder, isPlainRelativePath } from './layout.js';
import { type ConcreteObjectStore, listConcreteStores, type ObjectStoreConfig, selectStores } from './store-config.js';

const USER_STORE_PREFIX = 'user_objects://';

export interface FoundPrimaryFile {
  file: FoundFile;
  /** Undefined for a linked file. */
  store?: ConcreteObjectStore;
  /** Set if Galaxy itself would not find the file. */
  isElsewhere?: true;
}

interface Place {
  store: ConcreteObjectStore;
  path: string;
}

export class DatasetFileLocator {
  /** What the administrator should know before the import, as sentences. */
  readonly warnings: string[];
  /** Each store's reader, or why it has none. */
  private readonly readers = new Map<ConcreteObjectStore, ObjectStoreReader | string>();

  /** @throws `import-files/no-store` */
  constructor(
    private readonly deps: UrlDownloadDeps & { disk: DiskFileFinder; signal: AbortSignal },
    private readonly config: ObjectStoreConfig,
  ) {
    for (const store of listConcreteStores(config.root)) this.readers.set(store, this.open(store));
    const reasons = [...this.readers.values()].filter((reader) => typeof reader === 'string');
    if (reasons.length === this.readers.size)
      throw importFileErrors('no-store', { reason: reasons.join(' ').replace(/\.$/, '') });
    this.warnings = [...config.warnings, ...reasons];
  }

  /** @throws `UnreadableFileError` */
  async findPrimary(dataset: GalaxyRow): Promise<FoundPrimaryFile> {
    const size = getRecordedSize(dataset);
    if (dataset.external_filename) {
      const file = await this.deps.disk.findExternalFile(String(dataset.external_filename), size);
      if (file === undefined) throw new UnreadableFileError(`The linked file ${dataset.external_filename} is missing.`);
      return { file };
    }
    const id = getStoreId(dataset);
    if (id?.startsWith(USER_STORE_PREFIX))
      throw new UnreadableFileError(`The file is in a user's own object store, ${id}, which the import cannot read.`);
    const stores = selectStores(this.config.root, id);
    const getPlaces = (store: ConcreteObjectStore, withFlat: boolean) => {
      const key = getFileKey(dataset, store.storeBy);
      return listPlaces(store, getKeyFolder(key), `dataset_${key}.dat`, withFlat);
    };
    const places = stores.flatMap((store) => getPlaces(store, this.config.checksFlatLayout));
    const found = await this.findFirst(places);
    if (found !== undefined) return found;
    // Only the size shows that a file in another place is this dataset's, and not a leftover.
    const others = (stores.length > 0 ? stores : [...this.readers.keys()])
      .flatMap((store) => getPlaces(store, true))
      .filter((other) => !places.some(({ store, path }) => store === other.store && path === other.path));
    const elsewhere = await this.findFirst(others, (file) => file.size === size);
    if (elsewhere !== undefined) return { ...elsewhere, isElsewhere: true };
    throw this.createMissingError(places, id);
  }

  /** @throws `UnreadableFileError` */
  async findIndex(row: GalaxyRow, dataset: GalaxyRow, home: ConcreteObjectStore | undefined): Promise<FoundFile> {
    const id = getStoreId(row) ?? getStoreId(dataset);
    const places = this.listStores(id, home).flatMap((store) => {
      // The folders follow the store that has the index, but the name follows the store that has the dataset.
      const name = `metadata_${getFileKey(row, (home ?? store).storeBy)}.dat`;
      const folder = getKeyFolder(getFileKey(row, store.storeBy));
      const inner = listPlaces(store, folder, name, this.config.checksFlatLayout);
      return inner.map(({ path }) => ({ store, path: `_metadata_files/${path}` }));
    });
    const found = await this.findFirst(places);
    if (found === undefined) throw this.createMissingError(places, id);
    return found.file;
  }

  /**
   * Returns undefined if the dataset has no folder of extra files.
   * @throws `UnreadableFileError`
   */
  async listExtraFiles(
    dataset: GalaxyRow,
    primary: Omit<FoundPrimaryFile, 'file'>,
  ): Promise<ExtraFileListing | undefined> {
    const given = dataset._extra_files_path ? String(dataset._extra_files_path) : undefined;
    if (given !== undefined && isAbsolute(given)) return this.deps.disk.listExternalFolder(given);
    if (given !== undefined && !isPlainRelativePath(given)) {
      const listing: ExtraFileListing = { files: new Map(), findings: [], problems: [] };
      omitExtraFile(listing, `The folder ${given} is not below the dataset's folder.`);
      return listing;
    }
    const withFlat = this.config.checksFlatLayout || primary.isElsewhere === true;
    for (const store of this.listStores(getStoreId(dataset), primary.store)) {
      const reader = this.readers.get(store);
      if (typeof reader !== 'object') continue;
      const name = given ?? `dataset_${getFileKey(dataset, (primary.store ?? store).storeBy)}_files`;
      for (const { path } of listPlaces(store, getKeyFolder(getFileKey(dataset, store.storeBy)), name, withFlat)) {
        const listing = await reader.listFolder(path);
        if (listing !== undefined) return listing;
      }
    }
    return undefined;
  }

  private open(store: ConcreteObjectStore): ObjectStoreReader | string {
    if (store.kind === 'bucket') return new BucketStoreReader(this.deps, store);
    if (store.kind === 'unsupported')
      return `The object store ${store.name} has the type ${store.type}, which the import cannot read.`;
    try {
      return this.deps.disk.openStore(store.folder);
    } catch (error) {
      if (!(error instanceof UnreadableFileError)) throw error;
      return `The object store ${store.name} is unavailable: ${error.message}`;
    }
  }

  /** Lists where the files that accompany a dataset may be. A hierarchical store writes later ones to its first back end. */
  private listStores(id: string | undefined, home: ConcreteObjectStore | undefined): ConcreteObjectStore[] {
    const stores = selectStores(this.config.root, id);
    return home === undefined || stores.includes(home) ? stores : [...stores, home];
  }

  private async findFirst(places: readonly Place[], fits: (file: FoundFile) => boolean = () => true) {
    for (const { store, path } of places) {
      const reader = this.readers.get(store);
      const file = typeof reader === 'object' ? await reader.findFile(path) : undefined;
      if (file !== undefined && fits(file)) return { file, store };
    }
    return undefined;
  }

  private createMissingError(places: readonly Place[], id: string | undefined): UnreadableFileError {
    const reasons = new Map<ConcreteObjectStore, string>();
    for (const { store, path } of places) {
      const reader = this.readers.get(store);
      if (reasons.has(store)) continue;
      reasons.set(store, typeof reader === 'string' ? reader : `The object store ${store.name} has no file ${path}.`);
    }
    if (reasons.size > 0) return new UnreadableFileError([...reasons.values()].join(' '));
    const cause = id === undefined ? 'The row names no object store' : `The object store ${id} is not configured`;
    return new UnreadableFileError(`${cause}, and no other store has the file.`);
  }
}

/** Returns `file_size`, unless Galaxy has not measured the file. */
export function getRecordedSize({ file_size: size }: GalaxyRow): number | undefined {
  return size == null ? undefined : Number(size);
}

function getStoreId({ object_store_id: id }: GalaxyRow): string | undefined {
  return id == null ? undefined : String(id);
}

function listPlaces(store: ConcreteObjectStore, folder: string, name: string, withFlat: boolean): Place[] {
  const nested = { store, path: `${folder}/${name}` };
  return withFlat && store.kind === 'disk' ? [{ store, path: name }, nested] : [nested];
}
