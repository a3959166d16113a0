import { resolve, sep } from 'node:path';
import { DataFolder } from '../../runtime/data-folder.js';
import { describeError, isDomainError } from '../../runtime/errors.js';
import { isMigrationRollbackInProgress } from '../../runtime/store/migrations/rollback-copy.js';
import { readFormatVersions } from '../../runtime/store/migrations/store-format.js';
import { type BackupDeps, BackupSourceFileReadError } from './copying.js';
import { BackupEncryption } from './encryption.js';
import { backupErrors } from './errors.js';
import { assertSnapshotsExist, pruneBackups } from './prune.js';
import { readBackupStatus, recordBackupTarget, saveSeparateBackupTime } from './record.js';
import { openOnlineBackupSource } from './running-source.js';
import { sharesDiskWithData } from './shared-disk.js';
import { type BackupOptions, type BackupResult, SnapshotWriter } from './snapshot-writer.js';
import { createOfflineBackupSource, prepareLocalScratch } from './stopped-source.js';
import { BackupTarget, toBackupTargetError } from './target.js';
import { admitTargetPlace } from './target-check.js';
import { realPathOf } from './target-disk.js';
import { TargetSession } from './target-session.js';

export type { BackupOptions, BackupResult };

export async function takeBackup(deps: BackupDeps, options: BackupOptions): Promise<BackupResult> {
  const { folder, keep, alsoRemove = [], acceptsTarget = false } = options;
  let target: BackupTarget | undefined;
  try {
    await assertPathsNotNested(options.target, folder.path);
    const key = options.unencrypted ? undefined : new BackupEncryption(deps, folder.path).key;
    const admitted = await admitTargetPlace(folder, resolve(options.target), { acceptsTarget, key });
    target = await BackupTarget.prepare(deps, options.target, folder.info, key);
    await target.take('write');
    await assertSnapshotsExist(target, alsoRemove);
    const session = await TargetSession.open(deps, { ...admitted, folder, target, acceptsTarget });
    const notes = rememberTarget(folder, target);
    const { lastSeparateBackupAt } = readBackupStatus(folder.path);
    const result = await withSource(deps, session, options);
    result.notes.push(...notes, ...session.finish(), ...recordProtection(folder, target, result, lastSeparateBackupAt));
    if (!target.isEncrypted && !(await target.isPrivate())) {
      result.notes.push(
        `Other users can read ${target.path}, which holds private keys, because its file system does not support permissions.`,
      );
    }
    // Do not prune after finding new damage: older snapshots may hold the last good copy.
    return keep === undefined || !result.isGood
      ? result
      : {
          ...result,
          pruned: await pruneBackups(deps, target, keep, { alsoRemove, acceptsTarget, followsBackup: true }),
        };
  } catch (error) {
    if (!(error instanceof BackupSourceFileReadError)) throw toBackupTargetError(options.target, error);
    throw backupErrors('unreadable', { file: error.file, reason: error.message }, { cause: error });
  } finally {
    await target?.release();
  }
}

/**
 * Records the backup target's path, before any secret key is copied there, so that a node hides it from jobs, and
 * `doctor` finds it. A failure is at most a warning, because a full or read-only data folder must still be backed up.
 */
function rememberTarget(folder: BackupOptions['folder'], target: BackupTarget): string[] {
  try {
    recordBackupTarget(folder.path, target.path);
    return [];
  } catch (error) {
    if (folder.info.kind !== 'node') return [];
    return [`Add ${target.path} to jobs.hidden, because the node could not record it: ${describeError(error)}`];
  }
}

/** Records whether the new snapshot would survive the loss of the data's disk, and returns a note if it would not. */
function recordProtection(
  folder: BackupOptions['folder'],
  target: BackupTarget,
  { isGood, snapshot }: BackupResult,
  earlierAt: number | null,
): string[] {
  const isShared = sharesDiskWithData(folder.path, target.path);
  try {
    saveSeparateBackupTime(folder.path, isGood && !isShared ? snapshot.takenAt : earlierAt);
  } catch {
    // The backup's other records have failed in the same way, and have left a note.
  }
  if (!isShared) return [];
  return [
    `${target.path} is on the same disk as the data, so this backup does not count as protection. Back up to another disk too.`,
  ];
}

/**
 * Checks that neither path is inside the other. The paths need not exist.
 * @throws `backup/in-data-folder`
 */
export async function assertPathsNotNested(one: string, other: string): Promise<void> {
  const [inner = '', outer = ''] = [await realPathOf(one), await realPathOf(other)].sort((a, b) => b.length - a.length);
  if (`${inner}${sep}`.startsWith(`${outer}${sep}`)) throw backupErrors('in-data-folder', { inner, outer });
}

async function withSource(deps: BackupDeps, session: TargetSession, options: BackupOptions): Promise<BackupResult> {
  const { folder } = options;
  const { target } = session;
  const running = DataFolder.running(folder.path);
  if (running !== undefined && running.control === undefined) {
    throw backupErrors('starting', { folder: folder.path, pid: running.pid });
  }
  if (isMigrationRollbackInProgress(folder)) throw backupErrors('half-a-store', { folder: folder.path });
  // Throws for a store of a newer format, in which this version might miss references to files.
  readFormatVersions(folder);
  // The scratch copy of a stopped store is not encrypted, so it stays out of an encrypted target.
  const scratch = await (target.isEncrypted ? prepareLocalScratch(deps, folder) : target.scratch());
  const source = running
    ? await openOnlineBackupSource(deps, folder.path)
    : createOfflineBackupSource(deps, {
        folder,
        scratch,
        bucket: await options.openBucket?.(),
      });
  let result: BackupResult;
  try {
    const signal = AbortSignal.any([deps.signal, source.signal]);
    result = await new SnapshotWriter({ ...deps, signal }, session, source, options).run();
  } catch (error) {
    // If the server started or exited during the backup, report that as the root cause.
    const cause = deps.signal.aborted ? undefined : await source.confirm().catch((why: unknown) => why);
    await source.close(false).catch(() => {});
    throw isDomainError(cause, 'backup/broken-off') ? cause : error;
  }
  await source.close(result.isGood).catch((error: unknown) => {
    result.notes.push(`The backup is complete, but \`status\` will not show its time: ${describeError(error)}`);
  });
  return result;
}
