/**
 * Reads what the log says about results that were computed again (jobs/dispatch/recompute/). A *repeat* is a job that runs
 * a finished job once more, into datasets of its own. A *stand-in* is what a job reads in place of an intermediate whose
 * file is gone. All functions are pure.
 */
import type { DatasetContent } from '../../../protocol/account/entries.js';
import {
  type AccountView,
  type DatasetRecord,
  getDatasetContent,
  type JobRecord,
} from '../../../protocol/account/records.js';
import { deriveEntityId } from '../../../protocol/wire/ids.js';
import { remapJobItemIds } from './job-references.js';

/** Repeats are numbered from 0. Two homes that need the same file thus submit the same job. */
export function deriveRepeatId(original: string, number: number): string {
  return deriveEntityId(original, 'repeat', number);
}

/** Returns a job's repeats, oldest first. */
export function listRepeats(view: AccountView, original: string): JobRecord[] {
  const repeats: JobRecord[] = [];
  for (;;) {
    const repeat = view.get('job', deriveRepeatId(original, repeats.length));
    if (repeat === undefined) return repeats;
    repeats.push(repeat);
  }
}

/** Returns the repeats whose outputs other jobs of a run may have read. They belong to every record of the run. */
export function listSuccessfulRepeats(view: AccountView, job: JobRecord): JobRecord[] {
  return listRepeats(view, job.id).filter(({ intermediates, outcome }) => intermediates && outcome?.state === 'ok');
}

/** Whether a dataset of the job no longer has the content that the job's outcome names. */
export function hasRestoredOutputs(view: AccountView, job: JobRecord): boolean {
  return view.madeBy(job.id).some((id) => view.get('dataset', id)?.restoredBy !== undefined);
}

/** Returns the job with the inputs that it had before they were switched to stand-ins. */
export function getSubmittedJob(job: JobRecord): JobRecord {
  const { recomputedInputs } = job;
  if (recomputedInputs === undefined) return job;
  const { inputs, params } = remapJobItemIds(job, (_, id) => recomputedInputs[id] ?? id);
  return { ...job, inputs, params };
}

const outputIds = new WeakMap<JobRecord, ReadonlyMap<string, string>>();

/** Returns the ids of a finished job's declared and discovered datasets, by the id of the original job's dataset. */
export function indexRunOutputs(view: AccountView, job: JobRecord): ReadonlyMap<string, string> {
  return outputIds.getOrInsertComputed(job, () => {
    const made = view.madeBy(job.id).flatMap((id) => view.get('dataset', id) ?? []);
    const own = made.filter(({ copiedFrom }) => copiedFrom === undefined);
    return new Map(own.map(({ id, recomputes }) => [recomputes ?? id, id]));
  });
}

export function getContentById(view: AccountView, id: string | undefined): DatasetContent | undefined {
  const dataset = id === undefined ? undefined : view.get('dataset', id);
  return dataset && getDatasetContent(view, dataset);
}

/** Indexes do not count, because not every node can build them. */
export function hasSameBytes(one: DatasetContent | undefined, other: DatasetContent | undefined): boolean {
  const describe = ({ files }: DatasetContent) =>
    files.flatMap(({ role, path, blob }) => (role === 'metadata' ? [] : `${blob} ${path}`)).sort();
  return one !== undefined && other !== undefined && describe(one).join('\n') === describe(other).join('\n');
}

/** Says of a repeat's output, or of a copy that stands in, whether it equals the dataset that it makes again. */
export function describeRecomputedDataset(view: AccountView, dataset: DatasetRecord): string | undefined {
  if (dataset.restoredBy !== undefined)
    return `No node provided the first file of this result. Job ${dataset.restoredBy} computed it again, with other bytes.`;
  const content = dataset.recomputes === undefined ? undefined : getDatasetContent(view, dataset);
  const first = content && getContentById(view, dataset.recomputes);
  if (!content?.files.length || !first?.files.length) return undefined;
  return hasSameBytes(content, first) && !view.get('dataset', dataset.recomputes ?? '')?.restoredBy
    ? 'This result was needed again, and has the same bytes as at first.'
    : 'This result was computed again, and its bytes differ from those of the first run.';
}

/** Returns undefined unless the job is a repeat that has succeeded. */
export function describeRepeat(view: AccountView, job: JobRecord): string | undefined {
  if (job.repeats === undefined || job.outcome?.state !== 'ok') return undefined;
  const outputs = [...indexRunOutputs(view, job)];
  const isRestored = (id: string) => view.get('dataset', id)?.restoredBy !== undefined;
  const count = outputs.filter(
    (ids) => isRestored(ids[0]) || !hasSameBytes(getContentById(view, ids[0]), getContentById(view, ids[1])),
  ).length;
  const result =
    count === 0
      ? 'Its outputs have the same bytes.'
      : `The bytes of ${count} of its ${outputs.length} outputs differ from those of the first run.`;
  return `This job repeated an earlier one, because a file of that job was needed and no longer stored. ${result}`;
}
