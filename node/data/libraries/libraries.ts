/**
 * This folder implements data libraries, which administrators create and every user can read unless access is
 * restricted. Several account logs can hold parts of one library. This file is the library service: it reads them as
 * one view, and changes them through `DataLibraryLogWriter`. See docs/design/decisions/023-libraries.md.
 */

import type { LogEntryPayload } from '../../../protocol/account/entries.js';
import type { DraftLogEntry, JsonObject } from '../../../protocol/account/entry.js';
import type {
  AccountView,
  DatasetRecord,
  LibraryFolderRecord,
  LibraryRecord,
} from '../../../protocol/account/records.js';
import type { AccountLog } from '../../../protocol/log/account-log.js';
import type { Clock } from '../../../protocol/runtime/clock.js';
import { EventLoopYielder } from '../../../protocol/runtime/event-loop-yielder.js';
import type { DiscardedDataPolicy } from '../model-store/import.js';
import type { ParsedModelStore } from '../model-store/read.js';
import {
  createReadPermissionCheck,
  isReadBlockedByDataPlacement,
  mayAccessLibrary,
  mayReadDataset,
  type UserDataAccessSettings,
  type UserRequestingDataAccess,
} from '../sharing/access.js';
import type { SharedItemOwnerLookupDeps } from '../sharing/owners.js';
import { auditNonOwnerRead, type OtherNodeSharedItemAccess, SharedItemOwnerLookup } from '../sharing/owners.js';
import { getReaderView } from '../sharing/reader-view.js';
import { hasRole } from '../sharing/role-checks.js';
import {
  appendDatasetCopies,
  type DatasetCopySource,
  getNewLibraryDatasetFields,
  LIBRARY_DATASETS_PER_COPY_MAX,
} from './dataset-copies.js';
import { dataLibraryErrors } from './errors.js';
import { countLibraryFolders, listSubfolders, preloadLibraryFolders } from './folder-tree.js';
import { buildLibraryImportDrafts } from './import.js';
import type { MultiAccountLibraryServices } from './library-finder.js';
import { buildLibraryContributorLinkDrafts, DataLibraryLogWriter } from './library-writer.js';

export interface DataLibraryServiceDeps extends Pick<SharedItemOwnerLookupDeps, 'refreshRights'> {
  log: Pick<AccountLog, 'append' | 'view' | 'accounts' | 'ownerOf' | 'listedFor'>;
  ids: { next(): string };
  clock: Pick<Clock, 'now'>;
  community: UserDataAccessSettings;
  /** Gives access to items of users on other home nodes. Undefined on a standalone node. */
  otherHomes: (() => OtherNodeSharedItemAccess) | undefined;
  libraryHost: MultiAccountLibraryServices | undefined;
}

/** A library with a view of all its records. The view's account is the library's curator (its owner). */
export interface LibraryWithAccountView {
  view: AccountView;
  library: LibraryRecord;
}

export interface LibraryFolderWithAccountView extends LibraryWithAccountView {
  folder: LibraryFolderRecord;
  /** The user who is adding items to the folder. Set by the `target` method after checking the user's permission. */
  adder?: string | undefined;
}

export interface LibraryDataset extends LibraryFolderWithAccountView {
  dataset: DatasetRecord;
}

/** A library permission that can be granted to roles. */
export type LibraryPermission = 'add' | 'modify' | 'manage';
export type LibraryPermissionRoles = { [R in LibraryPermission]?: string[] };
export type ItemWithPermissions = { readonly [R in LibraryPermission]?: readonly string[] | undefined };

export type LibraryChange = Omit<LogEntryPayload<'library.updated'>, 'id'>;
export type LibraryFolderChange = Omit<LogEntryPayload<'library_folder.updated'>, 'id'>;

const FOLDERS_MAX = 50_000;
const DEPTH_MAX = 50;

interface DatasetInFolders {
  dataset: DatasetRecord;
  folders: string[];
}

export class DataLibraryService {
  readonly writer: DataLibraryLogWriter;
  private readonly owners: SharedItemOwnerLookup;

  constructor(private readonly deps: DataLibraryServiceDeps) {
    this.owners = new SharedItemOwnerLookup(deps);
    this.writer = new DataLibraryLogWriter(deps);
  }

