/**
 * Data libraries: made by administrators, read by everybody whom they do not shut out. Several logs can hold parts of one
 * library. This file sees them as one view, and changes them through `LibraryWriter`. See docs/decisions/023-libraries.md.
 */

import type { EntryPayload } from '../../../protocol/account/entries.js';
import type { Draft, JsonObject } from '../../../protocol/account/entry.js';
import type {
  AccountView,
  DatasetRecord,
  LibraryFolderRecord,
  LibraryRecord,
} from '../../../protocol/account/records.js';
import type { AccountLog } from '../../../protocol/log/account-log.js';
import type { Clock } from '../../../protocol/runtime/clock.js';
import type { Discarded } from '../model-store/import.js';
import type { ReadStore } from '../model-store/read.js';
import {
  type Community,
  hasRole,
  mayEnterLibrary,
  mayReadDataset,
  type Reader,
  readableBy,
} from '../sharing/access.js';
import { type AtOtherHomes, noteRead, Owners } from '../sharing/owners.js';
import { appendCopies, COPIES_MAX, type CopySource } from './dataset-copies.js';
import { libraryErrors } from './errors.js';
import { libraryDrafts } from './import.js';
import type { LibraryHost } from './library-finder.js';
import { contributionLink, LibraryWriter } from './library-writer.js';

export interface LibrariesDeps {
  log: Pick<AccountLog, 'append' | 'view' | 'accounts' | 'ownerOf' | 'listedFor'>;
  ids: { next(): string };
  clock: Pick<Clock, 'now'>;
  community: Community;
  /** Undefined outside a network. */
  otherHomes?: () => AtOtherHomes;
  libraryHost?: LibraryHost | undefined;
}

/** `view` has all of the library's records, under the account of its curator. */
export interface OwnedLibrary {
  view: AccountView;
  library: LibraryRecord;
}

export interface OwnedFolder extends OwnedLibrary {
  folder: LibraryFolderRecord;
  /** The user who may add to the folder. Set by `target`. */
  adder?: string | undefined;
}

export interface LibraryDataset extends OwnedFolder {
  dataset: DatasetRecord;
}

/** What roles can be given for. */
export type Right = 'add' | 'modify' | 'manage';
export type Rights = { [R in Right]?: string[] };
export type Restricted = { readonly [R in Right]?: readonly string[] | undefined };

export type LibraryChange = Omit<EntryPayload<'library.updated'>, 'id'>;
export type FolderChange = Omit<EntryPayload<'library_folder.updated'>, 'id'>;

const FOLDERS_MAX = 50_000;
const DEPTH_MAX = 50;

export class Libraries {
  readonly writer: LibraryWriter;
  private readonly owners: Owners;

  constructor(private readonly deps: LibrariesDeps) {
    this.owners = new Owners(deps);
    this.writer = new LibraryWriter(deps);
  }

  /** Those that the reader may look into; deleted ones only for who may bring them back. */
  async list(reader: Reader, deleted: boolean | undefined): Promise<OwnedLibrary[]> {
    const found: OwnedLibrary[] = [];
    for (const view of await this.owners.libraries()) {
      const library = view.get('library', view.library);
      if (library === undefined || !mayEnterLibrary(reader, view, library, this.deps.community)) continue;
      if (deleted === undefined || deleted === (library.deleted ?? false)) found.push({ view, library });
    }
    return found;
  }

  /** Errors: `libraries/not-found`. */
  async get(reader: Reader, id: string): Promise<OwnedLibrary> {
    const view = await this.owners.viewWith(id);
    const library = view?.get('library', id);
    if (view === undefined || library === undefined || !mayEnterLibrary(reader, view, library, this.deps.community)) {
      throw libraryErrors('not-found', { what: 'library', id });
    }
    return { view, library };
  }

  /** Errors: `libraries/not-found`. */
  async folder(reader: Reader, id: string): Promise<OwnedFolder> {
    const view = await this.owners.viewWith(id);
    const found = view && folderIn(view, id);
    if (found === undefined || !mayEnterLibrary(reader, found.view, found.library, this.deps.community)) {
      throw libraryErrors('not-found', { what: 'folder', id });
    }
    return found;
  }

  /** A folder that takes something from the reader. Errors: `libraries/not-found`, `libraries/not-allowed`, `libraries/deleted`. */
  async target(reader: Reader, id: string): Promise<OwnedFolder> {
    const found = await this.folder(reader, id);
    this.require(reader, found.view, found.folder, 'add', 'add anything');
    refuseDeleted(found);
    this.refuseLocalOnly(reader.view, found.view);
    return { ...found, adder: reader.view?.account };
  }

