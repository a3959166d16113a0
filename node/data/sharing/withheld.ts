/** Decides what a reader other than the owner sees of a dataset, collection, job or invocation. All functions are pure. */

import { isDeepStrictEqual } from 'node:util';
import type { DatasetContent } from '../../../protocol/account/entries.js';
import type { SampleChange } from '../../../protocol/account/invocation-revisions.js';
import {
  type AccountView,
  type CollectionRecord,
  type DatasetRecord,
  getDatasetContent,
  type InvocationInput,
  type InvocationRecord,
  type JobRecord,
} from '../../../protocol/account/records.js';
import { getJobOutcomeMessage } from '../datasets/item-info.js';
import { withholdSecretParameters } from '../provenance/job-references.js';
import type { ReadPermissionCheck } from '../provenance/lineage.js';
import { describeReusedResult } from '../provenance/reused-result.js';
import { withoutSourceSecrets, withoutUrlSecrets } from './url-secrets.js';

const ANY_DEFERRAL = { extension: 'data', toPosixLines: false, spaceToTab: false, autoDecompress: false };

/**
 * Returns the placeholder for a dataset that the reader may not read: its number, state and, if `isNamed`, its name. It
 * lists what it keeps, so that a new field is withheld by default. The ids that remain serve to trace shared copies.
 */
export function toWithheldDataset(view: AccountView, record: DatasetRecord, isNamed: boolean): DatasetRecord {
  const { id, history, hid, settledHid, createdAt, applied, writtenAt, deleted, purged, visible } = record;
  const { job, output, made, copiedFrom, access } = record;
  const stored = getDatasetContent(view, record);
  const content: DatasetContent | undefined = stored && {
    state: stored.state === 'empty' ? 'ok' : stored.state,
    ...(stored.deferred && { deferred: ANY_DEFERRAL }),
    ...{ extension: 'data', files: [], size: 0, peek: '', blurb: '', info: '', metadata: {} },
  };
  return {
    ...{ id, history, hid, settledHid, createdAt, applied, writtenAt, deleted, purged, visible },
    ...{ job, output, ...(made && { made }), copiedFrom, access, content },
    ...{ name: isNamed ? withoutUrlSecrets(record.name) : '', uuid: '', extension: 'data', info: '', metadata: {} },
    isWithheld: true,
  };
}

/**
 * Returns the empty dataset that copies and exports get for an element that was deleted before the sharing began, so
 * that they keep its collection. Undefined for any other dataset.
 */
export function toDiscardedElement(view: AccountView, record: DatasetRecord): DatasetRecord | undefined {
  const { id, history, hid, settledHid, createdAt, applied, writtenAt, deleted, purged, isWithheld } = record;
  if (!isWithheld || !(deleted || purged) || view.isListed?.('dataset', id) !== false) return undefined;
  return {
    ...{ id, history, hid, settledHid, createdAt, applied, writtenAt, deleted: true, purged, visible: false },
    ...{ name: 'Deleted dataset', uuid: '', extension: 'data', metadata: {} },
    content: { state: 'discarded', extension: 'data', files: [], size: 0, peek: '', blurb: '', info: '', metadata: {} },
  };
}

/** Returns a dataset that the reader may read, with its content in the record. `job` is the job that produced it. */
export function toSharedDataset(
  view: AccountView,
  record: DatasetRecord,
  { job, showsConsole }: { job: JobRecord | undefined; showsConsole: boolean },
): DatasetRecord {
  const stored = getDatasetContent(view, record);
  // `getDatasetContent` has already added the further files.
  const { moreFiles: _files, moreFilesRank: _rank, ...rest } = record;
  const shared: DatasetRecord = { ...rest, name: withoutUrlSecrets(record.name) };
  if (stored) shared.content = withoutSourceSecrets(showsConsole ? stored : { ...stored, info: '' });
  const origin = job?.outcome?.reusedFrom;
  const quotes = [stored?.info ?? '', getJobOutcomeMessage(job), origin ? describeReusedResult(origin) : ''];
  // An Info of its own, even an empty one, also replaces the reason why the job waits, which can name an input.
  if (!showsConsole) shared.info = replaceQuotes(record.info ?? '', quotes, () => '').trim();
  else if (record.info !== undefined) shared.info = replaceQuotes(record.info, quotes, withoutUrlSecrets);
  return shared;
}

/** Replaces console text in an Info that counts as the owner's. The edit form saves whatever the field showed. */
function replaceQuotes(info: string, quotes: readonly string[], replace: (quote: string) => string): string {
  if (info === '') return info;
  const texts = quotes.map((quote) => quote.trim()).filter((quote) => quote !== '');
  const lines = new Set(texts.flatMap((text) => text.split('\n')).map((line) => line.trim()));
  const edited = info.split('\n').map((line) => (lines.has(line.trim()) ? replace(line) : line));
  return texts.reduce((text, quote) => text.replaceAll(quote, replace), edited.join('\n'));
}

