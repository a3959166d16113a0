/**
 * This folder reads and writes what a run leaves on the machine: its state, its files and its processes.
 *
 * A run's state on disk lets any process reattach to it. The state folder is next to the run's folder and is hidden
 * from confined tools. A run in the shared folder has a second one (shared-run.ts).
 *
 * Written by the handler:
 * - `run.json`, `run.sh`, `id`: the specification, the supervisor script and the runner's id for the run.
 * - `inputs`, `inputs.N`: links to the staged inputs of an isolated run.
 * - `collect.N.BOOT`, `moves`: output collection started during that boot of the machine.
 * - `left.N`: output collection was interrupted by a clean shutdown.
 * - `result.json`: the collected result.
 * - `wanted`: a run in the shared folder has not been removed.
 * - `unchecked`: the node has yet to see the files in `sizes`.
 *
 * Written by the supervisor:
 * - `started.PID`: the tool is running in that process group.
 * - `stopped`, `stopped.REASON` (also by the handler): the run must stop early.
 * - `exit.CODE`, `memory`, `done`: how the tool exited, and that its logs are complete.
 * - `usage`: the tool's processor time and memory (run-usage.ts).
 * - `synced`: the outputs will survive a power failure.
 * - `sizes`, `sizes.BYTES`: the files of a batch run (file-sizes.ts).
 * - `unisolated`: why the machine of a batch run cannot isolate it.
 *
 * Written by the batch system:
 * - `messages`, `events`: what it printed on the job's machine, and its log of the job.
 *
 * Written by the node:
 * - `taken`: the blobs in which outputs have been stored.
 * - `paused`: a volunteer has stopped the tool's processes, so its walltime does not advance.
 *
 * The supervisor uses empty marker files. They can be created on a full disk, are never partly written, and are all
 * read by one listing, which is also the fastest way to see them on NFS. The markers are not fsynced, because a power
 * failure kills the run anyway.
 */

import { appendFileSync, lstatSync, readdirSync, readFileSync, statSync, writeFileSync } from 'node:fs';
import { lstat, readdir, readlink, rmdir, unlink } from 'node:fs/promises';
import { basename, join } from 'node:path';
import { z } from 'zod';
import type { JobRunSpec } from '../run-spec.js';
import { removeJobFiles } from './job-files.js';
import { buildUniqueJobRunName } from './run-name.js';
import { savedJobRunSpecSchema } from './saved-spec.js';
import { getLocalRunPath, readSharedRunLink } from './shared-run.js';

const SUFFIX = '.run';
export const STAGED_INPUTS_LINK = 'inputs';
export const WANTED_RUN_FILE = 'wanted';
export const USAGE_RUN_FILE = 'usage';
export const PAUSED_RUN_FILE = 'paused';
export const UNISOLATED_RUN_FILE = 'unisolated';

/** Names the link to the staged inputs in the first, second … of a run's blob folders. */
export function getStagedInputsLinkName(index: number): string {
  return index === 0 ? STAGED_INPUTS_LINK : `${STAGED_INPUTS_LINK}.${index}`;
}

export function getStagedInputsFolderName(folder: string): string {
  return buildUniqueJobRunName(`inputs-${basename(folder)}`, folder);
}

export function getJobRunStateFolder(folder: string): string {
  return `${folder}${SUFFIX}`;
}

export function getJobRunStateFilePath(folder: string, name: string): string {
  return `${folder}${SUFFIX}/${name}`;
}

/**
 * Reasons to stop a run. `signal`: an external signal. `room`: no disk space for a log. `filled`: the tool filled the
 * disk.
 */
const STOP_REASONS = ['cancel', 'walltime', 'stdout', 'stderr', 'output', 'filled', 'room', 'signal'] as const;
export type JobRunStopReason = (typeof STOP_REASONS)[number];

export interface JobRunMarkerFileState {
  /** The tool's process group. */
  group: number | undefined;
  stopped: JobRunStopReason | undefined;
  exitCode: number | undefined;
  /** Whether the system killed one of the run's processes for using too much memory. */
  isOutOfMemory: boolean;
  isDone: boolean;
  isSynced: boolean;
  /** The size of the list of a batch run's files, once that list is complete. */
  sizesBytes?: number | undefined;
  /** The machine's boot id for each attempt to collect the outputs. */
  collectedIn: string[];
  /** Number of attempts to collect the outputs that were interrupted by a clean shutdown. */
  left: number;
}

