/** Examines a target's path before a backup writes there, and for `doctor`. */
import { mkdir, readFile } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { type DataFolder, writeDurably } from '../../runtime/data-folder.js';
import { type DatedSnapshot, getFolderAncestry, isAncestor, toDatedSnapshot } from './ancestry.js';
import type { BackupKey } from './encryption.js';
import { backupErrors } from './errors.js';
import {
  findOutdatedTarget,
  hasTargetVanished,
  isSamePlace,
  type KnownTarget,
  type TargetFacts,
  type TargetPlace,
  updateKnownTargets,
} from './known-targets.js';
import { BACKUP_OWNER_FILE, describeNewTarget, reconstructOwnerFile } from './owner-file.js';
import { readFolderHistory, readRecordedTargets } from './record.js';
import { BACKUP_SERIES_FILE, findTargetGap, getLastSnapshotId, readTargetContents } from './series.js';
import { fromSnapshotFile } from './snapshot-file.js';
import { BACKUP_CONTENT_FOLDERS } from './target.js';
import { readTargetPlace } from './target-disk.js';

const TARGET_PARTS: readonly string[] = [BACKUP_SERIES_FILE, 'snapshots', ...BACKUP_CONTENT_FOLDERS];

export async function inspectTarget(dataFolder: string, path: string) {
  const contents = await readTargetContents(path);
  const place = await readTargetPlace(dataFolder, path);
  const recorded = readRecordedTargets(dataFolder);
  const known = recorded.known.filter((one) => isSamePlace(one, place));
  const isListed = recorded.hasBackup && [path, place.realPath].some((one) => recorded.paths.includes(one));
  const isKnown = isListed || known.length > 0;
  const hasOwnerFile = contents.names.includes(BACKUP_OWNER_FILE);
  const hasParts = contents.names.some((name) => TARGET_PARTS.includes(name));
  const facts: TargetFacts = {
    ...{ place, known, isListed, isBlank: !hasOwnerFile && !hasParts },
    ...{ series: contents.series?.id, lastId: getLastSnapshotId(contents) },
  };
  const lacksOwnerFile = isKnown && hasParts && !hasOwnerFile;
  // Without `series.json`, a target that has lost its snapshots looks like one whose first backup was interrupted.
  const lacksSnapshots =
    facts.lastId === 0 && !contents.series && !facts.isBlank && (isKnown || (hasParts && recorded.hasBackup));
  const gap =
    (lacksOwnerFile ? `${BACKUP_OWNER_FILE} is missing` : undefined) ??
    findTargetGap(contents) ??
    findOutdatedTarget(facts) ??
    (lacksSnapshots ? 'the folder has no snapshot' : undefined);
  return { ...facts, contents, isKnown, lacksOwnerFile, hasVanished: hasTargetVanished(facts), gap };
}

/** Whether the data folder descends from one of a target's snapshots `ids`. */
export async function hasOwnSnapshot(folder: DataFolder, path: string, ids: readonly number[]): Promise<boolean> {
  const history = readFolderHistory(folder);
  const all: DatedSnapshot[] = [];
  for (const id of ids.toReversed()) {
    const found = fromSnapshotFile(await readFile(join(path, 'snapshots', `${id}.json`)));
    if (typeof found === 'string') continue;
    // Usually the newest settles it, so that a slow disk is not read further.
    if (isAncestor(found, history.ancestry ?? [])) return true;
    all.unshift(toDatedSnapshot({ ...found, id }));
  }
  const ancestry = getFolderAncestry(history, all);
  return all.some((one) => isAncestor(one, ancestry));
}

/**
 * Makes the checks that must precede the creation of a target. The others need its lock (target-session.ts).
 * @throws `backup/vanished`, `backup/incomplete`
 */
export async function admitTargetPlace(
  folder: DataFolder,
  target: string,
  { acceptsTarget, key }: { acceptsTarget: boolean; key: BackupKey | undefined },
): Promise<{ place: TargetPlace; wasBlank: boolean }> {
  const { place, isBlank, isKnown, hasVanished, lacksOwnerFile, gap = '' } = await inspectTarget(folder.path, target);
  if (hasVanished && !acceptsTarget) throw backupErrors('vanished', { target });
  if (lacksOwnerFile) {
    if (!acceptsTarget) throw backupErrors('incomplete', { target, reason: gap });
    const info = (await reconstructOwnerFile(target, folder.info.kind)) ?? describeNewTarget(folder.info, key);
    writeDurably(target, BACKUP_OWNER_FILE, `${JSON.stringify(info, null, 2)}\n`);
  }
  // A blank disk lacks the folders above the target too.
  if (isKnown) await mkdir(dirname(target), { recursive: true });
  return { place, wasBlank: isBlank };
}

/** Returns the record with which a restored folder knows the target that it came from. */
export async function describeRestoredTarget(dataFolder: string, target: string): Promise<KnownTarget[]> {
  const contents = await readTargetContents(target);
  const found = { series: contents.series?.id, lastId: getLastSnapshotId(contents) };
  return updateKnownTargets([], await readTargetPlace(dataFolder, target), found);
}
