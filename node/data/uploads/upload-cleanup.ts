/** Removes uploaded files that nobody can use any more. */
import { readdir, rm, stat } from 'node:fs/promises';
import { join } from 'node:path';

/** File name suffix of a multipart upload that is still being received. */
export const PARTIAL_SUFFIX = '.part';

/** Deletes partial multipart uploads left by an earlier process, which cannot be resumed. */
export async function removePartialUploads(folder: string): Promise<void> {
  for (const name of await readdir(folder)) {
    if (name.endsWith(PARTIAL_SUFFIX)) await rm(join(folder, name), { force: true });
  }
}

/** Removes the files that were last changed before `oldestMs`, and returns their number. */
export async function removeExpiredUploads(
  folder: string,
  oldestMs: number,
  onRemoved?: (name: string) => void,
): Promise<number> {
  let removed = 0;
  for (const name of await readdir(folder)) {
    const path = join(folder, name);
    const info = await stat(path).catch(() => undefined);
    if (info === undefined || !info.isFile() || info.mtimeMs >= oldestMs) continue;
    // An upload's metadata file dates from its creation, so it only expires together with the data file.
    const file = name.endsWith('.json') ? path.slice(0, -'.json'.length) : undefined;
    const fresh = file && (await stat(file).catch(() => undefined));
    if (fresh && fresh.mtimeMs >= oldestMs) continue;
    await rm(path, { force: true });
    onRemoved?.(name);
    removed += 1;
  }
  return removed;
}
