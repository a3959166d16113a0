/** Removes a few small files by synchronous calls, which cost less than starting a program or using the thread pool. */
import { lstatSync, readdirSync, rmdirSync, unlinkSync } from 'node:fs';

/** More would stall the process on the disk. */
const REMOVED_MAX = { entries: 64, bytes: 2 ** 20 };
const PRIVATE_FOLDER_MODE = 0o700;

/**
 * Removes folders with their content, and follows no link. The folders in `kept` are only emptied, and must still have
 * the mode with which they were made.
 * @returns false if there were too many files, or one resisted. Some may have been removed.
 */
export function removeIfSmall(folders: readonly string[], kept: ReadonlySet<string> = new Set()): boolean {
  let { entries, bytes } = REMOVED_MAX;
  let keptCount = 0;
  const removeFolder = (folder: string): boolean => {
    const stats = lstatSync(folder);
    // A folder grows with its entries, so this rules out a long listing.
    if (!stats.isDirectory() || stats.size > stats.blksize) return false;
    for (const entry of readdirSync(folder, { withFileTypes: true })) {
      const path = `${folder}/${entry.name}`;
      if (entry.isFile()) bytes -= lstatSync(path).size;
      if (--entries < 0 || bytes < 0) return false;
      if (!entry.isDirectory()) unlinkSync(path);
      else if (!removeFolder(path)) return false;
    }
    if (!kept.has(folder)) rmdirSync(folder);
    else if ((stats.mode & 0o7777) === PRIVATE_FOLDER_MODE) keptCount += 1;
    return true;
  };
  try {
    return folders.every(removeFolder) && keptCount === kept.size;
  } catch {
    return false;
  }
}
