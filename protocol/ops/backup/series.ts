/**
 * A target's `series.json`, which identifies the target and lists its snapshots, so that an unfinished copy of it is
 * recognised anywhere. Releases up to 0.5.0 ignore the file: they add later snapshots, and remove the oldest.
 */
import { readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { z } from 'zod';
import { type Random, randomHex } from '../../runtime/random.js';
import { tryParseJsonBytes } from './copying.js';
import { hasDamageMark } from './damage-marks.js';
import type { BackupSnapshot } from './snapshot.js';
import { fromSnapshotFile } from './snapshot-file.js';
import { type BackupTarget, listSnapshotIds, readdirOrEmpty } from './target.js';

export const BACKUP_SERIES_FILE = 'series.json';
const NAMED_IDS_MAX = 20;

const seriesSchema = z.object({
  id: z.string().max(64),
  /** The highest number that a snapshot has had, even if that snapshot was removed. */
  lastId: z.number().int().nonnegative(),
  snapshots: z.array(z.number().int().positive()),
});
export type BackupSeries = z.output<typeof seriesSchema>;

export interface TargetContents {
  /** The names in the target's top folder. */
  names: string[];
  /** Undefined if the file is missing or damaged. */
  series: BackupSeries | undefined;
  ids: number[];
  /** The newest snapshot, unless it cannot be read or `verify` has already reported its damage. */
  newest: BackupSnapshot | undefined;
}

/** A missing folder counts as an empty one, and an unreadable file as a damaged one. A failed listing throws. */
export async function readTargetContents(path: string): Promise<TargetContents> {
  const target = { file: (...parts: string[]) => join(path, ...parts) };
  const read = (...parts: string[]) => readFile(target.file(...parts)).catch(() => Buffer.alloc(0));
  const names = await readdirOrEmpty(path);
  const series = seriesSchema.safeParse(tryParseJsonBytes(await read(BACKUP_SERIES_FILE))).data;
  const ids = await listSnapshotIds(target);
  const id = ids.at(-1) ?? 0;
  const found = hasDamageMark(target, id) ? '' : fromSnapshotFile(await read('snapshots', `${id}.json`));
  return { names, series, ids, newest: typeof found === 'string' ? undefined : found };
}

/** Leaves out the oldest snapshots, which an earlier release may have pruned. */
export function listMissingSnapshots({ series, ids }: Pick<TargetContents, 'series' | 'ids'>): number[] {
  const present = new Set(ids);
  return series?.snapshots.filter((id) => id > (ids[0] ?? 0) && !present.has(id)) ?? [];
}

/** Says what a target lacks by its own account, or returns undefined. */
export function findTargetGap({ names, series, ids, newest }: TargetContents): string | undefined {
  if (series === undefined && newest?.origin !== undefined) return `${BACKUP_SERIES_FILE} is missing or damaged`;
  const missing = listMissingSnapshots({ series, ids });
  if (missing.length > 0) return `the folder lacks ${formatSnapshotIds(missing)}`;
  if (newest === undefined) return undefined;
  const needed = { pieces: true, lists: newest.encryption, blobs: newest.blobs.files > newest.tables.lacking.rows };
  const [folder] = Object.entries(needed).find(([name, isNeeded]) => isNeeded && !names.includes(name)) ?? [];
  return folder && `its subfolder ${folder} is missing`;
}

export function getLastSnapshotId({ series, ids }: Pick<TargetContents, 'series' | 'ids'>): number {
  return Math.max(series?.lastId ?? 0, ids.at(-1) ?? 0);
}

/** Returns the series of a target that has the snapshots `ids`, and is going to have `kept`. */
export function continueSeries(
  random: Random,
  series: BackupSeries | undefined,
  { ids, kept }: { ids: number[]; kept: number[] },
): BackupSeries {
  return { id: series?.id ?? randomHex(random, 16), lastId: getLastSnapshotId({ series, ids }), snapshots: kept };
}

export async function writeBackupSeries(target: BackupTarget, series: BackupSeries): Promise<void> {
  await target.putTopFile(BACKUP_SERIES_FILE, series);
}

export function formatSnapshotIds(ids: readonly number[]): string {
  const more = ids.length > NAMED_IDS_MAX ? ` and ${ids.length - NAMED_IDS_MAX} more` : '';
  return `${ids.length === 1 ? 'snapshot' : 'snapshots'} ${ids.slice(0, NAMED_IDS_MAX).join(', ')}${more}`;
}
