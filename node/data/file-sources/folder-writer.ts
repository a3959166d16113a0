/**
 * Writes to a folder file source. Users may be able to create symbolic links in it at any moment, so each step opens
 * its folder, checks where that folder really is, and then works through the open descriptor.
 */
import { constants, existsSync } from 'node:fs';
import { link, lstat, mkdir, open, realpath, rename, rm, unlink, writeFile } from 'node:fs/promises';
import { basename, join } from 'node:path';
import { fsyncPath } from '../../../protocol/runtime/folders.js';
import { isInside } from '../../../protocol/runtime/paths.js';
import { KeyedMutex } from '../../../protocol/runtime/waiting/keyed-mutex.js';
import { fileSourceErrors } from '../../remote/errors.js';
import { type FolderFileSource, formatFileSourceUri } from './file-sources.js';
import type { FileSourceStat, FileSourceWriter, MeteredContent } from './source-access.js';
import { resolveSourceRoot } from './source-folder.js';
import { getParentPath } from './source-paths.js';

const DESCRIPTORS = '/proc/self/fd';
/** The codes with which file systems such as FAT, SMB and many FUSE mounts reject a hard link. */
const NO_LINK_CODES = ['EPERM', 'ENOTSUP', 'ENOSYS', 'EMLINK', 'EXDEV'];
const FAILURES: Record<string, [name: Parameters<typeof fileSourceErrors>[0], reason: string]> = {
  ENOSPC: ['full', 'its disk is full'],
  EDQUOT: ['full', 'its disk quota is used up'],
  EFBIG: ['full', 'the file is too large for its disk'],
  EACCES: ['access-denied', 'this node does not have permission to write there'],
  EPERM: ['access-denied', 'this node does not have permission to write there'],
  EROFS: ['access-denied', 'its disk is mounted read-only'],
  EIO: ['down', 'the disk that stores it is not responding'],
  ESTALE: ['down', 'the disk that stores it is not responding'],
  ETIMEDOUT: ['down', 'the disk that stores it is not responding'],
  ENOTDIR: ['bad-path', 'one of its folders is a file'],
  ELOOP: ['bad-path', 'it leads through a broken symbolic link'],
  ENOENT: ['failed', 'one of its folders has been removed, or is a broken symbolic link'],
  ENAMETOOLONG: ['bad-path', 'it is too long'],
  EINVAL: ['bad-path', 'its disk does not allow that name'],
};

export class FolderWriter implements FileSourceWriter {
  constructor(
    private readonly source: FolderFileSource,
    private readonly partialName: string,
  ) {}

  stat(path: string): Promise<FileSourceStat | undefined> {
    return useParent(this.source, path, 'existing', async (folder) => {
      const found = await lstat(join(folder, basename(path))).catch(ignoring('ENOENT'));
      return found && { isFolder: found.isDirectory(), size: found.size };
    });
  }

  async stage(path: string, content: MeteredContent, signal: AbortSignal): Promise<number> {
    let contentFailure: unknown;
    async function* read() {
      try {
        yield* content.read();
      } catch (error) {
        contentFailure = error;
        throw error;
      }
    }
    const size = await useParent(this.source, path, 'create', async (folder) => {
      const partial = join(folder, this.partialName);
      await rm(partial, { force: true });
      // Exclusive creation does not follow a symbolic link.
      const file = await open(partial, 'wx');
      try {
        await writeFile(file, read(), { signal });
        await file.sync();
        return (await file.stat()).size;
      } finally {
        await file.close();
      }
    }).catch((error: unknown) => {
      // A failure of the node's own disk must not be blamed on the source's.
      throw contentFailure ?? error;
    });
    return size ?? 0;
  }

  async commit(path: string): Promise<boolean> {
    const isCommitted = await useParent(this.source, path, 'create', async (folder) => {
      const isRenamed = await renameIfFree(join(folder, this.partialName), join(folder, basename(path)));
      await syncFolder(folder);
      return isRenamed;
    });
    return isCommitted === true;
  }

