/**
 * Provides the data that tool parameters can refer to: the user's datasets and collections, and the node's data tables.
 */

import { closeSync, openSync, readSync } from 'node:fs';
import { isIntermediate } from '../../../protocol/account/intermediates.js';
import type { AccountView, CollectionRecord, DatasetRecord, HistoryRecord } from '../../../protocol/account/records.js';
import { getDatasetContent, getHistoryItemNumber, isAnonymousAccount } from '../../../protocol/account/records.js';
import type { BlobStore } from '../../../protocol/blobs/blob.js';
import { getErrnoCode } from '../../../protocol/blobs/disk.js';
import { isDomainError } from '../../../protocol/runtime/errors.js';
import { EventLoopYielder } from '../../../protocol/runtime/event-loop-yielder.js';
import { LruCache } from '../../../protocol/runtime/lru-cache.js';
import { findCollectionElementById } from '../../data/collections/lookup.js';
import {
  COLLECTION_NESTING_MAX,
  type CollectionElementAtPosition,
  getPopulatedState,
  iterateCollectionDatasets,
  listPositionedCollectionElements,
} from '../../data/collections/traversal.js';
import type { HistoryContentsPage, HistoryContentsQuery } from '../../data/datasets/contents.js';
import { datasetErrors } from '../../data/datasets/errors.js';
import { getChromosomeLengthsPath, listCustomBuilds } from '../../data/datasets/genome-builds.js';
import { NO_LIVE_JOB_STATES } from '../../data/datasets/item-info.js';
import { isUploadJob } from '../../data/datasets/job-state.js';
import { isLargeMetadataFile, LargeMetadataReader } from '../../data/datasets/large-metadata.js';
import { listHistoryItems } from '../../data/datasets/listing.js';
import { type LazyHistoryContentsPage, preloadCollectionElements } from '../../data/datasets/long-lists.js';
import { iterateHistoryRecords } from '../../data/histories/item-walk.js';
import { assertCopyOpen, getCopyAccess, hasControlledCopies } from '../../data/sharing/copy-control.js';
import { detectCompression } from '../../formats/datatypes/prefix.js';
import type { DataTable, DataTables } from '../../toolbox/data-tables/data-tables.js';
import { getEffectiveExtension } from '../../toolbox/dataset-attributes.js';
import { isSampleSheetType, sampleSheetToListType } from '../../toolbox/parameters/collection-type.js';
import type {
  DatasetLines,
  Tool,
  ToolInputCollection,
  ToolInputCollectionElement,
  ToolInputDataset,
  ToolParameter,
  ToolParameterDataLookup,
} from '../../toolbox/tool.js';
import { hasEmptyRecords } from './empty-records.js';

export interface ToolParameterDataLookupDeps {
  blobs: Pick<BlobStore, 'path'>;
  tables: Pick<DataTables, 'table'> & Partial<Pick<DataTables, 'file'>>;
  /** Indexed listing of history contents. Without it, building a form's options scans the whole history. */
  datasets?: { list(view: AccountView, history: string, query: HistoryContentsQuery): HistoryContentsPage };
}

/** Maximum number of datasets that a form looks at, unless it searches. */
const CHOICES_MAX = 5_000;
const CHOICES: HistoryContentsQuery = {
  types: ['dataset'],
  deleted: false,
  visible: true,
  order: 'hid-dsc',
  limit: CHOICES_MAX,
};
/** How much of a dataset is read for a header, and for a select's options. The read is synchronous. */
const LINES_BYTES_MAX = { start: 1024 * 1024, all: 8 * 1024 * 1024 };
const LINES_MAX = 250_000;
/** A request can map over thousands of datasets, whose lines must not all stay in memory. */
const DATASETS_WITH_LINES_MAX = 8;

/** Preloads the records that a tool form offers, in batches that yield. Await it before building the form. */
export async function preloadToolFormDataOptions(
  view: AccountView,
  history: HistoryRecord,
  deps: {
    histories: { catchUp(view: AccountView, records: HistoryRecord[]): Promise<void> };
    datasets: {
      longPage(view: AccountView, history: string, query: HistoryContentsQuery): Promise<LazyHistoryContentsPage>;
    };
  },
  tool?: Pick<Tool, 'inputs'>,
): Promise<void> {
  const offersHidden = tool?.inputs.some(takesCollection);
  await deps.histories.catchUp(view, [history]);
  const slices = new EventLoopYielder('loading tool form options');
  await slices.each((await deps.datasets.longPage(view, history.id, CHOICES)).items, () => {});
  for (const record of iterateHistoryRecords(view, history.id, 'collection')) {
    if (isOffered(record) || (offersHidden && isHidden(record))) await preloadCollectionElements(view, record, slices);
  }
}

/** As in Galaxy, a search finds a part of a name, and a number also the dataset that has it. */
function listChoiceQueries(search: string | undefined): HistoryContentsQuery[] {
  if (search === undefined) return [CHOICES];
  const filters = /^\d{1,9}$/.test(search) ? ['hid-eq', 'name-contains'] : ['name-contains'];
  return filters.map((filter) => ({ ...CHOICES, q: [filter], qv: [search] }));
}

