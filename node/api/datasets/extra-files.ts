/** Adds a dataset's extra files and BAM index to a zip download. */
import type { AccountView } from '../../../protocol/account/records.js';
import { getPathBesideDataset } from '../../data/datasets/archive-paths.js';
import { findMetadataField } from '../../data/datasets/stored-index.js';
import type { ZipEntryToWrite } from '../../formats/archives/zip-writer.js';
import type { ApiDeps } from '../http/context.js';

/** Lists the index of a BAM dataset, if it has one, as the file beside the dataset's `path`. */
export function listIndexZipEntries(
  { datasets }: Pick<ApiDeps, 'datasets'>,
  view: AccountView,
  id: string,
  path: string,
  signal: AbortSignal,
): ZipEntryToWrite[] {
  const index = findMetadataField(datasets.get(view, id).content, 'bam_index');
  if (index === undefined) return [];
  const open = async () => (await datasets.open(view, id, { file: index.path, signal, isInArchive: true })).stream();
  return [{ path: getPathBesideDataset(path, index.path), size: index.size, open }];
}

export function listExtraZipEntries(
  { datasets }: Pick<ApiDeps, 'datasets'>,
  view: AccountView,
  id: string,
  prefix: string,
  signal: AbortSignal,
): ZipEntryToWrite[] {
  const files = (datasets.get(view, id).content?.files ?? []).filter(({ role }) => role === 'extra');
  return files.map(({ path, size }) => ({
    path: prefix + path,
    size,
    open: async () => (await datasets.open(view, id, { file: path, signal, isInArchive: true })).stream(),
  }));
}
