/**
 * Detects jobs and workflow invocations that are copies, created by a history import or when an anonymous user signs
 * in. Counting them would count a run twice, and an imported archive can name any tool. Entries do not mark copies, so
 * these pure functions use heuristics.
 */
import type { InvocationRecord, JobRecord } from '../../account/records.js';
import { deriveEntityId, ID_EPOCH_MS } from '../../wire/ids.js';

/**
 * Maximum gap between the timestamp in a record's id and its `createdAt` if the record is not a copy. The gap can be
 * larger just after a process start.
 */
const SAME_MOMENT_MS = 1000;
const JUST_NOW_MS = 60_000;
/** Ids of built-in tools (collection operations and history import), whose jobs finish as they are created. */
const BUILT_IN = /^__[A-Z_]{1,40}__$/;

/** Whether a job is a copy. `writtenAt` is when its record was first written to this account's log. */
export function isCopiedJob(job: JobRecord, writtenAt: number): boolean {
  if (looksImported(job)) return !(BUILT_IN.test(job.tool) && Math.abs(writtenAt - job.createdAt) < JUST_NOW_MS);
  if (hasOwnId(job) || hasOwnOutputs(job)) return false;
  return job.outcome ? job.outcome.endedAt < writtenAt : Object.keys(job.attempts).length === 0;
}

export function isCopiedInvocation(run: InvocationRecord, writtenAt: number): boolean {
  return !hasOwnId(run) && run.ended !== undefined && run.ended.endedAt < writtenAt;
}

/** Whether a job has the outcome that imports and copies write. A standalone node's instant operations have it too. */
export function looksImported({ outcome, attempts, createdAt }: JobRecord): boolean {
  if (outcome === undefined || outcome.metrics !== undefined || Object.keys(attempts).length > 0) return false;
  return outcome.epoch === 0 && outcome.startedAt === createdAt && Object.keys(outcome.outputs).length === 0;
}

function hasOwnId({ id, createdAt }: { id: string; createdAt: number }): boolean {
  return Math.abs(Number(BigInt(`0x${id}`) >> 23n) + ID_EPOCH_MS - createdAt) <= SAME_MOMENT_MS;
}

/** Whether any output id is derived from the job's id. That is true of originals, but not of copies. */
function hasOwnOutputs({ id, outputs, outputCollections = {} }: JobRecord): boolean {
  return (
    Object.entries(outputs).some(([name, outputId]) => outputId === deriveEntityId(id, name)) ||
    Object.entries(outputCollections).some(([name, outputId]) => outputId === deriveEntityId(id, `collection/${name}`))
  );
}
