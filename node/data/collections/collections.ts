/**
 * This folder implements dataset collections: lists, pairs and sample sheets, possibly nested. This file is the service
 * that reads, creates and changes them. A nested collection is a separate record with the hid of the outer one.
 */

import type { LogEntryPayload, SampleSheet } from '../../../protocol/account/entries.js';
import type { JsonObject } from '../../../protocol/account/entry.js';
import type { AccountView, CollectionRecord } from '../../../protocol/account/records.js';
import type { AccountLog } from '../../../protocol/log/account-log.js';
import { type Clock, sleep } from '../../../protocol/runtime/clock.js';
import { EventLoopYielder } from '../../../protocol/runtime/event-loop-yielder.js';
import { type BulkAccountLogWriter, getBulkAccountLogWriter } from '../bulk/changes.js';
import type { BulkChangeDraftLogEntry } from '../bulk/plan.js';
import { buildItemUpdateDrafts } from '../datasets/bulk.js';
import { getComputedCollectionState, preloadCollectionState } from '../datasets/collection-state.js';
import { splitLongFileLists } from '../datasets/content-files.js';
import { buildDatasetCopyDraft } from '../datasets/copies.js';
import type { HistoryItemDeletionListener } from '../datasets/deletion-listener.js';
import { datasetErrors } from '../datasets/errors.js';
import {
  type ComputedCollectionState,
  type ComputedDatasetState,
  getComputedDatasetState,
  type LiveJobStates,
} from '../datasets/item-info.js';
import { withConversionPurges } from '../histories/conversion-purge.js';
import type { IdSource } from '../histories/histories.js';
import { requireMutableHistory } from '../histories/mutable.js';
import { CopiedItemToJobLinker } from '../provenance/job-links.js';
import type { ReadPermissionCheck } from '../provenance/lineage.js';
import {
  buildNewCollectionDrafts,
  type CollectionElementTree,
  generateElementTreeDrafts,
} from './collection-drafts.js';
import { iterateOwnedDatasets, listDirectContainers, searchCollectionElement } from './lookup.js';
import {
  getElementsForCopy,
  type NewCollectionElement,
  type ResolvedCollectionElement,
  requirePopulated,
  resolveNewElements,
} from './new-collection.js';
import {
  COLLECTION_NESTING_MAX,
  type CollectionElementAtPosition,
  countMissingSheetRows,
  getPopulatedState,
  iterateCollectionElementRange,
  iterateNestedCollections,
  listPositionedCollectionElements,
} from './traversal.js';

export interface DatasetCollectionServiceDeps {
  log: Pick<AccountLog, 'append'>;
  changes?: BulkAccountLogWriter;
  ids: IdSource;
  clock: Clock;
  activity: LiveJobStates;
  unwanted: HistoryItemDeletionListener;
}

export interface DatasetCollectionCreateRequest {
  history: string;
  name: string;
  type: string;
  elements: readonly NewCollectionElement[];
  /** Whether to copy the datasets, as Galaxy does, so that deleting an original does not empty the collection. */
  copyElements: boolean;
  hideSource: boolean;
  /** The genome build of the copied datasets, if it differs from the originals'. */
  genomeBuild?: string | undefined;
  tags?: readonly string[];
  sheet?: SampleSheet | undefined;
}

/** The account from which a collection is copied, and the copying user's read permissions in it. */
export interface CollectionCopySourceAccount {
  view: AccountView;
  mayRead?: ReadPermissionCheck;
}

export interface CollectionElementInfo {
  identifier: string;
  index: number;
  /** Id of this element of this collection. It is derived, because elements are not separate records. */
  id: string;
  dataset?: ComputedDatasetState;
  collection?: ComputedCollectionState;
  /** Elements of the nested collection, if they were requested. */
  elements?: CollectionElementInfo[];
}

const POPULATED_WAIT_MS = 10_000;
const POPULATED_POLL_MS = 100;

export class DatasetCollectionService {
  constructor(private readonly deps: DatasetCollectionServiceDeps) {}

