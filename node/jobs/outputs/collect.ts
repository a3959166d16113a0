/**
 * This folder turns the files of a finished run into datasets and the job's outcome.
 *
 * This file collects a run's output files. The tool is untrusted: it may have left symbolic links, pipes, devices, or
 * hard links to files that it can still write. Only regular files with a single link inside the run's folder are
 * returned.
 */

import { writeFileSync } from 'node:fs';
import { lstat, rm, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import type { JsonObject } from '../../../protocol/account/entry.js';
import { getErrorMessage } from '../../../protocol/runtime/errors.js';
import { formatLargeMetadata, LARGE_METADATA_FILE } from '../../data/datasets/large-metadata.js';
import type {
  DatasetFileInspectionResult,
  Datatypes,
  FileLineCountingLimits,
} from '../../formats/datatypes/datatypes.js';
import { getBaseExtension } from '../../formats/datatypes/datatypes.js';
import { detectExtraFileMetadata } from '../../formats/datatypes/metadata/extra-file-metadata.js';
import { DISK_FULL_MESSAGE, type DiskSpaceGuard, isOutOfSpaceError, noopDiskSpaceGuard } from '../disk-space.js';
import {
  type BeforeOutputFileMoveHook,
  findFirstGlobMatch,
  isRealSubfolder,
  isSafeRelativePath,
  listJobFolderFiles,
  lstatIfExists,
  MovedJobOutputFileTracker,
  replaceWithCopy,
  resolveFileInsideJobFolder,
} from '../run-folder/work-files.js';
import { getJobRunFolderPaths, type JobRunOutputResult, type JobRunOutputSpec } from '../run-spec.js';
import { EXTRA_FILES_PER_JOB_MAX } from './discovered-list.js';

/**
 * Collects and inspects a job's declared outputs. If the disk is full and `inRoom` does not wait for space, throws
 * instead of marking an output as failed.
 */
export async function collectJobOutputs(
  deps: { datatypes: Datatypes; inRoom?: DiskSpaceGuard; beforeMove?: BeforeOutputFileMoveHook },
  folder: string,
  outputs: readonly JobRunOutputSpec[],
  taken = new MovedJobOutputFileTracker(folder, deps.inRoom, deps.beforeMove),
): Promise<JobRunOutputResult[]> {
  const { inRoom = noopDiskSpaceGuard } = deps;
  const results: JobRunOutputResult[] = [];
  let extraCount = 0;
  for (const output of outputs) {
    try {
      const missing = await secureOutputFile(folder, output, taken, inRoom);
      const inspection = await inspectOutput(deps, output, missing ?? '');
      const extra = output.leavesFiles
        ? []
        : await extraFiles(folder, output, EXTRA_FILES_PER_JOB_MAX - extraCount, taken, inRoom);
      extraCount += extra.length;
      const fromExtra = await detectExtraFileMetadata(getBaseExtension(deps.datatypes, inspection.extension), extra);
      results.push({
        ...inspection,
        // An output with extra files is not empty, even if its main file is.
        ...(extra.length > 0 ? { extra, state: inspection.state === 'empty' ? 'ok' : inspection.state } : {}),
        metadata: { ...inspection.metadata, ...fromExtra, ...output.metadata },
      });
    } catch (error) {
      if (isOutOfSpaceError(error)) throw error;
      results.push(failedOutputResult(output, describeJobOutputError(error)));
    }
  }
  return results;
}

/** Determines the datatype, peek and metadata of an output file that is known to be safe to read. */
export async function inspectOutput(
  deps: { datatypes: Datatypes },
  output: JobRunOutputSpec,
  info: string,
  limits?: FileLineCountingLimits,
): Promise<JobRunOutputResult & Pick<DatasetFileInspectionResult, 'fault'>> {
  try {
    const { largeMetadata, ...inspection } = await deps.datatypes.inspect(output.file, output.extension, limits);
    const metadataFiles = largeMetadata && (await writeLargeMetadata(output.file, inspection.extension, largeMetadata));
    return { name: output.name, file: output.file, info, ...inspection, ...(metadataFiles && { metadataFiles }) };
  } catch (error) {
    const extension = isAutoDetectExtension(output.extension) ? 'data' : output.extension;
    return {
      name: output.name,
      file: output.file,
      state: 'failed_metadata',
      extension,
      peek: '',
      blurb: '',
      metadata: {},
      info: `The file could not be read as ${extension}: ${describeJobOutputError(error)}`,
    };
  }
}

/** Returns undefined if the disk is full. The dataset's home then detects the values again when they are needed. */
async function writeLargeMetadata(
  outputFile: string,
  extension: string,
  values: JsonObject,
): Promise<JobRunOutputResult['metadataFiles']> {
  const file = `${outputFile}.${LARGE_METADATA_FILE}`;
  // Remove anything that the tool left at this path, such as a link.
  await rm(file, { recursive: true, force: true });
  try {
    await writeFile(file, formatLargeMetadata(extension, values), { flag: 'wx', mode: 0o600 });
    return [{ name: LARGE_METADATA_FILE, file }];
  } catch (error) {
    if (!isOutOfSpaceError(error)) throw error;
    return undefined;
  }
}

export function failedOutputResult(output: JobRunOutputSpec, info: string): JobRunOutputResult {
  const extension = isAutoDetectExtension(output.extension) ? 'data' : output.extension;
  return { name: output.name, state: 'error', extension, peek: '', blurb: '', metadata: {}, info };
}

export function isAutoDetectExtension(extension: string): boolean {
  return extension === '' || extension === 'auto' || extension === '_sniff_';
}

export function describeJobOutputError(error: unknown): string {
  if ((error as NodeJS.ErrnoException).code === 'ENOSPC') return DISK_FULL_MESSAGE;
  return getErrorMessage(error);
}

/** Collects the files in an output's extra files folder, such as the images of an HTML report. */
async function extraFiles(
  folder: string,
  output: JobRunOutputSpec,
  max: number,
  taken: MovedJobOutputFileTracker,
  inRoom: DiskSpaceGuard,
): Promise<NonNullable<JobRunOutputResult['extra']>> {
  const root = extraFilesFolder(output.file);
  if (!lstatIfExists(root)?.isDirectory()) return [];
  const found: NonNullable<JobRunOutputResult['extra']> = [];
  const { paths, notes } = await listJobFolderFiles(root, { recurse: true, shown: 'the folder of extra files' });
  // Fail the output rather than return an incomplete set of extra files.
  if (notes.length > 0) throw new Error(notes.join(' '));
  for (const path of paths) {
    const file = join(root, path);
    const real = (await taken.findLinkedInput(file)) ?? (await resolveFileInsideJobFolder(folder, file, path));
    if (real === undefined) continue;
    if (found.length >= max)
      throw new Error(`The job produced more than the limit of ${EXTRA_FILES_PER_JOB_MAX} extra files.`);
    // Replace symbolic and hard links with a copy that nothing else can modify.
    if (real !== file || (await lstat(file)).nlink > 1) await replaceWithCopy(folder, real, file, inRoom);
    found.push({ path, file });
  }
  return found;
}

/** Returns a dataset's extra files folder, which templates know as `$output.files_path`. */
export function extraFilesFolder(file: string): string {
  return `${file}_files`;
}

/**
 * Ensures that `output.file` is a regular file with a single link. Returns a message if the tool did not write it, and
 * throws if it is unsafe.
 */
async function secureOutputFile(
  folder: string,
  output: JobRunOutputSpec,
  taken: MovedJobOutputFileTracker,
  inRoom: DiskSpaceGuard,
): Promise<string | undefined> {
  if (!(await isRealSubfolder(folder, getJobRunFolderPaths(folder).outputs))) {
    throw new Error('The tool replaced its output folder, so no outputs were collected.');
  }
  let missing: string | undefined;
  if (output.fromWorkDir !== undefined) {
    if (!isSafeRelativePath(output.fromWorkDir)) {
      throw new Error('The output was not collected, because the tool wrapper points outside the working folder.');
    }
    const path = await findFirstGlobMatch(folder, output.fromWorkDir, taken.paths());
    // A pattern may match the link with which the wrapper staged an input, which is no result.
    const named = await taken.findLinkedInput(join(getJobRunFolderPaths(folder).working, output.fromWorkDir));
    if (named !== undefined) await replaceWithCopy(folder, named, output.file, inRoom);
    // If the `from_work_dir` file is missing, use whatever the command wrote directly to the output.
    else if (path === undefined || !(await taken.take(path, output.file))) {
      missing = `The tool did not write ${output.fromWorkDir}.`;
    }
  }
  const input = await taken.findLinkedInput(output.file);
  if (input !== undefined) await replaceWithCopy(folder, input, output.file, inRoom);
  const stat = lstatIfExists(output.file);
  if (stat === undefined) {
    await inRoom(() => makeEmpty(output.file));
    return missing ?? 'The tool did not write this output.';
  }
  if (stat.isSymbolicLink())
    throw new Error('The tool replaced this output with a symbolic link, which is not allowed.');
  if (!stat.isFile()) throw new Error('The tool replaced this output with something that is not a regular file.');
  if (stat.nlink > 1) await replaceWithCopy(folder, output.file, output.file, inRoom);
  return stat.size === 0 ? missing : undefined;
}

async function makeEmpty(file: string): Promise<void> {
  writeFileSync(file, '', { flag: 'wx', mode: 0o600 });
}
