/**
 * The folder that a restore fills. It may be a mount point, so it cannot be renamed into place. Everything is written into a
 * subfolder and moved up when all is verified, `folder.json` last: without that file nothing starts there, and `init` refuses a folder
 * that is not empty. The next restore takes away what a killed one left.
 */
import { existsSync } from 'node:fs';
import { chmod, lchown, mkdir, readdir, readFile, rename, rm, rmdir, stat } from 'node:fs/promises';
import { join, resolve } from 'node:path';
import { z } from 'zod';
import { makeFolder, writeDurably } from '../../runtime/data-folder.js';
import { syncPath } from '../../runtime/folders.js';
import type { BackupDeps } from './copying.js';
import { backupErrors } from './errors.js';
import { RESTORE_FOLDER } from './layout.js';
import { type Lock, takeLock } from './lock.js';
import { jsonIn, named, namesIn } from './target.js';

const IDENTITY = 'folder.json';
/** The names that are being moved up. */
const MOVING = 'moving.json';

export interface Owner {
  uid: number;
  gid: number;
}

export class NewFolder {
  /** Where the restore writes. */
  readonly staging: string;
  private readonly work: string;

  private constructor(
    readonly path: string,
    private readonly lock: Lock,
    private readonly wasThere: boolean,
    /** Who is given all files: root restores for the user who owns the empty folder. */
    readonly owner: Owner | undefined,
  ) {
    this.work = join(path, RESTORE_FOLDER);
    this.staging = join(this.work, 'data');
  }

  /** Errors: `backup/occupied`, `backup/locked`, `folder/unwritable`. */
  static async take(deps: BackupDeps, given: string): Promise<NewFolder> {
    const path = resolve(given);
    const wasThere = existsSync(path);
    await leftoversIn(path);
    makeFolder(path);
    const lock = await takeLock(deps, join(path, RESTORE_FOLDER), 'write', path);
    try {
      const { uid, gid } = await stat(path);
      const folder = new NewFolder(path, lock, wasThere, lock.uid === 0 && uid !== 0 ? { uid, gid } : undefined);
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
    await settleTree(staging, this.owner);
    await this.lock.assertHeld();
    // It holds keys. Somebody who may only write into the folder cannot change that, and the files are private anyway.
    await chmod(path, 0o700).catch(() => {});
    const names = (await readdir(staging)).filter((name) => name !== IDENTITY);
    writeDurably(work, MOVING, JSON.stringify(names));
    for (const name of names) await rename(join(staging, name), join(path, name));
    await syncPath(path);
    await rename(join(staging, IDENTITY), join(path, IDENTITY));
    await syncPath(path);
    await this.leave();
  }

  /** Leaves things as they were before the restore. */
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

/** What a killed restore had moved up. Anything else that is there is somebody's, and refuses the restore. */
async function leftoversIn(folder: string): Promise<string[]> {
  const names = (await namesIn(folder)).filter((name) => name !== RESTORE_FOLDER && name !== 'lost+found');
  const moving = await readFile(join(folder, RESTORE_FOLDER, MOVING)).then(jsonIn, () => undefined);
  const ours = z.array(z.string()).safeParse(moving).data ?? [];
  const foreign = names.filter((name) => !ours.includes(name));
  if (foreign.length > 0) throw backupErrors('occupied', { folder, files: named(names) });
  return names;
}

/** Gives a tree to its owner, and makes its names durable. */
export async function settleTree(folder: string, owner: Owner | undefined): Promise<void> {
  for (const entry of await readdir(folder, { withFileTypes: true })) {
    const path = join(folder, entry.name);
    if (entry.isDirectory()) await settleTree(path, owner);
    else if (owner !== undefined) await lchown(path, owner.uid, owner.gid);
  }
  if (owner !== undefined) await lchown(folder, owner.uid, owner.gid);
  await syncPath(folder);
}