/**
 * Returns a shared invocation without its link, the request's step parameters, the inputs that the reader may not
 * read, and the details of its messages, which can quote any dataset. `outer` is the parent as the reader gets it.
 */
export function toSharedInvocation(
  record: InvocationRecord,
  mayRead: ReadPermissionCheck,
  outer?: InvocationRecord,
): InvocationRecord {
  const { id, createdAt, applied, writtenAt, workflow, version, history, steps, reviews, tidied } = record;
  const { parent, skipped, runs, forks, ended, replacements, uuid, jobIds, finalUpdateTime } = record;
  const inputs = Object.entries(record.inputs).flatMap(([step, input]): [string, InvocationInput][] => {
    if (input.kind !== 'value') return mayRead(input.kind, input.id) ? [[step, input]] : [];
    // Imports and release 0.3.0 do not record that a subworkflow's value was read from a dataset.
    const isPassedOn = () => Object.values(outer?.inputs ?? {}).some((one) => isDeepStrictEqual(one, input));
    const isOpen = input.from === undefined ? !parent || isPassedOn() : mayRead('dataset', input.from);
    return [[step, { kind: 'value', value: isOpen ? withholdSecretParameters(input.value) : '' }]];
  });
  const messages = ended?.messages?.map((message) =>
    'details' in message ? { ...message, details: 'only the owner can see the details' } : message,
  );
  return {
    ...{ id, createdAt, applied, writtenAt, workflow, version, history, steps, reviews, tidied },
    ...{ parent, skipped, runs, ...(forks && { forks }), ...(ended && { ended: { ...ended, messages } }) },
    ...{ ...(uuid && { uuid }), ...(jobIds && { jobIds }), ...(finalUpdateTime && { finalUpdateTime }) },
    ...toSharedRevisions(record, mayRead),
    inputs: Object.fromEntries(inputs),
    replacements: withholdSecretParameters(replacements),
  };
}

/** The names of samples and the reasons for their changes are shown only with the collections that have the samples. */
function toSharedRevisions(
  { revision, plans, causes, importedSampleChanges, inputs }: InvocationRecord,
  mayRead: ReadPermissionCheck,
): Partial<InvocationRecord> {
  const toShared = <T extends SampleChange>(change: T, collections: string[]): T => {
    const isOpen = collections.every((id) => mayRead('collection', id));
    const reason = isOpen && change.reason ? withoutUrlSecrets(change.reason) : undefined;
    return { ...change, samples: isOpen ? change.samples.map((name) => withoutUrlSecrets(name)) : [], reason };
  };
  const lists = Object.values(inputs).flatMap((input) => (input.kind === 'collection' ? input.id : []));
  // The present lists decide, because the owner may delete superseded ones, and the run would then seem to lack no sample.
  const present = causes?.[revision?.id ?? '']?.after ?? lists;
  const shared = Object.entries(causes ?? {}).map(([id, cause]) => [id, toShared(cause, Object.values(present))]);
  return {
    ...(revision && { revision: { ...revision, inputs: {} }, causes: Object.fromEntries(shared) }),
    ...(plans && { plans }),
    ...(importedSampleChanges && { importedSampleChanges: importedSampleChanges.map((one) => toShared(one, lists)) }),
  };
}

/** Removes URL secrets from a collection's name and from its element identifiers, which clients take from dataset names. */
export function toSharedCollection(record: CollectionRecord): CollectionRecord {
  const name = withoutUrlSecrets(record.name);
  const renamed = new Map<string, string>();
  const used = new Set(record.elements.map(({ identifier }) => identifier));
  for (const [index, { identifier }] of record.elements.entries()) {
    let bare = withoutUrlSecrets(identifier);
    if (bare === identifier) continue;
    // Identifiers must stay unique, and many URLs differ only in their queries.
    while (used.has(bare)) bare += ` (${index + 1})`;
    used.add(bare);
    renamed.set(identifier, bare);
  }
  if (renamed.size === 0) return name === record.name ? record : { ...record, name };
  const rename = (text: string) => renamed.get(text) ?? text;
  const elements = record.elements.map((element) => ({ ...element, identifier: rename(element.identifier) }));
  if (record.sheet === undefined) return { ...record, name, elements };
  const rows = Object.entries(record.sheet.rows).map(([identifier, cells]) => [
    rename(identifier),
    cells.map((cell) => (typeof cell === 'string' ? rename(cell) : cell)),
  ]);
  return { ...record, name, elements, sheet: { ...record.sheet, rows: Object.fromEntries(rows) } };
}
