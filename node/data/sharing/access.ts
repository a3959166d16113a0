/**
 * This folder implements sharing and access control. This file decides who may read another user's data. All functions
 * are pure.
 * Ids can be enumerated, so an id alone grants nothing. A reader needs a path to an item (a readable history, page,
 * visualization or library, or a permission that the owner set), and must satisfy the item's restriction. `mayReadItem`
 * makes that decision for every route. See docs/design/decisions/058-private-unless-shared.md.
 */

import { isAccountWithdrawn } from '../../../protocol/account/deletion.js';
import type { HybridTimeWriterStamp } from '../../../protocol/account/entry.js';
import { listImportedServers } from '../../../protocol/account/read-only.js';
import {
  type AccountView,
  type DatasetRecord,
  isAccountPurged,
  type JobRecord,
  type LibraryRecord,
  type ShareableItemKind,
  type SharingFields,
} from '../../../protocol/account/records.js';
import { deriveEntityId } from '../../../protocol/wire/ids.js';
import { iterateCollectionDatasets } from '../collections/traversal.js';
import { isUploadJob } from '../datasets/job-state.js';
import type { ReadPermissionCheck } from '../provenance/lineage.js';
import { getCopyAccess, getCopyControl, isCopyOpen } from './copy-control.js';
import { findShareableRun, getRunLinkKey, isRunShared } from './invocation-links.js';
import { getOwnerView } from './owner-view.js';
import { createIndirectShareCheck, type UnsharedPageIdFinder } from './references.js';
import { isItemRemoved } from './removal.js';
import { getRequiredRoles, isExplicitAccessGrant } from './restrictions.js';
import {
  getSignedInAccount,
  hasAllRequiredRoles,
  hasRole,
  isInAudience,
  mayManagePermissions,
  type RoleSettings,
} from './role-checks.js';
import { getSharingStart } from './sharing-start.js';

export type AccessControlledItemKind = 'dataset' | 'collection' | 'job' | 'invocation';

export interface UserRequestingDataAccess {
  /** The reader's own account. Undefined for an anonymous caller and for the master key. */
  view: AccountView | undefined;
  admin: boolean;
  /** Whether the request was proxied by a server outside this institution, which can read the response. */
  isProxied?: boolean;
  /** Whether the request came through a proxy that this owner's placement rules forbid. */
  hasForbiddenProxy?: (owner: string) => boolean;
  /** The `getSharingLinkKey` of each sharing link that the reader's session has presented. */
  links?: ReadonlySet<string> | undefined;
  /**
   * Request id, set if this object is used for only one request. It enables caching of expensive intermediate results.
   */
  request?: string;
  /** Tells the reader that the answer may lack something that they may see. */
  markIncomplete?: IncompleteAnswerMarker;
}

/**
 * `limit`: a fixed limit cut the answer. `unconfirmed`: other nodes did not supply or confirm a part of it in time.
 * `proxied`: placement rules keep a part of it from the request's proxy.
 */
export type IncompleteAnswerMarker = (cause: 'limit' | 'unconfirmed' | 'proxied') => void;

/**
 * The node-level roles and settings that access decisions need in addition to the owner's account log.
 */
export interface UserDataAccessSettings extends RoleSettings {
  /** Whether anonymous users may read items that are published or shared by link. */
  admitsVisitors: boolean;
  /** Whether knowing an id is enough to read this owner's unrestricted data (`sharing.readById`). */
  isReadById(owner: string): boolean;
  isLocalOnly(account: string): boolean;
  /** Whether the user belongs to another institution than this node. */
  isForeign(account: string): boolean;
  findUnsharedPageIds: UnsharedPageIdFinder;
  /** Audits a read of another user's record. Called by the services, never by the access checks in this file. */
  onRead: ((read: { actor: string | undefined; owner: string; kind: string; id: string }) => void) | undefined;
}

/** Returns a reader for asking what a signed-in user of any node could read. Access decisions use only her id. */
export function createReaderOf(account: string): UserRequestingDataAccess {
  const view: Pick<AccountView, 'account' | 'get'> = { account, get: () => undefined };
  return { view: view as AccountView, admin: false, request: '' };
}

/**
 * Whether placement rules block this reader from the owner's data. Local-only data is denied to other accounts,
 * including administrators, because a copy would be replicated outside the institution; the master key has no account
 * and is exempt. Other data is denied if the request came through a proxy that the owner's rules forbid.
 */
export function isReadBlockedByDataPlacement(
  reader: UserRequestingDataAccess,
  owner: string,
  policy: Pick<UserDataAccessSettings, 'isLocalOnly'>,
): boolean {
  if (!policy.isLocalOnly(owner)) return reader.hasForbiddenProxy?.(owner) ?? false;
  return reader.view ? !policy.isLocalOnly(reader.view.account) : !isAdminInside(reader);
}

