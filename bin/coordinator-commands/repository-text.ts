/** Formats the state of the main repository for the coordinator's commands. */
import type { CoordinatorStorageRebuildStatus } from '../../coordinator/repository/rebuild.js';
import type { BlobScrubStatus } from '../../protocol/blobs/scrub.js';
import { formatBytes, pluralise } from '../../protocol/runtime/text/amounts.js';

interface Usage {
  blobs: number;
  bytes: number;
  freeBytes: number;
  problem?: string | null;
  ownerProblem?: string;
}

export function formatCoordinatorStorageUsage({ blobs, bytes, freeBytes, problem, ownerProblem }: Usage): string {
  const capacity = problem ? `not accepting new data: ${problem}` : `${formatBytes(freeBytes)} free`;
  return `Repository: ${pluralise(blobs, 'file')}, ${formatBytes(bytes)}; ${capacity}${ownerProblem ? `. ${ownerProblem}` : ''}`;
}

/** Returns lines about damage that the scrub found in the repository, or no lines if there is none. */
export function formatCoordinatorStorageDamage({ damaged, unreadable, healed }: BlobScrubStatus): string[] {
  const lines: string[] = [];
  if (damaged.objects > 0) {
    const amount = `${pluralise(damaged.objects, 'file')}, ${formatBytes(damaged.bytes)}`;
    lines.push(`Damaged or missing in the repository: ${amount}; will be repaired when a node has a copy`);
  }
  if (unreadable > 0) lines.push(`Unreadable in the repository: ${pluralise(unreadable, 'file')}; see the log`);
  if (healed > 0) lines.push(`Repaired since the coordinator started: ${pluralise(healed, 'file')}`);
  return lines;
}

export function formatCoordinatorStorageRebuild(rebuild: CoordinatorStorageRebuildStatus, now: number): string {
  const activity = rebuild.isTakeover
    ? 'catching up with the nodes after the takeover'
    : 'recovering lost data from the nodes';
  const { since, logs, files, bytes, filesLeft, filesNowhere } = rebuild;
  const minutes = Math.max(0, Math.round((now - since) / 60_000));
  const nowhere = filesNowhere === 0 ? '' : ` (${filesNowhere} not found on any reachable node)`;
  return (
    `The repository has been ${activity} for ${minutes} min. Home nodes resend their own data; also fetched: ` +
    `${pluralise(logs, 'log')}, ${pluralise(files, 'file')}, ${formatBytes(bytes)}; ${pluralise(filesLeft, 'file')} remaining${nowhere}`
  );
}
