/**
 * Where the files of a node's blobs are: in its data folder, or in its own subfolder of a folder that the nodes of an
 * institution share. Settled at each start, before the blob store opens.
 *
 * A note in the data folder names every place outside it that holds files. So a share that is not mounted is told from one
 * that is new, and files follow when the option is set, changed or taken away. A move that is cut short goes on at the next
 * start, in whichever direction is wanted then: a file leaves its old place only when it is durable in the new one.
 */
import {
  copyFile,
  link,
  mkdir,
  readdir,
  readFile,
  realpath,
  rename,
  rm,
  rmdir,
  stat,
  writeFile,
} from 'node:fs/promises';
import { basename, dirname, join, resolve, sep } from 'node:path';
import { z } from 'zod';
import { writeDurably } from '../runtime/data-folder.js';
import { defineErrors, describeError, isDomainError } from '../runtime/errors.js';
import { makeFolders, syncPath } from '../runtime/folders.js';
import type { Logger } from '../runtime/logging/logger.js';
import { type Random, randomHex } from '../runtime/random.js';
import { errnoOf } from './disk.js';
import { Shelf } from './shelf.js';

export const shareErrors = defineErrors('shared-folder', {
  missing: {
    kind: 'unavailable',
    say: 'The shared folder {folder} is not there, or is no folder.',
    mend: 'Mount its file system, create the folder, or correct storage.sharedFolder.',
  },
  'files-away': {
    kind: 'unavailable',
    say: 'The files of this node are in {folder}, which is not there.',
    mend: 'Mount its file system. If they are lost for good, create that folder empty: what others hold is fetched again.',
  },
  'in-data-folder': {
    kind: 'bad-request',
    say: 'The shared folder {folder} lies in the data folder of this node.',
    mend: 'Set storage.sharedFolder to a folder outside it.',
  },
  'bad-note': {
    kind: 'corrupt',
    say: '{file}, which says where the files of this node are, cannot be read.',
    mend: 'Set storage.sharedFolder to where they are, and delete that file.',
  },
  unusable: {
    kind: 'unavailable',
    say: 'The files of this node cannot be kept in {folder}: {reason}.',
    mend: 'Nothing is lost. Give this user room and the right to write there, and start again.',
  },
});

/** What the names of the nodes' subfolders begin with. Anything else in the shared folder is left alone. */
export const SUBFOLDER_PREFIX = 'node-';
export const MANIFESTS = 'manifests';
const NOTE = 'shared-folder.json';

export { NOTE as SHARE_NOTE };

const note = z.object({ folders: z.array(z.string().min(1)).max(100) });

export interface BlobPlaces {
  dataFolder: string;
  sharedFolder: string | null;
  peerId: string;
}

interface Deps {
  log: Logger;
  random: Random;
}

/** Returns the folder for the blob store, with all files of this node in it. Errors: `shared-folder/…`. */
export async function settleBlobFolder(deps: Deps, { dataFolder, sharedFolder, peerId }: BlobPlaces): Promise<string> {
  const local = resolve(dataFolder, 'blobs');
  const noted = await readNote(join(dataFolder, NOTE));
  if (sharedFolder === null && noted.length === 0) return local;
  const wanted = sharedFolder === null ? local : resolve(sharedFolder, `${SUBFOLDER_PREFIX}${peerId}`);
  const keep = (folders: string[]) => writeDurably(dataFolder, NOTE, `${JSON.stringify({ folders })}\n`);
  try {
    // The same share under another path, or a subfolder that the operator has moved.
    const isRenamed = wanted !== local && !noted.includes(wanted) && (await isFolder(wanted));
    const former: string[] = [];
    const missing: string[] = [];
    for (const folder of noted) ((await isFolder(folder)) ? former : missing).push(folder);
    // Only one of them can be the one that has a new path.
    if (missing.length > (isRenamed ? 1 : 0)) throw shareErrors('files-away', { folder: missing[0] ?? '' });
    if (sharedFolder !== null) await checkShare(sharedFolder, dataFolder);
    await makeFolders(join(wanted, 'tmp'));
    if (wanted !== local && !noted.includes(wanted)) keep([...former, wanted]);
    const emptied: string[] = [];
    for (const folder of [local, ...former]) {
      if (folder === wanted || !(await isFolder(folder)) || (await isSameFolder(deps, folder, wanted))) continue;
      await moveFiles(deps, folder, wanted);
      emptied.push(folder);
    }
    if (noted.some((folder) => folder !== wanted)) keep(wanted === local ? [] : [wanted]);
    // Only after the note has let go of them: a noted folder that is gone stops the next start.
    for (const folder of emptied) await removeEmptied(folder);
    return wanted;
  } catch (cause) {
    if (isDomainError(cause)) throw cause;
    throw shareErrors('unusable', { folder: wanted, reason: describeError(cause) }, { cause });
  }
}

