/** What was read of a model store → entries of the log. Pure but for the ids. */
import {
  type Content,
  type ContentFile,
  draftOf,
  type EntryPayload,
  type FileHash,
  HASH_NAMES,
} from '../../../protocol/account/entries.js';
import type { Draft, JsonObject } from '../../../protocol/account/entry.js';
import { uuidOf } from '../../formats/uuid.js';
import { withFileDrafts } from '../datasets/content-files.js';
import { lastingUri } from '../datasets/origin-uri.js';
import { parseTime } from '../histories/query.js';
import { archiveIds, collectionKeys, datasetKeys } from './archive-ids.js';
import { type DatasetAttributes, FILES, type HistoryAttributes } from './attributes.js';
import { collectionDrafts, mappedCollections } from './import-collections.js';
import { type Importing, type KeptJobs, keptJobs, withMappings } from './kept-jobs.js';
import { badArchive, type ReadStore } from './read.js';

/** What becomes of a dataset whose bytes are nowhere: it stays, or is deleted. `force`: of all, whatever bytes there are. */
export type Discarded = 'allow' | 'forbid' | 'force';

const INDEXES_MAX = 10;
const METADATA_BYTES_MAX = 16_384;

export interface Into {
  history: string;
  now: number;
  /** PeerId of this node. */
  node: string;
  nextId(): string;
  discarded?: Discarded | undefined;
  /** The number of the first item; left out: each keeps its own. */
  firstHid?: number;
  /** Ids that new things have to have, by those of the store; others get any. */
  decided?: { jobs: ReadonlyMap<string, string>; collections: ReadonlyMap<string, string> };
}

/** Things of a history, in their order. */
export interface ItemDrafts {
  drafts: Draft[];
  datasets: string[];
  collections: string[];
  /** New ids by those of the store. */
  ids: { datasets: ReadonlyMap<string, string>; collections: ReadonlyMap<string, string> };
}

/** The history and all that is in it, made on demand so that it can be written in slices. Errors: `histories/bad-archive`. */
export function* lazyStoreDrafts(store: ReadStore, into: Into): Generator<Draft | undefined> {
  const { history } = store;
  if (history === undefined) throw badArchive(`it has no ${FILES.history}`);
  const { name, annotation, genome_build: genomeBuild } = history;
  const payload: JsonObject = {
    id: into.history,
    name: (name || 'Unnamed history').slice(0, 1024),
    createdAt: timeOf(history.create_time, into.now),
    ...(annotation ? { annotation: annotation.slice(0, 65_535) } : {}),
    ...(genomeBuild ? { genomeBuild: genomeBuild.slice(0, 255) } : {}),
    ...tagsOf(history.tags),
  };
  yield { type: 'history.created', payload };
  yield* lazyItemDrafts(store, into);
}

/** What is in it, for a history that is there. */
export function itemDrafts(store: ReadStore, into: Into): ItemDrafts {
  const drafts: Draft[] = [];
  const lazy = lazyItemDrafts(store, into);
  for (let next = lazy.next(); ; next = lazy.next()) {
    if (next.done) return { drafts, ...next.value };
    if (next.value) drafts.push(next.value);
  }
}