  async discard(path: string): Promise<boolean> {
    const isUncommitted = await useParent(this.source, path, 'existing', async (folder) => {
      const partial = join(folder, this.partialName);
      const found = await lstat(partial).catch(ignoring('ENOENT'));
      await rm(partial, { force: true });
      return found?.nlink === 1;
    });
    return isUncommitted === true;
  }
}

/** Creates a folder and its parents, but never the source's own folder, whose disk may be unmounted. */
export async function createLocalFolder(source: FolderFileSource, path: string): Promise<void> {
  await useFolder(source, { path, shown: path }, 'create', async () => {});
}

function useParent<T>(
  source: FolderFileSource,
  path: string,
  mode: 'create' | 'existing',
  work: (folder: string) => Promise<T>,
): Promise<T | undefined> {
  return useFolder(source, { path: getParentPath(path), shown: path }, mode, work);
}

/** Calls `work` with a path that keeps leading to the checked folder. Returns undefined if there is no such folder. */
async function useFolder<T>(
  source: FolderFileSource,
  { path, shown }: { path: string; shown: string },
  mode: 'create' | 'existing',
  work: (folder: string) => Promise<T>,
): Promise<T | undefined> {
  const uri = formatFileSourceUri(source, shown);
  const descend = async (root: string, folder: string, [name, ...rest]: string[]): Promise<T | undefined> => {
    const opening = open(folder, constants.O_RDONLY | constants.O_DIRECTORY);
    const handle = await (mode === 'create' ? opening : opening.catch(ignoring('ENOENT')));
    if (handle === undefined) return undefined;
    try {
      // Without /proc, as on macOS, only the moment between this check and the next call is unprotected.
      const pinned = existsSync(DESCRIPTORS) ? join(DESCRIPTORS, String(handle.fd)) : await realpath(folder);
      if (!isInside(await realpath(pinned), root))
        throw fileSourceErrors('bad-path', { uri, reason: 'the path must stay inside the file source' });
      if (name === undefined) return await work(pinned);
      if (mode === 'create') await mkdir(join(pinned, name)).then(() => syncFolder(pinned), ignoring('EEXIST'));
      return await descend(root, join(pinned, name), rest);
    } finally {
      await handle.close();
    }
  };
  try {
    const root = await resolveSourceRoot(source).catch(ignoring('ENOENT'));
    if (root === undefined) throw fileSourceErrors('down', { uri, reason: 'its folder is missing on this node' });
    return await descend(root, root, path.split('/').filter(Boolean));
  } catch (cause) {
    const failure = FAILURES[(cause as NodeJS.ErrnoException).code ?? ''];
    throw failure === undefined ? cause : fileSourceErrors(failure[0], { uri, reason: failure[1] }, { cause });
  }
}

/** Keyed by the file's name, because one folder can have several paths. */
const renames = new KeyedMutex();

/** Uses a hard link where it can, because a rename would replace an existing file. */
async function renameIfFree(partial: string, target: string): Promise<boolean> {
  try {
    await link(partial, target);
  } catch (error) {
    const { code = '' } = error as NodeJS.ErrnoException;
    if (code !== 'EEXIST' && !NO_LINK_CODES.includes(code)) throw error;
    if (code === 'EEXIST') return false;
    return renames.take(basename(target), async () => {
      if (await lstat(target).catch(ignoring('ENOENT'))) return false;
      await rename(partial, target);
      return true;
    });
  }
  await unlink(partial);
  return true;
}

/** Some network file systems cannot sync a folder. */
function syncFolder(folder: string): Promise<void> {
  return fsyncPath(folder).catch(ignoring('EINVAL', 'ENOTSUP'));
}

function ignoring(...codes: string[]): (error: NodeJS.ErrnoException) => undefined {
  return (error) => {
    if (!codes.includes(error.code ?? '')) throw error;
    return undefined;
  };
}