function isOffered({ deleted, visible }: CollectionRecord): boolean {
  return !deleted && visible !== false;
}

function isHidden({ deleted, visible, parent }: CollectionRecord): boolean {
  return !deleted && visible === false && parent === undefined;
}

function takesCollection({ type, inputs = [], cases = [] }: ToolParameter): boolean {
  return type === 'data_collection' || [...inputs, ...cases.flatMap((one) => one.inputs)].some(takesCollection);
}

export function createToolParameterDataLookup(
  view: AccountView,
  historyId: string,
  deps: ToolParameterDataLookupDeps,
  {
    pausesOnFailedInputs = false,
    isForRun = false,
    markIncomplete,
  }: { pausesOnFailedInputs?: boolean; isForRun?: boolean } & Pick<ToolParameterDataLookup, 'markIncomplete'> = {},
): ToolParameterDataLookup {
  const { blobs, tables } = deps;
  const largeMetadata = new LargeMetadataReader(blobs);
  const describe = (record: DatasetRecord): ToolInputDataset => {
    assertCopyOpen(view, record);
    const content = getDatasetContent(view, record);
    const dataset: ToolInputDataset = {
      record,
      content,
      hid: getHistoryItemNumber(record),
      ...(isForRun && { isReadForRun: true }),
    };
    if (record.purged || !content?.files.some(isLargeMetadataFile)) return dataset;
    return { ...dataset, readLargeMetadata: () => largeMetadata.read(content, getEffectiveExtension(dataset)) };
  };
  const hasClosedElement = (record: CollectionRecord) =>
    hasControlledCopies(view) &&
    [...iterateCollectionDatasets(view, record)].some((one) => getCopyAccess(view, one) !== 'open');
  const elementAt = (place: CollectionElementAtPosition, depth: number): ToolInputCollectionElement | undefined => {
    const { identifier, dataset, collection } = place;
    if (dataset) {
      return {
        identifier,
        dataset: describe(dataset),
        get id() {
          return place.id;
        },
      };
    }
    if (collection === undefined || depth > COLLECTION_NESTING_MAX) return undefined;
    const { id, collectionType } = collection;
    return {
      id,
      identifier,
      collectionType: sampleSheetToListType(collectionType),
      elements: elementsOf(collection, depth + 1),
    };
  };
  const elementsOf = (record: CollectionRecord, depth: number): ToolInputCollectionElement[] =>
    listPositionedCollectionElements(view, record).flatMap((place) => {
      // Fail on a missing element, or the tool would silently run on an incomplete collection.
      if (!place.dataset && !place.collection) throw datasetErrors('elements-missing', { name: record.name });
      return elementAt(place, depth) ?? [];
    });
  const describeCollection = (record: CollectionRecord): ToolInputCollection => {
    const { id, name, tags } = record;
    const collectionType = sampleSheetToListType(record.collectionType);
    const tree = once(() => elementsOf(record, 0));
    const leaves = once(() => leavesOf(tree()));
    return {
      id,
      name,
      hid: getHistoryItemNumber(record),
      collectionType,
      ...(isSampleSheetType(record.collectionType) ? { sheetType: record.collectionType, sheet: record.sheet } : {}),
      get elements() {
        return leaves();
      },
      get tree() {
        return tree().every((element) => 'dataset' in element) ? undefined : tree();
      },
      ...(tags ? { tags } : {}),
    };
  };
  /** Cache keyed by collection record. Records are replaced when they change, so entries never go stale. */
  const described = new WeakMap<CollectionRecord, ToolInputCollection>();
  const collectionOf = (record: CollectionRecord): ToolInputCollection => {
    const cached = described.get(record) ?? describeCollection(record);
    described.set(record, cached);
    return cached;
  };
  const listCollections = (isWanted: (record: CollectionRecord) => boolean) => {
    const offered = view
      .items(historyId)
      .collections.filter(isWanted)
      .filter((record) => getPopulatedState(view, record).is === 'ok' && !hasClosedElement(record))
      .sort((a, b) => getHistoryItemNumber(b) - getHistoryItemNumber(a));
    if (offered.length > CHOICES_MAX) markIncomplete?.('limit');
    return offered.slice(0, CHOICES_MAX).map(collectionOf);
  };
  const read = new LruCache<string, DatasetLines>(DATASETS_WITH_LINES_MAX);
  const account = view.get('account', view.account);
  const readLines = (id: string, extent: keyof typeof LINES_BYTES_MAX, metadataFile?: string) => {
    const key = `${id} ${extent} ${metadataFile}`;
    const cached = read.get(key);
    if (cached) return cached;
    const record = view.get('dataset', id);
    assertCopyOpen(view, record);
    const content = record === undefined || record.purged ? undefined : getDatasetContent(view, record);
    const blob = content?.files.find(({ role, path }) =>
      metadataFile === undefined ? role === 'primary' : role === 'metadata' && path === metadataFile,
    )?.blob;
    const lines =
      content?.size === 0 && !content.deferred
        ? []
        : blob === undefined
          ? undefined
          : firstLines(blobs, blob, LINES_BYTES_MAX[extent]);
    if (lines) read.set(key, lines);
    return lines;
  };
  return {
    isUpload: ({ job = '' }) => isUploadJob(view.get('job', job) ?? { tool: '' }),
    hasEmptyRecords: (table) => hasEmptyRecords(view, table),
    historyId,
    pausesOnFailedInputs,
    tables: cacheTables(tables),
    ownBuilds: () => listCustomBuilds(view),
    ownLengths: (build) => getChromosomeLengthsPath(view, build, blobs),
    ...(account && !isAnonymousAccount(account)
      ? { user: { id: account.id, email: account.email, name: account.username } }
      : {}),
    dataset(id) {
      const record = view.get('dataset', id);
      const isGone = record?.purged && !pausesOnFailedInputs && !isIntermediate(record);
      return record === undefined || isGone ? undefined : describe(record);
    },
    origin(dataset) {
      const job = dataset.job === undefined ? undefined : view.get('job', dataset.job);
      return {
        historyName: view.get('history', dataset.history)?.name,
        tool: job?.tool,
        toolVersion: job?.toolVersion,
      };
    },
    collection(id) {
      const record = view.get('collection', id);
      return record && collectionOf(record);
    },
    element(id) {
      const found = findCollectionElementById(view, id);
      return found && elementAt(found.place, 0);
    },
    markIncomplete,
    choices(search) {
      const items = listChoiceQueries(search).flatMap((query) => {
        const { items, total } =
          deps.datasets?.list(view, historyId, query) ?? listHistoryItems(view, [historyId], query, NO_LIVE_JOB_STATES);
        if (total > items.length) markIncomplete?.('limit');
        return items;
      });
      return [...new Map(items.map((item) => [item.id, item])).values()].flatMap((item) =>
        item.kind === 'dataset' && !item.isClosed ? describe(item.record) : [],
      );
    },
    collections: () => listCollections(isOffered),
    hiddenCollections: () => listCollections(isHidden),
    lines: (id, extent = 'start') => readLines(id, extent),
    metadataLines: (id, name) => readLines(id, 'all', name),
  };
}

