/** Formats the results of the backup commands as text and JSON. */
import type { DamagedBackupItem } from '../../protocol/ops/backup/copying.js';
import type { BackupPruneResult, SnapshotSource } from '../../protocol/ops/backup/prune.js';
import type { BackupRestoreResult } from '../../protocol/ops/backup/restore.js';
import type { BackupSnapshot } from '../../protocol/ops/backup/snapshot.js';
import type { BackupResult } from '../../protocol/ops/backup/take.js';
import type { BackupSnapshotListItem, BackupVerifyResult } from '../../protocol/ops/backup/verify.js';
import type { DataFolderKind } from '../../protocol/runtime/data-folder.js';
import { sanitiseForDisplay } from '../../protocol/runtime/errors.js';
import { formatBytes, formatUtcDateTime, pluralise } from '../../protocol/runtime/text/amounts.js';
import { formatColumns } from '../cli/columns.js';

/** Maximum number of damaged files listed as text. --json lists all of them. */
const SHOWN_MAX = 20;

/** Summarises a backup snapshot for output, without its lists of piece hashes. */
export function summarizeBackupSnapshot({
  id,
  takenAt,
  version,
  wasRunning,
  bucket,
  tables,
  blobs,
  files,
  copied,
}: BackupSnapshot) {
  const changes = tables.storeChanges;
  const store = { rows: tables.store.rows + (changes?.rows ?? 0), bytes: tables.store.bytes + (changes?.bytes ?? 0) };
  const bytes = store.bytes + blobs.bytes + files.bytes;
  return {
    id,
    takenAt,
    version,
    wasRunning,
    bucket,
    bytes,
    store,
    blobs,
    files,
    copied,
    lacking: tables.lacking.rows,
    isFull: changes === undefined,
  };
}

export function backupResultToJson(result: BackupResult) {
  return { ...result, snapshot: summarizeBackupSnapshot(result.snapshot) };
}

export function formatBackupResult({ snapshot, lacking, isGood, recipient, pruned, notes }: BackupResult): string[] {
  const { id, takenAt, bytes, blobs, copied, bucket } = summarizeBackupSnapshot(snapshot);
  const held = bucket === 'skipped' ? "without the bucket's files" : `with ${pluralise(blobs.files, 'user file')}`;
  return [
    `Created snapshot ${id} at ${formatUtcDateTime(takenAt)}: ${formatBytes(bytes)}, ${held}. Copied and verified ${formatBytes(copied.bytes)} of new data.`,
    ...formatRecipient(recipient ?? undefined),
    ...damageText('Not in the backup, because it is damaged in the data folder', lacking),
    ...(isGood
      ? []
      : ['This backup is incomplete, so no older snapshot was removed. Run the `status` command for details.']),
    ...(pruned === null ? [] : [formatPruneResult(pruned), ...formatDivergedSnapshots(pruned)]),
    ...notes.map(sanitiseForDisplay),
  ];
}

export function formatRecipient(recipient: string | undefined): string[] {
  return recipient === undefined ? [] : [`Encrypted to ${recipient}.`];
}

export function listedSnapshotToJson(listed: BackupSnapshotListItem) {
  if (listed.damage !== undefined) return listed;
  return {
    ...summarizeBackupSnapshot(listed.snapshot),
    ...(listed.failedVerification && { failedVerification: true }),
    ...(listed.isDiverged && { isDiverged: true }),
  };
}

export function formatSnapshotList(listed: readonly BackupSnapshotListItem[]): string[] {
  if (listed.length === 0) return ['There is no finished backup yet.'];
  const rows = listed.map((one) => {
    if (one.damage !== undefined) return [String(one.id), '', '', '', '', '', `damaged: ${one.damage.reason}`];
    const { id, takenAt, version, bytes, blobs, copied, lacking, bucket, isFull } = summarizeBackupSnapshot(
      one.snapshot,
    );
    const remark =
      lacking > 0 ? `lacks ${pluralise(lacking, 'file')}` : bucket === 'skipped' ? 'without the bucket' : '';
    return [
      String(id),
      formatUtcDateTime(takenAt),
      formatBytes(bytes),
      String(blobs.files),
      formatBytes(copied.bytes),
      version,
      [
        one.failedVerification && 'failed a verification',
        remark,
        isFull ? '' : 'incremental',
        one.isDiverged && 'of another copy',
      ]
        .filter(Boolean)
        .join(', '),
    ];
  });
  const readable = listed.flatMap((one) => (one.damage === undefined ? [one] : []));
  return [
    ...formatColumns([['SNAPSHOT', 'TAKEN', 'SIZE', 'FILES', 'NEW', 'VERSION', ''], ...rows]),
    ...formatSnapshotSources(
      readable.map(({ snapshot }) => snapshot),
      readable.filter(({ isDiverged }) => isDiverged).map(({ id }) => id),
    ),
  ];
}

