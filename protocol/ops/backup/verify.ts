/** Lists the snapshots in a backup target, and verifies their content against its hashes. */

import { isDomainError } from '../../runtime/errors.js';
import { CHUNK_BYTES } from '../../wire/limits.js';
import { type BackupDeps, BlobHash, type Damage, meter, piecesIn, ReadFailure, WRONG_BYTES } from './copying.js';
import { type Need, Needs } from './needs.js';
import { inPool } from './pool.js';
import type { Amount, Snapshot } from './snapshot.js';
import type { Target } from './target.js';

export type Listed = { id: number; snapshot: Snapshot; damage?: undefined } | { id: number; damage: Damage };

export interface Verified {
  /** Ids of the snapshots that are intact. */
  whole: number[];
  damaged: number[];
  /** The damaged items. `file` is each item's path in the target. */
  damage: (Damage & { file: string })[];
  checked: Amount;
}

export async function listSnapshots(target: Target, ids: readonly number[]): Promise<Listed[]> {
  const listed: Listed[] = [];
  for (const id of ids) {
    listed.push(
      await target.snapshot(id).then(
        (snapshot) => ({ id, snapshot }),
        (error: unknown) => ({ id, damage: damageIn(error) }),
      ),
    );
  }
  return listed;
}

/**
 * Verifies snapshots, reading each shared file only once. Damaged files are renamed so that the next backup rewrites
 * them.
 */
export async function verify(deps: BackupDeps, target: Target, ids: readonly number[]): Promise<Verified> {
  const damage: Verified['damage'] = [];
  const snapshots: Snapshot[] = [];
  const referenced = new Needs(target, deps.signal);
  const unlisted = new Map<number, string>();
  for (const listed of await listSnapshots(target, ids)) {
    if (listed.damage !== undefined) {
      damage.push({ ...listed.damage, file: target.snapshotFile(listed.id) });
      continue;
    }
    snapshots.push(listed.snapshot);
    const problem = await referenced.add(listed.snapshot);
    if (problem !== undefined) unlisted.set(listed.id, problem);
  }

  const checked: Amount = { files: referenced.all.size, bytes: 0 };
  for (const { size } of referenced.all.values()) checked.bytes += size;
  const onBytes = meter(deps, 'verifying', checked.bytes);
  const bad = new Map<string, Need>();
  await inPool(deps.signal, async (begin) => {
    for (const [name, need] of referenced.all) {
      await begin(() =>
        checkFile(deps, target, name, need, onBytes).catch((error: unknown) => {
          damage.push({ ...damageIn(error), file: target.fileOf(need.area, name) });
          bad.set(name, need);
        }),
      );
    }
  });
  if (bad.size === 0) {
    // All hashes match, so any unreadable table has invalid rows. Report its snapshot as damaged.
    for (const [id, reason] of unlisted) damage.push({ what: `snapshot ${id}`, reason, file: target.snapshotFile(id) });
  }

  const whole: number[] = [];
  for (const snapshot of snapshots) {
    if (!unlisted.has(snapshot.id) && !(await needsOneOf(deps, target, snapshot, bad))) whole.push(snapshot.id);
  }
  for (const [name, { area }] of bad) await target.moveAside(area, name);
  damage.sort((a, b) => (a.file < b.file ? -1 : 1));
  return { whole, damaged: ids.filter((id) => !whole.includes(id)), damage, checked };
}

async function needsOneOf(deps: BackupDeps, target: Target, snapshot: Snapshot, bad: ReadonlyMap<string, Need>) {
  if (bad.size === 0) return false;
  const own = new Needs(target, deps.signal);
  await own.add(snapshot);
  return [...bad.keys()].some((name) => own.all.has(name));
}

async function checkFile(
  { signal }: BackupDeps,
  target: Target,
  name: string,
  { area, size, what }: Need,
  onBytes: (bytes: number) => void,
): Promise<void> {
  if (area === 'pieces') {
    await target.piece(name, what);
    return onBytes(size);
  }
  const hash = new BlobHash();
  try {
    for await (const _ of hash.through(piecesIn(target.fileOf(area, name), CHUNK_BYTES), onBytes)) {
      signal.throwIfAborted();
    }
  } catch (error) {
    throw error instanceof ReadFailure ? target.readError(error, what) : error;
  }
  if (!hash.is({ blob: name, size })) throw target.damage(what, WRONG_BYTES);
}

/** Extracts the details of a `backup/damaged` error, and rethrows any other error. */
export function damageIn(error: unknown): Damage {
  if (!isDomainError(error, 'backup/damaged')) throw error;
  return { what: String(error.data.what), reason: String(error.data.reason) };
}
