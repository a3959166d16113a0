/** Builds the log entries that submit repeats and switch jobs to stand-ins. No I/O. */
import { createDraftEntry } from '../../../../protocol/account/entries.js';
import type { DraftLogEntry } from '../../../../protocol/account/entry.js';
import { buildKeptDrafts, findJobRun } from '../../../../protocol/account/intermediate-uses.js';
import {
  type AccountView,
  type CollectionRecord,
  type DatasetRecord,
  getDatasetContent,
  type JobRecord,
} from '../../../../protocol/account/records.js';
import { deriveEntityId } from '../../../../protocol/wire/ids.js';
import {
  buildElementTreeDrafts,
  buildNewCollectionDrafts,
  mapCollectionDatasets,
} from '../../../data/collections/collection-drafts.js';
import { iterateCollectionDatasets, listPositionedCollectionElements } from '../../../data/collections/traversal.js';
import { splitLongFileLists } from '../../../data/datasets/content-files.js';
import { buildDatasetCopyDraft } from '../../../data/datasets/copies.js';
import { remapJobItemIds } from '../../../data/provenance/job-references.js';
import { deriveRepeatId, getSubmittedJob, hasSameBytes, listRepeats } from '../../../data/provenance/recomputed.js';
import type { JobOutputDeclaration, JobSubmission } from '../../job.js';
import { listJobInputDatasets } from '../../rules/job-inputs.js';
import { addInheritedDatasetPermissions } from '../../submit/new-access.js';
import { planSubmission } from '../../submit/submission.js';

/** The attributes of an input that a tool can read, besides its content. */
const READ_FIELDS = ['name', 'extension', 'genomeBuild', 'tags', 'metadata'] as const;

/** Collects the entries of one append. Several readers may ask for the same repeat or stand-in. */
export class RecomputeDrafts {
  readonly drafts: DraftLogEntry[] = [];
  /** The ids of the new repeats. */
  readonly jobs: string[] = [];
  private readonly written = new Set<string>();
  private readonly hids = new Map<string, number>();

  /** `now` must not precede a reader's submission, even with clock skew, because a reader ignores older failures. */
  constructor(
    private readonly view: AccountView,
    private readonly now: number,
  ) {}

  /** Without `run`, the outputs only bring back a file of ordinary data, and are purged when the repeat ends. */
  addRepeat(original: JobRecord, run: string | undefined): void {
    const { view } = this;
    const job = deriveRepeatId(original.id, listRepeats(view, original.id).length);
    if (!this.isNew(job)) return;
    const submission = { ...toSubmission(view, original), intermediates: run ? { run, except: [] } : undefined };
    const identity = { job, output: (name: string) => deriveEntityId(job, name) };
    const planned = planSubmission(submission, identity, this.takeHids(original.history, 0), this.now);
    this.takeHids(original.history, planned.hids);
    for (const draft of addInheritedDatasetPermissions(view, planned.drafts)) this.drafts.push(draft);
    this.jobs.push(job);
  }

  addPurge(id: string): void {
    if (this.isNew(id)) this.drafts.push(createDraftEntry('dataset.purged', { id }));
  }

  /** Points a job at the content of other datasets. A collection is replaced by a hidden twin. */
  addSwitch(job: JobRecord, sources: ReadonlyMap<string, DatasetRecord>): void {
    const standIns = new Map<string, string>();
    const run = findJobRun(this.view, job);
    for (const [id, source] of sources) {
      const input = this.view.get('dataset', id);
      if (input === undefined) continue;
      const standIn = this.addStandIn(input, source);
      standIns.set(id, standIn);
      // The purge does not wait for a job outside the run, and the log's own rule sees no new copy or twin.
      if (input.intermediateOf !== run && this.isNew(`kept/${standIn}`))
        this.drafts.push(...buildKeptDrafts(this.view, standIn));
    }
    const switched = new Map<string, string>();
    for (const { kind, id } of Object.values(job.inputs).flat()) {
      const collection = kind === 'collection' ? this.view.get('collection', id) : undefined;
      switched.set(id, (collection ? this.addTwin(collection, standIns) : standIns.get(id)) ?? id);
    }
    const { inputs, params } = remapJobItemIds(job, (_, id) => switched.get(id) ?? id);
    const pairs = [...switched].map(([id, other]) => [other, job.recomputedInputs?.[id] ?? id] as const);
    const recomputedInputs = Object.fromEntries(pairs.filter(([other, submitted]) => other !== submitted));
    this.drafts.push(createDraftEntry('job.inputs', { id: job.id, inputs, params, recomputedInputs }));
  }

  /** Returns the id of a dataset with the attributes of `input` and the content of `source`. */
  private addStandIn(input: DatasetRecord, source: DatasetRecord): string {
    const { view } = this;
    const isAlike = READ_FIELDS.every((field) => JSON.stringify(input[field]) === JSON.stringify(source[field]));
    if (isAlike && !source.purged && !source.deleted && input.copiedFrom === undefined) return source.id;
    const id = this.deriveStandInId(input, source);
    if (view.get('dataset', id) || !this.isNew(id)) return id;
    const { name, extension, genomeBuild, tags, metadata, history } = input;
    // The input's content has the metadata for its own datatype, which a copy may have changed.
    const base = hasSameBytes(getDatasetContent(view, input), getDatasetContent(view, source)) ? input : source;
    const isComplete = getDatasetContent(view, base)?.files.length === getDatasetContent(view, source)?.files.length;
    const record = { ...(isComplete ? base : source), id: source.id, name, extension, genomeBuild, tags, metadata };
    const derivation = { kind: 'dataset-copy', user: view.account, defaults: input.access } as const;
    const to = { id, history, hid: this.takeHids(history, 1), at: this.now, sharesJob: true, derivation };
    const draft = buildDatasetCopyDraft(view, { ...record, deleted: false, visible: false }, to);
    if (draft === undefined) throw new Error(`the dataset ${source.id} has no content`);
    // The copy for an input that has become ordinary data is ordinary too.
    const fields = {
      recomputes: input.recomputes ?? input.id,
      ...(!input.kept && { intermediateOf: input.intermediateOf }),
    };
    this.drafts.push(...splitLongFileLists([{ ...draft, payload: { ...draft.payload, ...fields } }]));
    return id;
  }

