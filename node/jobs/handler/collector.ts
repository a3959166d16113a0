/**
 * Builds a run's result (logs, success or failure, outputs) for any runner. Collection can be interrupted and
 * restarted by another process without rerunning the job: each move is journalled first and undone on restart. The
 * result is saved too, because the node then moves the outputs away.
 */

import { existsSync, lstatSync, renameSync, truncateSync, writeFileSync } from 'node:fs';
import { rm } from 'node:fs/promises';
import { basename } from 'node:path';
import { z } from 'zod';
import type { Clock } from '../../../protocol/runtime/clock.js';
import type { Logger } from '../../../protocol/runtime/logging/logger.js';
import type { Datatypes } from '../../formats/datatypes/datatypes.js';
import { DEFAULT_FILE_INSPECTION_LIMITS } from '../../formats/datatypes/inspect.js';
import type { JobFailureReason } from '../destination.js';
import { type DiskSpaceGuard, hasDiskFullMessage, InsufficientSpaceError, isOutOfSpaceError } from '../disk-space.js';
import {
  collectJobOutputs,
  describeJobOutputError,
  failedOutputResult,
  isAutoDetectExtension,
} from '../outputs/collect.js';
import { type DiscoveredOutputs, discoverDatasets } from '../outputs/discover.js';
import { applyToolFailureRules, OUT_OF_MEMORY_MESSAGE } from '../outputs/failure-detection.js';
import { describeHiddenModule, describeHiddenPath } from '../outputs/hidden-path.js';
import type { JobOutputFileIndexer } from '../outputs/index-files.js';
import { checkLinkedInputsUnchanged } from '../outputs/linked-inputs.js';
import { readToolProvidedMetadata, type ToolProvidedMetadata } from '../outputs/provided-metadata.js';
import { describeProgramFault, NOT_STARTED_EXIT_CODES, readProgramFault } from '../run-folder/program-fault.js';
import {
  appendJobRunStateLine,
  getJobRunMarkerFileTime,
  getJobRunStateFilePath,
  getJobRunStateFolder,
  type PersistedJobRunState,
  readJobRunMarkerFiles,
  readJobRunStateFile,
  readJobRunStateLines,
  tryParseJsonWithSchema,
  UNISOLATED_RUN_FILE,
  writeJobRunMarkerFile,
  writeStopMarker,
} from '../run-folder/run-state.js';
import { getLocalRunPath } from '../run-folder/shared-run.js';
import { MovedJobOutputFileTracker } from '../run-folder/work-files.js';
import {
  type CapturedJobStdoutOrStderr,
  getJobRunFolderPaths,
  type JobRunOutputResult,
  type JobRunOutputSpec,
  type JobRunResult,
  type JobRunSpec,
  jobRunResultSchema,
} from '../run-spec.js';
import { getMachineBootId } from '../runners/local-runner.js';
import {
  describeLaunchFailure,
  isVanishedMountError,
  prepareLaunchCommand,
  type ToolCommandWorkload,
} from '../runners/start.js';
import { type DiskFullCulpritJob, findDiskFullCause, isDiskFull, isFilledByAnother } from './full-disk.js';
import { buildToolEnvVarsWithSearchPath } from './run-environment.js';
import { readFullJobLog, readJobLogTail, readRunLogs } from './run-log.js';
import { determineToolExit, JOB_FILLED_DISK_MESSAGE, type ToolExitEvidence, type ToolExitStatus } from './tool-exit.js';
import { ToolVersionCommandCache } from './tool-versions.js';

const MOVES = 'moves';
const RESULT = 'result.json';
/**
 * Number of handler crashes while collecting a job's outputs after which the job fails, since the outputs may be the
 * cause.
 */
const COLLECT_CRASHES_MAX = 3;
/** Matches allocation errors in stderr. Under a per-process memory limit, programs fail instead of being killed. */
const NO_MEMORY = /cannot allocate|out of memory|memory exhausted|MemoryError|bad_alloc/i;

export interface JobRunResultCollectorDeps {
  clock: Clock;
  datatypes: Datatypes;
  log: Logger;
  freeBytes: (folder: string) => Promise<number>;
}

/** The handler's helpers for collecting one run. */
export interface JobRunResultCollectorHelpers {
  inRoom: DiskSpaceGuard;
  indexer: JobOutputFileIndexer;
  signal: AbortSignal;
  /** Why this machine may not see the run's files in full. The run then cannot succeed. */
  stale?: string | undefined;
}

type Logs = Pick<JobRunResult, 'stdout' | 'stderr'>;

