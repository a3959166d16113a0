/** Converts a parsed model store to log entries. No side effects except allocating ids. */
import {
  createDraftEntry,
  type DatasetContent,
  type DatasetContentFile,
  type FileHash,
  GALAXY_HASH_ALGORITHM_NAMES,
  type LogEntryPayload,
} from '../../../protocol/account/entries.js';
import type { DraftLogEntry, JsonObject } from '../../../protocol/account/entry.js';
import { deriveDatasetUuid } from '../../formats/uuid.js';
import { splitLongFileLists } from '../datasets/content-files.js';
import { getUrlIfSafeToStore } from '../datasets/origin-uri.js';
import { applyPeekCorrections, hasOutdatedMetadata } from '../datasets/outdated-metadata.js';
import { parseTimestampToMs } from '../histories/query.js';
import { applyDefaultAccess } from '../sharing/restrictions.js';
import { getCollectionArchiveKeys, getDatasetArchiveKeys, mapArchiveKeysToIds } from './archive-ids.js';
import { MODEL_STORE_FILES, type ModelStoreDataset, type ModelStoreHistory } from './attributes.js';
import { ClippedFields, dropLargestValues } from './clipped-fields.js';
import { findImportedImplicitCollections, generateCollectionImport } from './import-collections.js';
import {
  type ArchiveJobImportContext,
  buildImportedJobs,
  type JobsImportedFromArchive,
  upgradeLegacyJobMappings,
} from './imported-jobs.js';
import { mapLazily } from './packed.js';
import { createInvalidModelStoreError, type ParsedModelStore } from './read.js';

/**
 * How to import a dataset without content: `allow` imports it as discarded, `forbid` also deletes it. `force` discards
 * the content of all datasets.
 */
export type DiscardedDataPolicy = 'allow' | 'forbid' | 'force';

const INDEXES_MAX = 10;
const METADATA_BYTES_MAX = 16_384;

export interface ModelStoreImportTarget {
  history: string;
  now: number;
  /** PeerId of this node. */
  node: string;
  nextId(): string;
  acceptsLongEntries: boolean;
  discarded?: DiscardedDataPolicy | undefined;
  /** The default roles that the caller adds to the entries, which must leave room for them. */
  access?: readonly string[] | undefined;
  /** The hid for the first imported item. If omitted, items keep their hids from the archive. */
  firstHid?: number;
  /** Preassigned ids for jobs and collections, by archive key. Other records get new ids. */
  decided?: { jobs: ReadonlyMap<string, string>; collections: ReadonlyMap<string, string> };
}

/** The new ids of imported history items, in archive order. */
export interface ImportedHistoryItems {
  datasets: string[];
  collections: string[];
  /** New ids of the imported items, by archive key. */
  ids: { datasets: ReadonlyMap<string, string>; collections: ReadonlyMap<string, string> };
}

/**
 * Lazily generates the entries for an imported history and its items, so that they can be written in slices.
 * @throws `histories/bad-archive`
 */
export function* generateHistoryImport(
  store: ParsedModelStore,
  target: ModelStoreImportTarget,
): Generator<DraftLogEntry | undefined> {
  const { history } = store;
  if (history === undefined) throw createInvalidModelStoreError(`it has no ${MODEL_STORE_FILES.history}`);
  const { name, annotation, genome_build: genomeBuild } = history;
  const clipped = new ClippedFields();
  const payload: JsonObject = {
    id: target.history,
    name: clipped.text('name', name || 'Unnamed history', 1024),
    createdAt: parseTimeOrDefault(history.create_time, target.now),
    ...(genomeBuild ? { genomeBuild: clipped.text('genome build', genomeBuild, 255) } : {}),
    ...tagsOf(history.tags, clipped),
  };
  // A collection has no text that could carry a note.
  const ofCollections = new ClippedFields();
  for (const one of store.collections) labelsOf(one, ofCollections);
  if (ofCollections.hasAny) clipped.add('names or tags of collections');
  const others = applyDefaultAccess({ type: 'history.created', payload }, target.access).payload;
  const noted = clipped.withNote('annotation', clipped.fitBeside('annotation', annotation ?? '', others), 65_535);
  if (noted) payload.annotation = noted;
  yield { type: 'history.created', payload };
  yield* generateItemImport(store, target);
}

