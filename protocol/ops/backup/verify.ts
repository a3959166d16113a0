/** Lists the snapshots in a backup target, and verifies their content against its hashes. */

import { isDomainError } from '../../runtime/errors.js';
import type { AgeKeyPair } from './age.js';
import { type DatedSnapshot, listDivergedSnapshots, toDatedSnapshot } from './ancestry.js';
import {
  BACKUP_CHECKSUM_MISMATCH_REASON,
  type BackupDeps,
  BackupSourceFileReadError,
  createProgressCounter,
  type DamagedBackupItem,
  StreamingBlobHasher,
} from './copying.js';
import { hasDamageMark, setDamageMark } from './damage-marks.js';
import { EncryptedObjects } from './objects.js';
import { withTaskPool } from './pool.js';
import { type SnapshotReferencedBackupFile, SnapshotReferencedBackupFiles } from './referenced-files.js';
import { listMissingSnapshots, readTargetContents } from './series.js';
import { type BackupSnapshot, type FileCountAndSize, isSameEncryption } from './snapshot.js';
import type { BackupTarget } from './target.js';

export type BackupSnapshotListItem =
  | { id: number; snapshot: BackupSnapshot; failedVerification?: boolean; isDiverged?: boolean; damage?: undefined }
  | { id: number; damage: DamagedBackupItem };

export interface BackupVerifyResult {
  /** Ids of the snapshots that are intact. */
  whole: number[];
  damaged: number[];
  /** The damaged items. `file` is each item's path in the target. */
  damage: (DamagedBackupItem & { file: string })[];
  checked: FileCountAndSize;
}

export async function listSnapshots(target: BackupTarget, ids: readonly number[]): Promise<BackupSnapshotListItem[]> {
  const listed: BackupSnapshotListItem[] = [];
  for (const id of ids) {
    listed.push(
      await target.snapshot(id).then(
        (snapshot) => ({ id, snapshot, failedVerification: hasDamageMark(target, id) }),
        (error: unknown) => ({ id, damage: extractBackupDamage(error) }),
      ),
    );
  }
  const diverged = listDivergedSnapshots(listed.flatMap((one) => (one.damage === undefined ? [one.snapshot] : [])));
  return listed.map((one) => (diverged.includes(one.id) ? { ...one, isDiverged: true } : one));
}

/** Returns the snapshots that can be read, oldest first. */
export async function listDatedSnapshots(target: BackupTarget): Promise<DatedSnapshot[]> {
  const dated: DatedSnapshot[] = [];
  for (const id of await target.ids()) {
    await target.snapshot(id).then((snapshot) => dated.push(toDatedSnapshot(snapshot)), extractBackupDamage);
  }
  return dated;
}

/**
 * Verifies snapshots, reading each shared file only once. Damaged files are renamed so that the next backup rewrites
 * them. With `keys`, an encrypted target's files are also decrypted. Without `only`, the snapshots that the target
 * should have and lacks count as damaged too.
 */