type CollectedOutputs = Omit<JobRunResult, keyof Logs | 'exitCode' | 'startedAt' | 'endedAt'>;

interface RunAssessment {
  state: 'ok' | 'error';
  message?: string;
  failure?: JobFailureReason;
}

export class JobRunResultCollector {
  private readonly versions: ToolVersionCommandCache;
  /** Run folder → number of the current attempt to collect the run's outputs. */
  private readonly attempts = new Map<string, number>();
  /** When a run was last found to have filled the disk. */
  private filledAt = 0;

  constructor(
    private readonly deps: JobRunResultCollectorDeps,
    private readonly options: { path: string },
  ) {
    this.versions = new ToolVersionCommandCache(deps);
  }

  /**
   * Collects a run whose processes have all exited.
   * @throws `InsufficientSpaceError` if the run must be repeated with more disk space
   */
  async collect(
    run: PersistedJobRunState,
    work: ToolCommandWorkload,
    gone: ToolExitEvidence['gone'],
    context: JobRunResultCollectorHelpers,
  ): Promise<JobRunResult | { lost: string }> {
    try {
      return await this.result(run, work, gone, context);
    } finally {
      this.attempts.delete(run.spec.folder);
    }
  }

  private async result(
    run: PersistedJobRunState,
    work: ToolCommandWorkload,
    gone: ToolExitEvidence['gone'],
    context: JobRunResultCollectorHelpers,
  ): Promise<JobRunResult | { lost: string }> {
    const { spec } = run;
    const { folder } = spec;
    const localPath = getLocalRunPath(spec);
    const saved = tryParseJsonWithSchema(readJobRunStateFile(localPath, RESULT), jobRunResultSchema);
    if (saved !== undefined) return saved;
    const marks = readJobRunMarkerFiles(folder);
    const paths = getJobRunFolderPaths(folder);
    const logBytes = { stdout: sizeOf(paths.stdout), stderr: sizeOf(paths.stderr) };
    const outputBytes = work.outputs.reduce((most, { file }) => Math.max(most, sizeOf(file)), 0);
    const shellLogs = [getJobRunStateFilePath(folder, 'said'), paths.shellLog];
    const isSignalled = (marks.exitCode ?? 0) > 128 && shellLogs.some((file) => sizeOf(file) > 0);
    const end = determineToolExit(spec, { marks, gone, isSignalled, logBytes, outputBytes });
    if ('lost' in end) return end;
    for (const log of ['stdout', 'stderr'] as const) {
      // stdout or stderr can exceed its size limit, which the supervisor rounds up to a whole block. Write the stop
      // marker before truncating the file, as truncating hides that it was too long.
      if (logBytes[log] <= spec.limits.logBytesMax) continue;
      writeStopMarker(folder, log);
      truncateSync(paths[log], spec.limits.logBytesMax);
    }
    const logs = await readRunLogs(folder);
    const startedAt = (spec.batch && getJobRunMarkerFileTime(folder, `started.${marks.group}`)) || run.givenAt;
    const endedAt = Math.max(
      startedAt,
      getJobRunMarkerFileTime(folder, `exit.${marks.exitCode}`) ?? this.deps.clock.now(),
    );
    const base = { exitCode: end.exitCode, ...logs, startedAt, endedAt };
    let result: JobRunResult;
    try {
      const judged = await this.assessAndCollect(run, work, end, logs, context);
      if ('lost' in judged) return judged;
      result = { ...base, ...judged };
    } catch (error) {
      if (context.signal.aborted || isOutOfSpaceError(error)) throw error;
      this.deps.log.warn(
        { request: spec.request, job: spec.job, err: error },
        'failed to collect the outputs of a run',
      );
      const toolVersion = await this.versionOf(spec, work, end).catch(() => undefined);
      result = {
        ...base,
        ...(toolVersion ? { toolVersion } : {}),
        ...withoutOutputs(work, `The job's outputs could not be collected: ${describeJobOutputError(error)}`),
      };
    }
    // Do not save the result after an abort, because indexes may have been skipped.
    context.signal.throwIfAborted();
    await context.inRoom(async () =>
      writeFileSync(getJobRunStateFilePath(localPath, RESULT), JSON.stringify(result), { mode: 0o600 }),
    );
    return result;
  }

  /**
   * Records that collecting a run's outputs was interrupted by a clean shutdown, so that it does not count as a crash.
   */
  leave(spec: JobRunSpec): void {
    const times = this.attempts.get(spec.folder);
    try {
      if (times !== undefined) writeJobRunMarkerFile(getLocalRunPath(spec), `left.${times}`);
    } catch {
      // If the marker file cannot be written, the interrupted output collection just counts as a handler crash.
    }
  }

