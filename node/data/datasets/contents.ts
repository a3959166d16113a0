/** Filtering and ordering of history contents and of the list of all datasets. */
import type { AccountView, HistoryRecord } from '../../../protocol/account/records.js';
import {
  applyOffsetAndLimit,
  compileFilters,
  compileOrder,
  hasFilterAgainstPurged,
  type ListFilterAndSortFields,
} from '../histories/query.js';
import { type ComputedHistoryItemState, DATASET_STATES } from './item-info.js';
import { type HistoryIndexDatasetRow, type HistoryIndexRow, toHistoryIndexRow } from './item-row.js';

/**
 * Margin subtracted from the time of a page's poll if this node does not know what the page has seen, as after a move of
 * the account. It covers a wrong clock in the browser, and changes that the former node had not received.
 */
export const UPDATE_TIME_FILTER_MARGIN_MS = 60_000;

export interface HistoryContentsQuery {
  q?: readonly string[];
  qv?: readonly string[];
  order?: string;
  limit?: number;
  offset?: number;
  /** Item ids to include. This and the following fields are Galaxy's legacy filters. */
  ids?: readonly string[];
  types?: readonly ('dataset' | 'dataset_collection')[];
  deleted?: boolean;
  visible?: boolean;
}

export interface HistoryContentsPage {
  items: ComputedHistoryItemState[];
  /** Number of matching items, before limit and offset are applied. */
  total: number;
  /** Total size of all matching items, in bytes. */
  size: number;
}

export interface HistoryIndexRowPage extends Omit<HistoryContentsPage, 'items'> {
  rows: HistoryIndexRow[];
}

/** A compiled contents query, with hints that allow whole blocks of rows to be matched or skipped. */
export interface CompiledHistoryContentsQuery {
  fits(row: HistoryIndexRow): boolean;
  /** The query's range filters: lower or upper limits on the hid or the update time. */
  bounds: { of: 'hid' | 'updatedAt'; holds(row: HistoryIndexRow): boolean }[];
  /**
   * All non-range filters combined. Only set if they depend solely on a row's kind and deleted/purged/visible flags.
   */
  fitsMarks: ((row: HistoryIndexRow) => boolean) | undefined;
  order(a: HistoryIndexRow, b: HistoryIndexRow): number;
  /** The sort direction, if the primary sort key is the hid. */
  byHid: 'asc' | 'dsc' | undefined;
  offset: number | undefined;
  limit: number | undefined;
}

export function getHistoryContentType(item: Pick<ComputedHistoryItemState, 'kind'>): 'dataset' | 'dataset_collection' {
  return item.kind === 'dataset' ? 'dataset' : 'dataset_collection';
}

export function formatHistoryItemTypeAndId(item: Pick<ComputedHistoryItemState, 'kind' | 'id'>): string {
  return `${getHistoryContentType(item)}-${item.id}`;
}

const ofDataset =
  (of: (row: HistoryIndexDatasetRow) => string | null | undefined, otherwise = '') =>
  (row: HistoryIndexRow) =>
    row.kind === 'dataset' ? of(row) : otherwise;

const FIELDS: ListFilterAndSortFields<HistoryIndexRow> = {
  id: { kind: 'text', of: (row) => row.id },
  dataset_id: { kind: 'text', of: (row) => (row.kind === 'dataset' ? row.original : row.id) },
  history_id: { kind: 'text', of: (row) => row.history, order: 'asc' },
  hid: { kind: 'number', of: (row) => row.hid, order: 'dsc' },
  name: { kind: 'text', of: (row) => row.name, order: 'asc' },
  history_content_type: {
    kind: 'text',
    of: getHistoryContentType,
    values: ['dataset', 'dataset_collection'],
    order: 'asc',
  },
  type: { kind: 'text', of: getHistoryContentType },
  type_id: { kind: 'text', of: formatHistoryItemTypeAndId },
  collection_type: { kind: 'text', of: (row) => (row.kind === 'collection' ? row.collectionType : '') },
  state: {
    kind: 'text',
    of: (row) => (row.kind === 'dataset' ? row : row.facts()).state,
    values: DATASET_STATES,
    order: 'asc',
  },
  extension: {
    kind: 'text',
    of: (row) => (row.kind === 'dataset' ? row.extension : row.facts().extensions.join(',')),
    each: (row) => (row.kind === 'dataset' ? [row.extension] : row.facts().extensions),
    order: 'asc',
  },
  genome_build: { kind: 'text', of: ofDataset((row) => row.genomeBuild, '?') },
  dbkey: { kind: 'text', of: ofDataset((row) => row.genomeBuild, '?') },
  annotation: { kind: 'text', of: ofDataset((row) => row.annotation) },
  tag: { kind: 'texts', of: (row) => row.tags },
  tool_id: { kind: 'text', of: (row) => (row.kind === 'dataset' ? row.tool : row.facts().job?.tool) },
  // A node has one store, and one quota source without a label.
  object_store_id: { kind: 'text', of: ofDataset((row) => (row.hasFiles ? 'blobs' : '')) },
  quota_source_label: { kind: 'text', of: ofDataset(() => '__null__') },
  copied_from: { kind: 'text', of: ofDataset((row) => row.copiedFrom) },
  deleted: { kind: 'flag', of: (row) => row.deleted },
  purged: { kind: 'flag', of: (row) => row.purged },
  visible: { kind: 'flag', of: (row) => row.visible },
  size: { kind: 'number', of: (row) => row.size, order: 'dsc' },
  create_time: { kind: 'time', of: (row) => row.createdAt, order: 'dsc' },
  update_time: { kind: 'time', of: (row) => row.updatedAt, order: 'dsc' },
};

