/** What a backup does with each thing in a data folder. Whatever is not named here is copied, so new things need no line. */
import { SHARE_NOTE } from '../../blobs/shared-folder.js';
import { CONTROL_SOCKET } from '../../runtime/data-folder.js';

/** Second names of the files in `UNDER_WAY`, while a backup of a running node reads them. */
export const HOLD_FOLDER = 'backup-hold';
/** What a restore has written so far. */
export const RESTORE_FOLDER = 'restore-unfinished';
export const LAST_BACKUP_FILE = 'last-backup.json';
export const RESTORED_FILE = 'restored.json';

/**
 * Uploads that are not datasets yet. The store names them, and they are deleted when their job has ended. A file moves from the first
 * of these folders to the second, so one that moves while they are listed in this order is seen.
 */
export const UNDER_WAY = ['uploads/incoming', 'uploads/claimed', 'jobs/spool'] as const;

/** Unfinished downloads of bundles. Each lies on the disk of its destination, so that one rename installs it. */
export const BUNDLE_STAGING = { code: 'tools/.incoming', data: 'tool-data/.incoming' } as const;

const LEFT_OUT: ReadonlySet<string> = new Set([
  // These are saved in ways of their own.
  ...['folder.json', 'store', 'blobs', ...UNDER_WAY],
  // These are made or fetched again. A job that ran begins again, so its folder is not needed.
  ...['cache', 'conda', 'galaxy-client', 'geo', 'visualizations', 'jobs', ...Object.values(BUNDLE_STAGING)],
  // A restored store has a new id, and the usage tables are then filled again from its logs.
  'usage',
  // The copies that an upgrade keeps are the way back for this store alone.
  'upgrade',
  // These are true only of this process, this machine or this folder.
  ...['process.lock', CONTROL_SOCKET, SHARE_NOTE, 'lost+found'],
  ...[HOLD_FOLDER, RESTORE_FOLDER, LAST_BACKUP_FILE, RESTORED_FILE],
]);

/** `path` is relative to the data folder. An interrupted write leaves a `.tmp`. */
export function isLeftOut(path: string): boolean {
  return LEFT_OUT.has(path.replace(/\.tmp$/, ''));
}
