/** Finds the owner of a dataset, collection, job or invocation, and rejects readers that fail `mayReadItem`. */

import type { AccountRecordsByKind, AccountView, DatasetRecord, JobRecord } from '../../../protocol/account/records.js';
import { datasetErrors } from '../datasets/errors.js';
import { historyErrors } from '../histories/errors.js';
import { getCandidateLibraryIdsForItem } from '../libraries/library-finder.js';
import { redactJob, remapJobItemIds } from '../provenance/job-references.js';
import { createAccessibleItemIdMapper, redactJobForReader } from '../provenance/job-views.js';
import { indexCopiesInHistory, type ReadPermissionCheck } from '../provenance/lineage.js';
import {
  type AccessControlledItemKind,
  createReadPermissionCheck,
  getSharingLinkKey,
  mayReadDataset,
  mayReadItem,
  mayReadShareable,
  type UserDataAccessSettings,
  type UserRequestingDataAccess,
} from './access.js';
import { assertCopyOpen, isCopyOpen, refreshCopyControls } from './copy-control.js';
import { findShareableRun, getRunLinkKey, isRunShared } from './invocation-links.js';
import { jobAccessErrors } from './job-access-error.js';
import { iterateLinkedRuns, type LinkedRun } from './linked-runs.js';
import { getOwnerView } from './owner-view.js';
import { auditNonOwnerRead } from './owners.js';
import { getReaderView } from './reader-view.js';
import { type ElementOwnerLookup, findSharedElements } from './shared-elements.js';

/**
 * Access-checked item lookup. Each `…Holder` method returns what the reader sees of the item's account, or undefined if
 * there is no such item.
 */
export class AccessCheckedItemLookup {
  constructor(
    private readonly owners: ElementOwnerLookup,
    private readonly policy: UserDataAccessSettings,
  ) {}

  /**
   * Returns the account view that contains a dataset, after checking read access.
   * @throws `datasets/not-accessible`
   */
  holderOf(reader: UserRequestingDataAccess, dataset: string): Promise<AccountView | undefined> {
    return this.findOwnerView(reader, 'dataset', dataset, () => datasetErrors('not-accessible'));
  }

  /**
   * Returns the account view that contains a collection, after checking read access.
   * @throws `histories/not-accessible`
   */
  collectionHolder(reader: UserRequestingDataAccess, collection: string): Promise<AccountView | undefined> {
    return this.findOwnerView(reader, 'collection', collection, () => historyErrors('not-accessible'));
  }

  /**
   * Returns the account view that contains a job, after checking read access.
   * @throws `jobs/not-accessible`
   */
  jobHolder(reader: UserRequestingDataAccess, job: string): Promise<AccountView | undefined> {
    return this.findOwnerView(reader, 'job', job, () => jobAccessErrors('not-accessible'));
  }

  /** Returns the account view that contains an invocation; undefined if it is missing or the reader may not read it. */
  invocationHolder(reader: UserRequestingDataAccess, invocation: string): Promise<AccountView | undefined> {
    return this.findOwnerView(reader, 'invocation', invocation);
  }

  /** Returns the keys of the links that a run's link grants: its own, and its history's and workflow's. */
  async findRunLinks(invocation: string, secret: string): Promise<[string, ...string[]] | undefined> {
    const view = await this.owners.viewWith(invocation);
    const run = view && findShareableRun(view, invocation);
    if (!view || !run || !isRunShared(view, run)) return undefined;
    // Comparing digests keeps the time that this takes from revealing the secret.
    const key = getRunLinkKey({ id: run.root.id, linkSecret: secret });
    if (key !== getRunLinkKey(run.root)) return undefined;
    return [key, getSharingLinkKey(run.history), getSharingLinkKey(run.workflow)];
  }

  /** Yields the shared runs whose links the reader has opened. */
  linkedRuns(reader: UserRequestingDataAccess): AsyncIterable<LinkedRun> {
    return iterateLinkedRuns(this.owners, this.policy, reader);
  }

  /** Like `holderOf` and `collectionHolder`, but an item that the reader may not read counts as missing. */
  holderIfReadable(
    reader: UserRequestingDataAccess,
    kind: 'dataset' | 'collection',
    id: string,
  ): Promise<AccountView | undefined> {
    return this.findOwnerView(reader, kind, id);
  }

  /** Finds those elements of other users' collections that the reader may read. */
  sharedElements(reader: UserRequestingDataAccess, ids: Iterable<string>): ReturnType<typeof findSharedElements> {
    return findSharedElements(this.owners, this.policy, reader, ids);
  }

  /** Returns what the reader sees of an account; see `getReaderView`. */
  viewFor(reader: UserRequestingDataAccess, view: AccountView): AccountView {
    return getReaderView(reader, view, this.policy);
  }