  private async assessAndCollect(
    run: PersistedJobRunState,
    work: ToolCommandWorkload,
    end: ToolExitStatus,
    logs: Logs,
    context: JobRunResultCollectorHelpers,
  ): Promise<CollectedOutputs | { lost: string }> {
    const { spec } = run;
    const { folder } = spec;
    const prevented = end.stopped
      ? undefined
      : describeLaunchFailure(spec, work, { ...end, lastWords: () => readJobLogTail(logs.stderr) });
    // A mounted path has disappeared. Retry, because the next attempt plans its mounts without that path.
    if (prevented !== undefined && isVanishedMountError(prevented)) return { lost: prevented };
    const assessment = withHiddenPathNote(await this.assess(spec, work, end, logs, prevented), spec, work, logs);
    if (assessment.state === 'ok' && context.stale !== undefined) return { lost: context.stale };
    const blame = assessment.state === 'error' ? await this.blame(run, end, logs) : undefined;
    if (blame === 'nobody') throw new InsufficientSpaceError(0);
    if (blame === 'another') return { lost: 'another job filled the disk' };
    if (blame === 'itself') {
      // Write the marker before removing the files, which are the only evidence that this run filled the disk.
      writeStopMarker(folder, 'filled');
      this.filledAt = this.deps.clock.now();
      const { working, outputs, temporary, home } = getJobRunFolderPaths(folder);
      for (const path of [working, outputs, temporary, home]) await rm(path, { recursive: true, force: true });
      return withoutOutputs(work, JOB_FILLED_DISK_MESSAGE);
    }
    const localPath = getLocalRunPath(spec);
    const { collectedIn, left } = readJobRunMarkerFiles(localPath);
    const crashes = collectedIn.length - left;
    if (crashes >= COLLECT_CRASHES_MAX) throw new Error(`the process that reads them crashed ${crashes} times.`);
    await context.inRoom(async () =>
      writeJobRunMarkerFile(localPath, `collect.${collectedIn.length + 1}.${getMachineBootId()}`),
    );
    this.attempts.set(folder, collectedIn.length + 1);
    if (collectedIn.length > 0) undoMoves(localPath);
    const toolVersion = await this.versionOf(spec, work, end);
    const collected = await this.collectFiles(spec, work, context, assessment);
    // A job succeeds only if all of its outputs could be collected.
    const refused = assessment.state === 'ok' ? collected.outputs.find(({ state }) => state === 'error') : undefined;
    const failed = refused && { state: 'error' as const, message: refused.info, failure: 'unknown_error' as const };
    return { ...(toolVersion ? { toolVersion } : {}), ...assessment, ...collected, ...failed };
  }

  /** Collects the declared outputs and the discovered datasets. */
  private async collectFiles(
    spec: JobRunSpec,
    work: ToolCommandWorkload,
    { inRoom, indexer }: JobRunResultCollectorHelpers,
    assessment: RunAssessment,
  ): Promise<
    Pick<JobRunResult, 'outputs' | 'found' | 'elements' | 'message'> & Partial<Pick<JobRunResult, 'state' | 'failure'>>
  > {
    const { outputs, collections = [], command } = work;
    const byPath = (named: string) =>
      outputs.find(
        ({ file, name }) =>
          file === named || name === named || [named, `dataset_${named}.dat`].includes(basename(file)),
      )?.name;
    const { providedMetadataFile = 'galaxy.json' } = command;
    const unreadable: string[] = [];
    const provided = await readToolProvidedMetadata(spec.folder, providedMetadataFile, byPath, (reason) =>
      unreadable.push(reason),
    );
    const hasRules = collections.length > 0 || outputs.some((output) => output.discover !== undefined);
    const beforeMove = (from: string, to: string) => appendJobRunStateLine(getLocalRunPath(spec), MOVES, [from, to]);
    const deps = {
      datatypes: work.validates ? validating(this.deps.datatypes) : this.deps.datatypes,
      inRoom,
      beforeMove,
    };
    const inputBlobs = new Set(Object.values(spec.facts?.inputBlobs ?? {}));
    const taken = new MovedJobOutputFileTracker(spec.folder, inRoom, beforeMove, inputBlobs);
    let found: DiscoveredOutputs | undefined;
    if (assessment.state === 'ok' && hasRules) {
      found = await discoverDatasets(deps, spec.folder, { outputs, collections }, provided, taken);
    } else if (assessment.failure === 'tool_detected_failure' && collections.length > 0) {
      // The files of a failed tool help to find the cause, but a problem with them must not hide that cause.
      const plain = outputs.map(({ discover: _, ...output }) => output);
      found = await discoverDatasets(deps, spec.folder, { outputs: plain, collections }, provided, taken).catch(
        () => undefined,
      );
      for (const file of found?.files ?? []) file.state = 'error';
    }
    const decided = outputs.map((output) => withProvidedDatatype(output, provided, found));
    const results: JobRunOutputResult[] = [];
    for (const result of await collectJobOutputs(deps, spec.folder, decided, taken)) {
      results.push(await inRoom(() => indexer.indexed(withProvidedMetadata(result, provided, found))));
    }
    const files: NonNullable<JobRunResult['found']> = [];
    for (const file of found?.files ?? []) files.push(await inRoom(() => indexer.indexed(file)));
    const message = [assessment.message, ...unreadable, ...(found?.notes ?? []), ...indexer.notes]
      .filter(Boolean)
      .join('\n');
    return {
      outputs: results,
      ...(unreadable.length > 0 && assessment.state === 'ok' ? { state: 'error', failure: 'unknown_error' } : {}),
      ...(files.length > 0 ? { found: files } : {}),
      ...(found && collections.length > 0 ? { elements: found.elements } : {}),
      ...(message ? { message } : {}),
    };
  }

