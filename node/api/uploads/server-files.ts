/**
 * Resolves upload requests that name existing files or folders, which must be in a file source. A folder is listed
 * before anything is created, so that the number of datasets is known.
 */

import { relative, resolve, sep } from 'node:path';
import { uploadErrors } from '../../data/datasets/errors.js';
import {
  type FileSourceLocation,
  type FolderFileSource,
  formatFileSourceUri,
  IMPORT_FOLDER_URI,
  isFileSourceUri,
  parseFileSourceUri,
  requireBrowsable,
  USER_FOLDER_URI,
  USER_IMPORT_FOLDER_URI,
} from '../../data/file-sources/file-sources.js';
import { type FileSourceDeps, getFileSourceDeps, listFileSource } from '../../data/file-sources/sources.js';
import { UPLOAD_ITEMS_MAX } from '../../jobs/submit/submission.js';
import { fileSourceErrors } from '../../remote/errors.js';
import type { ApiCaller, ApiDeps } from '../http/context.js';
import { apiErrors } from '../http/errors.js';
import { isAnonymousCaller } from '../http/required-caller.js';
import { type FileSourceAccessDeps, loadCallerFileSources, toLocalUri } from './allowed-sources.js';

export interface FileSourceFileToImport {
  uri: string;
  name: string;
  /** Names of the file's parent folders, relative to the requested folder. */
  folders: string[];
}

export function toFileSourceFileToImport({ source, path }: FileSourceLocation): FileSourceFileToImport {
  return { uri: formatFileSourceUri(source, path), name: path.split('/').at(-1) ?? '', folders: [] };
}

/**
 * Lists the files in a folder of a file source.
 * @throws `uploads/bad-request`, file source errors
 */
export async function listFileSourceFolder(
  deps: FileSourceDeps,
  place: FileSourceLocation,
  recursive: boolean,
): Promise<FileSourceFileToImport[]> {
  requireBrowsable(place.source);
  const options = { recursive, includesArriving: true, offset: 0, limit: 2 * UPLOAD_ITEMS_MAX };
  const { entries, total } = await listFileSource(deps, place, options);
  const files = entries.filter(({ isFolder }) => !isFolder);
  if (total > entries.length || files.length > UPLOAD_ITEMS_MAX) throw createTooManyUploadFilesError();
  const depth = place.path === '' ? 0 : place.path.split('/').length;
  return files.map(({ path, isArriving }) => {
    const names = path.split('/').slice(depth);
    const file = toFileSourceFileToImport({ source: place.source, path });
    // Skipping the file would give a collection that lacks a sample and looks complete.
    if (isArriving) throw fileSourceErrors('arriving', { uri: file.uri });
    return { ...file, folders: names.slice(0, -1) };
  });
}

/**
 * Finds the file source that contains a local path.
 * @throws `uploads/not-offered`
 */
export function findFileSourceForPath(
  sources: readonly FolderFileSource[],
  path: string,
): FileSourceLocation<FolderFileSource> {
  for (const source of sources) {
    const inner = relative(resolve(source.folder), resolve('/', path));
    if (inner === '..' || inner.startsWith(`..${sep}`)) continue;
    return parseFileSourceUri(sources, formatFileSourceUri(source, inner));
  }
  throw uploadErrors('not-offered', {
    what: `Importing "${path.slice(0, 200)}" from the server`,
    mend: 'Name a file in a folder of uploads.fileSources or uploads.fileSourcesConf.',
  });
}

/** Returns the URI of a path in the caller's own upload folder. */
export function getUserFolderUri(path: string): string {
  return USER_FOLDER_URI + path.replace(/^\/+/, '');
}

/** Returns the URI of Galaxy's `server_dir`: a path in the caller's import folder or, without one, `SOURCE/path`. */
export function getServerFolderUri(
  deps: FileSourceAccessDeps,
  { admin, account }: Pick<Requester, 'admin' | 'account'>,
  path: string,
): string {
  const stock = admin ? IMPORT_FOLDER_URI : USER_IMPORT_FOLDER_URI;
  const hasStock = deps.fileSourceCatalog.hasStockSource(account, stock);
  const uri = (hasStock ? stock : 'gxfiles://') + path.replace(/^\/+/, '');
  // A path that begins with a source's id is as ambiguous as a bare URI.
  return hasStock ? toLocalUri(deps, { account }, uri) : uri;
}

export function createTooManyUploadFilesError() {
  return uploadErrors('bad-request', { reason: `it names more than ${UPLOAD_ITEMS_MAX} files` });
}

type Requester = Pick<ApiCaller, 'admin' | 'via'> & Partial<Pick<ApiCaller, 'account'>>;
type Fields = Record<string, unknown>;

