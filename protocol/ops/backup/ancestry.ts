/**
 * Decides which snapshots a copy of a data folder descends from, without I/O. A restore, a copied folder or a file
 * system that was put back writes under the original's peer id, so that id cannot tell them apart.
 * See docs/design/decisions/141-known-backup-targets.md.
 */
import type { BackupAncestry, BackupSnapshot, SnapshotOrigin } from './snapshot.js';

/** Beyond this number the oldest spans are dropped. Their snapshots then count as another copy's, and are kept. */
const SPANS_MAX = 100;
/** The writer of a small, encrypted snapshot of 0.5.0, which shows no store id. */
const UNKNOWN_WRITER = '';

export type DatedSnapshot = Pick<BackupSnapshot, 'id' | 'takenAt' | 'folder' | 'chain' | 'origin'>;

export interface FolderHistory {
  storeId: string;
  /** Identifies this copy of the data folder, as `STORE_ID/INODE`. */
  copy: string;
  /** Undefined if the folder's last record is from 0.5.0 or earlier. */
  ancestry: BackupAncestry | undefined;
  lastBackupAt: number | undefined;
  /** The time of the snapshot that the folder was restored from. */
  restoredFromAt: number | undefined;
}

/** Drops a snapshot's tables, so that all snapshots of a target fit into memory. */
export function toDatedSnapshot({ id, takenAt, folder, chain, origin }: BackupSnapshot): DatedSnapshot {
  return { id, takenAt, folder, chain, origin };
}

function getWriter({ origin, folder, chain }: DatedSnapshot): string {
  return origin?.writer ?? (typeof folder.storeId === 'string' ? folder.storeId : (chain?.storeId ?? UNKNOWN_WRITER));
}

const getOrder = ({ origin, takenAt }: DatedSnapshot) => origin?.order ?? takenAt;

/** A span that names a copy without a target holds for all of its targets. */
export function isAncestor(snapshot: DatedSnapshot, ancestry: BackupAncestry): boolean {
  const [writer, order] = [getWriter(snapshot), getOrder(snapshot)];
  const [store, inode] = writer.split('/');
  const names = [writer, `${store}/${inode}`];
  return ancestry.some((span) => names.includes(span.writer) && span.from <= order && order <= span.until);
}

/** Returns the snapshots that `snapshot` descends from, and itself. `all` are those of its target, oldest first. */
export function getSnapshotAncestry(
  snapshot: DatedSnapshot,
  all: readonly DatedSnapshot[],
  restoredFromAt = snapshot.folder.copiedAfter,
): BackupAncestry {
  if (snapshot.origin !== undefined) return snapshot.origin.ancestry;
  // A snapshot of 0.5.0 or earlier descends from the earlier ones of its store, and from the source of its restore.
  const writer = getWriter(snapshot);
  const earlier = all.filter(({ id }) => id < snapshot.id);
  const forkAt = typeof restoredFromAt === 'number' ? restoredFromAt : undefined;
  const sameStore = earlier.filter((one) => getWriter(one) === writer);
  const until = sameStore.reduce((latest, { takenAt }) => Math.max(latest, takenAt), snapshot.takenAt);
  const beforeDowngrade = earlier.findLast(({ origin }) => origin?.writer.startsWith(`${writer}/`));
  const source = earlier.find(({ takenAt }) => takenAt === forkAt);
  return mergeAncestries(
    [{ writer, from: writer === UNKNOWN_WRITER ? snapshot.takenAt : 0, until }],
    [{ writer: UNKNOWN_WRITER, from: 0, until: forkAt ?? until }],
    beforeDowngrade?.origin?.ancestry ?? [],
    source === undefined ? [] : getSnapshotAncestry(source, earlier),
  );
}

/** Returns the snapshots that a data folder descends from: those in its record, and what a target's snapshots add. */
export function getFolderAncestry(folder: FolderHistory, all: readonly DatedSnapshot[]): BackupAncestry {
  const known = folder.ancestry ?? inferAncestry(folder, all);
  const isOwn = (one: DatedSnapshot) =>
    isAncestor(one, known) || (one.origin?.isUnrecorded === true && one.origin.writer.startsWith(`${folder.copy}/`));
  const newest = all.findLast((one) => one.origin !== undefined && isOwn(one));
  return mergeAncestries(known, newest?.origin?.ancestry ?? [], inferRestoredAncestry(folder, known, all));
}

/** An earlier release has recorded only the time of the last backup. */
function inferAncestry(folder: FolderHistory, all: readonly DatedSnapshot[]): BackupAncestry {
  const { storeId, copy, lastBackupAt: until, restoredFromAt } = folder;
  if (until === undefined) return [];
  const last = all.find(({ takenAt }) => takenAt === until);
  return [
    { writer: storeId, from: 0, until },
    { writer: copy, from: 0, until },
    { writer: UNKNOWN_WRITER, from: 0, until: restoredFromAt ?? until },
    ...(last === undefined
      ? []
      : getSnapshotAncestry(last, all, restoredFromAt === until ? undefined : restoredFromAt)),
  ];
}

/**
 * An earlier release has recorded only the time of the restored snapshot. That snapshot may be on another disk, so
 * the last one before it stands in for it.
 */
function inferRestoredAncestry(
  { storeId, restoredFromAt }: FolderHistory,
  known: BackupAncestry,
  all: readonly DatedSnapshot[],
): BackupAncestry {
  if (restoredFromAt === undefined) return [];
  const isSourceKnown = known.some(
    ({ writer, until }) => writer !== UNKNOWN_WRITER && !writer.startsWith(storeId) && until >= restoredFromAt,
  );
  if (isSourceKnown) return [];
  const source = all.findLast(({ takenAt }) => takenAt <= restoredFromAt);
  return source === undefined ? [] : getSnapshotAncestry(source, all);
}

/** Returns the origin of the snapshot that a data folder with this ancestry is about to write. */
export function createSnapshotOrigin(
  { writer, ancestry }: { writer: string; ancestry: BackupAncestry },
  takenAt: number,
  all: readonly DatedSnapshot[],
): SnapshotOrigin {
  const spans = ancestry.filter((span) => span.writer === writer);
  const written = all.filter((one) => getWriter(one) === writer).map(getOrder);
  const latest = [...written, ...spans.map(({ until }) => until)].reduce((a, b) => Math.max(a, b), -1);
  const order = Math.max(takenAt, latest + 1);
  // If no span ends at the latest, a clone with the same inode has written since. A new span leaves its snapshots out.
  const from = spans.find(({ until }) => until === latest)?.from ?? order;
  return { writer, order, ancestry: mergeAncestries(ancestry, [{ writer, from, until: order }]) };
}

function mergeAncestries(...ancestries: BackupAncestry[]): BackupAncestry {
  const spans = ancestries.flat().sort((a, b) => a.until - b.until);
  const longest = new Map(spans.map((span) => [`${span.writer} ${span.from}`, span]));
  return [...longest.values()].sort((a, b) => a.until - b.until).slice(-SPANS_MAX);
}

/** Returns the ids of the snapshots that other copies wrote after they diverged from the writer of the newest. */
export function listDivergedSnapshots(all: readonly DatedSnapshot[]): number[] {
  const newest = all.at(-1);
  const ancestry = newest === undefined ? [] : getSnapshotAncestry(newest, all);
  return all.filter((one) => !isAncestor(one, ancestry)).map(({ id }) => id);
}
