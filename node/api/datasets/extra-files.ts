/** Adds a dataset's extra files to a zip download. */
import type { AccountView } from '../../../protocol/account/records.js';
import type { ZipEntryToWrite } from '../../formats/archives/zip-writer.js';
import type { ApiDeps } from '../http/context.js';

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
    open: async () => (await datasets.open(view, id, { file: path, signal })).stream(),
  }));
}
