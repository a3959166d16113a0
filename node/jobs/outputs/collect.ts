/**
 * What a finished run left, as output files that the node can take over. The tool is not trusted: it may have replaced
 * a file or a folder by a link to somewhere else, or left a pipe, a device or a second name of a file that it may still
 * write. Only plain files with one name inside the run's folder come out of here.
 */

import { writeFileSync } from 'node:fs';
import { lstat } from 'node:fs/promises';
import { join } from 'node:path';
import { reasonText } from '../../../protocol/runtime/errors.js';
import type { Datatypes, Inspection, InspectLimits } from '../../formats/datatypes/datatypes.js';
import { atOnce, DISK_FULL, type InRoom, isNoRoom } from '../room.js';
import { type RunOutput, type RunOutputResult, runPaths } from '../run-spec.js';
import { EXTRA_FILES_MAX } from './found.js';
import {
  type BeforeMove,
  filesIn,
  globbed,
  isOwnFolder,
  lookAt,
  plainFile,
  replaceBy,
  staysInside,
  TakenFiles,
} from './work-files.js';

/** Throws when the disk is full and `inRoom` does not wait: no output has failed then. */
export async function collectOutputs(
  deps: { datatypes: Datatypes; inRoom?: InRoom; beforeMove?: BeforeMove },
  folder: string,
  outputs: readonly RunOutput[],
  taken = new TakenFiles(folder, deps.inRoom, deps.beforeMove),
): Promise<RunOutputResult[]> {
  const { inRoom = atOnce } = deps;
  const results: RunOutputResult[] = [];
  let extraCount = 0;
  for (const output of outputs) {
    try {
      const missing = await settle(folder, output, taken, inRoom);
      const seen = await inspectOutput(deps, output, missing ?? '');
      const extra = output.leavesFiles ? [] : await extraFiles(folder, output, EXTRA_FILES_MAX - extraCount, inRoom);
      extraCount += extra.length;
      results.push({
        ...seen,
        // A report whose page is empty is still its files.
        ...(extra.length > 0 ? { extra, state: seen.state === 'empty' ? 'ok' : seen.state } : {}),
        ...(output.metadata ? { metadata: { ...seen.metadata, ...output.metadata } } : {}),
      });
    } catch (error) {
      if (isNoRoom(error)) throw error;
      results.push(failedOutput(output, explain(error)));
    }
  }
  return results;
}

/** Peek, counts and type of a file that is safe to read. */
export async function inspectOutput(
  deps: { datatypes: Datatypes },
  output: RunOutput,
  info: string,
  limits?: InspectLimits,
): Promise<RunOutputResult & Pick<Inspection, 'fault'>> {
  try {
    const seen = await deps.datatypes.inspect(output.file, output.extension, limits);
    return { name: output.name, file: output.file, info, ...seen };
  } catch (error) {
    const extension = isUndecided(output.extension) ? 'data' : output.extension;
    return {
      name: output.name,
      file: output.file,
      state: 'failed_metadata',
      extension,
      peek: '',
      blurb: '',
      metadata: {},
      info: `The file could not be read as ${extension}: ${explain(error)}`,
    };
  }
}

export function failedOutput(output: RunOutput, info: string): RunOutputResult {
  const extension = isUndecided(output.extension) ? 'data' : output.extension;
  return { name: output.name, state: 'error', extension, peek: '', blurb: '', metadata: {}, info };
}

export function isUndecided(extension: string): boolean {
  return extension === '' || extension === 'auto' || extension === '_sniff_';
}

export function explain(error: unknown): string {
  if ((error as NodeJS.ErrnoException).code === 'ENOSPC') return DISK_FULL;
  return reasonText(error);
}

/** What the tool put into the folder beside its output: files that belong to it, as a page's pictures do. */
async function extraFiles(
  folder: string,
  output: RunOutput,
  max: number,
  inRoom: InRoom,
): Promise<NonNullable<RunOutputResult['extra']>> {
  const root = filesFolder(output.file);
  if (!lookAt(root)?.isDirectory()) return [];
  const found: NonNullable<RunOutputResult['extra']> = [];
  const { paths, notes } = await filesIn(root, { recurse: true, shown: 'the folder of extra files' });
  // Part of a report is none.
  if (notes.length > 0) throw new Error(notes.join(' '));
  for (const path of paths) {
    const real = await plainFile(folder, join(root, path), path);
    if (real === undefined) continue;
    if (found.length >= max)
      throw new Error(`The jobs of a tool may leave ${EXTRA_FILES_MAX} extra files, and it left more.`);
    const file = join(root, path);
    // A link, or a second name: what is kept is a file that nothing else can write.
    if (real !== file || (await lstat(file)).nlink > 1) await replaceBy(folder, real, file, inRoom);
    found.push({ path, file });
  }
  return found;
}

/** As Galaxy's templates name it: `$output.files_path`. */
export function filesFolder(file: string): string {
  return `${file}_files`;
}

/** Makes `output.file` a plain file of one name. A sentence when the tool had not written it; throws when it must not be taken. */
async function settle(
  folder: string,
  output: RunOutput,
  taken: TakenFiles,
  inRoom: InRoom,
): Promise<string | undefined> {
  if (!(await isOwnFolder(folder, runPaths(folder).outputs))) {
    throw new Error('The tool replaced its folder of outputs; nothing was taken from there.');
  }
  let missing: string | undefined;
  if (output.fromWorkDir !== undefined) {
    if (!staysInside(output.fromWorkDir)) {
      throw new Error('The wrapper names a file outside the working folder; it was not taken.');
    }
    const path = await globbed(folder, output.fromWorkDir, taken.paths());
    // What the command wrote to the output itself stays where that file never appeared.
    if (path === undefined || !(await taken.take(path, output.file))) {
      missing = `The tool did not write ${output.fromWorkDir}.`;
    }
  }
  const stat = lookAt(output.file);
  if (stat === undefined) {
    await inRoom(() => makeEmpty(output.file));
    return missing ?? 'The tool did not write this output.';
  }
  if (stat.isSymbolicLink()) throw new Error('The tool left a link in place of this output; it was not followed.');
  if (!stat.isFile()) throw new Error('The tool left something that is not a plain file in place of this output.');
  if (stat.nlink > 1) await replaceBy(folder, output.file, output.file, inRoom);
  return stat.size === 0 ? missing : undefined;
}

async function makeEmpty(file: string): Promise<void> {
  writeFileSync(file, '', { flag: 'wx', mode: 0o600 });
}