/** Lazily generates the entries that import a model store's items into a history. */
export function* generateItemImport(
  store: ParsedModelStore,
  target: ModelStoreImportTarget,
): Generator<DraftLogEntry | undefined, ImportedHistoryItems> {
  const { now, nextId, decided } = target;
  const { collections: lists, jobs, files } = store;
  /** What the jobs need to know about the datasets, by their new ids. */
  const datasets = new Map<
    string,
    { keys: ReturnType<typeof getDatasetArchiveKeys>; designation: string | undefined }
  >();
  let hidMax = lists.reduce((max, { hid }) => Math.max(max, hid ?? 0), 0);
  for (const one of store.datasets) {
    yield;
    if (isLibraryDatasetModel(one)) continue;
    datasets.set(nextId(), { keys: getDatasetArchiveKeys(one), designation: one.designation?.slice(0, 255) });
    hidMax = Math.max(hidMax, one.hid ?? 0);
  }
  const numbered = createHidAllocator(target, hidMax);
  // An element from another history must not take the hid of an item in this history.
  const hidOf = ({ hid, history_encoded_id: from }: Pick<ModelStoreDataset, 'hid' | 'history_encoded_id'>) =>
    numbered(from == null || from === (store.history?.encoded_id ?? from) ? hid : undefined);
  const datasetIds = [...datasets.keys()];
  const collectionIds = lists.map(({ encoded_id: known }) => decided?.collections.get(String(known)) ?? nextId());
  const collections = new Map(lists.map((one, index) => [collectionIds[index] as string, one]));
  const ids = yield* mapArchiveKeysToIds(datasets, collections);
  const mapped = yield* findImportedImplicitCollections(store, collections);
  // Cap times at now: job listings assume that no job was created after its account's last change.
  const importing: ArchiveJobImportContext = {
    ...target,
    ids,
    mapped,
    timeOf: (text) => Math.min(now, parseTimeOrDefault(text, now)),
  };
  const producers: JobsImportedFromArchive['makers'] = new Map();
  const outputName = (key: string) => datasets.get(ids.datasets.get(key) ?? '')?.designation;
  const failed = new Set<unknown>();
  for (const job of jobs) {
    const { drafts } = buildImportedJobs([upgradeLegacyJobMappings(job, outputName)], importing, producers);
    if (job.state === 'error') failed.add(drafts[0]?.payload.id);
    yield* drafts.length > 0 ? drafts : [undefined];
  }
  // For a copied item, use the job that produced the nearest item in the chain from which it was copied.
  const findProducer = (keys: unknown[], known: ReadonlyMap<string, string>) =>
    keys.map((key) => producers.get(known.get(String(key)) ?? '')).find((producer) => producer !== undefined);
  const folders = groupExtraFilesByFolder(files);
  const unusedIds = datasetIds.values();
  for (const one of store.datasets) {
    if (isLibraryDatasetModel(one)) {
      yield;
      continue;
    }
    const id = unusedIds.next().value as string;
    const producer =
      one.encoded_id == null ? producers.get(id) : findProducer(getDatasetArchiveKeys(one), ids.datasets);
    // Older archives record a failure only with the job.
    const state = one.state ?? (producer && failed.has(producer.job) ? 'error' : undefined);
    yield* buildDatasetImportDrafts({ ...one, state }, { files, folders }, { id, hid: hidOf(one) }, target, producer);
  }
  for (const [id, one] of collections) {
    if (!one.collection) continue;
    const fields = {
      id,
      history: target.history,
      hid: hidOf(one),
      createdAt: now,
      ...labelsOf(one, new ClippedFields()),
      ...(one.visible === false ? { visible: false } : {}),
      ...(mapped.has(id) ? { implicit: true } : findProducer(getCollectionArchiveKeys(one), ids.collections)),
    };
    // A collection does not appear without its creation, so an interrupted import leaves none that lacks elements.
    let creation: DraftLogEntry | undefined;
    for (const draft of generateCollectionImport(one.collection, fields, ids.datasets, producers)) {
      if (creation === undefined) creation = draft;
      else yield draft;
    }
    yield creation;
    if (one.deleted) yield { type: 'collection.updated', payload: { id, deleted: true } };
  }
  return { datasets: datasetIds, collections: collectionIds.filter((_, index) => lists[index]?.collection), ids };
}

