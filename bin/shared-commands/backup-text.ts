/** Formats the results of the backup commands as text and JSON. */
import type { Damage } from '../../protocol/ops/backup/copying.js';
import type { Pruned } from '../../protocol/ops/backup/prune.js';
import type { Restored } from '../../protocol/ops/backup/restore.js';
import type { Snapshot } from '../../protocol/ops/backup/snapshot.js';
import type { Made } from '../../protocol/ops/backup/take.js';
import type { Listed, Verified } from '../../protocol/ops/backup/verify.js';
import type { FolderKind } from '../../protocol/runtime/data-folder.js';
import { printable } from '../../protocol/runtime/errors.js';
import { counted, inBytes, inDate } from '../../protocol/runtime/text/amounts.js';
import { columns } from '../cli/columns.js';

/** Maximum number of damaged files listed as text. --json lists all of them. */
const SHOWN_MAX = 20;

/** Summarises a backup snapshot for output, without its lists of piece hashes. */
export function summaryOf({ id, takenAt, version, wasRunning, bucket, tables, blobs, files, copied }: Snapshot) {
  const store = { rows: tables.store.rows, bytes: tables.store.bytes };
  const bytes = store.bytes + blobs.bytes + files.bytes;
  return { id, takenAt, version, wasRunning, bucket, bytes, store, blobs, files, copied, lacking: tables.lacking.rows };
}

export function madeResult(result: Made) {
  return { ...result, snapshot: summaryOf(result.snapshot) };
}

export function madeText({ snapshot, lacking, isGood, pruned, notes }: Made): string[] {
  const { id, takenAt, bytes, blobs, copied, bucket } = summaryOf(snapshot);
  const held = bucket === 'skipped' ? "without the bucket's files" : `with ${counted(blobs.files, 'user file')}`;
  return [
    `Created snapshot ${id} at ${inDate(takenAt)}: ${inBytes(bytes)}, ${held}. Copied and verified ${inBytes(copied.bytes)} of new data.`,
    ...damageText('Not in the backup, because it is damaged in the data folder', lacking),
    ...(isGood
      ? []
      : ['This backup is incomplete, so no older snapshot was removed. Run the `status` command for details.']),
    ...(pruned === null ? [] : [prunedText(pruned)]),
    ...notes.map(printable),
  ];
}

export function listResult(listed: Listed) {
  return listed.damage === undefined ? summaryOf(listed.snapshot) : listed;
}

export function listText(listed: readonly Listed[]): string[] {
  if (listed.length === 0) return ['There is no finished backup yet.'];
  const rows = listed.map((one) => {
    if (one.damage !== undefined) return [String(one.id), '', '', '', '', '', `damaged: ${one.damage.reason}`];
    const { id, takenAt, version, bytes, blobs, copied, lacking, bucket } = summaryOf(one.snapshot);
    const remark = lacking > 0 ? `lacks ${counted(lacking, 'file')}` : bucket === 'skipped' ? 'without the bucket' : '';
    return [String(id), inDate(takenAt), inBytes(bytes), String(blobs.files), inBytes(copied.bytes), version, remark];
  });
  return columns([['SNAPSHOT', 'TAKEN', 'SIZE', 'FILES', 'NEW', 'VERSION', ''], ...rows]);
}

export function verifiedText({ whole, damaged, damage, checked }: Verified): string[] {
  if (damaged.length === 0) {
    return [`${counted(whole.length, 'snapshot')}, ${inBytes(checked.bytes)}: all data is intact.`];
  }
  const named = damage.map(({ what, reason, file }) => ({ what, reason: `${reason} (${file})` }));
  return [
    ...damageText('Damaged', named),
    `Damaged snapshots: ${damaged.join(', ')}. Intact snapshots: ${whole.join(', ') || 'none'}.`,
    'Check the disk, then create a new backup. That replaces each damaged file that the data folder still has.',
  ];
}

export function prunedText({ removed, kept, freed }: Pruned): string {
  return `Removed ${counted(removed.length, 'snapshot')} and freed ${inBytes(freed.bytes)}; ${kept.length} left.`;
}

const AFTER_RESTORE_NOTES: Record<FolderKind, string> = {
  node: 'In a network, the node fetches newer data from the other nodes automatically. Never start the old folder again.',
  coordinator:
    'The coordinator starts a new term and fetches newer data from the nodes. Unused invitations are withdrawn. Never start the old folder again.',
};

export function restoredText({ folder, snapshot, leftOut, notes }: Restored, kind: FolderKind): string[] {
  return [
    `Restored the ${kind} to ${folder} as of ${inDate(snapshot.takenAt)} (snapshot ${snapshot.id}).`,
    ...damageText('Skipped', leftOut),
    AFTER_RESTORE_NOTES[kind],
    ...notes.map(printable),
  ];
}

function damageText(title: string, damage: readonly Damage[]): string[] {
  const more = damage.length - SHOWN_MAX;
  return [
    ...damage.slice(0, SHOWN_MAX).map(({ what, reason }) => `${title}: ${printable(what)}: ${printable(reason)}`),
    ...(more > 0 ? [`… and ${more} more; --json lists all.`] : []),
  ];
}
