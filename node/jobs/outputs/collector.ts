/**
 * Makes a result of what an ended run has left, whichever runner ran it: logs, verdict, outputs.
 *
 * Collecting may be cut short and begun again by another process, and three days of work must not be done twice for that. So
 * each file is noted before it is moved, and put back the next time; and the result is kept, because the node takes the outputs
 * away.
 */
import { existsSync, lstatSync, renameSync, truncateSync, writeFileSync } from 'node:fs';
import { rm } from 'node:fs/promises';
import { basename } from 'node:path';
import { z } from 'zod';
import type { Clock } from '../../../protocol/runtime/clock.js';
import type { Logger } from '../../../protocol/runtime/logging/logger.js';
import type { Datatypes } from '../../formats/datatypes/datatypes.js';
import { INSPECT_DEFAULTS } from '../../formats/datatypes/inspect.js';
import type { Failure } from '../destination.js';
import { type Filler, fillerOf, isDiskFull } from '../handler/full-disk.js';
import { environmentOf } from '../handler/run-environment.js';
import { endOfLog, logsIn, wholeLog } from '../handler/run-log.js';
import {
  appendLine,
  type KeptRun,
  mark,
  markedAt,
  markStopped,
  parsed,
  readLines,
  readMarks,
  readState,
  stateFile,
  stateFolder,
} from '../handler/run-state.js';
import { type EndFacts, FILLED, type ToolEnd, toolEnd } from '../handler/tool-end.js';
import { ToolVersions } from '../handler/tool-versions.js';
import { type InRoom, isNoRoom, RoomLacking, saysDiskFull } from '../room.js';
import {
  type RunLog,
  type RunOutput,
  type RunOutputResult,
  type RunResult,
  type RunSpec,
  runPaths,
  runResult,
} from '../run-spec.js';
import { type CommandWork, hasPathVanished, notStarted, startOf } from '../runners/start.js';
import { machineBoot } from '../runners/this-machine.js';
import { collectOutputs, explain, failedOutput, isUndecided } from './collect.js';
import { type Discovered, discover } from './discover.js';
import type { Indexer } from './index-files.js';
import { changedWhileRead } from './linked-inputs.js';
import { type Provided, readProvided } from './provided-metadata.js';
import { judge, OUT_OF_MEMORY } from './verdict.js';

const MOVES = 'moves';
const RESULT = 'result.json';
/** What a tool left may be what kills the process that reads it. */
const COLLECTED_MAX = 3;
/** How programs say that they were refused memory, where a limit of the process holds and nothing kills them. */
const NO_MEMORY = /cannot allocate|out of memory|memory exhausted|MemoryError|bad_alloc/i;

export interface CollectorDeps {
  clock: Clock;
  datatypes: Datatypes;
  log: Logger;
  freeBytes: (folder: string) => Promise<number>;
}

/** What the handler gives for one run. */
export interface Around {
  inRoom: InRoom;
  indexer: Indexer;
  signal: AbortSignal;
}

type Logs = Pick<RunResult, 'stdout' | 'stderr'>;

type Made = Omit<RunResult, keyof Logs | 'exitCode' | 'startedAt' | 'endedAt'>;

interface Judged {
  state: 'ok' | 'error';
  message?: string;
  failure?: Failure;
}

export class Collector {
  private readonly versions: ToolVersions;
  /** By the folder of a run that is being collected: how often that has begun. */
  private readonly begun = new Map<string, number>();
  /** When a run was last found to have filled the disk. */
  private filledAt = 0;

  constructor(
    private readonly deps: CollectorDeps,
    private readonly options: { path: string },
  ) {
    this.versions = new ToolVersions(deps);
  }

  /** No process of the run is left. Throws `RoomLacking` when it is to run again for want of room. */
  async collect(
    run: KeptRun,
    work: CommandWork,
    gone: EndFacts['gone'],
    around: Around,
  ): Promise<RunResult | { lost: string }> {
    try {
      return await this.result(run, work, gone, around);
    } finally {
      this.begun.delete(run.spec.folder);
    }
  }

