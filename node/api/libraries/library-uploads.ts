/**
 * Uploads into libraries, of two kinds that histories do not have: `tools/fetch` with a library as its destination, and
 * files that lie on this machine. Of these only what is in a file source can be taken, which every user may read anyway;
 * any path at all would let an administrator of the API read what belongs to the machine's.
 */
import type { AccountView } from '../../../protocol/account/records.js';
import { uploadErrors } from '../../data/datasets/errors.js';
import { type FileSource, type FolderSource, sourcePlace } from '../../data/file-sources/file-sources.js';
import { entryAt } from '../../data/file-sources/source-folder.js';
import type { FetchItem, FetchSubmission } from '../../jobs/job.js';
import { FETCH_ITEMS_MAX } from '../../jobs/submit/submission.js';
import type { ApiDeps, Caller } from '../http/context.js';
import { apiErrors } from '../http/errors.js';
import type { LibraryDestination } from '../uploads/fetch-request.js';
import { fileAt, filesIn, placeOfPath, type ServerFile, tooManyFiles } from '../uploads/server-files.js';
import { folderIdIn } from './library-folders.js';

/** `folders`: of each item, the names of those around it. A library that is named is made. */
export async function intoLibrary(
  { libraries, accounts }: Pick<ApiDeps, 'libraries' | 'accounts'>,
  caller: Caller & { account: string },
  destination: LibraryDestination,
  items: readonly FetchItem[],
  folders: readonly (readonly string[])[],
): Promise<{ owner: AccountView; submission: FetchSubmission }> {
  let target: string;
  if (destination.type === 'library') {
    if (!caller.admin) throw apiErrors('admin-needed');
    // Nothing is begun that would be refused for want of room.
    await accounts.usage.requireRoom(caller.account);
    const { name, description, synopsis } = destination;
    const texts = { description: description ?? undefined, synopsis: synopsis ?? undefined };
    target = (await libraries.create(caller.account, { name, ...texts })).library.root;
  } else target = folderIdIn(destination.library_folder_id);
  const place = await libraries.target(caller, target);
  const ids = await libraries.foldersAt(place, folders);
  const placed = items.map((item, index) => ({ ...item, history: ids[index] }));
  const owner = await libraries.writer.accountForUpload(place.view, caller.account);
  return { owner, submission: { history: place.folder.id, tool: '__DATA_FETCH__', items: placed } };
}

interface Wish {
  upload_option?: string | null | undefined;
  filesystem_paths?: string | null | undefined;
  server_dir?: string | null | undefined;
  preserve_dirs?: boolean | null | undefined;
}

/**
 * Undefined: the request asks for none. Errors: `api/admin-needed`, `uploads/bad-request`, `uploads/not-offered`, and
 * those of file sources.
 */
export async function serverFiles(
  { options, clock }: Pick<ApiDeps, 'options' | 'clock'>,
  { admin }: Pick<Caller, 'admin'>,
  wish: Wish,
): Promise<ServerFile[] | undefined> {
  const isFolder = wish.upload_option === 'upload_directory';
  if (!isFolder && wish.upload_option !== 'upload_paths') return undefined;
  if (!admin) throw apiErrors('admin-needed');
  const lines = (isFolder ? [wish.server_dir ?? ''] : (wish.filesystem_paths ?? '').split(/\r\n|\n|\r/))
    .map((line) => line.trim())
    .filter((line) => line !== '');
  if (lines.length === 0) throw uploadErrors('bad-request', { reason: 'it names no file of the server' });
  if (lines.length > FETCH_ITEMS_MAX) throw tooManyFiles();
  // A source elsewhere has no path on this machine.
  const sources: readonly FileSource[] = options['uploads.fileSources'];
  const folders = sources.filter((source): source is FolderSource => 'folder' in source);
  const found: ServerFile[] = [];
  for (const line of lines) {
    const place = isFolder ? sourcePlace(folders, `gxfiles://${line.replace(/^\/+/, '')}`) : placeOfPath(folders, line);
    const isWhole = (await entryAt(place)).isFolder;
    found.push(...(isWhole ? await filesIn({ clock }, place, wish.preserve_dirs ?? false) : [fileAt(place)]));
    if (found.length > FETCH_ITEMS_MAX) throw tooManyFiles();
  }
  if (found.length === 0) throw uploadErrors('bad-request', { reason: 'the folder has no files' });
  return found;
}
