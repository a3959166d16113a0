/**
 * Decides what `--since` selects. It goes by the writers' times, which are the same at every node, and does not count what
 * an import wrote as a user's change. Pure.
 */
import type { AccountView, HistoryRecord } from '../../../protocol/account/records.js';
import type { ComputedHistoryItemState } from '../../data/datasets/item-info.js';

/** Whether one of the records has changed. An imported record has its time in Galaxy until it changes here. */
export function hasChangedSince(
  since: number | undefined,
  records: readonly { writtenAt: number; finalUpdateTime?: number | undefined }[],
): boolean {
  return since === undefined || records.some((one) => (one.finalUpdateTime ?? one.writtenAt) >= since);
}

export function hasHistoryChangedSince(
  since: number | undefined,
  view: AccountView,
  history: HistoryRecord,
  items: readonly ComputedHistoryItemState[],
): boolean {
  if (since === undefined) return true;
  const latest = items.reduce(
    (time, { record, job }) => Math.max(time, record.writtenAt, job?.outcome?.endedAt ?? 0),
    history.writtenAt,
  );
  // A node that received the import and later changes in one batch cannot tell them apart by `importedUpdateTime`.
  const imported = latest > history.writtenAt ? undefined : view.importedUpdateTime?.(history.id);
  return (imported ?? latest) >= since;
}
