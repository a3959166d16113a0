/**
 * Finds the jobs that may have had given inputs, without visiting the tool's other jobs. It follows the links that
 * same-inputs.ts follows to a dataset's original in the other direction.
 */
import {
  JOBS_BY_FIRST_INPUT,
  JOBS_BY_ORIGINAL,
  JOBS_BY_TOOL_ID,
  toJobInputKey,
} from '../../../protocol/account/job-groupings.js';
import { listRecordGroup, type RecordGrouping, refreshRecordGroups } from '../../../protocol/account/record-groups.js';
import type { AccountView } from '../../../protocol/account/records.js';
import type { EventLoopYielder } from '../../../protocol/runtime/event-loop-yielder.js';
import { listDirectContainers } from '../collections/lookup.js';
import type { JobGroups } from './job-queries.js';
import { listLeadingOriginals, type NormalizedJobInputs } from './same-inputs.js';

export const DATASETS_BY_ORIGINAL: RecordGrouping<'dataset'> = {
  kind: 'dataset',
  keyOf: ({ copiedFrom }) => copiedFrom,
  keyOfEntry: ({ traits, copiedFrom }) => (traits === undefined ? null : copiedFrom),
};

/** Returns groups that include every job of the tools whose inputs match one of `requests`. */
export async function findJobGroupsByInputs(
  view: AccountView,
  tools: readonly string[],
  requests: Iterable<NormalizedJobInputs>,
  slices: EventLoopYielder,
): Promise<JobGroups> {
  const items = new Set<string>();
  for (const inputs of requests) {
    const originals = listLeadingOriginals(inputs);
    if (originals === undefined) return { grouping: JOBS_BY_TOOL_ID, keys: tools };
    for (const id of originals) items.add(id);
    if (slices.isDue()) await slices.pause();
  }
  for (const grouping of [DATASETS_BY_ORIGINAL, JOBS_BY_ORIGINAL]) await refreshRecordGroups(view, grouping, slices);
  // Iterating a `Set` also visits the values that are added meanwhile.
  await slices.each(items, (id) => {
    for (const next of [...listCopies(view, id), ...listDirectContainers(view, id).map((one) => one.id)])
      items.add(next);
  });
  return {
    grouping: JOBS_BY_FIRST_INPUT,
    keys: tools.flatMap((tool) => Array.from(items, (id) => toJobInputKey(tool, id))),
  };
}

/** Lists a dataset's direct copies, and its counterparts in the jobs that took its job's result. */
function listCopies(view: AccountView, id: string): string[] {
  const { job, output } = view.get('dataset', id) ?? {};
  const copies = listRecordGroup(view, DATASETS_BY_ORIGINAL, id).map((copy) => copy.id);
  if (job === undefined || output === undefined) return copies;
  return [...copies, ...listRecordGroup(view, JOBS_BY_ORIGINAL, job).flatMap(({ outputs }) => outputs[output] ?? [])];
}