  /** Returns a copy of this service that writes to a substitute log, such as a data library's. */
  through(log: DatasetCollectionServiceDeps['log']): DatasetCollectionService {
    return new DatasetCollectionService({ ...this.deps, log, changes: undefined });
  }

  /**
   * Returns a collection with its computed state.
   * @throws `datasets/collection-not-found`, `datasets/not-in-history`
   */
  get(view: AccountView | undefined, id: string, history?: string): ComputedCollectionState {
    return getComputedCollectionState(view as AccountView, requireCollection(view, id, history), this.deps.activity);
  }

  /** Like `get`, but returns only the collection's record, without reading its elements. */
  record(view: AccountView | undefined, id: string, history?: string): CollectionRecord {
    return requireCollection(view, id, history);
  }

  /** Like `get`, but loads the records that the state depends on in batches that yield to the event loop. */
  async read(view: AccountView, id: string, history?: string): Promise<ComputedCollectionState> {
    const record = requireCollection(view, id, history);
    await new EventLoopYielder('reading a collection').run(preloadCollectionState(view, record, this.deps.activity));
    return this.get(view, id);
  }

  /**
   * Waits briefly until the elements of the collections are known. Scripts use a collection straight after uploading it,
   * and a copy made at that moment would stay empty.
   * @throws `datasets/collection-not-found`, and the errors of `requirePopulated`
   */
  async waitUntilPopulated(collections: readonly { view: AccountView; id: string }[]): Promise<void> {
    const { clock } = this.deps;
    const deadline = clock.monotonic() + POPULATED_WAIT_MS;
    for (const { view, id } of collections) {
      while (getPopulatedState(view, this.record(view, id)).is === 'new' && clock.monotonic() < deadline) {
        await sleep(clock, POPULATED_POLL_MS);
      }
      requirePopulated(view, this.record(view, id));
    }
  }

  /** Returns the collections that directly contain the dataset. */
  async holding(view: AccountView, dataset: string): Promise<ComputedCollectionState[]> {
    const found: ComputedCollectionState[] = [];
    for (const { id } of listDirectContainers(view, dataset)) found.push(await this.read(view, id));
    return found;
  }

  /**
   * Returns the collection `id`, which must be `outer` or nested in it at any depth.
   * @throws `datasets/collection-not-found`
   */
  within(view: AccountView | undefined, outer: string, id: string): ComputedCollectionState {
    const record = requireCollection(view, outer);
    for (const one of iterateNestedCollections(view as AccountView, record)) {
      if (one.id === id) return getComputedCollectionState(view as AccountView, one, this.deps.activity);
    }
    throw datasetErrors('collection-not-found', { id });
  }

  /** Returns a collection's elements, expanding `depth` levels of nested collections (all by default). */
  elements(
    view: AccountView,
    { record }: Pick<ComputedCollectionState, 'record'>,
    depth = COLLECTION_NESTING_MAX,
  ): CollectionElementInfo[] {
    return listPositionedCollectionElements(view, record).map((place) => this.describe(view, place, depth));
  }

  /** Iterates over the elements from index `from` to `to` (exclusive), without expanding nested collections. */
  eachElement(
    view: AccountView,
    { record }: Pick<ComputedCollectionState, 'record'>,
    from?: number,
    to?: number,
  ): Iterable<CollectionElementInfo> {
    const describe = (place: CollectionElementAtPosition) => this.describe(view, place, 0);
    return {
      *[Symbol.iterator]() {
        for (const place of iterateCollectionElementRange(view, record, from, to)) yield describe(place);
      },
    };
  }

  /**
   * Finds a collection element by id. `outer` is the id of its top-level collection.
   * @throws `datasets/element-not-found`
   */
  async element(view: AccountView, id: string): Promise<{ element: CollectionElementInfo; outer: string }> {
    const found = await new EventLoopYielder('finding collection elements').run(searchCollectionElement(view, id));
    if (found === undefined) throw datasetErrors('element-not-found', { id });
    return { element: this.describe(view, found.place, COLLECTION_NESTING_MAX), outer: found.outer.id };
  }

