/**
 * Removes old snapshots, then all unreferenced files, including those of killed backups. In that order, an interrupted
 * prune leaves only files that the next one removes.
 */
import { lstat, rm } from 'node:fs/promises';
import { isBlobId } from '../../blobs/manifest.js';
import { fsyncPath } from '../../runtime/folders.js';
import { findAbsentFiles } from './absent-files.js';
import { type DatedSnapshot, listDivergedSnapshots, toDatedSnapshot } from './ancestry.js';
import { type BackupDeps, createProgressCounter, isCausedByFullDisk } from './copying.js';
import { hasDamageMark, setDamageMark } from './damage-marks.js';
import { backupErrors } from './errors.js';
import { withTaskPool } from './pool.js';
import { SnapshotReferencedBackupFiles } from './referenced-files.js';
import { continueSeries, findTargetGap, formatSnapshotIds, readTargetContents, writeBackupSeries } from './series.js';
import { type BackupSnapshot, type FileCountAndSize, selectBackupsToPrune } from './snapshot.js';
import { BACKUP_CONTENT_FOLDERS, type BackupTarget, readdirOrEmpty } from './target.js';
import { extractBackupDamage, needsOneOf } from './verify.js';

export type SnapshotSource = Pick<BackupSnapshot, 'id' | 'takenAt' | 'path'>;

export interface BackupPruneResult {
  removed: number[];
  kept: number[];
  /** Those of `kept` that another copy of the data folder wrote. They do not count towards the number to keep. */
  diverged: number[];
  /** The time and the data folder of each of `kept`. An encrypted target does not show the path, which is then empty. */
  sources: SnapshotSource[];
  freed: FileCountAndSize;
}

/** Returns the name of the object in a file. Undefined for files that backups do not create, which are never removed. */
function getObjectName(file: string): string | undefined {
  const name = /^(\w+)(?:\.[0-9a-f]{32}\.age)?(?:\.damaged)?$/.exec(file)?.[1] ?? '';
  return isBlobId(name) || /^[0-9a-f]{64}$/.test(name) ? name : undefined;
}

export interface BackupPruneOptions {
  /** Snapshots to remove as well, whichever copy of the data folder wrote them, and even if they cannot be read. */
  alsoRemove: readonly number[];
  /** Go on although the target is incomplete. */
  acceptsTarget: boolean;
  /** A backup has just compared its share of the files' lengths, so their names are enough. */
  followsBackup: boolean;
}

/** @throws `backup/no-snapshot` */
export async function assertSnapshotsExist(target: BackupTarget, ids: readonly number[]): Promise<void> {
  const present = await target.ids();
  const id = ids.find((one) => !present.includes(one));
  if (id !== undefined) throw backupErrors('no-snapshot', { target: target.path, id });
}

/**
 * Keeps the newest `keep` snapshots of the data folder that wrote last, and those of other copies of that folder.
 * Deletes all other data. `target` must be locked for writing.
 * @throws `backup/nothing-to-keep`, `backup/incomplete`, `backup/not-pruned`, `backup/lacks-files`,
 * `backup/keeps-only-damage`
 */
