/**
 * Records a data folder's last successful backup, and the backup that it was restored from. These are files rather than
 * store rows, because backing up a stopped server must not write to its store.
 */
import { existsSync, lchownSync, readFileSync, statSync } from 'node:fs';
import { join } from 'node:path';
import { z } from 'zod';
import { type DataFolder, writeDurably } from '../../runtime/data-folder.js';
import { formatUtcDateTime } from '../../runtime/text/amounts.js';
import type { FolderHistory } from './ancestry.js';
import { type KnownTarget, knownTargetSchema } from './known-targets.js';
import { LAST_BACKUP_FILE, RESTORED_FROM_BACKUP_FILE } from './layout.js';
import { BACKUP_CHAIN_AGE_MS_MAX, type BackupAncestry, type BackupSnapshot, backupAncestrySchema } from './snapshot.js';

/** A timestamp in ms since 1970, up to the largest value that `Date` accepts. */
export const backupTimestampSchema = z.number().int().nonnegative().max(8.64e15);
const lastBackup = z.object({
  takenAt: backupTimestampSchema.optional(),
  /** Like `takenAt`, for targets on another disk. Null if there was none. Releases up to 0.6.0 drop it. */
  separateAt: backupTimestampSchema.nullish(),
  targets: z.array(z.string()).optional(),
  /** How far each series of incremental backups has read the change journal. Several disks can share a path. */
  chains: z.array(z.object({ fullAt: z.number(), position: z.number() })).optional(),
  /** The lowest of these positions. The store keeps its journal from there on. */
  journalFrom: z.number().optional(),
  /**
   * The targets that have been written to, the latest last, and the snapshots that the folder descends from. Releases
   * up to 0.5.0 drop both keys when they write the file, so neither is ever outdated.
   */
  known: z.array(knownTargetSchema).optional(),
  ancestry: backupAncestrySchema.optional(),
});
const TARGETS_MAX = 100;
const restored = z.object({
  snapshot: z.number().int(),
  takenAt: backupTimestampSchema,
  restoredAt: backupTimestampSchema,
});

export type RestoredFromBackupRecord = z.output<typeof restored>;

export interface BackupStatus {
  /** Snapshot time of the last successful backup in ms since 1970, or null if there is none. */
  lastBackupAt: number | null;
  /** Likewise for the last backup on another disk than the data's. Only such a backup counts as protection. */
  lastSeparateBackupAt: number | null;
  /** The snapshot that this folder was restored from, or null if `restore` did not create it. */
  restoredFrom: RestoredFromBackupRecord | null;
}

export function readBackupStatus(folder: string): BackupStatus {
  const { takenAt = null, known, separateAt } = readRecord(folder, LAST_BACKUP_FILE, lastBackup) ?? {};
  // After an earlier release's backup or a restore, only the place of the last target is known.
  const assumedAt = known?.at(-1)?.isOnOwnDisk ? null : takenAt;
  return {
    lastBackupAt: takenAt,
    lastSeparateBackupAt: separateAt === undefined ? assumedAt : separateAt,
    restoredFrom: readRecord(folder, RESTORED_FROM_BACKUP_FILE, restored) ?? null,
  };
}

export function formatBackupStatus({ lastBackupAt, lastSeparateBackupAt, restoredFrom }: BackupStatus): string[] {
  const format = (at: number | null) => (at === null ? 'none' : formatUtcDateTime(at));
  const lines =
    lastBackupAt === lastSeparateBackupAt
      ? [`Last backup: ${format(lastBackupAt)}`]
      : [
          `Last backup: ${format(lastBackupAt)}, on the same disk as the data, so it would be lost with that disk`,
          `Last backup on another disk: ${format(lastSeparateBackupAt)}`,
        ];
  if (restoredFrom === null) return lines;
  const { snapshot, takenAt, restoredAt } = restoredFrom;
  return [
    ...lines,
    `Restored on ${formatUtcDateTime(restoredAt)} from the backup of ${formatUtcDateTime(takenAt)} (snapshot ${snapshot})`,
  ];
}

export function saveLastBackupTime(folder: string, takenAt: number): void {
  updateLastBackup(folder, { takenAt });
}

