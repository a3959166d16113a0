/** Galaxy's job cache at submission: a repetition of an earlier job gets its outcome at once, if that is still right. */

import type { JobOutcome } from '../../../protocol/account/entries.js';
import type { JsonObject } from '../../../protocol/account/entry.js';
import { getIntermediateMarker, isIntermediate } from '../../../protocol/account/intermediates.js';
import { REUSABLE_JOBS_BY_DIGESTS, toJobDigestKey } from '../../../protocol/account/job-groupings.js';
import {
  getToolOrDataRequirementKey,
  OVERSIZED_FOLDER_DIGEST_PREFIX,
  type RequiredDataTableRow,
} from '../../../protocol/account/needs.js';
import { type AccountView, getDatasetContent, type JobRecord } from '../../../protocol/account/records.js';
import { EventLoopYielder } from '../../../protocol/runtime/event-loop-yielder.js';
import { findJobGroupsByInputs } from '../../data/datasets/input-search.js';
import { findGroupedJobs, type JobGroups } from '../../data/datasets/job-queries.js';
import {
  areAllJobOutputsUndeleted,
  computeInputsDigest,
  hasIdenticalInputs,
  normalizeJobInputs,
} from '../../data/datasets/same-inputs.js';
import { JSON_VALUE_DATATYPE } from '../../data/datasets/value-content.js';
import { hasRestoredOutputs } from '../../data/provenance/recomputed.js';
import { isSuspectJob } from '../../data/provenance/suspect-tag.js';
import type { Tool } from '../../toolbox/tool.js';
import { computeNodeSpecificToolDigest } from '../../toolbox/tool-digest.js';
import type { JobService, JobSubmission } from '../job.js';
import { createRenamedViews } from './renamed-inputs.js';

/** Each renders a command. The jobs beyond are compared after the response. */
const COMPARISONS_PER_REQUEST_MAX = 200;
/** Number of skipped jobs on the same data whose parameters are compared with a skipped submission. */
const SKIPPED_CANDIDATES_MAX = 20;

/**
 * Computes the digests of a job's tool and inputs. A run records them when its command is rendered, so that the job
 * cache can compare later jobs with it.
 */
export function computeJobCacheDigests(view: AccountView, tool: Tool, params: JsonObject): JobOutcome['digests'] {
  return { tool: computeNodeSpecificToolDigest(tool), inputs: computeInputsDigest(view, params) };
}

/**
 * Gives each submission the outcome of an equal earlier job, if there is one. Jobs without digests (those of earlier
 * releases, and collection operations) are never reused.
 * The other submissions are marked, and are compared by their commands once their inputs are ready (../reuse/).
 */
export async function applyJobCache(
  view: AccountView,
  submissions: readonly JobSubmission[],
  tool: Tool,
  service?: Pick<JobService, 'isCurrent'>,
  disposal?: OutputDisposal,
): Promise<JobSubmission[]> {
  const digest = computeNodeSpecificToolDigest(tool);
  const slices = new EventLoopYielder('searching the job cache');
  const candidatesByInputs = new Map<string, JobRecord[]>();
  const listCandidates = async (inputs: string) => {
    const known = candidatesByInputs.get(inputs);
    if (known) return known;
    const groups = { grouping: REUSABLE_JOBS_BY_DIGESTS, keys: [toJobDigestKey(digest, inputs)] };
    const jobs = await findGroupedJobs(view, groups, (job) => !job.repeats && !isSuspectJob(view, job), slices);
    // A result that the user has had computed afresh goes before one from a published history.
    jobs.sort((a, b) => Number(Boolean(a.outcome?.reusedFrom)) - Number(Boolean(b.outcome?.reusedFrom)));
    candidatesByInputs.set(inputs, jobs);
    return jobs;
  };
  // The later comparison needs the inputs' files, which would have to be computed again for it.
  let comparisonsLeft = disposal ? Number.POSITIVE_INFINITY : COMPARISONS_PER_REQUEST_MAX;
  const isCurrent = async (job: JobRecord, shown: AccountView) => {
    if (service?.isCurrent === undefined) return shown === view;
    if (comparisonsLeft-- > 0 && (await service.isCurrent(shown, job, disposal !== undefined))) return true;
    // The tool's other jobs would most likely fail too, or take as long.
    comparisonsLeft = 0;
    return false;
  };
  const reusing = async (submission: JobSubmission, named = view, shown = view): Promise<JobSubmission> => {
    if (submission.known) return submission;
    const inputs = computeInputsDigest(named, submission.state);
    if (slices.isDue()) await slices.pause();
    for (const job of await listCandidates(inputs)) {
      if (slices.isDue()) await slices.pause();
      if (job.outcome && hasUsableOutputs(view, job, submission, disposal) && isSame(view, job, submission)) {
        // The job itself starts nothing. The original's times stay in the metrics.
        const known = { ...job.outcome, startedAt: null };
        return (await isCurrent(job, shown)) ? { ...submission, known, copiedFrom: job.id } : submission;
      }
    }
    return submission;
  };
  const renamed = disposal && createRenamedViews(view);
  const all: JobSubmission[] = [];
  for (const submission of await linkSkippedJobs(view, submissions)) {
    let own = await reusing(submission);
    if (renamed && comparisonsLeft > 0) own = await reusing(own, renamed.asFormerly, renamed.withOtherNames);
    all.push(own.known ? own : { ...own, useCached: true });
  }
  return all;
}