export async function pruneBackups(
  deps: BackupDeps,
  target: BackupTarget,
  keep: number,
  { alsoRemove, acceptsTarget, followsBackup }: BackupPruneOptions = {
    alsoRemove: [],
    acceptsTarget: false,
    followsBackup: false,
  },
): Promise<BackupPruneResult> {
  await assertSnapshotsExist(target, alsoRemove);
  const contents = await readTargetContents(target.path);
  const { ids, series } = contents;
  const candidates = ids.filter((id) => !alsoRemove.includes(id));
  if (candidates.length === 0) throw backupErrors('nothing-to-keep', { target: target.path });
  const gap = acceptsTarget ? undefined : findTargetGap(contents);
  if (gap !== undefined) throw backupErrors('incomplete', { target: target.path, reason: gap });

  const unreadable = (id: number, reason: string) =>
    backupErrors('not-pruned', { target: target.path, id, reason, file: target.snapshotFile(id) });
  const read = (id: number) =>
    target.snapshot(id).catch((error: unknown) => Promise.reject(unreadable(id, extractBackupDamage(error).reason)));
  const dated: DatedSnapshot[] = [];
  for (const id of candidates) dated.push(toDatedSnapshot(await read(id)));
  const diverged = listDivergedSnapshots(dated);
  const own = candidates.filter((id) => !diverged.includes(id));
  const outdated = selectBackupsToPrune(own, keep);
  const kept = candidates.filter((id) => !outdated.includes(id));
  const removed = ids.filter((id) => !kept.includes(id));
  const referenced = new SnapshotReferencedBackupFiles(target, deps.signal);
  const sources: SnapshotSource[] = [];
  for (const id of kept) {
    const snapshot = await read(id);
    sources.push({ id, takenAt: snapshot.takenAt, path: snapshot.path });
    const reason = await referenced.add(snapshot);
    if (reason !== undefined) throw unreadable(id, reason);
  }
  const isMarked = (id: number) => hasDamageMark(target, id);
  const { absent, unexplained } = await findAbsentFiles(deps, target, referenced.all, {
    comparesLengths: !followsBackup,
  });
  // Damage that `verify` has reported must not stop every later pruning.
  const broken: number[] = [];
  const unfinished: number[] = [];
  for (const id of absent.size === 0 ? [] : kept.filter((one) => !isMarked(one))) {
    const snapshot = await read(id);
    if (await needsOneOf(deps, target, snapshot, unexplained)) unfinished.push(id);
    else if (await needsOneOf(deps, target, snapshot, absent)) broken.push(id);
  }
  if (unfinished.length > 0 && !acceptsTarget)
    throw backupErrors('lacks-files', { target: target.path, snapshots: formatSnapshotIds(unfinished) });
  const isDamaged = (id: number) => isMarked(id) || broken.includes(id);
  if (own.slice(outdated.length).every(isDamaged) && !outdated.every(isMarked))
    throw backupErrors('keeps-only-damage', { target: target.path });

  await target.assertHeld();
  // With these marks, the flag is needed only once.
  for (const id of unfinished) await setDamageMark(target, id, true);
  const remaining = continueSeries(deps.random, series, { ids, kept });
  // A full disk may have space for the list only afterwards.
  const isListed = await writeBackupSeries(target, remaining).then(
    () => true,
    (error: unknown) => (isCausedByFullDisk(error) ? false : Promise.reject(error)),
  );
  for (const id of removed) {
    await rm(target.snapshotFile(id));
    await setDamageMark(target, id, false);
  }
  if (removed.length > 0) await fsyncPath(target.file('snapshots'));
  const freed = await removeUnreferenced(deps, target, referenced);
  if (!isListed && findTargetGap({ ...contents, ids: kept }) !== undefined) await writeBackupSeries(target, remaining);
  return { removed, kept, diverged, sources, freed };
}

async function removeUnreferenced(
  deps: BackupDeps,
  target: BackupTarget,
  referenced: SnapshotReferencedBackupFiles,
): Promise<FileCountAndSize> {
  const freed: FileCountAndSize = { files: 0, bytes: 0 };
  const onBytes = createProgressCounter(deps, 'removing unreferenced files', 0);
  await withTaskPool(deps.signal, async (begin) => {
    for (const area of BACKUP_CONTENT_FOLDERS) {
      for (const fan of (await readdirOrEmpty(target.file(area))).filter(({ length }) => length === 2)) {
        await target.assertHeld();
        for (const name of await readdirOrEmpty(target.file(area, fan))) {
          const object = getObjectName(name);
          if (object === undefined || referenced.all.has(object)) continue;
          await begin(async () => {
            const file = target.file(area, fan, name);
            const { size } = await lstat(file);
            await rm(file);
            freed.files += 1;
            freed.bytes += size;
            onBytes(size);
          });
        }
      }
    }
  });
  return freed;
}
