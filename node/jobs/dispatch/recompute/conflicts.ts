/**
 * Decides whether the outputs of a repeat may stand in although their bytes differ from an earlier run's. Programs write
 * times and paths into their outputs, which is harmless. Another random choice is not, if results of the first choice
 * remain. The earlier bytes are gone, so the two can be told apart only by signs.
 */
import { type DatasetContent, getPrimaryFile } from '../../../../protocol/account/entries.js';
import { isIntermediate } from '../../../../protocol/account/intermediates.js';
import { JOBS_BY_HISTORY } from '../../../../protocol/account/job-groupings.js';
import { listRecordGroup } from '../../../../protocol/account/record-groups.js';
import {
  type AccountView,
  type DatasetRecord,
  getDatasetContent,
  getHistoryItemNumber,
  type JobRecord,
} from '../../../../protocol/account/records.js';
import { getContentById, hasSameBytes, indexRunOutputs, listRepeats } from '../../../data/provenance/recomputed.js';
import { findCollectionOperation } from '../../collection-ops/operations.js';
import { listJobInputDatasets } from '../../rules/job-inputs.js';

export interface ConflictContext {
  hasBlob(blob: string): boolean;
  /** Whether the blob is one of ordinary data that is to be restored. */
  isMissing(blob: string): boolean;
  /** An attempt that was lost with its node has left nothing. */
  isRunning(job: string): boolean;
  /** Whether the finished job may have drawn random numbers without a seed. */
  mayUseChance(view: AccountView, job: JobRecord): boolean;
}

/** Sequence files have no place for a time or a path, except in the fixed-size header of their compression. */
const SEQUENCE_DATATYPE = /^fast[aq]/;
export const COUNT_METADATA = ['data_lines', 'sequences', 'columns'];
/** Paths and times change the size by less than the larger of these. */
const SIZE_TOLERANCE = { bytes: 4096, share: 0.01 };
const ADVICE = 'Run the workflow again for this sample, or mark that output so that it is kept.';

/** Each reader of a repeat's outputs asks, and must get the same answer. */
const verdicts = new WeakMap<JobRecord, string | undefined>();

/** Returns the conflict of a successful repeat with the earlier runs of its job, as sentences. */
export function findConflict(
  view: AccountView,
  original: JobRecord,
  repeat: JobRecord,
  context: ConflictContext,
): string | undefined {
  return verdicts.getOrInsertComputed(repeat, () => {
    const runs = [original, ...listRepeats(view, original.id)];
    const earlier = runs
      .slice(
        0,
        runs.findIndex(({ id }) => id === repeat.id),
      )
      .filter(hasSucceeded);
    // The later steps were planned for the elements of the first run.
    const [first, again] = [indexRunOutputs(view, original), indexRunOutputs(view, repeat)];
    if (first.size !== again.size || !first.keys().every((id) => again.has(id)))
      return `Its second run made other elements than the first. ${ADVICE}`;
    const conflicts = earlier.values().map((run) => compareRuns(view, run, repeat, context));
    return conflicts.find((conflict) => conflict !== undefined);
  });
}

const hasSucceeded = ({ outcome }: JobRecord) => outcome?.state === 'ok';

function compareRuns(view: AccountView, run: JobRecord, repeat: JobRecord, context: ConflictContext) {
  const again = indexRunOutputs(view, repeat);
  const changes = [...indexRunOutputs(view, run)].flatMap(([output, id]) => {
    const [before, after] = [getContentById(view, id), getContentById(view, again.get(output))];
    const dataset = view.get('dataset', id);
    return dataset && before && after && !hasSameBytes(before, after) ? [{ dataset, before, after }] : [];
  });
  if (changes.length === 0) return undefined;
  const cause = context.mayUseChance(view, run) ? 'the tool uses random numbers' : findOtherProgram(run, repeat);
  const suspects = changes.filter(({ before, after }) => cause !== undefined || differsInSubstance(before, after));
  const remaining = findRemainingResult(
    view,
    run.history,
    suspects.map(({ dataset }) => dataset),
    context,
  );
  if (remaining === undefined) return undefined;
  return (
    `Its second run gave another result${cause ? `, because ${cause}` : ''}, and dataset ` +
    `${getHistoryItemNumber(remaining)} (${remaining.name}) comes from the first. ${ADVICE}`
  );
}

