/** Adds what a successful tool wrote to stderr to a dataset's info, for the web client. */
import type { FastifyRequest } from 'fastify';
import type { ComputedHistoryItemState } from '../../data/datasets/item-info.js';
import { isUploadJob } from '../../data/datasets/job-state.js';
import { isWebClient } from '../http/web-client.js';

/** The length of a dataset's info in Galaxy. */
const REPORT_CHARS_MAX = 255;

/**
 * Returns the item with the start of its tool's stderr below its info, as in Galaxy. Many programs write their summary
 * there, such as the number of discarded reads. Scripts get only stdout in the info.
 */
export function withToolReport<Item extends ComputedHistoryItemState>(request: FastifyRequest, item: Item): Item {
  if (item.kind !== 'dataset' || !isWebClient(request)) return item;
  const { job, record, info } = item;
  if (job?.outcome?.state !== 'ok' || isUploadJob(job)) return item;
  // A copy may be shared without its original, so it does not show the job's messages.
  if (record.info !== undefined || record.copiedFrom !== undefined) return item;
  const report = (job.outcome.stderr ?? '').trim().slice(0, REPORT_CHARS_MAX);
  return report === '' ? item : { ...item, info: [info.trimEnd(), report].filter(Boolean).join('\n') };
}