  /** Errors: `libraries/not-found`. */
  async dataset(reader: Reader, id: string): Promise<LibraryDataset> {
    const view = await this.owners.viewWith(id);
    const dataset = view?.get('dataset', id);
    const place = view && dataset && folderIn(view, dataset.history);
    if (place === undefined || dataset === undefined || !this.mayRead(reader, place.view, dataset)) {
      throw libraryErrors('not-found', { what: 'library dataset', id });
    }
    noteRead(this.deps.community, reader, place.view, 'dataset', id);
    return { ...place, dataset };
  }

  mayRead(reader: Reader, view: AccountView, dataset: DatasetRecord): boolean {
    return mayReadDataset(reader, view, dataset, this.deps.community);
  }

  may(reader: Reader, view: AccountView, item: Restricted, right: Right): boolean {
    const account = reader.view?.account;
    if ((reader.admin && !this.writer.isForeign(view)) || account === view.account) return true;
    return (
      account !== undefined && (item[right] ?? []).some((role) => hasRole(account, view, role, this.deps.community))
    );
  }

  /** Errors: `libraries/not-allowed`. */
  require(reader: Reader, view: AccountView, item: Restricted, right: Right, what: string): void {
    if (!this.may(reader, view, item, right)) throw libraryErrors('not-allowed', { what });
  }

  /** The log for a new library if no administrator's account is at home here. Undefined beside older members. */
  institutionLog(): string | undefined {
    const host = this.deps.libraryHost;
    return host?.isUpgraded() ? host.ownInstitution() : undefined;
  }

  /** By an administrator, which the door has checked. Errors: `libraries/no-name`. */
  async create(account: string, given: { name: string } & LibraryChange): Promise<OwnedLibrary> {
    const [id, root] = [this.deps.ids.next(), this.deps.ids.next()];
    const name = named('library', given.name);
    const createdAt = this.deps.clock.now();
    const ofRoot: JsonObject = { id: root, library: id, name, createdAt };
    const { view } = await this.deps.log.append(account, (now) => [
      ...contributionLink({ library: id, account }, now),
      { type: 'library.created', payload: { ...said(given), id, root, name, createdAt } },
      { type: 'library_folder.created', payload: ofRoot },
    ]);
    return { view, library: view.get('library', id) as LibraryRecord };
  }

  /** What a model store says of libraries, by an administrator. Errors: `histories/bad-archive`, `libraries/too-many`. */
  async importStore(account: string, store: ReadStore, discarded: Discarded | undefined): Promise<OwnedLibrary[]> {
    const { ids, clock, log } = this.deps;
    const { drafts, libraries } = libraryDrafts(store, { now: clock.now(), nextId: () => ids.next(), discarded });
    const folders = drafts.filter(({ type }) => type === 'library_folder.created').length;
    const { view } = await log.append(account, (now) => {
      if ([...now.list('libraryFolder')].length + folders > FOLDERS_MAX) {
        throw libraryErrors('too-many', { what: 'folders', max: FOLDERS_MAX });
      }
      return [...libraries.flatMap((library) => contributionLink({ library, account }, now)), ...drafts];
    });
    return libraries.flatMap((id) => {
      const library = view.get('library', id);
      return library ? [{ view, library }] : [];
    });
  }

  /** Errors: `libraries/not-allowed`, `libraries/no-name`, `libraries/deleted`, `libraries/older-members`. */
  async update(reader: Reader, { view: owner, library }: OwnedLibrary, change: LibraryChange): Promise<OwnedLibrary> {
    this.require(reader, owner, {}, 'modify', 'change a library');
    return this.write(reader, owner, library.id, change);
  }

  /** Who may do what; the root folder goes by the same. Errors: as `update`. */
  async setPermissions(
    reader: Reader,
    { view: owner, library }: OwnedLibrary,
    change: Rights & { access?: string[] },
  ): Promise<OwnedLibrary> {
    this.require(reader, owner, library, 'manage', 'change the permissions of a library');
    return this.write(reader, owner, library.id, change);
  }

  /** Errors: those of `target`, `libraries/no-name`, `libraries/too-deep`, `libraries/too-many`. */
  async createFolder(
    reader: Reader,
    parent: string,
    given: { name: string; description?: string | undefined },
  ): Promise<OwnedFolder> {
    const { view: owner, adder } = await this.target(reader, parent);
    const id = this.deps.ids.next();
    const { view } = await this.writer.adding(owner, adder).append(owner.account, (now) => {
      const place = folderIn(now, parent);
      if (place === undefined) throw libraryErrors('not-found', { what: 'folder', id: parent });
      return [this.folderDraft(now, id, place, given)];
    });
    return folderIn(view, id) as OwnedFolder;
  }

