/**
 * This folder implements datasets: their state, content, listing and changes. This file is the service that the API
 * calls. Every change is an entry in the user's account log. dataset-reader.ts reads the content.
 */

import { getPrimaryFile, type LogEntryPayload, type RecomputedMetadata } from '../../../protocol/account/entries.js';
import type { JsonObject, JsonValue } from '../../../protocol/account/entry.js';
import { type AccountView, type DatasetRecord, getDatasetContent } from '../../../protocol/account/records.js';
import type { AccountLog } from '../../../protocol/log/account-log.js';
import type { Clock } from '../../../protocol/runtime/clock.js';
import { describeError } from '../../../protocol/runtime/errors.js';
import { EventLoopYielder } from '../../../protocol/runtime/event-loop-yielder.js';
import type { Datatypes } from '../../formats/datatypes/datatypes.js';
import { type BulkAccountLogWriter, getBulkAccountLogWriter } from '../bulk/changes.js';
import { BULK_CHANGE_HISTORY_ITEMS_MAX } from '../bulk/plan.js';
import type { ProgressReporter } from '../bulk/progress.js';
import { iterateCollectionDatasets } from '../collections/traversal.js';
import { withConversionPurges } from '../histories/conversion-purge.js';
import type { IdSource } from '../histories/histories.js';
import { requireMutableHistory } from '../histories/mutable.js';
import { getViewAsDatasetOwner } from '../libraries/library-view.js';
import { CopiedItemToJobLinker } from '../provenance/job-links.js';
import type { ReadPermissionCheck } from '../provenance/lineage.js';
import {
  BULK_ACTIONS,
  buildDatasetDeletionDrafts,
  buildItemUpdateDrafts,
  generateHistoryBulkEditSteps,
  type HistoryItemBulkOperation,
  type HistoryItemBulkOperationResult,
  type HistoryItemRef,
} from './bulk.js';
import { getHistoryItems } from './collection-state.js';
import { splitLongFileLists } from './content-files.js';
import { type HistoryContentsPage, type HistoryContentsQuery, listSearchedHistories } from './contents.js';
import { buildDatasetCopyDraft } from './copies.js';
import {
  type DatasetFileToArchive,
  type DatasetOpenOptions,
  DatasetReader,
  type DatasetReaderDeps,
  type OpenedDatasetContent,
} from './dataset-reader.js';
import type { HistoryItemDeletionListener } from './deletion-listener.js';
import { datasetErrors } from './errors.js';
import { findDatasetsInUse } from './in-use.js';
import { buildRecomputedMetadataFields, findCompressionMismatch, inspectDatasetFile } from './inspection.js';
import {
  type ComputedDatasetState,
  type ComputedHistoryItemState,
  getComputedDatasetState,
  type LiveJobStates,
} from './item-info.js';
import { listHistoryItems } from './listing.js';
import { type LazyHistoryContentsPage, listHistoryItemsLazily, loadAllHistoryItems } from './long-lists.js';
import type { MetadataRefresher } from './metadata-refresher.js';
import { DatasetPeeks } from './peeks.js';

export interface DatasetsDeps extends DatasetReaderDeps {
  log: Pick<AccountLog, 'append' | 'view'>;
  changes?: BulkAccountLogWriter;
  ids: IdSource;
  clock: Clock;
  activity: LiveJobStates;
  unwanted: HistoryItemDeletionListener;
  datatypes: Pick<Datatypes, 'get' | 'inspect' | 'sniff'>;
  refresher:
    | Pick<MetadataRefresher, 'indexAfterEdit' | 'ensureIndex' | 'refreshSelected' | 'hasUnfitIndex'>
    | undefined;
  /** Without it, peeks are computed only from this node's files. */
  peeks: DatasetPeeks | undefined;
}

export type DatasetChange = Omit<LogEntryPayload<'dataset.updated'>, 'id' | 'inspected'>;

/** Time budget for inspecting content in a bulk datatype change. Remaining datasets keep their previous metadata. */
const BULK_INSPECT_MS = { base: 20_000, perDataset: 20 };

