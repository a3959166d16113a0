/**
 * The one view of an account for readers other than its owner. Lookups that check access return it in place of the
 * owner's view, so lists, filters, totals, exports and copies cannot reveal what it omits. Stored records are never
 * changed. See docs/design/decisions/102-reader-view.md.
 */

import type { HistoryItemSummariesByKind } from '../../../protocol/account/item-summary.js';
import {
  listRecordGroup,
  type RecordGroupIndex,
  type RecordGrouping,
} from '../../../protocol/account/record-groups.js';
import type {
  AccountRecordKind,
  AccountRecordsByKind,
  AccountView,
  CollectionRecord,
  DatasetRecord,
  HistoryRecord,
  InvocationRecord,
  JobRecord,
  PageRecord,
} from '../../../protocol/account/records.js';
import { ConsoleTextAccess } from '../provenance/console-text.js';
import { redactJob, withholdJobText } from '../provenance/job-references.js';
import { findProducingJob, type ReadPermissionCheck } from '../provenance/lineage.js';
import {
  createReadPermissionCheck,
  isSharedIndirectly,
  mayReadItem,
  mayReadShareable,
  type UserDataAccessSettings,
  type UserRequestingDataAccess,
} from './access.js';
import { getOwnerView } from './owner-view.js';
import { isItemRemoved } from './removal.js';
import { type Revision, SharedRevisions } from './shared-revisions.js';
import { withoutUrlSecrets } from './url-secrets.js';
import { toSharedCollection, toSharedDataset, toSharedInvocation, toWithheldDataset } from './withheld.js';

type AnyRecord = AccountRecordsByKind[AccountRecordKind];

const viewsOfRequests = new WeakMap<UserRequestingDataAccess, WeakMap<AccountView, ReaderView>>();

/** Returns what a reader sees of an account: everything for its owner and for administrators, otherwise a `ReaderView`. */
export function getReaderView(
  reader: UserRequestingDataAccess,
  view: AccountView,
  policy: UserDataAccessSettings,
): AccountView {
  const owner = getOwnerView(view);
  if (reader.admin || reader.view?.account === owner.account) return owner;
  const views = viewsOfRequests.get(reader) ?? new WeakMap<AccountView, ReaderView>();
  // The view memoises its decisions, so it is reused only within one request.
  if (reader.request !== undefined) viewsOfRequests.set(reader, views);
  const found = views.get(owner) ?? new ReaderView(owner, { ...reader, request: reader.request ?? '' }, policy);
  views.set(owner, found);
  return found;
}

/** Returns a job for a document about its run. For a reader, it names only the items that the reader may read. */
export function getDescribedJob(view: AccountView, id: string): JobRecord | undefined {
  const job = view.get('job', id);
  if (job === undefined || !(view instanceof ReaderView)) return job;
  return redactJob(job, (kind, item) => (view.mayRead(kind, item) ? item : undefined), view.mayRead);
}

/**
 * A dataset that the reader may not read is a placeholder with `isWithheld`, so that its collections keep their shape.
 * Removed items are in no list. A job keeps the ids of its inputs, for `redactJob`.
 */
export class ReaderView implements AccountView {
  readonly account: string;
  readonly mayRead: ReadPermissionCheck;
  private readonly revisions: SharedRevisions;
  private readonly console: ConsoleTextAccess;
  /** Keyed by the owner's record, which is replaced when it changes, so that a request can wait for a job. */
  private readonly shown = new WeakMap<AnyRecord, AnyRecord | undefined>();

  constructor(
    readonly unfiltered: AccountView,
    private readonly reader: UserRequestingDataAccess,
    private readonly policy: UserDataAccessSettings,
  ) {
    this.account = unfiltered.account;
    this.mayRead = createReadPermissionCheck(reader, unfiltered, policy);
    this.revisions = new SharedRevisions(unfiltered, reader, policy);
    this.console = new ConsoleTextAccess(unfiltered, this.mayRead);
  }

  get<K extends AccountRecordKind>(kind: K, id: string): AccountRecordsByKind[K] | undefined {
    const record = this.unfiltered.get(kind, id);
    if (record === undefined) return undefined;
    if (!this.shown.has(record)) this.shown.set(record, this.filter(kind, record));
    return this.shown.get(record) as AccountRecordsByKind[K] | undefined;
  }

  *list<K extends AccountRecordKind>(kind: K): Iterable<AccountRecordsByKind[K]> {
    for (const { id } of this.unfiltered.list(kind)) {
      const record = this.isListed(kind, id) ? this.get(kind, id) : undefined;
      if (record !== undefined) yield record;
    }
  }

