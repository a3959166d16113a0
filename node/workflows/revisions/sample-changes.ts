/** Reads who has added, replaced or left out which samples of a run. No I/O. */

import { z } from 'zod';
import type { JsonObject } from '../../../protocol/account/entry.js';
import { type SampleChange, sampleChangeSchema } from '../../../protocol/account/invocation-revisions.js';
import type { RevisionCause } from '../../../protocol/account/kinds/invocation.js';
import type { InvocationRecord } from '../../../protocol/account/records.js';
import { createInvalidModelStoreError } from '../../data/model-store/read.js';

/** Each revision stays in the run's record, which is written whole whenever a step is planned. */
export const REVISIONS_PER_RUN_MAX = 500;

export interface LeftOutSample extends Pick<SampleChange, 'at' | 'by' | 'reason'> {
  name: string;
}

/** Lists the revisions that have led to the current one, oldest first, each with its id. */
export function listRevisionCauses({ revision, causes = {} }: InvocationRecord): [id: string, cause: RevisionCause][] {
  const chain = new Map<string, RevisionCause>();
  for (let id = revision?.id; id !== undefined && !chain.has(id);) {
    const cause = causes[id];
    if (cause) chain.set(id, cause);
    id = cause?.follows;
  }
  return [...chain].reverse();
}

/** Lists the changes of a run's samples, oldest first. A reader of a shared run gets those of the inputs that they may read. */
export function listSampleChanges(record: InvocationRecord): SampleChange[] {
  const own = listRevisionCauses(record).map(([, { action, samples, at, by, reason }]): SampleChange => {
    return { action, samples, at, by, ...(reason && { reason }) };
  });
  return [...(record.importedSampleChanges ?? []), ...own].filter(({ samples }) => samples.length > 0);
}

/** Lists the samples that were left out and not taken back, in the order in which that happened. */
export function listLeftOutSamples(record: InvocationRecord): LeftOutSample[] {
  const leftOut = new Map<string, LeftOutSample>();
  for (const { action, samples, ...decision } of listSampleChanges(record)) {
    for (const name of samples) {
      if (action === 'leave_out') leftOut.set(name, { name, ...decision });
      else leftOut.delete(name);
    }
  }
  return [...leftOut.values()];
}

const ACTION_PHRASES = {
  add: 'added',
  replace: 'replaced the files of',
  leave_out: 'left out',
  take_back: 'took back',
} as const;

/** Returns a sentence in plain text, such as: On 2027-01-10, ann left out the sample "S2". Reason: too few reads */
export function describeSampleChange({ action, samples, at, by, reason }: SampleChange): string {
  const names = samples.map((name) => `"${name}"`).join(', ');
  const day = new Date(at).toISOString().slice(0, 10);
  const subject = `the ${samples.length === 1 ? 'sample' : 'samples'} ${names}`;
  return `On ${day}, ${by} ${ACTION_PHRASES[action]} ${subject}.${reason ? ` Reason: ${reason}` : ''}`;
}

export function describeSampleChanges(record: InvocationRecord): string[] {
  return listSampleChanges(record).map(describeSampleChange);
}

/** Returns the field `sample_changes` of the API and of archives, if the run has any. */
export function serializeSampleChanges(record: InvocationRecord): { sample_changes?: JsonObject[] } {
  const changes = listSampleChanges(record).map(({ action, samples, by, at, reason = null }) => {
    return { action, samples, user: by, time: new Date(at).toISOString(), reason };
  });
  return changes.length > 0 ? { sample_changes: changes } : {};
}

const archivedChanges = z
  .array(
    sampleChangeSchema.pick({ action: true, samples: true }).extend({
      user: sampleChangeSchema.shape.by,
      time: z.iso.datetime().transform(Date.parse).pipe(sampleChangeSchema.shape.at),
      reason: sampleChangeSchema.shape.reason.nullable(),
    }),
  )
  .max(REVISIONS_PER_RUN_MAX);

/**
 * Reads an archive's `sample_changes`.
 * @throws `histories/bad-archive`, because the run would otherwise pass for one with all its samples
 */
export function parseSampleChanges(archived: unknown): SampleChange[] {
  const { data } = archivedChanges.safeParse(archived ?? []);
  if (data === undefined) throw createInvalidModelStoreError("the changes of a run's samples cannot be read");
  return data.map(({ action, samples, user, time, reason }) => ({
    action,
    samples,
    by: user,
    at: time,
    ...(reason && { reason }),
  }));
}