  /** Lists the libraries that the reader may access. Deleted ones are only included for users who may undelete them. */
  async list(reader: UserRequestingDataAccess, deleted: boolean | undefined): Promise<LibraryWithAccountView[]> {
    const found: LibraryWithAccountView[] = [];
    const views = await this.owners.libraries(reader, (owner, view) => {
      const library = view?.get('library', view.library);
      return view && library
        ? mayAccessLibrary(reader, view, library, this.deps.community)
        : !isReadBlockedByDataPlacement(reader, owner, this.deps.community);
    });
    for (const view of views) {
      const library = view.get('library', view.library);
      if (library === undefined || !mayAccessLibrary(reader, view, library, this.deps.community)) continue;
      if (deleted === undefined || deleted === (library.deleted ?? false)) found.push({ view, library });
    }
    return found;
  }

  /**
   * Returns a library that the reader may access.
   * @throws `libraries/not-found`
   */
  async get(reader: UserRequestingDataAccess, id: string): Promise<LibraryWithAccountView> {
    const view = await this.owners.viewWith(id, reader);
    const library = view?.get('library', id);
    if (view === undefined || library === undefined || !mayAccessLibrary(reader, view, library, this.deps.community)) {
      throw dataLibraryErrors('not-found', { what: 'library', id });
    }
    await preloadLibraryFolders(view);
    return { view, library };
  }

  /**
   * Returns a library folder that the reader may access. A deleted folder and those below it remain visible only to
   * users who may change or restore it.
   * @throws `libraries/not-found`
   */
  async folder(reader: UserRequestingDataAccess, id: string): Promise<LibraryFolderWithAccountView> {
    const found = await this.findFolder(reader, id);
    const path = getLibraryFolderPath(found.view, found.folder);
    const may = (folder: ItemWithPermissions, right: LibraryPermission) => this.may(reader, found.view, folder, right);
    const isClosed = (folder: LibraryFolderRecord, depth: number) =>
      folder.deleted && !may(folder, 'modify') && !may(folder, 'manage') && !may(path[depth - 1] ?? {}, 'modify');
    if (path.some(isClosed)) throw dataLibraryErrors('not-found', { what: 'folder', id });
    return found;
  }

  private async findFolder(reader: UserRequestingDataAccess, id: string): Promise<LibraryFolderWithAccountView> {
    const view = await this.owners.viewWith(id, reader);
    const found = view && findLibraryFolder(view, id);
    if (found === undefined || !mayAccessLibrary(reader, found.view, found.library, this.deps.community)) {
      throw dataLibraryErrors('not-found', { what: 'folder', id });
    }
    await preloadLibraryFolders(found.view);
    return found;
  }

  /**
   * Returns a library folder, checking that the reader may add items to it.
   * @throws `libraries/not-found`, `libraries/not-allowed`, `libraries/deleted`
   */
  async target(reader: UserRequestingDataAccess, id: string): Promise<LibraryFolderWithAccountView> {
    const found = await this.findFolder(reader, id);
    this.require(reader, found.view, found.folder, 'add', 'add items to this folder');
    rejectDeleted(found);
    this.rejectLocalOnly(reader.view, found.view);
    return { ...found, adder: reader.view?.account };
  }

  /**
   * Returns a library dataset that the reader may read, as the reader sees it.
   * @throws `libraries/not-found`
   */
  async dataset(reader: UserRequestingDataAccess, id: string): Promise<LibraryDataset> {
    const view = await this.owners.viewWith(id, reader);
    const dataset = view?.get('dataset', id);
    const location = view && dataset && findLibraryFolder(view, dataset.history);
    if (location === undefined || dataset === undefined || !this.mayRead(reader, location.view, dataset)) {
      throw dataLibraryErrors('not-found', { what: 'library dataset', id });
    }
    auditNonOwnerRead(this.deps.community, reader, location.view, 'dataset', id);
    const shown = this.viewFor(reader, location.view);
    return { ...location, view: shown, dataset: shown.get('dataset', id) as DatasetRecord };
  }

