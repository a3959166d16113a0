/**
 * Defines which paths of a data folder a backup treats specially. Everything not listed is copied, so new files need no
 * entry.
 */
import { SHARE_NOTE } from '../../blobs/shared-folder.js';
import { CONTROL_SOCKET } from '../../runtime/data-folder.js';

/** Folder of hard links to in-progress uploads, which exists during the backup of a running node. */
export const BACKUP_PARTIAL_UPLOAD_LINKS_FOLDER = 'backup-hold';
/** Staging folder of a restore in progress. */
export const RESTORE_STAGING_FOLDER = 'restore-unfinished';
export const LAST_BACKUP_FILE = 'last-backup.json';
export const RESTORED_FROM_BACKUP_FILE = 'restored.json';

/**
 * Folders of uploads that are not datasets yet. The store refers to these files, which are deleted when their job
 * finishes. Files move from the first folder to the second, so listing in this order never misses one.
 */
export const PENDING_UPLOAD_FOLDERS = ['uploads/incoming', 'uploads/claimed', 'jobs/spool'] as const;

/**
 * Folders of unfinished bundle downloads. Each is on its destination's file system, so that one rename installs a
 * bundle.
 */
export const TOOL_AND_DATA_STAGING_FOLDERS = { code: 'tools/.incoming', data: 'tool-data/.incoming' } as const;

const LEFT_OUT: ReadonlySet<string> = new Set([
  // These paths are backed up by dedicated steps.
  ...['folder.json', 'store', 'blobs', ...PENDING_UPLOAD_FOLDERS],
  // These paths are regenerated or downloaded again. Running jobs restart, so their folders are not needed.
  ...[
    'cache',
    'conda',
    'galaxy-client',
    'geo',
    'visualizations',
    'jobs',
    ...Object.values(TOOL_AND_DATA_STAGING_FOLDERS),
  ],
  // A restored store has a new id, and the usage tables are then filled again from its logs.
  'usage',
  // The pre-upgrade copies can roll back only this particular store.
  'upgrade',
  // These paths are specific to this process, machine or folder.
  ...['process.lock', CONTROL_SOCKET, SHARE_NOTE, 'lost+found'],
  ...[BACKUP_PARTIAL_UPLOAD_LINKS_FOLDER, RESTORE_STAGING_FOLDER, LAST_BACKUP_FILE, RESTORED_FROM_BACKUP_FILE],
]);

/**
 * Whether the folder walk skips `path` (relative to the data folder), including its `.tmp` file from an interrupted
 * write.
 */
export function isSkippedByBackupWalk(path: string): boolean {
  return LEFT_OUT.has(path.replace(/\.tmp$/, ''));
}
