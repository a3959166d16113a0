/** Lists the members of a Galaxy-compatible history archive. The caller streams the dataset content. */

import { GALAXY_HASH_ALGORITHM_NAMES, getPrimaryFile } from '../../../protocol/account/entries.js';
import type { JsonObject } from '../../../protocol/account/entry.js';
import {
  type AccountView,
  type CollectionRecord,
  getLastChangeTime,
  type HistoryRecord,
  type JobRecord,
} from '../../../protocol/account/records.js';
import { EventLoopYielder } from '../../../protocol/runtime/event-loop-yielder.js';
import { sanitizeArchivePath } from '../../formats/archives/member-path.js';
import { sanitizePathSegment } from '../datasets/archive-paths.js';
import { getKnownChecksums } from '../datasets/checksums.js';
import type { Datasets } from '../datasets/datasets.js';
import type { ComputedDatasetState, ComputedHistoryItemState } from '../datasets/item-info.js';
import { isLargeMetadataFile } from '../datasets/large-metadata.js';
import { labelHistoryItem } from '../exports/omissions.js';
import type { SourcePlaces } from '../file-sources/source-places.js';
import type { ReadPermissionCheck } from '../provenance/lineage.js';
import { MODEL_STORE_FILES, MODEL_STORE_FORMAT_VERSION } from './attributes.js';
import { serializeCollections } from './export-collections.js';
import { ExportArchiveJobSerializer, formatModelStoreTime } from './export-jobs.js';
import { type ArchiveItems, selectItems, type UnlistedItemListener, withoutContent } from './export-selection.js';
import { appendJsonList, PackedText } from './packed.js';

export interface ArchiveExportOptions {
  includeFiles: boolean;
  includeDeleted: boolean;
  includeHidden: boolean;
}

export interface FilteredHistoryExportOptions extends ArchiveExportOptions {
  /** Read permission check, given if the archive is for a user other than the owner. */
  mayRead?: ReadPermissionCheck | undefined;
  /** Selects the history items whose files are exported. Overrides `includeDeleted` and `includeHidden`. */
  isWanted?(item: ComputedHistoryItemState): boolean;
  /** Is told what the archive lacks, and may reject that or add a note. */
  omissions?: ArchiveOmissionListener | undefined;
}

interface ArchiveMemberOptions extends FilteredHistoryExportOptions {
  places: Pick<SourcePlaces, 'findSourceInstitution'> | undefined;
  /** Whether closed copies keep their place in the history and its collections. The caller removes their content. */
  listsClosedCopies?: boolean;
  /** Rewrites the records that are read from the view, before they are serialised. */
  redact?: { job(record: JobRecord): JobRecord; collection(record: CollectionRecord): CollectionRecord };
}

export interface ArchiveOmissionListener extends UnlistedItemListener {
  addUnwanted(item: ComputedHistoryItemState, isRepeatable: boolean): void;
  addGoneIntermediate(item: ComputedDatasetState): void;
  addRemark(text: string): void;
  listNotes(): ExportArchiveFile[];
}

/** A file in an exported archive: generated text, or dataset content. `file` selects an extra file or an index. */
export type ExportArchiveFile = { path: string; size: number } & (
  | { text: Buffer | PackedText }
  | { dataset: string; file?: string; isIndex?: boolean }
);

/** An invocation's data in an export, apart from its datasets and collections. */
export interface InvocationExportData {
  jobs: readonly string[];
  implicit: readonly JsonObject[];
  /** Serialises the invocation and those of its subworkflows. `has` returns whether an item or job is in the archive. */
  invocations(has: (id: string) => boolean): JsonObject[];
}

/** Placeholder for the id of another history, which must not be revealed to the reader. */
const OTHER_HISTORY = 'other';

const WITHHELD_SOURCE_NOTE =
  'This deferred dataset was exported without its URL, which is private to another user. Fetch its data before exporting it.';