export async function verifyBackups(
  deps: BackupDeps,
  target: BackupTarget,
  only: readonly number[] | undefined,
  keys?: readonly AgeKeyPair[],
): Promise<BackupVerifyResult> {
  const ids = only ?? (await target.ids());
  const missing = only ? [] : listMissingSnapshots(await readTargetContents(target.path));
  const damage: BackupVerifyResult['damage'] = missing.map((id) => ({
    what: `snapshot ${id}`,
    reason: 'it is missing, as in an unfinished copy of the folder',
    file: target.snapshotFile(id),
  }));
  const snapshots: BackupSnapshot[] = [];
  const referenced = new SnapshotReferencedBackupFiles(target, deps.signal);
  const unlisted = new Map<number, string>();
  for (const id of ids) {
    try {
      const snapshot = await target.snapshot(id);
      if (
        snapshot.folder.peerId !== target.info.peerId ||
        !isSameEncryption(snapshot.encryption, target.info.encryption)
      )
        throw target.damage(`snapshot ${id}`, 'it names another owner or key than backup.json');
      snapshots.push(keys === undefined ? snapshot : await target.unlock(snapshot, keys));
    } catch (error) {
      damage.push({ ...extractBackupDamage(error), file: target.snapshotFile(id) });
    }
  }
  for (const snapshot of snapshots) {
    const problem = await referenced.add(snapshot);
    if (problem !== undefined) unlisted.set(snapshot.id, problem);
  }

  const checked: FileCountAndSize = { files: referenced.all.size, bytes: 0 };
  for (const { size } of referenced.all.values()) checked.bytes += size;
  const onBytes = createProgressCounter(deps, 'verifying', checked.bytes);
  const bad = new Map<string, SnapshotReferencedBackupFile>();
  await withTaskPool(deps.signal, async (begin) => {
    for (const [name, need] of referenced.all) {
      await begin(() =>
        checkFile(deps, target, name, need, onBytes).catch((error: unknown) => {
          damage.push({ ...extractBackupDamage(error), file: target.fileOf(need.area, name) });
          bad.set(name, need);
        }),
      );
    }
  });
  if (bad.size === 0) {
    // All backup files match their hashes, so a snapshot whose table could not be read has invalid rows. Report that
    // snapshot as damaged.
    for (const [id, reason] of unlisted) damage.push({ what: `snapshot ${id}`, reason, file: target.snapshotFile(id) });
  }

  const whole: number[] = [];
  for (const snapshot of snapshots) {
    if (!unlisted.has(snapshot.id) && !(await needsOneOf(deps, target, snapshot, bad))) whole.push(snapshot.id);
  }
  for (const [name, { area }] of bad) await target.moveAside(area, name);
  const damaged = ids.filter((id) => !whole.includes(id));
  // Some damage shows only with the private key, so a verification without it removes no mark.
  for (const id of target.isReadable ? ids : damaged) await setDamageMark(target, id, damaged.includes(id));
  damage.sort((a, b) => (a.file < b.file ? -1 : 1));
  return { whole, damaged: [...damaged, ...missing].sort((a, b) => a - b), damage, checked };
}

export async function needsOneOf(
  deps: BackupDeps,
  target: BackupTarget,
  snapshot: BackupSnapshot,
  bad: ReadonlyMap<string, SnapshotReferencedBackupFile>,
) {
  if (bad.size === 0) return false;
  const own = new SnapshotReferencedBackupFiles(target, deps.signal);
  await own.add(snapshot);
  return [...bad.keys()].some((name) => own.all.has(name));
}

async function checkFile(
  { signal }: BackupDeps,
  target: BackupTarget,
  name: string,
  { area, size, what }: SnapshotReferencedBackupFile,
  onBytes: (bytes: number) => void,
): Promise<void> {
  const objects = target.objects[area];
  const mismatch = () => target.damage(what, BACKUP_CHECKSUM_MISMATCH_REASON);
  try {
    if (objects instanceof EncryptedObjects) {
      if (!(await objects.matchesChecksum(name))) throw mismatch();
      if (!target.isReadable) return onBytes(size);
    }
    if (area !== 'blobs') {
      await target[area].piece(name, what);
      return onBytes(size);
    }
    const hash = new StreamingBlobHasher();
    for await (const _ of hash.through(objects.read(name, size), onBytes)) signal.throwIfAborted();
    if (!hash.is({ blob: target.naming.blobOfName(name), size })) throw mismatch();
  } catch (error) {
    throw error instanceof BackupSourceFileReadError ? target.readError(error, what) : error;
  }
}

/** Extracts the details of a `backup/damaged` error, and rethrows any other error. */
export function extractBackupDamage(error: unknown): DamagedBackupItem {
  if (!isDomainError(error, 'backup/damaged')) throw error;
  return { what: String(error.data.what), reason: String(error.data.reason) };
}
