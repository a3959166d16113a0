/**
 * Takes in a volunteer's outcome, which is untrusted. It is rebuilt from the fields that a run may set, and every file
 * is read from the volunteer, because naming a blob must not give an account access to another user's file.
 */

import type { DatasetContent, DatasetContentFile, JobOutcome } from '../../../protocol/account/entries.js';
import type { AccountView, JobRecord } from '../../../protocol/account/records.js';
import type { BlobStore } from '../../../protocol/blobs/blob.js';
import { isBlobId } from '../../../protocol/blobs/manifest.js';
import { InFlightTaskAndByteLimiter } from '../../../protocol/blobs/window.js';
import { validateDraftEntry } from '../../../protocol/log/draft-check.js';
import { describeError, isDomainError } from '../../../protocol/runtime/errors.js';
import { clipText, shrinkOutcomeToFit } from '../../data/datasets/outcome-size.js';
import { fromUsageMetrics, toUsageMetrics } from '../../data/provenance/job-figures.js';
import { buildOutcomeEntries } from '../handover/outcome-entries.js';
import {
  DISCOVERED_OUTPUT_LIST_BYTES_MAX,
  type DiscoveredOutputList,
  listDiscoveredFiles,
  readDiscoveredOutputList,
  sumOutputSizes,
} from '../outputs/discovered-list.js';
import type { VolunteerRun } from '../queue/queue.js';
import { sumFileSizes } from '../rules/loan.js';
import { isSafeRelativePath } from '../run-folder/work-files.js';
import { sponsorErrors } from './errors.js';

const CONCURRENT_FILES_MAX = 4;
/** A run's log is cut off at 16 MiB, and may overshoot before the cut takes effect. */
const LOG_BYTES_MAX = 64 * 2 ** 20;
const SAFE_EXTENSION = /^[\w.+-]{0,255}$/;

/** No volunteer's machine has more. A tool can use more than its job was given. */
const MACHINE_MAX = { cores: 256, memoryBytes: 4 * 2 ** 40 };

const reject = (reason: string) => sponsorErrors('bad-result', { reason });

/**
 * Rebuilds the outcome of a successful run. It has no `digests`, so the job cache never reuses it.
 * @throws `sponsor/bad-result`
 */
export function buildVolunteerOutcome(
  reported: JobOutcome,
  {
    job,
    run,
    node,
    now,
    pausedMs = 0,
  }: {
    job: Pick<JobRecord, 'id' | 'outputs'>;
    run: VolunteerRun;
    node: string | undefined;
    now: number;
    pausedMs?: number;
  },
): JobOutcome {
  const names = Object.keys(job.outputs);
  if (
    Object.keys(reported.outputs).length !== names.length ||
    !names.every((name) => Object.hasOwn(reported.outputs, name))
  )
    throw reject("its outputs are not the job's");
  for (const content of Object.values(reported.outputs)) assertPlainContent(content);
  const { attempt, exitCode, matchedRules, commandLine, stdout, stderr, stdoutBlob, stderrBlob } = reported;
  const { outputs, toolVersion, found, programs, message } = reported;
  // The volunteer's clock may be wrong, so only the run's length is taken from it.
  const claimedMs = reported.endedAt - (reported.startedAt ?? reported.endedAt);
  const ranMs = Math.max(0, Math.min(claimedMs, now - run.startedAt) - pausedMs);
  const memoryMb = reported.metrics?.galaxy_memory_mb;
  return {
    ...{ id: job.id, epoch: 0, attempt, executor: run.peer, state: 'ok', startedAt: now - ranMs, endedAt: now },
    ...{ exitCode, commandLine, stdout, stderr, outputs, inputBlobs: run.inputBlobs },
    ...withoutUndefined({ message, matchedRules, stdoutBlob, stderrBlob, toolVersion, found, programs }),
    metrics: {
      galaxy_slots: Math.ceil(run.resources.cores),
      ...(typeof memoryMb === 'number' && { galaxy_memory_mb: memoryMb }),
      start_epoch: Math.floor((now - ranMs) / 1000),
      end_epoch: Math.floor(now / 1000),
      runtime_seconds: ranMs / 1000,
      ...toUsageMetrics(selectPossibleUsage(reported, run, ranMs)),
      ...(node !== undefined && { node: clipText(node, 255) }),
      volunteer: run.name,
      volunteer_check: 'unchecked',
    },
  };
}

/** Leaves out the figures that no run can have had. A lowered figure would be one that nobody has measured. */
function selectPossibleUsage(reported: JobOutcome, run: VolunteerRun, ranMs: number) {
  const { cpuSeconds, memoryPeakBytes } = fromUsageMetrics(reported.metrics);
  const upTo = (max: number, value: number | undefined) => (value !== undefined && value <= max ? value : undefined);
  const sizes = new Map(run.files.map(({ blob, size }) => [blob, size]));
  const sent = Object.values(run.inputBlobs).map((blob) => ({ size: sizes.get(blob) ?? 0 }));
  return {
    cpuSeconds: upTo((MACHINE_MAX.cores * ranMs) / 1000, cpuSeconds),
    memoryPeakBytes: upTo(MACHINE_MAX.memoryBytes, memoryPeakBytes),
    inputBytes: sumFileSizes(sent),
  };
}

