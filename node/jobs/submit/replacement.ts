/**
 * Reruns a failed job in place. The new job takes over the same datasets and collections, with their ids and hids, so
 * collections stay intact and dependent jobs resume without any reference being rewritten.
 */

import { createDraftEntry } from '../../../protocol/account/entries.js';
import type { DraftLogEntry, JsonObject, JsonValue } from '../../../protocol/account/entry.js';
import { listRecordGroup, type RecordGrouping } from '../../../protocol/account/record-groups.js';
import type { AccountView, InvocationRecord, JobRecord } from '../../../protocol/account/records.js';
import { getHistoryItemNumber } from '../../../protocol/account/records.js';
import { isInCollection } from '../../data/collections/lookup.js';
import { findCurrentAttempt, hasFailed } from '../../data/provenance/attempts.js';
import { buildRestatedDatasetDraft } from '../../data/sharing/copy-control.js';
import { isObject } from '../../toolbox/parameters/data-reference.js';
import { stripToolIdVersion } from '../../toolbox/tool-address.js';
import { jobErrors } from '../errors.js';
import type { JobSubmission } from '../job.js';
import { type JobAndOutputIds, type JobSubmissionLogDrafts, planSubmission } from './submission.js';

/**
 * Plans a job that takes over a failed job's outputs. `replacedIn` is that job's invocation, if it names none.
 * @throws `jobs/not-replaceable`
 */
export function planFailedJobReplacement(
  before: AccountView,
  replaced: string,
  submission: JobSubmission,
  identity: JobAndOutputIds,
  hid: number,
  now: number,
  replacedIn?: string,
): JobSubmissionLogDrafts {
  const named = before.get('job', replaced);
  // A user who reruns an earlier attempt means its place, which a later attempt that failed too now has.
  const latest = named && findCurrentAttempt(before, named);
  const failed = latest && hasFailed(latest) ? latest : named;
  const reason = whyNot(before, failed, submission);
  if (failed === undefined || reason !== undefined) throw jobErrors('not-replaceable', { job: replaced, reason });
  // The new job takes the failed one's place in its workflow, so the step's actions apply to it too.
  const { outputChanges } = failed;
  const outputs = submission.outputs.map((output) => ({
    ...output,
    hidden: outputChanges?.[output.name]?.hidden ?? output.hidden,
    extension: outputChanges?.[output.element?.collection ?? output.name]?.extension ?? output.extension,
  }));
  const ids = listReusableOutputIds(before, failed);
  const hasOutputs = Object.keys({ ...failed.outputs, ...failed.outputCollections }).length > 0;
  // A job that takes over none of the outputs leaves the failure in the collections, and so replaces nothing.
  const takesPlace = hasOutputs ? ids.size > 0 : failed === latest;
  const run = takesPlace ? before.get('invocation', failed.invocation ?? replacedIn ?? '') : undefined;
  const runs = run ? listRepairedRuns(before, run) : [];
  const planned = planSubmission(
    {
      ...submission,
      ...(takesPlace && { replaces: failed.id }),
      ...(run && runs.length > 0 && { invocation: run.id }),
      state: withFormerIdentifiers(submission.state, failed.params) as JsonObject,
      outputs,
      outputChanges,
      intermediates: failed.intermediates,
    },
    { job: identity.job, output: (name) => ids.get(name) ?? identity.output(name) },
    hid,
    now,
  );
  let next = hid;
  const numbers = new Map<unknown, number>();
  const drafts = planned.drafts.map((draft): DraftLogEntry => {
    const { type, payload } = draft;
    if (type !== 'dataset.created' && type !== 'collection.created') return draft;
    const record = before.get(type === 'dataset.created' ? 'dataset' : 'collection', String(payload.id));
    if (record === undefined) {
      // Renumber new items consecutively, since reused outputs do not need their planned hids.
      const number = numbers.get(payload.hid) ?? next;
      if (!numbers.has(payload.hid)) next += 1;
      numbers.set(payload.hid, number);
      return { type, payload: { ...payload, hid: number } };
    }
    const { name, history, createdAt, deleted, tags = [] } = record;
    const kept: JsonObject = {
      name,
      history,
      createdAt,
      hid: getHistoryItemNumber(record),
      ...(deleted ? { deleted: false } : {}),
    };
    if (Array.isArray(payload.tags)) kept.tags = [...new Set([...tags, ...payload.tags])];
    return { type, payload: { ...payload, ...kept } };
  });
  // A collection operation of the run may have copied an output before the job failed. Later steps wait for the copy.
  for (const id of runs.length > 0 ? before.madeBy(failed.id) : []) {
    const copy = before.get('dataset', id);
    const isPending = copy?.made && copy.copiedFrom && copy.content === undefined && ids.has(copy.output ?? '');
    if (isPending && copy.history === failed.history)
      drafts.push(buildRestatedDatasetDraft(copy, { job: identity.job }));
  }
  for (const { id, repairs = 0 } of runs)
    drafts.push(createDraftEntry('invocation.repaired', { id, repairs: repairs + 1 }));
  return { ...planned, drafts, hids: next - hid };
}