  /** Returns what the reader sees of a library's datasets; see `getReaderView`. */
  viewFor(reader: UserRequestingDataAccess, view: AccountView): AccountView {
    return getReaderView(reader, view, this.deps.community);
  }

  mayRead(reader: UserRequestingDataAccess, view: AccountView, dataset: DatasetRecord): boolean {
    return mayReadDataset(reader, view, dataset, this.deps.community);
  }

  may(
    reader: UserRequestingDataAccess,
    view: AccountView,
    item: ItemWithPermissions,
    right: LibraryPermission,
  ): boolean {
    const account = reader.view?.account;
    if ((reader.admin && !this.writer.isForeign(view)) || account === view.account) return true;
    return (
      account !== undefined && (item[right] ?? []).some((role) => hasRole(reader, view, role, this.deps.community))
    );
  }

  /**
   * Checks that the reader has a permission on a library item. `what` names the action in the error message.
   * @throws `libraries/not-allowed`
   */
  require(
    reader: UserRequestingDataAccess,
    view: AccountView,
    item: ItemWithPermissions,
    right: LibraryPermission,
    what: string,
  ): void {
    if (!this.may(reader, view, item, right)) throw dataLibraryErrors('not-allowed', { what });
  }

  /** Returns the institution log's id, for new libraries when no administrator has this home node. */
  institutionLog(): string | undefined {
    return this.deps.libraryHost?.ownInstitution();
  }

  /**
   * Creates a library. The caller must have checked that the user is an administrator.
   * @throws `libraries/no-name`
   */
  async create(account: string, given: { name: string } & LibraryChange): Promise<LibraryWithAccountView> {
    const [id, root] = [this.deps.ids.next(), this.deps.ids.next()];
    const name = requireName('library', given.name);
    const createdAt = this.deps.clock.now();
    const ofRoot: JsonObject = { id: root, library: id, name, createdAt };
    const { view } = await this.deps.log.append(account, (now) => [
      ...buildLibraryContributorLinkDrafts({ library: id, account }, now),
      { type: 'library.created', payload: { ...definedFields(given), id, root, name, createdAt } },
      { type: 'library_folder.created', payload: ofRoot },
    ]);
    return { view, library: view.get('library', id) as LibraryRecord };
  }

  /**
   * Imports the libraries in a model store, on behalf of an administrator.
   * @throws `histories/bad-archive`, `libraries/too-many`
   */
  async importStore(
    account: string,
    store: ParsedModelStore,
    discarded: DiscardedDataPolicy | undefined,
  ): Promise<LibraryWithAccountView[]> {
    const { ids, clock, log } = this.deps;
    const { drafts, libraries } = buildLibraryImportDrafts(store, {
      now: clock.now(),
      nextId: () => ids.next(),
      discarded,
    });
    const folders = drafts.filter(({ type }) => type === 'library_folder.created').length;
    const { view } = await log.append(account, (now) => {
      if (countLibraryFolders(now) + folders > FOLDERS_MAX) {
        throw dataLibraryErrors('too-many', { what: 'folders', max: FOLDERS_MAX });
      }
      return [
        ...libraries.flatMap((library) => buildLibraryContributorLinkDrafts({ library, account }, now)),
        ...drafts,
      ];
    });
    return libraries.flatMap((id) => {
      const library = view.get('library', id);
      return library ? [{ view, library }] : [];
    });
  }

  /**
   * Changes a library's attributes.
   * @throws `libraries/not-allowed`, `libraries/no-name`, `libraries/deleted`
   */
  async update(
    reader: UserRequestingDataAccess,
    { view: owner, library }: LibraryWithAccountView,
    change: LibraryChange,
  ): Promise<LibraryWithAccountView> {
    // No role may delete or restore a whole library.
    if (change.deleted === undefined) this.require(reader, owner, library, 'modify', 'change this library');
    else if (!this.may(reader, owner, {}, 'modify')) throw dataLibraryErrors('admin-only');
    return this.write(reader, owner, library.id, change);
  }