function labelsOf({ display_name: name, tags }: ParsedModelStore['collections'][number], clipped: ClippedFields) {
  return { name: clipped.text('name', name || 'Unnamed collection', 1024), ...tagsOf(tags, clipped) };
}

/** Gives the datasets whose datatype this node lacks the datatype `data`, as Galaxy does, and says so in their Info. */
export function replaceUnknownDatatypes(
  store: ParsedModelStore,
  isKnown: (extension: string) => boolean,
): ParsedModelStore {
  const datasets = mapLazily(store.datasets, (one) => {
    // A deferred dataset's datatype can be left to be detected.
    if (!one.extension || one.extension === 'auto' || isKnown(one.extension)) return one;
    const note = `Its datatype in the archive was "${one.extension.slice(0, 255)}", which this server does not know.`;
    return { ...one, extension: 'data', info: one.info ? `${note}\n${one.info}` : note };
  });
  return { ...store, datasets };
}

export function isLibraryDatasetModel({ model_class: model }: Pick<ModelStoreDataset, 'model_class'>): boolean {
  return model === 'LibraryDatasetDatasetAssociation';
}

/** Creates a hid allocator. In a new history, items keep their hids and duplicates are numbered after the highest. */
function createHidAllocator(
  { firstHid }: Pick<ModelStoreImportTarget, 'firstHid'>,
  hidMax: number,
): (hid: number | null | undefined) => number {
  let last = firstHid === undefined ? hidMax : firstHid - 1;
  const numbered = new Set<number>();
  return (hid) => {
    const free = firstHid === undefined && hid && !numbered.has(hid) ? hid : ++last;
    numbered.add(free);
    return free;
  };
}

export interface ImportedArchiveFiles {
  files: ParsedModelStore['files'];
  /** Extra files of the archive's datasets, by folder; see `groupExtraFilesByFolder`. */
  folders: Map<string, DatasetContentFile[]>;
}

export function buildDatasetImportDrafts(
  one: ModelStoreDataset,
  { files, folders }: ImportedArchiveFiles,
  { id, hid }: { id: string; hid: number },
  target: Pick<ModelStoreImportTarget, 'history' | 'now' | 'discarded' | 'access'>,
  producer?: { job: string; output?: string },
): DraftLogEntry[] {
  const clipped = new ClippedFields();
  const held = collectDatasetFiles(one, target.discarded === 'force' ? new Map() : files, folders, clipped);
  const payload = buildImportedDatasetPayload(one, held, { id, hid, into: target }, clipped);
  if (target.discarded === 'forbid' && payload.content.state === 'discarded') payload.deleted = true;
  const isCutShort = held.state === 'error' && one.state !== 'error';
  const info = clipped.text('Info', [isCutShort && UNFINISHED_NOTE, one.info].filter(Boolean).join('\n'), 4096);
  if (payload.annotation) {
    const [created] = splitLongFileLists([
      createDraftEntry('dataset.created', { ...payload, ...producer, annotation: '' }),
    ]);
    const others = created ? applyDefaultAccess(created, target.access).payload : {};
    payload.annotation = clipped.fitBeside('annotation', payload.annotation, others);
  }
  payload.content.info = clipped.withNote('Info', info, 4096);
  const drafts = splitLongFileLists([createDraftEntry('dataset.created', { ...payload, ...producer })]);
  // Purge a deleted dataset that has no file: it keeps its hid, but there is nothing to restore.
  return one.deleted && payload.content?.state === 'discarded'
    ? [...drafts, createDraftEntry('dataset.purged', { id })]
    : drafts;
}

