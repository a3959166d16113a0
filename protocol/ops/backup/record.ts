/**
 * What a data folder knows of its backups: when the last good one was taken, and whether it was itself restored from one. Both
 * are small files and not rows, because the backup of a stopped process does not write to its store.
 */
import { existsSync, lchownSync, readFileSync, statSync } from 'node:fs';
import { join } from 'node:path';
import { z } from 'zod';
import { writeDurably } from '../../runtime/data-folder.js';
import { inDate } from '../../runtime/text/amounts.js';
import { LAST_BACKUP_FILE, RESTORED_FILE } from './layout.js';

/** A `Date` takes no larger number. */
export const momentSchema = z.number().int().nonnegative().max(8.64e15);
const lastBackup = z.object({ takenAt: momentSchema.optional(), targets: z.array(z.string()).optional() });
const TARGETS_MAX = 100;
const restored = z.object({ snapshot: z.number().int(), takenAt: momentSchema, restoredAt: momentSchema });

export type RestoredFrom = z.output<typeof restored>;

export interface BackupStatus {
  /** The moment that the last good backup shows, ms since 1970; null: none was made. */
  lastBackupAt: number | null;
  /** Null: this folder was not made by `restore`. */
  restoredFrom: RestoredFrom | null;
}

export function backupStatus(folder: string): BackupStatus {
  return {
    lastBackupAt: recordIn(folder, LAST_BACKUP_FILE, lastBackup)?.takenAt ?? null,
    restoredFrom: recordIn(folder, RESTORED_FILE, restored) ?? null,
  };
}

export function backupText({ lastBackupAt, restoredFrom }: BackupStatus): string[] {
  const lines = [`Last backup: ${lastBackupAt === null ? 'none' : inDate(lastBackupAt)}`];
  if (restoredFrom === null) return lines;
  const { snapshot, takenAt, restoredAt } = restoredFrom;
  return [...lines, `Restored on ${inDate(restoredAt)} from the backup of ${inDate(takenAt)} (snapshot ${snapshot})`];
}

export function recordBackup(folder: string, takenAt: number): void {
  updateLastBackup(folder, { takenAt });
}

/** The folders that hold backups of this one. A node hides them from its jobs. */
export function backupTargets(folder: string): string[] {
  // Every job asks, and a failed read costs more than this check.
  if (!existsSync(join(folder, LAST_BACKUP_FILE))) return [];
  return recordIn(folder, LAST_BACKUP_FILE, lastBackup)?.targets ?? [];
}

export function recordBackupTarget(folder: string, target: string): void {
  const known = backupTargets(folder);
  if (!known.includes(target)) updateLastBackup(folder, { targets: [...known, target].slice(-TARGETS_MAX) });
}

function updateLastBackup(folder: string, change: z.output<typeof lastBackup>): void {
  const record = { ...recordIn(folder, LAST_BACKUP_FILE, lastBackup), ...change };
  writeDurably(folder, LAST_BACKUP_FILE, `${JSON.stringify(record)}\n`);
  if (process.getuid?.() !== 0) return;
  // The service runs as the folder's owner, and has to read what root has noted.
  const { uid, gid } = statSync(folder);
  lchownSync(join(folder, LAST_BACKUP_FILE), uid, gid);
}

export function recordRestore(folder: string, from: RestoredFrom): void {
  writeDurably(folder, RESTORED_FILE, `${JSON.stringify(from)}\n`);
  recordBackup(folder, from.takenAt);
}

/** A file that cannot be read says nothing: "no backup" is then the answer that makes somebody look. */
function recordIn<T>(folder: string, name: string, schema: z.ZodType<T>): T | undefined {
  try {
    return schema.safeParse(JSON.parse(readFileSync(join(folder, name), 'utf8'))).data;
  } catch {
    return undefined;
  }
}
