/**
 * Stages the inputs of a job in isolation, a sandbox or a container. Many inputs share a single mount: a folder of hard links that replaces the blob
 * folder. It is created inside the blob folder, because hard links cannot cross file systems. Each storage folder
 * therefore has its own.
 */
import { accessSync, chmodSync, constants, copyFileSync, type Stats, statSync } from 'node:fs';
import { copyFile, link, mkdir, rm, symlink } from 'node:fs/promises';
import { basename, dirname, join, relative } from 'node:path';
import { STORAGE_SUBFOLDER_PREFIX } from '../../../protocol/blobs/location-file.js';
import { DIRECT_FILE_BYTES_MAX } from '../../formats/datatypes/prefix.js';
import { getJobRunStateFilePath, getStagedInputsFolderName, getStagedInputsLinkName } from '../run-folder/run-state.js';
import type { SandboxOrContainer } from '../run-spec.js';

/** Maximum number of inputs that are mounted individually, which is cheaper than staging up to this number. */
const MOUNTED_MAX = 32;
const LINK_CONCURRENCY = 64;
const COPIED_BYTES_MAX = 64 * 2 ** 20;

/**
 * Selects the inputs that are small enough to present as copies with Galaxy's file mode, still mounted read-only. Some
 * programs copy an input with its mode and then write to the copy, which fails for read-only blobs.
 */
export function selectSmallInputsToCopy(blobs: readonly string[]): string[] {
  if (blobs.length > MOUNTED_MAX) return [];
  const copied: string[] = [];
  let bytesLeft = COPIED_BYTES_MAX;
  for (const blob of new Set(blobs)) {
    const found = statIfPossible(blob);
    if (found === undefined || found.size > bytesLeft) continue;
    bytesLeft -= found.size;
    copied.push(blob);
  }
  return copied;
}

/** Unlike `statIfExists`, this ignores every error: the copy is optional, and an added storage folder may be failing. */
function statIfPossible(path: string): Stats | undefined {
  try {
    return statSync(path, { throwIfNoEntry: false });
  } catch {
    return undefined;
  }
}

/** Lets a sandbox or container mount its blobs together, if they are many. */
export function withStagedBlobs(place: SandboxOrContainer, blobs: ReadonlySet<string>): SandboxOrContainer {
  return blobs.size > MOUNTED_MAX ? { ...place, stagedBlobs: [...blobs] } : place;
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

export interface StagedInputGroup {
  blobFolder: string;
  folder: string;
  blobs: string[];
}

/** Groups the inputs by their blob folder, and returns the groups that are staged and the inputs that are not. */
export function planInputStaging(
  run: string,
  blobs: readonly string[],
): { groups: StagedInputGroup[]; single: string[] } {
  const byFolder = new Map<string, string[]>();
  for (const blob of blobs) {
    const group = byFolder.get(dirname(dirname(blob))) ?? [];
    byFolder.set(dirname(dirname(blob)), group);
    group.push(blob);
  }
  const groups = [...byFolder.values()].flatMap((group) => {
    const staging = getInputStagingFolders(run, group);
    return staging && canStageIn(staging.blobFolder) ? [{ ...staging, blobs: group }] : [];
  });
  const staged = new Set(groups.map(({ blobFolder }) => blobFolder));
  return { groups, single: blobs.filter((blob) => !staged.has(dirname(dirname(blob)))) };
}

/** Picks one input in each added storage folder, which a cluster's machine may not have mounted. */
export function pickStorageProbes(blobs: Iterable<string>): string[] {
  const byFolder = new Map([...blobs].map((blob) => [dirname(dirname(blob)), blob] as const));
  return [...byFolder]
    .filter(([folder]) => basename(folder).startsWith(STORAGE_SUBFOLDER_PREFIX))
    .map(([, blob]) => blob);
}

/** An added storage folder may be read-only or unmounted. */
function canStageIn(blobFolder: string): boolean {
  try {
    if (basename(blobFolder).startsWith(STORAGE_SUBFOLDER_PREFIX)) accessSync(blobFolder, constants.W_OK);
    return true;
  } catch {
    return false;
  }
}

export async function stageInputs(
  run: string,
  blobs: readonly string[],
  signal: AbortSignal,
  copied: readonly string[] = [],
): Promise<void> {
  for (const blob of copied) {
    const copy = getStagedJobInputPath(run, blob);
    if (statSync(blob).size <= DIRECT_FILE_BYTES_MAX) copyFileSync(blob, copy);
    else await copyFile(blob, copy, constants.COPYFILE_FICLONE);
    chmodSync(copy, 0o644);
  }
  for (const [index, group] of planInputStaging(run, blobs).groups.entries()) {
    // Record the staging folder in the run's state first, so that it is cleaned up even after a crash.
    await symlink(group.folder, getJobRunStateFilePath(run, getStagedInputsLinkName(index)));
    await stageGroup(group, signal);
  }
}

async function stageGroup({ blobs, ...staging }: StagedInputGroup, signal: AbortSignal): Promise<void> {
  const staged = (path: string) => join(staging.folder, relative(staging.blobFolder, path));
  await rm(staging.folder, { recursive: true, force: true });
  // Parents are not created, which would write beneath the mount point of a disk that has just gone.
  for (const folder of [staging.blobFolder, ...new Set(blobs.map(dirname))])
    await mkdir(staged(folder), { mode: 0o700 });
  for (let first = 0; first < blobs.length; first += LINK_CONCURRENCY) {
    signal.throwIfAborted();
    await Promise.all(blobs.slice(first, first + LINK_CONCURRENCY).map((blob) => linkOrCopy(blob, staged(blob))));
  }
}

/** Creates a hard link, or a copy on file systems without hard links. */
function linkOrCopy(from: string, to: string): Promise<void> {
  return link(from, to).catch(() => copyFile(from, to, constants.COPYFILE_FICLONE));
}
