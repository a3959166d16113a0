/** Finds the work that an account could do next, so that it can follow work whose tools are at different nodes. Pure. */
import { type Need, needKey, needsOfJob } from '../../../protocol/account/needs.js';
import { type AccountView, contentOf, type JobRecord } from '../../../protocol/account/records.js';
import { datasetsIn } from '../../data/collections/places.js';

/** The oldest open work comes first, and later work mostly waits for it. */
const LOOKED_AT_MAX = 1000;

export interface Here {
  has(need: Need): boolean;
  runsElsewhere(job: string): boolean;
  /** The needs that no record states: those of an invocation's waiting step, and the lines of a job from before 0.3.0. */
  unrecorded(view: AccountView, id: string): Need[];
}

/**
 * The needs of one job or step whose inputs are ready: of one that can run here, if there is any. Otherwise the kinds of
 * blocked work take turns, so that work which no node can run does not hide work which some node can.
 */
export function* nextNeeds(
  view: AccountView,
  open: Iterable<string>,
  here: Here,
  turn: number,
): Generator<void, Need[]> {
  const blocked = new Map<string, Need[]>();
  const block = (needs: Need[]) => blocked.set(needs.map(needKey).join(), needs);
  let looked = 0;
  for (const id of open) {
    if (++looked > LOOKED_AT_MAX) break;
    const job = view.get('job', id);
    const unrecorded = here.unrecorded(view, id);
    if (job === undefined && unrecorded.length > 0) block(unrecorded);
    if (job === undefined || here.runsElsewhere(id) || !(yield* hasInputs(view, job))) continue;
    const needs = [...needsOfJob(job), ...unrecorded];
    if (needs.every(here.has)) return needs;
    block(needs);
  }
  return [...blocked.values()][turn % blocked.size] ?? [];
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