  private describe(
    view: AccountView,
    { id, index, identifier, dataset, collection }: CollectionElementAtPosition,
    depth: number,
  ): CollectionElementInfo {
    const { activity } = this.deps;
    const place = { id, index, identifier };
    if (dataset) return { ...place, dataset: getComputedDatasetState(view, dataset, activity) };
    if (collection === undefined) return place;
    const facts = getComputedCollectionState(view, collection, activity);
    return depth > 0
      ? { ...place, collection: facts, elements: this.elements(view, facts, depth - 1) }
      : { ...place, collection: facts };
  }

  /**
   * Creates a collection in a history.
   * @throws `datasets/not-found`, `datasets/purged`, `datasets/not-ready`, and the errors of `resolveNewElements`
   */
  create(account: string, request: DatasetCollectionCreateRequest): Promise<ComputedCollectionState> {
    return this.writeCollection(account, request.history, (now, id) => this.steps(now, id, request));
  }

  /**
   * Copies a collection. Its datasets are copied too if `copyElements` is set or the source is another account.
   * @throws `datasets/not-accessible`, and the errors of `create`
   */
  copy(
    account: string,
    source: string,
    options: {
      history: string;
      copyElements: boolean;
      genomeBuild?: string | undefined;
      from?: CollectionCopySourceAccount;
    },
  ): Promise<ComputedCollectionState> {
    return this.writeCollection(account, options.history, (now, id) => {
      const from = options.from ?? { view: now };
      const record = requireCollection(from.view, source);
      if (countMissingSheetRows(record) > 0) {
        throw datasetErrors('bad-collection', { reason: 'some rows of the original have not reached this node yet' });
      }
      const { name, collectionType: type, tags, sheet } = record;
      const elements = getElementsForCopy(from.view, source);
      return this.steps(
        now,
        id,
        {
          history: options.history,
          copyElements: options.copyElements || from.view.account !== account,
          name,
          type,
          elements,
          hideSource: false,
          genomeBuild: options.genomeBuild,
          sheet,
          ...(tags ? { tags } : {}),
        },
        { ...from, original: record },
      );
    });
  }

  private async writeCollection(
    account: string,
    history: string,
    steps: (now: AccountView, id: string) => Iterable<BulkChangeDraftLogEntry | undefined>,
  ): Promise<ComputedCollectionState> {
    const id = this.deps.ids.next();
    const view = await getBulkAccountLogWriter(this.deps).write(account, {
      name: 'creating a collection',
      makes: { kind: 'collection', id },
      numbersIn: history,
      steps: (now) => steps(now, id),
    });
    return this.read(view, id);
  }