function findOtherProgram(...runs: [JobRecord, JobRecord]): string | undefined {
  const differs = (read: (job: JobRecord) => string | undefined) => {
    const [one, other] = runs.map(read);
    return one !== undefined && other !== undefined && one !== other;
  };
  const isOther =
    differs(({ outcome }) => outcome?.toolVersion) || differs(({ outcome }) => outcome?.digests?.fingerprint?.programs);
  return isOther ? 'its programs have other versions now' : undefined;
}

/** Whether two different files differ in more than a time or a path could explain. */
export function differsInSubstance(before: DatasetContent, after: DatasetContent): boolean {
  if (before.extension !== after.extension) return true;
  if (SEQUENCE_DATATYPE.test(before.extension)) return !before.extension.endsWith('.gz') || before.size !== after.size;
  const isRecounted = (name: string) =>
    name in before.metadata && name in after.metadata && before.metadata[name] !== after.metadata[name];
  const tolerance = Math.max(SIZE_TOLERANCE.bytes, before.size * SIZE_TOLERANCE.share);
  return COUNT_METADATA.some(isRecounted) || Math.abs(before.size - after.size) > tolerance;
}

/**
 * Returns one of `datasets` or of their results that will meet the repeat's: ordinary data, or an intermediate that is
 * here or being made. Any other intermediate is computed again when it is needed, and then from the repeat.
 */
function findRemainingResult(
  view: AccountView,
  history: string,
  datasets: readonly DatasetRecord[],
  { hasBlob, isMissing, isRunning }: ConflictContext,
): DatasetRecord | undefined {
  if (datasets.length === 0) return undefined;
  const readers = indexReaders(view, history, isRunning);
  const reached = new Map(datasets.map((dataset) => [dataset.id, dataset]));
  const sources = new Set(reached.keys());
  for (const dataset of reached.values()) {
    const blob = getPrimaryFile(getDatasetContent(view, dataset))?.id;
    const isLive = !sources.has(dataset.id) && (blob === undefined || hasBlob(blob));
    // A later result whose file is missing may come back with its node, beside the repeat's.
    const isReplaced = sources.has(dataset.id) && isMissing(blob ?? '');
    if (!dataset.purged && !isReplaced && (isLive || !isIntermediate(dataset))) return dataset;
    for (const id of readers.flatMap((index) => index.get(blob ?? '') ?? []).flatMap((job) => view.madeBy(job))) {
      const result = view.get('dataset', id);
      if (result) reached.set(id, result);
    }
  }
  return undefined;
}

/** Job ids by the blobs that they have read, which also finds the readers of copies. */
type ReaderIndex = Map<string, string[]>;

const finishedReaders = new WeakMap<AccountView, Map<string, { seen: Set<string>; index: ReaderIndex }>>();

/** Indexes a history's successful and running jobs. Hundreds of repeats may ask, so a finished job is read only once. */
function indexReaders(view: AccountView, history: string, isRunning: ConflictContext['isRunning']): ReaderIndex[] {
  const { seen, index } = finishedReaders
    .getOrInsertComputed(view, () => new Map())
    .getOrInsertComputed(history, () => ({ seen: new Set(), index: new Map() }));
  const running: ReaderIndex = new Map();
  const ids =
    view.groupsBy?.(JOBS_BY_HISTORY).idsOf(history) ??
    listRecordGroup(view, JOBS_BY_HISTORY, history).map(({ id }) => id);
  for (const id of ids) {
    const job = seen.has(id) ? undefined : view.get('job', id);
    if (job === undefined) continue;
    if (job.outcome) seen.add(id);
    const hasRead = job.outcome ? hasSucceeded(job) : !job.cancelled && isRunning(id);
    if (!hasRead || findCollectionOperation(job.tool)) continue;
    for (const read of [...listJobInputDatasets(view, job).map((input) => input.id), ...(job.valuesFrom ?? [])]) {
      const blob = getPrimaryFile(getContentById(view, read))?.id;
      if (blob !== undefined) (job.outcome ? index : running).getOrInsert(blob, []).push(id);
    }
  }
  return [index, running];
}
