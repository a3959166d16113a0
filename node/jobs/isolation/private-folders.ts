/**
 * The temporary folders and the shared memory that each job has to itself. They are folders of the run, so they use disk
 * space instead of memory, count towards the job's size and are removed with it.
 */
import { existsSync, mkdirSync, mkdtempSync } from 'node:fs';
import { lstat, readdir } from 'node:fs/promises';
import { join, normalize } from 'node:path';
import type { RenderedJobCommand } from '../../toolbox/tool.js';

export const PRIVATE_FOLDERS = ['/tmp', '/var/tmp', '/dev/shm'] as const;

export interface PrivateFolder {
  /** The folder in the run's folder. */
  path: string;
  /** Where the job sees it. */
  at: string;
}

const PRIVATE_ENTRY = new RegExp(`(?<![\\w/.])(?:${PRIVATE_FOLDERS.join('|')})/[^\\s/'",;:]+`, 'g');
const PRIVATE_PATH = new RegExp(`${PRIVATE_ENTRY.source}[^\\s'",;:)]*`, 'g');
/** A variable or command that says where programs are. If a job could write there, it could change other users' jobs. */
const PROGRAM_LOCATION =
  /(?:(?:PATH|LIBS?(?:_\w+|DIR)?|PREFIX|ROOT|(?<!CACHE_|\b)HOME)=|(?:(?<!\S)\.|\bsource|\bactivate|\buse)[ \t]+(?:-\S+[ \t]+)*(?!activate))\S*/g;

/**
 * Creates a folder for each of `targets`. Every start but the first gets new names, because the tool may have replaced
 * the earlier folders with links, which the mounts of its version command would follow.
 */
export function createPrivateFolders(run: string, targets: readonly string[], isFirstStart = false): PrivateFolder[] {
  return targets.map((at) => {
    const path = getFirstPrivateFolder(run, at);
    if (!isFirstStart) return { at, path: mkdtempSync(`${path}-`) };
    if (!existsSync(path)) mkdirSync(path, { mode: 0o700 });
    return { at, path };
  });
}

export function getFirstPrivateFolder(run: string, at: string): string {
  return join(run, `private${at.replaceAll('/', '-')}`);
}

/**
 * Returns the folders below the machine's temporary folders that the administrator's shell code or variables name, such
 * as `/tmp/galaxy` for `TMPDIR=/tmp/galaxy/$USER`. Jobs may write there. Programs and files are only read.
 */
export async function findConfiguredFolders(texts: readonly string[]): Promise<string[]> {
  const paths = new Set(texts.join('\n').replace(PROGRAM_LOCATION, '').match(PRIVATE_PATH));
  return (await Promise.all(Array.from(paths, findExistingFolder))).flatMap((folder) => folder ?? []);
}

/** Returns the longest part of `path` that exists, if that is a folder. It follows no link, which a job may have made. */
async function findExistingFolder(path: string): Promise<string | undefined> {
  const plain = normalize(path);
  const root = PRIVATE_FOLDERS.find((folder) => plain.startsWith(`${folder}/`));
  if (root === undefined) return undefined;
  let found: string | undefined;
  for (const name of plain.slice(root.length).split('/').filter(Boolean)) {
    const next = join(found ?? root, name);
    const entry = await lstat(next).catch(() => undefined);
    if (!entry) break;
    if (!entry.isDirectory()) return undefined;
    found = next;
  }
  return found;
}

/**
 * Returns the entries of `folder` that the command names. This is how a job finds its programs if a temporary folder is
 * itself a tool folder or on the PATH.
 */
export async function findMentionedEntries(folder: string, command: RenderedJobCommand): Promise<string[]> {
  const words = new Set([command.script, command.versionScript].join('\n').match(/[\w.+-]+/g));
  const names = await readdir(folder).catch(() => []);
  return names.filter((name) => words.has(name)).map((name) => join(folder, name));
}