  /** Finds a job without an access check, for the operator's commands. */
  viewWithJob(job: string): Promise<AccountView | undefined> {
    return this.owners.viewWith(job, { view: undefined, admin: true });
  }

  /** Whether the reader may read the history that contains an item. */
  mayReadAround(reader: UserRequestingDataAccess, view: AccountView, { history }: { history: string }): boolean {
    const record = view.get('history', history);
    return record !== undefined && mayReadShareable(reader, view, record, this.policy);
  }

  /** Whether the id names a workflow, page or visualization of the account that the reader may not read. */
  isWithheldShareable(reader: UserRequestingDataAccess, view: AccountView, id: string): boolean {
    const record = view.get('workflow', id) ?? view.get('page', id) ?? view.get('visualization', id);
    return record !== undefined && !mayReadShareable(reader, view, record, this.policy);
  }

  /** Whether the account's data must stay at its institution. */
  isLocalOnly(account: string): boolean {
    return this.policy.isLocalOnly(account);
  }

  mayRead(reader: UserRequestingDataAccess, view: AccountView, dataset: DatasetRecord): boolean {
    return mayReadDataset(reader, view, dataset, this.policy);
  }

  /**
   * Returns the owner's view filtered to what the reader may read, for responses that follow references to inputs or
   * originals.
   */
  visibleTo(reader: UserRequestingDataAccess, view: AccountView): Pick<AccountView, 'account' | 'get'> {
    if (readsAll(reader, view)) return view;
    const mayRead = this.readableBy(reader, view);
    const isVisible = (kind: string, id: string) =>
      kind === 'dataset' || kind === 'collection' || kind === 'job'
        ? mayRead(kind, id)
        : kind === 'history' && this.mayReadAround(reader, view, { history: id });
    const shown = this.viewFor(reader, view);
    return { account: view.account, get: (kind, id) => (isVisible(kind, id) ? shown.get(kind, id) : undefined) };
  }

  readableBy(reader: UserRequestingDataAccess, view: AccountView): ReadPermissionCheck {
    return createReadPermissionCheck(reader, view, this.policy);
  }

  /** Returns the job with the details that the reader may not see removed. */
  async shownJob(reader: UserRequestingDataAccess, view: AccountView, job: JobRecord): Promise<JobRecord> {
    return readsAll(reader, view) ? job : redactJobForReader(getOwnerView(view), job, this.readableBy(reader, view));
  }

  /** Like `visibleTo`, but jobs refer to the copies in the dataset's history instead of to unreadable items. */
  async provenanceFor(
    reader: UserRequestingDataAccess,
    view: AccountView,
    dataset: DatasetRecord,
  ): Promise<Pick<AccountView, 'get'>> {
    if (readsAll(reader, view) && dataset.copiedFrom === undefined) return view;
    const mayRead = this.readableBy(reader, view);
    const copies = await indexCopiesInHistory(getOwnerView(view), dataset.history, mayRead);
    const rename = createAccessibleItemIdMapper(mayRead, copies);
    const rewritten = (job: JobRecord) =>
      readsAll(reader, view) ? remapJobItemIds(job, rename) : redactJob(job, rename, mayRead, copies.identifiers);
    const visible = this.visibleTo(reader, view);
    return {
      get(kind, id) {
        const job = kind === 'job' ? visible.get('job', id) : undefined;
        return job ? (rewritten(job) as AccountRecordsByKind[typeof kind]) : visible.get(kind, id);
      },
    };
  }

  private async findOwnerView(
    reader: UserRequestingDataAccess,
    kind: AccessControlledItemKind,
    id: string,
    createError?: () => Error,
  ) {
    // Do not read a library dataset from the requesting user's own account view, which may lack edits stored in other
    // accounts' logs.
    const isInLibrary = kind === 'dataset' && reader.view && getCandidateLibraryIdsForItem(reader.view, id).length > 0;
    if (reader.view?.get(kind, id) && !isInLibrary) {
      const copy = kind === 'dataset' ? reader.view.get(kind, id) : undefined;
      if (!copy?.control) return reader.view;
      await refreshCopyControls(reader.view);
      if (createError) assertCopyOpen(reader.view, copy);
      return isCopyOpen(reader.view, copy) ? reader.view : undefined;
    }
    const view = await this.owners.viewWith(id, reader);
    if (view?.get(kind, id) === undefined) return undefined;
    if (!mayReadItem(reader, view, kind, id, this.policy)) {
      if (createError) throw createError();
      return undefined;
    }
    auditNonOwnerRead(this.policy, reader, view, kind, id);
    return this.viewFor(reader, view);
  }
}

function readsAll(reader: UserRequestingDataAccess, view: AccountView): boolean {
  return reader.admin || reader.view?.account === view.account;
}
