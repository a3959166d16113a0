/**
 * Index rows, with the fields by which history items are filtered and sorted. A row is small and does not reference the
 * dataset's record, so one can be cached for every item.
 */
import type { DatasetContentFile } from '../../../protocol/account/entries.js';
import { type CollectionRecord, getHistoryItemNumber } from '../../../protocol/account/records.js';
import type {
  ComputedCollectionState,
  ComputedDatasetState,
  ComputedHistoryItemState,
  DatasetState,
} from './item-info.js';

interface Row {
  id: string;
  history: string;
  hid: number;
  name: string;
  deleted: boolean;
  purged: boolean;
  visible: boolean;
  size: number;
  tags: readonly string[];
  createdAt: number;
  updatedAt: number;
}

export interface HistoryIndexDatasetRow extends Row {
  kind: 'dataset';
  state: DatasetState;
  extension: string;
  genomeBuild: string;
  annotation: string | null | undefined;
  tool: string | undefined;
  copiedFrom: string | undefined;
  original: string;
  /** The dataset's files; empty if the dataset is purged. */
  files: readonly DatasetContentFile[];
}

export interface HistoryIndexCollectionRow extends Row {
  kind: 'collection';
  collectionType: string;
  /**
   * Computes the collection's state. Lazy, because it visits all elements and totals and most filters do not need it.
   */
  facts(): ComputedCollectionState;
}

export type HistoryIndexRow = HistoryIndexDatasetRow | HistoryIndexCollectionRow;

const NONE: readonly never[] = [];

export function toHistoryIndexRow(item: ComputedHistoryItemState): HistoryIndexRow {
  return item.kind === 'dataset'
    ? toHistoryIndexDatasetRow(item)
    : toHistoryIndexCollectionRow(item.record, item.updatedAt, () => item);
}

export function toHistoryIndexDatasetRow(facts: ComputedDatasetState): HistoryIndexDatasetRow {
  const { record } = facts;
  return {
    kind: 'dataset',
    id: facts.id,
    history: record.history,
    hid: facts.hid,
    name: record.name,
    deleted: facts.deleted,
    purged: facts.purged,
    visible: facts.visible,
    size: facts.size,
    tags: record.tags ?? NONE,
    createdAt: record.createdAt,
    updatedAt: facts.updatedAt,
    state: facts.state,
    extension: facts.extension,
    genomeBuild: facts.genomeBuild,
    annotation: record.annotation,
    tool: facts.job?.tool,
    copiedFrom: record.copiedFrom,
    original: facts.sharedId ?? facts.id,
    files: facts.purged ? NONE : (facts.content?.files ?? NONE),
  };
}

/** Builds a collection's index row. The callback that computes its state is called lazily, at most once. */
export function toHistoryIndexCollectionRow(
  record: CollectionRecord,
  updatedAt: number,
  computeInfo: () => ComputedCollectionState,
): HistoryIndexCollectionRow {
  let facts: ComputedCollectionState | undefined;
  return {
    kind: 'collection',
    id: record.id,
    history: record.history,
    hid: getHistoryItemNumber(record),
    name: record.name,
    deleted: record.deleted ?? false,
    purged: false,
    visible: record.visible ?? true,
    size: 0,
    tags: record.tags ?? NONE,
    createdAt: record.createdAt,
    updatedAt,
    collectionType: record.collectionType,
    facts: () => {
      facts ??= computeInfo();
      return facts;
    },
  };
}
