/**
 * Defines which paths of a data folder a backup treats specially. Everything not listed is copied, so new files need no
 * entry.
 */

import { STORAGE_TOKENS_FILE } from '../../blobs/ownership/storage-ownership.js';
import { SHARE_NOTE } from '../../blobs/shared-folder.js';
import { DISK_RESERVE_FILE } from '../../runtime/disk-reserve.js';
import { CONTROL_SOCKET } from '../../runtime/process-lock.js';
import { LAST_BACKUP_FILE } from '../../runtime/store/change-journal.js';

export { LAST_BACKUP_FILE };

/** Folder of hard links to in-progress uploads, which exists during the backup of a running node. */
export const BACKUP_PARTIAL_UPLOAD_LINKS_FOLDER = 'backup-hold';
/** Staging folder of a restore in progress. */
export const RESTORE_STAGING_FOLDER = 'restore-unfinished';
export const BACKUP_ENCRYPTION_FILE = 'backup-encryption.json';
export const RESTORED_FROM_BACKUP_FILE = 'restored.json';

/** Has a folder for each download. A backup needs only the files with the suffix, because no source has them. */
export const MOVED_UPLOADS = { folder: 'jobs/transfers', suffix: '.upload' } as const;

/**
 * Folders of uploads that are not datasets yet. The store refers to these files, which are deleted when their job
 * finishes. Files move from the first folder to the second, so listing in this order never misses one.
 */
export const PENDING_UPLOAD_FOLDERS = [
  'uploads/incoming',
  'uploads/claimed',
  'jobs/spool',
  MOVED_UPLOADS.folder,
] as const;

/**
 * Folders of unfinished bundle downloads. Each is on its destination's file system, so that one rename installs a
 * bundle.
 */
export const TOOL_AND_DATA_STAGING_FOLDERS = { code: 'tools/.incoming', data: 'tool-data/.incoming' } as const;

const LEFT_OUT: ReadonlySet<string> = new Set([
  // The backup's folder walk skips these paths, because dedicated steps copy them.
  ...['folder.json', 'store', 'blobs', ...PENDING_UPLOAD_FOLDERS],
  // These paths are not backed up, because they are regenerated or downloaded again. Running jobs restart, so their
  // folders are not needed.
  ...[
    'cache',
    'conda',
    'galaxy-client',
    'geo',
    'visualizations',
    'jobs',
    ...Object.values(TOOL_AND_DATA_STAGING_FOLDERS),
  ],
  // The usage statistics are not backed up: a restored store has a new id, so they are rebuilt from its account logs.
  'usage',
  // The copies saved before an upgrade are not backed up, because they can roll back only this store, not a restored
  // one.
  'upgrade',
  // These paths are not backed up, because they are specific to this process, machine or data folder.
  ...['process.lock', DISK_RESERVE_FILE, CONTROL_SOCKET, SHARE_NOTE, STORAGE_TOKENS_FILE, 'lost+found'],
  ...[BACKUP_PARTIAL_UPLOAD_LINKS_FOLDER, RESTORE_STAGING_FOLDER, LAST_BACKUP_FILE, RESTORED_FROM_BACKUP_FILE],
]);

/**
 * Whether the folder walk skips `path` (relative to the data folder), including its `.tmp` file from an interrupted
 * write.
 */
export function isSkippedByBackupWalk(path: string): boolean {
  return LEFT_OUT.has(path.replace(/\.tmp$/, ''));
}