const RANGE_FILTER = /^(hid|update_time)-(ge|gt|le|lt)$/;
const FLAG_FILTER = /^(deleted|purged|visible|type|history_content_type)(-|$)/;
const RELATED = /^related(-eq)?$/;

/**
 * Compiles a contents query into filter and comparison functions.
 * @throws `histories/bad-filter`, `histories/bad-order`
 */
export function compileHistoryContentsQuery(
  query: HistoryContentsQuery,
  fields = FIELDS,
): CompiledHistoryContentsQuery {
  const { q = [], qv = [], types, deleted, visible, offset, limit, order: keys = 'hid-asc' } = query;
  const fitsFilters = compileFilters(fields, q, qv);
  const filters = q.map((name, index) => ({ name, holds: compileFilters(fields, [name], qv.slice(index, index + 1)) }));
  const others = filters.filter(({ name }) => !RANGE_FILTER.test(name));
  const ids = query.ids ? new Set(query.ids) : undefined;
  const matchesLegacy = (row: HistoryIndexRow) =>
    (types === undefined || types.includes(getHistoryContentType(row))) &&
    (deleted === undefined || row.deleted === deleted) &&
    (visible === undefined || row.visible === visible);
  const usesOnlyFlags = ids === undefined && others.every(({ name }) => FLAG_FILTER.test(name));
  const order = compileOrder(FIELDS, keys);
  const byHid = /^hid(-asc|-dsc|-desc)?(,|$)/.exec(keys);
  return {
    fits: (row) => (ids === undefined || ids.has(row.id)) && matchesLegacy(row) && fitsFilters(row),
    bounds: filters
      .filter(({ name }) => RANGE_FILTER.test(name))
      .map(({ name, holds }) => ({ of: name.startsWith('hid') ? 'hid' : 'updatedAt', holds })),
    fitsMarks: usesOnlyFlags ? (row) => matchesLegacy(row) && others.every(({ holds }) => holds(row)) : undefined,
    // Break ties by id (ids increase with time), so that pages never overlap.
    order: (a, b) => order(a, b) || (a.id < b.id ? -1 : 1),
    byHid: byHid === null ? undefined : byHid[1] === '-asc' ? 'asc' : 'dsc',
    offset,
    limit,
  };
}

/** Lists the histories that a query across the account must search. Most need none whose items are all purged. */
export function listSearchedHistories(view: AccountView, query: HistoryContentsQuery): HistoryRecord[] {
  const { q = [], qv = [], deleted } = query;
  // A purged item can be the one that a `related` filter starts from.
  const omitsPurged = (deleted === false || hasFilterAgainstPurged(q, qv)) && getRelatedHidFilter(query) === undefined;
  const ids = omitsPurged ? view.historiesWithUnpurgedItems?.() : undefined;
  return ids?.flatMap((id) => view.get('history', id) ?? []) ?? [...view.list('history')];
}

/** Sorts the matching rows and returns the requested page, with totals. */
export function paginateRows(
  matching: HistoryIndexRow[],
  { order, offset, limit }: CompiledHistoryContentsQuery,
): HistoryIndexRowPage {
  const size = matching.reduce((sum, row) => sum + row.size, 0);
  return { rows: applyOffsetAndLimit(matching.sort(order), offset, limit), total: matching.length, size };
}

export function selectHistoryItems(
  items: readonly ComputedHistoryItemState[],
  query: HistoryContentsQuery,
  view?: AccountView,
): HistoryContentsPage {
  const hid = view && getRelatedHidFilter(query);
  const fields =
    hid === undefined
      ? FIELDS
      : createRelatedItemQueryFields(hid, new Set([...iterateRelatedItemIds(items, hid)].flat()));
  const wanted = compileHistoryContentsQuery(query, fields);
  const byRow = new Map(items.map((item) => [toHistoryIndexRow(item), item]));
  const { rows, total, size } = paginateRows([...byRow.keys()].filter(wanted.fits), wanted);
  return { items: rows.map((row) => byRow.get(row) as ComputedHistoryItemState), total, size };
}

/** Returns the value of the `related-eq=HID` filter, which selects an item's inputs and the items derived from it. */
export function getRelatedHidFilter({ q = [], qv = [] }: HistoryContentsQuery): string | undefined {
  const wanted = q.findIndex((name) => RELATED.test(name));
  return wanted < 0 ? undefined : (qv[wanted] ?? '');
}

export function createRelatedItemQueryFields(
  hid: string,
  related: ReadonlySet<string>,
): ListFilterAndSortFields<HistoryIndexRow> {
  return { ...FIELDS, related: { kind: 'number', of: (row) => (related.has(row.id) ? Number(hid) : Number.NaN) } };
}

/**
 * Yields the ids related to the item `hid` (its inputs and outputs), one array per item so that the caller can pause.
 */
export function* iterateRelatedItemIds(items: readonly ComputedHistoryItemState[], hid: string): Iterable<string[]> {
  const number = Number(hid);
  const roots = new Set(items.filter((item) => item.hid === number).map((item) => item.id));
  for (const item of items) {
    const given = item.kind === 'dataset' || !item.record.implicit ? Object.values(item.job?.inputs ?? {}) : [];
    const inputs = given.flatMap((list) => list.map(({ id }) => id));
    if (roots.has(item.id)) yield [item.id, ...inputs];
    else yield inputs.some((id) => roots.has(id)) ? [item.id] : [];
  }
}
