/**
 * Decides who may read another user's data. All functions are pure.
 *
 * Ids can be counted, so an id alone grants nothing. A reader needs a path to an item (a history, page, visualization or
 * library that she may read, or a permission that the owner set), and she must pass the item's restriction.
 * `mayReadItem` makes that decision for every route. The reasons are in docs/decisions/058-private-unless-shared.md.
 */
import {
  type AccountView,
  type DatasetRecord,
  isPurged,
  isVisitor,
  type JobRecord,
  type LibraryRecord,
  type Shown,
} from '../../../protocol/account/records.js';
import { derivedId } from '../../../protocol/wire/ids.js';
import { datasetsIn } from '../collections/places.js';
import { isUpload } from '../datasets/job-state.js';
import type { MayRead } from '../provenance/lineage.js';
import { sharingErrors } from './errors.js';
import { referencedIds } from './references.js';
import { isGrant, restrictionOf } from './restrictions.js';

export type ItemKind = 'dataset' | 'collection' | 'job' | 'invocation';

export interface Reader {
  /** The reader's own account. Undefined for an anonymous caller and for the master key. */
  view: AccountView | undefined;
  admin: boolean;
  /** The request came through a server outside this institution, which can read the response. */
  isProxied?: boolean;
  /** Whether the request came through a proxy that this owner's placement rules forbid. */
  hasForbiddenProxy?: (owner: string) => boolean;
  /** The `linkKey` of each sharing link that the reader's session has presented. */
  links?: ReadonlySet<string> | undefined;
  /** Set if this object serves a single request. Costly intermediate results are then computed only once. */
  request?: string;
}

/** The node's own part in access decisions: what no account log holds. */
export interface Community {
  /** The roles that administrators gave an account, directly or through its groups, as they count for `owner`'s data. */
  rolesOf(account: string, owner?: string): ReadonlySet<string>;
  /** Whether the members of a role, as this node knows them, are too old to rely on. */
  isUnconfirmed?(role: string, owner: string): boolean;
  /** Whether visitors may read what is published or shared by link. */
  admitsVisitors: boolean;
  /** Whether an id alone opens this owner's unrestricted data, as in 0.2.0 (`sharing.readById`). */
  isReadById?(owner: string): boolean;
  isLocalOnly?(account: string): boolean;
  /** Whether the user belongs to another institution than this node. */
  isForeign?(account: string): boolean;
  /** Records that a record of another user was served. Called by the services, never by the decisions in this file. */
  onRead?(read: { actor: string | undefined; owner: string; kind: string; id: string }): void;
}

/** The account of a signed-in reader. A visitor reads other users' data as an anonymous caller does. */
export function userOf({ view }: Pick<Reader, 'view'>): string | undefined {
  const record = view?.get('account', view.account);
  return record && isVisitor(record) ? undefined : view?.account;
}

/**
 * Whether local-only data is closed to this reader. She could copy it, and the copy would follow her own account out of the
 * institution. That includes administrators, but not the master key, which has no account. Other owners' data is kept from a
 * reader whose proxy their rules forbid.
 */
export function isKeptLocal(reader: Reader, owner: string, community: Pick<Community, 'isLocalOnly'>): boolean {
  if (!community.isLocalOnly?.(owner)) return reader.hasForbiddenProxy?.(owner) ?? false;
  return reader.view ? !community.isLocalOnly(reader.view.account) : !isAdminInside(reader);
}

function isAdminInside({ admin, isProxied }: Reader): boolean {
  return admin && !isProxied;
}

/** Whether the record is published or accessible by link. */
export function isShared(record: Omit<Shown, 'sharedWith'>): boolean {
  return Boolean(record.importable || record.published) && !record.deleted && !record.purged;
}

/** Identifies a sharing link. It includes the slug, so changing the slug locks out the sessions that used the old link. */
export function linkKey({ id = '', slug }: Pick<Shown, 'slug'> & { id?: string }): string {
  return id + derivedId(id, 'link', slug ?? '').slice(0, 8);
}

/** Whether the reader may read a history, page, visualization or workflow. */
export function mayRead(
  reader: Reader,
  owner: string,
  record: Shown & { id?: string },
  community: Pick<Community, 'admitsVisitors' | 'isReadById' | 'isLocalOnly'>,
): boolean {
  if (isKeptLocal(reader, owner, community)) return false;
  if (reader.admin || reader.view?.account === owner) return true;
  if (record.deleted || record.purged) return false;
  const account = userOf(reader);
  if (account === undefined && !community.admitsVisitors) return false;
  if (record.published || (account !== undefined && Object.hasOwn(record.sharedWith, account))) return true;
  return Boolean(record.importable && (reader.links?.has(linkKey(record)) || community.isReadById?.(owner)));
}

