/** Builds the note that names what a zip archive lacks, so that the archive does not look complete. */
import { Readable } from 'node:stream';
import { hasReadableContent } from '../../data/datasets/archive-paths.js';
import type { ComputedDatasetState, ComputedHistoryItemState } from '../../data/datasets/item-info.js';
import { labelHistoryItem, NOTE_PATH, UNFINISHED_STATES } from '../../data/exports/omissions.js';
import type { ZipEntryToWrite } from '../../formats/archives/zip-writer.js';

export interface OmittedZipFile {
  path: string;
  dataset: ComputedDatasetState;
}

/** `used` has the paths of the archive's files, in lower case. */
export function buildZipNote(
  omitted: readonly OmittedZipFile[],
  remarks: readonly string[],
  used: ReadonlySet<string>,
): ZipEntryToWrite {
  const byReason = new Map<string, string[]>();
  for (const { path, dataset } of omitted) {
    const reason = explainOmission(dataset);
    const paths = byReason.get(reason) ?? [];
    byReason.set(reason, paths);
    paths.push(path);
  }
  const sections = Array.from(byReason, ([reason, paths]) => [reason, '', ...paths, '']);
  if (remarks.length > 0) sections.push(['This archive lacks the content of these items.', '', ...remarks, '']);
  const text = Buffer.from(sections.flat().join('\n'));
  let path = NOTE_PATH;
  while (used.has(path.toLowerCase())) path = `_${path}`;
  return { path, size: text.length, open: async () => Readable.from([text]) };
}

export function listIncomplete(items: readonly ComputedHistoryItemState[]): string[] {
  return items
    .filter((item) => item.kind === 'collection' && item.population.is !== 'ok')
    .map((item) => `${labelHistoryItem(item)}: not all of its elements are known`);
}

/** Even the name of a dataset may be private, so those that the caller may not read are only counted. */
export function countWithheld(count: number): string[] {
  return count > 0 ? [`Items that you may not read: ${count}`] : [];
}

function explainOmission(dataset: ComputedDatasetState): string {
  const { purged, isClosed, state, staysAt } = dataset;
  if (hasReadableContent(dataset))
    return 'These are intermediates whose files no node provides, so this archive lacks them.';
  if (purged) return 'These datasets were purged, so this archive lacks them.';
  if (isClosed) return 'These are copies of restricted data that you may no longer read, so this archive lacks them.';
  if (state === 'deferred')
    return 'These datasets are deferred, so this archive lacks them. Fetch them in the history first.';
  if (staysAt !== undefined) return `These are linked files at ${staysAt}, so this archive lacks them.`;
  if (UNFINISHED_STATES.has(state))
    return 'These datasets are not finished, so this archive lacks them. Download it again when they are.';
  return `These datasets have the state "${state}", so this archive lacks them.`;
}
