/**
 * Builds the log entries that preserve the second result of a job that ran on two nodes, and that point later jobs at
 * the result which they read.
 *
 * The second run becomes a separate job with its own logs and outputs. All ids are derived from the original ids and
 * the result's digest, so two home nodes that resolve the same conflict write the same records.
 */
import {
  createDraftEntry,
  getPrimaryFile,
  type JobOutcome,
  type LogEntryPayload,
} from '../../../protocol/account/entries.js';
import type { DraftLogEntry } from '../../../protocol/account/entry.js';
import {
  type AccountView,
  type CollectionRecord,
  type DatasetRecord,
  getDatasetContent,
  type JobRecord,
} from '../../../protocol/account/records.js';
import { deriveEntityId } from '../../../protocol/wire/ids.js';
import {
  buildElementTree,
  buildElementTreeDrafts,
  buildSampleSheetRowLogEntries,
  type CollectionElementTree,
} from '../../data/collections/collection-drafts.js';
import { iterateCollectionDatasets } from '../../data/collections/traversal.js';
import { splitLongFileLists } from '../../data/datasets/content-files.js';
import { clipText } from '../../data/datasets/outcome-size.js';
import { remapJobItemIds } from '../../data/provenance/job-references.js';
import { deriveDatasetAccess } from '../../data/sharing/derivation.js';
import { COPIED_FROM_CHAIN_LENGTH_MAX } from '../../data/sharing/restrictions.js';
import { deriveDatasetUuid } from '../../formats/uuid.js';
import {
  type DiscoveredDataset,
  type DiscoveredOutputList,
  deriveDiscoveredDatasetId,
} from '../outputs/discovered-list.js';
import { contentComparisonKey } from '../rules/ranked-outcome.js';
import { addInheritedDatasetPermissions } from '../submit/new-access.js';

type Outcome = Omit<JobOutcome, 'id'>;
type Output = Pick<DiscoveredDataset, 'name' | 'extension' | 'visible' | 'content'> & { id: string; output?: string };

const NOTE = 'This job ran on two nodes while they could not reach each other. This is the result of the other run.';

const twinOf = (id: string, result: string | undefined) => deriveEntityId(id, `other run/${result}`);
const twinName = (name: string) => `${clipText(name, 1000)} (other run)`;

/** Builds the entries that save a second run as a separate job. Empty if its outputs are identical or were purged. */
export function buildDuplicateJobRunLogDrafts(
  view: AccountView,
  job: JobRecord,
  run: Outcome,
  found: DiscoveredOutputList | undefined,
): DraftLogEntry[] {
  const twin = (id: string) => twinOf(id, run.result);
  const outputs = outputsOf(view, job, run, found).filter(({ id }) => !view.get('dataset', id)?.purged);
  if (view.get('history', job.history)?.purged || !differs(view, job, outputs, found)) return [];
  const kept = new Set(outputs.map(({ id }) => id));
  const base = { history: job.history, createdAt: run.endedAt, job: twin(job.id) };
  let hid = view.nextHid(job.history);
  const datasets = outputs.map(({ id, name, ...output }) => {
    const original = view.get('dataset', id);
    const sources = original ? [{ view, record: original }] : [];
    return createDraftEntry('dataset.created', {
      ...base,
      ...output,
      id: twin(id),
      uuid: deriveDatasetUuid(twin(id)),
      hid: hid++,
      name: twinName(original?.name ?? name),
      info: NOTE,
      genomeBuild: original?.genomeBuild,
      tags: original?.tags,
      deleted: original?.deleted,
      control: original?.control,
      intermediateOf: original?.kept ? undefined : original?.intermediateOf,
      access: deriveDatasetAccess(
        { kind: 'second-run', user: view.account, defaults: undefined },
        sources,
        job.history,
      ),
    });
  });
  const collections = Object.entries(job.outputCollections ?? {}).flatMap(([output, id]) => {
    const original = view.get('collection', id);
    if (original === undefined) return [];
    const element = (dataset: string) => (kept.has(dataset) ? twin(dataset) : dataset);
    const members = found?.collections[output]?.map(({ identifiers, key }) => ({
      identifiers,
      kind: 'dataset' as const,
      id: element(deriveDiscoveredDatasetId(job.id, key)),
    }));
    const level = members ? buildElementTree(members) : levelOf(view, original, element);
    const visible = original.parent === undefined && original.visible !== false;
    return collectionDrafts(original, level, { ...base, id: twin(id), hid: hid++, visible });
  });
  const renamed = remapJobItemIds(
    asSubmitted(job),
    (_, id) => id,
    (kind, id) => (kind === 'collection' || kept.has(id) ? twin(id) : undefined),
  );
  const { tool, toolVersion, history, params, inputs, outputCollections, createdAt } = renamed;
  const submitted = {
    tool,
    toolVersion,
    history,
    params,
    inputs,
    outputs: renamed.outputs,
    outputCollections,
    references: job.references,
    createdAt,
  };
  // Write `job.outcome` before `job.submitted`, so that a node that has received only some of these entries never runs
  // the job.
  return addInheritedDatasetPermissions(view, [
    ...splitLongFileLists(datasets),
    ...collections,
    createDraftEntry('job.outcome', { ...run, id: base.job }),
    createDraftEntry('job.submitted', { ...submitted, id: base.job }),
  ]);
}

