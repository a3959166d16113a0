/** Tells a history that a clean-up rule has deleted from one that its owner has deleted. No I/O. */
import type { HybridTimeWriterStamp } from '../../../protocol/account/entry.js';
import type { AccountView } from '../../../protocol/account/records.js';

/** Returns when a history expired. Undefined if it has not, or was restored, purged or deleted by its owner since. */
export function getExpiryStamp(view: AccountView, history: string): HybridTimeWriterStamp | undefined {
  const record = view.get('history', history);
  if (!record?.deleted || record.purged) return undefined;
  const removal = view.stampOf?.('cleanupItem', history, 'removedBy') ?? '';
  return removal > (view.stampOf?.('history', history, 'deleted') ?? '') ? removal : undefined;
}

export function hasExpired(view: AccountView, history: string): boolean {
  return getExpiryStamp(view, history) !== undefined;
}