/** Builds the member list of a history archive, with the datasets' peeks, which Galaxy does not compute on import. */
export async function planArchiveMembers(
  datasets: Pick<Datasets, 'peeks' | 'findGoneIntermediates'>,
  view: AccountView,
  history: HistoryRecord,
  items: readonly ComputedHistoryItemState[],
  facts: (id: string) => ComputedDatasetState,
  options: ArchiveMemberOptions,
  run?: InvocationExportData,
): Promise<ExportArchiveFile[]> {
  const yielder = new EventLoopYielder('planning an archive');
  const selected = await yielder.run(selectItems(view, items, facts, options));
  // A repeated export must not depend on whether the node of a linked file responds.
  const wanted = [...selected.listed.values()].filter(({ id, staysAt }) => selected.wanted.has(id) && !staysAt);
  const gone = await datasets.findGoneIntermediates(wanted);
  const readable = wanted.filter(({ id }) => !gone.has(id));
  const filled = await datasets.peeks.fill(view.account, readable, 'archive');
  await yielder.each(filled, (one) => selected.listed.set(one.id, one));
  return yielder.run(serializeItems(view, history, { ...selected, gone }, options, run));
}

function* serializeItems(
  view: AccountView,
  history: HistoryRecord,
  { collections, listed, wanted, gone }: ArchiveItems & { gone: ReadonlySet<string> },
  options: ArchiveMemberOptions,
  run: InvocationExportData | undefined,
): Generator<void, ExportArchiveFile[]> {
  const { includeFiles, includeDeleted, includeHidden, mayRead, omissions, places, redact } = options;
  const datasets = [...listed.values()];
  const jobs = new ExportArchiveJobSerializer(view, mayRead);
  for (const { record } of datasets) yield jobs.addDataset(record);
  for (const record of collections) yield* jobs.addCollection(record);
  for (const id of run?.jobs ?? []) yield void jobs.addJob(id);
  const files: ExportArchiveFile[] = [];
  if (!includeFiles && wanted.size > 0) omissions?.addRemark('All datasets: the export was requested without files');
  // A conversion that was hidden from the start is the node's own. One that the user hid may have outlived its source.
  const isRepeatable = ({ id, record: { derivedFrom } }: ComputedDatasetState) =>
    derivedFrom !== undefined &&
    (wanted.has(derivedFrom) || view.stampOf?.('dataset', id, 'visible') === view.stampOf?.('dataset', id));
  // A failed job's output that is empty or lost is only named, and must not fail the export.
  const hasFile = ({ id, state, isLost, purged, staysAt, content }: ComputedDatasetState) =>
    includeFiles &&
    wanted.has(id) &&
    !purged &&
    !gone.has(id) &&
    staysAt === undefined &&
    getPrimaryFile(content) !== undefined &&
    !(state === 'error' && (isLost || content?.files.every(({ size }) => size === 0)));
  // Galaxy gives a copy and its original one file, one state and one deletion mark, so the later would overwrite both.
  const canShareFile = (copy: ComputedDatasetState, original: ComputedDatasetState | undefined) =>
    original !== undefined &&
    [copy, original].every((one) => hasFile(one) && !one.deleted) &&
    copy.state === original.state &&
    getPrimaryFile(copy.content)?.id === getPrimaryFile(original.content)?.id;
  const serialize = (one: ComputedDatasetState): JsonObject => {
    const members = hasFile(one) ? filesOf(one) : [];
    // Galaxy imports a dataset without a file as discarded, which would hide the failure.
    const isEmptyFailure = includeFiles && wanted.has(one.id) && one.state === 'error' && !one.purged && !hasFile(one);
    const written = isEmptyFailure ? [{ path: getPrimaryPath(one), size: 0, text: Buffer.alloc(0) }] : members;
    files.push(...written);
    const originals = jobs.originalsOf(one.record);
    const twins = originals.filter((id) => canShareFile(one, listed.get(id)));
    if (members.length > 0 && one.content?.files.some(isLargeMetadataFile))
      omissions?.addRemark(`${labelHistoryItem(one)}: only its very large metadata, which can be detected again`);
    if (!wanted.has(one.id)) omissions?.addUnwanted(one, isRepeatable(one));
    else if (includeFiles && gone.has(one.id)) omissions?.addGoneIntermediate(one);
    else if (includeFiles && (members.length === 0 || one.isLost)) omissions?.add(one);
    return {
      ...serializeDataset(
        wanted.has(one.id) ? one : withoutContent(one),
        written,
        places?.findSourceInstitution(view, one.record),
      ),
      history_encoded_id: one.record.history === history.id ? history.id : OTHER_HISTORY,
      copied_from_history_dataset_association_id_chain: twins,
      ...(twins.length < originals.length && { all_originals: originals }),
    };
  };
  const datasetList = yield* listMember(
    MODEL_STORE_FILES.datasets,
    datasets.filter(({ id }) => wanted.has(id)),
    serialize,
  );
  const provenanceList = yield* listMember(
    MODEL_STORE_FILES.provenance,
    datasets.filter(({ id }) => !wanted.has(id)),
    serialize,
  );
  const collectionList = yield* serializeCollections(view, collections, jobs, redact?.collection);
  const included = new Set(collections.map(({ id }) => id));
  const member = (path: string, value: unknown): ExportArchiveFile => {
    const text = Buffer.from(JSON.stringify(value));
    return { path, size: text.length, text };
  };
  // Attribute files come first, so that a streaming reader can identify the data files.
  return [
    member(MODEL_STORE_FILES.version, { galaxy_export_version: MODEL_STORE_FORMAT_VERSION }),
    member(MODEL_STORE_FILES.history, serializeHistory(view, history, { includeDeleted, includeHidden })),
    datasetList,
    ...(wanted.size < listed.size ? [provenanceList] : []),
    { path: MODEL_STORE_FILES.collections, size: collectionList.size, text: collectionList },
    yield* listMember(MODEL_STORE_FILES.jobs, jobs.lines(wanted, redact?.job), (job) => job),
    member(MODEL_STORE_FILES.implicit, jobs.implicitLines(run?.implicit ?? [])),
    ...(run
      ? [
          member(
            MODEL_STORE_FILES.invocations,
            run.invocations((id) => listed.has(id) || included.has(id) || jobs.hasJob(id)),
          ),
        ]
      : []),
    ...(omissions?.listNotes() ?? []),
    ...files,
  ];
}