  /**
   * The ids of folders by their names below one that was given by `target`; those that are missing are made.
   * Errors: `libraries/no-name`, `libraries/too-deep`, `libraries/too-many`.
   */
  async foldersAt(
    { view: owner, folder, adder }: OwnedFolder,
    paths: readonly (readonly string[])[],
  ): Promise<string[]> {
    if (paths.every((path) => path.length === 0)) return paths.map(() => folder.id);
    let ids: string[] = [];
    await this.writer.adding(owner, adder).append(owner.account, (now) => {
      const root = folderIn(now, folder.id);
      if (root === undefined) throw libraryErrors('not-found', { what: 'folder', id: folder.id });
      const depth = pathOf(now, root.folder).length;
      const known = new Map<string, string>();
      for (const [parent, inner] of foldersByParent(now)) {
        for (const { id, name, deleted } of inner) if (!deleted) known.set(`${parent}/${name}`, id);
      }
      const drafts: Draft[] = [];
      ids = paths.map((path) => {
        if (depth + path.length > DEPTH_MAX) throw libraryErrors('too-deep', { max: DEPTH_MAX });
        return path.reduce((parent, given) => {
          const name = named('folder', given);
          const found = known.get(`${parent}/${name}`);
          if (found !== undefined) return found;
          const id = this.deps.ids.next();
          known.set(`${parent}/${name}`, id);
          drafts.push(this.folderDraft(now, id, root, { name }, parent));
          return id;
        }, folder.id);
      });
      return drafts;
    });
    return ids;
  }

  /** Errors: `libraries/not-allowed`, `libraries/no-name`, `libraries/deleted`, `libraries/is-root`. */
  async updateFolder(reader: Reader, { view: owner, folder }: OwnedFolder, change: FolderChange): Promise<OwnedFolder> {
    const isOfRights = change.add ?? change.modify ?? change.manage ?? change.deleted;
    this.require(reader, owner, folder, isOfRights === undefined ? 'modify' : 'manage', 'change this folder');
    if (change.deleted !== undefined && folder.parent === undefined) throw libraryErrors('is-root');
    const name = change.name === undefined ? {} : { name: named('folder', change.name) };
    const { view } = await this.writer.editing(owner, reader.view?.account).append(owner.account, (now) => {
      const record = now.get('libraryFolder', folder.id) ?? folder;
      const isText = change.name !== undefined || change.description !== undefined;
      if (record.deleted && isText) throw libraryErrors('deleted', { what: 'folder', name: record.name });
      const fields = said({ ...change, ...name });
      if (Object.keys(fields).length === 0) return [];
      return [{ type: 'library_folder.updated', payload: { ...fields, id: folder.id } }];
    });
    return folderIn(view, folder.id) as OwnedFolder;
  }

  /**
   * Copies into a folder, all or none; they share the bytes with their originals.
   * Errors: `libraries/not-ready`, `libraries/too-many`, `log/not-home`.
   */
  addCopies(
    { view: owner, folder, adder }: OwnedFolder,
    sources: readonly CopySource[],
    message: string,
  ): Promise<DatasetRecord[]> {
    for (const { view } of sources) this.refuseLocalOnly(view, owner);
    // The library's owner gets the job, but not the inputs that only the contributor may read.
    const given = sources.map(
      (one): CopySource => ({ ...one, mayRead: (kind, id) => kind === 'job' && one.mayRead?.(kind, id) === true }),
    );
    // A copy can share its original's job only in the curator's log, because readers see no other account's jobs.
    const sharesJobs = this.writer.logFor(owner, adder) === owner.account;
    const target = { log: this.writer.adding(owner, adder), account: owner.account, sharesJobs };
    return appendCopies(this.deps, target, folder.id, given, message ? { message } : {});
  }

  /** What the reader may read in a folder and further down, with the names of the folders around it. */
  readableIn(reader: Reader, { view, folder }: OwnedFolder): { dataset: DatasetRecord; folders: string[] }[] {
    const children = foldersByParent(view);
    const found: { dataset: DatasetRecord; folders: string[] }[] = [];
    const walk = ({ id, name, deleted }: LibraryFolderRecord, above: string[]) => {
      if (deleted || found.length > COPIES_MAX) return;
      const folders = [...above, name];
      for (const dataset of view.items(id).datasets) {
        if (!dataset.deleted && this.mayRead(reader, view, dataset)) found.push({ dataset, folders });
      }
      for (const inner of children.get(id) ?? []) walk(inner, folders);
    };
    walk(folder, []);
    noteRead(this.deps.community, reader, view, 'libraryFolder', folder.id);
    return found;
  }