  /** Skips the stand-ins that were purged after an earlier use. */
  private deriveStandInId(input: DatasetRecord, source: DatasetRecord): string {
    for (let number = 0; ; number++) {
      const id = deriveEntityId(input.id, 'stand-in', source.id, number);
      const known = this.view.get('dataset', id);
      if (!known?.purged && !known?.deleted) return id;
    }
  }

  private addTwin(collection: CollectionRecord, standIns: ReadonlyMap<string, string>): string | undefined {
    const { view } = this;
    const others = [...iterateCollectionDatasets(view, collection)].flatMap(({ id }) => standIns.get(id) ?? []);
    if (others.length === 0) return undefined;
    const id = deriveEntityId(collection.id, 'stand-in', others.join());
    if (view.get('collection', id) || !this.isNew(id)) return id;
    const tree = mapCollectionDatasets(view, collection, (dataset) => standIns.get(dataset) ?? dataset);
    if (tree === undefined) throw new Error(`the collection ${collection.id} lacks elements`);
    const { history, collectionType, name, tags, sheet } = collection;
    const base = { history, hid: this.takeHids(history, 1), createdAt: this.now, collectionType };
    // Elements of an implicit collection stay intermediates.
    const created = { ...base, id, name, tags, sheet, elements: [], visible: false, implicit: true };
    for (const draft of [...buildNewCollectionDrafts(created), ...buildElementTreeDrafts(id, tree, base)])
      this.drafts.push(draft);
    return id;
  }

  private isNew(id: string): boolean {
    return !this.written.has(id) && this.written.add(id).has(id);
  }

  /** Returns the first of `count` item numbers. */
  private takeHids(history: string, count: number): number {
    const first = this.hids.get(history) ?? this.view.nextHid(history);
    this.hids.set(history, first + count);
    return first;
  }
}

/** The repeat has the original's digests of the tool and the reference data, so it runs only with the same ones. */
function toSubmission(view: AccountView, original: JobRecord): JobSubmission {
  const elements = new Map<string, JobOutputDeclaration['element']>();
  const visit = (collection: string, record: CollectionRecord, outer: string[]) => {
    for (const { identifier, dataset, collection: inner } of listPositionedCollectionElements(view, record)) {
      const identifiers = [...outer, identifier];
      if (dataset) elements.set(dataset.id, { collection, identifiers });
      else if (inner) visit(collection, inner, identifiers);
    }
  };
  const collections = Object.entries(original.outputCollections ?? {}).flatMap(([name, id]) => {
    const record = view.get('collection', id);
    if (record === undefined) return [];
    const { name: label, collectionType, discovered = false, sheet } = record;
    if (!discovered) visit(name, record, []);
    return [{ name, label, collectionType, discovered, sheet, hidden: true }];
  });
  const outputs = Object.entries(original.outputs).map(([name, id]): JobOutputDeclaration => {
    const { name: label = name, extension = 'data', genomeBuild, tags, metadata = {} } = view.get('dataset', id) ?? {};
    const own = { ...(tags && { tags }), ...(Object.keys(metadata).length > 0 && { metadata }) };
    return { name, label, extension, genomeBuild, hidden: true, element: elements.get(id), recomputes: id, ...own };
  });
  // Without `hidden`, the outputs stay hidden if the repeat fails.
  const changes = Object.entries(original.outputChanges ?? {}).map(([name, { hidden: _, ...rest }]) => [name, rest]);
  const { id: repeats, tool, toolVersion, history, params: state, inputs, toolCode, references } = original;
  const { valuesFrom, validates } = original;
  return {
    ...{ tool, toolVersion, history, state, inputs, outputs, collections, toolCode, references, repeats },
    ...(changes.length > 0 && { outputChanges: Object.fromEntries(changes) }),
    ...(valuesFrom && { valuesFrom }),
    ...(validates && { validates }),
  };
}

/**
 * Undoes the switch of a job whose outcome comes from a run on the first files. The former home may have started that run
 * before the new one switched the inputs.
 */
export function buildSwitchCorrection(view: AccountView, job: JobRecord): DraftLogEntry[] {
  const read = job.outcome?.inputBlobs;
  if (read === undefined || Object.keys(job.recomputedInputs ?? {}).length === 0) return [];
  const { inputs, params } = getSubmittedJob(job);
  const current = new Set(listJobInputDatasets(view, job).map(({ id }) => id));
  const hasReadFirst = listJobInputDatasets(view, { inputs }).some(({ id }) => !current.has(id) && id in read);
  return hasReadFirst ? [createDraftEntry('job.inputs', { id: job.id, inputs, params, recomputedInputs: {} })] : [];
}
