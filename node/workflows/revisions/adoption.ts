/**
 * Decides which planned jobs of a revised step the run already has. Jobs are matched by what they read, never by their
 * position or their sample's name, so an adopted result is the one that the planned job would give. No I/O.
 */
import { hash } from 'node:crypto';
import { getPrimaryFile } from '../../../protocol/account/entries.js';
import type { JsonValue } from '../../../protocol/account/entry.js';
import type { JobStretch } from '../../../protocol/account/invocation-revisions.js';
import {
  type AccountView,
  type DatasetRecord,
  getDatasetContent,
  getOriginalDatasetContent,
  type JobRecord,
} from '../../../protocol/account/records.js';
import { canonicalJson } from '../../../protocol/log/canonical.js';
import { COLLECTION_NESTING_MAX } from '../../data/collections/traversal.js';
import { resolveDatasetExtension } from '../../data/datasets/item-info.js';
import { JSON_VALUE_DATATYPE } from '../../data/datasets/value-content.js';
import { findCurrentAttempt, hasFailed } from '../../data/provenance/attempts.js';
import { mapDataReferences } from '../../data/provenance/job-references.js';
import { getSubmittedJob } from '../../data/provenance/recomputed.js';
import { COPIED_FROM_CHAIN_LENGTH_MAX } from '../../data/sharing/restrictions.js';
import { findCollectionOperation } from '../../jobs/collection-ops/operations.js';
import type { JobSubmission } from '../../jobs/job.js';
import { listJobInputDatasets } from '../../jobs/rules/job-inputs.js';
import type { EarlierJob } from './earlier-plans.js';
import type { GivenFiles } from './given-files.js';
import { isOutdatedOperation } from './outdated-steps.js';
import { getOwnTags, isSuperseded, listJobOutputs, SUPERSEDED_JOB_REASON } from './superseded.js';

type JobRequest = Pick<JobRecord, 'tool' | 'toolVersion' | 'params' | 'inputs'>;

/**
 * Returns the place of each planned job's id: that of an equal earlier job, or else its own under `base`. Yields after
 * each job.
 */
export function* planAdoption(
  view: AccountView,
  given: GivenFiles,
  earlier: Iterable<EarlierJob>,
  planned: readonly JobSubmission[],
  base: string,
): Generator<void, JobStretch[]> {
  const keys = new JobKeys(view, given);
  const candidates = new Map<string, EarlierJob[]>();
  for (const one of earlier) {
    const { job } = one;
    const outputs = Object.keys({ ...job.outputs, ...job.outputCollections });
    // A repaired job is matched by the inputs that the run gave it, so that the repair lasts.
    if (isAdoptable(view, findCurrentAttempt(view, job)))
      candidates
        .getOrInsert(keys.of(getSubmittedJob(job), outputs, job.skipped ?? job.outcome?.state === 'skipped'), [])
        .push(one);
    yield;
  }
  for (const equals of candidates.values()) equals.reverse();
  const stretches: JobStretch[] = [];
  for (const [position, one] of planned.entries()) {
    const outputs = [...one.outputs, ...(one.collections ?? [])].map(({ name }) => name);
    const key = keys.of({ ...one, params: one.state }, outputs, one.skipped ?? one.known?.state === 'skipped');
    const place = candidates.get(key)?.pop() ?? { base, number: position };
    const last = stretches.at(-1);
    if (last?.[0] === place.base && last[1] + last[2] === place.number) last[2] += 1;
    else stretches.push([place.base, place.number, 1]);
    yield;
  }
  return stretches;
}

/** A failed job of a sample that the revision does not touch stays in the run as it is. It would only fail again. */
function isAdoptable(view: AccountView, job: JobRecord): boolean {
  if (isOutdatedOperation(view, job)) return false;
  const superseded = listJobOutputs(view, job).filter(isSuperseded);
  if (job.outcome === undefined || hasFailed(job)) {
    // The planned job may read an intact copy of the input.
    if (listJobInputDatasets(view, job).some(({ dataset }) => dataset?.deleted && !dataset.intermediateOf))
      return false;
    if (job.cancelReason === SUPERSEDED_JOB_REASON || (hasFailed(job) && superseded.length > 0)) return false;
  }
  // The user has purged these because they were no results. A purged intermediate is computed again if it is needed.
  return !superseded.some((item) => 'purged' in item && item.purged && item.intermediateOf === undefined);
}

/** Computes keys that are equal for jobs which do the same. */
class JobKeys {
  private readonly items = new Map<string, string>();

  constructor(
    private readonly view: AccountView,
    private readonly given: GivenFiles,
  ) {}

  of({ tool, toolVersion, params, inputs }: JobRequest, outputs: string[], isSkipped: boolean): string {
    // The id of a collection's element depends on its position. `inputs` has what such an id stands for.
    const state = mapDataReferences(params, ({ id, ...rest }) => ({ ...rest, id: this.ofItem(String(id), 0) }));
    const read = Object.entries(inputs).map(([path, items]) => [path, items.map(({ id }) => this.ofItem(id, 0))]);
    return digest([tool, toolVersion, state, Object.fromEntries(read), outputs.toSorted(), isSkipped]);
  }

  private ofItem(id: string, depth: number): string {
    return this.items.getOrInsertComputed(id, () => {
      const dataset = this.view.get('dataset', id);
      if (dataset) return this.ofDataset(dataset);
      const collection = this.view.get('collection', id);
      if (collection === undefined) return '';
      const { collectionType, elements, sheet, discovered, job } = collection;
      const isOpen = discovered && this.view.get('job', job ?? '')?.outcome?.state !== 'ok' && elements.length === 0;
      if (isOpen || depth > COLLECTION_NESTING_MAX) return id;
      const parts = elements.map((element) => [element.identifier, this.ofItem(element.id, depth + 1) || element.id]);
      return digest([collectionType, parts, (sheet as JsonValue) ?? null]);
    });
  }

  /** Collection operations and `pick_value` steps copy all samples again in each revision, so a copy counts as its original. */
  private ofDataset(dataset: DatasetRecord): string {
    const { view } = this;
    const content = getDatasetContent(view, dataset);
    const original = this.findOriginal(dataset);
    const maker = view.get('job', original.job ?? '');
    // The single output of an operation and the null output of a skipped pick name no original.
    const isAnonymous = maker
      ? findCollectionOperation(maker.tool) !== undefined
      : dataset.extension === JSON_VALUE_DATATYPE;
    const file = getPrimaryFile(content)?.id ?? null;
    const describe = () => [
      content?.files.map(({ path, blob }) => [path, blob]) ?? [],
      // These are the element's metadata as the operation saw them, whatever was edited afterwards.
      getOriginalDatasetContent(original, (job) => view.get('job', job)?.outcome)?.metadata ?? null,
    ];
    return digest([
      isAnonymous && file !== null && !this.given.has(original.id) ? describe() : original.id,
      [file, content?.state ?? null, resolveDatasetExtension(dataset.extension, content)],
      [dataset.name, dataset.genomeBuild ?? '?', getOwnTags(dataset).toSorted()],
    ]);
  }

  /** A copy that the user has given to the run is a file of its own, because it may correct its original. */
  private findOriginal(dataset: DatasetRecord): DatasetRecord {
    let original = dataset;
    for (let length = 0; length < COPIED_FROM_CHAIN_LENGTH_MAX; length++) {
      const source = this.view.get('dataset', original.copiedFrom ?? '');
      if (source === undefined || this.given.has(original.id)) break;
      original = source;
    }
    return original;
  }
}

function digest(value: JsonValue): string {
  return hash('sha256', canonicalJson(value), 'base64url');
}
