/** The empty inner lists of uploaded collections. No uploaded file stands for them, so the job's parameters hold them. */
import { z } from 'zod';
import type { JsonObject } from '../../../protocol/account/entry.js';
import type { JobRecord } from '../../../protocol/account/records.js';
import { isUploadJob } from '../../data/datasets/job-state.js';
import type { MapOverEmptyListPosition } from '../../toolbox/tool.js';

/** Holds as many empty lists as a collection can have. */
export const UPLOAD_EMPTY_LISTS_BYTES_MAX = 4 * 2 ** 20;

const storedLists = z.record(z.string(), z.array(z.object({ identifiers: z.array(z.string()), before: z.number() })));

export function buildEmptyListParams(
  collections: readonly { name: string; emptyLists?: MapOverEmptyListPosition[] }[],
): JsonObject {
  const lists = collections.flatMap(({ name, emptyLists }) => (emptyLists ? [[name, emptyLists]] : []));
  return lists.length > 0 ? { empty_lists: Object.fromEntries(lists) } : {};
}

export function listEmptyUploadLists(
  job: Pick<JobRecord, 'tool' | 'params'>,
  output: string,
): MapOverEmptyListPosition[] {
  return (isUploadJob(job) && storedLists.safeParse(job.params.empty_lists).data?.[output]) || [];
}