function isAdminInside({ admin, isProxied }: UserRequestingDataAccess): boolean {
  return admin && !isProxied;
}

/** Whether the record is published or accessible by link, without a limit on its audience. */
export function isPublishedOrLinkAccessible(record: Omit<SharingFields, 'sharedWith'>): boolean {
  return Boolean(record.importable || record.published) && !record.audience && !record.deleted && !record.purged;
}

/**
 * Identifies a sharing link. It includes the slug, so changing the slug locks out the sessions that used the old link.
 */
export function getSharingLinkKey({ id = '', slug }: Pick<SharingFields, 'slug'> & { id?: string }): string {
  return id + deriveEntityId(id, 'link', slug ?? '').slice(0, 8);
}

/** Whether an id is enough. The ids of an imported server are in papers and scripts, and may be guessable. */
function isReadById(owner: AccountView, policy: Pick<UserDataAccessSettings, 'isReadById'>): boolean {
  return policy.isReadById(owner.account) && listImportedServers(getOwnerView(owner)).length === 0;
}

/**
 * Whether the reader may read a history, page, visualization or workflow. `ownedBy` is the owner's view.
 */
export function mayRead(
  reader: UserRequestingDataAccess,
  ownedBy: AccountView,
  record: SharingFields & { id?: string },
  policy: Pick<UserDataAccessSettings, 'admitsVisitors' | 'isReadById' | 'isLocalOnly' | keyof RoleSettings>,
): boolean {
  const owner = ownedBy.account;
  if (isReadBlockedByDataPlacement(reader, owner, policy)) return false;
  if (reader.admin || reader.view?.account === owner) return true;
  if (record.deleted || record.purged || isAccountWithdrawn(ownedBy)) return false;
  const account = getSignedInAccount(reader);
  if (account === undefined && !policy.admitsVisitors) return false;
  if (account !== undefined && Object.hasOwn(record.sharedWith, account)) return true;
  if (!isInAudience(reader, owner, record, policy)) return false;
  if (record.published) return true;
  return Boolean(record.importable && (reader.links?.has(getSharingLinkKey(record)) || isReadById(ownedBy, policy)));
}

/**
 * Whether the reader may read a shareable item. Extends `mayRead`: a readable page of the owner that embeds `embedded`
 * counts as having the item's link.
 */
export function mayReadShareable(
  reader: UserRequestingDataAccess,
  view: AccountView,
  record: SharingFields & { id: string },
  policy: UserDataAccessSettings,
  embedded = record.id,
): boolean {
  if (mayRead(reader, view, record, policy)) return true;
  if (!record.importable || !isReferenced(reader, getOwnerView(view), embedded, policy)) return false;
  return mayRead({ ...reader, links: new Set([getSharingLinkKey(record)]) }, view, record, policy);
}

const referencesOfRequests = new WeakMap<UserRequestingDataAccess, { view: AccountView; has(id: string): boolean }>();

function isReferenced(
  reader: UserRequestingDataAccess,
  view: AccountView,
  id: string,
  policy: UserDataAccessSettings,
): boolean {
  const known = referencesOfRequests.get(reader);
  if (known?.view === view) return known.has(id);
  const has = createIndirectShareCheck(
    view,
    (shown) => mayRead(reader, view, shown, policy),
    policy.findUnsharedPageIds,
  );
  if (reader.request !== undefined) referencesOfRequests.set(reader, { view, has });
  return has(id);
}

/** Returns when the sharing of a readable item with this reader began. `embedded` is as in `mayReadShareable`. */
export function findSharingStart(
  reader: UserRequestingDataAccess,
  view: AccountView,
  kind: ShareableItemKind,
  record: SharingFields & { id: string },
  policy: UserDataAccessSettings,
  embedded?: string,
): HybridTimeWriterStamp {
  const hasLink = mayReadShareable(reader, view, { ...record, published: false, sharedWith: {} }, policy, embedded);
  const published = record.published && isInAudience(reader, view.account, record, policy);
  return getSharingStart(view, kind, { ...record, published }, { account: getSignedInAccount(reader), hasLink });
}

function isHistoryReadable(
  reader: UserRequestingDataAccess,
  view: AccountView,
  id: string,
  policy: UserDataAccessSettings,
  embedded?: string,
): boolean {
  const history = view.get('history', id);
  return history !== undefined && mayReadShareable(reader, view, history, policy, embedded);
}

