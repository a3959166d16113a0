/**
 * Whether a job or a run of a workflow happened in its account, or is the copy of one that happened elsewhere. Importing a
 * history writes the jobs of the archive into the log, and a visitor who signs in takes hers along under new ids. To count them
 * would count one run twice, and an archive can name anything as its tool. No entry marks a copy, so this file knows them by
 * their shape. Pure.
 */
import type { InvocationRecord, JobRecord } from '../../account/records.js';
import { derivedId, ID_EPOCH_MS } from '../../wire/ids.js';

/** An id is drawn within this time of the `createdAt` that goes with it, except just after a start. */
const SAME_MOMENT_MS = 1000;
const JUST_NOW_MS = 60_000;
/** Operations on collections, and the import itself, end in the moment in which they are written. */
const BUILT_IN = /^__[A-Z_]{1,40}__$/;

/** `writtenAt` is when the record was first written into this account's log. */
export function isCopiedJob(job: JobRecord, writtenAt: number): boolean {
  if (looksImported(job)) return !(BUILT_IN.test(job.tool) && Math.abs(writtenAt - job.createdAt) < JUST_NOW_MS);
  if (hasOwnId(job) || hasOwnOutputs(job)) return false;
  return job.outcome ? job.outcome.endedAt < writtenAt : Object.keys(job.attempts).length === 0;
}

export function isCopiedRun(run: InvocationRecord, writtenAt: number): boolean {
  return !hasOwnId(run) && run.ended !== undefined && run.ended.endedAt < writtenAt;
}

function looksImported({ outcome, attempts, createdAt }: JobRecord): boolean {
  if (outcome === undefined || outcome.metrics !== undefined || Object.keys(attempts).length > 0) return false;
  return outcome.epoch === 0 && outcome.startedAt === createdAt && Object.keys(outcome.outputs).length === 0;
}

function hasOwnId({ id, createdAt }: { id: string; createdAt: number }): boolean {
  return Math.abs(Number(BigInt(`0x${id}`) >> 23n) + ID_EPOCH_MS - createdAt) <= SAME_MOMENT_MS;
}

/** The ids of what a job makes follow from its own. A copy gets new ids that do not. */
function hasOwnOutputs({ id, outputs, outputCollections = {} }: JobRecord): boolean {
  return (
    Object.entries(outputs).some(([name, made]) => made === derivedId(id, name)) ||
    Object.entries(outputCollections).some(([name, made]) => made === derivedId(id, `collection/${name}`))
  );
}