/** Adds the size of the outputs, which this node knows once it has received them. */
export function addOutputBytes(outcome: JobOutcome, list: DiscoveredOutputList | undefined): JobOutcome {
  const outputBytes = sumOutputSizes(Object.values(outcome.outputs), list);
  return { ...outcome, metrics: { ...outcome.metrics, ...toUsageMetrics({ outputBytes }) } };
}

export interface ResultFileDeps {
  blobs: Pick<BlobStore, 'put' | 'read' | 'room' | 'keep'>;
  /** Yields what the volunteer sends as the blob's content. */
  read(blob: string, signal: AbortSignal): AsyncIterable<Uint8Array>;
}

/**
 * Stores the outcome's files, and returns its list of discovered outputs. `received` has the size of each file that the volunteer is known to have, and gains those
 * that arrive, so that a second call continues the first.
 * @throws `sponsor/bad-result`, `jobs/bad-outcome`, or the error of a transfer
 */
export async function receiveResultFiles(
  deps: ResultFileDeps,
  outcome: JobOutcome,
  { received, outputBytesMax }: { received: Map<string, number>; outputBytesMax: number | null },
  signal: AbortSignal,
): Promise<DiscoveredOutputList | undefined> {
  const receive = async (blob: string, sizeMax: number) => {
    if (!isBlobId(blob)) throw reject('it names a file with an invalid id');
    if (received.has(blob) && (await deps.blobs.keep([blob])).has(blob)) return;
    const stored = await deps.blobs.put(deps.read(blob, signal), { sizeMax, signal }).catch((error: unknown) => {
      throw isDomainError(error, 'blobs/too-large') ? reject('a file is larger than announced') : error;
    });
    if (stored.blob !== blob) throw reject("a file's content does not match its id");
    received.set(blob, stored.size);
  };
  if (outcome.found) await receive(outcome.found.blob, Math.min(outcome.found.size, DISCOVERED_OUTPUT_LIST_BYTES_MAX));
  const list = await readDiscoveredOutputList(deps.blobs, outcome);
  for (const { content, extension } of list?.datasets ?? []) {
    assertPlainContent(content);
    if (!SAFE_EXTENSION.test(extension)) throw reject('a datatype has an invalid name');
  }
  for (const files of Object.values(list?.files ?? {})) assertSafePaths(files);
  const files = [...Object.values(outcome.outputs).flatMap((one) => one.files), ...listDiscoveredFiles(list)];
  const distinct = [...new Map(files.map((file) => [file.blob, file])).values()];
  if (files.some(({ size }) => size > (outputBytesMax ?? size))) throw reject('an output exceeds the size limit');
  if (sumFileSizes(distinct.filter(({ blob }) => !received.has(blob))) > deps.blobs.room())
    throw reject('this node has no space for its outputs');
  const window = new InFlightTaskAndByteLimiter({ bytesMax: 1, worksMax: CONCURRENT_FILES_MAX });
  const errors: unknown[] = [];
  for (const { blob, size } of distinct)
    if (errors.length === 0) await window.add(0, () => receive(blob, size).catch((error) => void errors.push(error)));
  await window.drained();
  if (errors.length > 0) throw errors[0];
  for (const log of [outcome.stdoutBlob, outcome.stderrBlob]) if (log !== undefined) await receive(log, LOG_BYTES_MAX);
  if ([...files, ...(outcome.found ? [outcome.found] : [])].some(({ blob, size }) => received.get(blob) !== size))
    throw reject("a file's size is not the announced one");
  return list;
}

/**
 * Rejects discoveries that the tool does not declare, and an outcome that the account log would reject. That would fail
 * the job.
 * @throws `sponsor/bad-result`
 */
export function assertRecordable(
  view: AccountView,
  outcome: JobOutcome,
  list: DiscoveredOutputList | undefined,
  { mayDiscover }: Pick<VolunteerRun, 'mayDiscover'>,
): void {
  if (!mayDiscover && list?.datasets.length) throw reject('it has outputs that the tool does not declare');
  try {
    for (const draft of buildOutcomeEntries(view, shrinkOutcomeToFit(outcome), list)) validateDraftEntry(draft);
  } catch (error) {
    throw reject(describeError(error));
  }
}

/** Rejects content that would make a node open a path or a URL, or that it would put into commands unescaped. */
function assertPlainContent(content: DatasetContent): void {
  if (content.linked || content.deferred || content.origin || content.validation)
    throw reject('an output is not a plain file');
  if (!SAFE_EXTENSION.test(content.extension)) throw reject('a datatype has an invalid name');
  const primary = content.files.filter(({ role }) => role === 'primary');
  if (content.state !== 'ok' && content.state !== 'empty') throw reject('an output has failed');
  if (primary.length !== 1 || content.size !== sumFileSizes(primary))
    throw reject("an output's size is not its file's");
  assertSafePaths(content.files);
}

function assertSafePaths(files: readonly DatasetContentFile[]): void {
  if (!files.every(({ path }) => isSafeRelativePath(path))) throw reject('a file has a path outside its dataset');
}

function withoutUndefined<T extends object>(fields: T): Partial<T> {
  return Object.fromEntries(Object.entries(fields).filter(([, value]) => value !== undefined)) as Partial<T>;
}
