/** Turns the rows of datasets in histories and libraries into entries, with the builder of the archive importer. */
import { createDraftEntry, type DatasetContent, type LogEntryPayload } from '../../../protocol/account/entries.js';
import type { DraftLogEntry, JsonObject, JsonValue } from '../../../protocol/account/entry.js';
import { type AccountView, getOriginalDatasetContent } from '../../../protocol/account/records.js';
import { splitLongFileLists } from '../../data/datasets/content-files.js';
import {
  formatLargeMetadata,
  isLargeMetadataFile,
  LARGE_METADATA_FILE,
  LARGE_VALUES_BYTES_MAX,
} from '../../data/datasets/large-metadata.js';
import { clipText, clipTextToBytes, getJsonByteLength } from '../../data/datasets/outcome-size.js';
import type { ModelStoreDataset } from '../../data/model-store/attributes.js';
import { dropLargestValues } from '../../data/model-store/clipped-fields.js';
import { buildImportedDatasetPayload } from '../../data/model-store/import.js';
import { isObject } from '../../toolbox/parameters/data-reference.js';
import type { DatasetFileResult, GalaxyImportContext, ImportFinding } from '../context.js';
import type { GalaxyDatabase, GalaxyRow } from '../source/database.js';
import { readUuid } from './document-rows.js';
import { type RowNotes, readTagsAndAnnotations } from './row-notes.js';
import {
  getNumber,
  getText,
  getTime,
  groupRows,
  indexRows,
  isRowNumber,
  listNumbers,
  tryReadJsonColumn,
} from './row-values.js';

export const DATASET_IMPORT_RULES = {
  'dataset-file-missing':
    'A file could not be read. Without its main file, a dataset is discarded, but neither deleted nor purged. A later run tries again, and a file that has arrived stays.',
  'dataset-unfinished':
    'A dataset was not finished. It shows as failed, without a file, until a later run finds it finished.',
  'dataset-unreadable':
    "Galaxy did not let the history's owner read a dataset. It arrives with its name and number, but without content. If no other user or library gets its file, finishing needs consent.",
  'dataset-history-purged':
    "A dataset's history is purged, so it arrives as purged and counts against no quota. One that a collection in another of the user's histories needs keeps its file.",
  'dataset-damaged': "A dataset's row is incomplete, or its metadata cannot be read. The rest of it arrives.",
  'dataset-clipped':
    'A dataset keeps 8 MiB of metadata, without the largest values, and 8 KiB of its peek. Its files are complete.',
  'dataset-source-dropped':
    "A dataset's source URL has a password or over 1024 characters, and is left out. A deferred dataset is then discarded.",
};

const METADATA_BYTES_MAX = 24 * 1024;
const PEEK_BYTES_MAX = 8 * 1024;
/** Larger tags and annotations get an entry of their own. */
const INLINE_NOTES_BYTES_MAX = 2 * 1024;
const FINISHED_STATES = new Set(['ok', 'empty', 'error', 'failed_metadata', 'discarded', 'deferred']);
const NO_FILES: DatasetFileResult = { files: [], problems: [] };

const ONLY_COPY_ADVICE =
  "No other user or library gets its file, which would be lost. In Galaxy, give the owner the dataset's roles, or purge it.";

const NOTICES = {
  missing: 'The file of this dataset could not be read on the old Galaxy server. Ask your administrator.',
  unreadable: 'You had no permission to read this dataset on the old Galaxy server, so its content was not imported.',
  waiting: 'This dataset was not finished on the old Galaxy server. Its result will be imported later.',
  abandoned: 'This dataset was not finished when the old Galaxy server was replaced. Run or upload it again.',
};

export type GalaxyDatasetTable = 'history_dataset_association' | 'library_dataset_dataset_association';

/** A dataset of a history or library, with the rows that belong to it. It is JSON, for the `source` of a unit. */
export interface GalaxyDatasetItem {
  table: GalaxyDatasetTable;
  row: GalaxyRow;
  /** The `dataset` row, which all copies share. Undefined in a damaged database. */
  dataset: GalaxyRow | undefined;
  sources: GalaxyRow[];
  hashes: GalaxyRow[];
  /** The `metadata_file` rows, by metadata name. */
  indexes: Record<string, GalaxyRow>;
  notes: RowNotes;
  /** The `role` rows in the permissions of `dataset`, in ascending order. */
  access: number[];
  manage: number[];
}

