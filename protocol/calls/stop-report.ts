/** What a node reports as not safe, and as existing only on its disk when it stops, and the words in which both programs show it. */
import { z } from 'zod';
import { formatBytes, pluralise } from '../runtime/text/amounts.js';

const count = z.number().int().nonnegative();

export const stopReportSchema = z.object({
  changes: count,
  objects: count,
  bytes: count,
  uploads: count,
  unusedUploads: count,
  outcomes: count,
});
export type StopReport = z.output<typeof stopReportSchema>;

/** The data of a node that is not safe, as each heartbeat reports it. */
export const nodeRiskReportSchema = z.object({
  /** What exists only on this node. */
  onlyCopy: stopReportSchema,
  /** The data of its accounts that other holders have too, but too few. */
  fewCopies: stopReportSchema,
  /** The part of `onlyCopy` that is local-only, or that the new home of a moved account counts. */
  countedElsewhere: stopReportSchema,
  /** The files of its accounts that no holder has. Absent if there are none. */
  lost: stopReportSchema.optional(),
});
export type NodeRiskReport = z.output<typeof nodeRiskReportSchema>;

/** Describes the data that exists only on this node. Returns an empty string if there is none. */
export function describeUnreplicatedWork(left: StopReport): string {
  const { uploads, unusedUploads, outcomes } = left;
  const parts: string[] = [];
  if (left.changes + left.objects + left.bytes > 0) parts.push(describeUnreplicatedData(left));
  if (uploads > 0) parts.push(`${pluralise(uploads, 'upload')} being processed`);
  if (unusedUploads > 0) parts.push(`${pluralise(unusedUploads, 'upload')} not finished or not used yet`);
  if (outcomes > 0) parts.push(`${pluralise(outcomes, 'job result')} not yet delivered to other nodes`);
  return parts.join(', ');
}

function describeUnreplicatedData({ changes, objects, bytes }: StopReport): string {
  const parts: string[] = [];
  if (changes > 0) parts.push(pluralise(changes, 'change'));
  if (objects > 0) parts.push(`${pluralise(objects, 'file')}, ${formatBytes(bytes)}`);
  else if (bytes > 0) parts.push(formatBytes(bytes));
  return parts.join(' and ');
}
