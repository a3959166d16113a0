/**
 * Who may read and share what: pure. Galaxy's rules: a history is read by whom its owner names, or by who has its link; a
 * dataset by every user unless its owner has restricted it, and then by who has all of the roles that it asks for, also in
 * a shared history.
 *
 * An id says when and where a thing was made, so it can be guessed. Therefore a visitor reads only what somebody has said
 * to be for everybody: a dataset by itself, or the history that it is in.
 */
import {
  type AccountView,
  type DatasetRecord,
  isVisitor,
  type LibraryRecord,
  type Shown,
} from '../../../protocol/account/records.js';

/** Who reads. */
export interface Reader {
  /** Undefined: nobody of whom there is anything here. */
  view: AccountView | undefined;
  admin: boolean;
}

/** What reading goes by that stands in no log. */
export interface Community {
  /** Roles that this node's administrators gave an account, also by its groups. */
  rolesOf(account: string): ReadonlySet<string>;
  /** Whether visitors may read what is for everybody. */
  admitsVisitors: boolean;
}

/** Her account, when she has signed in. What is not her own, a visitor reads as somebody without a history here does. */
export function userOf({ view }: Pick<Reader, 'view'>): string | undefined {
  const record = view?.get('account', view.account);
  return record && isVisitor(record) ? undefined : view?.account;
}

/** Whether everyone who knows its address may read it. */
export function isShared(record: Omit<Shown, 'sharedWith'>): boolean {
  return Boolean(record.importable || record.published) && !record.deleted && !record.purged;
}

/** A history, a page, a visualisation. */
export function mayRead(
  reader: Reader,
  owner: string,
  record: Shown,
  { admitsVisitors }: Pick<Community, 'admitsVisitors'>,
): boolean {
  if (reader.admin || reader.view?.account === owner) return true;
  const account = userOf(reader);
  if (account === undefined) return admitsVisitors && isShared(record);
  const isNamed = Object.hasOwn(record.sharedWith, account);
  return isShared(record) || (isNamed && !record.deleted && !record.purged);
}

/** `view`: the owner's. */
export function mayReadDataset(
  reader: Reader,
  view: AccountView,
  record: DatasetRecord,
  community: Community,
): boolean {
  if (reader.admin || reader.view?.account === view.account) return true;
  const account = userOf(reader);
  const library = libraryAround(view, record.history);
  if (library && !mayEnterLibrary(reader, view, library, community)) return false;
  if (account !== undefined) return hasAccess(account, view, record, community);
  if (!community.admitsVisitors || record.access?.length) return false;
  // An open library is for everybody, and so is what stands in it.
  if (library) return true;
  const history = view.get('history', record.history);
  return record.access !== undefined || (history !== undefined && isShared(history));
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
  if (reader.admin || reader.view?.account === view.account) return true;
  const account = userOf(reader);
  if (deleted) return false;
  if (!access?.length) return account !== undefined || community.admitsVisitors;
  return account !== undefined && access.some((role) => hasRole(account, view, role, community));
}

/** Another account than the owner's. */
export function hasAccess(
  account: string,
  view: AccountView,
  { access }: Pick<DatasetRecord, 'access'>,
  community: Pick<Community, 'rolesOf'>,
): boolean {
  return (access ?? []).every((role) => hasRole(account, view, role, community));
}

/** Whether an account may say who reads a dataset. */
export function mayManage(
  reader: Reader,
  view: AccountView,
  { manage }: Pick<DatasetRecord, 'manage'>,
  community: Pick<Community, 'rolesOf'>,
): boolean {
  const account = reader.view?.account;
  if (reader.admin || account === view.account) return true;
  return account !== undefined && (manage ?? []).some((role) => hasRole(account, view, role, community));
}

/** A user's own role is called as her account; one that came of sharing stands in the log of who shared. */
export function hasRole(
  account: string,
  view: AccountView,
  role: string,
  { rolesOf }: Pick<Community, 'rolesOf'>,
): boolean {
  return role === account || rolesOf(account).has(role) || (view.get('role', role)?.users.includes(account) ?? false);
}