export interface PlacedGalaxyDataset {
  item: GalaxyDatasetItem;
  /**
   * Adds to the fields that the rows give, or overrides them. `access` is always stated, because a copy without it
   * would inherit roles, and a withdrawn restriction would stay.
   */
  fields: Partial<LogEntryPayload<'dataset.created'>> & { id: string; history: string; hid: number; access: string[] };
  /** Set if the record's owner may not read the content, which is then left out. */
  isUnreadable?: boolean;
  /** Set if the content is left out, and no other item brings it either. */
  isOnlyCopy?: boolean;
  /** Set if the dataset is purged although its rows are not. */
  isPurged?: boolean;
}

/** Reads what belongs to the given rows, with the same few queries for any number. `owner` is as for their notes. */
export async function readDatasetItems(
  database: Pick<GalaxyDatabase, 'select'>,
  table: GalaxyDatasetTable,
  rows: readonly GalaxyRow[],
  owner?: number,
): Promise<GalaxyDatasetItem[]> {
  if (rows.length === 0) return [];
  const ids = listNumbers(rows, 'dataset_id');
  const readByDataset = async (name: string) =>
    groupRows(await database.select(name, { dataset_id: ids }), 'dataset_id');
  const datasets = indexRows(await database.select('dataset', { id: ids }));
  const sourceRows = await database.select('dataset_source', { dataset_id: ids });
  const sourceHashes = groupRows(
    sourceRows.length === 0
      ? []
      : await database.select('dataset_source_hash', { dataset_source_id: listNumbers(sourceRows, 'id') }),
    'dataset_source_id',
  );
  const sourcesOf = groupRows(sourceRows, 'dataset_id');
  const hashesOf = await readByDataset('dataset_hash');
  const rolesOf = await readDatasetRoles(database, ids);
  const notes = await readTagsAndAnnotations(database, table, rows, owner);
  const indexes = await readIndexes(database, table, rows);
  return rows.map((row) => {
    const dataset = datasets.get(Number(row.dataset_id));
    const sources = sourcesOf(row.dataset_id);
    // A source's hashes describe the download before any conversion, so they are needed only until it is fetched.
    const expected = dataset?.state === 'deferred' ? sources.filter((one) => !one.extra_files_path) : [];
    const { access, manage } = rolesOf(row.dataset_id);
    return {
      table,
      row,
      dataset,
      sources,
      access,
      manage,
      hashes: [...hashesOf(row.dataset_id), ...expected.flatMap(({ id }) => sourceHashes(id))],
      indexes: indexes.get(row.id) ?? {},
      notes: notes[row.id] as RowNotes,
    };
  });
}

/** Returns a function that gives the roles in the permissions of any of these `dataset` rows. */
export async function readDatasetRoles(
  database: Pick<GalaxyDatabase, 'select'>,
  datasets: readonly number[],
): Promise<(dataset: unknown) => Pick<GalaxyDatasetItem, 'access' | 'manage'>> {
  const columns = ['id', 'dataset_id', 'action', 'role_id'];
  const of = groupRows(await database.select('dataset_permissions', { dataset_id: datasets }, columns), 'dataset_id');
  return (dataset) => ({
    access: listPermittedRoles(of(dataset), 'access'),
    manage: listPermittedRoles(of(dataset), 'manage permissions'),
  });
}

/** Returns the roles that permission rows name for an action. A NULL role becomes 0, which nobody has. */
export function listPermittedRoles(permissions: readonly GalaxyRow[], action: string): number[] {
  const roles = permissions.filter((one) => one.action === action).map((one) => getNumber(one.role_id) ?? 0);
  return [...new Set(roles)].sort((a, b) => a - b);
}

