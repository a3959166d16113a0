/** The one entry that ends a job: made of what a run left, and made to fit into a log entry. Pure. */
import type { Content, ContentFile, JobOutcome, LinkedFile } from '../../../protocol/account/entries.js';
import type { JsonObject } from '../../../protocol/account/entry.js';
import type { AccountView, JobRecord } from '../../../protocol/account/records.js';
import { clip, fitOutcome, jsonBytes } from '../../data/datasets/outcome-size.js';
import type { RunResult } from '../run-spec.js';
import { isUndecided } from './collect.js';

const LOG_CHARS_MAX = 8192;
/** What an outcome takes besides its outputs: ids, times, a message. */
const REST_BYTES = 4 * 1024;

export interface OutcomeBase {
  id: string;
  epoch: number;
  attempt: number;
  executor: string;
  endedAt: number;
}

export interface AdoptedOutput {
  /** Undefined: it is linked. */
  blob?: string;
  linked?: LinkedFile;
  size: number;
  /** Its index and its extra files. */
  more?: ContentFile[];
}

export interface RunFacts {
  commandLine: string;
  cores: number;
  memoryMb: number;
  inputBlobs: Record<string, string>;
  programs?: JobOutcome['programs'];
  digests?: JobOutcome['digests'];
  /** By output name: what the node took over. */
  adopted: ReadonlyMap<string, AdoptedOutput>;
  stdoutBlob: string | undefined;
  stderrBlob: string | undefined;
  /** Original names of uploads, by output name. */
  createdFrom: ReadonlyMap<string, string | undefined>;
  /** The list of what was found beside the outputs. */
  found?: JobOutcome['found'];
  /** The batch system that ran it. */
  runner?: string;
  /** The administrator's name for where it went. */
  environment?: string | undefined;
  /** The name of the node that ran it. */
  node?: string | undefined;
}

/** How a job ended that did not run; `unable`: only because this node lacks what it needs. */
export type EndWithout = 'deleted' | 'error' | 'unable';

/** How the outputs of a job look when it ended without making them. */
export function withoutRun(
  view: AccountView,
  job: JobRecord,
  { id, epoch, attempt, executor, endedAt }: OutcomeBase,
  end: EndWithout,
  message: string,
): JobOutcome {
  const outputs: Record<string, Content> = {};
  for (const [name, id] of Object.entries(job.outputs)) {
    const declared = view.get('dataset', id)?.extension ?? 'data';
    outputs[name] = {
      state: end === 'deleted' ? 'discarded' : 'error',
      extension: isUndecided(declared) ? 'data' : declared,
      files: [],
      size: 0,
      peek: '',
      blurb: '',
      info: clip(message, 4096),
      metadata: {},
    };
  }
  return fitOutcome({
    ...{ id, epoch, attempt, executor, endedAt },
    ...(end === 'unable' ? { epoch: 0, unable: true, state: 'error' } : { state: end }),
    exitCode: null,
    message: clip(message, 4096),
    commandLine: '',
    stdout: '',
    stderr: '',
    startedAt: null,
    outputs,
  });
}

