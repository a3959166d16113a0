/** Writes and lists the files of a backup target. A file appears under its name only when it is complete and synced. */
import { readdirSync, readFileSync } from 'node:fs';
import { mkdir, rename, rm } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { getErrnoCode } from '../../blobs/disk.js';
import { randomHex } from '../../runtime/random.js';
import { type BackupDeps, createReadBackMismatchError, writeSynced } from './copying.js';

export const BACKUP_TMP_FOLDER = 'tmp';

export class BackupFileWriter {
  private readonly folders = new Set<string>();

  constructor(
    private readonly deps: BackupDeps,
    private readonly root: string,
  ) {}

  /** Returns a new temporary path in the target. */
  async scratch(): Promise<string> {
    await this.ensureFolder(join(this.root, BACKUP_TMP_FOLDER));
    return join(this.root, BACKUP_TMP_FOLDER, randomHex(this.deps.random, 12));
  }

  /** Removes the temporary files of a killed command. */
  async clearScratch(): Promise<void> {
    this.folders.clear();
    await rm(join(this.root, BACKUP_TMP_FOLDER), { recursive: true, force: true });
  }

  async put(file: string, bytes: Buffer): Promise<void> {
    await this.place(async (temporary) => {
      await writeSynced(this.deps, temporary, [bytes]);
      // The file is in the page cache, so a blocking read costs a fraction of one in the thread pool.
      if (!bytes.equals(readFileSync(temporary))) throw createReadBackMismatchError(temporary);
      return file;
    });
  }

  /** `write` fills a temporary file and returns its final path, or undefined to discard it. */
  async place(write: (temporary: string) => Promise<string | undefined>): Promise<boolean> {
    const temporary = await this.scratch();
    let isPlaced = false;
    try {
      const file = await write(temporary);
      if (file === undefined) return false;
      await this.ensureFolder(dirname(file));
      await rename(temporary, file);
      isPlaced = true;
      return true;
    } finally {
      if (!isPlaced) await rm(temporary, { force: true });
    }
  }

  private async ensureFolder(folder: string): Promise<void> {
    if (this.folders.has(folder)) return;
    await mkdir(folder, { recursive: true, mode: 0o700 });
    this.folders.add(folder);
  }
}

/**
 * Finds objects by listing each subfolder once, which costs far less than a system call per object. Subfolders are
 * named by an object's last two characters, because blob ids share a prefix.
 */
export class BackupObjectListing {
  /** Each subfolder's sorted file names in one string, because millions of separate strings would fill the heap. */
  private readonly subfolders = new Map<string, string>();

  constructor(private readonly folder: string) {}

  /**
   * Returns the file name that starts with `name` and has `width` characters, which must be the same in all calls.
   * Merged copies of a target can have several. The first counts, so that a restore reads the file that was verified.
   */
  find(name: string, width: number): string | undefined {
    const names = this.list(name.slice(-2), width);
    const nameAt = (index: number) => names.slice(index * width, (index + 1) * width);
    let low = 0;
    for (let high = names.length / width; low < high;) {
      const middle = (low + high) >>> 1;
      if (nameAt(middle) < name) low = middle + 1;
      else high = middle;
    }
    return nameAt(low).startsWith(name) ? nameAt(low) : undefined;
  }

  private list(subfolder: string, width: number): string {
    let names = this.subfolders.get(subfolder);
    if (names !== undefined) return names;
    try {
      const all = readdirSync(join(this.folder, subfolder));
      names = all
        .filter(({ length }) => length === width)
        .sort()
        .join('');
    } catch (error) {
      if (getErrnoCode(error) !== 'ENOENT') throw error;
      names = '';
    }
    this.subfolders.set(subfolder, names);
    return names;
  }
}
