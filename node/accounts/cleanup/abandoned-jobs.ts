/**
 * Finds the paused jobs that their owner has given up by deleting their history. No I/O. The log does not record a
 * pause, so it is derived from the inputs, which gives the same result at every node and across restarts.
 */
import { type AccountView, getDatasetContent, type JobRecord } from '../../../protocol/account/records.js';
import {
  getPopulatedState,
  iterateCollectionDatasets,
  iterateNestedCollections,
} from '../../data/collections/traversal.js';

/** Returns the jobs that cannot start without the user, and whose outputs are all in deleted histories. */
export function* findAbandonedJobs(view: AccountView): Generator<void, Set<string>> {
  const isDeleted = (history: string | undefined) => view.get('history', history ?? '')?.deleted === true;
  // A job that has started goes on, whatever becomes of its inputs.
  const waiting = view.openJobs().filter(({ attempts }) => Object.keys(attempts ?? {}).length === 0);
  const abandoned = new Set<string>();
  if (!waiting.some(({ history }) => isDeleted(history))) return abandoned;

  const paused = new Set<string>();
  const dependants = new Map<string, string[]>();
  for (const job of waiting) {
    for (const { isUnusable, awaits } of iterateInputStates(view, job)) {
      if (isUnusable) paused.add(job.id);
      if (awaits && dependants.get(awaits)?.push(job.id) === undefined) dependants.set(awaits, [job.id]);
      yield;
    }
  }
  // The set grows while it is read, with the jobs that wait for its members.
  for (const id of paused) {
    for (const dependant of dependants.get(id) ?? []) paused.add(dependant);
    // A copy of an unfinished output depends on the same job.
    const outputs = view.madeBy(id).map((output) => view.get('dataset', output));
    const isWanted = outputs.some((output) => output && !output.purged && !isDeleted(output.history));
    if (isDeleted(view.get('job', id)?.history) && !isWanted) abandoned.add(id);
    yield;
  }
  return abandoned;
}

/** Yields, for each input of a job, whether it has failed or was deleted, and the job that is still to produce it. */
function* iterateInputStates(
  view: AccountView,
  job: JobRecord,
): Iterable<{ isUnusable: boolean; awaits: string | undefined }> {
  for (const { kind, id } of Object.values(job.inputs).flat()) {
    const input = view.get(kind, id);
    if (input === undefined) continue;
    if ('elements' in input) {
      const population = getPopulatedState(view, input).is;
      for (const part of population === 'ok' ? [] : iterateNestedCollections(view, input))
        yield { isUnusable: population === 'failed', awaits: part.job };
    }
    for (const dataset of 'elements' in input ? iterateCollectionDatasets(view, input) : [input]) {
      const state = getDatasetContent(view, dataset)?.state;
      const isUnusable = dataset.deleted === true || dataset.purged || state === 'error' || state === 'discarded';
      yield { isUnusable, awaits: state === undefined ? dataset.job : undefined };
    }
  }
}