export class Datasets {
  readonly peeks: DatasetPeeks;
  private readonly reader: DatasetReader;

  constructor(private readonly deps: DatasetsDeps) {
    this.peeks = deps.peeks ?? new DatasetPeeks({ ...deps, links: deps.links, findRemote: () => undefined });
    this.reader = new DatasetReader(deps, this);
  }

  /** Returns a copy of this service that writes to a substitute log, such as a data library's. */
  through(log: DatasetsDeps['log']): Datasets {
    return new Datasets({ ...this.deps, log, changes: undefined, refresher: undefined });
  }

  facts(view: AccountView, record: DatasetRecord): ComputedDatasetState {
    return getComputedDatasetState(view, record, this.deps.activity);
  }

  /**
   * Returns a dataset with its computed state.
   * @throws `datasets/not-found`, `datasets/not-in-history`
   */
  get(view: AccountView | undefined, id: string, history?: string): ComputedDatasetState {
    const record = view?.get('dataset', id);
    if (view === undefined || record === undefined) throw datasetErrors('not-found', { id });
    if (history !== undefined && record.history !== history) throw datasetErrors('not-in-history', { id });
    return this.facts(view, record);
  }

  /**
   * Checks that the account view contains the dataset, and returns the view.
   * @throws `datasets/not-found`
   */
  held(view: AccountView | undefined, id: string): AccountView {
    if (view?.get('dataset', id) === undefined) throw datasetErrors('not-found', { id });
    return view;
  }

  find(view: AccountView, id: string): ComputedDatasetState | undefined {
    const record = view.get('dataset', id);
    return record === undefined ? undefined : this.facts(view, record);
  }

  items(view: AccountView, history: string): ComputedHistoryItemState[] {
    return getHistoryItems(view, history, this.deps.activity);
  }

  list(view: AccountView, history: string, query: HistoryContentsQuery): HistoryContentsPage {
    return listHistoryItems(view, [history], query, this.deps.activity);
  }

  /** Returns all items of a history, loading them in batches that yield to the event loop. */
  allItems(view: AccountView, history: string): Promise<ComputedHistoryItemState[]> {
    return loadAllHistoryItems(view, [history], this.deps.activity);
  }

  /** Returns a lazily loaded page of items, of any length. Searches all histories if `history` is undefined. */
  longPage(
    view: AccountView,
    history: string | undefined,
    query: HistoryContentsQuery,
  ): Promise<LazyHistoryContentsPage> {
    const histories = history === undefined ? listSearchedHistories(view, query).map(({ id }) => id) : [history];
    return listHistoryItemsLazily(view, histories, query, this.deps.activity);
  }

  /** Lists the matching datasets and collections across all of the account's histories. */
  listAll(view: AccountView, query: HistoryContentsQuery): HistoryContentsPage {
    const histories = listSearchedHistories(view, query).map(({ id }) => id);
    return listHistoryItems(view, histories, query, this.deps.activity);
  }

  async update(account: string, id: string, change: DatasetChange): Promise<ComputedDatasetState> {
    if (change.extension === undefined) return this.write(account, id, change, undefined);
    this.requireKnownDatatype(change.extension);
    const facts = this.get(await this.deps.log.view(account), id);
    const file = await this.reader.fetchIfQuick(account, facts);
    const inspected = file && (await inspectDatasetFile(this.deps, file, change.extension));
    const wrong = await findCompressionMismatch(this.deps, facts.record.name, facts.content, file, change.extension);
    if (wrong) throw wrong;
    return this.write(account, id, { ...change, extension: inspected?.extension ?? change.extension }, inspected);
  }

  /**
   * Detects the dataset's datatype from its content, and saves it.
   * @throws `datasets/not-ready`, `datasets/no-content`, `datasets/is-purged`, `datasets/elsewhere`
   */
  async detectDatatype(account: string, id: string): Promise<ComputedDatasetState> {
    const { file } = await this.reader.getWithLocalContent(account, id);
    const extension = await this.deps.datatypes.sniff(file.path);
    return this.write(account, id, { extension }, await inspectDatasetFile(this.deps, file, extension));
  }

