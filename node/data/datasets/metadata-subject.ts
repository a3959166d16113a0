/** Describes a dataset whose metadata can be refreshed, and checks the metadata file that it has stored. */
import { type DatasetContent, getPrimaryFile } from '../../../protocol/account/entries.js';
import type { JsonValue } from '../../../protocol/account/entry.js';
import {
  type AccountView,
  type DatasetRecord,
  getDatasetContent,
  getMergedMetadata,
} from '../../../protocol/account/records.js';
import type { BlobStore } from '../../../protocol/blobs/blob.js';
import { type DatatypeFinder, getBaseExtension } from '../../formats/datatypes/datatypes.js';
import { findMetadataFile, type MetadataFile } from '../../formats/datatypes/metadata/metadata-files.js';
import { findCollectionElementById } from '../collections/lookup.js';
import { iterateCollectionDatasets } from '../collections/traversal.js';
import type { LinkedDatasetFileReader } from '../file-sources/linked-files.js';
import { findMetadataField, getIndexProblem } from './stored-index.js';

export interface MetadataSubject {
  record: DatasetRecord;
  content: DatasetContent;
  extension: string;
  /** The built-in datatype whose metadata the dataset has. */
  base: string;
  /** The metadata file that the datatype has. */
  wanted: MetadataFile | undefined;
  /** Identifies the dataset together with its file and datatype. */
  key: string;
}

export interface SubjectFileLocator {
  blobs: Pick<BlobStore, 'path'>;
  links?: Pick<LinkedDatasetFileReader, 'path'> | undefined;
}

/** Returns the name of a dataset's index if it is not right for the dataset, which remains so if rebuilding fails. */
export async function findUnfitIndex(
  view: AccountView,
  record: DatasetRecord | undefined,
  files: SubjectFileLocator,
  datatypes: DatatypeFinder,
): Promise<string | undefined> {
  const subject = subjectOf({ datatypes }, view, record);
  return subject && (await checkStoredFile(subject, files)) === false ? subject.wanted?.name : undefined;
}

/** Returns the name of the index that a dataset's datatype has, if the dataset has none. */
export function findAbsentIndex(
  view: AccountView,
  record: DatasetRecord | undefined,
  datatypes: DatatypeFinder,
): string | undefined {
  const subject = subjectOf({ datatypes }, view, record);
  return subject?.wanted?.use === 'index' && findStoredFile(subject) === undefined ? subject.wanted.name : undefined;
}

/** Returns the sentences that say why a dataset has no index, and what to do. */
export function explainMissingIndex(
  view: AccountView,
  record: DatasetRecord | undefined,
  datatypes: DatatypeFinder,
): string {
  const subject = subjectOf({ datatypes }, view, record);
  return (
    (subject && getIndexProblem(subject)) ??
    'None could be built. Check that the file is complete, sorted by position and of the right datatype.'
  );
}

/** Returns whether the stored metadata file fits, or undefined if there is none that can be checked. */
export async function checkStoredFile(
  subject: MetadataSubject,
  files: SubjectFileLocator,
): Promise<boolean | undefined> {
  const stored = findStoredFile(subject);
  const file = getPrimaryFile(subject.content);
  if (stored === undefined || file === undefined || subject.wanted?.fits === undefined) return undefined;
  const source = file.linked
    ? await files.links?.path(file.linked, subject.record.name).catch(() => undefined)
    : files.blobs.path(file.id);
  return subject.wanted.fits(files.blobs.path(stored.blob), source).catch(() => undefined);
}

/** Returns undefined for a dataset that has no file to read. */
export function subjectOf(
  { datatypes }: { datatypes: DatatypeFinder },
  view: AccountView,
  record: DatasetRecord | undefined,
): MetadataSubject | undefined {
  const content = record && !record.purged ? getDatasetContent(view, record) : undefined;
  if (record === undefined || content?.state !== 'ok') return undefined;
  if (content.size === 0 && !content.files.some(({ role }) => role === 'extra')) return undefined;
  const extension = ['', 'auto', '_sniff_'].includes(record.extension) ? content.extension : record.extension;
  const file = getPrimaryFile(content);
  if (file === undefined) return undefined;
  const base = getBaseExtension(datatypes, extension);
  const wanted = findMetadataFile(base, () => getMergedMetadata(content, record));
  const key = `${view.account} ${record.id} ${file.id} ${extension}`;
  return { record, content, extension, base, wanted, key };
}

export function findStoredFile({ content, wanted }: MetadataSubject) {
  return wanted && findMetadataField(content, wanted.name);
}

/** Whether the metadata file is missing, or may not be right for the dataset. */
export function mayLackFile(subject: MetadataSubject): boolean {
  return subject.wanted !== undefined && (subject.wanted.fits !== undefined || findStoredFile(subject) === undefined);
}

/** Yields the datasets to which `{src, id}` objects refer. A form's `options` are offered, not selected. */
export function* iterateSelectedDatasets(view: AccountView, value: JsonValue | undefined): Generator<DatasetRecord> {
  if (typeof value !== 'object' || value === null) return;
  if (Array.isArray(value) || typeof value.id !== 'string' || typeof value.src !== 'string') {
    for (const [key, inner] of Object.entries(value))
      if (key !== 'options' || !('model_class' in value)) yield* iterateSelectedDatasets(view, inner);
    return;
  }
  const { id, src } = value;
  const { dataset, collection } =
    src === 'dce'
      ? (findCollectionElementById(view, id)?.place ?? {})
      : { dataset: view.get('dataset', id), collection: view.get('collection', id) };
  if (dataset) yield dataset;
  else if (collection) yield* iterateCollectionDatasets(view, collection);
}