  /** Returns which run filled the disk, if that can be why this run failed. */
  private async blame(
    { spec, givenAt }: PersistedJobRunState,
    { stopped }: ToolExitStatus,
    { stderr }: Logs,
  ): Promise<DiskFullCulpritJob | undefined> {
    if (stopped !== undefined && stopped.by !== 'room') return undefined;
    if (stopped === undefined && !hasDiskFullMessage(readJobLogTail(stderr))) {
      // Not every tool reports a full disk on stderr. Such a run is retried, but never counted as the cause.
      const isVictim =
        this.filledAt >= givenAt || (await isFilledByAnother(await this.deps.freeBytes(spec.folder), spec));
      return isVictim ? 'another' : undefined;
    }
    if (readJobRunMarkerFiles(spec.folder).stopped === 'filled') return 'itself';
    const isFull = isDiskFull(await this.deps.freeBytes(spec.folder), spec);
    const filler = isFull || stopped !== undefined ? await findDiskFullCause(spec) : undefined;
    return this.filledAt >= givenAt && (!isFull || filler !== 'itself') ? 'another' : filler;
  }

  /** Runs the tool's version command. Skipped for batch jobs, whose machines may have different programs. */
  private async versionOf(
    spec: JobRunSpec,
    work: ToolCommandWorkload,
    end: ToolExitStatus,
  ): Promise<string | undefined> {
    const { folder } = spec;
    const script = work.command.versionScript;
    if (script === undefined || end.stopped !== undefined || spec.batch !== undefined) return undefined;
    const environment = buildToolEnvVarsWithSearchPath(spec, this.options.path);
    return this.versions.of(script, {
      folder,
      logFolder: getJobRunStateFolder(folder),
      where: JSON.stringify([work.setUp, work.place?.kind === 'container' ? work.place.image : work.place?.kind]),
      start: (file) => prepareLaunchCommand(spec, work, { script: file, cwd: folder, environment, purpose: 'version' }),
    });
  }

  private async assess(
    spec: JobRunSpec,
    work: ToolCommandWorkload,
    { exitCode, signal, stopped }: ToolExitStatus,
    logs: Logs,
    prevented: string | undefined,
  ): Promise<RunAssessment> {
    if (stopped !== undefined) return { state: 'error', message: stopped.message, failure: stopped.failure };
    // The tool's failure rules do not apply if it never started, or if an input changed while it ran.
    const problem = prevented ?? (await checkLinkedInputsUnchanged(work.links));
    if (problem !== undefined) return { state: 'error', message: problem, failure: 'unknown_error' };
    const rules = work.command.failureRules;
    const needsText = exitCode !== 0 || rules.some((rule) => rule.when === 'output');
    const read = (log: CapturedJobStdoutOrStderr) => (needsText ? readFullJobLog(log) : '');
    const judged = applyToolFailureRules(
      { exitCode, signal, stdout: await read(logs.stdout), stderr: await read(logs.stderr) },
      rules,
    );
    // No rule of a wrapper can excuse a program that is missing or has crashed.
    const isUnstarted = judged.state === 'ok' && exitCode !== null && NOT_STARTED_EXIT_CODES.includes(exitCode);
    const fault = (await readProgramFault(spec.folder)) ?? (isUnstarted ? describeProgramFault(exitCode) : undefined);
    const message = [judged.message, fault].filter(Boolean).join('\n');
    const assessment = fault === undefined ? judged : { ...judged, state: 'error' as const, message };
    if (assessment.state === 'ok') return assessment;
    if (assessment.message?.includes(OUT_OF_MEMORY_MESSAGE)) return { ...assessment, failure: 'memory_limit_reached' };
    const isHeld = spec.bounds?.by === 'prlimit' && spec.limits.memoryMbMax !== undefined;
    if (isHeld && NO_MEMORY.test(readJobLogTail(logs.stderr))) {
      return {
        ...assessment,
        message: `${assessment.message}\n${OUT_OF_MEMORY_MESSAGE}`,
        failure: 'memory_limit_reached',
      };
    }
    return { ...assessment, failure: exitCode === null ? 'unknown_error' : 'tool_detected_failure' };
  }
}

