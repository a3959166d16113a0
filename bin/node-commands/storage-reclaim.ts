/** Prints the progress and the result of `galaxy-node storage reclaim`. */
import type { ReclaimResult } from '../../node/commands/reclaim.js';
import type { ReclaimProgress } from '../../node/network/deletion/reclaimer.js';
import { formatFileAmount, formatWaitingFiles, sumFileAmounts } from '../../protocol/deletion/waiting-files.js';
import { systemClock } from '../../protocol/runtime/clock.js';
import type { ControlCommandProgressCallback } from '../../protocol/runtime/control.js';
import { sanitiseForDisplay } from '../../protocol/runtime/errors.js';
import { formatBytes, pluralise } from '../../protocol/runtime/text/amounts.js';

const PROGRESS_INTERVAL_MS = 10_000;

export function createReclaimProgress(): ControlCommandProgressCallback {
  let shownAt = systemClock.monotonic();
  return (progress) => {
    if (systemClock.monotonic() - shownAt < PROGRESS_INTERVAL_MS) return;
    shownAt = systemClock.monotonic();
    const { checked, deleted } = progress as unknown as ReclaimProgress;
    process.stderr.write(`Checked ${pluralise(checked, 'file')}; deleted ${formatFileAmount(deleted)}.\n`);
  };
}

export function formatReclaimResult(result: ReclaimResult): string[] {
  const { dryRun, freed, waiting, stillUsed, problem, roomBytes, endedAt } = result;
  const lines = [
    dryRun
      ? `Would delete ${formatFileAmount(freed)} of purged data from this node. Nothing was deleted.`
      : `Deleted ${formatFileAmount(freed)} of purged data from this node.`,
  ];
  if (waiting.length > 0)
    lines.push(`Still waiting: ${formatFileAmount(sumFileAmounts(waiting))}`, ...formatWaitingFiles(waiting, endedAt));
  if (stillUsed.objects > 0) lines.push(`Purged, but still used by other datasets: ${formatFileAmount(stillUsed)}`);
  if (problem !== null)
    lines.push(`The coordinator could not be asked, so not all files were checked: ${sanitiseForDisplay(problem)}`);
  if (freed.objects + waiting.length === 0 && problem === null)
    lines.push('Nothing waits for deletion. Deleted datasets take space until they are purged.');
  return [...lines, `Space for new data: ${formatBytes(roomBytes)} (free space less storage.minFreeBytes).`];
}