  private async result(
    run: KeptRun,
    work: CommandWork,
    gone: EndFacts['gone'],
    around: Around,
  ): Promise<RunResult | { lost: string }> {
    const { spec } = run;
    const { folder } = spec;
    const kept = parsed(readState(folder, RESULT), runResult);
    if (kept !== undefined) return kept;
    const marks = readMarks(folder);
    const paths = runPaths(folder);
    const logBytes = { stdout: sizeOf(paths.stdout), stderr: sizeOf(paths.stderr) };
    const outputBytes = work.outputs.reduce((most, { file }) => Math.max(most, sizeOf(file)), 0);
    const shellLogs = [stateFile(folder, 'said'), paths.shellLog];
    const isSignalled = (marks.exitCode ?? 0) > 128 && shellLogs.some((file) => sizeOf(file) > 0);
    const end = toolEnd(spec, { marks, gone, isSignalled, logBytes, outputBytes });
    if ('lost' in end) return end;
    for (const log of ['stdout', 'stderr'] as const) {
      // The supervisor bounds a log to the block. Once it is cut, only the mark shows that it was too long.
      if (logBytes[log] <= spec.limits.logBytesMax) continue;
      markStopped(folder, log);
      truncateSync(paths[log], spec.limits.logBytesMax);
    }
    const logs = await logsIn(folder);
    const startedAt = (spec.batch && markedAt(folder, `started.${marks.group}`)) || run.givenAt;
    const endedAt = Math.max(startedAt, markedAt(folder, `exit.${marks.exitCode}`) ?? this.deps.clock.now());
    const base = { exitCode: end.exitCode, ...logs, startedAt, endedAt };
    let result: RunResult;
    try {
      const judged = await this.judged(run, work, end, logs, around);
      if ('lost' in judged) return judged;
      result = { ...base, ...judged };
    } catch (error) {
      if (around.signal.aborted || isNoRoom(error)) throw error;
      this.deps.log.warn(
        { request: spec.request, job: spec.job, err: error },
        'what a run left could not be collected',
      );
      result = { ...base, ...withoutOutputs(work, `What the job left could not be collected: ${explain(error)}`) };
    }
    // Indexes were left out.
    around.signal.throwIfAborted();
    await around.inRoom(async () => writeFileSync(stateFile(folder, RESULT), JSON.stringify(result), { mode: 0o600 }));
    return result;
  }

  /** Its handler ends in order, which says nothing against what the run has left. */
  leave({ folder }: RunSpec): void {
    const times = this.begun.get(folder);
    try {
      if (times !== undefined) mark(folder, `left.${times}`);
    } catch {
      // It counts as a death of the handler then.
    }
  }

  private async judged(
    run: KeptRun,
    work: CommandWork,
    end: ToolEnd,
    logs: Logs,
    around: Around,
  ): Promise<Made | { lost: string }> {
    const { spec } = run;
    const { folder } = spec;
    const prevented = end.stopped
      ? undefined
      : notStarted(spec, work, { ...end, lastWords: () => endOfLog(logs.stderr) });
    // The next attempt plans its mounts again, without the path.
    if (prevented !== undefined && hasPathVanished(prevented)) return { lost: prevented };
    const verdict = await this.verdict(spec, work, end, logs, prevented);
    const blame = verdict.state === 'error' ? await this.blame(run, end, logs) : undefined;
    if (blame === 'nobody') throw new RoomLacking(0);
    if (blame === 'another') return { lost: 'another job filled the disk' };
    if (blame === 'itself') {
      // The mark outlasts what shows that it was this run.
      markStopped(folder, 'filled');
      this.filledAt = this.deps.clock.now();
      const { working, outputs, temporary, home } = runPaths(folder);
      for (const path of [working, outputs, temporary, home]) await rm(path, { recursive: true, force: true });
      return withoutOutputs(work, FILLED);
    }
    const { collectedIn, left } = readMarks(folder);
    const deaths = collectedIn.length - left;
    if (deaths >= COLLECTED_MAX) throw new Error(`the process that read it ended ${deaths} times.`);
    await around.inRoom(async () => mark(folder, `collect.${collectedIn.length + 1}.${machineBoot()}`));
    this.begun.set(folder, collectedIn.length + 1);
    if (collectedIn.length > 0) putBack(folder);
    const toolVersion = await this.versionOf(spec, work, end);
    const made = await this.made(spec, work, around, verdict);
    // A job is ok only when all of its outputs are there to be had.
    const refused = verdict.state === 'ok' ? made.outputs.find(({ state }) => state === 'error') : undefined;
    const failed = refused && { state: 'error' as const, message: refused.info, failure: 'unknown_error' as const };
    return { ...(toolVersion ? { toolVersion } : {}), ...verdict, ...made, ...failed };
  }