/** The places outside a data folder that hold its files. Error: `shared-folder/bad-note`. */
export function sharedPlaces(dataFolder: string): Promise<string[]> {
  return readNote(join(dataFolder, NOTE));
}

/** Every folder that may hold files of this data folder's blobs. Changes nothing. Error: `shared-folder/files-away`. */
export async function blobFoldersOf(dataFolder: string): Promise<string[]> {
  const noted = await readNote(join(dataFolder, NOTE));
  for (const folder of noted) if (!(await isFolder(folder))) throw shareErrors('files-away', { folder });
  return [...noted, resolve(dataFolder, 'blobs')];
}

/** For a new data folder whose files are in `folder` already. */
export function noteBlobFolder(dataFolder: string, folder: string): void {
  writeDurably(dataFolder, NOTE, `${JSON.stringify({ folders: [folder] })}\n`);
}

async function readNote(file: string): Promise<string[]> {
  try {
    return note.parse(JSON.parse(await readFile(file, 'utf8'))).folders;
  } catch (cause) {
    if (errnoOf(cause) === 'ENOENT') return [];
    throw shareErrors('bad-note', { file }, { cause });
  }
}

/** It is never created here: that would fill the disk under the mount point of a share that is not mounted. */
async function checkShare(folder: string, dataFolder: string): Promise<void> {
  if (!(await isFolder(folder))) throw shareErrors('missing', { folder });
  if (`${await realpath(folder)}${sep}`.startsWith(`${await realpath(dataFolder)}${sep}`)) {
    throw shareErrors('in-data-folder', { folder });
  }
}

async function isFolder(path: string): Promise<boolean> {
  try {
    return (await stat(path)).isDirectory();
  } catch (error) {
    if (errnoOf(error) === 'ENOENT' || errnoOf(error) === 'ENOTDIR') return false;
    throw error;
  }
}

/**
 * A move of a folder into itself would delete every file. Paths and device numbers do not tell: one export that is mounted
 * twice has two of each. So something is written in one place and looked for in the other.
 */
async function isSameFolder({ random }: Deps, one: string, other: string): Promise<boolean> {
  const probe = join('tmp', randomHex(random, 12));
  await writeFile(join(other, probe), '');
  try {
    await stat(join(one, probe));
    return true;
  } catch (error) {
    if (errnoOf(error) !== 'ENOENT') throw error;
    return false;
  } finally {
    await rm(join(other, probe), { force: true });
  }
}

async function moveFiles({ log, random }: Deps, from: string, to: string): Promise<void> {
  let files = 0;
  for (const part of [...Shelf.fans(), 'quarantine']) {
    if (!(await isFolder(join(from, part)))) continue;
    const found = await readdir(join(from, part), { withFileTypes: true });
    const paths = found.filter((entry) => entry.isFile()).map(({ name }) => join(from, part, name));
    if (paths.length === 0) continue;
    if (files === 0) log.info({ from, to }, 'files are moved; the start goes on afterwards');
    await mkdir(join(to, part), { recursive: true });
    for (const path of paths) await duplicate(path, join(to, 'tmp', randomHex(random, 12)), join(to, part));
    await syncPath(join(to, part));
    await syncPath(to);
    for (const path of paths) await rm(path);
    files += paths.length;
  }
  if (files > 0) log.info({ from, to, files }, 'files were moved');
}

async function duplicate(path: string, aside: string, folder: string): Promise<void> {
  try {
    await link(path, aside).catch(async () => {
      await copyFile(path, aside);
      await syncPath(aside);
    });
    await rename(aside, join(folder, basename(path)));
  } finally {
    // A rename between two names of one file leaves both.
    await rm(aside, { force: true });
  }
}

/** What somebody else has put there stays, and its folder with it. */
async function removeEmptied(folder: string): Promise<void> {
  for (const part of ['tmp', 'partial', MANIFESTS]) await rm(join(folder, part), { recursive: true, force: true });
  for (const part of [...Shelf.fans(), 'quarantine']) await rmdir(join(folder, part)).catch(() => {});
  await rmdir(folder).catch(() => {});
  await syncPath(dirname(folder));
}