function* listMember<T>(
  path: string,
  items: Iterable<T>,
  serialize: (item: T) => JsonObject,
): Generator<void, ExportArchiveFile> {
  const text = new PackedText();
  yield* appendJsonList(text, items, serialize);
  return { path, size: text.size, text };
}

export function iterateMemberText({ text }: { text: Buffer | PackedText }): Iterable<Buffer> {
  return text instanceof PackedText ? text : [text].filter(({ length }) => length > 0);
}

function serializeHistory(
  view: AccountView,
  { id, name, annotation, tags, genomeBuild, createdAt, ...record }: HistoryRecord,
  { includeDeleted, includeHidden }: Omit<ArchiveExportOptions, 'includeFiles'>,
): JsonObject {
  return {
    model_class: 'History',
    encoded_id: id,
    name,
    annotation: annotation ?? null,
    tags: tags ?? [],
    genome_build: genomeBuild ?? null,
    hid_counter: view.nextHid(id),
    create_time: formatModelStoreTime(createdAt),
    update_time: formatModelStoreTime(getLastChangeTime(record)),
    includes_hidden_datasets: includeHidden,
    includes_deleted_datasets: includeDeleted,
  };
}

function getPathStem({ id, record }: ComputedDatasetState): string {
  // Half of a surrogate pair would be spelled differently in the attributes and in the archive's headers.
  const name = sanitizePathSegment(record.name)
    .slice(0, 60)
    .replace(/\p{Surrogate}/gu, '_');
  return `datasets/${name}_${id}`;
}

