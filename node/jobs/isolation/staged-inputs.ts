/**
 * Stages the inputs of an isolated job. Many inputs share a single mount: a folder of hard links that replaces the blob
 * folder. It is created inside the blob folder, because hard links cannot cross file systems.
 */
import { constants } from 'node:fs';
import { chmod, copyFile, link, mkdir, rm, stat, symlink } from 'node:fs/promises';
import { basename, dirname, join, relative } from 'node:path';
import { getJobRunStateFilePath, getStagedInputsFolderName, STAGED_INPUTS_LINK } from '../run-folder/run-state.js';

/** Maximum number of inputs that are mounted individually, which is cheaper than staging up to this number. */
const MOUNTED_MAX = 32;
const LINK_CONCURRENCY = 64;
const COPIED_BYTES_MAX = 64 * 2 ** 20;

/**
 * Selects the inputs that are small enough to present as copies with Galaxy's file mode, still mounted read-only. Some
 * programs copy an input with its mode and then write to the copy, which fails for read-only blobs.
 */
export async function selectSmallInputsToCopy(blobs: readonly string[]): Promise<string[]> {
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

export function getStagedJobInputPath(run: string, blob: string): string {
  return getJobRunStateFilePath(run, `input-${basename(blob)}`);
}

/**
 * Returns the staging folder for `blobs` (paths like BLOB_FOLDER/xx/ID), or undefined if they are mounted individually.
 */
export function getInputStagingFolders(
  run: string,
  blobs: readonly string[],
): { blobFolder: string; folder: string } | undefined {
  const [first] = blobs;
  if (first === undefined || blobs.length <= MOUNTED_MAX) return undefined;
  const blobFolder = dirname(dirname(first));
  return { blobFolder, folder: join(blobFolder, getStagedInputsFolderName(run)) };
}

export async function stageInputs(
  run: string,
  blobs: readonly string[],
  signal: AbortSignal,
  copied: readonly string[] = [],
): Promise<void> {
  for (const blob of copied) {
    await copyFile(blob, getStagedJobInputPath(run, blob), constants.COPYFILE_FICLONE);
    await chmod(getStagedJobInputPath(run, blob), 0o644);
  }
  const staging = getInputStagingFolders(run, blobs);
  if (staging === undefined) return;
  const staged = (path: string) => join(staging.folder, relative(staging.blobFolder, path));
  // Record the staging folder in the run's state first, so that it is cleaned up even after a crash.
  await symlink(staging.folder, getJobRunStateFilePath(run, STAGED_INPUTS_LINK));
  await rm(staging.folder, { recursive: true, force: true });
  for (const folder of new Set(blobs.map(dirname))) await mkdir(staged(folder), { recursive: true, mode: 0o700 });
  for (let first = 0; first < blobs.length; first += LINK_CONCURRENCY) {
    signal.throwIfAborted();
    await Promise.all(blobs.slice(first, first + LINK_CONCURRENCY).map((blob) => linkOrCopy(blob, staged(blob))));
  }
}

/** Creates a hard link, or a copy on file systems without hard links. */
function linkOrCopy(from: string, to: string): Promise<void> {
  return link(from, to).catch(() => copyFile(from, to, constants.COPYFILE_FICLONE));
}
