/**
 * The rules for controlled copies, which even their holder reads only with the original's roles. Every view of an
 * account carries the guard that knows those roles, so a reader needs nothing but the view.
 * See docs/design/decisions/127-controlled-copies.md.
 */
import type { CopyAccess, CopyControl } from '../../../protocol/account/copy-control.js';
import { createDraftEntry, type LogEntryPayload } from '../../../protocol/account/entries.js';
import type { DraftLogEntry } from '../../../protocol/account/entry.js';
import { ROLES_PER_PERMISSION_MAX } from '../../../protocol/account/kind.js';
import { listImportedServers } from '../../../protocol/account/read-only.js';
import { type AccountView, type DatasetRecord, getDatasetContent } from '../../../protocol/account/records.js';
import { MultiLogDataLibraryView } from '../libraries/library-view.js';
import { controlledCopyErrors } from './errors.js';
import { getOwnerView } from './owner-view.js';
import { getRequiredRoles } from './restrictions.js';

type Copy = Pick<DatasetRecord, 'control'>;

/** Maximum number of sharing roles' users that a copy lists, so that its entry stays small. */
const LISTED_USERS_MAX = 100;

const NOTICES = {
  closed: 'This is a copy of restricted data, and its holder no longer has the roles that the original requires.',
  unconfirmed: 'This is a copy of restricted data, whose roles this node cannot check at the moment.',
};

export function hasControlledCopies(view: AccountView): boolean {
  return Boolean(getOwnerView(view).controlledCopies?.().size);
}

/** Updates the roles that an account's copies depend on. Requests do this for the accounts that they read. */
export async function refreshCopyControls(view: AccountView | undefined): Promise<void> {
  const owner = view && getOwnerView(view);
  if (owner && (hasControlledCopies(owner) || owner.placeholderCopies?.().size))
    await owner.copyGuard?.refresh(view.account);
}

/** Returns the control of a copy, unless it has none or its original is unrestricted now. */
export function getCopyControl(view: AccountView, { control: stored }: Copy): CopyControl | undefined {
  if (!stored) return undefined;
  const control = getOwnerView(view).copyGuard?.getCurrent(view.account, stored) ?? stored;
  return isRestrictive(control) ? control : undefined;
}

export function isRestrictive({ access, library = [] }: CopyControl): boolean {
  return access.length > 0 || library.length > 0;
}

/** Whether a copy's control admits its holder, and also `reader`. A copy that its holder has lost is closed to all. */
export function getCopyAccess(view: AccountView, record: Copy, reader = view.account): CopyAccess {
  const control = getCopyControl(view, record);
  if (control === undefined) return 'open';
  const of = (user: string) => getOwnerView(view).copyGuard?.getAccess(view.account, control, user) ?? 'unconfirmed';
  const own = of(view.account);
  return own === 'open' && reader !== view.account ? of(reader) : own;
}

/**
 * Like `getCopyAccess`, for callers that leave closed copies out.
 * @throws `copies/unconfirmed`, because a result without such a copy would pass for a complete one
 */
export function isCopyOpen(view: AccountView, record: Copy, reader?: string): boolean {
  const access = getCopyAccess(view, record, reader);
  if (access === 'unconfirmed') throw controlledCopyErrors('unconfirmed');
  return access === 'open';
}

/** @throws `copies/closed`, `copies/unconfirmed` */
export function assertCopyOpen(view: AccountView, record: DatasetRecord | undefined): void {
  if (record && !isCopyOpen(view, record)) throw controlledCopyErrors('closed', { name: record.name });
}

/** Whether a dataset has no control, or the user manages its original. */
export function mayLiftControl(view: AccountView, record: Copy, user = view.account): boolean {
  const control = getCopyControl(view, record);
  return control === undefined || getOwnerView(view).copyGuard?.isManager(view.account, control, user) === true;
}

/** Whether a change of permissions gives nobody but the holder a right that they did not have. */
export function isClosingChange(
  holder: string,
  record: Pick<DatasetRecord, 'manage'>,
  { access, manage = [], modify = [] }: { access?: string[]; manage?: string[]; modify?: string[] },
): boolean {
  // A reader needs all access roles, and only the holder has their private one.
  const isPrivate = access?.includes(holder) ?? false;
  return isPrivate && modify.length === 0 && manage.every((role) => role === holder || record.manage?.includes(role));
}

