/** Applies lost files to dataset summaries, so that counts and filters agree with the state that a dataset shows. */
import type { DatasetTraits, HistoryItemSummariesByKind } from '../../../protocol/account/item-summary.js';
import type { BlobSuffixAndSize } from '../../../protocol/log/blob-size-total.js';

/** The id suffixes of the lost files. */
export type LostSuffixes = ReadonlySet<string> | undefined;

export function hasLostFile(files: readonly BlobSuffixAndSize[] | undefined, lost: LostSuffixes): boolean {
  return files?.some(([suffix]) => lost?.has(suffix)) ?? false;
}

/** Returns a dataset's traits, with the state `error` if one of its files is lost. */
export function getShownTraits(summary: HistoryItemSummariesByKind['dataset'], lost: LostSuffixes): DatasetTraits {
  const { traits } = summary;
  // A summary parses its files on access, so they are not read while nothing is lost.
  if (!lost?.size || traits.content === undefined || !hasLostFile(summary.files, lost)) return traits;
  return { ...traits, content: { ...traits.content, state: 'error', deferred: false } };
}
