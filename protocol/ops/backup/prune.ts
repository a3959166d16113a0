/**
 * Removes old snapshots, then all unreferenced files, including those of killed backups. In that order, an interrupted
 * prune leaves only files that the next one removes.
 */
import { lstat, rm } from 'node:fs/promises';
import { isBlobId } from '../../blobs/manifest.js';
import { isDomainError } from '../../runtime/errors.js';
import { fsyncPath } from '../../runtime/folders.js';
import { type BackupDeps, createProgressCounter } from './copying.js';
import { hasDamageMark, setDamageMark } from './damage-marks.js';
import { backupErrors } from './errors.js';
import { withTaskPool } from './pool.js';
import { SnapshotReferencedBackupFiles } from './referenced-files.js';
import { type FileCountAndSize, selectBackupsToPrune } from './snapshot.js';
import { BACKUP_CONTENT_FOLDERS, type BackupTarget, readdirOrEmpty } from './target.js';

export interface BackupPruneResult {
  removed: number[];
  kept: number[];
  freed: FileCountAndSize;
}

/** Returns the name of the object in a file. Undefined for files that backups do not create, which are never removed. */
function getObjectName(file: string): string | undefined {
  const name = /^(\w+)(?:\.[0-9a-f]{32}\.age)?(?:\.damaged)?$/.exec(file)?.[1] ?? '';
  return isBlobId(name) || /^[0-9a-f]{64}$/.test(name) ? name : undefined;
}

/**
 * Keeps the newest `keep` snapshots and deletes all other data. `target` must be locked for writing.
 * @throws `backup/not-pruned`, `backup/keeps-only-damage`
 */
export async function pruneBackups(deps: BackupDeps, target: BackupTarget, keep: number): Promise<BackupPruneResult> {
  const ids = await target.ids();
  const removed = selectBackupsToPrune(ids, keep);
  const kept = ids.slice(removed.length);
  const referenced = new SnapshotReferencedBackupFiles(target, deps.signal);
  for (const id of kept) {
    const reason = await target.snapshot(id).then(
      (snapshot) => referenced.add(snapshot),
      (error: unknown) => (isDomainError(error, 'backup/damaged') ? String(error.data.reason) : Promise.reject(error)),
    );
    if (reason !== undefined) {
      throw backupErrors('not-pruned', { target: target.path, id, reason, file: target.snapshotFile(id) });
    }
  }
  const isMarked = (id: number) => hasDamageMark(target, id);
  if (kept.every(isMarked) && !removed.every(isMarked))
    throw backupErrors('keeps-only-damage', { target: target.path });
  await target.assertHeld();
  for (const id of removed) {
    await rm(target.snapshotFile(id));
    await setDamageMark(target, id, false);
  }
  if (removed.length > 0) await fsyncPath(target.file('snapshots'));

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
  return { removed, kept, freed };
}