  /** What the tool made: its outputs, and if it succeeded what is to be found beside them. */
  private async made(
    spec: RunSpec,
    work: CommandWork,
    { inRoom, indexer }: Around,
    verdict: Judged,
  ): Promise<
    Pick<RunResult, 'outputs' | 'found' | 'elements' | 'message'> & Partial<Pick<RunResult, 'state' | 'failure'>>
  > {
    const { outputs, collections = [], command } = work;
    const byPath = (named: string) =>
      outputs.find(
        ({ file, name }) =>
          file === named || name === named || [named, `dataset_${named}.dat`].includes(basename(file)),
      )?.name;
    const { providedMetadataFile = 'galaxy.json' } = command;
    const unreadable: string[] = [];
    const provided = await readProvided(spec.folder, providedMetadataFile, byPath, (reason) => unreadable.push(reason));
    const hasRules = collections.length > 0 || outputs.some((output) => output.discover !== undefined);
    const beforeMove = (from: string, to: string) => appendLine(spec.folder, MOVES, [from, to]);
    const deps = {
      datatypes: work.validates ? validating(this.deps.datatypes) : this.deps.datatypes,
      inRoom,
      beforeMove,
    };
    let found: Discovered | undefined;
    if (verdict.state === 'ok' && hasRules) {
      found = await discover(deps, spec.folder, { outputs, collections }, provided);
    }
    const decided = outputs.map((output) => decidedBy(output, provided, found));
    const results: RunOutputResult[] = [];
    for (const result of await collectOutputs(deps, spec.folder, decided, found?.taken)) {
      results.push(await inRoom(() => indexer.indexed(describedBy(result, provided, found))));
    }
    const files: NonNullable<RunResult['found']> = [];
    for (const file of found?.files ?? []) files.push(await inRoom(() => indexer.indexed(file)));
    const message = [verdict.message, ...unreadable, ...(found?.notes ?? []), ...indexer.notes]
      .filter(Boolean)
      .join('\n');
    return {
      outputs: results,
      ...(unreadable.length > 0 && verdict.state === 'ok' ? { state: 'error', failure: 'unknown_error' } : {}),
      ...(files.length > 0 ? { found: files } : {}),
      ...(found && collections.length > 0 ? { elements: found.elements } : {}),
      ...(message ? { message } : {}),
    };
  }

  /** Who filled the disk, when that is why it failed: it has said so, and the disk is full indeed, or has just been. */
  private async blame({ spec, givenAt }: KeptRun, { stopped }: ToolEnd, { stderr }: Logs): Promise<Filler | undefined> {
    if (stopped === undefined ? !saysDiskFull(endOfLog(stderr)) : stopped.by !== 'room') return undefined;
    if (readMarks(spec.folder).stopped === 'filled') return 'itself';
    const isFull = isDiskFull(await this.deps.freeBytes(spec.folder), spec);
    const filler = isFull || stopped !== undefined ? await fillerOf(spec) : undefined;
    return this.filledAt >= givenAt && (!isFull || filler !== 'itself') ? 'another' : filler;
  }

  /** A batch system's machines may have other programs than this one. */
  private async versionOf(spec: RunSpec, work: CommandWork, end: ToolEnd): Promise<string | undefined> {
    const { folder } = spec;
    const script = work.command.versionScript;
    if (script === undefined || end.stopped !== undefined || spec.batch !== undefined) return undefined;
    const environment = environmentOf(spec, this.options.path);
    return this.versions.of(script, {
      folder,
      logFolder: stateFolder(folder),
      where: JSON.stringify([work.setUp, work.place?.kind === 'container' ? work.place.image : work.place?.kind]),
      start: (file) => startOf(spec, work, { script: file, cwd: folder, environment, purpose: 'version' }),
    });
  }

