/** Counts the files that wait for deletion by their cause, and words the result for operators. */
import { BLOB_DELETION_BLOCKERS_LISTED_MAX } from '../calls/deletion.js';
import { formatBytes, formatUtcDateTime, pluralise } from '../runtime/text/amounts.js';
import type { BlobCountAndTotalBytes } from './deletion.js';
import { DELETION_WAIT_CAUSES, type DeletionWait, type DeletionWaitCause } from './reclaim-decision.js';

const MINUTE_MS = 60_000;

export interface WaitingFiles extends BlobCountAndTotalBytes {
  cause: DeletionWaitCause;
  /** The earliest end of the wait for the last of these files, in Unix milliseconds. Null if time is no part of it. */
  until: number | null;
  /** Some of the members whose reports are missing. */
  members: string[];
}

export class WaitingFileTally {
  private readonly groups = new Map<DeletionWaitCause, WaitingFiles>();

  add({ cause, until, members = [] }: DeletionWait, bytes: number): void {
    const group = this.groups.get(cause) ?? { cause, objects: 0, bytes: 0, until: null, members: [] };
    this.groups.set(cause, group);
    group.objects += 1;
    group.bytes += bytes;
    if (until !== undefined) group.until = Math.max(group.until ?? 0, until);
    if (members.length > 0)
      group.members = [...new Set([...group.members, ...members])].slice(0, BLOB_DELETION_BLOCKERS_LISTED_MAX);
  }

  list(): WaitingFiles[] {
    return DELETION_WAIT_CAUSES.flatMap((cause) => this.groups.get(cause) ?? []);
  }
}

export function sumFileAmounts(amounts: readonly BlobCountAndTotalBytes[]): BlobCountAndTotalBytes {
  const sum = { objects: 0, bytes: 0 };
  for (const { objects, bytes } of amounts) {
    sum.objects += objects;
    sum.bytes += bytes;
  }
  return sum;
}

export function formatFileAmount({ objects, bytes }: BlobCountAndTotalBytes): string {
  return `${pluralise(objects, 'file')}, ${formatBytes(bytes)}`;
}

/** Returns one indented line for each cause. */
export function formatWaitingFiles(groups: readonly WaitingFiles[], now: number): string[] {
  return groups.map((group) => `  ${formatFileAmount(group)}: ${explainWait(group, now)}`);
}

function explainWait({ cause, until, members }: WaitingFiles, now: number): string {
  // Rounded up, so that a command at the printed minute is not too early.
  const end = formatUtcDateTime(Math.ceil((until ?? now) / MINUTE_MS) * MINUTE_MS);
  const names = members.join(', ');
  switch (cause) {
    case 'grace-period':
      return `purged, and in the grace period until ${end}; \`galaxy-node storage reclaim\` deletes them now`;
    case 'reports':
      return (until ?? 0) > now
        ? `every member (${names}) must report its changes up to an hour after the purge, which is ${end}; run \`galaxy-node storage reclaim\` then`
        : `no report of the latest changes from ${names}; \`galaxy-node storage reclaim\` asks for it. Start or revoke an absent member`;
    case 'job':
      return 'a job that started before their last use may still read them; wait for it or cancel it (`galaxy-node job list`)';
    case 'large-change':
      return 'a large change, such as the copy of a history, is not completely saved and may refer to them';
    case 'import':
      return '`galaxy-node import` is running, and may be about to refer to the same content';
    case 'backup':
      return 'a backup is running';
    case 'paused':
      return 'nothing is deleted during a drain, or before a member has started its network';
    case 'folder':
      return 'their storage folder cannot be written (`galaxy-node storage list`)';
    case 'no-coordinator':
      return 'the coordinator did not respond, so other members may still refer to them';
    case 'received-since':
      return `received or confirmed since their purge, so they stay for the grace period, until ${end}`;
    case 'not-purged':
      return `unreferenced without a recorded purge, so they stay for the grace period, until ${end}`;
    case 'next-sweep':
      return 'their grace period has ended, and the next sweep deletes them';
  }
}