const RUNS_BY_PARENT: RecordGrouping<'invocation'> = { kind: 'invocation', keyOf: ({ parent }) => parent?.invocation };

/**
 * Lists the outermost run and those of its subworkflows that are not scheduled, as any of them may stop for the job.
 * A cancelled run never continues.
 */
function listRepairedRuns(view: AccountView, run: InvocationRecord): InvocationRecord[] {
  if (run.ended?.state === 'cancelled') return [];
  const outer = run.parent && view.get('invocation', run.parent.invocation);
  if (outer) return listRepairedRuns(view, outer);
  const listInner = ({ id }: InvocationRecord): InvocationRecord[] =>
    listRecordGroup(view, RUNS_BY_PARENT, id).flatMap((inner) => [inner, ...listInner(inner)]);
  return [...listInner(run).filter(({ ended }) => !ended || ended.state === 'failed'), run];
}

/**
 * Gives unchanged inputs the element identifiers that they had in the failed job. A form names only the dataset, and
 * the tool would otherwise label this one sample differently from the others.
 */
function withFormerIdentifiers(value: JsonValue, former: JsonValue | undefined): JsonValue {
  if (Array.isArray(value) && Array.isArray(former))
    return value.map((one, index) => withFormerIdentifiers(one, former[index]));
  if (!isObject(value) || !isObject(former)) return value;
  const { id, element_identifier } = former;
  if (element_identifier !== undefined && id !== undefined && value.id === id) return { element_identifier, ...value };
  return Object.fromEntries(
    Object.entries(value).map(([name, one]) => [name, withFormerIdentifiers(one, former[name])]),
  );
}

/**
 * Whether a job's outputs carry their own content, as those of copied or imported jobs do. A rerun cannot replace it.
 */
function hasFixedOutputs(view: AccountView, job: JobRecord): boolean {
  return Object.values(job.outputs).some((id) => {
    const record = view.get('dataset', id);
    return record?.content !== undefined && record.made === undefined;
  });
}

function whyNot(view: AccountView, failed: JobRecord | undefined, { tool }: JobSubmission): string | undefined {
  if (failed === undefined) return 'there is no such job.';
  if (stripToolIdVersion(failed.tool) !== stripToolIdVersion(tool))
    return `it ran the tool ${failed.tool}, not ${tool}.`;
  if (failed.outcome === undefined && !failed.cancelled) return 'it has not finished.';
  if (hasFixedOutputs(view, failed)) return 'it was copied or imported, and did not run in this history.';
  return failed.outcome?.state === 'ok' ? 'it succeeded.' : undefined;
}

/** Returns the failed job's output ids, except for outputs that were purged or already taken over by another job. */
function listReusableOutputIds(before: AccountView, failed: JobRecord): Map<string, string> {
  const ids = new Map<string, string>();
  for (const [name, id] of Object.entries(failed.outputs)) {
    const record = before.get('dataset', id);
    if (record?.job === failed.id && !record.purged) ids.set(name, id);
  }
  for (const [name, id] of Object.entries(failed.outputCollections ?? {})) {
    if (before.get('collection', id)?.job === failed.id) ids.set(`collection/${name}`, id);
  }
  return ids;
}

/**
 * Returns Galaxy's remap flag for a job: `true` if other jobs wait for its outputs, `job_produced_collection_elements`
 * if its outputs are in a collection, and `false` if replacing it has no advantage over a new run.
 */
export function getJobRemapOption(view: AccountView, job: JobRecord): boolean | 'job_produced_collection_elements' {
  if (job.outcome?.state !== 'error') return false;
  if (hasFixedOutputs(view, job)) return false;
  const outputs = new Set(Object.values(job.outputs).filter((id) => view.get('dataset', id)?.job === job.id));
  for (const { inputs } of view.openJobs()) {
    if (Object.values(inputs).some((list) => list.some(({ id }) => outputs.has(id)))) return true;
  }
  if (Object.keys(job.outputCollections ?? {}).length > 0) return 'job_produced_collection_elements';
  const isMapped = [...outputs].some((id) => isInCollection(view, id, ({ implicit }) => implicit === true));
  return isMapped && 'job_produced_collection_elements';
}