interface ImportedDatasetPlace {
  id: string;
  hid: number;
  into: Pick<ModelStoreImportTarget, 'history' | 'now'>;
  /** Whether a dataset without content is fetched from its source when it is needed. True by default. */
  mayDefer?: boolean;
}

/** Builds the creation of a dataset that has the files in `held`, without roles. */
export function buildImportedDatasetPayload(
  one: ModelStoreDataset,
  held: Pick<DatasetContent, 'files' | 'size' | 'state'>,
  { id, hid, into, mayDefer = true }: ImportedDatasetPlace,
  clipped = new ClippedFields(),
): LogEntryPayload<'dataset.created'> & { content: DatasetContent } {
  const { dbkey, ...metadata } = one.metadata ?? {};
  const build = Array.isArray(dbkey) ? dbkey[0] : dbkey;
  const extension = clipped.text('datatype', one.extension || 'data', 255);
  const content: DatasetContent = {
    ...held,
    extension,
    peek: (one.peek ?? '').slice(0, 8192),
    blurb: (one.blurb ?? '').slice(0, 1024),
    info: (one.info ?? '').slice(0, 4096),
    metadata: plainMetadata(metadata, extension, clipped),
    ...knownOrigin(one, held, mayDefer, clipped),
  };
  return {
    id,
    history: into.history,
    hid,
    uuid: deriveDatasetUuid(id),
    createdAt: parseTimeOrDefault(one.create_time, into.now),
    name: clipped.text('name', one.name || 'Unnamed dataset', 1024),
    extension,
    content: applyPeekCorrections(extension, content),
    ...(typeof build === 'string' && build !== '?' ? { genomeBuild: clipped.text('genome build', build, 255) } : {}),
    ...(one.annotation ? { annotation: clipped.text('annotation', one.annotation, 65_535) } : {}),
    ...(one.visible === false ? { visible: false } : {}),
    ...(one.deleted ? { deleted: true } : {}),
    ...tagsOf(one.tags, clipped),
  };
}

/** Reads an imported dataset's source URL and checksums. A dataset with a source but no content becomes deferred. */
function knownOrigin(
  { file_metadata: declared, extension }: ModelStoreDataset,
  { files, state }: Pick<DatasetContent, 'files' | 'state'>,
  mayDefer: boolean,
  clipped: ClippedFields,
): Partial<DatasetContent> {
  const source = declared?.sources?.find((one) => !one.extra_files_path);
  const uri = source?.source_uri ? getUrlIfSafeToStore(source.source_uri) : undefined;
  const hashes = (declared?.hashes ?? []).flatMap(({ hash_function: name, hash_value: value, ...of }): FileHash[] => {
    if (of.extra_files_path) return [];
    const [algorithm] = Object.entries(GALAXY_HASH_ALGORITHM_NAMES).find(([, known]) => known === name) ?? [];
    return algorithm && value && value.length <= 128 ? [{ algorithm: algorithm as FileHash['algorithm'], value }] : [];
  });
  const actions = new Set((source?.requested_transform ?? []).map(({ action }) => action));
  const transforms = {
    toPosixLines: actions.has('to_posix_lines'),
    spaceToTab: actions.has('spaces_to_tabs'),
    autoDecompress: false,
  };
  const isDeferred = mayDefer && state === 'discarded' && uri !== undefined && files.length === 0;
  return {
    ...(declared?.created_from_basename
      ? { createdFrom: clipped.text('file name', declared.created_from_basename, 1024) }
      : {}),
    ...(uri || hashes.length > 0
      ? {
          origin: {
            ...(uri ? { uri } : {}),
            ...(hashes.length > 0 ? { hashes: clipped.list('checksums', hashes, 10) } : {}),
          },
        }
      : {}),
    ...(isDeferred
      ? { state: 'ok' as const, deferred: { extension: (extension || 'auto').slice(0, 255), ...transforms } }
      : {}),
  };
}

const UNFINISHED_NOTE = 'This dataset had not finished when it was exported, so its content may be incomplete.';

/**
 * The state of a dataset whose file is in the archive, by its recorded state. Galaxy also writes a file for one that
 * has no content, or only a part of it. In any other state, the dataset was unfinished.
 */
