/**
 * What is on the disk of a run, so that any process can take it up: a folder beside the run's own, which a confined tool does
 * not see.
 *
 * | file                    | written by     | says                                                    |
 * |-------------------------|----------------|---------------------------------------------------------|
 * | run.json, run.sh, id    | the handler    | what runs, its supervisor, the runner's name for it     |
 * | inputs                  | the handler    | a link to the staged inputs of an isolated run          |
 * | started.PID             | the supervisor | the tool runs, as this process group                    |
 * | stopped, stopped.REASON | either         | it is to end before its time                            |
 * | exit.CODE, memory, done | the supervisor | how the tool ended; all its logs are written            |
 * | synced                  | the supervisor | what it made outlasts a power cut                       |
 * | collect.N.BOOT, moves   | the handler    | collecting has begun, in this start of the machine      |
 * | left.N                  | the handler    | it was broken off in order                              |
 * | result.json             | the handler    | what was collected                                      |
 * | taken                   | the node       | the blobs that outputs have become                      |
 *
 * The supervisor's words are names of empty files: those can be made on a full disk, are never half written, and one listing
 * reads them all, which on NFS is also what shows them soonest. Nothing here is synced: a power cut ends the run anyway.
 */
import { appendFileSync, existsSync, readdirSync, readFileSync, statSync, writeFileSync } from 'node:fs';
import { lstat, readdir, readlink, rm, rmdir, unlink } from 'node:fs/promises';
import { basename, join } from 'node:path';
import { z } from 'zod';
import type { RunSpec } from '../run-spec.js';
import { runName } from '../runners/run-name.js';
import { keptSpec } from './kept-spec.js';

const SUFFIX = '.run';
export const STAGED_INPUTS = 'inputs';

export function stagedInputsName(folder: string): string {
  return runName(`inputs-${basename(folder)}`, folder);
}

export function stateFolder(folder: string): string {
  return `${folder}${SUFFIX}`;
}

export function stateFile(folder: string, name: string): string {
  return `${folder}${SUFFIX}/${name}`;
}

/** `signal`: something else told the supervisor to end. `room`: a log found none. `filled`: the tool was filling the disk. */
const STOP_REASONS = ['cancel', 'walltime', 'stdout', 'stderr', 'output', 'filled', 'room', 'signal'] as const;
export type StopReason = (typeof STOP_REASONS)[number];

export interface Marks {
  /** The tool's process group. */
  group: number | undefined;
  stopped: StopReason | undefined;
  exitCode: number | undefined;
  /** The system killed a process of it for its memory. */
  isOutOfMemory: boolean;
  isDone: boolean;
  isSynced: boolean;
  /** The start of the machine for each time that collecting has begun. */
  collectedIn: string[];
  /** How many of those times ended with an orderly stop. */
  left: number;
}

export function readMarks(folder: string): Marks {
  const names = namesIn(stateFolder(folder));
  const numbered = (prefix: string) =>
    names.filter((name) => name.startsWith(prefix)).map((name) => Number(name.slice(prefix.length)));
  return {
    // A signal to group 0 or 1 would reach this process, or all.
    group: numbered('started.').find((pid) => Number.isInteger(pid) && pid > 1),
    stopped: STOP_REASONS.find((reason) => names.includes(`stopped.${reason}`)),
    exitCode: numbered('exit.').find(Number.isInteger),
    isOutOfMemory: names.includes('memory'),
    isDone: names.includes('done'),
    isSynced: names.includes('synced'),
    collectedIn: names.flatMap((name) => /^collect\.\d+\.(.*)$/.exec(name)?.[1] ?? []),
    left: numbered('left.').length,
  };
}

export function mark(folder: string, name: string): void {
  writeFileSync(stateFile(folder, name), '', { mode: 0o600 });
}

/** When a mark was made, ms since 1970. */
export function markedAt(folder: string, name: string): number | undefined {
  const at = statSync(stateFile(folder, name), { throwIfNoEntry: false })?.mtimeMs;
  return at === undefined ? undefined : Math.round(at);
}

/** The supervisor sees it within a second, wherever it runs. False: the mark could not be made. */
export function markStopped(folder: string, reason: StopReason): boolean {
  try {
    mark(folder, `stopped.${reason}`);
    mark(folder, 'stopped');
    return true;
  } catch {
    return false;
  }
}

/** Undefined when the file is not there. */
export function readState(folder: string, name: string): string | undefined {
  const file = stateFile(folder, name);
  try {
    // An error costs more than a look, and most are absent.
    return statSync(file, { throwIfNoEntry: false }) && readFileSync(file, 'utf8');
  } catch (error) {
    if (isAbsent(error)) return undefined;
    throw error;
  }
}

