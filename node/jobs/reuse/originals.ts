/**
 * Decides whether a job in a published history can stand for another job. Publication is checked before anything is
 * compared, so that no reason reveals whether private data would have matched.
 */

import { isDeepStrictEqual } from 'node:util';
import { isAccountWithdrawn } from '../../../protocol/account/deletion.js';
import type { JobFingerprint } from '../../../protocol/account/kinds/job.js';
import { type RecordGrouping, refreshRecordGroups } from '../../../protocol/account/record-groups.js';
import type { AccountView, DatasetRecord, JobRecord } from '../../../protocol/account/records.js';
import { EventLoopYielder } from '../../../protocol/runtime/event-loop-yielder.js';
import { isUploadJob } from '../../data/datasets/job-state.js';
import { computeInputsDigest } from '../../data/datasets/same-inputs.js';
import { mayPrintUrlSecret } from '../../data/provenance/job-references.js';
import { isSuspectJob } from '../../data/provenance/suspect-tag.js';
import { isPublishedOrLinkAccessible } from '../../data/sharing/access.js';
import { getCopyControl } from '../../data/sharing/copy-control.js';
import { getRequiredRoles } from '../../data/sharing/restrictions.js';
import { listJobInputDatasets } from '../rules/job-inputs.js';
import { withReasonCode } from '../rules/reuse-reasons.js';
import { findRunDifference, findStandingObstacle, type JobInAccount, type WantedResult } from './equal-runs.js';

export type { JobInAccount, WantedResult };

const CANDIDATES_MAX = 50;

type ComparedJob = Pick<JobRecord, 'history' | 'tool'> & { fingerprint: Partial<JobFingerprint> | undefined };

function groupJobsBy(...parts: (keyof JobFingerprint)[]) {
  const getKey = ({ history, tool, fingerprint }: ComparedJob) =>
    [history, tool, ...parts.map((part) => fingerprint?.[part])].join(' ');
  const grouping: RecordGrouping<'job'> = {
    kind: 'job',
    keyOf: ({ history, tool, outcome }) =>
      outcome?.state === 'ok' ? getKey({ history, tool, fingerprint: outcome.digests?.fingerprint }) : undefined,
  };
  return { grouping, getKey };
}

export const JOBS_BY_FINGERPRINT = groupJobsBy('data', 'command');
export const JOBS_BY_COMMAND = groupJobsBy('command');
export const JOBS_BY_DATA = groupJobsBy('data');
export const JOBS_BY_TOOL = groupJobsBy();

/** Yields the newest jobs of a group that are wholly published. */
export async function* listCandidates(
  view: AccountView,
  { grouping, getKey }: typeof JOBS_BY_TOOL,
  like: ComparedJob,
): AsyncGenerator<JobInAccount> {
  const slices = new EventLoopYielder('searching published results');
  const index = await refreshRecordGroups(view, grouping, slices);
  for (const id of index?.idsOf(getKey(like)).slice(-CANDIDATES_MAX).reverse() ?? []) {
    if (slices.isDue()) await slices.pause();
    const job = view.get('job', id);
    if (job !== undefined && isWhollyPublished({ view, job })) yield { view, job };
  }
}

const FINGERPRINTED_JOBS: RecordGrouping<'job'> = {
  kind: 'job',
  keyOf: ({ history, outcome }) => (outcome?.state === 'ok' && outcome.digests?.fingerprint ? history : undefined),
};

/** Whether a job of the history lacks a dataset that reuse needs, as after a workflow has deleted its intermediates. */
export async function hasWithheldJob(view: AccountView, history: string): Promise<boolean> {
  const slices = new EventLoopYielder('checking published results');
  const index = await refreshRecordGroups(view, FINGERPRINTED_JOBS, slices);
  for (const id of index?.idsOf(history) ?? []) {
    if (slices.isDue()) await slices.pause();
    const job = view.get('job', id);
    if (job !== undefined && !isWhollyPublished({ view, job })) return true;
  }
  return false;
}

const TOOL_JOBS: RecordGrouping<'job'> = {
  kind: 'job',
  keyOf: (job) =>
    job.outcome?.state === 'ok' && !isUploadJob(job) && job.outcome.commandLine ? job.history : undefined,
};

/** Lists the successful jobs of a history that ran a command, oldest first. */
export async function listToolJobs(view: AccountView, history: string): Promise<JobRecord[]> {
  const slices = new EventLoopYielder('checking published results');
  const index = await refreshRecordGroups(view, TOOL_JOBS, slices);
  return index?.idsOf(history).flatMap((id) => view.get('job', id) ?? []) ?? [];
}

/** Whether everyone may read the history, without a link or a role. */
export function isHistoryPublished(view: AccountView, id: string): boolean {
  const history = view.get('history', id);
  return history?.published === true && isPublishedOrLinkAccessible(history) && !isAccountWithdrawn(view);
}