export function readJobRunMarkerFiles(folder: string): JobRunMarkerFileState {
  const names = namesIn(getJobRunStateFolder(folder));
  const numbered = (prefix: string) =>
    names.filter((name) => name.startsWith(prefix)).map((name) => Number(name.slice(prefix.length)));
  return {
    // Reject groups 0 and 1: signalling them would hit this process or all processes.
    group: numbered('started.').find((pid) => Number.isInteger(pid) && pid > 1),
    stopped: STOP_REASONS.find((reason) => names.includes(`stopped.${reason}`)),
    exitCode: numbered('exit.').find(Number.isInteger),
    isOutOfMemory: names.includes('memory'),
    isDone: names.includes('done'),
    isSynced: names.includes('synced'),
    sizesBytes: numbered('sizes.').find(Number.isInteger),
    collectedIn: names.flatMap((name) => /^collect\.\d+\.(.*)$/.exec(name)?.[1] ?? []),
    left: numbered('left.').length,
  };
}

export function writeJobRunMarkerFile(folder: string, name: string): void {
  writeFileSync(getJobRunStateFilePath(folder, name), '', { mode: 0o600 });
}

/** Returns when a marker file was created, in Unix milliseconds. */
export function getJobRunMarkerFileTime(folder: string, name: string): number | undefined {
  const at = statSync(getJobRunStateFilePath(folder, name), { throwIfNoEntry: false })?.mtimeMs;
  return at === undefined ? undefined : Math.round(at);
}

/** Writes the stop markers, which the supervisor notices within a second on any machine. Returns false on failure. */
export function writeStopMarker(folder: string, reason: JobRunStopReason): boolean {
  try {
    writeJobRunMarkerFile(folder, `stopped.${reason}`);
    writeJobRunMarkerFile(folder, 'stopped');
    return true;
  } catch {
    return false;
  }
}

/** Reads a file from the run's state folder, or returns undefined if it does not exist. */
export function readJobRunStateFile(folder: string, name: string): string | undefined {
  const file = getJobRunStateFilePath(folder, name);
  try {
    // Call `stat` first: most of these files are missing, and an exception is more expensive.
    return statSync(file, { throwIfNoEntry: false }) && readFileSync(file, 'utf8');
  } catch (error) {
    if (isMissingPathError(error)) return undefined;
    throw error;
  }
}

/**
 * Appends a JSON line to a state file. The newline comes first, so a line truncated by a full disk corrupts no other.
 */
export function appendJobRunStateLine(folder: string, name: string, line: unknown): void {
  appendFileSync(getJobRunStateFilePath(folder, name), `\n${JSON.stringify(line)}`, { mode: 0o600 });
}

export function readJobRunStateLines<T>(folder: string, name: string, schema: z.ZodType<T>): T[] {
  const lines = (readJobRunStateFile(folder, name) ?? '').split('\n');
  return lines.map((line) => tryParseJsonWithSchema(line, schema)).filter((line) => line !== undefined);
}

export function tryParseJsonWithSchema<T>(text: string | undefined, schema: z.ZodType<T>): T | undefined {
  try {
    return schema.safeParse(JSON.parse(text ?? '')).data;
  } catch {
    return undefined;
  }
}

export interface PersistedJobRunState {
  spec: JobRunSpec;
  /** The machine's boot id when the run started. */
  machineBoot: string;
  /** When the run was passed to its runner, in Unix milliseconds. */
  givenAt: number;
}

/** Format version of run.json. Later releases must be able to read it, because runs survive upgrades. */
const VERSION = 1;

const savedRunSchema = z.object({
  version: z.literal(VERSION),
  machineBoot: z.string(),
  givenAt: z.number().int(),
  spec: savedJobRunSpecSchema,
});

export function persistJobRunState({ spec, ...rest }: PersistedJobRunState): void {
  // Omit the file sources: they may contain passwords, and only uploads need them.
  const { fileSources: _, fileSourceFolder: __, ...limits } = spec.limits;
  const work = { ...spec.work, credentials: undefined };
  const text = JSON.stringify({ version: VERSION, ...rest, spec: { ...spec, limits, work } });
  writeFileSync(getJobRunStateFilePath(getLocalRunPath(spec), 'run.json'), text, { mode: 0o600 });
}

