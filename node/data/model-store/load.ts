/** Reads a model store for an account: stores its files within the quota, and adapts its contents to this node. */
import type { BlobStore } from '../../../protocol/blobs/blob.js';
import type { Datatypes } from '../../formats/datatypes/datatypes.js';
import type { FileSourceCatalog } from '../file-sources/catalog.js';
import { qualifyUri } from '../file-sources/institution-uris.js';
import { historyErrors } from '../histories/errors.js';
import { replaceUnknownDatatypes } from './import.js';
import { mapLazily } from './packed.js';
import { type ParsedModelStore, type ReadModelStoreOptions, readModelStoreArchive } from './read.js';

export interface ModelStoreLoadDeps {
  blobs: Pick<BlobStore, 'put' | 'keep'>;
  datatypes: Pick<Datatypes, 'get'>;
  fileSourceCatalog: Pick<FileSourceCatalog, 'places'>;
}

export interface ModelStoreLoadOptions extends ReadModelStoreOptions {
  /** Throws if the account has no room for so many more bytes. */
  requireRoom(bytes: number): Promise<void>;
}

/** @throws quota errors, `histories/import-file-gone` and the errors of `readModelStoreArchive` */
export async function loadModelStoreArchive(
  deps: ModelStoreLoadDeps,
  account: string,
  path: string,
  options: ModelStoreLoadOptions,
): Promise<ParsedModelStore> {
  const store = await readModelStoreArchive(path, deps.blobs, options);
  await options.requireRoom(sizeOf(store));
  // Reading can take hours, in which a dataset with the same content may be purged and its file reclaimed.
  const stored = [...new Set(Array.from(store.files.values(), ({ blob }) => blob))];
  if ((await deps.blobs.keep(stored)).size < stored.length) throw historyErrors('import-file-gone');
  return adaptModelStore(deps, account, store);
}

/** Replaces unknown datatypes, and makes source URIs name their institution, unless that is the importer's. */
export async function adaptModelStore(
  { datatypes, fileSourceCatalog }: Omit<ModelStoreLoadDeps, 'blobs'>,
  account: string,
  store: ParsedModelStore,
): Promise<ParsedModelStore> {
  const institution = await fileSourceCatalog.places?.findImporterInstitution(account);
  const datasets = mapLazily(store.datasets, (dataset) => {
    const sources = dataset.file_metadata?.sources?.map((source) => {
      const { source_uri: uri, source_institution: recorded } = source;
      return uri && recorded && recorded !== institution
        ? { ...source, source_uri: qualifyUri(uri, recorded) }
        : source;
    });
    return sources?.length ? { ...dataset, file_metadata: { ...dataset.file_metadata, sources } } : dataset;
  });
  return replaceUnknownDatatypes({ ...store, datasets }, (extension) => datatypes.get(extension) !== undefined);
}

function sizeOf({ files }: ParsedModelStore): number {
  return Array.from(files.values()).reduce((sum, { size }) => sum + size, 0);
}
