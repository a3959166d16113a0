/** Builds `job.outcome`, the log entry that finishes a job, and trims it to the log's size limit. */
import type { DatasetContent, DatasetContentFile, JobOutcome, LinkedFile } from '../../../protocol/account/entries.js';
import type { JsonObject } from '../../../protocol/account/entry.js';
import type { AccountView, JobRecord } from '../../../protocol/account/records.js';
import {
  clipText,
  getJsonByteLength,
  JOB_OUTCOME_BYTES_MAX,
  shrinkOutcomeToFit,
} from '../../data/datasets/outcome-size.js';
import { toUsageMetrics } from '../../data/provenance/job-figures.js';
import type { JobRunResult } from '../run-spec.js';
import { isAutoDetectExtension } from './collect.js';

const LOG_CHARS_MAX = 8192;
/** Space reserved in an outcome for everything except the outputs: ids, times and a message. */
const REST_BYTES = 4 * 1024;

export interface JobOutcomeBaseFields {
  id: string;
  epoch: number;
  attempt: number;
  executor: string;
  endedAt: number;
}

export interface StoredJobOutputContent {
  /** The output's blob, or undefined for a linked file. */
  blob?: string;
  linked?: LinkedFile;
  size: number;
  /** The output's index and extra files. */
  more?: DatasetContentFile[];
  /** The part of the metadata that stays in the log, if the rest was moved to a file. */
  metadata?: JsonObject;
}

export interface JobExecutionDetails {
  commandLine: string;
  cores: number;
  memoryMb: number;
  inputBlobs: Record<string, string>;
  inputBytes?: number | undefined;
  outputBytes?: number | undefined;
  programs?: JobOutcome['programs'];
  digests?: JobOutcome['digests'];
  /** The outputs that were moved into the blob store, by output name. */
  adopted: ReadonlyMap<string, StoredJobOutputContent>;
  stdoutBlob: string | undefined;
  stderrBlob: string | undefined;
  /** Original names of uploads, by output name. */
  createdFrom: ReadonlyMap<string, string | undefined>;
  /** Reference to the list of discovered outputs. */
  found?: JobOutcome['found'];
  /** The batch system that ran the job. */
  runner?: string;
  /** The administrator's name for the job's destination. */
  environment?: string | undefined;
  /** The name of the node that ran the job. */
  node?: string | undefined;
}

/** Final state of a job without a run result. `unable` means that this node lacks something that the job needs. */
export type JobEndWithoutResult = 'deleted' | 'error' | 'unable';

/** Builds the outcome of a job that finished without producing its outputs. */
export function buildOutcomeWithoutRun(
  view: AccountView,
  job: JobRecord,
  { id, epoch, attempt, executor, endedAt }: JobOutcomeBaseFields,
  end: JobEndWithoutResult,
  message: string,
): JobOutcome {
  const outputs: Record<string, DatasetContent> = {};
  const info = clipText(message, getInfoCharsMax(Object.keys(job.outputs).length));
  for (const [name, id] of Object.entries(job.outputs)) {
    const declared = view.get('dataset', id)?.extension ?? 'data';
    outputs[name] = {
      state: end === 'deleted' ? 'discarded' : 'error',
      extension: isAutoDetectExtension(declared) ? 'data' : declared,
      files: [],
      size: 0,
      peek: '',
      blurb: '',
      info,
      metadata: {},
    };
  }
  return shrinkOutcomeToFit({
    id,
    epoch,
    attempt,
    executor,
    endedAt,
    ...(end === 'unable' ? { epoch: 0, unable: true, state: 'error' } : { state: end }),
    exitCode: null,
    message: clipText(message, 4096),
    commandLine: '',
    stdout: '',
    stderr: '',
    startedAt: null,
    outputs,
  });
}