function* lazyItemDrafts(store: ReadStore, into: Into): Generator<Draft | undefined, Omit<ItemDrafts, 'drafts'>> {
  const { now, nextId, decided } = into;
  const { collections: lists, jobs, files } = store;
  const own = store.datasets.filter((one) => !isOfLibrary(one));
  const numbered = numbering(into, [...own, ...lists]);
  // An element from another history must not take the number of an item of this one.
  const hidOf = ({ hid, history_encoded_id: from }: Pick<DatasetAttributes, 'hid' | 'history_encoded_id'>) =>
    numbered(from == null || from === (store.history?.encoded_id ?? from) ? hid : undefined);
  const made = own.map(() => nextId());
  const madeLists = lists.map(({ encoded_id: known }) => decided?.collections.get(String(known)) ?? nextId());
  const datasets = new Map(own.map((one, index) => [made[index] as string, one]));
  const collections = new Map(lists.map((one, index) => [madeLists[index] as string, one]));
  const ids = yield* archiveIds(datasets, collections);
  const mapped = yield* mappedCollections(store, collections);
  // Lists of jobs count on it that none was made later than its account last changed.
  const importing: Importing = { ...into, ids, mapped, timeOf: (text) => Math.min(now, timeOf(text, now)) };
  const makers: KeptJobs['makers'] = new Map();
  const outputName = (key: string) => datasets.get(ids.datasets.get(key) ?? '')?.designation;
  const failed = new Set<unknown>();
  for (const job of jobs) {
    const { drafts } = keptJobs([withMappings(job, outputName)], importing, makers);
    if (job.state === 'error') failed.add(drafts[0]?.payload.id);
    yield* drafts;
  }
  // A copy has the job of its closest original.
  const makerAmong = (keys: unknown[], known: ReadonlyMap<string, string>) =>
    keys.map((key) => makers.get(known.get(String(key)) ?? '')).find((maker) => maker !== undefined);
  const folders = extraFolders(files);
  for (const [id, one] of datasets) {
    const maker = one.encoded_id == null ? makers.get(id) : makerAmong(datasetKeys(one), ids.datasets);
    // Older archives record a failure only with the job.
    const state = one.state ?? (maker && failed.has(maker.job) ? 'error' : undefined);
    yield* datasetDrafts({ ...one, state }, { files, folders }, { id, hid: hidOf(one) }, into, maker);
  }
  for (const [id, one] of collections) {
    if (!one.collection) continue;
    const fields = {
      id,
      history: into.history,
      hid: hidOf(one),
      createdAt: now,
      name: (one.display_name || 'Unnamed collection').slice(0, 1024),
      ...(one.visible === false ? { visible: false } : {}),
      ...tagsOf(one.tags),
      ...(mapped.has(id) ? { implicit: true } : makerAmong(collectionKeys(one), ids.collections)),
    };
    yield* collectionDrafts(one.collection, fields, ids.datasets, makers);
    if (one.deleted) yield { type: 'collection.updated', payload: { id, deleted: true } };
  }
  return { datasets: made, collections: madeLists.filter((_, index) => lists[index]?.collection), ids };
}

export function isOfLibrary({ model_class: model }: Pick<DatasetAttributes, 'model_class'>): boolean {
  return model === 'LibraryDatasetDatasetAssociation';
}

/** In a new history its own; a second one with the same gets one after all. */
function numbering(
  { firstHid }: Pick<Into, 'firstHid'>,
  items: readonly { hid?: number | null | undefined }[],
): (hid: number | null | undefined) => number {
  let last = firstHid === undefined ? items.reduce((max, { hid }) => Math.max(max, hid ?? 0), 0) : firstHid - 1;
  const numbered = new Set<number>();
  return (hid) => {
    const free = firstHid === undefined && hid && !numbered.has(hid) ? hid : ++last;
    numbered.add(free);
    return free;
  };
}

export interface HeldFiles {
  files: ReadStore['files'];
  /** See `extraFolders`. */
  folders: Map<string, ContentFile[]>;
}

export function datasetDrafts(
  one: DatasetAttributes,
  { files, folders }: HeldFiles,
  { id, hid }: { id: string; hid: number },
  into: Pick<Into, 'history' | 'now' | 'discarded'>,
  maker?: { job: string; output?: string },
): Draft[] {
  const held = heldFiles(one, into.discarded === 'force' ? new Map() : files, folders);
  const payload = datasetPayload(one, held, { id, hid, into });
  const isLost = into.discarded === 'forbid' && payload.content?.state === 'discarded';
  const drafts = withFileDrafts([
    draftOf('dataset.created', { ...payload, ...maker, ...(isLost ? { deleted: true } : {}) }),
  ]);
  // A deleted dataset without its file keeps its number, but there is nothing to restore.
  return one.deleted && payload.content?.state === 'discarded'
    ? [...drafts, draftOf('dataset.purged', { id })]
    : drafts;
}

function datasetPayload(
  one: DatasetAttributes,
  held: Pick<Content, 'files' | 'size' | 'state'>,
  { id, hid, into }: { id: string; hid: number; into: Pick<Into, 'history' | 'now'> },
): EntryPayload<'dataset.created'> {
  const { dbkey, ...metadata } = one.metadata ?? {};
  const build = Array.isArray(dbkey) ? dbkey[0] : dbkey;
  const extension = (one.extension || 'data').slice(0, 255);
  const content: Content = {
    ...held,
    extension,
    peek: (one.peek ?? '').slice(0, 8192),
    blurb: (one.blurb ?? '').slice(0, 1024),
    info: (one.info ?? '').slice(0, 4096),
    metadata: plainMetadata(metadata),
    ...knownOrigin(one, held),
  };
  return {
    id,
    history: into.history,
    hid,
    uuid: uuidOf(id),
    createdAt: timeOf(one.create_time, into.now),
    name: (one.name || 'Unnamed dataset').slice(0, 1024),
    extension,
    content,
    ...(typeof build === 'string' && build !== '?' ? { genomeBuild: build.slice(0, 255) } : {}),
    ...(one.annotation ? { annotation: one.annotation.slice(0, 65_535) } : {}),
    ...(one.visible === false ? { visible: false } : {}),
    ...(one.deleted ? { deleted: true } : {}),
    ...tagsOf(one.tags),
  };
}