export function formatBackupVerification({ whole, damaged, damage, checked }: BackupVerifyResult): string[] {
  if (damaged.length === 0) {
    return [`${pluralise(whole.length, 'snapshot')}, ${formatBytes(checked.bytes)}: all data is intact.`];
  }
  const named = damage.map(({ what, reason, file }) => ({ what, reason: `${reason} (${file})` }));
  return [
    ...damageText('Damaged', named),
    `Damaged snapshots: ${damaged.join(', ')}. Intact snapshots: ${whole.join(', ') || 'none'}.`,
    'Check the disk, then create a new backup. That replaces each damaged file that the data folder still has.',
  ];
}

export function formatPruneResult({ removed, kept, freed }: BackupPruneResult): string {
  return `Removed ${pluralise(removed.length, 'snapshot')} and freed ${formatBytes(freed.bytes)}; ${kept.length} left.`;
}

export function formatDivergedSnapshots({ diverged, sources }: BackupPruneResult): string[] {
  if (diverged.length === 0) return [];
  return [
    `Kept ${pluralise(diverged.length, 'snapshot')} that another copy of the data folder wrote.`,
    ...formatSnapshotSources(sources, diverged),
    `Only if that copy's changes are not needed, prune once with --also-remove ${diverged.join(',')}`,
  ];
}

/** Tells the copies of a data folder apart. A target does not show which of them is the live one. */
function formatSnapshotSources(all: readonly SnapshotSource[], diverged: readonly number[]): string[] {
  if (diverged.length === 0) return [];
  const lines = all
    .filter(({ id }) => diverged.includes(id) || id === all.at(-1)?.id)
    .map(({ id, takenAt, path }) => {
      const from = path === '' ? '' : ` from ${sanitiseForDisplay(path)}`;
      return `  Snapshot ${id} (${diverged.includes(id) ? 'another copy' : 'the newest'}): ${formatUtcDateTime(takenAt)}${from}`;
    });
  return [
    ...lines,
    "The other copy's snapshots may be the live server's, if a trial restore wrote the newest. Compare their times with the last backup that `status` shows on the live server.",
  ];
}

const AFTER_RESTORE_NOTES: Record<DataFolderKind | 'standby', string> = {
  standby:
    'This network has a second coordinator machine, so this one starts as the standby and copies newer data from it. If the other machine is lost too, run `galaxy-coordinator promote` here after the start. Never use the old data folder again, unless this is a trial.',
  node: 'In a network, the node fetches newer data from the other nodes automatically. Never use the old data folder again, unless this is a trial.',
  coordinator:
    'The coordinator starts a new term and fetches newer data from the nodes. Unused invitations are withdrawn. If all nodes were restored too, check `galaxy-node cleanup show` for rules that had been switched off. Never use the old data folder again, unless this is a trial.',
};

export function formatRestoreResult(
  { folder, snapshot, leftOut, notes }: BackupRestoreResult,
  kind: DataFolderKind | 'standby',
): string[] {
  return [
    `Restored the ${kind === 'node' ? kind : 'coordinator'} to ${folder} as of ${formatUtcDateTime(snapshot.takenAt)} (snapshot ${snapshot.id}).`,
    ...damageText('Skipped', leftOut),
    AFTER_RESTORE_NOTES[kind],
    ...notes.map(sanitiseForDisplay),
  ];
}

function damageText(title: string, damage: readonly DamagedBackupItem[]): string[] {
  const more = damage.length - SHOWN_MAX;
  return [
    ...damage
      .slice(0, SHOWN_MAX)
      .map(({ what, reason }) => `${title}: ${sanitiseForDisplay(what)}: ${sanitiseForDisplay(reason)}`),
    ...(more > 0 ? [`… and ${more} more; --json lists all.`] : []),
  ];
}