  private async verdict(
    spec: RunSpec,
    work: CommandWork,
    { exitCode, signal, stopped }: ToolEnd,
    logs: Logs,
    prevented: string | undefined,
  ): Promise<Judged> {
    if (stopped !== undefined) return { state: 'error', message: stopped.message, failure: stopped.failure };
    // The tool's failure rules do not apply if it never started, or if an input changed while it ran.
    const spoilt = prevented ?? (await changedWhileRead(work.links));
    if (spoilt !== undefined) return { state: 'error', message: spoilt, failure: 'unknown_error' };
    const rules = work.command.failureRules;
    const needsText = exitCode !== 0 || rules.some((rule) => rule.when === 'output');
    const read = (log: RunLog) => (needsText ? wholeLog(log) : '');
    const verdict = judge(
      { exitCode, signal, stdout: await read(logs.stdout), stderr: await read(logs.stderr) },
      rules,
    );
    if (verdict.state === 'ok') return verdict;
    if (verdict.message?.includes(OUT_OF_MEMORY)) return { ...verdict, failure: 'memory_limit_reached' };
    const isHeld = spec.bounds?.by === 'prlimit' && spec.limits.memoryMbMax !== undefined;
    if (isHeld && NO_MEMORY.test(endOfLog(logs.stderr))) {
      return { ...verdict, message: `${verdict.message}\n${OUT_OF_MEMORY}`, failure: 'memory_limit_reached' };
    }
    return { ...verdict, failure: exitCode === null ? 'unknown_error' : 'tool_detected_failure' };
  }
}

function validating(datatypes: Datatypes): Datatypes {
  return {
    ...datatypes,
    inspect: (file, extension, limits = INSPECT_DEFAULTS) =>
      datatypes.inspect(file, extension, { ...limits, validates: true }),
  };
}

function withoutOutputs({ outputs }: CommandWork, message: string) {
  const failed = outputs.map((output) => failedOutput(output, message));
  return { state: 'error' as const, message, failure: 'unknown_error' as const, outputs: failed };
}

function putBack(folder: string): void {
  for (const [from, to] of readLines(folder, MOVES, z.tuple([z.string(), z.string()])).reverse()) {
    if (!existsSync(from) && lstatSync(to, { throwIfNoEntry: false })?.isFile()) renameSync(to, from);
  }
}

function sizeOf(file: string): number {
  try {
    return lstatSync(file, { throwIfNoEntry: false })?.size ?? 0;
  } catch {
    return 0;
  }
}

/** An output as it is looked at, when the tool or what was found has the last word on its datatype. */
function decidedBy(output: RunOutput, provided: Provided, found: Discovered | undefined): RunOutput {
  const primary = found?.primaries.get(output.name);
  const extension = provided.get(output.name)?.extension ?? primary?.extension;
  if (primary === undefined) return extension === undefined ? output : { ...output, extension };
  const { fromWorkDir: _, ...rest } = output;
  return { ...rest, extension: extension || (isUndecided(output.extension) ? 'auto' : output.extension) };
}

/** The words that the tool gave it. */
function describedBy(result: RunOutputResult, provided: Provided, found: Discovered | undefined): RunOutputResult {
  const said = provided.get(result.name);
  const primary = found?.primaries.get(result.name);
  const label = said?.name ?? primary?.name;
  const genomeBuild = said?.genomeBuild ?? primary?.genomeBuild;
  const info = said?.info ?? primary?.said?.info;
  const createdFrom = said?.createdFrom ?? primary?.said?.createdFrom;
  const own = primary?.extra ?? [];
  const others = (result.extra ?? []).filter(({ path }) => !own.some((one) => one.path === path));
  return {
    ...result,
    ...(own.length > 0 ? { extra: [...others, ...own], state: result.state === 'empty' ? 'ok' : result.state } : {}),
    ...(info && result.info === '' ? { info } : {}),
    metadata: { ...result.metadata, ...primary?.said?.metadata, ...said?.metadata },
    ...(createdFrom === undefined ? {} : { createdFrom }),
    ...(label === undefined ? {} : { label }),
    ...(genomeBuild === undefined ? {} : { genomeBuild }),
  };
}
