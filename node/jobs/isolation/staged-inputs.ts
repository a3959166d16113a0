/**
 * A job with many inputs gets one mount for all of them: a folder of hard links, which takes the place of the blob folder.
 * That folder lies inside the blob folder, because hard links cannot leave a file system.
 */
import { constants } from 'node:fs';
import { chmod, copyFile, link, mkdir, rm, stat, symlink } from 'node:fs/promises';
import { basename, dirname, join, relative } from 'node:path';
import { STAGED_INPUTS, stagedInputsName, stateFile } from '../handler/run-state.js';

/** Up to this number, a mount for each input is cheaper. */
const MOUNTED_MAX = 32;
const LINKS_AT_ONCE = 64;
const COPIED_BYTES_MAX = 64 * 2 ** 20;

/**
 * Some programs copy an input with its mode and then write to the copy, which works with Galaxy's files but not with read-only
 * blobs. A job therefore sees copies with Galaxy's mode, as far as they are cheap. Their mount is read-only all the same.
 */
export async function inputsToCopy(blobs: readonly string[]): Promise<string[]> {
  if (blobs.length > MOUNTED_MAX) return [];
  const copied: string[] = [];
  let bytesLeft = COPIED_BYTES_MAX;
  for (const blob of new Set(blobs)) {
    const found = await stat(blob).catch(() => undefined);
    if (found === undefined || found.size > bytesLeft) continue;
    bytesLeft -= found.size;
    copied.push(blob);
  }
  return copied;
}

export function copyOfInput(run: string, blob: string): string {
  return stateFile(run, `input-${basename(blob)}`);
}

/** `blobs` are paths of the form BLOB_FOLDER/xx/ID. Returns undefined when they are mounted one by one. */
export function stagingOf(run: string, blobs: readonly string[]): { blobFolder: string; folder: string } | undefined {
  const [first] = blobs;
  if (first === undefined || blobs.length <= MOUNTED_MAX) return undefined;
  const blobFolder = dirname(dirname(first));
  return { blobFolder, folder: join(blobFolder, stagedInputsName(run)) };
}

export async function stageInputs(
  run: string,
  blobs: readonly string[],
  signal: AbortSignal,
  copied: readonly string[] = [],
): Promise<void> {
  for (const blob of copied) {
    await copyFile(blob, copyOfInput(run, blob), constants.COPYFILE_FICLONE);
    await chmod(copyOfInput(run, blob), 0o644);
  }
  const staging = stagingOf(run, blobs);
  if (staging === undefined) return;
  const staged = (path: string) => join(staging.folder, relative(staging.blobFolder, path));
  // The run's state names the folder first, so that it is removed with the run even after a crash.
  await symlink(staging.folder, stateFile(run, STAGED_INPUTS));
  await rm(staging.folder, { recursive: true, force: true });
  for (const folder of new Set(blobs.map(dirname))) await mkdir(staged(folder), { recursive: true, mode: 0o700 });
  for (let first = 0; first < blobs.length; first += LINKS_AT_ONCE) {
    signal.throwIfAborted();
    await Promise.all(blobs.slice(first, first + LINKS_AT_ONCE).map((blob) => linkOrCopy(blob, staged(blob))));
  }
}

/** Some file systems have no hard links. */
function linkOrCopy(from: string, to: string): Promise<void> {
  return link(from, to).catch(() => copyFile(from, to, constants.COPYFILE_FICLONE));
}
