/**
 * Library-specific uploads: `tools/fetch` with a library destination, and imports of files on the server. Server files
 * must be in a configured file source, because arbitrary paths would let a Galaxy administrator read the host's files.
 */

import type { LibraryUpload } from '../../../protocol/account/kinds/job.js';
import type { AccountView } from '../../../protocol/account/records.js';
import { uploadErrors } from '../../data/datasets/errors.js';
import {
  type FolderFileSource,
  parseFileSourceUri,
  USER_IMPORT_FOLDER_URI,
} from '../../data/file-sources/file-sources.js';
import { statFileSourcePath } from '../../data/file-sources/source-folder.js';
import { getFileSourceDeps } from '../../data/file-sources/sources.js';
import { getNewLibraryDatasetFields } from '../../data/libraries/dataset-copies.js';
import type { LibraryFolderWithAccountView } from '../../data/libraries/libraries.js';
import { isSameRoles } from '../../data/sharing/restrictions.js';
import type { UploadJobItem, UploadJobSubmission } from '../../jobs/job.js';
import { UPLOAD_ITEMS_MAX } from '../../jobs/submit/submission.js';
import type { ApiCaller, ApiDeps } from '../http/context.js';
import { apiErrors } from '../http/errors.js';
import { type FileSourceAccessDeps, toLocalUri } from '../uploads/allowed-sources.js';
import type { DataLibraryUploadDestination } from '../uploads/fetch-request.js';
import {
  createTooManyUploadFilesError,
  type FileSourceFileToImport,
  findFileSourceForPath,
  getServerFolderUri,
  listFileSourceFolder,
  toFileSourceFileToImport,
} from '../uploads/server-files.js';
import { parseLibraryFolderId } from './library-folders.js';

/** Prepares a fetch job into a library, creating the library if requested. `folders` has each item's folder path. */
export async function prepareLibraryFetch(
  { libraries, accounts }: Pick<ApiDeps, 'libraries' | 'accounts'>,
  caller: ApiCaller & { account: string },
  destination: DataLibraryUploadDestination,
  items: readonly UploadJobItem[],
  folders: readonly (readonly string[])[],
): Promise<{ owner: AccountView; submission: UploadJobSubmission }> {
  let target: string;
  if (destination.type === 'library') {
    if (!caller.admin) throw apiErrors('admin-needed');
    // Check the quota first, so that no library is created for an upload that would be rejected.
    await accounts.usage.requireRoom(caller.account);
    const { name, description, synopsis } = destination;
    const texts = { description: description ?? undefined, synopsis: synopsis ?? undefined };
    target = (await libraries.create(caller.account, { name, ...texts })).library.root;
  } else target = parseLibraryFolderId(destination.library_folder_id);
  const place = await libraries.target(caller, target);
  const ids = await libraries.foldersAt(place, folders, caller);
  const placed = items.map((item, index) => ({ ...item, history: ids[index] }));
  const owner = await libraries.writer.accountForUpload(place.view, caller.account);
  const library = describeLibraryUpload(caller.account, place, ids);
  return { owner, submission: { history: place.folder.id, tool: '__DATA_FETCH__', items: placed, library } };
}

/** Records the permissions of an upload's datasets. `folders` has the id of each item's folder. */
export function describeLibraryUpload(
  uploader: string,
  { view, folder }: LibraryFolderWithAccountView,
  folders: readonly string[],
  { access = [], message }: { access?: string[]; message?: string | null | undefined } = {},
): LibraryUpload {
  const subfolders: NonNullable<LibraryUpload['subfolders']> = {};
  for (const id of new Set(folders)) {
    const { modify = [], manage = [] } = view.get('libraryFolder', id) ?? {};
    if (!isSameRoles(modify, folder.modify ?? []) || !isSameRoles(manage, folder.manage ?? []))
      subfolders[id] = { modify, manage };
  }
  const datasets = { ...getNewLibraryDatasetFields(folder, message), ...(access.length > 0 && { access }) };
  return { uploader, datasets, subfolders };
}

interface ServerImportRequest {
  upload_option?: string | null | undefined;
  filesystem_paths?: string | null | undefined;
  server_dir?: string | null | undefined;
  preserve_dirs?: boolean | null | undefined;
}

/**
 * Lists the server files that a library upload names. Returns undefined for other kinds of upload.
 * @throws `api/admin-needed`, `uploads/bad-request`, `uploads/not-offered`, file source errors
 */
export async function listServerImportFiles(
  deps: Pick<ApiDeps, 'clock' | 'options'> & FileSourceAccessDeps,
  caller: Pick<ApiCaller, 'admin' | 'account'>,
  request: ServerImportRequest & { isUserFolder?: boolean },
): Promise<FileSourceFileToImport[] | undefined> {
  const isFolder = request.upload_option === 'upload_directory';
  if (!isFolder && request.upload_option !== 'upload_paths') return undefined;
  const catalog = deps.fileSourceCatalog;
  const importer = { ...caller, admin: caller.admin && !request.isUserFolder };
  if (!importer.admin && !(isFolder && catalog.hasStockSource(caller.account, USER_IMPORT_FOLDER_URI)))
    throw apiErrors('admin-needed');
  const lines = (isFolder ? [request.server_dir ?? ''] : (request.filesystem_paths ?? '').split(/\r\n|\n|\r/))
    .map((line) => line.trim())
    .filter((line) => line !== '');
  if (lines.length === 0) throw uploadErrors('bad-request', { reason: 'no server path was given' });
  if (lines.length > UPLOAD_ITEMS_MAX) throw createTooManyUploadFilesError();
  const locateFolder = async (line: string) => {
    const uri = getServerFolderUri(deps, importer, line);
    // Use only local folder sources, because remote sources have no path on this machine.
    const sources = await catalog.sourcesFor(caller.account, [uri]);
    return parseFileSourceUri<FolderFileSource>(
      sources.filter((source) => 'folder' in source || 'problem' in source),
      uri,
    );
  };
  const found: FileSourceFileToImport[] = [];
  for (const line of lines) {
    const place = isFolder ? await locateFolder(line) : findFileSourceForPath(catalog.sharedFolders, line);
    const isWhole = (await statFileSourcePath(place)).isFolder;
    found.push(
      ...(isWhole
        ? await listFileSourceFolder(getFileSourceDeps(deps), place, request.preserve_dirs ?? false)
        : [toFileSourceFileToImport(place)]),
    );
    if (found.length > UPLOAD_ITEMS_MAX) throw createTooManyUploadFilesError();
  }
  if (found.length === 0) throw uploadErrors('bad-request', { reason: 'the folder has no files' });
  return found.map((file) => ({ ...file, uri: toLocalUri(deps, caller, file.uri) }));
}
