/**
 * Preserves the files of in-progress uploads at a backup's snapshot point. Each gets a hard link, which takes no space
 * and survives when the job deletes the original.
 */
import { constants, copyFileSync, linkSync, mkdirSync, readdirSync, rmSync } from 'node:fs';
import { copyFile, link, rm } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { getErrnoCode } from '../../blobs/disk.js';
import { BACKUP_PARTIAL_UPLOAD_LINKS_FOLDER, MOVED_UPLOADS, PENDING_UPLOAD_FOLDERS } from './layout.js';

/** Flag for the copy that is used where hard links fail, such as across file systems. */
const COPY = constants.COPYFILE_FICLONE;

/**
 * Calls `atMoment` and hard-links the upload files that exist at that instant. Most are linked asynchronously
 * beforehand. The rest are linked in the same tick, so no job can delete a file that the store snapshot refers to.
 */
export async function hardLinkUploadsForBackup(
  folder: string,
  signal: AbortSignal,
  atMoment: () => void,
): Promise<void> {
  const pathsOf = (path: string) =>
    [join(folder, path), join(folder, BACKUP_PARTIAL_UPLOAD_LINKS_FOLDER, path)] as const;
  const prepareLinks = (place: string) => {
    const paths = filesIn(folder, place);
    for (const parent of new Set([place, ...paths.map((path) => dirname(path))]))
      mkdirSync(pathsOf(parent)[1], { recursive: true, mode: 0o700 });
    return paths;
  };
  const early = new Set<string>();
  for (const path of PENDING_UPLOAD_FOLDERS.flatMap(prepareLinks)) {
    signal.throwIfAborted();
    await link(...pathsOf(path))
      .catch(() => copyFile(...pathsOf(path), COPY))
      .then(() => early.add(path), ignoreMissing);
  }
  atMoment();
  for (const place of PENDING_UPLOAD_FOLDERS) {
    for (const path of prepareLinks(place)) if (!early.delete(path)) holdNow(...pathsOf(path));
  }
  for (const gone of early) await rm(pathsOf(gone)[1], { force: true });
}

export function removeUploadBackupHardLinks(folder: string): Promise<void> {
  return rm(join(folder, BACKUP_PARTIAL_UPLOAD_LINKS_FOLDER), { recursive: true, force: true });
}

/** Removes hard links left by a process that was killed during a backup. */
export function removeStaleBackupHardLinks(folder: string): void {
  rmSync(join(folder, BACKUP_PARTIAL_UPLOAD_LINKS_FOLDER), { recursive: true, force: true });
}

function holdNow(file: string, name: string): void {
  try {
    try {
      linkSync(file, name);
    } catch {
      copyFileSync(file, name, COPY);
    }
  } catch (error) {
    ignoreMissing(error);
  }
}

function filesIn(folder: string, place: string): string[] {
  try {
    const found = readdirSync(join(folder, place), { withFileTypes: true });
    if (place === MOVED_UPLOADS.folder) {
      const jobs = found.filter((entry) => entry.isDirectory());
      const files = jobs.flatMap(({ name }) => filesIn(folder, `${place}/${name}`));
      return files.filter((path) => path.endsWith(MOVED_UPLOADS.suffix));
    }
    return found.filter((entry) => entry.isFile()).map(({ name }) => `${place}/${name}`);
  } catch (error) {
    ignoreMissing(error);
    return [];
  }
}

function ignoreMissing(error: unknown): void {
  if (getErrnoCode(error) !== 'ENOENT') throw error;
}
