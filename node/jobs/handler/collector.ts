/**
 * Builds a run's result (logs, success or failure, outputs) for any runner. Collection can be interrupted and
 * restarted by another process without rerunning the job. The result is saved, because the node then moves the outputs
 * away.
 */

import { lstatSync, truncateSync, writeFileSync } from 'node:fs';
import { rm } from 'node:fs/promises';
import type { Clock } from '../../../protocol/runtime/clock.js';
import type { Logger } from '../../../protocol/runtime/logging/logger.js';
import type { Datatypes } from '../../formats/datatypes/datatypes.js';
import { type DiskSpaceGuard, hasDiskFullMessage, InsufficientSpaceError, isOutOfSpaceError } from '../disk-space.js';
import { describeJobOutputError, failedOutputResult } from '../outputs/collect.js';
import type { JobOutputFileIndexer } from '../outputs/index-files.js';
import {
  getJobRunMarkerFileTime,
  getJobRunStateFilePath,
  getJobRunStateFolder,
  type PersistedJobRunState,
  readJobRunMarkerFiles,
  readJobRunStateFile,
  tryParseJsonWithSchema,
  writeJobRunMarkerFile,
  writeStopMarker,
} from '../run-folder/run-state.js';
import { getLocalRunPath } from '../run-folder/shared-run.js';
import { getJobRunFolderPaths, type JobRunResult, type JobRunSpec, jobRunResultSchema } from '../run-spec.js';
import { getMachineBootId } from '../runners/local-runner.js';
import {
  describeLaunchFailure,
  isVanishedMountError,
  prepareLaunchCommand,
  type ToolCommandWorkload,
} from '../runners/start.js';
import { type DiskFullCulpritJob, findDiskFullCause, isDiskFull, isFilledByAnother } from './full-disk.js';
import { assessRun, type RunLogs } from './run-assessment.js';
import { buildToolEnvVarsWithSearchPath } from './run-environment.js';
import { collectRunFiles, undoRunFileMoves } from './run-files.js';
import { readJobLogTail, readRunLogs } from './run-log.js';
import { determineToolExit, JOB_FILLED_DISK_MESSAGE, type ToolExitEvidence, type ToolExitStatus } from './tool-exit.js';
import { ToolVersionCommandCache } from './tool-versions.js';

const RESULT = 'result.json';
/**
 * Number of handler crashes while collecting a job's outputs after which the job fails, since the outputs may be the
 * cause.
 */
const COLLECT_CRASHES_MAX = 3;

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

type CollectedOutputs = Omit<JobRunResult, keyof RunLogs | 'exitCode' | 'startedAt' | 'endedAt'>;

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
    logs: RunLogs,
    context: JobRunResultCollectorHelpers,
  ): Promise<CollectedOutputs | { lost: string }> {
    const { spec } = run;
    const { folder } = spec;
    const prevented = end.stopped
      ? undefined
      : describeLaunchFailure(spec, work, { ...end, lastWords: () => readJobLogTail(logs.stderr) });
    // A mounted path has disappeared. Retry, because the next attempt plans its mounts without that path.
    if (prevented !== undefined && isVanishedMountError(prevented)) return { lost: prevented };
    const assessment = await assessRun(spec, work, end, logs, prevented);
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
    if (collectedIn.length > 0) undoRunFileMoves(localPath);
    const toolVersion = await this.versionOf(spec, work, end);
    const collected = await collectRunFiles({ ...context, datatypes: this.deps.datatypes }, spec, work, assessment);
    // A job succeeds only if all of its outputs could be collected.
    const refused = assessment.state === 'ok' ? collected.outputs.find(({ state }) => state === 'error') : undefined;
    const failed = refused && { state: 'error' as const, message: refused.info, failure: 'unknown_error' as const };
    return { ...(toolVersion ? { toolVersion } : {}), ...assessment, ...collected, ...failed };
  }

  /** Returns which run filled the disk, if that can be why this run failed. */
  private async blame(
    { spec, givenAt }: PersistedJobRunState,
    { stopped }: ToolExitStatus,
    { stderr }: RunLogs,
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
}

function withoutOutputs({ outputs }: ToolCommandWorkload, message: string) {
  const failed = outputs.map((output) => failedOutputResult(output, message));
  return { state: 'error' as const, message, failure: 'unknown_error' as const, outputs: failed };
}

function sizeOf(file: string): number {
  try {
    return lstatSync(file, { throwIfNoEntry: false })?.size ?? 0;
  } catch {
    return 0;
  }
}