/** Whether the owner has taken a dataset outside a library away from all other readers. */
function isDatasetWithdrawn(view: AccountView, { id, history }: DatasetRecord): boolean {
  return (
    isAccountWithdrawn(view) || Boolean(view.get('history', history)?.deleted) || isItemRemoved(view, 'dataset', id)
  );
}

/**
 * Whether a dataset is in a readable history, collection, page or visualization, whatever its roles. `through` is the id
 * of a job, if embedding it counts too.
 */
export function isSharedIndirectly(
  reader: UserRequestingDataAccess,
  view: AccountView,
  dataset: DatasetRecord,
  policy: UserDataAccessSettings,
  through = dataset.id,
): boolean {
  if (isDatasetWithdrawn(view, dataset)) return false;
  if (isHistoryReadable(reader, view, dataset.history, policy)) return true;
  return [dataset.id, through].some((embedded) => isReferenced(reader, view, embedded, policy));
}

/** Whether the reader may read a dataset, collection, job or invocation of the account that `given` is a view of. */
export function mayReadItem(
  reader: UserRequestingDataAccess,
  given: AccountView,
  kind: AccessControlledItemKind,
  id: string,
  policy: UserDataAccessSettings,
): boolean {
  const view = getOwnerView(given);
  const record = view.get(kind, id);
  if (record === undefined || !isItemUnaffectedByUserPurge(view, id)) return false;
  if (isReadBlockedByDataPlacement(reader, view.account, policy)) {
    // An administrator must still be able to inspect and cancel the work that runs on this node.
    return (kind === 'job' || kind === 'invocation') && isAdminInside(reader);
  }
  if (reader.admin) return true;
  if (reader.view?.account === view.account)
    return kind !== 'dataset' || getCopyAccess(view, record as DatasetRecord) === 'open';
  const hasPathTo = (dataset: DatasetRecord) => {
    const isInLibrary = findContainingLibrary(view, dataset.history) !== undefined;
    if (!isInLibrary && isDatasetWithdrawn(view, dataset)) return false;
    if (isReadById(view, policy)) return true;
    if (mayManagePermissions(reader, view, dataset, policy)) return true;
    if (isInLibrary) {
      // Users who may restore a deleted library dataset can still see it.
      return (
        !isDeletedInLibrary(view, dataset) || mayManagePermissions(reader, view, { manage: dataset.modify }, policy)
      );
    }
    return isExplicitAccessGrant(view, dataset) || isSharedIndirectly(reader, view, dataset, policy, id);
  };
  const isOpen = (datasetId: string) => {
    const dataset = view.get('dataset', datasetId);
    if (dataset === undefined || !satisfiesRestrictions(reader, view, dataset, policy) || !hasPathTo(dataset))
      return false;
    if (getCopyControl(view, dataset) === undefined) return true;
    const account = getSignedInAccount(reader);
    return account !== undefined && isCopyOpen(view, dataset, account);
  };
  switch (kind) {
    case 'dataset':
      return isOpen(id);
    case 'collection':
      return (
        !isItemRemoved(view, kind, id) &&
        [undefined, id].some((embedded) => isHistoryReadable(reader, view, record.history, policy, embedded))
      );
    case 'job':
      if (reader.view && (record as JobRecord).library?.uploader === reader.view.account) return true;
      return areOutputsReadable(view, record as JobRecord, {
        dataset: isOpen,
        collection: (collection) => mayReadItem(reader, view, 'collection', collection, policy),
      });
    case 'invocation': {
      const run = findShareableRun(view, id);
      if (!run || !reader.links?.has(getRunLinkKey(run.root)) || !isRunShared(view, run)) return false;
      return [run.history, run.workflow].every((part) => mayRead(reader, view, part, policy));
    }
  }
}

/**
 * Whether the reader may read every output of a job, or the owner's copy of it. The job's parameters can reveal any
 * output.
 */
function areOutputsReadable(
  view: AccountView,
  job: JobRecord,
  isOpen: Record<'dataset' | 'collection', (id: string) => boolean>,
): boolean {
  const kind = Object.keys(job.outputs).length > 0 ? 'dataset' : 'collection';
  const outputs = Object.entries(kind === 'dataset' ? job.outputs : (job.outputCollections ?? {}));
  // A copied or imported job may have no declared outputs, only discovered datasets.
  if (outputs.length === 0) return !isUploadJob(job) && view.madeBy(job.id).some(isOpen.dataset);
  const isWhollyOpen = (id: string) => {
    if (!isOpen[kind](id)) return false;
    const record = kind === 'collection' ? view.get(kind, id) : undefined;
    return record === undefined || [...iterateCollectionDatasets(view, record)].every((one) => isOpen.dataset(one.id));
  };
  const closed = new Map(outputs.filter(([, id]) => !isWhollyOpen(id)));
  if (closed.size === 0) return true;
  for (const id of kind === 'dataset' ? view.madeBy(job.id) : (view.changes?.collectionsMadeBy?.(job.id) ?? [])) {
    const output = view.get(kind, id)?.output;
    if (output !== undefined && closed.has(output) && isWhollyOpen(id)) closed.delete(output);
  }
  // Deleted outputs need not be readable, because a history copy omits them. Upload jobs are an exception, since their
  // parameters would reveal the deleted outputs' names.
  const isLeftBehind = (id: string) => {
    const record = view.get(kind, id);
    return record?.deleted && !isUploadJob(job) && getRequiredRoles(view, record).length === 0;
  };
  return closed.size < outputs.length && [...closed.values()].every(isLeftBehind);
}

