/** Removes what a tool has left behind. Tools and unpacked archives may have made their folders read-only. */
import { chmod, lstat, readdir, rm } from 'node:fs/promises';
import { join } from 'node:path';

export async function removeJobFiles(path: string): Promise<void> {
  const remove = () => rm(path, { recursive: true, force: true, maxRetries: 3 });
  try {
    await remove();
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code !== 'EACCES') throw error;
    await unlockFolders(path);
    await remove();
  }
}

/** Leaves files and links alone, because they may lead to stored datasets. The removal reports any failure. */
async function unlockFolders(path: string): Promise<void> {
  if (!(await lstat(path).catch(() => undefined))?.isDirectory()) return;
  await chmod(path, 0o700).catch(() => {});
  for (const name of await readdir(path).catch(() => [])) await unlockFolders(join(path, name));
}
