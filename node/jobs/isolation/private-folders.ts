/**
 * The temporary folders and the shared memory that each job has to itself. They are folders of the run, so they use disk
 * space instead of memory, count towards the job's size and are removed with it.
 */
import { mkdtempSync } from 'node:fs';
import { readdir } from 'node:fs/promises';
import { join } from 'node:path';
import type { RenderedJobCommand } from '../../toolbox/tool.js';

export const PRIVATE_FOLDERS = ['/tmp', '/var/tmp', '/dev/shm'] as const;

export interface PrivateFolder {
  /** The folder in the run's folder. */
  path: string;
  /** Where the job sees it. */
  at: string;
}

const PRIVATE_ENTRY = new RegExp(`(?<![\\w/.])(?:${PRIVATE_FOLDERS.join('|')})/[^\\s/'",;:]+`, 'g');

/**
 * Creates a folder for each of `targets`. Every start gets new ones, because the tool may have replaced earlier ones
 * with links, which the mounts of its version command would follow.
 */
export function createPrivateFolders(run: string, targets: readonly string[]): PrivateFolder[] {
  return targets.map((at) => ({ at, path: mkdtempSync(join(run, `private${at.replaceAll('/', '-')}-`)) }));
}

/** Returns the entries of the machine's temporary folders that the administrator's shell code or variables name. */
export function findConfiguredEntries(texts: readonly string[]): string[] {
  return [...new Set(texts.join('\n').match(PRIVATE_ENTRY))];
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