function readStderrEnds({ stderr }: Logs): string {
  return `${stderr.head}\n${readJobLogTail(stderr)}`;
}

function withHiddenPathNote(
  assessment: RunAssessment,
  { folder }: JobRunSpec,
  { isolation, batchIsolation, setUp }: ToolCommandWorkload,
  logs: Logs,
): RunAssessment {
  if (assessment.state === 'ok') return assessment;
  const paths = isolation ?? (readJobRunStateFile(folder, UNISOLATED_RUN_FILE) ? undefined : batchIsolation);
  const stderr = readStderrEnds(logs);
  const note = paths && (describeHiddenPath(stderr, paths, folder) ?? describeHiddenModule(stderr, setUp));
  return note ? { ...assessment, message: [assessment.message, note].filter(Boolean).join('\n') } : assessment;
}

function validating(datatypes: Datatypes): Datatypes {
  return {
    ...datatypes,
    inspect: (file, extension, limits = DEFAULT_FILE_INSPECTION_LIMITS) =>
      datatypes.inspect(file, extension, { ...limits, validates: true }),
  };
}

function withoutOutputs({ outputs }: ToolCommandWorkload, message: string) {
  const failed = outputs.map((output) => failedOutputResult(output, message));
  return { state: 'error' as const, message, failure: 'unknown_error' as const, outputs: failed };
}

function undoMoves(folder: string): void {
  for (const [from, to] of readJobRunStateLines(folder, MOVES, z.tuple([z.string(), z.string()])).reverse()) {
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

/** Applies the datatype from `galaxy.json` or from the discovered primary file to an output before it is inspected. */
function withProvidedDatatype(
  output: JobRunOutputSpec,
  provided: ToolProvidedMetadata,
  found: DiscoveredOutputs | undefined,
): JobRunOutputSpec {
  const primary = found?.primaries.get(output.name);
  const extension = provided.get(output.name)?.extension ?? primary?.extension;
  if (primary === undefined) return extension === undefined ? output : { ...output, extension };
  const { fromWorkDir: _, ...rest } = output;
  return { ...rest, extension: extension || (isAutoDetectExtension(output.extension) ? 'auto' : output.extension) };
}

/** Applies the name, info, genome build and metadata that the tool provided for an output. */
function withProvidedMetadata(
  result: JobRunOutputResult,
  provided: ToolProvidedMetadata,
  found: DiscoveredOutputs | undefined,
): JobRunOutputResult {
  const reported = provided.get(result.name);
  const primary = found?.primaries.get(result.name);
  const label = reported?.name ?? primary?.name;
  const genomeBuild = reported?.genomeBuild ?? primary?.genomeBuild;
  const info = reported?.info ?? primary?.said?.info;
  const createdFrom = reported?.createdFrom ?? primary?.said?.createdFrom;
  const own = primary?.extra ?? [];
  const others = (result.extra ?? []).filter(({ path }) => !own.some((one) => one.path === path));
  return {
    ...result,
    ...(own.length > 0 ? { extra: [...others, ...own], state: result.state === 'empty' ? 'ok' : result.state } : {}),
    ...(info && result.info === '' ? { info } : {}),
    metadata: { ...result.metadata, ...primary?.said?.metadata, ...reported?.metadata },
    ...(createdFrom === undefined ? {} : { createdFrom }),
    ...(label === undefined ? {} : { label }),
    ...(genomeBuild === undefined ? {} : { genomeBuild }),
  };
}