/**
 * Returns a parameter lookup that treats every dataset as unfinished. A validation error that disappears with this
 * lookup was caused by a dataset's content.
 */
export function withDatasetsTreatedAsUnfinished(context: ToolParameterDataLookup): ToolParameterDataLookup {
  const unfinished = (dataset: ToolInputDataset) => ({ ...dataset, content: undefined });
  return {
    ...context,
    lines: () => undefined,
    metadataLines: () => undefined,
    dataset(id) {
      const dataset = context.dataset(id);
      return dataset && unfinished(dataset);
    },
    collection(id) {
      const collection = context.collection(id);
      return (
        collection && {
          ...collection,
          elements: collection.elements.map((one) => ({ ...one, dataset: unfinished(one.dataset) })),
        }
      );
    },
  };
}

/** Caches table lookups, so that each table's files are checked once per request instead of once per job. */
function cacheTables(tables: ToolParameterDataLookupDeps['tables']): ToolParameterDataLookupDeps['tables'] {
  const cache = new Map<string, DataTable | undefined>();
  return {
    table(name) {
      if (!cache.has(name)) cache.set(name, tables.table(name));
      return cache.get(name);
    },
    file: (name, separator) => tables.file?.(name, separator),
  };
}

function once<T>(make: () => T): () => T {
  let cached: { value: T } | undefined;
  return () => {
    cached ??= { value: make() };
    return cached.value;
  };
}

function leavesOf(tree: readonly ToolInputCollectionElement[]): ToolInputCollection['elements'] {
  return tree.flatMap((element) =>
    'dataset' in element ? [{ identifier: element.identifier, dataset: element.dataset }] : leavesOf(element.elements),
  );
}

/** Reads the first lines of a blob. Returns undefined if it is not on this node or is not text. */
function firstLines(blobs: Pick<BlobStore, 'path'>, blob: string, bytesMax: number): DatasetLines | undefined {
  let file: number;
  try {
    file = openSync(blobs.path(blob), 'r');
  } catch (error) {
    // Tolerate a missing blob file: it is fetched again before the job that reads it starts.
    if (!isDomainError(error) && getErrnoCode(error) !== 'ENOENT') throw error;
    return undefined;
  }
  const buffer = Buffer.allocUnsafe(bytesMax + 1);
  let length = 0;
  try {
    for (let count = -1; count !== 0 && length < buffer.length; length += count) {
      count = readSync(file, buffer, length, buffer.length - length, length);
    }
  } finally {
    closeSync(file);
  }
  const bytes = buffer.subarray(0, length);
  if (bytes.includes(0) || detectCompression(bytes) !== undefined) return undefined;
  const lines = bytes.toString('utf8').split(/\r?\n/, LINES_MAX + 2);
  const isCut = length > bytesMax || lines.length > LINES_MAX + 1;
  // The last piece is either empty or an unterminated line. Drop it if the read limit may have truncated it.
  const last = lines.pop();
  if (last && !isCut) lines.push(last);
  return isCut ? Object.assign(lines, { isCut }) : lines;
}