export function buildOutcomeFromRun(
  base: JobOutcomeBaseFields,
  result: JobRunResult,
  details: JobExecutionDetails,
): JobOutcome {
  const isError = result.state !== 'ok';
  const outputs: Record<string, DatasetContent> = {};
  for (const output of result.outputs) {
    const adopted = details.adopted.get(output.name);
    const createdFrom = details.createdFrom.get(output.name) ?? output.createdFrom;
    outputs[output.name] = {
      // Each uploaded file has its own state, regardless of whether the others failed.
      state: isError && !details.createdFrom.has(output.name) ? 'error' : output.state,
      extension: output.extension,
      ...(adopted ? toContentFiles(adopted) : { files: [], size: 0 }),
      ...(output.origin ? { origin: output.origin } : {}),
      ...(output.validation ? { validation: output.validation } : {}),
      ...(output.deferred ? { deferred: output.deferred } : {}),
      peek: clipText(output.peek, 8192),
      blurb: clipText(output.blurb, 1024),
      info: clipText(infoOf(output, result, details), getInfoCharsMax(result.outputs.length)),
      metadata: adopted?.metadata ?? output.metadata,
      ...(createdFrom === undefined ? {} : { createdFrom: clipText(createdFrom, 1024) }),
    };
  }
  const metrics: JsonObject = {
    galaxy_slots: details.cores,
    galaxy_memory_mb: details.memoryMb,
    start_epoch: Math.floor(result.startedAt / 1000),
    end_epoch: Math.floor(result.endedAt / 1000),
    runtime_seconds: Math.max(0, result.endedAt - result.startedAt) / 1000,
    ...toUsageMetrics({ ...result.usage, inputBytes: details.inputBytes, outputBytes: details.outputBytes }),
    ...(details.node === undefined ? {} : { node: clipText(details.node, 255) }),
    ...(details.environment === undefined ? {} : { environment: clipText(details.environment, 255) }),
    ...(details.runner === undefined ? {} : { runner: details.runner }),
    ...(result.externalId === undefined ? {} : { external_id: result.externalId }),
  };
  return shrinkOutcomeToFit({
    ...base,
    state: isError ? 'error' : 'ok',
    exitCode: result.exitCode,
    ...(result.message ? { message: clipText(result.message, 4096) } : {}),
    ...(result.matchedRules && { matchedRules: result.matchedRules }),
    ...logsOf(result, details),
    endedAt: result.endedAt,
    outputs,
    ...(result.toolVersion ? { toolVersion: clipText(result.toolVersion, 1024) } : {}),
    ...(details.found === undefined ? {} : { found: details.found }),
    inputBlobs: details.inputBlobs,
    ...(details.programs && { programs: details.programs }),
    ...(details.digests && { digests: details.digests }),
    metrics,
  });
}

/** The logs, exit code, start time and usage of a run, which exist even if it failed. */
export type RunLogsAndExit = Pick<JobRunResult, 'stdout' | 'stderr' | 'exitCode' | 'startedAt' | 'usage'>;

type LogDetails = Pick<JobExecutionDetails, 'commandLine' | 'inputBytes' | 'stdoutBlob' | 'stderrBlob'>;

/** Adds a run's logs, exit code and usage to an outcome that has no outputs. */
export function addLogsToOutcome(outcome: JobOutcome, result: RunLogsAndExit, details: LogDetails): JobOutcome {
  const metrics = toUsageMetrics({ ...result.usage, inputBytes: details.inputBytes });
  const measured = Object.keys(metrics).length > 0 && { metrics };
  return shrinkOutcomeToFit({ ...outcome, exitCode: result.exitCode, ...logsOf(result, details), ...measured });
}

function logsOf(result: RunLogsAndExit, details: LogDetails) {
  return {
    commandLine: clipText(details.commandLine, 16_384),
    stdout: clipText(result.stdout.head, LOG_CHARS_MAX),
    stderr: clipText(result.stderr.head, LOG_CHARS_MAX),
    ...(details.stdoutBlob === undefined ? {} : { stdoutBlob: details.stdoutBlob }),
    ...(details.stderrBlob === undefined ? {} : { stderrBlob: details.stderrBlob }),
    startedAt: result.startedAt,
  };
}

export function toContentFiles({
  blob,
  linked,
  size,
  more = [],
}: StoredJobOutputContent): Pick<DatasetContent, 'files' | 'linked' | 'size'> {
  const primary: DatasetContentFile[] = blob === undefined ? [] : [{ role: 'primary', path: '', blob, size }];
  return { files: [...primary, ...more], ...(linked ? { linked } : {}), size };
}

/** Returns the size of a fully trimmed outcome, which lists only the primary file of each output. */
export function computeSmallestJobOutcomeBytes(outputs: readonly { name: string; extension: string }[]): number {
  return outputs.reduce(
    (bytes, { name, extension }) => bytes + getJsonByteLength([name, extension]) + LEAST_OUTPUT_BYTES,
    REST_BYTES,
  );
}

/** Whether no outcome of these outputs fits into one entry. Such a job is accepted only behind the release gate. */
export function needsLongOutcome(outputs: readonly { name: string; extension: string }[]): boolean {
  return computeSmallestJobOutcomeBytes(outputs) > JOB_OUTCOME_BYTES_MAX;
}

const LEAST_OUTPUT_BYTES =
  getJsonByteLength({
    ...toContentFiles({ blob: '0'.repeat(64), size: 10 ** 12 }),
    state: 'failed_metadata',
    peek: '',
    blurb: '',
    info: '',
    metadata: {},
    extension: '',
  }) -
  getJsonByteLength('') -
  1;

/** Each output repeats the job's error, so thousands of them get only its beginning. */
function getInfoCharsMax(outputCount: number): number {
  return Math.max(255, Math.min(4096, Math.floor(2 ** 20 / outputCount)));
}

/** Returns an output's info text. An uploaded file does not inherit the errors of other files in the upload. */
function infoOf(
  output: JobRunResult['outputs'][number],
  result: JobRunResult,
  { createdFrom }: JobExecutionDetails,
): string {
  const hasOwn = createdFrom.has(output.name) && (output.state !== 'error' || output.info !== '');
  if (result.state !== 'ok' && !hasOwn) return failureInfo(result);
  return output.info || result.stdout.head.slice(0, 255);
}

function failureInfo(result: JobRunResult): string {
  return [result.message ?? 'The tool failed.', result.stderr.head.slice(0, 1024)].filter(Boolean).join('\n');
}