/** Each line begins with its line end, so that one that a full disk cut short spoils no other. */
export function appendLine(folder: string, name: string, line: unknown): void {
  appendFileSync(stateFile(folder, name), `\n${JSON.stringify(line)}`, { mode: 0o600 });
}

export function readLines<T>(folder: string, name: string, schema: z.ZodType<T>): T[] {
  const lines = (readState(folder, name) ?? '').split('\n');
  return lines.map((line) => parsed(line, schema)).filter((line) => line !== undefined);
}

export function parsed<T>(text: string | undefined, schema: z.ZodType<T>): T | undefined {
  try {
    return schema.safeParse(JSON.parse(text ?? '')).data;
  } catch {
    return undefined;
  }
}

export interface KeptRun {
  spec: RunSpec;
  /** The start of the machine in which it began. */
  machineBoot: string;
  /** When it was given to its runner, ms since 1970. */
  givenAt: number;
}

/** A later version reads this one's: runs outlive an upgrade. */
const VERSION = 1;

const keptRun = z.object({
  version: z.literal(VERSION),
  machineBoot: z.string(),
  givenAt: z.number().int(),
  spec: keptSpec,
});

export function keepRun({ spec, ...rest }: KeptRun): void {
  // They may hold passwords, and only uploads need them.
  const { fileSources: _, ...limits } = spec.limits;
  const text = JSON.stringify({ version: VERSION, ...rest, spec: { ...spec, limits } });
  writeFileSync(stateFile(spec.folder, 'run.json'), text, { mode: 0o600 });
}

/** Undefined when its file is absent or damaged, and also in a copy of the data folder: the run belongs to the original. */
export function readKeptRun(folder: string): KeptRun | undefined {
  const kept = parsed(readState(folder, 'run.json'), keptRun);
  return kept?.spec.folder === folder ? kept : undefined;
}

/** Why a run's file is there and cannot be used; undefined when it is absent or sound. */
export function damageOfRun(folder: string): string | undefined {
  const text = readState(folder, 'run.json');
  if (text === undefined) return undefined;
  const json = parsed(text, z.unknown());
  if (json === undefined) return 'its run.json is no JSON';
  const [issue] = keptRun.safeParse(json).error?.issues ?? [];
  return issue && `its run.json is damaged at ${issue.path.join('.')}: ${issue.message}`;
}

/** The folders of all runs that have a state. */
export function runFoldersIn(jobsFolder: string): string[] {
  return namesIn(jobsFolder)
    .filter((name) => name.endsWith(SUFFIX))
    .map((name) => join(jobsFolder, name.slice(0, -SUFFIX.length)));
}

export function keptRunsIn(jobsFolder: string): KeptRun[] {
  return runFoldersIn(jobsFolder).flatMap((folder) => readKeptRun(folder) ?? []);
}

/** The state goes first: a supervisor that is still there ends its tool then, and nobody finds half a run. */
export async function removeRun(folder: string): Promise<void> {
  await removeStagedInputs(folder);
  for (const path of [stateFolder(folder), folder]) {
    await removeShallow(path).catch(() => removeAll(path));
  }
}

export async function removeStagedInputs(folder: string): Promise<void> {
  const link = stateFile(folder, STAGED_INPUTS);
  if (!existsSync(link)) return;
  const staged = await readlink(link);
  // In a copy of the data folder, the link leads to the inputs of the original's run, which must stay.
  if (basename(staged) === stagedInputsName(folder)) await removeAll(staged);
}

/** As a short job leaves it: files and empty folders. It takes half the calls of `rm`, which asks what each name is. */
async function removeShallow(folder: string): Promise<void> {
  // A listing would follow a link.
  if (!(await lstat(folder)).isDirectory()) return unlink(folder);
  const removals = (await readdir(folder, { withFileTypes: true })).map((entry) => {
    const path = join(folder, entry.name);
    return entry.isDirectory() ? rmdir(path).catch(() => removeAll(path)) : unlink(path);
  });
  await Promise.allSettled(removals);
  await rmdir(folder);
}

function removeAll(path: string): Promise<void> {
  return rm(path, { recursive: true, force: true, maxRetries: 3 });
}

function namesIn(folder: string): string[] {
  try {
    return readdirSync(folder);
  } catch (error) {
    if (isAbsent(error)) return [];
    throw error;
  }
}

export function isAbsent(error: unknown): boolean {
  return ['ENOENT', 'ENOTDIR'].includes((error as NodeJS.ErrnoException).code ?? '');
}