/** Returns a copy with only the state, datatype and size of its content, which the history's totals have anyway. */
export function toClosedCopy(view: AccountView, record: DatasetRecord, access: keyof typeof NOTICES): DatasetRecord {
  const { moreFiles: _files, inspected: _inspected, hashes: _hashes, unindexed: _unindexed, ...rest } = record;
  const stored = getDatasetContent(view, record);
  const content = stored && {
    ...{ state: stored.state, extension: stored.extension, size: stored.size, deferred: stored.deferred },
    ...{ files: [], peek: '', blurb: '', info: '', metadata: {} },
  };
  return { ...rest, content, info: NOTICES[access], metadata: {} };
}

/** Builds a control from role ids. `usersOf` returns the users of a sharing role, and nothing for other roles. */
export function buildCopyControl(
  { access, library, manage, ...source }: Omit<CopyControl, 'access'> & { access: readonly string[] },
  holder: string,
  usersOf: (role: string) => readonly string[] | undefined,
): CopyControl {
  let left = LISTED_USERS_MAX;
  const expand = (role: string) => {
    const users = usersOf(role) ?? [];
    left -= users.length;
    return [role, ...users.filter((user) => left >= 0 || user === holder)];
  };
  return {
    ...source,
    access: access.length > ROLES_PER_PERMISSION_MAX ? [[source.owner]] : access.map(expand),
    ...(library && { library: library.flatMap(expand) }),
    manage: [...new Set(manage)].slice(0, ROLES_PER_PERMISSION_MAX).flatMap(expand),
  };
}

/** Returns the control that an original's present permissions give to a copy of `holder`. */
export function readOriginalControl(
  given: AccountView,
  original: DatasetRecord,
  { holder, followsLibrary }: { holder: string; followsLibrary: boolean },
): CopyControl {
  const view = getOwnerView(given);
  // The view may present itself as the account of the user who added the dataset.
  const owner = (view instanceof MultiLogDataLibraryView && view.parts[0]) || view;
  const library = view.get('library', view.get('libraryFolder', original.history)?.library ?? '');
  // An imported server's role only stands for the sign-in that the server required.
  const isOpen = listImportedServers(owner).some((server) => library?.access?.includes(server));
  const access = getRequiredRoles(view, original);
  const roles = {
    ...{ original: original.id, owner: owner.account, access },
    ...(followsLibrary && { library: isOpen ? [] : (library?.access ?? []) }),
    manage: [...(original.manage ?? []), ...((access.length === 0 && library?.manage) || [])],
  };
  return buildCopyControl(roles, holder, (role) => view.get('role', role)?.users);
}

/** Returns the control of a dataset in which `holder` gets the content of `source`, if it needs one. */
export function deriveCopyControl(view: AccountView, source: DatasetRecord, holder: string): CopyControl | undefined {
  if (source.control) return getCopyControl(view, source) ?? source.control;
  if (view.get('libraryFolder', source.history) === undefined) return undefined;
  const control = readOriginalControl(view, source, { holder, followsLibrary: true });
  return isRestrictive(control) && control.owner !== holder ? control : undefined;
}

/** Builds the entry that changes fields of a dataset which only its creation entry has. */
export function buildRestatedDatasetDraft(
  { id, history, hid, uuid, createdAt, name, extension }: DatasetRecord,
  fields: Partial<LogEntryPayload<'dataset.created'>>,
): DraftLogEntry {
  return createDraftEntry('dataset.created', { id, history, hid, uuid, createdAt, name, extension, ...fields });
}

/** Builds the entries that leave a copy to its holder. */
export function buildCopyReleaseDrafts(record: DatasetRecord): DraftLogEntry[] {
  const { id, content, made, control } = record;
  if (!control) return [];
  // Older versions have only a placeholder for the content.
  const restated = content && !made ? [buildRestatedDatasetDraft(record, { content, control: null })] : [];
  return [createDraftEntry('dataset.controlled', { id, control: null }), ...restated];
}
