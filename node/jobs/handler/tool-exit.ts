/**
 * Determines how a tool exited, from the run's marker files and the runner's final state. Usage reports classify
 * failures by how these messages begin (protocol/ops/usage/rows.ts), so their first words must not change.
 */
import { constants } from 'node:os';
import type { JobFailureReason } from '../destination.js';
import type { JobRunMarkerFileState } from '../run-folder/run-state.js';
import { UNWRITABLE_RUN_FOLDER_REASON } from '../run-folder/shared-run.js';
import type { JobRunSpec } from '../run-spec.js';
import { formatTimeLimit } from '../runners/local.js';
import type { JobProcessState } from '../runners/runner.js';

export interface ToolExitStatus {
  /** The tool's exit code, or null if it was killed by a signal or the code is unknown. */
  exitCode: number | null;
  signal: string | null;
  /** Set if the tool was stopped, either by a resource limit or by a full disk (`room`). */
  stopped?: { by: 'limit' | 'room'; message: string; failure: JobFailureReason };
}

export interface ToolExitEvidence {
  marks: JobRunMarkerFileState;
  /** The job's final state as reported by its runner. A local runner is queried only if marker files are missing. */
  gone: Extract<JobProcessState, { is: 'gone' }> | undefined;
  /** Whether the shell reported that a signal killed the tool. An exit code above 128 alone does not prove that. */
  isSignalled: boolean;
  logBytes: { stdout: number; stderr: number };
  /** Size of the run's largest output. */
  outputBytes: number;
}

export const JOB_FILLED_DISK_MESSAGE =
  'The job filled the disk and was stopped. The files that it wrote have been removed.';

/** Determines how the tool exited. Returns `lost` if the cause was external, so that a retry may succeed. */
export function determineToolExit(spec: JobRunSpec, evidence: ToolExitEvidence): ToolExitStatus | { lost: string } {
  const { marks, gone, isSignalled } = evidence;
  const code = marks.exitCode;
  const isKilled = code !== undefined && code > 128 && (isSignalled || code === 128 + constants.signals.SIGKILL);
  const end = { exitCode: isKilled ? null : (code ?? null), signal: isKilled ? signalName(code - 128) : null };
  const stopped = stoppedBy(spec, evidence, end);
  if (stopped !== undefined) return { ...end, stopped };
  if (marks.stopped === 'signal' || marks.stopped === 'cancel')
    return { lost: gone?.why ?? 'the run was stopped by an external signal' };
  const hasStarted = marks.group !== undefined || code !== undefined;
  if (spec.batch?.system === 'slurm' && gone?.isUnsuccessful && !hasStarted)
    return { lost: `${gone.why}, and ${UNWRITABLE_RUN_FOLDER_REASON}` };
  if (gone && (gone.isInterrupted || (code === 0 && gone.isUnsuccessful))) return { lost: gone.why };
  return code === undefined || !marks.isDone ? { lost: gone?.why ?? 'the run ended without reporting a result' } : end;
}

function stoppedBy(
  { limits, work }: JobRunSpec,
  evidence: ToolExitEvidence,
  end: ToolExitStatus,
): ToolExitStatus['stopped'] {
  const { marks, gone, logBytes, outputBytes } = evidence;
  const limit = (message: string, failure: JobFailureReason = 'unknown_error') => ({
    by: 'limit' as const,
    message,
    failure,
  });
  // Check for memory kills regardless of the exit code: a pipeline can succeed with partial data after one process is
  // killed.
  const place = work.kind === 'command' ? work.place : undefined;
  const isEngineKill = place?.kind === 'container' && place.limits && end.signal === 'SIGKILL' && !marks.stopped;
  if (marks.isOutOfMemory || gone?.failure === 'memory_limit_reached' || isEngineKill) {
    const allowed = limits.memoryMbMax === undefined ? 'than its limit' : `than its limit of ${limits.memoryMbMax} MB`;
    return limit(`The job ran out of memory and was killed: it used more ${allowed}.`, 'memory_limit_reached');
  }
  if (marks.stopped === 'walltime' || gone?.failure === 'walltime_reached') {
    const allowed = limits.walltimeMs === null ? '' : ` of ${formatTimeLimit(limits.walltimeMs)}`;
    return limit(`The job ran longer than its time limit${allowed} and was stopped.`, 'walltime_reached');
  }
  for (const [log, name] of [
    ['stdout', 'output'],
    ['stderr', 'error'],
  ] as const) {
    if (marks.stopped === log || logBytes[log] > limits.logBytesMax) {
      return limit(`The tool wrote more than ${limits.logBytesMax} bytes to its standard ${name} and was stopped.`);
    }
  }
  if (marks.stopped === 'output' || outputBytes > (limits.outputBytesMax ?? Number.POSITIVE_INFINITY)) {
    return limit(`An output grew beyond the size limit of ${limits.outputBytesMax} bytes, so the job was stopped.`);
  }
  if (marks.stopped === 'filled' || marks.stopped === 'room') {
    return { by: 'room', message: JOB_FILLED_DISK_MESSAGE, failure: 'unknown_error' };
  }
  return gone?.failure === undefined ? undefined : limit(`The job was ended: ${gone.why}.`, gone.failure);
}

function signalName(number: number): string {
  return Object.entries(constants.signals).find(([, one]) => one === number)?.[0] ?? String(number);
}