function outputsOf(view: AccountView, job: JobRecord, run: Outcome, found: DiscoveredOutputList | undefined): Output[] {
  const declared = Object.entries(job.outputs).flatMap(([output, id]) => {
    const [record, content] = [view.get('dataset', id), run.outputs[output]];
    if (record === undefined || content === undefined) return [];
    const files = [...content.files, ...(found?.files[output] ?? [])];
    const { name, visible = true } = record;
    return [{ id, output, name, visible, extension: content.extension, content: { ...content, files } }];
  });
  const discovered = (found?.datasets ?? []).map(({ key, name, extension, visible, content }) => ({
    id: deriveDiscoveredDatasetId(job.id, key),
    name,
    extension,
    visible,
    content,
  }));
  return [...declared, ...discovered];
}

function differs(
  view: AccountView,
  job: JobRecord,
  outputs: readonly Output[],
  found: DiscoveredOutputList | undefined,
): boolean {
  if (outputs.some(({ id, content }) => contentComparisonKey(content) !== contentComparisonKey(contentById(view, id))))
    return true;
  return Object.entries(found?.collections ?? {}).some(([output, elements]) => {
    const shown = view.get('collection', job.outputCollections?.[output] ?? '');
    const members = elements.map(({ identifiers, key }) => ({
      identifiers,
      kind: 'dataset' as const,
      id: deriveDiscoveredDatasetId(job.id, key),
    }));
    return idsIn(buildElementTree(members)).join() !== idsIn(shown ? levelOf(view, shown, (id) => id) : []).join();
  });
}

function idsIn(level: CollectionElementTree): string[] {
  return level.flatMap((one) => ('inner' in one ? idsIn(one.inner) : [one.id]));
}

/**
 * Builds the entries that point a finished job at the inputs that it actually read. Empty if they are already correct.
 */
export function buildJobInputCorrectionEntries(view: AccountView, shown: JobRecord): DraftLogEntry[] {
  const { outcome } = shown;
  if (outcome === undefined) return [];
  const job = asSubmitted(shown);
  const drafts: DraftLogEntry[] = [];
  const read = new Map<string, string>();
  let hid = view.nextHid(job.history);
  for (const { kind, id } of Object.values(job.inputs).flat()) {
    if (read.has(id)) continue;
    const collection = kind === 'collection' ? view.get('collection', id) : undefined;
    read.set(id, collection ? collectionRead(view, collection, outcome) : datasetRead(view, id, outcome));
    if (collection === undefined || read.get(id) !== id) continue;
    // The elements of a mapped-over collection come from many jobs, so create a hidden collection with exactly the
    // versions that the job read.
    const level = levelOf(view, collection, (dataset) => datasetRead(view, dataset, outcome));
    if (JSON.stringify(level) === JSON.stringify(levelOf(view, collection, (dataset) => dataset))) continue;
    const mix = twinOf(id, JSON.stringify(level));
    read.set(id, mix);
    const place = { id: mix, history: job.history, createdAt: outcome.endedAt, visible: false };
    if (!view.get('collection', mix)) drafts.push(...collectionDrafts(collection, level, { ...place, hid: hid++ }));
  }
  const replaced = [...read].filter(([id, other]) => id !== other);
  if (replaced.length === 0 && job === shown) return [];
  const { inputs, params } = remapJobItemIds(job, (_, id) => read.get(id) ?? id);
  if (JSON.stringify(inputs) === JSON.stringify(shown.inputs)) return drafts;
  const submittedInputs = Object.fromEntries(replaced.map(([id, other]) => [other, id]));
  return [...drafts, createDraftEntry('job.inputs', { id: job.id, inputs, params, submittedInputs })];
}

function asSubmitted(job: JobRecord): JobRecord {
  const { submittedInputs } = job;
  return submittedInputs ? remapJobItemIds(job, (_, id) => submittedInputs[id] ?? id) : job;
}