  /** Everything in a folder that the reader may read, those further down included, into a history of hers. */
  async copyOut(reader: Reader & { account: string }, owned: OwnedFolder, history: string): Promise<DatasetRecord[]> {
    const found = this.readableIn(reader, owned).map(({ dataset }) => dataset);
    return this.copyDatasets(reader, owned, found, history);
  }

  /** Into a history of the reader's. Errors: as `addCopies`. */
  copyDatasets(
    reader: { account: string } & Partial<Reader>,
    { view, library }: OwnedLibrary,
    datasets: readonly DatasetRecord[],
    history: string,
  ): Promise<DatasetRecord[]> {
    const { account } = reader;
    const mayRead = readableBy({ view: undefined, admin: false, ...reader }, view, this.deps.community);
    const sources = datasets.map((record) => ({ view, record, mayRead }));
    // What was shut in with the library does not come to be everybody's by being copied.
    const target = { log: this.deps.log, account, sharesJobs: true };
    return appendCopies(this.deps, target, history, sources, library.access?.length ? { access: [account] } : {});
  }

  private refuseLocalOnly(source: AccountView | undefined, library: AccountView): void {
    const { isLocalOnly } = this.deps.community;
    if (source && isLocalOnly?.(source.account) && !isLocalOnly(library.account)) throw libraryErrors('local-only');
  }

  private async write(reader: Reader, owner: AccountView, id: string, change: LibraryChange): Promise<OwnedLibrary> {
    const name = change.name === undefined ? {} : { name: named('library', change.name) };
    const fields = said({ ...change, ...name });
    const { add, modify, manage } = change;
    const ofRoot = said({ ...name, add, modify, manage });
    const { view } = await this.writer.editing(owner, reader.view?.account).append(owner.account, (now) => {
      const record = now.get('library', id);
      if (record === undefined) throw libraryErrors('not-found', { what: 'library', id });
      if (record.deleted && change.deleted === undefined) {
        throw libraryErrors('deleted', { what: 'library', name: record.name });
      }
      const drafts: Draft[] = [];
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
    { view, library, folder }: OwnedFolder,
    given: { name: string; description?: string | undefined },
    parent = folder.id,
  ): Draft {
    if (pathOf(view, folder).length >= DEPTH_MAX) throw libraryErrors('too-deep', { max: DEPTH_MAX });
    if ([...now.list('libraryFolder')].length >= FOLDERS_MAX) {
      throw libraryErrors('too-many', { what: 'folders', max: FOLDERS_MAX });
    }
    const { add, modify, manage } = folder;
    const fields = said({ add, modify, manage, description: given.description });
    const place = { id, library: library.id, parent, createdAt: this.deps.clock.now() };
    return { type: 'library_folder.created', payload: { ...fields, ...place, name: named('folder', given.name) } };
  }
}

/** Undefined: no folder, or one whose library has not arrived. */
export function folderIn(view: AccountView, id: string): OwnedFolder | undefined {
  const folder = view.get('libraryFolder', id);
  const library = folder && view.get('library', folder.library);
  return folder && library && { view, library, folder };
}

/** From the root to the folder itself. */
export function pathOf(view: AccountView, folder: LibraryFolderRecord): LibraryFolderRecord[] {
  const path = [folder];
  for (let at = folder; at.parent !== undefined && path.length <= DEPTH_MAX; ) {
    const above = view.get('libraryFolder', at.parent);
    if (above === undefined) break;
    path.unshift(above);
    at = above;
  }
  return path;
}

/** What is directly in each folder of an account, by the folder above. */
export function foldersByParent(view: AccountView): Map<string, LibraryFolderRecord[]> {
  const found = new Map<string, LibraryFolderRecord[]>();
  for (const folder of view.list('libraryFolder')) {
    if (folder.parent === undefined) continue;
    const known = found.get(folder.parent);
    if (known) known.push(folder);
    else found.set(folder.parent, [folder]);
  }
  return found;
}

function refuseDeleted({ view, library, folder }: OwnedFolder): void {
  if (library.deleted) throw libraryErrors('deleted', { what: 'library', name: library.name });
  const deleted = pathOf(view, folder).find((one) => one.deleted);
  if (deleted) throw libraryErrors('deleted', { what: 'folder', name: deleted.name });
}

function named(what: string, name: string): string {
  const trimmed = name.trim();
  if (trimmed === '') throw libraryErrors('no-name', { what });
  return trimmed;
}

function said(fields: object): JsonObject {
  return Object.fromEntries(Object.entries(fields).filter(([, value]) => value !== undefined)) as JsonObject;
}
