/**
 * Checks the files of changed samples, and builds the input collections of a revision. They contain the very datasets of
 * the former ones, so that a revision costs no copies and the run's jobs still name its inputs. No I/O.
 */
import type { DraftLogEntry } from '../../../protocol/account/entry.js';
import { type DatasetRecord, getDatasetContent } from '../../../protocol/account/records.js';
import { deriveEntityId } from '../../../protocol/wire/ids.js';
import {
  buildNewCollectionDrafts,
  type CollectionElementTree,
  generateElementTreeDrafts,
} from '../../data/collections/collection-drafts.js';
import { COLLECTION_ELEMENTS_MAX, type ResolvedCollectionElement } from '../../data/collections/new-collection.js';
import { validateSampleSheet } from '../../data/collections/sample-sheet.js';
import { splitLongFileLists } from '../../data/datasets/content-files.js';
import { buildDatasetCopyDraft } from '../../data/datasets/copies.js';
import { datasetErrors } from '../../data/datasets/errors.js';
import { resolveDatasetExtension } from '../../data/datasets/item-info.js';
import { assertCopyOpen } from '../../data/sharing/copy-control.js';
import { checkSheetColumns } from '../invocations/input-rules.js';
import type { ResolvedWorkflowInvocation } from '../invocations/progress.js';
import type { SampleInput } from '../samples/run-samples.js';
import { sampleErrors } from './errors.js';
import { GivenFiles } from './given-files.js';
import { type ListedSample, listFiles, type SampleLists } from './sample-lists.js';
import { getOwnTags } from './superseded.js';

/** Whether a datatype is one of some formats, or a subtype of one. */
export type DatatypeCheck = (formats: readonly string[], extension: string) => boolean;

const NAME_SUFFIX = / \(revision \d+\)$/;
const NAME_CHARS_MAX = 1000;
const COMPRESSION_SUFFIX = /\.(?:gz|bz2)$/;

export class RevisedInputBuilder {
  private hid: number;
  private readonly given: GivenFiles;

  constructor(
    private readonly run: ResolvedWorkflowInvocation,
    private readonly revision: { id: string; now: number; accepts: DatatypeCheck },
  ) {
    this.hid = run.view.nextHid(run.record.history);
    this.given = new GivenFiles(run.view, run.record);
  }

  /**
   * Yields the entries of the changed lists, and returns their ids by step index.
   * @throws `samples/bad-file`, `samples/bad-input`, `datasets/not-found`, `datasets/bad-collection`
   */
  *build(
    inputs: readonly SampleInput[],
    lists: SampleLists,
  ): Generator<DraftLogEntry | undefined, Map<number, string>> {
    const ids = new Map<number, string>();
    for (const input of inputs) {
      const samples = lists.get(input.step);
      if (samples === undefined) continue;
      ids.set(input.step, deriveEntityId(this.revision.id, `input/${input.step}`));
      yield* this.buildList(input, samples, ids.get(input.step) as string);
    }
    return ids;
  }

  private *buildList(input: SampleInput, samples: ListedSample[], id: string): Generator<DraftLogEntry | undefined> {
    const { record } = this.run;
    const { collection } = input;
    if (samples.length > COLLECTION_ELEMENTS_MAX) {
      const reason = `the input "${input.label}" would have more than ${COLLECTION_ELEMENTS_MAX} samples`;
      throw sampleErrors('bad-input', { reason });
    }
    const sheet = this.buildSheet(input, samples);
    const formats = yield* this.listFormats(input, samples);
    const tree: CollectionElementTree = [];
    for (const sample of samples) {
      const drafts: DraftLogEntry[] = [];
      const place = (file: string) => (sample.isGiven ? this.admit(file, sample, formats, drafts) : file);
      tree.push(toTreeElement(sample.element, place));
      yield* splitLongFileLists(drafts);
      yield;
    }
    const { collectionType } = collection;
    const base = { history: record.history, hid: this.hid++, createdAt: this.revision.now, collectionType };
    const stem = collection.name.replace(NAME_SUFFIX, '').slice(0, NAME_CHARS_MAX);
    const name = `${stem} (revision ${(record.revision?.number ?? 0) + 1})`;
    const tags = getOwnTags(collection);
    yield* buildNewCollectionDrafts({
      ...base,
      id,
      name,
      tags,
      elements: [],
      isRevised: true,
      ...(sheet && { sheet }),
    });
    yield* generateElementTreeDrafts(id, tree, base);
  }