  /**
   * Sets the permissions of a library and of its root folder.
   * @throws The same errors as `update`
   */
  async setPermissions(
    reader: UserRequestingDataAccess,
    { view: owner, library }: LibraryWithAccountView,
    change: LibraryPermissionRoles & { access?: string[] },
  ): Promise<LibraryWithAccountView> {
    this.require(reader, owner, library, 'manage', 'change the permissions of this library');
    return this.write(reader, owner, library.id, change);
  }

  /**
   * Creates a subfolder in a library folder.
   * @throws `libraries/no-name`, `libraries/too-deep`, `libraries/too-many`, and the errors of `target`
   */
  async createFolder(
    reader: UserRequestingDataAccess,
    parent: string,
    given: { name: string; description?: string | undefined },
  ): Promise<LibraryFolderWithAccountView> {
    const { view: owner, adder } = await this.target(reader, parent);
    const id = this.deps.ids.next();
    const { view } = await this.writer.adding(owner, adder).append(owner.account, (now) => {
      const location = findLibraryFolder(now, parent);
      if (location === undefined) throw dataLibraryErrors('not-found', { what: 'folder', id: parent });
      return [this.folderDraft(now, id, location, given)];
    });
    return findLibraryFolder(view, id) as LibraryFolderWithAccountView;
  }

  /**
   * Returns the folder id for each path below a folder returned by `target`, creating missing folders.
   * @param reader must be allowed to add to each existing subfolder that receives an item
   * @throws `libraries/not-allowed`, `libraries/no-name`, `libraries/too-deep`, `libraries/too-many`
   */
  async foldersAt(
    { view: owner, folder, adder }: LibraryFolderWithAccountView,
    paths: readonly (readonly string[])[],
    reader?: UserRequestingDataAccess,
  ): Promise<string[]> {
    if (paths.every((path) => path.length === 0)) return paths.map(() => folder.id);
    let ids: string[] = [];
    await this.writer.adding(owner, adder).append(owner.account, (now) => {
      const root = findLibraryFolder(now, folder.id);
      if (root === undefined) throw dataLibraryErrors('not-found', { what: 'folder', id: folder.id });
      const depth = getLibraryFolderPath(now, root.folder).length;
      const known = new Map<string, Map<string, string>>();
      const getIdsByName = (parent: string) => {
        const inner = () => listSubfolders(now, parent).filter(({ deleted }) => !deleted);
        const names = known.get(parent) ?? new Map(inner().map(({ name, id }) => [name, id]));
        known.set(parent, names);
        return names;
      };
      const drafts: DraftLogEntry[] = [];
      ids = paths.map((path) => {
        if (depth + path.length > DEPTH_MAX) throw dataLibraryErrors('too-deep', { max: DEPTH_MAX });
        // The deepest folder of the path that already exists decides the permissions.
        let existing = root;
        const last = path.reduce((parent, given) => {
          const name = requireName('folder', given);
          const found = getIdsByName(parent).get(name);
          if (found !== undefined) {
            existing = findLibraryFolder(now, found) ?? existing;
            return found;
          }
          const id = this.deps.ids.next();
          getIdsByName(parent).set(name, id);
          drafts.push(this.folderDraft(now, id, existing, { name }, parent));
          return id;
        }, folder.id);
        if (reader) this.require(reader, now, existing.folder, 'add', `add items to "${existing.folder.name}"`);
        return last;
      });
      return drafts;
    });
    return ids;
  }

  /**
   * Changes a library folder's attributes or permissions.
   * @throws `libraries/not-allowed`, `libraries/no-name`, `libraries/deleted-folder`, `libraries/is-root`
   */
  async updateFolder(
    reader: UserRequestingDataAccess,
    { view: owner, folder }: LibraryFolderWithAccountView,
    change: LibraryFolderChange,
  ): Promise<LibraryFolderWithAccountView> {
    const isOfRights = change.add ?? change.modify ?? change.manage ?? change.deleted;
    this.require(reader, owner, folder, isOfRights === undefined ? 'modify' : 'manage', 'change this folder');
    if (change.deleted !== undefined && folder.parent === undefined) throw dataLibraryErrors('is-root');
    const name = change.name === undefined ? {} : { name: requireName('folder', change.name) };
    const { view } = await this.writer.editing(owner, reader.view?.account).append(owner.account, (now) => {
      const record = now.get('libraryFolder', folder.id) ?? folder;
      const isText = change.name !== undefined || change.description !== undefined;
      if (record.deleted && isText) throw dataLibraryErrors('deleted-folder', { name: record.name });
      const fields = definedFields({ ...change, ...name });
      if (Object.keys(fields).length === 0) return [];
      return [{ type: 'library_folder.updated', payload: { ...fields, id: folder.id } }];
    });
    return findLibraryFolder(view, folder.id) as LibraryFolderWithAccountView;
  }

