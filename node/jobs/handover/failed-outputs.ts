/** Shows the outputs of a failed job that its workflow step hid. Otherwise the history would show no error. */
import type { DraftLogEntry } from '../../../protocol/account/entry.js';
import type { JobRecord } from '../../../protocol/account/records.js';

export function buildFailedOutputUnhideEntries({
  outputs,
  outputCollections,
  outputChanges,
}: JobRecord): DraftLogEntry[] {
  const unhide = (type: string, ids: Record<string, string> = {}) =>
    Object.entries(ids).flatMap(([name, id]) =>
      outputChanges?.[name]?.hidden ? [{ type, payload: { id, visible: true } }] : [],
    );
  return [...unhide('dataset.updated', outputs), ...unhide('collection.updated', outputCollections)];
}