export function fromRun(base: OutcomeBase, result: RunResult, facts: RunFacts): JobOutcome {
  const isError = result.state !== 'ok';
  const outputs: Record<string, Content> = {};
  for (const output of result.outputs) {
    const adopted = facts.adopted.get(output.name);
    const createdFrom = facts.createdFrom.get(output.name) ?? output.createdFrom;
    outputs[output.name] = {
      // Each uploaded file is for itself, whatever became of the others.
      state: isError && !facts.createdFrom.has(output.name) ? 'error' : output.state,
      extension: output.extension,
      ...(adopted ? heldIn(adopted) : { files: [], size: 0 }),
      ...(output.origin ? { origin: output.origin } : {}),
      ...(output.validation ? { validation: output.validation } : {}),
      ...(output.deferred ? { deferred: output.deferred } : {}),
      peek: clip(output.peek, 8192),
      blurb: clip(output.blurb, 1024),
      info: clip(infoOf(output, result, facts), 4096),
      metadata: output.metadata,
      ...(createdFrom === undefined ? {} : { createdFrom: clip(createdFrom, 1024) }),
    };
  }
  const metrics: JsonObject = {
    galaxy_slots: facts.cores,
    galaxy_memory_mb: facts.memoryMb,
    start_epoch: Math.floor(result.startedAt / 1000),
    end_epoch: Math.floor(result.endedAt / 1000),
    runtime_seconds: Math.max(0, result.endedAt - result.startedAt) / 1000,
    ...(facts.node === undefined ? {} : { node: clip(facts.node, 255) }),
    ...(facts.environment === undefined ? {} : { environment: clip(facts.environment, 255) }),
    ...(facts.runner === undefined ? {} : { runner: facts.runner }),
    ...(result.externalId === undefined ? {} : { external_id: result.externalId }),
  };
  return fitOutcome({
    ...base,
    state: isError ? 'error' : 'ok',
    exitCode: result.exitCode,
    ...(result.message ? { message: clip(result.message, 4096) } : {}),
    ...logsOf(result, facts),
    endedAt: result.endedAt,
    outputs,
    ...(result.toolVersion ? { toolVersion: clip(result.toolVersion, 1024) } : {}),
    ...(facts.found === undefined ? {} : { found: facts.found }),
    inputBlobs: facts.inputBlobs,
    ...(facts.programs && { programs: facts.programs }),
    ...(facts.digests && { digests: facts.digests }),
    metrics,
  });
}

/** What a run has said, however it ended. */
export type Said = Pick<RunResult, 'stdout' | 'stderr' | 'exitCode' | 'startedAt'>;

type LogFacts = Pick<RunFacts, 'commandLine' | 'stdoutBlob' | 'stderrBlob'>;

/** An end without outputs, of a job that did run. */
export function withLogs(outcome: JobOutcome, result: Said, facts: LogFacts): JobOutcome {
  return fitOutcome({ ...outcome, exitCode: result.exitCode, ...logsOf(result, facts) });
}

function logsOf(result: Said, facts: LogFacts) {
  return {
    commandLine: clip(facts.commandLine, 16_384),
    stdout: clip(result.stdout.head, LOG_CHARS_MAX),
    stderr: clip(result.stderr.head, LOG_CHARS_MAX),
    ...(facts.stdoutBlob === undefined ? {} : { stdoutBlob: facts.stdoutBlob }),
    ...(facts.stderrBlob === undefined ? {} : { stderrBlob: facts.stderrBlob }),
    startedAt: result.startedAt,
  };
}

export function heldIn({ blob, linked, size, more = [] }: AdoptedOutput): Pick<Content, 'files' | 'linked' | 'size'> {
  const primary: ContentFile[] = blob === undefined ? [] : [{ role: 'primary', path: '', blob, size }];
  return { files: [...primary, ...more], ...(linked ? { linked } : {}), size };
}

/** What is left of an outcome that gave up all it could: the file of each output. */
export function leastOutcomeBytes(outputs: readonly { name: string; extension: string }[]): number {
  return outputs.reduce(
    (bytes, { name, extension }) => bytes + jsonBytes([name, extension]) + LEAST_OUTPUT_BYTES,
    REST_BYTES,
  );
}

const LEAST_OUTPUT_BYTES =
  jsonBytes({
    ...heldIn({ blob: '0'.repeat(64), size: 10 ** 12 }),
    ...{ state: 'failed_metadata', peek: '', blurb: '', info: '', metadata: {}, extension: '' },
  }) -
  jsonBytes('') -
  1;

/** What is wrong with one uploaded file says nothing of those beside it. */
function infoOf(output: RunResult['outputs'][number], result: RunResult, { createdFrom }: RunFacts): string {
  const hasOwn = createdFrom.has(output.name) && (output.state !== 'error' || output.info !== '');
  if (result.state !== 'ok' && !hasOwn) return failureInfo(result);
  return output.info || result.stdout.head.slice(0, 255);
}

function failureInfo(result: RunResult): string {
  return [result.message ?? 'The tool failed.', result.stderr.head.slice(0, 1024)].filter(Boolean).join('\n');
}