  private buildSheet({ step, label, collection }: SampleInput, samples: readonly ListedSample[]) {
    const { collectionType } = collection;
    const elements = samples.map(({ element }) => element);
    const rows = Object.fromEntries(samples.flatMap(({ element, row }) => (row ? [[element.identifier, row]] : [])));
    const identifiers = elements.map(({ identifier }) => identifier);
    const sheet = validateSampleSheet(collectionType, { columns: collection.sheet?.columns, rows }, identifiers);
    const misfit = checkSheetColumns(this.run.definition.steps[step], { collectionType, sheet, elements });
    if (misfit) throw sampleErrors('bad-input', { reason: `the input "${label}" ${misfit.replace(/\.$/, '')}` });
    return sheet;
  }

  /** Returns the datatypes of the samples that stay, and those that the workflow declares for the input. */
  private *listFormats({ step }: SampleInput, samples: readonly ListedSample[]): Generator<undefined, string[]> {
    const declared = this.run.definition.steps[step]?.state.format;
    const formats = new Set(Array.isArray(declared) ? declared.map(String).filter(Boolean) : []);
    if (!samples.some(({ isGiven }) => isGiven)) return [];
    for (const { element, isGiven } of samples) {
      if (isGiven) continue;
      for (const file of listFiles(element)) {
        const dataset = this.run.view.get('dataset', file);
        const content = dataset && getDatasetContent(this.run.view, dataset);
        // An upload that has failed or is empty gets `data` or `txt`, which would admit almost any file.
        const isUntyped = content?.state === 'error' || (content?.size === 0 && !content.deferred);
        if (dataset && !isUntyped) formats.add(this.getDatatype(dataset));
      }
      yield;
    }
    return [...formats];
  }

  private getDatatype(dataset: DatasetRecord): string {
    return resolveDatasetExtension(dataset.extension, getDatasetContent(this.run.view, dataset));
  }

  /**
   * Returns the dataset for the collection. As at the start of a run, one from another history is copied. So is one that
   * was edited while the run had it, so that the jobs which have read it are not adopted.
   */
  private admit(file: string, sample: ListedSample, formats: readonly string[], drafts: DraftLogEntry[]): string {
    const { view, record } = this.run;
    const dataset = view.get('dataset', file);
    if (dataset === undefined) throw datasetErrors('not-found', { id: file });
    assertCopyOpen(view, dataset);
    const reject = (reason: string, remedy: string) =>
      sampleErrors('bad-file', { name: dataset.name, sample: sample.name, reason, remedy });
    const content = getDatasetContent(view, dataset);
    const datatype = this.getDatatype(dataset);
    const waiting = () => reject('it is not finished', 'Wait until it is, and try again.');
    if (dataset.deleted || dataset.purged) throw reject('it is deleted', 'Restore it, or choose another dataset.');
    if (content?.state === 'error' || content?.state === 'discarded')
      throw reject('it has failed', 'Choose another dataset.');
    if (content === undefined && datatype === 'auto') throw waiting();
    const isEdited = this.given.isEdited(file);
    // The start of a run checks no datatypes, so a sample may keep a file that it could not be given.
    const isKept = sample.formerFiles?.includes(file) && !isEdited;
    if (!isKept && !this.isAccepted(formats, datatype)) {
      const reason = `its datatype is ${datatype}, and this input has ${formats.slice(0, 5).join(' or ')}`;
      throw reject(reason, 'Choose another dataset, or correct its datatype.');
    }
    if (dataset.history === record.history && !isEdited) return file;
    const id = deriveEntityId(this.revision.id, `copy/${this.hid}/${file}`);
    const derivation = { kind: 'collection-copy', user: view.account, defaults: undefined } as const;
    const to = { id, history: record.history, hid: this.hid++, at: this.revision.now, sharesJob: true, derivation };
    const copy = buildDatasetCopyDraft(view, dataset, to);
    if (copy === undefined) throw waiting();
    drafts.push({ ...copy, payload: { ...copy.payload, visible: false } });
    return id;
  }

  /** Tools that read a format get its compressed form converted, so compression makes no difference. */
  private isAccepted(formats: readonly string[], datatype: string): boolean {
    const plain = (extension: string) => extension.replace(COMPRESSION_SUFFIX, '');
    if (formats.length === 0 || formats.includes(datatype) || formats.includes('auto')) return true;
    return this.revision.accepts(formats.map(plain), plain(datatype));
  }
}

function toTreeElement(
  element: ResolvedCollectionElement,
  place: (file: string) => string,
): CollectionElementTree[number] {
  const { identifier } = element;
  if ('dataset' in element) return { identifier, kind: 'dataset', id: place(element.dataset) };
  return { identifier, inner: element.elements.map((one) => toTreeElement(one, place)) };
}