/** Describes a step of a run that does not keep all outputs, whose earlier results may therefore be gone. */
export interface OutputDisposal {
  /** Whether the workflow deletes the output, or output collection, of this name when it ends. */
  isDeletedByWorkflow(name: string): boolean;
  hasBlob(blob: string): boolean;
}

/**
 * Whether a submission can take an earlier job's outputs. One that becomes an intermediate needs no file, because it is
 * computed again if a job reads it. Any other needs a file that is safe, or that this node can replicate.
 */
function hasUsableOutputs(
  view: AccountView,
  job: JobRecord,
  submission: JobSubmission,
  disposal: OutputDisposal | undefined,
): boolean {
  const isDisposed = (name: string, collection?: string) => disposal?.isDeletedByWorkflow(collection ?? name) === true;
  const declared = new Map(submission.outputs.map(({ name, element }) => [name, element?.collection]));
  const hasDatasets = Object.entries(job.outputs).every(([name, id]) => {
    const dataset = view.get('dataset', id);
    if (dataset === undefined) return false;
    const content = getDatasetContent(view, dataset);
    const isMarked = 'intermediateOf' in getIntermediateMarker(submission, name, declared.get(name));
    const needsFile = !isMarked || content?.extension === JSON_VALUE_DATATYPE;
    if (dataset.purged) return !needsFile;
    if (dataset.deleted && !isDisposed(name, declared.get(name))) return false;
    return (
      !needsFile || !isIntermediate(dataset) || (content?.files ?? []).every(({ blob }) => disposal?.hasBlob(blob))
    );
  });
  const isThere = ([name, id]: [string, string]) => {
    const collection = view.get('collection', id);
    return collection !== undefined && (!collection.deleted || isDisposed(name));
  };
  return hasDatasets && !hasRestoredOutputs(view, job) && Object.entries(job.outputCollections ?? {}).every(isThere);
}

/** Returns the jobs of some groups whose results are not suspect and not deleted, newest first. */
function findIntactJobs(
  view: AccountView,
  groups: JobGroups,
  slices: EventLoopYielder,
  isWanted: (job: JobRecord) => boolean,
): Promise<JobRecord[]> {
  const isIntact = (job: JobRecord) => !isSuspectJob(view, job) && areAllJobOutputsUndeleted(view, job);
  return findGroupedJobs(view, groups, (job) => isWanted(job) && isIntact(job), slices);
}

/**
 * Marks each skipped submission as the repetition of an equal skipped job. Its outputs then count as copies, so that the
 * jobs which read them can be reused.
 */
async function linkSkippedJobs(
  view: AccountView,
  submissions: readonly JobSubmission[],
): Promise<readonly JobSubmission[]> {
  const isSkipped = ({ known }: JobSubmission) => known?.state === 'skipped';
  const skipped = submissions.filter(isSkipped);
  const tools = [...new Set(skipped.map(({ tool }) => tool))];
  if (tools.length === 0) return submissions;
  const slices = new EventLoopYielder('searching the job cache');
  const jobsByInputs = new Map<string, JobRecord[]>();
  const requests = skipped.values().map(({ state }) => normalizeJobInputs(view, state));
  const groups = await findJobGroupsByInputs(view, tools, requests, slices);
  const isFirstSkip = ({ outcome, copiedFrom }: JobRecord) => outcome?.state === 'skipped' && copiedFrom === undefined;
  await slices.each(await findIntactJobs(view, groups, slices, isFirstSkip), (job) => {
    const inputs = computeInputsDigest(view, job.params);
    if (jobsByInputs.get(inputs)?.push(job) === undefined) jobsByInputs.set(inputs, [job]);
  });
  const linked: JobSubmission[] = [];
  await slices.each(submissions, (one) => {
    const candidates = isSkipped(one) ? jobsByInputs.get(computeInputsDigest(view, one.state)) : undefined;
    const earlier = candidates
      ?.slice(0, SKIPPED_CANDIDATES_MAX)
      .find(
        (job) =>
          job.tool === one.tool && job.toolVersion === one.toolVersion && hasIdenticalInputs(view, job, one.state),
      );
    linked.push(earlier ? { ...one, copiedFrom: earlier.id } : one);
  });
  return linked;
}

/** Placeholder datatypes that are only resolved when the job runs. */
const UNDECIDED = ['auto', '_sniff_', 'data', 'expression.json'];

function isSame(
  view: AccountView,
  job: JobRecord,
  { tool, toolVersion, state, outputs, validates, references }: JobSubmission,
): boolean {
  if (!isSameData(job.references, references)) return false;
  if (validates && !job.validates) return false;
  // A workflow step may set another datatype, for which the earlier output has no metadata.
  const hasOutputs = outputs.every(({ name, extension }) => {
    const output = job.outcome?.outputs[name];
    return output?.state === 'ok' && (output.extension === extension || UNDECIDED.includes(extension));
  });
  return job.tool === tool && job.toolVersion === toolVersion && hasOutputs && hasIdenticalInputs(view, job, state);
}

/**
 * Whether two jobs use identical reference data. Folders too large to list never match, as changes would go unnoticed.
 */
function isSameData(earlier: readonly RequiredDataTableRow[] = [], now: readonly RequiredDataTableRow[] = []): boolean {
  const text = (all: readonly RequiredDataTableRow[]) =>
    all
      .map((one) => getToolOrDataRequirementKey({ kind: 'reference', ...one }))
      .sort()
      .join();
  return text(earlier) === text(now) && !now.some(({ digest }) => digest?.startsWith(OVERSIZED_FOLDER_DIGEST_PREFIX));
}