/** Returns the dataset whose content the run `reader` actually read for the input `id`. */
function datasetRead(view: AccountView, id: string, reader: Outcome): string {
  const blob = reader.inputBlobs?.[id];
  const content = contentById(view, id);
  if (
    blob !== undefined &&
    blob === getPrimaryFile(content)?.id &&
    !content?.files.some(({ role }) => role === 'extra')
  )
    return id;
  let source: DatasetRecord | undefined = view.get('dataset', id);
  for (let step = 0; source !== undefined && step < COPIED_FROM_CHAIN_LENGTH_MAX; step++) {
    const hasBlob = (one: string) => blob === undefined || getPrimaryFile(contentById(view, one))?.id === blob;
    const versions = versionsOf(view, 'dataset', source).filter((one) => hasBlob(one.id));
    const read = likeliest(versions, reader);
    if (read !== undefined && read !== source.id)
      return contentComparisonKey(contentById(view, read)) === contentComparisonKey(content) ? id : read;
    // Stop following `copiedFrom` at a dataset whose own content is the blob that the job read. Such a copy has a
    // second version only if both nodes in the conflict created it.
    if (source.content !== undefined && hasBlob(source.id)) break;
    source = view.get('dataset', source.copiedFrom ?? '');
  }
  return (blob !== undefined && blob !== getPrimaryFile(content)?.id && twinWithBlob(view, id, blob)) || id;
}

/**
 * Searches all conflicting jobs for a version of the dataset with this blob. Needed for copies made by collection
 * operations, which do not refer to their job and may have had different sources on two home nodes.
 */
function twinWithBlob(view: AccountView, id: string, blob: string): string | undefined {
  for (const job of view.jobsWithRivals?.() ?? []) {
    const twin = versionsOf(view, 'dataset', { id, job }).find(
      (one) => getPrimaryFile(contentById(view, one.id))?.id === blob,
    );
    if (twin) return twin.id;
  }
  return undefined;
}

/** Returns the version of a collection that the run `reader` read. Two runs may have discovered different elements. */
function collectionRead(view: AccountView, collection: CollectionRecord, reader: Outcome): string {
  const blobs = new Set(Object.values(reader.inputBlobs ?? {}));
  const versions = versionsOf(view, 'collection', collection);
  const matching = versions.filter(({ id }) =>
    [...iterateCollectionDatasets(view, view.get('collection', id) as CollectionRecord)].every((dataset) =>
      blobs.has(getPrimaryFile(getDatasetContent(view, dataset))?.id ?? ''),
    ),
  );
  return likeliest(matching.length > 0 ? matching : versions, reader) ?? collection.id;
}

interface Version {
  id: string;
  /** The epoch of the job run that created this version of the output. */
  epoch: number;
}

/**
 * Returns each run's version of an output of a job that ran more than once, highest-ranked first. Empty if the job has
 * one result.
 */
function versionsOf(
  view: AccountView,
  kind: 'dataset' | 'collection',
  item: { id: string; job?: string | undefined },
): Version[] {
  const { outcome, outcomeRivals } = view.get('job', item.job ?? '') ?? {};
  if (outcome === undefined || outcomeRivals === undefined) return [];
  const twins = outcomeRivals.map(({ result, epoch }) => ({ id: twinOf(item.id, result), epoch }));
  return [{ id: item.id, epoch: outcome.epoch }, ...twins.filter(({ id }) => view.get(kind, id) !== undefined)];
}

/**
 * Picks the version that a run most likely read, by epoch: a run cannot read a result from a later lease. Needed as
 * outcomes record no blobs for converted inputs, collection operations or jobs with hundreds of inputs.
 */
function likeliest(versions: readonly Version[], reader: Outcome): string | undefined {
  return (versions.find(({ epoch }) => epoch > 0 && epoch <= reader.epoch) ?? versions[0])?.id;
}

function contentById(view: AccountView, id: string) {
  const dataset = view.get('dataset', id);
  return dataset && getDatasetContent(view, dataset);
}

function levelOf(
  view: AccountView,
  { elements }: CollectionRecord,
  rename: (dataset: string) => string,
): CollectionElementTree {
  return elements.map(({ identifier, kind, id }) => {
    const inner = kind === 'collection' ? view.get('collection', id) : undefined;
    return inner ? { identifier, inner: levelOf(view, inner, rename) } : { identifier, kind, id: rename(id) };
  });
}

function collectionDrafts(
  { name, collectionType, sheet }: CollectionRecord,
  level: CollectionElementTree,
  place: Pick<LogEntryPayload<'collection.created'>, 'id' | 'history' | 'hid' | 'createdAt' | 'visible' | 'job'>,
): DraftLogEntry[] {
  const { id, history, hid, createdAt } = place;
  const columns = sheet ? { sheet: { ...sheet, rows: {} } } : {};
  return [
    ...buildElementTreeDrafts(id, level, { history, hid, createdAt, collectionType }),
    ...buildSampleSheetRowLogEntries(id, sheet?.rows ?? {}),
    createDraftEntry('collection.created', {
      ...place,
      ...columns,
      name: twinName(name),
      collectionType,
      elements: [],
    }),
  ];
}