/** A metadata value names its file by row number or, in later releases, by UUID. The row may be another item's. */
async function readIndexes(
  database: Pick<GalaxyDatabase, 'select'>,
  table: GalaxyDatasetTable,
  rows: readonly GalaxyRow[],
): Promise<Map<number, Record<string, GalaxyRow>>> {
  const column = table === 'history_dataset_association' ? 'hda_id' : 'lda_id';
  const ownOf = groupRows(await database.select('metadata_file', { [column]: listNumbers(rows, 'id') }), column);
  const toKey = (value: unknown) => String(value).replaceAll('-', '');
  const isNamed = (file: GalaxyRow, name: string, value: unknown) =>
    file.name === name && (file.id === value || (file.uuid != null && toKey(file.uuid) === toKey(value)));
  const wanted = rows.flatMap((row) => {
    const own = ownOf(row.id);
    if (own.length === 0 && !String(row.metadata).includes('index"')) return [];
    return Object.entries(parseMetadata(row) ?? {})
      .filter(([name, value]) => value != null && (name.endsWith('index') || own.some((file) => file.name === name)))
      .map(([name, value]) => ({ row: row.id, name, value, file: own.find((file) => isNamed(file, name, value)) }));
  });
  const values = wanted.flatMap(({ file, value }) => (file ? [] : [value]));
  const numbers = values.filter(isRowNumber);
  const uuids = values.map(toKey).filter((value) => /^[0-9a-f]{32}$/.test(value));
  const others = [
    ...(numbers.length > 0 ? await database.select('metadata_file', { id: numbers }) : []),
    ...(uuids.length > 0 ? await database.select('metadata_file', { uuid: uuids }) : []),
  ];
  const indexes = new Map<number, Record<string, GalaxyRow>>();
  for (const { row, name, value, file = others.find((other) => isNamed(other, name, value)) } of wanted)
    if (file) indexes.set(row, { ...indexes.get(row), [name]: file });
  return indexes;
}

/** Returns undefined for damaged metadata, and for the Python pickles that Galaxy wrote in its first years. */
function parseMetadata(row: GalaxyRow): JsonObject | undefined {
  const metadata = tryReadJsonColumn(row.metadata);
  return metadata === null ? {} : isObject(metadata) ? metadata : undefined;
}

/** Returns the state that Galaxy shows, except that a file whose metadata is being set counts as complete. */
function getGalaxyState({ row, dataset }: GalaxyDatasetItem): string {
  // A row without any state keeps its file, but must not count as a good result.
  const state = getText(row.state || dataset?.state) ?? (dataset ? 'error' : 'discarded');
  return state === 'setting_metadata' && dataset?.state === 'ok' ? 'failed_metadata' : state;
}

/** Returns what the items' entries depend on apart from their rows. It must be part of their unit's `source`. */
export function describeRunDependence(
  context: Pick<GalaxyImportContext, 'isFinal' | 'run'>,
  items: readonly GalaxyDatasetItem[],
): { isFinal: boolean; run: number } {
  // A linked file can be edited without any change to its row.
  const hasLinks = items.some(({ dataset }) => dataset?.external_filename && !dataset.purged);
  return {
    isFinal: items.some((item) => !FINISHED_STATES.has(getGalaxyState(item))) && context.isFinal,
    run: hasLinks ? context.run : 0,
  };
}

function isPurged({ item, isPurged }: PlacedGalaxyDataset): boolean {
  return Boolean(isPurged || item.row.purged || item.dataset?.purged);
}

function needsFiles(placed: PlacedGalaxyDataset): boolean {
  const state = getGalaxyState(placed.item);
  const hasFile = FINISHED_STATES.has(state) && state !== 'discarded' && state !== 'deferred';
  return hasFile && placed.item.dataset !== undefined && !placed.isUnreadable && !isPurged(placed);
}

/** Brings the files of the datasets, and returns their entries. `view` is the account that receives them. */
export async function buildDatasetDrafts(
  context: Pick<GalaxyImportContext, 'files' | 'isFinal'>,
  view: Pick<AccountView, 'get'>,
  datasets: readonly PlacedGalaxyDataset[],
  report: (finding: ImportFinding) => void,
): Promise<DraftLogEntry[]> {
  const wanted = datasets.filter(needsFiles);
  const requests = wanted.map(({ item }) => ({ dataset: item.dataset as GalaxyRow, indexes: item.indexes }));
  const results = requests.length > 0 ? await context.files.bring(requests) : [];
  const brought = new Map(wanted.map((one, index) => [one, results[index]]));
  const drafts: DraftLogEntry[] = [];
  for (const placed of datasets) {
    const { table, row, notes } = placed.item;
    const note: Note = (rule, detail, isTemporary, kind) =>
      report({
        rule,
        table,
        row: row.id,
        ...(detail && { detail }),
        ...(isTemporary && { isTemporary }),
        ...(kind && { kind }),
      });
    notes.findings.forEach(report);
    for (const finding of brought.get(placed)?.findings ?? []) report({ ...finding, table, row: row.id });
    const record = view.get('dataset', placed.fields.id);
    const earlier = record && getOriginalDatasetContent(record, () => undefined);
    const held = decideContent(placed, brought.get(placed) ?? NO_FILES, earlier, context.isFinal, note);
    const fitted = fitMetadata(placed, note);
    held.files = held.files.filter((file) => !isLargeMetadataFile(file));
    if ((held.files.length > 0 || held.linked) && Object.keys(fitted.large).length > 0) {
      const text = formatLargeMetadata(getText(row.extension) ?? '', fitted.large);
      const blob = await context.files.storeText(text);
      held.files.push({ role: 'metadata', path: LARGE_METADATA_FILE, blob, size: Buffer.byteLength(text) });
    }
    drafts.push(...toDrafts(placed, held, fitted, note));
  }
  return drafts;
}

