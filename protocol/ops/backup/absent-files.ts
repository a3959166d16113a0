/** Finds the files that snapshots need and their target lacks, without reading content, and so without a key. */
import { dirname } from 'node:path';
import type { BackupDeps } from './copying.js';
import type { SnapshotReferencedBackupFile } from './referenced-files.js';
import { BackupTarget, readdirOrEmpty } from './target.js';

type FilesByName = ReadonlyMap<string, SnapshotReferencedBackupFile>;

/** Returns the absent files, and those of them that `verify` has not moved aside. A file of the wrong length is absent. */
export async function findAbsentFiles(
  deps: BackupDeps,
  { path, info }: BackupTarget,
  needed: FilesByName,
  { comparesLengths }: { comparesLengths: boolean },
): Promise<{ absent: FilesByName; unexplained: FilesByName }> {
  // The caller's listings predate the files that its backup has written.
  const { objects } = await BackupTarget.open(deps, path, info.kind);
  const absent = new Map<string, SnapshotReferencedBackupFile>();
  const unexplained = new Map(absent);
  const movedAside = new Map<string, string[]>();
  for (const [name, need] of needed) {
    deps.signal.throwIfAborted();
    const area = objects[need.area];
    // Pieces are compressed, so their lengths are unknown.
    const size = need.area === 'blobs' ? need.size : undefined;
    if (comparesLengths ? await area.has(name, size) : area.isListed(name)) continue;
    absent.set(name, need);
    const folder = dirname(area.fileOf(name));
    const damaged = movedAside.get(folder) ?? (await readdirOrEmpty(folder)).filter((one) => one.endsWith('.damaged'));
    movedAside.set(folder, damaged);
    if (!damaged.some((file) => file.startsWith(`${name}.`))) unexplained.set(name, need);
  }
  return { absent, unexplained };
}
