/** Formats the status lines about unreferenced blobs, for nodes and the repository. */
import type { BlobGarbageCollectionStatus } from './deletion.js';
import { formatFileAmount } from './waiting-files.js';

const NAMED_MAX = 10;

/** Formats the deletion status. Returns no lines if nothing is pending and there is no error. */
export function formatDeletionStatus({ waiting, heldUp, problem }: BlobGarbageCollectionStatus): string[] {
  const lines: string[] = [];
  if (waiting.objects > 0) {
    lines.push(
      `To be deleted: ${formatFileAmount(waiting)} (no longer referenced; each is deleted after its grace period)`,
    );
  }
  for (const { name, ...held } of heldUp.by.slice(0, NAMED_MAX)) {
    lines.push(`Deletion blocked by ${name}: ${formatFileAmount(held)}; that node has not reported its latest changes`);
  }
  if (heldUp.by.length > NAMED_MAX) lines.push(`… and by ${heldUp.by.length - NAMED_MAX} more`);
  if (problem !== null) lines.push(`Deletion of unreferenced files failed: ${problem}`);
  return lines;
}