type Note = (rule: keyof typeof DATASET_IMPORT_RULES, detail?: string, isTemporary?: true, kind?: string) => void;
type HeldContent = Pick<DatasetContent, 'files' | 'linked' | 'size' | 'state'> & { notice?: string };

function decideContent(
  placed: PlacedGalaxyDataset,
  brought: DatasetFileResult,
  earlier: DatasetContent | undefined,
  isFinal: boolean,
  note: Note,
): HeldContent {
  const { dataset } = placed.item;
  const declared = getGalaxyState(placed.item);
  const size = Math.max(0, Math.floor(Number(dataset?.file_size) || 0));
  if (dataset === undefined) note('dataset-damaged', 'It has no row in the table "dataset".');
  else if (!placed.item.row.state && !dataset.state) note('dataset-damaged', 'It has no state, and arrives as failed.');
  if (placed.isUnreadable && !isPurged(placed)) {
    if (placed.isOnlyCopy && needsFiles({ ...placed, isUnreadable: false }))
      note('dataset-unreadable', ONLY_COPY_ADVICE, true);
    else note('dataset-unreadable');
    return { files: [], size: 0, state: 'discarded', notice: NOTICES.unreadable };
  }
  if (declared === 'deferred' || declared === 'discarded' || !dataset)
    return { files: [], size: 0, state: 'discarded' };
  if (!FINISHED_STATES.has(declared)) {
    if (isPurged(placed)) return { files: [], size: 0, state: 'discarded' };
    note('dataset-unfinished', declared);
    return { files: [], size: 0, state: 'error', notice: isFinal ? NOTICES.abandoned : NOTICES.waiting };
  }
  const state = declared as DatasetContent['state'];
  if (isPurged(placed)) return { files: [], size, state };
  // A link stays while its file is out of reach, as a copy does.
  const linked = brought.linked ?? (brought.files.length === 0 ? earlier?.linked : undefined);
  const files =
    brought.problems.length > 0 && !brought.linked
      ? addEarlierFiles(brought.files, earlier?.files ?? [])
      : brought.files;
  const primary = linked ?? files.find(({ role }) => role === 'primary');
  // A job that failed early has written no file.
  if (primary === undefined && state === 'error' && size === 0) return { files: [], size: 0, state };
  for (const problem of brought.problems) {
    const kind = problem.startsWith('The index ') ? 'index-missing' : 'extra-files-missing';
    note('dataset-file-missing', problem, true, brought.files.length > 0 || brought.linked ? kind : undefined);
  }
  if (primary)
    return {
      files,
      ...(linked && { linked }),
      size: primary.size,
      state: state === 'ok' && primary.size === 0 ? 'empty' : state,
    };
  return { files: [], size: 0, state: state === 'error' ? state : 'discarded', notice: NOTICES.missing };
}

/** Keeps the files of an earlier run that cannot be read now, unless they belong to another primary file. */
function addEarlierFiles(files: DatasetContent['files'], earlier: DatasetContent['files']): DatasetContent['files'] {
  if (files.length > 0 && files[0]?.blob !== earlier[0]?.blob) return files;
  return [...new Map([...earlier, ...files].map((file) => [`${file.role}/${file.path}`, file])).values()];
}