export function saveSeparateBackupTime(folder: string, separateAt: number | null): void {
  updateLastBackup(folder, { separateAt });
}

/** Returns the folders that hold backups or exports of this data folder. A node hides them from its jobs. */
export function readBackupTargetPaths(folder: string): string[] {
  // This function runs for every job, and an existence check is cheaper than a failed read.
  if (!existsSync(join(folder, LAST_BACKUP_FILE))) return [];
  return readRecord(folder, LAST_BACKUP_FILE, lastBackup)?.targets ?? [];
}

export function recordBackupTarget(folder: string, target: string): void {
  const known = readBackupTargetPaths(folder);
  if (!known.includes(target)) updateLastBackup(folder, { targets: [...known, target].slice(-TARGETS_MAX) });
}

export interface RecordedTargets {
  known: KnownTarget[];
  /** All paths of targets and exports, including those that an earlier release recorded. */
  paths: string[];
  hasBackup: boolean;
}

export function readRecordedTargets(folder: string): RecordedTargets {
  const { known = [], targets = [], takenAt } = readRecord(folder, LAST_BACKUP_FILE, lastBackup) ?? {};
  return { known, paths: targets, hasBackup: takenAt !== undefined };
}

export function readFolderHistory({ path, info: { storeId } }: DataFolder): FolderHistory {
  const { ancestry, takenAt } = readRecord(path, LAST_BACKUP_FILE, lastBackup) ?? {};
  return {
    storeId,
    copy: `${storeId}/${statSync(path, { bigint: true }).ino}`,
    ancestry,
    lastBackupAt: takenAt,
    restoredFromAt: readRecord(path, RESTORED_FROM_BACKUP_FILE, restored)?.takenAt,
  };
}

export function recordKnownTargets(folder: string, known: readonly KnownTarget[]): void {
  updateLastBackup(folder, { known: known.slice(-TARGETS_MAX) });
}

export function recordAncestry(folder: string, ancestry: BackupAncestry): void {
  updateLastBackup(folder, { ancestry });
}

/** Records where the backup after `snapshot` will continue in the change journal, instead of after `previous`. */
export function recordJournalPosition(
  folder: string,
  { takenAt, chain }: BackupSnapshot,
  previous: BackupSnapshot | undefined,
): void {
  const known = readRecord(folder, LAST_BACKUP_FILE, lastBackup)?.chains ?? [];
  if (chain === undefined && known.length === 0) return;
  const chains = known
    .filter(({ fullAt }) => fullAt !== previous?.chain?.fullAt && Math.abs(takenAt - fullAt) < BACKUP_CHAIN_AGE_MS_MAX)
    .concat(chain === undefined ? [] : [{ fullAt: chain.fullAt, position: chain.cursor.position }])
    .slice(-TARGETS_MAX);
  const journalFrom = chains.length === 0 ? undefined : Math.min(...chains.map(({ position }) => position));
  updateLastBackup(folder, { chains, journalFrom });
}

function updateLastBackup(folder: string, change: z.output<typeof lastBackup>): void {
  const record = { ...readRecord(folder, LAST_BACKUP_FILE, lastBackup), ...change };
  writeDurably(folder, LAST_BACKUP_FILE, `${JSON.stringify(record)}\n`);
  if (process.getuid?.() !== 0) return;
  // The service runs as the folder's owner, and must be able to read the file that root wrote.
  const { uid, gid } = statSync(folder);
  lchownSync(join(folder, LAST_BACKUP_FILE), uid, gid);
}

export function recordRestore(folder: string, from: RestoredFromBackupRecord): void {
  writeDurably(folder, RESTORED_FROM_BACKUP_FILE, `${JSON.stringify(from)}\n`);
  saveLastBackupTime(folder, from.takenAt);
}

/**
 * Reads a JSON record, or returns undefined on any error. Reporting "no backup" then prompts the operator to
 * investigate.
 */
function readRecord<T>(folder: string, name: string, schema: z.ZodType<T>): T | undefined {
  try {
    return schema.safeParse(JSON.parse(readFileSync(join(folder, name), 'utf8'))).data;
  } catch {
    return undefined;
  }
}