  /**
   * Copies datasets into a library folder. The copies share their content with the originals.
   * @throws `libraries/not-ready`, `libraries/too-many`, `log/not-home`
   */
  addCopies(
    { view: owner, folder, adder }: LibraryFolderWithAccountView,
    sources: readonly DatasetCopySource[],
    message: string,
  ): Promise<DatasetRecord[]> {
    for (const { view } of sources) this.rejectLocalOnly(view, owner);
    // Copy the job to the library, but not references to inputs that only the contributor may read.
    const given = sources.map(
      (one): DatasetCopySource => ({
        ...one,
        mayRead: (kind, id) => kind === 'job' && one.mayRead?.(kind, id) === true,
      }),
    );
    // A copy can refer to its original's job only in the library owner's log, because readers see no other account's
    // jobs.
    const sharesJobs = this.writer.logFor(owner, adder) === owner.account;
    const target = { log: this.writer.adding(owner, adder), account: owner.account, sharesJobs };
    const derivation = { kind: 'library-addition', user: adder ?? owner.account } as const;
    return appendDatasetCopies(
      this.deps,
      { ...target, ...derivation },
      folder.id,
      given,
      getNewLibraryDatasetFields(folder, message),
    );
  }

  /** Returns the readable datasets in a folder and its subfolders, with their paths. Stops at one more than `max`. */
  async listReadable(
    reader: UserRequestingDataAccess,
    place: LibraryFolderWithAccountView,
    max: number,
  ): Promise<DatasetInFolders[]> {
    const found: DatasetInFolders[] = [];
    const slices = new EventLoopYielder('listing a library folder');
    for (const one of this.walkFolder(reader, place)) {
      if (one) found.push(one);
      if (found.length > max) break;
      if (slices.isDue()) await slices.pause();
    }
    return found;
  }

  /** Yields undefined for each folder and omitted dataset, so that the caller can pause there too. */
  private *walkFolder(
    reader: UserRequestingDataAccess,
    { view, folder }: Pick<LibraryFolderWithAccountView, 'view' | 'folder'>,
    above: string[] = [],
  ): Generator<DatasetInFolders | undefined> {
    if (above.length === 0) auditNonOwnerRead(this.deps.community, reader, view, 'libraryFolder', folder.id);
    yield undefined;
    if (folder.deleted) return;
    const folders = [...above, folder.name];
    for (const dataset of this.viewFor(reader, view).items(folder.id).datasets)
      yield !dataset.deleted && this.mayRead(reader, view, dataset) ? { dataset, folders } : undefined;
    for (const inner of listSubfolders(view, folder.id))
      yield* this.walkFolder(reader, { view, folder: inner }, folders);
  }

  /** Copies all readable datasets in a folder and its subfolders into one of the reader's histories. */
  async copyOut(
    reader: UserRequestingDataAccess & { account: string },
    owned: LibraryFolderWithAccountView,
    history: string,
  ): Promise<DatasetRecord[]> {
    const found = (await this.listReadable(reader, owned, LIBRARY_DATASETS_PER_COPY_MAX)).map(({ dataset }) => dataset);
    return this.copyDatasets(reader, { ...owned, view: this.viewFor(reader, owned.view) }, found, history);
  }

  /**
   * Copies library datasets into one of the reader's histories.
   * @throws The same errors as `addCopies`
   */
  copyDatasets(
    reader: { account: string } & Partial<UserRequestingDataAccess>,
    { view }: LibraryWithAccountView,
    datasets: readonly DatasetRecord[],
    history: string,
  ): Promise<DatasetRecord[]> {
    const { account } = reader;
    const mayRead = createReadPermissionCheck({ view: undefined, admin: false, ...reader }, view, this.deps.community);
    const sources = datasets.map((record) => ({ view, record, mayRead }));
    const target = { log: this.deps.log, account, sharesJobs: true, kind: 'library-import' } as const;
    return appendDatasetCopies(this.deps, target, history, sources, {});
  }