  /**
   * Detects the dataset's metadata from its content, discarding manual edits.
   * @throws The same errors as `detectDatatype`
   */
  async detectMetadata(account: string, id: string, { validates = false } = {}): Promise<ComputedDatasetState> {
    const { file, facts } = await this.reader.getWithLocalContent(account, id);
    return this.write(account, id, {}, await inspectDatasetFile(this.deps, file, facts.extension, validates));
  }

  /** Builds a dataset's index if it has none, and waits for that briefly. Returns false if the work goes on. */
  async ensureIndex(view: AccountView, id: string): Promise<boolean> {
    return (await this.deps.refresher?.ensureIndex(view, id)) ?? true;
  }

  /** @throws `datasets/unfit-index` if the stored index would make a viewer or program miss records */
  async assertIndexFit(view: AccountView, id: string): Promise<void> {
    if (await this.deps.refresher?.hasUnfitIndex(view, id))
      throw datasetErrors('unfit-index', { name: this.get(view, id).record.name });
  }

  /** Updates outdated metadata of the data that a tool's state or form selects. Returns whether there was any. */
  async refreshMetadata(view: AccountView, selection: JsonValue): Promise<boolean> {
    return (await this.deps.refresher?.refreshSelected(view, selection)) ?? false;
  }

  /**
   * Fetches a blob that belongs to no dataset, such as a long job log or a custom build's chromosome lengths.
   * @throws `datasets/elsewhere`
   */
  async bring(account: string, blob: string, name: string, signal: AbortSignal): Promise<void> {
    await this.reader.bring(account, blob, name, signal);
  }

  private async write(
    account: string,
    id: string,
    change: DatasetChange,
    inspected: RecomputedMetadata | undefined,
  ): Promise<ComputedDatasetState> {
    const { view } = await this.deps.log.append(account, (now) => {
      const record = requireMutableDataset(now, id);
      if (record.purged && (change.deleted === false || change.visible !== undefined)) {
        throw datasetErrors('is-purged', { name: record.name });
      }
      const isRetyped = change.extension !== undefined && change.extension !== this.facts(now, record).extension;
      if (isRetyped && findDatasetsInUse(now).has(id)) throw datasetErrors('in-use', { name: record.name });
      const fields: JsonObject = {};
      for (const [field, value] of Object.entries({ ...buildRecomputedMetadataFields(record, inspected), ...change })) {
        if (value !== undefined) fields[field] = value as JsonObject;
      }
      return buildItemUpdateDrafts(record, fields);
    });
    if (change.deleted) this.deps.unwanted.deleted(account, [{ kind: 'dataset', id }]);
    if (inspected || change.metadata) await this.deps.refresher?.indexAfterEdit(view, [id]);
    return this.get(view, id);
  }

  /** Deletes or purges a dataset. If `stopsJob` is false, the job that produces the dataset is not cancelled. */
  async delete(
    account: string,
    id: string,
    options: { purge: boolean; stopsJob?: boolean | undefined },
  ): Promise<ComputedDatasetState> {
    const view = await getBulkAccountLogWriter(this.deps).write(
      account,
      withConversionPurges({
        name: 'deleting a dataset',
        steps: (now) => buildDatasetDeletionDrafts(requireMutableDataset(now, id), options.purge),
      }),
    );
    if (options.stopsJob ?? true) this.deps.unwanted.deleted(account, [{ kind: 'dataset', id }]);
    return this.get(view, id);
  }

