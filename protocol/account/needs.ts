/** What a job or a workflow needs from the node that runs it: tools and reference data. */
import { z } from 'zod';

/** A line of a data table. Two institutions can use one key for different files, so `digest` identifies the content. */
export const referenceSchema = z.object({
  table: z.string().max(255),
  key: z.string().max(1024),
  /** Absent for work that an earlier release accepted: any line with the key then meets the need. */
  digest: z.string().max(64).optional(),
});
export type Reference = z.output<typeof referenceSchema>;

export const needSchema = z.discriminatedUnion('kind', [
  z.object({ kind: z.literal('tool'), id: z.string().max(255), version: z.string().max(255) }),
  referenceSchema.extend({ kind: z.literal('reference') }),
]);
export type Need = z.output<typeof needSchema>;

/** A text that is equal for equal needs on every node. */
export function needKey(need: Need): string {
  return JSON.stringify(
    need.kind === 'tool' ? [need.kind, need.id, need.version] : [need.kind, need.table, need.key, need.digest ?? ''],
  );
}

/** The need as part of a sentence for users. */
export function describeNeed(need: Need): string {
  return need.kind === 'tool'
    ? `version ${need.version} of the tool "${need.id}"`
    : `the reference data "${need.key}" (${need.table})`;
}