/** Reads run.json. Returns undefined if it is missing or corrupt, or was copied from another data folder. */
export function readPersistedJobRunState(folder: string): PersistedJobRunState | undefined {
  const saved = tryParseJsonWithSchema(readJobRunStateFile(folder, 'run.json'), savedRunSchema);
  return saved && getLocalRunPath(saved.spec) === folder ? saved : undefined;
}

/** Describes why run.json is unusable, or returns undefined if it is valid or missing. */
export function describeJobRunStateCorruption(folder: string): string | undefined {
  const text = readJobRunStateFile(folder, 'run.json');
  if (text === undefined) return undefined;
  const json = tryParseJsonWithSchema(text, z.unknown());
  if (json === undefined) return "the job's run.json is not valid JSON";
  const [issue] = savedRunSchema.safeParse(json).error?.issues ?? [];
  return issue && `the job's run.json is invalid at ${issue.path.join('.')}: ${issue.message}`;
}

/** Returns the folders of all runs that have saved state on disk. */
export function listJobRunFolders(jobsFolder: string): string[] {
  return namesIn(jobsFolder)
    .filter((name) => name.endsWith(SUFFIX))
    .map((name) => join(jobsFolder, name.slice(0, -SUFFIX.length)));
}

export function listPersistedJobRunStates(jobsFolder: string): PersistedJobRunState[] {
  return listJobRunFolders(jobsFolder).flatMap((folder) => readPersistedJobRunState(folder) ?? []);
}

/**
 * Removes a run. Its state goes first, so that a surviving supervisor stops its tool and no partial run is recovered.
 */
export async function removeJobRunFolders(folder: string): Promise<void> {
  await removeStagedInputs(folder);
  const state = getJobRunStateFolder(folder);
  await removeShallow(state).catch(() => removeJobFiles(state));
  await removeSharedRun(folder);
  await removeShallow(folder).catch(() => removeJobFiles(folder));
}

/** Removes the part of a run that is in the shared folder, if it has one. */
export async function removeSharedRun(localPath: string): Promise<void> {
  const shared = lstatSync(localPath, { throwIfNoEntry: false })?.isSymbolicLink() && readSharedRunLink(localPath);
  if (shared) await removeJobRunFolders(shared);
}

export async function removeStagedInputs(folder: string): Promise<void> {
  for (let index = 0; ; index++) {
    const link = getJobRunStateFilePath(folder, getStagedInputsLinkName(index));
    if (!isSymbolicLink(link)) return;
    const staged = await readlink(link);
    // Remove only this run's staging folder. In a copied data folder, the link points to the original's inputs.
    if (basename(staged) !== getStagedInputsFolderName(folder)) continue;
    // A storage folder that cannot be written now is tidied when it returns.
    await removeJobFiles(staged).catch((error: unknown) => {
      if (!['EROFS', 'EIO', 'ESTALE'].includes((error as NodeJS.ErrnoException).code ?? '')) throw error;
    });
  }
}

function isSymbolicLink(path: string): boolean {
  try {
    return lstatSync(path, { throwIfNoEntry: false })?.isSymbolicLink() === true;
  } catch {
    return false;
  }
}

/** Removes a folder that mostly holds files and empty folders, with half the system calls of a recursive `rm`. */
async function removeShallow(folder: string): Promise<void> {
  // Check for a symbolic link first, because `readdir` would follow it.
  if (!(await lstat(folder)).isDirectory()) return unlink(folder);
  const removals = (await readdir(folder, { withFileTypes: true })).map((entry) => {
    const path = join(folder, entry.name);
    return entry.isDirectory() ? rmdir(path).catch(() => removeJobFiles(path)) : unlink(path);
  });
  await Promise.allSettled(removals);
  await rmdir(folder);
}

function namesIn(folder: string): string[] {
  try {
    return readdirSync(folder);
  } catch (error) {
    if (isMissingPathError(error)) return [];
    throw error;
  }
}

export function isMissingPathError(error: unknown): boolean {
  return ['ENOENT', 'ENOTDIR'].includes((error as NodeJS.ErrnoException).code ?? '');
}