/** A dataset without its bytes is deferred, when it says from where they come. */
function knownOrigin(
  { file_metadata: said, extension }: DatasetAttributes,
  { files, state }: Pick<Content, 'files' | 'state'>,
): Partial<Content> {
  const source = said?.sources?.find((one) => !one.extra_files_path);
  const uri = source?.source_uri ? lastingUri(source.source_uri) : undefined;
  const hashes = (said?.hashes ?? []).flatMap(({ hash_function: name, hash_value: value, ...of }): FileHash[] => {
    if (of.extra_files_path) return [];
    const [algorithm] = Object.entries(HASH_NAMES).find(([, known]) => known === name) ?? [];
    return algorithm && value && value.length <= 128 ? [{ algorithm: algorithm as FileHash['algorithm'], value }] : [];
  });
  const actions = new Set((source?.requested_transform ?? []).map(({ action }) => action));
  const ways = {
    toPosixLines: actions.has('to_posix_lines'),
    spaceToTab: actions.has('spaces_to_tabs'),
    autoDecompress: false,
  };
  const isDeferred = state === 'discarded' && uri !== undefined && files.length === 0;
  return {
    ...(said?.created_from_basename ? { createdFrom: said.created_from_basename.slice(0, 1024) } : {}),
    ...(uri || hashes.length > 0
      ? { origin: { ...(uri ? { uri } : {}), ...(hashes.length > 0 ? { hashes: hashes.slice(0, 10) } : {}) } }
      : {}),
    ...(isDeferred
      ? { state: 'ok' as const, deferred: { extension: (extension || 'auto').slice(0, 255), ...ways } }
      : {}),
  };
}

const KEPT_STATES = new Set(['ok', 'empty', 'error', 'failed_metadata']);

/** Extra files by their folder, `datasets/NAME`. */
export function extraFolders(files: ReadStore['files']): Map<string, ContentFile[]> {
  const folders = new Map<string, ContentFile[]>();
  for (const [path, file] of files) {
    const [, folder, inner] = /^(datasets\/[^/]+)\/(.+)$/.exec(path) ?? [];
    if (folder === undefined || inner === undefined) continue;
    const known = folders.get(folder) ?? [];
    known.push({ role: 'extra', path: inner, ...file });
    folders.set(folder, known);
  }
  return folders;
}

/** Without its file it is there, and says that its content was left behind. Takes its folder out of `folders`. */
function heldFiles(
  one: DatasetAttributes,
  files: ReadStore['files'],
  folders: Map<string, ContentFile[]>,
): Pick<Content, 'files' | 'size' | 'state'> {
  const primary = one.file_name ? files.get(one.file_name) : undefined;
  const said = one.state && KEPT_STATES.has(one.state) ? (one.state as Content['state']) : 'ok';
  if (primary === undefined) return { files: [], size: 0, state: said === 'error' ? 'error' : 'discarded' };
  const folder = (one.extra_files_path ?? '').replace(/(?<!\/)\/+$/, '');
  const extra = folders.get(folder) ?? [];
  // It is one dataset's: an archive cannot have each of its datasets name all files.
  folders.delete(folder);
  const state = said === 'ok' && primary.size === 0 ? 'empty' : said;
  const indexes = Object.entries(one.metadata_files ?? {}).flatMap(([name, path]): ContentFile[] => {
    const file = files.get(path);
    return file ? [{ role: 'metadata', path: name, ...file }] : [];
  });
  return {
    files: [{ role: 'primary', path: '', ...primary }, ...indexes.slice(0, INDEXES_MAX), ...extra],
    size: primary.size,
    state,
  };
}

/** Leaves out Galaxy's references to metadata files, which its archives do not contain. */
function plainMetadata(given: Record<string, unknown>): JsonObject {
  const plain = Object.entries(given).filter(
    ([, value]) => value !== null && value !== undefined && (typeof value !== 'object' || Array.isArray(value)),
  );
  const metadata = Object.fromEntries(plain) as JsonObject;
  return JSON.stringify(metadata).length > METADATA_BYTES_MAX ? {} : metadata;
}

function tagsOf(given: HistoryAttributes['tags']): { tags?: string[] } {
  const list = Array.isArray(given)
    ? given
    : Object.entries(given ?? {}).map(([name, value]) => (value ? `${name}:${value}` : name));
  return list.length > 0 ? { tags: list.slice(0, 200).map((tag) => tag.slice(0, 255)) } : {};
}

export function timeOf(written: string | null | undefined, otherwise: number): number {
  return Math.max(0, (written && parseTime(written)) || otherwise);
}
