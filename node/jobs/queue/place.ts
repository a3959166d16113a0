/**
 * Where an unfinished job is. The queue record stores that in several optional keys, which only this file reads and
 * writes. A job starts `here`, and every other place leads back there or to an outcome.
 */

import type { DraftLogEntry } from '../../../protocol/account/entry.js';
import type { ComparedRun } from '../rules/result-comparison.js';
import type { JobQueueRecord, VolunteerCheck, VolunteerRun } from './queue.js';
import type { TrackedJob } from './tracked.js';

export type JobPlace =
  /** It waits or runs at this node. */
  | { at: 'here' }
  /** A lender or the account's former home has the run, and will report it. */
  | { at: 'node'; peer: string; boot?: number | undefined; run?: JobQueueRecord['elsewhereRun'] }
  /** A volunteer has the run, or its result is held back. */
  | { at: 'volunteer'; run: VolunteerRun }
  /** It waits or runs at this node to check a volunteer, and goes nowhere else. */
  | { at: 'check'; check: VolunteerCheck };

export const HERE: JobPlace = { at: 'here' };

type PlaceKey = 'elsewhere' | 'elsewhereBoot' | 'elsewhereRun' | 'volunteer' | 'check' | 'earlyCheck';
export type JobRecordChange = Partial<Omit<JobQueueRecord, PlaceKey>> & { place?: JobPlace };

export function getJobPlace(record: JobQueueRecord | undefined): JobPlace {
  const { elsewhere, elsewhereBoot, elsewhereRun, volunteer, earlyCheck, check = earlyCheck } = record ?? {};
  if (typeof elsewhere === 'string') return { at: 'node', peer: elsewhere, boot: elsewhereBoot, run: elsewhereRun };
  if (volunteer !== undefined) return { at: 'volunteer', run: volunteer };
  return check === undefined ? HERE : { at: 'check', check };
}

export function isJobAt({ note }: Pick<TrackedJob, 'note'>, at: JobPlace['at']): boolean {
  return getJobPlace(note).at === at;
}

/** Returns the PeerId of the other node that has the job's run, if one does. */
export function getRemoteExecutor(record: JobQueueRecord | undefined): string | undefined {
  const place = getJobPlace(record);
  return place.at === 'node' ? place.peer : undefined;
}

/** Lists the results whose files this node keeps for a job that has no outcome yet. */
export function listKeptResults({ volunteer, check }: JobQueueRecord): ComparedRun[] {
  return [volunteer?.result, check?.theirs, check?.ours].filter((run) => run !== undefined);
}

/** Returns the changed record, for example to store it before `changeJobRecord` makes it visible. */
export function withJobChange(record: JobQueueRecord, { place, ...change }: JobRecordChange): JobQueueRecord {
  if (place === undefined) return { ...record, ...change };
  const { elsewhere, elsewhereBoot, elsewhereRun, volunteer, check, earlyCheck, ...placeless } = record;
  return { ...placeless, ...change, ...toStoredKeys(place) };
}

/** The only way to change a tracked job's record. The caller stores it. */
export function changeJobRecord(item: TrackedJob, change: JobRecordChange): JobQueueRecord {
  return Object.assign(item, { note: withJobChange(item.note, change) }).note;
}

/** Builds the entry that tells the network which node answers for an attempt. */
export function buildJobStartEntry(
  job: string,
  start: { attempt: number; executor: string; startedAt: number; lender?: string },
): DraftLogEntry {
  return { type: 'job.started', payload: { id: job, ...start } };
}

function toStoredKeys(place: JobPlace): Pick<JobQueueRecord, PlaceKey> {
  switch (place.at) {
    case 'here':
      return {};
    case 'node':
      return {
        elsewhere: place.peer,
        ...(place.boot !== undefined && { elsewhereBoot: place.boot }),
        ...(place.run !== undefined && { elsewhereRun: place.run }),
      };
    case 'volunteer':
      return { volunteer: place.run };
    case 'check':
      // Release 0.4.0 relies on `check` having the volunteer's result.
      return place.check.theirs ? { check: place.check } : { earlyCheck: place.check };
  }
}