const STATES_WITH_FILE = new Map<string, DatasetContent['state']>([
  ['ok', 'ok'],
  ['empty', 'empty'],
  ['error', 'error'],
  ['failed_metadata', 'failed_metadata'],
  ['setting_metadata', 'failed_metadata'],
  ['deferred', 'discarded'],
  ['discarded', 'discarded'],
]);

/** Groups an archive's extra files by their folder, `datasets/NAME`. */
export function groupExtraFilesByFolder(files: ParsedModelStore['files']): Map<string, DatasetContentFile[]> {
  const folders = new Map<string, DatasetContentFile[]>();
  for (const [path, file] of files) {
    const [, folder, inner] = /^(datasets\/[^/]+)\/(.+)$/.exec(path) ?? [];
    if (folder === undefined || inner === undefined) continue;
    const known = folders.get(folder) ?? [];
    known.push({ role: 'extra', path: inner, ...file });
    folders.set(folder, known);
  }
  return folders;
}

/**
 * Returns an imported dataset's files and state (`discarded` if it has no content). Removes its folder from `folders`.
 */
function collectDatasetFiles(
  one: ModelStoreDataset,
  files: ParsedModelStore['files'],
  folders: Map<string, DatasetContentFile[]>,
  clipped: ClippedFields,
): Pick<DatasetContent, 'files' | 'size' | 'state'> {
  const primary = one.file_name ? files.get(one.file_name) : undefined;
  const declared = STATES_WITH_FILE.get(one.state || 'ok') ?? 'error';
  if (primary === undefined || declared === 'discarded')
    return { files: [], size: 0, state: one.state === 'error' ? 'error' : 'discarded' };
  const folder = (one.extra_files_path ?? '').replace(/(?<!\/)\/+$/, '');
  const extra = folders.get(folder) ?? [];
  // Assign each folder only once, so that a crafted archive cannot make every dataset reference all files.
  folders.delete(folder);
  const state = declared === 'ok' && primary.size === 0 ? 'empty' : declared;
  const indexes = Object.entries(one.metadata_files ?? {}).flatMap(([name, path]): DatasetContentFile[] => {
    const file = files.get(path);
    return file ? [{ role: 'metadata', path: name, ...file }] : [];
  });
  return {
    files: [{ role: 'primary', path: '', ...primary }, ...clipped.list('indexes', indexes, INDEXES_MAX), ...extra],
    size: primary.size,
    state,
  };
}

/** Leaves out Galaxy's references to metadata files, which its archives do not contain. */
function plainMetadata(given: Record<string, unknown>, extension: string, clipped: ClippedFields): JsonObject {
  const plain = Object.entries(given).filter(
    ([, value]) => value !== null && value !== undefined && (typeof value !== 'object' || Array.isArray(value)),
  );
  const metadata = Object.fromEntries(plain) as JsonObject;
  if (JSON.stringify(metadata).length <= METADATA_BYTES_MAX) return metadata;
  const { kept, dropped } = dropLargestValues(metadata, METADATA_BYTES_MAX);
  // Some datatypes read missing metadata from the file again, which a kept part must not prevent.
  const isReadAgain = (stored: JsonObject) => hasOutdatedMetadata(extension, { metadata: stored, peek: '' });
  const dropsAll = isReadAgain({}) && !isReadAgain(kept);
  clipped.add(dropsAll ? 'metadata' : `metadata (${dropped.join(', ').slice(0, 255)})`);
  return dropsAll ? {} : kept;
}

function tagsOf(given: ModelStoreHistory['tags'], clipped: ClippedFields): { tags?: string[] } {
  const list = Array.isArray(given)
    ? given
    : Object.entries(given ?? {}).map(([name, value]) => (value ? `${name}:${value}` : name));
  return list.length > 0 ? { tags: clipped.list('tags', list, 200).map((tag) => clipped.text('tags', tag, 255)) } : {};
}

export function parseTimeOrDefault(written: string | null | undefined, otherwise: number): number {
  return Math.max(0, (written && parseTimestampToMs(written)) || otherwise);
}
