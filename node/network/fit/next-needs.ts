/** Finds the work that an account could do next, so that it can follow work whose tools are at different nodes. Pure. */
import { type Need, needsOfJob } from '../../../protocol/account/needs.js';
import { type AccountView, contentOf, type JobRecord } from '../../../protocol/account/records.js';
import { datasetsIn } from '../../data/collections/places.js';

/** The oldest open work comes first, and later work mostly waits for it. */
const LOOKED_AT_MAX = 1000;

export interface Here {
  has(need: Need): boolean;
  /** The needs that no record states: those of an invocation's waiting step, and the lines of a job from before 0.3.0. */
  unrecorded(view: AccountView, id: string): Need[];
}

/** The needs of one job or step whose inputs are ready: of one that can run here, if there is any. */
export function* nextNeeds(view: AccountView, open: Iterable<string>, here: Here): Generator<void, Need[]> {
  let blocked: Need[] | undefined;
  let looked = 0;
  for (const id of open) {
    if (++looked > LOOKED_AT_MAX) break;
    const job = view.get('job', id);
    const unrecorded = here.unrecorded(view, id);
    if (job === undefined && unrecorded.length > 0) blocked ??= unrecorded;
    if (job === undefined || !(yield* hasInputs(view, job))) continue;
    const needs = [...needsOfJob(job), ...unrecorded];
    if (needs.every(here.has)) return needs;
    blocked ??= needs;
  }
  return blocked ?? [];
}

function* hasInputs(view: AccountView, job: JobRecord): Generator<void, boolean> {
  for (const { id } of Object.values(job.inputs).flat()) {
    const collection = view.get('collection', id);
    for (const dataset of collection ? datasetsIn(view, collection) : [view.get('dataset', id)]) {
      yield;
      if (dataset === undefined || contentOf(view, dataset)?.state !== 'ok') return false;
    }
  }
  return true;
}
