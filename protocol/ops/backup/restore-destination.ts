/**
 * The destination folder of a restore. It may be a mount point, so it cannot be renamed into place. Files are staged in
 * a subfolder and moved up once verified. `folder.json` moves last: no server starts without it, and `init` rejects a
 * non-empty folder. The next restore cleans up after a killed one.
 */
import { existsSync } from 'node:fs';
import { chmod, lchown, lstat, mkdir, readdir, readFile, rename, rm, rmdir, stat } from 'node:fs/promises';
import { join, resolve } from 'node:path';
import { z } from 'zod';
import { makeFolder, writeDurably } from '../../runtime/data-folder.js';
import { fsyncPath } from '../../runtime/folders.js';
import type { BackupDeps } from './copying.js';
import { backupErrors } from './errors.js';
import { RESTORE_STAGING_FOLDER } from './layout.js';
import { acquireBackupLock, type BackupLock } from './lock.js';
import { formatTruncatedNameList, readdirOrEmpty, tryParseJsonBytes } from './target.js';

const IDENTITY = 'folder.json';
/** Journal file that lists the entries being moved out of the staging folder. */
const MOVING = 'moving.json';

export interface FileOwnerIds {
  uid: number;
  gid: number;
}

export class RestoreDestination {
  /** The staging folder that the restore writes to. */
  readonly staging: string;
  private readonly work: string;

  private constructor(
    readonly path: string,
    private readonly lock: BackupLock,
    private readonly wasThere: boolean,
    /** The owner to give the restored files to, when root restores into another user's empty folder. */
    readonly owner: FileOwnerIds | undefined,
  ) {
    this.work = join(path, RESTORE_STAGING_FOLDER);
    this.staging = join(this.work, 'data');
  }

  /**
   * Creates and locks the destination, and prepares its staging folder.
   * @throws `backup/occupied`, `backup/locked`, `folder/unwritable`
   */
  static async take(deps: BackupDeps, given: string): Promise<RestoreDestination> {
    const path = resolve(given);
    const wasThere = existsSync(path);
    await leftoversIn(path);
    makeFolder(path);
    const lock = await acquireBackupLock(deps, join(path, RESTORE_STAGING_FOLDER), 'write', path);
    try {
      const { uid, gid } = await stat(path);
      const folder = new RestoreDestination(
        path,
        lock,
        wasThere,
        lock.uid === 0 && uid !== 0 ? { uid, gid } : undefined,
      );
      await folder.clear();
      await mkdir(folder.staging, { mode: 0o700 });
      return folder;
    } catch (error) {
      await lock.release();
      throw error;
    }
  }

  async finish(): Promise<void> {
    const { path, staging, work } = this;
    await chownAndSyncTree(staging, this.owner);
    await this.lock.assertHeld();
    // Make the folder private, as it holds keys. This fails for a non-owner, which is fine because the files are
    // private too.
    await chmod(path, 0o700).catch(() => {});
    const names = (await readdir(staging)).filter((name) => name !== IDENTITY);
    writeDurably(work, MOVING, JSON.stringify(names));
    for (const name of names) await rename(join(staging, name), join(path, name));
    await fsyncPath(path);
    await rename(join(staging, IDENTITY), join(path, IDENTITY));
    await fsyncPath(path);
    await this.leave();
  }

  /** Rolls back the restore, leaving the destination as it was. */
  async abandon(): Promise<void> {
    await this.clear();
    await this.leave();
    if (!this.wasThere) await rmdir(this.path);
  }

  private async clear(): Promise<void> {
    for (const name of await leftoversIn(this.path)) await rm(join(this.path, name), { recursive: true });
    await rm(join(this.work, MOVING), { force: true });
    await rm(this.staging, { recursive: true, force: true });
  }

  private async leave(): Promise<void> {
    await this.lock.release();
    await rm(this.work, { recursive: true, force: true });
  }
}

/** Lists the entries left by a killed restore. Throws if the folder contains anything else. */
async function leftoversIn(folder: string): Promise<string[]> {
  const names = (await readdirOrEmpty(folder)).filter(
    (name) => name !== RESTORE_STAGING_FOLDER && name !== 'lost+found',
  );
  const moving = await readFile(join(folder, RESTORE_STAGING_FOLDER, MOVING)).then(tryParseJsonBytes, () => undefined);
  const ours = z.array(z.string()).safeParse(moving).data ?? [];
  const foreign = names.filter((name) => !ours.includes(name));
  if (foreign.length > 0) throw backupErrors('occupied', { folder, files: formatTruncatedNameList(names) });
  return names;
}

/** Recursively sets a tree's owner, if one is given, and fsyncs its folders. */
export async function chownAndSyncTree(folder: string, owner: FileOwnerIds | undefined): Promise<void> {
  for (const entry of await readdir(folder, { withFileTypes: true })) {
    const path = join(folder, entry.name);
    if (entry.isDirectory()) await chownAndSyncTree(path, owner);
    // A blob in a surviving folder may be a hard link to another program's file (foreign-files.ts).
    else if (owner !== undefined && (await lstat(path)).nlink === 1) await lchown(path, owner.uid, owner.gid);
  }
  if (owner !== undefined) await lchown(folder, owner.uid, owner.gid);
  await fsyncPath(folder);
}
