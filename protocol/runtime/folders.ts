/** Durable file system operations. A new file name survives a power failure only after its folder is synced. */
import { mkdir, open } from 'node:fs/promises';
import { dirname } from 'node:path';

/** Fsyncs a file or folder. */
export async function fsyncPath(path: string): Promise<void> {
  const handle = await open(path, 'r');
  try {
    await handle.sync();
  } finally {
    await handle.close();
  }
}

/** Durably creates a folder and its parents. `folder` must be absolute. */
export async function createFoldersDurably(folder: string, mode?: number): Promise<void> {
  const first = await mkdir(folder, { recursive: true, mode });
  if (first === undefined) return;
  for (let created = folder; created.length >= first.length; created = dirname(created))
    await fsyncPath(dirname(created));
}