  private rejectLocalOnly(source: AccountView | undefined, library: AccountView): void {
    const { isLocalOnly } = this.deps.community;
    if (source && isLocalOnly(source.account) && !isLocalOnly(library.account)) throw dataLibraryErrors('local-only');
  }

  private async write(
    reader: UserRequestingDataAccess,
    owner: AccountView,
    id: string,
    change: LibraryChange,
  ): Promise<LibraryWithAccountView> {
    const name = change.name === undefined ? {} : { name: requireName('library', change.name) };
    const fields = definedFields({ ...change, ...name });
    const { add, modify, manage } = change;
    const ofRoot = definedFields({ ...name, add, modify, manage });
    const { view } = await this.writer.editing(owner, reader.view?.account).append(owner.account, (now) => {
      const record = now.get('library', id);
      if (record === undefined) throw dataLibraryErrors('not-found', { what: 'library', id });
      if (record.deleted && change.deleted === undefined) {
        throw dataLibraryErrors('deleted', { what: 'library', name: record.name });
      }
      const drafts: DraftLogEntry[] = [];
      if (Object.keys(fields).length > 0) drafts.push({ type: 'library.updated', payload: { ...fields, id } });
      if (Object.keys(ofRoot).length > 0) {
        drafts.push({ type: 'library_folder.updated', payload: { ...ofRoot, id: record.root } });
      }
      return drafts;
    });
    return { view, library: view.get('library', id) as LibraryRecord };
  }

  private folderDraft(
    now: AccountView,
    id: string,
    { view, library, folder }: LibraryFolderWithAccountView,
    given: { name: string; description?: string | undefined },
    parent = folder.id,
  ): DraftLogEntry {
    if (getLibraryFolderPath(view, folder).length >= DEPTH_MAX) throw dataLibraryErrors('too-deep', { max: DEPTH_MAX });
    if (countLibraryFolders(now) >= FOLDERS_MAX) {
      throw dataLibraryErrors('too-many', { what: 'folders', max: FOLDERS_MAX });
    }
    const { add, modify, manage } = folder;
    const fields = definedFields({ add, modify, manage, description: given.description });
    const location = { id, library: library.id, parent, createdAt: this.deps.clock.now() };
    return {
      type: 'library_folder.created',
      payload: { ...fields, ...location, name: requireName('folder', given.name) },
    };
  }
}

/** Returns a folder with its library. Undefined if the folder is unknown or its library has not reached this node. */
export function findLibraryFolder(view: AccountView, id: string): LibraryFolderWithAccountView | undefined {
  const folder = view.get('libraryFolder', id);
  const library = folder && view.get('library', folder.library);
  return folder && library && { view, library, folder };
}

/** Returns the chain of folders from the library's root to the given folder. */
export function getLibraryFolderPath(view: AccountView, folder: LibraryFolderRecord): LibraryFolderRecord[] {
  const path = [folder];
  for (let at = folder; at.parent !== undefined && path.length <= DEPTH_MAX;) {
    const above = view.get('libraryFolder', at.parent);
    if (above === undefined) break;
    path.unshift(above);
    at = above;
  }
  return path;
}

function rejectDeleted({ view, library, folder }: LibraryFolderWithAccountView): void {
  if (library.deleted) throw dataLibraryErrors('deleted', { what: 'library', name: library.name });
  const deleted = getLibraryFolderPath(view, folder).find((one) => one.deleted);
  if (deleted) throw dataLibraryErrors('deleted', { what: 'folder', name: deleted.name });
}

function requireName(what: string, name: string): string {
  const trimmed = name.trim();
  if (trimmed === '') throw dataLibraryErrors('no-name', { what });
  return trimmed;
}

function definedFields(fields: object): JsonObject {
  return Object.fromEntries(Object.entries(fields).filter(([, value]) => value !== undefined)) as JsonObject;
}