  /** Deletes datasets from any of the account's histories. Each succeeds or fails independently. */
  async deleteAll(
    account: string,
    ids: readonly string[],
    options: { purge: boolean },
  ): Promise<HistoryItemBulkOperationResult> {
    if (ids.length > BULK_CHANGE_HISTORY_ITEMS_MAX)
      throw datasetErrors('bulk-too-large', { max: BULK_CHANGE_HISTORY_ITEMS_MAX });
    const errors: HistoryItemBulkOperationResult['errors'] = [];
    await getBulkAccountLogWriter(this.deps).write(
      account,
      withConversionPurges({
        name: 'deleting datasets',
        subject: { action: options.purge ? 'Purging datasets of' : 'Deleting datasets of', histories: [] },
        *steps(now) {
          for (const id of ids) {
            yield;
            const record = now.get('dataset', id);
            const history = record && now.get('history', record.history);
            const message = record
              ? 'The history of this dataset is archived or purged, and cannot be changed.'
              : 'There is no such dataset.';
            if (record && !history?.purged && !history?.archived)
              yield* buildDatasetDeletionDrafts(record, options.purge);
            else errors.push({ item: { kind: 'dataset', id }, message });
          }
        },
      }),
    );
    this.deps.unwanted.deleted(
      account,
      ids.map((id) => ({ kind: 'dataset', id })),
    );
    return { successes: ids.length - errors.length, errors };
  }

  /**
   * Restores a deleted dataset.
   * @throws `datasets/is-purged`
   */
  undelete(account: string, id: string): Promise<ComputedDatasetState> {
    return this.update(account, id, { deleted: false });
  }

  /**
   * Copies a dataset from the account view `source` into one of the account's histories. See `HistoryItemCopyTarget`
   * for `mayRead`.
   */
  async copy(
    account: string,
    source: AccountView,
    id: string,
    history: string,
    mayRead?: ReadPermissionCheck,
  ): Promise<ComputedDatasetState> {
    const holder = getViewAsDatasetOwner(source, id);
    const original = requireDataset(source, id);
    if (original.purged) throw datasetErrors('purged', { name: original.name });
    const copy = this.deps.ids.next();
    const { view } = await this.deps.log.append(account, (now) => {
      const draft = buildDatasetCopyDraft(source, original, {
        id: copy,
        history,
        hid: now.nextHid(history),
        at: this.deps.clock.now(),
        sharesJob: holder.account === account,
        derivation: { kind: 'dataset-copy', user: account, defaults: now.get('history', history)?.newAccess },
      });
      if (draft === undefined) {
        throw datasetErrors('not-ready', { name: original.name, state: this.facts(source, original).state });
      }
      const links = new CopiedItemToJobLinker(holder, { account, history, mayRead });
      return [...splitLongFileLists([links.dataset(original, draft)]), ...links.jobDrafts(now)];
    });
    return this.get(view, copy);
  }

  /**
   * Applies an operation to many items. Each succeeds or fails independently, and the node resumes the operation after
   * a crash (decision 051).
   */
  async bulk(
    account: string,
    history: string,
    items: readonly HistoryItemRef[],
    action: HistoryItemBulkOperation,
  ): Promise<HistoryItemBulkOperationResult> {
    if (items.length > BULK_CHANGE_HISTORY_ITEMS_MAX)
      throw datasetErrors('bulk-too-large', { max: BULK_CHANGE_HISTORY_ITEMS_MAX });
    const inspected = new Map<string, RecomputedMetadata | string>();
    if (action.operation === 'change_datatype') this.requireKnownDatatype(action.datatype);
    const errors: HistoryItemBulkOperationResult['errors'] = [];
    await getBulkAccountLogWriter(this.deps).write(
      account,
      withConversionPurges({
        name: 'changing many items',
        subject: { action: BULK_ACTIONS[action.operation], histories: [history] },
        ...(action.operation === 'change_datatype' && {
          prepare: (report) => this.inspectAll(account, items, action.datatype, inspected, report),
        }),
        steps: (now) => {
          requireMutableHistory(now, history);
          return generateHistoryBulkEditSteps(now, { history, items, action }, inspected, errors);
        },
      }),
    );
    const deletes =
      action.operation === 'update' ? action.change.deleted : ['delete', 'purge'].includes(action.operation);
    if (deletes) {
      // An update changes only the collection, so its hidden datasets are still wanted.
      const keepsElements = action.operation === 'update';
      const deleted = items.map((item) => (item.kind === 'collection' ? { ...item, keepsElements } : item));
      this.deps.unwanted.deleted(account, deleted);
    }
    if (inspected.size > 0)
      await this.deps.refresher?.indexAfterEdit(await this.deps.log.view(account), inspected.keys());
    return { successes: items.length - errors.length, errors };
  }

