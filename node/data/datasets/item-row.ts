import type { DatasetTraits, HistoryItemSummariesByKind } from '../../../protocol/account/item-summary.js';
import { type CollectionRecord, getHistoryItemNumber } from '../../../protocol/account/records.js';
import { type BlobSuffixAndSize, toBlobSuffixesAndSizes } from '../../../protocol/log/blob-size-total.js';
import {
  type ComputedCollectionState,
  type ComputedDatasetState,
  type ComputedHistoryItemState,
  type DatasetState,
  getShownState,
  getSummarisedDatasetState,
  type LiveJobStates,
  resolveDatasetExtension,
} from './item-info.js';
import { getShownTraits, type LostSuffixes } from './lost-content.js';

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
  annotation?: string | null | undefined;
  tool: string | undefined;
  copiedFrom: string | undefined;
  original: string;
  hasFiles: boolean;
  /** The blobs that count towards the history's size. A purged dataset has none. */
  blobs: readonly BlobSuffixAndSize[] | undefined;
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
  const files = facts.purged ? NONE : (facts.content?.files ?? NONE);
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
    state: getShownState(facts),
    extension: facts.extension,
    genomeBuild: facts.genomeBuild,
    annotation: record.annotation,
    tool: facts.job?.tool,
    copiedFrom: record.isWithheld ? undefined : record.copiedFrom,
    original: facts.sharedId,
    hasFiles: files.length > 0,
    blobs: toBlobSuffixesAndSizes(files),
  };
}

/** The row of a dataset that has a summary. Fields are read on access, because the index parses them on demand. */
export class SummarisedDatasetRow implements HistoryIndexDatasetRow {
  readonly hid: number;
  private readonly traits: DatasetTraits;

  constructor(
    private readonly summary: HistoryItemSummariesByKind['dataset'],
    lost?: LostSuffixes,
  ) {
    this.hid = summary.hid;
    this.traits = getShownTraits(summary, lost);
  }

  get kind() {
    return 'dataset' as const;
  }
  get id() {
    return this.summary.id;
  }
  get history() {
    return this.summary.history;
  }
  get name() {
    return this.summary.name;
  }
  get size() {
    return this.summary.size ?? 0;
  }
  get tags() {
    return this.summary.tags ?? NONE;
  }
  get createdAt() {
    return this.summary.createdAt;
  }
  get updatedAt() {
    return this.summary.applied;
  }
  get copiedFrom() {
    return this.summary.copiedFrom;
  }
  get original() {
    return this.summary.firstOriginal ?? this.copiedFrom ?? this.id;
  }
  get blobs() {
    return this.summary.files;
  }
  get deleted() {
    return this.traits.deleted;
  }
  get purged() {
    return this.traits.purged;
  }
  get visible() {
    return this.traits.visible;
  }
  get state() {
    return getSummarisedDatasetState(this.traits);
  }
  get extension() {
    return resolveDatasetExtension(this.traits.extension, this.traits.content);
  }
  get genomeBuild() {
    return this.traits.genomeBuild ?? '?';
  }
  get tool() {
    return this.traits.job?.tool;
  }
  get hasFiles() {
    return this.traits.content?.hasFiles ?? false;
  }
}

/** Builds a collection's index row. Its state is computed on first use, and again after the lost files have changed. */
export function toHistoryIndexCollectionRow(
  record: Pick<
    CollectionRecord,
    'id' | 'history' | 'hid' | 'settledHid' | 'name' | 'deleted' | 'visible' | 'createdAt' | 'collectionType'
  > & { tags?: readonly string[] | undefined },
  updatedAt: number,
  computeInfo: () => ComputedCollectionState,
  activity?: Pick<LiveJobStates, 'lostSuffixes'>,
): HistoryIndexCollectionRow {
  let facts: ComputedCollectionState | undefined;
  let lostBefore: LostSuffixes;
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
      const lost = activity?.lostSuffixes?.();
      if (facts === undefined || lost !== lostBefore) facts = computeInfo();
      lostBefore = lost;
      return facts;
    },
  };
}