/** Maximum JSON depth to expand, which covers the deepest allowed elements and their fields. */
const DEPTH_MAX = 24;

/**
 * Rewrites fetch targets so that server paths become file source URLs and folders (`elements_from: directory`) become
 * their files. Other fields are left unchanged and unvalidated.
 * @throws `api/admin-needed` for a path, `uploads/bad-request`, `uploads/not-offered`, file source errors
 */
export function expandServerFileTargets(
  deps: Pick<ApiDeps, 'clock' | 'options'> & FileSourceAccessDeps,
  caller: Requester,
  targets: unknown,
): Promise<unknown> {
  return new Expansion(deps, caller).expand(targets, 0);
}

class Expansion {
  private files = 0;

  constructor(
    private readonly deps: Pick<ApiDeps, 'clock' | 'options'> & FileSourceAccessDeps,
    private readonly caller: Requester,
  ) {}

  async expand(given: unknown, depth: number): Promise<unknown> {
    if (typeof given !== 'object' || given === null || depth > DEPTH_MAX) return given;
    if (Array.isArray(given)) {
      const all: unknown[] = [];
      for (const one of given) all.push(await this.expand(one, depth + 1));
      return all;
    }
    const fields: [string, unknown][] = [];
    for (const [name, value] of Object.entries(given)) fields.push([name, await this.expand(value, depth + 1)]);
    return this.resolved(Object.fromEntries(fields));
  }

  private async resolved(fields: Fields): Promise<Fields> {
    const uri = this.uriOf(fields);
    if (uri === undefined) return fields;
    if (isAnonymousCaller(this.caller)) throw apiErrors('sign-in-needed');
    const {
      src: _,
      path: __,
      server_dir: ___,
      ftp_path: _____,
      elements_from: from,
      items_from: also,
      ...rest
    } = fields;
    const isBag = (from ?? also) === 'bagit';
    if ((from ?? also) !== 'directory' && !isBag) {
      return {
        ...rest,
        ...(from ? { elements_from: from } : {}),
        ...(also ? { items_from: also } : {}),
        src: 'url',
        url: uri,
      };
    }
    const { url: ____, ...others } = rest;
    const place = parseFileSourceUri(await loadCallerFileSources(this.deps, this.caller, [uri]), uri);
    const found = await listFileSourceFolder(getFileSourceDeps(this.deps), place, true);
    this.files += found.length;
    if (this.files > UPLOAD_ITEMS_MAX) throw createTooManyUploadFilesError();
    if (found.length === 0) throw uploadErrors('bad-request', { reason: 'the folder has no files' });
    if (isBag) {
      // One item carries all files of the bag, so that the upload job can verify them against the manifest.
      const elements = found.map(({ uri: url, folders, name }) => ({
        src: 'url',
        url,
        name: [...folders, name].join('/'),
      }));
      return { ...others, src: 'pasted', elements_from: 'bagit', extra_files: { elements } };
    }
    const { link_data_only: link } = others;
    return { ...others, elements: nested(found, link === undefined ? {} : { link_data_only: link }) };
  }

  /** Returns the file source URI that a target refers to, or undefined if it refers to none. */
  private uriOf({ src, path, server_dir: folder, ftp_path: own, url }: Fields): string | undefined {
    if (src === 'url') return typeof url === 'string' && isFileSourceUri(url.trim()) ? url.trim() : undefined;
    if (src === 'server_dir' && typeof folder === 'string') return getServerFolderUri(this.deps, this.caller, folder);
    if (src === 'ftp_import' && typeof own === 'string')
      return toLocalUri(this.deps, this.caller, getUserFolderUri(own));
    if (src !== 'path' || typeof path !== 'string') return undefined;
    if (!this.caller.admin) throw apiErrors('admin-needed');
    const place = findFileSourceForPath(this.deps.fileSourceCatalog.sharedFolders, path);
    return toLocalUri(this.deps, this.caller, formatFileSourceUri(place.source, place.path));
  }
}

/** Builds nested fetch elements that mirror the files' folder structure. */
function nested(files: readonly FileSourceFileToImport[], more: Fields): Fields[] {
  const root: Fields[] = [];
  const levels = new Map<string, Fields[]>([['', root]]);
  for (const { uri, folders } of files) {
    let level = root;
    for (const [index, name] of folders.entries()) {
      const key = JSON.stringify(folders.slice(0, index + 1));
      let inner = levels.get(key);
      if (inner === undefined) {
        inner = [];
        levels.set(key, inner);
        level.push({ name, elements: inner });
      }
      level = inner;
    }
    level.push({ src: 'url', url: uri, ...more });
  }
  return root;
}