  /** Opens a dataset's content or one of its extra files; see `DatasetReader.open`. */
  open(view: AccountView, id: string, options?: DatasetOpenOptions): Promise<OpenedDatasetContent> {
    return this.reader.open(view, id, options);
  }

  findGoneIntermediates(datasets: readonly ComputedDatasetState[]): Promise<Set<string>> {
    return this.reader.findGoneIntermediates(datasets);
  }

  /** Prefetches archive members that will be read in order. */
  fetchAhead(members: readonly DatasetFileToArchive[], signal: AbortSignal): (index: number) => void {
    return this.reader.fetchAhead(members, signal);
  }

  /** Returns the start of a dataset's content as text, truncated at a line break if possible. */
  text(view: AccountView, id: string, bytesMax: number): Promise<{ text: string; truncated: boolean }> {
    return this.reader.text(view, id, bytesMax);
  }

  /**
   * Inspects the datasets with local content, one at a time, until the time budget runs out. Stores each result, or a
   * message explaining why the datatype cannot be changed, in the map.
   */
  private async inspectAll(
    account: string,
    items: readonly HistoryItemRef[],
    extension: string,
    inspected: Map<string, RecomputedMetadata | string>,
    report: ProgressReporter,
  ): Promise<void> {
    const view = await this.deps.log.view(account);
    const slices = new EventLoopYielder('inspecting datasets');
    const ids = new Set<string>();
    await slices.each(datasetsAmong(view, items), ({ id, purged }) => purged || ids.add(id));
    const until = this.deps.clock.monotonic() + BULK_INSPECT_MS.base + ids.size * BULK_INSPECT_MS.perDataset;
    const inUse = findDatasetsInUse(view);
    for (const [index, id] of [...ids].entries()) {
      if (slices.isDue()) await slices.pause();
      report('preparing', index / ids.size);
      const record = requireDataset(view, id);
      const content = getDatasetContent(view, record);
      const file = await this.reader.files.here(getPrimaryFile(content), record.name);
      const wrong = inUse.has(id)
        ? datasetErrors('in-use', { name: record.name })
        : await findCompressionMismatch(this.deps, record.name, content, file, extension);
      if (wrong) inspected.set(id, describeError(wrong));
      else if (file !== undefined && this.deps.clock.monotonic() <= until) {
        // A failed inspection does not affect other datasets; `buildBulkHistoryItemLogEntries` handles the missing
        // result.
        const one = await inspectDatasetFile(this.deps, file, extension).catch(() => undefined);
        if (one !== undefined) inspected.set(id, one);
      }
    }
  }

  private requireKnownDatatype(extension: string): void {
    if (extension !== 'auto' && this.deps.datatypes.get(extension) === undefined) {
      throw datasetErrors('unknown-datatype', { extension });
    }
  }
}

function* datasetsAmong(view: AccountView, items: readonly HistoryItemRef[]): Iterable<DatasetRecord> {
  for (const { kind, id } of items) {
    const record = view.get(kind, id);
    if (record) yield* 'elements' in record ? iterateCollectionDatasets(view, record) : [record];
  }
}

function requireDataset(view: AccountView, id: string): DatasetRecord {
  const record = view.get('dataset', id);
  if (record === undefined) throw datasetErrors('not-found', { id });
  return record;
}

/**
 * Returns a dataset's record, checking that its history can be changed.
 * @throws `datasets/not-found`, `histories/immutable`
 */
function requireMutableDataset(view: AccountView, id: string): DatasetRecord {
  const record = requireDataset(view, id);
  requireMutableHistory(view, record.history);
  return record;
}