/** Whether all that the job read and made is in published histories, unrestricted and not deleted. */
export function isWhollyPublished({ view, job }: JobInAccount): boolean {
  const isOpenDataset = (id: string) => {
    const record = view.get('dataset', id);
    if (record === undefined || record.deleted || record.purged || !isHistoryPublished(view, record.history))
      return false;
    return getRequiredRoles(view, record).length === 0 && getCopyControl(view, record) === undefined;
  };
  const isOpenCollection = (id: string) => {
    const record = view.get('collection', id);
    return record !== undefined && !record.deleted && isHistoryPublished(view, record.history);
  };
  const given = Object.values(job.inputs).flat();
  const collections = given.flatMap(({ kind, id }) => (kind === 'collection' ? id : []));
  const datasets = new Set([
    ...listJobInputDatasets(view, job).map(({ id }) => id),
    // These include the downloads and conversions that the run read.
    ...Object.keys(job.outcome?.inputBlobs ?? {}),
    ...(job.valuesFrom ?? []),
    ...Object.values(job.outputs),
    ...listDiscoveredDatasets({ view, job }).map(({ id }) => id),
  ]);
  return (
    isHistoryPublished(view, job.history) &&
    // Readers are not shown such a parameter, and a match would confirm it.
    !mayPrintUrlSecret(job) &&
    [...collections, ...Object.values(job.outputCollections ?? {})].every(isOpenCollection) &&
    [...datasets].every(isOpenDataset)
  );
}

export function listDiscoveredDatasets({ view, job }: JobInAccount): DatasetRecord[] {
  const records = job.outcome?.found ? view.madeBy(job.id).flatMap((id) => view.get('dataset', id) ?? []) : [];
  return records.filter(({ output, copiedFrom }) => output === undefined && copiedFrom === undefined);
}

/** Returns why nobody can take a published job's result, as a clause about that job. */
export function findObjection({ view, job }: JobInAccount, isDeclared = false): string | undefined {
  const { outcome } = job;
  if (outcome?.state !== 'ok') return withReasonCode('not-run', 'did not succeed');
  if (outcome.metrics?.volunteer_check === 'unchecked')
    return withReasonCode('unchecked', 'is an unchecked result of a volunteer');
  if (job.copiedFrom !== undefined || outcome.reusedFrom)
    return withReasonCode('not-run', 'did not run, but reused a result itself');
  if (Object.keys(job.attempts).length === 0)
    return withReasonCode('not-run', 'was imported or copied, and did not run in this history');
  if (isSuspectJob(view, job)) return withReasonCode('suspect', 'has a result that may be wrong');
  if (job.outcomeRivals?.length || job.submittedInputs)
    return withReasonCode('conflict', 'or a job before it ran twice with different results');
  const obstacle = findStandingObstacle(outcome.digests, isDeclared);
  if (obstacle !== undefined) return `cannot be reused, because ${obstacle}`;
  if (outcome.digests?.fingerprint === undefined)
    return withReasonCode('unrecorded', 'ran without a record of its command and programs');
  // A match would also confirm the name that an input had before it was published.
  if (outcome.digests.inputs !== computeInputsDigest(view, job.params))
    return withReasonCode('edited-input', 'has an input that was renamed or edited after the run');
  return undefined;
}

/** Returns why a published job's result is not the wanted one, as a clause about the published job. */
export function findDifference(original: JobInAccount, wanted: WantedResult): string | undefined {
  const difference = findObjection(original, wanted.isDeclared) ?? findRunDifference(original, wanted);
  if (difference !== undefined || hasIntactOutputs(original, wanted)) return difference;
  return withReasonCode('edited-output', 'has an output that is incomplete or was edited after the run');
}

/** A workflow step may set an output's datatype and columns, so edits show as differences from the wanted outputs. */
function hasIntactOutputs({ view, job }: JobInAccount, wanted: JobInAccount): boolean {
  const isGood = (state: string | undefined) => state === 'ok' || state === 'empty';
  const declared = Object.entries(wanted.job.outputs).every(([name, id]) => {
    const [theirs, own] = [view.get('dataset', job.outputs[name] ?? ''), wanted.view.get('dataset', id)];
    if (theirs?.job !== job.id || !isGood(job.outcome?.outputs[name]?.state)) return false;
    return theirs.extension === own?.extension && isDeepStrictEqual({ ...theirs.metadata }, { ...own.metadata });
  });
  return (
    declared &&
    listDiscoveredDatasets({ view, job }).every(
      ({ content, extension, metadata }) =>
        isGood(content?.state) && extension === content?.extension && Object.keys(metadata).length === 0,
    )
  );
}
