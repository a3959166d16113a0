/** Decides whether a run that has ended succeeded, and if not, what its owner is told. */
import type { JobFailureReason } from '../destination.js';
import { applyToolFailureRules, OUT_OF_MEMORY_MESSAGE } from '../outputs/failure-detection.js';
import { describeHiddenModule, describeHiddenPath } from '../outputs/hidden-path.js';
import { checkLinkedInputsUnchanged } from '../outputs/linked-inputs.js';
import { describeProgramFault, NOT_STARTED_EXIT_CODES, readProgramFault } from '../run-folder/program-fault.js';
import { readJobRunStateFile, UNISOLATED_RUN_FILE } from '../run-folder/run-state.js';
import type { CapturedJobStdoutOrStderr, JobRunResult, JobRunSpec } from '../run-spec.js';
import type { ToolCommandWorkload } from '../runners/start.js';
import { readFullJobLog, readJobLogTail } from './run-log.js';
import type { ToolExitStatus } from './tool-exit.js';

/** Matches allocation errors in stderr. Under a per-process memory limit, programs fail instead of being killed. */
const NO_MEMORY = /cannot allocate|out of memory|memory exhausted|MemoryError|bad_alloc/i;

export type RunLogs = Pick<JobRunResult, 'stdout' | 'stderr'>;

export interface RunAssessment {
  state: 'ok' | 'error';
  message?: string;
  failure?: JobFailureReason;
}

/** @param prevented why the tool could not be started, if it was not */
export async function assessRun(
  spec: JobRunSpec,
  work: ToolCommandWorkload,
  end: ToolExitStatus,
  logs: RunLogs,
  prevented: string | undefined,
): Promise<RunAssessment> {
  return withHiddenPathNote(await assessExit(spec, work, end, logs, prevented), spec, work, logs);
}

async function assessExit(
  spec: JobRunSpec,
  work: ToolCommandWorkload,
  { exitCode, signal, stopped }: ToolExitStatus,
  logs: RunLogs,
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

function readStderrEnds({ stderr }: RunLogs): string {
  return `${stderr.head}\n${readJobLogTail(stderr)}`;
}

async function withHiddenPathNote(
  assessment: RunAssessment,
  { folder }: JobRunSpec,
  { isolation, batchIsolation, setUp }: ToolCommandWorkload,
  logs: RunLogs,
): Promise<RunAssessment> {
  if (assessment.state === 'ok') return assessment;
  const paths = isolation ?? (readJobRunStateFile(folder, UNISOLATED_RUN_FILE) ? undefined : batchIsolation);
  const stderr = readStderrEnds(logs);
  const note = paths && ((await describeHiddenPath(stderr, paths, folder)) ?? describeHiddenModule(stderr, setUp));
  return note ? { ...assessment, message: [assessment.message, note].filter(Boolean).join('\n') } : assessment;
}