/** As `mayRead`. In addition, a readable page of the owner that embeds `embedded` counts as the record's link. */
export function mayReadShown(
  reader: Reader,
  view: AccountView,
  record: Shown & { id: string },
  community: Community,
  embedded = record.id,
): boolean {
  if (mayRead(reader, view.account, record, community)) return true;
  if (!record.importable || !isReferenced(reader, view, embedded, community)) return false;
  return mayRead({ ...reader, links: new Set([linkKey(record)]) }, view.account, record, community);
}

const referencesOfRequests = new WeakMap<Reader, { view: AccountView; ids: ReadonlySet<string> }>();

function isReferenced(reader: Reader, view: AccountView, id: string, community: Community): boolean {
  const known = referencesOfRequests.get(reader);
  if (known?.view === view) return known.ids.has(id);
  const ids = referencedIds(view, (shown) => mayRead(reader, view.account, shown, community));
  if (reader.request !== undefined) referencesOfRequests.set(reader, { view, ids });
  return ids.has(id);
}

/** Whether the reader may read a dataset, collection, job or invocation in its owner's `view`. */
export function mayReadItem(
  reader: Reader,
  view: AccountView,
  kind: ItemKind,
  id: string,
  community: Community,
): boolean {
  const record = view.get(kind, id);
  if (record === undefined || !isServed(view, id)) return false;
  if (isKeptLocal(reader, view.account, community)) {
    // An administrator must still be able to inspect and cancel the work that runs on her node.
    return (kind === 'job' || kind === 'invocation') && isAdminInside(reader);
  }
  if (reader.admin || reader.view?.account === view.account) return true;
  const isReadable = (historyId: string, embedded?: string) => {
    const history = view.get('history', historyId);
    return history !== undefined && mayReadShown(reader, view, history, community, embedded);
  };
  const hasPathTo = (dataset: DatasetRecord) => {
    if (community.isReadById?.(view.account) || mayManage(reader, view, dataset, community)) return true;
    if (libraryAround(view, dataset.history)) {
      // Those who may restore a deleted library dataset still see it.
      return !isDeletedInLibrary(view, dataset) || mayManage(reader, view, { manage: dataset.modify }, community);
    }
    if (view.get('history', dataset.history)?.deleted) return false;
    if (isGrant(view, dataset) || isReadable(dataset.history)) return true;
    return [dataset.id, id].some((embedded) => isReferenced(reader, view, embedded, community));
  };
  const isOpen = (datasetId: string) => {
    const dataset = view.get('dataset', datasetId);
    return dataset !== undefined && passes(reader, view, dataset, community) && hasPathTo(dataset);
  };
  switch (kind) {
    case 'dataset':
      return isOpen(id);
    case 'collection':
      return isReadable(record.history) || isReadable(record.history, id);
    case 'job':
      return areOutputsOpen(view, record as JobRecord, {
        dataset: isOpen,
        collection: (collection) => mayReadItem(reader, view, 'collection', collection, community),
      });
    case 'invocation':
      // An invocation reveals its workflow, which is shared separately.
      return false;
  }
}

/** A job's parameters can reveal any of its outputs, so the reader needs each of them, or the owner's copy of it. */
function areOutputsOpen(
  view: AccountView,
  job: JobRecord,
  isOpen: Record<'dataset' | 'collection', (id: string) => boolean>,
): boolean {
  const kind = Object.keys(job.outputs).length > 0 ? 'dataset' : 'collection';
  const outputs = Object.entries(kind === 'dataset' ? job.outputs : (job.outputCollections ?? {}));
  // The record of a copied or imported job may have discovered datasets only.
  if (outputs.length === 0) return !isUpload(job) && view.madeBy(job.id).some(isOpen.dataset);
  const isWhollyOpen = (id: string) => {
    if (!isOpen[kind](id)) return false;
    const record = kind === 'collection' ? view.get(kind, id) : undefined;
    return record === undefined || [...datasetsIn(view, record)].every((one) => isOpen.dataset(one.id));
  };
  const closed = new Map(outputs.filter(([, id]) => !isWhollyOpen(id)));
  if (closed.size === 0) return true;
  for (const id of kind === 'dataset' ? view.madeBy(job.id) : (view.changes?.collectionsMadeBy?.(job.id) ?? [])) {
    const output = view.get(kind, id)?.output;
    if (output !== undefined && closed.has(output) && isWhollyOpen(id)) closed.delete(output);
  }
  // The copy of a history leaves deleted outputs behind. An upload's parameters would still name them.
  const isLeftBehind = (id: string) => {
    const record = view.get(kind, id);
    return record?.deleted && !isUpload(job) && restrictionOf(view, record).length === 0;
  };
  return closed.size < outputs.length && [...closed.values()].every(isLeftBehind);
}

