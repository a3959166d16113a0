/**
 * What changes in a workflow run after its request: revisions, which give it other inputs, and repairs of its jobs.
 * Each later plan and end is stored under its revision, so that a home node which still works on an earlier revision
 * cannot disturb the current one.
 */
import { z } from 'zod';
import { entityId, timestampSchema } from './kind.js';

export const SAMPLE_CHANGE_REASON_CHARS_MAX = 1000;

/** What a user did to the samples of a run. */
export const sampleChangeSchema = z.object({
  /** `take_back` returns left-out samples with the files that they had. With other files, the action is `replace`. */
  action: z.enum(['add', 'replace', 'leave_out', 'take_back']),
  samples: z.array(z.string().max(1024)).max(10_000),
  at: timestampSchema,
  /** The user name, at that time, of the person who acted. */
  by: z.string().max(255),
  reason: z.string().max(SAMPLE_CHANGE_REASON_CHARS_MAX).optional(),
});
export type SampleChange = z.output<typeof sampleChangeSchema>;

/**
 * Consecutive jobs of a step: the base of their derived ids, the first one's number under that base, and how many they
 * are. A revision mostly adopts long stretches of jobs, so a plan stays small however many samples there are.
 */
export const jobStretchSchema = z.tuple([entityId, z.number().int().nonnegative(), z.number().int().positive()]);
export type JobStretch = z.output<typeof jobStretchSchema>;

/** The key of what a revision has planned or decided for a step. */
export function toRevisedStepKey(revision: string, step: number | string): string {
  return `${revision}/${step}`;
}

/** A failure holds only until the next repair, whereas the end of scheduling holds for the whole revision. */
export function toLaterEndKey(revision: string | undefined, state: string, repairs = 0): string {
  return `${revision ?? ''}/${state === 'scheduled' ? state : repairs}`;
}
