/**
 * Finds the tools and reference data that an account's next runnable work needs, so that the account can move to a node
 * that has them.
 */
import {
  getJobRunRequirements,
  getToolOrDataRequirementKey,
  type ToolOrDataRequirement,
} from '../../../protocol/account/needs.js';
import { type AccountView, getDatasetContent, type JobRecord } from '../../../protocol/account/records.js';
import { iterateCollectionDatasets } from '../../data/collections/traversal.js';

/**
 * Maximum number of unfinished jobs and invocations to inspect, oldest first. Later work mostly depends on earlier
 * work.
 */
const INSPECTED_MAX = 1000;

export interface ToolAndReferenceDataLookup {
  has(need: ToolOrDataRequirement): boolean;
  runsElsewhere(job: string): boolean;
  /**
   * Returns the requirements that are not in the log: the tools and data of an invocation's waiting step, and the
   * reference data of a job from before 0.3.0.
   */
  unrecorded(view: AccountView, id: string): ToolOrDataRequirement[];
}

/**
 * Returns the tools and reference data needed by one job or step whose inputs are ready, preferring one that can run on
 * this node. Otherwise `turn` rotates through the blocked work, so that work which no node can run does not hide work
 * which some node can.
 */
export function* findNextJobRequirements(
  view: AccountView,
  open: Iterable<string>,
  local: ToolAndReferenceDataLookup,
  turn: number,
): Generator<void, ToolOrDataRequirement[]> {
  const blocked = new Map<string, ToolOrDataRequirement[]>();
  const block = (needs: ToolOrDataRequirement[]) => blocked.set(needs.map(getToolOrDataRequirementKey).join(), needs);
  let inspected = 0;
  for (const id of open) {
    if (++inspected > INSPECTED_MAX) break;
    const job = view.get('job', id);
    const unrecorded = local.unrecorded(view, id);
    if (job === undefined && unrecorded.length > 0) block(unrecorded);
    if (job === undefined || local.runsElsewhere(id) || !(yield* hasInputs(view, job))) continue;
    const needs = [...getJobRunRequirements(job), ...unrecorded];
    if (needs.every(local.has)) return needs;
    block(needs);
  }
  return [...blocked.values()][turn % blocked.size] ?? [];
}

function* hasInputs(view: AccountView, job: JobRecord): Generator<void, boolean> {
  for (const { id } of Object.values(job.inputs).flat()) {
    const collection = view.get('collection', id);
    for (const dataset of collection ? iterateCollectionDatasets(view, collection) : [view.get('dataset', id)]) {
      yield;
      if (dataset === undefined || getDatasetContent(view, dataset)?.state !== 'ok') return false;
    }
  }
  return true;
}