  private *steps(
    now: AccountView,
    id: string,
    request: DatasetCollectionCreateRequest,
    { view: source, mayRead, original }: CollectionCopySourceAccount & { original?: CollectionRecord } = { view: now },
  ): Iterable<BulkChangeDraftLogEntry | undefined> {
    const { history, name, type } = request;
    const { ids, clock } = this.deps;
    const at = clock.now();
    let hid = now.nextHid(history);
    const sharesJob = source.account === now.account;
    const defaults = sharesJob ? undefined : now.get('history', history)?.newAccess;
    const derivation = { kind: 'collection-copy', user: now.account, defaults } as const;
    const links = new CopiedItemToJobLinker(source, { account: now.account, history, mayRead });
    function* member({
      dataset,
      tags,
    }: Extract<ResolvedCollectionElement, { dataset: string }>): Generator<
      BulkChangeDraftLogEntry | undefined,
      string
    > {
      const record = source.get('dataset', dataset);
      if (record === undefined) throw datasetErrors('not-found', { id: dataset });
      if (!sharesJob && !mayRead?.('dataset', dataset)) throw datasetErrors('not-accessible');
      if (record.purged) throw datasetErrors('purged', { name: record.name });
      yield request.hideSource ? { type: 'dataset.updated', payload: { id: dataset, visible: false } } : undefined;
      const tagged = tags && { tags: [...new Set([...(record.tags ?? []), ...tags])] };
      if (!request.copyElements) {
        if (tagged) yield { type: 'dataset.updated', payload: { id: dataset, ...tagged } };
        return dataset;
      }
      const copy = ids.next();
      const draft = buildDatasetCopyDraft(source, record, { id: copy, history, hid, at, sharesJob, derivation });
      if (draft === undefined) throw datasetErrors('not-ready', { name: record.name, state: 'new' });
      const { payload } = links.dataset(record, draft);
      if (request.genomeBuild !== undefined) payload.genomeBuild = request.genomeBuild;
      yield* splitLongFileLists([{ ...draft, payload: { ...payload, ...tagged, visible: false } }]);
      hid += 1;
      return copy;
    }
    function* levelOf(
      elements: readonly ResolvedCollectionElement[],
    ): Generator<BulkChangeDraftLogEntry | undefined, CollectionElementTree> {
      const level: CollectionElementTree = [];
      for (const element of elements) {
        const { identifier } = element;
        if ('elements' in element) level.push({ identifier, inner: yield* levelOf(element.elements) });
        else level.push({ identifier, kind: 'dataset', id: yield* member(element) });
      }
      return level;
    }
    const members = yield* levelOf(resolveNewElements(source, type, request.elements));
    const copied = original && links.collection(original, id, members);
    yield* buildNewCollectionDrafts({
      ...copied?.fields,
      id,
      history,
      hid,
      name,
      collectionType: type,
      elements: [],
      createdAt: at,
      ...(request.tags ? { tags: [...request.tags] } : {}),
      ...(request.sheet ? { sheet: request.sheet } : {}),
    });
    yield* generateElementTreeDrafts(id, copied?.level ?? members, {
      history,
      hid,
      createdAt: at,
      collectionType: type,
    });
    yield* links.jobDrafts(now);
  }

  async update(
    account: string,
    id: string,
    change: Omit<LogEntryPayload<'collection.updated'>, 'id'>,
  ): Promise<ComputedCollectionState> {
    const { view } = await this.deps.log.append(account, (now) => {
      const record = requireCollection(now, id);
      requireMutableHistory(now, record.history);
      const fields: JsonObject = {};
      for (const [field, value] of Object.entries(change)) if (value !== undefined) fields[field] = value;
      return buildItemUpdateDrafts(record, fields);
    });
    if (change.deleted) this.deps.unwanted.deleted(account, [{ kind: 'collection', id, keepsElements: true }]);
    return this.read(view, id);
  }

  /**
   * Marks a collection as deleted. `recursive` also deletes its datasets; `purge` purges them. If `stopsJob` is false,
   * the jobs that produce it are not cancelled. `keepsElements` spares only those that still have a hidden output.
   */
  async delete(
    account: string,
    id: string,
    options: { recursive: boolean; purge: boolean; stopsJob?: boolean; keepsElements?: boolean },
  ): Promise<ComputedCollectionState> {
    const view = await getBulkAccountLogWriter(this.deps).write(
      account,
      withConversionPurges({
        name: 'deleting a collection',
        *steps(now): Iterable<BulkChangeDraftLogEntry> {
          const record = requireCollection(now, id);
          requireMutableHistory(now, record.history);
          yield* buildItemUpdateDrafts(record, { deleted: true });
          if (!options.recursive && !options.purge) return;
          for (const dataset of iterateOwnedDatasets(now, record)) {
            yield* buildItemUpdateDrafts(dataset, { deleted: true });
            if (options.purge) yield { type: 'dataset.purged', payload: { id: dataset.id } };
          }
        },
      }),
    );
    const { stopsJob = true, keepsElements } = options;
    if (stopsJob) this.deps.unwanted.deleted(account, [{ kind: 'collection', id, keepsElements }]);
    return this.read(view, id);
  }
}

/**
 * Returns a collection's record, optionally checking that it is in `history`.
 * @throws `datasets/collection-not-found`, `datasets/not-in-history`
 */
function requireCollection(view: AccountView | undefined, id: string, history?: string): CollectionRecord {
  const record = view?.get('collection', id);
  if (record === undefined) throw datasetErrors('collection-not-found', { id });
  if (history !== undefined && record.history !== history) throw datasetErrors('not-in-history', { id });
  return record;
}
