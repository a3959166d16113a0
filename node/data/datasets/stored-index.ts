/** Finds a dataset's stored index, or the reason why it has none. No I/O. */

import {
  createDraftEntry,
  type DatasetContent,
  type DatasetContentFile,
  getPrimaryFile,
} from '../../../protocol/account/entries.js';
import type { DraftLogEntry } from '../../../protocol/account/entry.js';
import type { DatasetRecord } from '../../../protocol/account/records.js';
import { listMetadataFileNames } from '../../formats/datatypes/metadata-names.js';

interface TypedDataset {
  record: DatasetRecord;
  content: DatasetContent | undefined;
  extension: string;
}

/** Returns the stored file for one of Galaxy's metadata fields, such as `bam_index`. */
export function findMetadataField(content: DatasetContent | undefined, field: string): DatasetContentFile | undefined {
  const names = listMetadataFileNames(field);
  return content?.files.find(({ role, path }) => role === 'metadata' && names.includes(path));
}

/** Returns the sentences that say why indexing failed, unless the dataset now has another file or datatype. */
export function getIndexProblem({ record: { unindexed }, content, extension }: TypedDataset): string | undefined {
  const applies = unindexed?.extension === extension && unindexed.blob === getPrimaryFile(content)?.id;
  return applies ? unindexed.message : undefined;
}

/** Records why a dataset has no index, or without a `message` that it has one now. */
export function buildIndexProblemDrafts(dataset: TypedDataset, message: string | undefined): DraftLogEntry[] {
  const { record, content, extension } = dataset;
  const blob = getPrimaryFile(content)?.id;
  if (blob === undefined || getIndexProblem(dataset) === message) return [];
  const unindexed = message === undefined ? null : { extension, blob, message };
  return [createDraftEntry('dataset.updated', { id: record.id, unindexed })];
}
