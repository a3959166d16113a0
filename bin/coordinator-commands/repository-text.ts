/** What the coordinator's commands say of the main repository. */
import type { RebuildStatus } from '../../coordinator/repository/rebuild.js';
import type { ScrubStatus } from '../../protocol/blobs/scrub.js';
import { counted, inBytes } from '../../protocol/runtime/text/amounts.js';

interface Usage {
  blobs: number;
  bytes: number;
  freeBytes: number;
  problem?: string | null;
}

export function repositoryText({ blobs, bytes, freeBytes, problem }: Usage): string {
  const takes = problem ? `takes nothing new now: ${problem}` : `${inBytes(freeBytes)} free`;
  return `Repository: ${counted(blobs, 'file')}, ${inBytes(bytes)}; ${takes}`;
}

/** Nothing while the repository is whole. */
export function damageText({ damaged, unreadable, healed }: ScrubStatus): string[] {
  const lines: string[] = [];
  if (damaged.objects > 0) {
    const amount = `${counted(damaged.objects, 'file')}, ${inBytes(damaged.bytes)}`;
    lines.push(`Damaged or missing in the repository: ${amount}; fetched again when a node has it`);
  }
  if (unreadable > 0) lines.push(`Unreadable in the repository: ${counted(unreadable, 'file')}; see the log`);
  if (healed > 0) lines.push(`Damaged and fetched again since the start: ${counted(healed, 'file')}`);
  return lines;
}

export function rebuildText(rebuild: RebuildStatus, now: number): string {
  const activity = rebuild.isTakeover
    ? 'catches up with the nodes after the takeover'
    : 'lost data and gets them back from the nodes';
  const { since, logs, files, bytes, filesLeft, filesNowhere } = rebuild;
  const minutes = Math.max(0, Math.round((now - since) / 60_000));
  const nowhere = filesNowhere === 0 ? '' : ` (${filesNowhere} of them no node that is there has)`;
  return (
    `The repository ${activity}, since ${minutes} min. Homes bring their own; fetched besides: ` +
    `${counted(logs, 'log')}, ${counted(files, 'file')}, ${inBytes(bytes)}; ${counted(filesLeft, 'file')} to go${nowhere}`
  );
}