function toDrafts(
  placed: PlacedGalaxyDataset,
  { notice, ...held }: HeldContent,
  { dbkey, metadata }: FittedMetadata,
  note: Note,
): DraftLogEntry[] {
  const { item, fields, isUnreadable } = placed;
  const { row, dataset, notes } = item;
  const { id, history, hid } = fields;
  const createdAt = getTime(row.create_time, dataset?.create_time, row.update_time);
  const attributes: ModelStoreDataset = {
    name: getText(row.name),
    extension: getText(row.extension),
    ...(!isUnreadable && { ...describeContent(item, note), metadata: { dbkey } }),
  };
  if (notice) attributes.info = `${notice}\n${attributes.info ?? ''}`.trim();
  const isDeferred = getGalaxyState(item) === 'deferred';
  const into = { history, now: createdAt };
  const { content, ...built } = buildImportedDatasetPayload(attributes, held, { id, hid, into, mayDefer: isDeferred });
  if (attributes.file_metadata?.sources?.[0]?.source_uri && !content.origin?.uri) note('dataset-source-dropped');
  content.metadata = metadata;
  const validity = (['ok', 'invalid'] as const).find((state) => state === row.validated_state);
  if (validity && !isUnreadable) {
    const message = clipText(getText(row.validated_state_message) ?? '', 255);
    content.validation = { extension: content.extension, state: validity, message };
  }
  const { tags = notes.tags, annotation = notes.annotation, ...others } = fields;
  const isInline = getJsonByteLength([tags, annotation]) <= INLINE_NOTES_BYTES_MAX;
  const created = createDraftEntry('dataset.created', {
    genomeBuild: '?',
    ...built,
    uuid: readUuid(dataset?.uuid) ?? built.uuid,
    content,
    visible: row.visible !== false,
    deleted: Boolean(row.deleted),
    ...(isInline && { tags, annotation }),
    ...others,
    ...(isPurged(placed) && { deleted: true }),
  });
  return [
    ...splitLongFileLists([created]),
    ...(isInline ? [] : [createDraftEntry('dataset.updated', { id, tags, annotation })]),
    ...(isPurged(placed) ? [createDraftEntry('dataset.purged', { id })] : []),
  ];
}

/** Returns the attributes that an archive would have about a dataset's content. */
function describeContent({ row, dataset, sources, hashes }: GalaxyDatasetItem, note: Note): ModelStoreDataset {
  const whole = getText(row.peek) ?? '';
  const peek = clipTextToBytes(whole, PEEK_BYTES_MAX);
  if (peek !== whole) note('dataset-clipped', 'peek');
  return {
    peek,
    info: getText(row.info),
    blurb: getText(row.blurb),
    file_metadata: {
      created_from_basename: getText(dataset?.created_from_basename),
      sources: sources
        .filter((source) => !source.extra_files_path)
        .map((source) => {
          // Before Galaxy had both columns, `transform` held the actions that a deferred dataset still needs.
          const actions = tryReadJsonColumn(source.requested_transform ?? source.transform);
          const requested = Array.isArray(actions) ? actions.filter(isObject) : [];
          return {
            source_uri: getText(source.source_uri),
            requested_transform: requested.map(({ action }) => ({ action: String(action) })),
          };
        }),
      hashes: hashes.map((hash) => ({
        hash_function: getText(hash.hash_function),
        hash_value: getText(hash.hash_value),
        extra_files_path: getText(hash.extra_files_path),
      })),
    },
  };
}

interface FittedMetadata {
  dbkey: JsonValue;
  metadata: JsonObject;
  /** The values that do not fit into the entry. */
  large: JsonObject;
}

function fitMetadata({ item, isUnreadable }: PlacedGalaxyDataset, note: Note): FittedMetadata {
  const parsed = isUnreadable ? {} : parseMetadata(item.row);
  if (parsed === undefined) note('dataset-damaged', 'Its metadata is not JSON.');
  const { dbkey = null, ...given } = parsed ?? {};
  const entries = Object.entries(given).filter(([name, value]) => value !== null && !Object.hasOwn(item.indexes, name));
  const { kept: metadata } = dropLargestValues(Object.fromEntries(entries), METADATA_BYTES_MAX);
  const rest = Object.fromEntries(entries.filter(([name]) => !Object.hasOwn(metadata, name)));
  const { kept: large, dropped } = dropLargestValues(rest, LARGE_VALUES_BYTES_MAX);
  if (dropped.length > 0) note('dataset-clipped', clipText(`metadata: ${dropped.join(', ')}`, 255));
  return { dbkey, metadata, large };
}