function getPrimaryPath(dataset: ComputedDatasetState): string {
  return `${getPathStem(dataset)}.${sanitizePathSegment(dataset.extension)}`;
}

function filesOf(dataset: ComputedDatasetState): ExportArchiveFile[] {
  const { id, content } = dataset;
  const main = getPrimaryFile(content);
  if (content === undefined || main === undefined) return [];
  const stem = getPathStem(dataset);
  const extra = content.files.filter((file) => file.role !== 'primary' && !isLargeMetadataFile(file));
  return [
    { path: getPrimaryPath(dataset), size: main.size, dataset: id },
    ...extra.map(({ role, path, size }) => ({
      path: sanitizeArchivePath(role === 'extra' ? `${stem}_files/${path}` : `${stem}_${path}.dat`),
      size,
      dataset: id,
      file: path,
      ...(role === 'metadata' && { isIndex: true }),
    })),
  ];
}

function serializeDataset(
  facts: ComputedDatasetState,
  files: readonly ExportArchiveFile[],
  institution: string | undefined,
): JsonObject {
  const { id, record, hid, content, extension, genomeBuild, info, metadata, deleted, visible, tags, state } = facts;
  const [primary] = files;
  const hasExtra = files.some((file) => 'file' in file && !file.isIndex);
  const indexes = files.flatMap((one) => ('isIndex' in one ? [[one.file, one.path]] : []));
  return {
    model_class: 'HistoryDatasetAssociation',
    encoded_id: id,
    hid,
    name: record.name,
    extension,
    info: content?.deferred && content.origin?.uri === undefined ? `${WITHHELD_SOURCE_NOTE}\n${info}`.trim() : info,
    blurb: content?.blurb ?? '',
    peek: facts.purged ? '' : (content?.peek ?? ''),
    state,
    designation: null,
    visible,
    deleted,
    annotation: record.annotation ?? null,
    tags: [...tags],
    metadata: { ...metadata, dbkey: [genomeBuild] },
    metadata_deferred: false,
    dataset_uuid: record.uuid,
    create_time: formatModelStoreTime(record.createdAt),
    // `facts.updatedAt` differs between nodes and after a restart, and a repeated export must have the same bytes.
    update_time: formatModelStoreTime(Math.max(getLastChangeTime(record), facts.job?.outcome?.endedAt ?? 0)),
    validated_state: 'unknown',
    validated_state_message: null,
    tool_version: null,
    file_name: primary?.path ?? null,
    extra_files_path:
      primary && hasExtra ? `${primary.path.slice(0, -1 - sanitizePathSegment(extension).length)}_files` : null,
    file_metadata: { ...knownOrigin(facts, institution), created_from_basename: content?.createdFrom ?? null },
    ...(indexes.length > 0 && { metadata_files: Object.fromEntries(indexes) }),
    exported: true,
  };
}

/** Returns a dataset's checksums and source URL in Galaxy's archive format. */
function knownOrigin(
  facts: ComputedDatasetState,
  institution: string | undefined,
): { hashes: JsonObject[]; sources: JsonObject[] } {
  const uri = facts.content?.origin?.uri;
  const deferred = facts.content?.deferred;
  const transform = [
    ...(deferred?.toPosixLines ? [{ action: 'to_posix_lines' }] : []),
    ...(deferred?.spaceToTab ? [{ action: 'spaces_to_tabs' }] : []),
  ];
  return {
    hashes: getKnownChecksums(facts).map(({ algorithm, value, path = null }) => ({
      model_class: 'DatasetHash',
      hash_function: GALAXY_HASH_ALGORITHM_NAMES[algorithm],
      hash_value: value,
      extra_files_path: path,
    })),
    sources:
      uri === undefined
        ? []
        : [
            {
              model_class: 'DatasetSource',
              source_uri: uri,
              ...(institution && { source_institution: institution }),
              extra_files_path: null,
              requested_transform: transform,
              transform: null,
              hashes: [],
            },
          ],
  };
}