  groupsBy(grouping: RecordGrouping): RecordGroupIndex {
    return {
      idsOf: (key) =>
        listRecordGroup(this.unfiltered, grouping, key).flatMap(({ id }) =>
          this.isListed(grouping.kind, id) ? id : [],
        ),
      countOf: (key) => listRecordGroup(this, grouping, key).length,
      indexNext: () => this.unfiltered.groupsBy?.(grouping).indexNext() ?? false,
    };
  }

  items(history: string): ReturnType<AccountView['items']> {
    const load = <K extends 'dataset' | 'collection'>(kind: K) =>
      this.itemIds(history, kind).flatMap((id) => (this.isListed(kind, id) && this.get(kind, id)) || []);
    return { datasets: load('dataset'), collections: load('collection') };
  }

  /** Loads no record, and so includes unlisted items. `iterateHistoryRecords` skips them. */
  itemIds(history: string, kind: 'dataset' | 'collection'): string[] {
    return this.unfiltered.itemIds(history, kind);
  }

  /** Whether the reader may know that a record exists. A history lists its restricted datasets, but a library does not. */
  isListed(kind: AccountRecordKind, id: string): boolean {
    if (kind === 'job' || kind === 'collection') return this.mayRead(kind, id);
    if (kind !== 'dataset' || this.mayRead(kind, id)) return true;
    const record = this.unfiltered.get(kind, id);
    return record !== undefined && isSharedIndirectly(this.reader, this.unfiltered, record, this.policy);
  }

  summaryOf<K extends 'dataset' | 'collection'>(kind: K, id: string): HistoryItemSummariesByKind[K] | undefined {
    const summary = this.mayRead(kind, id) ? this.unfiltered.summaryOf?.(kind, id) : undefined;
    return summary && withoutUrlSecrets(summary.name) === summary.name ? summary : undefined;
  }

  /** Whether the reader may see what a job prints and why it waits. */
  mayReadConsole(job: string): boolean {
    const record = this.unfiltered.get('job', job);
    return record !== undefined && this.console.mayReadConsole(record);
  }

  changedAt(history: string): number {
    return this.unfiltered.changedAt(history);
  }

  nextHid(history: string): number {
    return this.unfiltered.nextHid(history);
  }

  madeBy(job: string): string[] {
    return this.unfiltered.madeBy(job).filter((id) => this.isListed('dataset', id));
  }

  openJobs(): JobRecord[] {
    return this.unfiltered.openJobs().flatMap(({ id }) => (this.isListed('job', id) && this.get('job', id)) || []);
  }

  usage(): ReturnType<AccountView['usage']> {
    return { bytes: 0, tags: [] };
  }

  historiesWithCollisions(): Iterable<string> {
    return [];
  }

  private filter(kind: AccountRecordKind, record: AnyRecord): AnyRecord | undefined {
    switch (kind) {
      case 'dataset':
        return this.filterDataset(record as DatasetRecord);
      case 'collection':
        return this.filterCollection(record as CollectionRecord);
      case 'job': {
        const job = withholdJobText(record as JobRecord, this.console.mayReadConsole(record as JobRecord));
        return this.mayRead(kind, job.id) ? job : { ...job, params: {} };
      }
      case 'history': {
        const history = record as HistoryRecord;
        const isReadable = mayReadShareable(this.reader, this.unfiltered, history, this.policy);
        return isReadable ? history : { ...history, name: '', annotation: null, tags: [], slug: null };
      }
      case 'invocation': {
        if (!mayReadItem(this.reader, this.unfiltered, kind, record.id, this.policy)) return undefined;
        const { parent } = record as InvocationRecord;
        return toSharedInvocation(
          record as InvocationRecord,
          this.mayRead,
          parent && this.get('invocation', parent.invocation),
        );
      }
      case 'page':
        return this.revisions.filterPage(record as PageRecord);
      case 'pageRevision':
      case 'visualizationRevision':
      case 'workflowVersion':
        return this.revisions.filter(kind, record as Revision);
      default:
        return record;
    }
  }

  private filterCollection(record: CollectionRecord): CollectionRecord | undefined {
    const { id, tags = [] } = record;
    if (isItemRemoved(this.unfiltered, 'collection', id) && !this.mayRead('collection', id)) return undefined;
    // A tool gives its output collections the name tags of its inputs, which may be restricted.
    const ownTags = tags.filter((tag) => !tag.startsWith('name:'));
    const showsTags = ownTags.length === tags.length || this.mayRead('elements', id);
    return toSharedCollection(showsTags ? record : { ...record, tags: ownTags });
  }

  private filterDataset(record: DatasetRecord): DatasetRecord {
    const { unfiltered } = this;
    const { id } = record;
    if (!this.mayRead('dataset', id)) return toWithheldDataset(unfiltered, record, this.isListed('dataset', id));
    const job = unfiltered.get('job', findProducingJob(unfiltered, record)?.job ?? '');
    return toSharedDataset(unfiltered, record, { job, showsConsole: this.console.mayReadInfo(record) });
  }
}
