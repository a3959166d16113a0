/**
 * Searches the user's own jobs once a job's inputs are ready. It finds what the comparison at submission cannot
 * (../submit/job-cache.ts): jobs whose inputs were unfinished or are named differently, and discovered outputs.
 */
import { OWN_RESULTS_BY_COMMAND, OWN_RESULTS_BY_DATA } from '../../../protocol/account/job-groupings.js';
import type { JobFingerprint } from '../../../protocol/account/kinds/job.js';
import { refreshRecordGroups } from '../../../protocol/account/record-groups.js';
import type { AccountView, JobRecord } from '../../../protocol/account/records.js';
import { EventLoopYielder } from '../../../protocol/runtime/event-loop-yielder.js';
import { areAllJobOutputsUndeleted } from '../../data/datasets/same-inputs.js';
import { hasRestoredOutputs } from '../../data/provenance/recomputed.js';
import { isSuspectJob } from '../../data/provenance/suspect-tag.js';
import { findRunDifference, type JobInAccount, type WantedResult } from './equal-runs.js';
import { listDiscoveredDatasets } from './originals.js';

const CANDIDATES_MAX = 50;

/** Returns an equal job, or else how the newest job with the same inputs differs, if there is one. */
export async function findOwnResult(wanted: WantedResult): Promise<JobRecord | string | undefined> {
  const { view, job, fingerprint } = wanted;
  const candidates = await listCandidates(view, OWN_RESULTS_BY_COMMAND, job.tool, fingerprint);
  const found = candidates.find((one) => findRunDifference({ view, job: one }, wanted) === undefined);
  if (found) return found;
  const similar = candidates[0] ?? (await listCandidates(view, OWN_RESULTS_BY_DATA, job.tool, fingerprint))[0];
  return similar && `The owner's job ${similar.id} ${findRunDifference({ view, job: similar }, wanted)}.`;
}

/** Compares only the tool and the digest of the inputs, which needs none of their files. */
export async function hasOwnJobWithData({ view, job }: JobInAccount, data: string): Promise<boolean> {
  return (await listCandidates(view, OWN_RESULTS_BY_DATA, job.tool, { data })).length > 0;
}

/** Whether a job's result is sound, and its owner still has all of it. */
export function isOwnResultIntact({ view, job }: JobInAccount): boolean {
  if (job.outcome?.state !== 'ok' || isSuspectJob(view, job) || !areAllJobOutputsUndeleted(view, job)) return false;
  if (hasRestoredOutputs(view, job)) return false;
  return listDiscoveredDatasets({ view, job }).every(({ deleted, purged }) => !deleted && !purged);
}

/** Lists the newest jobs of a group first. */
async function listCandidates(
  view: AccountView,
  { grouping, getKey }: typeof OWN_RESULTS_BY_DATA,
  tool: string,
  fingerprint: Partial<JobFingerprint>,
): Promise<JobRecord[]> {
  const slices = new EventLoopYielder('searching the job cache');
  const index = await refreshRecordGroups(view, grouping, slices);
  const candidates: JobRecord[] = [];
  await slices.each(index?.idsOf(getKey(tool, fingerprint)).slice(-CANDIDATES_MAX).reverse() ?? [], (id) => {
    const job = view.get('job', id);
    if (job !== undefined && job.repeats === undefined && isOwnResultIntact({ view, job })) candidates.push(job);
  });
  return candidates;
}