/** `mayReadItem` for one request. It remembers its answers, because deciding on a job reads all of the job's outputs. */
export function readableBy(reader: Reader, view: AccountView, community: Community): MayRead {
  const decided = new Map<string, boolean>();
  const decide: MayRead = (kind, id) => {
    if (kind !== 'elements') return mayReadItem(reader, view, kind, id, community);
    const record = mayRead('collection', id) ? view.get('collection', id) : undefined;
    return record !== undefined && [...datasetsIn(view, record)].every((one) => mayRead('dataset', one.id));
  };
  const mayRead: MayRead = (kind, id) => {
    const answer = decided.get(kind + id) ?? decide(kind, id);
    decided.set(kind + id, answer);
    return answer;
  };
  return mayRead;
}

export function mayReadDataset(
  reader: Reader,
  view: AccountView,
  { id }: DatasetRecord,
  community: Community,
): boolean {
  return mayReadItem(reader, view, 'dataset', id, community);
}

/** Nothing of a purged user is served, except the libraries that she created: they belong to the institution. */
export function isServed(view: AccountView, id: string): boolean {
  if (!isPurged(view)) return true;
  return Boolean(view.get('library', id) ?? libraryAround(view, view.get('dataset', id)?.history ?? id));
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
function passes(reader: Reader, view: AccountView, record: DatasetRecord, community: Community): boolean {
  const account = userOf(reader);
  const library = libraryAround(view, record.history);
  if (library && !mayEnterLibrary(reader, view, library, community)) return false;
  if (account !== undefined) return hasAccess(account, view, record, community);
  if (!community.admitsVisitors || restrictionOf(view, record).length > 0) return false;
  // A reference in a page or collection is not enough for a visitor: the owner must have opened the data itself.
  const history = view.get('history', record.history);
  return library !== undefined || record.access !== undefined || (history !== undefined && isShared(history));
}

/** The library that a dataset is in, by the folder that stands as its history. */
export function libraryAround(view: AccountView, folder: string): LibraryRecord | undefined {
  const library = view.get('libraryFolder', folder)?.library;
  return library === undefined ? undefined : view.get('library', library);
}

/** `view`: the owner's. */
export function mayEnterLibrary(
  reader: Reader,
  view: AccountView,
  { access, deleted }: Pick<LibraryRecord, 'access' | 'deleted'>,
  community: Community,
): boolean {
  if (isKeptLocal(reader, view.account, community)) return false;
  if (reader.admin || reader.view?.account === view.account) return true;
  const account = userOf(reader);
  if (deleted) return false;
  if (!access?.length) return account !== undefined || community.admitsVisitors;
  return account !== undefined && access.some((role) => hasRole(account, view, role, community));
}

/** Whether an account other than the owner's has all the roles of a dataset's restriction. */
export function hasAccess(
  account: string,
  view: AccountView,
  record: Pick<DatasetRecord, 'access' | 'copiedFrom'>,
  community: Pick<Community, 'rolesOf' | 'isUnconfirmed'>,
): boolean {
  return restrictionOf(view, record).every((role) => hasRole(account, view, role, community));
}

/** Whether an account may say who reads a dataset. */
export function mayManage(
  reader: Reader,
  view: AccountView,
  { manage }: Pick<DatasetRecord, 'manage'>,
  community: Pick<Community, 'rolesOf' | 'isUnconfirmed'>,
): boolean {
  const account = reader.view?.account;
  if (reader.admin || account === view.account) return true;
  return account !== undefined && (manage ?? []).some((role) => hasRole(account, view, role, community));
}

/**
 * A user's private role has her account's id, and a sharing role is in the owner's log.
 * Error: `sharing/rights-unconfirmed`, because a plain refusal would silently leave the data out of copies and exports.
 */
export function hasRole(
  account: string,
  view: AccountView,
  role: string,
  community: Pick<Community, 'rolesOf' | 'isUnconfirmed'>,
): boolean {
  if (role === account || view.get('role', role)?.users.includes(account)) return true;
  if (!community.rolesOf(account, view.account).has(role)) return false;
  if (community.isUnconfirmed?.(role, view.account)) throw sharingErrors('rights-unconfirmed');
  return true;
}