/**
 * Creates a memoised read check for one request. Checking a job is expensive, because it reads all the job's outputs.
 */
export function createReadPermissionCheck(
  reader: UserRequestingDataAccess,
  given: AccountView,
  policy: UserDataAccessSettings,
): ReadPermissionCheck {
  const view = getOwnerView(given);
  const decided = new Map<string, boolean>();
  const decide: ReadPermissionCheck = (kind, id) => {
    if (kind !== 'elements') return mayReadItem(reader, view, kind, id, policy);
    const record = mayRead('collection', id) ? view.get('collection', id) : undefined;
    return (
      record !== undefined && [...iterateCollectionDatasets(view, record)].every((one) => mayRead('dataset', one.id))
    );
  };
  const mayRead: ReadPermissionCheck = (kind, id) => {
    const isAllowed = decided.get(kind + id) ?? decide(kind, id);
    decided.set(kind + id, isAllowed);
    return isAllowed;
  };
  return mayRead;
}

export function mayReadDataset(
  reader: UserRequestingDataAccess,
  view: AccountView,
  { id }: DatasetRecord,
  policy: UserDataAccessSettings,
): boolean {
  return mayReadItem(reader, view, 'dataset', id, policy);
}

/**
 * Whether a record may still be served. A purged user's records may not, except libraries, which belong to the
 * institution.
 */
export function isItemUnaffectedByUserPurge(view: AccountView, id: string): boolean {
  if (!isAccountPurged(view)) return true;
  return Boolean(view.get('library', id) ?? findContainingLibrary(view, view.get('dataset', id)?.history ?? id));
}

function isDeletedInLibrary(view: AccountView, { deleted, history }: DatasetRecord): boolean {
  const folders = new Set([history]);
  for (const id of folders) {
    const folder = view.get('libraryFolder', id);
    if (folder?.deleted) return true;
    if (folder?.parent !== undefined) folders.add(folder.parent);
  }
  return deleted ?? false;
}

/** Whether the restrictions of a dataset and of its library admit the reader. */
function satisfiesRestrictions(
  reader: UserRequestingDataAccess,
  view: AccountView,
  record: DatasetRecord,
  policy: UserDataAccessSettings,
): boolean {
  const account = getSignedInAccount(reader);
  const library = findContainingLibrary(view, record.history);
  if (library && !mayAccessLibrary(reader, view, library, policy)) return false;
  if (account !== undefined) return hasAllRequiredRoles(reader, view, record, policy);
  if (!policy.admitsVisitors || getRequiredRoles(view, record).length > 0) return false;
  // For an anonymous user, a reference in a page or collection is not enough: the owner must have shared the data
  // itself.
  const history = view.get('history', record.history);
  return (
    library !== undefined ||
    record.access !== undefined ||
    (history !== undefined && isPublishedOrLinkAccessible(history))
  );
}

/** Returns the library that contains a folder. A library dataset's `history` field holds its folder id. */
export function findContainingLibrary(view: AccountView, folder: string): LibraryRecord | undefined {
  const library = view.get('libraryFolder', folder)?.library;
  return library === undefined ? undefined : view.get('library', library);
}

/** Whether the reader may access a library. `view` is the account of the library's owner. */
export function mayAccessLibrary(
  reader: UserRequestingDataAccess,
  view: AccountView,
  { access, deleted }: Pick<LibraryRecord, 'access' | 'deleted'>,
  policy: UserDataAccessSettings,
): boolean {
  if (isReadBlockedByDataPlacement(reader, view.account, policy)) return false;
  if (reader.admin || reader.view?.account === view.account) return true;
  const account = getSignedInAccount(reader);
  if (deleted) return false;
  if (!access?.length) return account !== undefined || policy.admitsVisitors;
  return access.some((role) => hasRole(reader, view, role, policy));
}
