/**
 * Compares what is at a target's path with what the data folder last wrote there, without I/O. A path can have several
 * targets, because disks are rotated. See docs/design/decisions/141-known-backup-targets.md.
 */
import { z } from 'zod';

export const knownTargetSchema = z.object({
  path: z.string(),
  realPath: z.string(),
  mountPoint: z.string(),
  /** Identifies the mounted folder. Absent if its file system does not store times of creation. */
  disk: z.string().optional(),
  /** Whether the file system is that of the data folder or of the operating system. */
  isOnOwnDisk: z.boolean(),
  /** The id in the target's `series.json`. Absent after a restore from a target of an earlier release. */
  series: z.string().optional(),
  /** The number of the target's last snapshot. */
  lastId: z.number().int().nonnegative(),
  /** The first and the last of the data folder's backups that used this target, counted over all targets. */
  turns: z.tuple([z.number(), z.number()]),
});
export type KnownTarget = z.output<typeof knownTargetSchema>;

export interface TargetPlace extends Omit<KnownTarget, 'series' | 'lastId' | 'turns'> {
  /** Whether the disk is mounted at the target or at its parent, or holds nothing else. */
  isDedicated: boolean;
}

export interface TargetFacts {
  place: TargetPlace;
  /** The records for this path, the latest last. */
  known: readonly KnownTarget[];
  /** Whether the folder has a backup and lists this path, which is all that an earlier release records. */
  isListed: boolean;
  /** Whether the folder is missing, or holds no part of a target. */
  isBlank: boolean;
  series: string | undefined;
  lastId: number;
}

export function isSamePlace(a: Pick<KnownTarget, 'path' | 'realPath'>, b: typeof a): boolean {
  return a.path === b.path || a.realPath === b.realPath;
}

/** Whether the backups that belong at this path are absent, and no other disk was mounted in their place. */
export function hasTargetVanished({ place, known, isListed, isBlank, series }: TargetFacts): boolean {
  const latest = known.at(-1);
  if (latest === undefined) return isListed && isBlank && (place.isOnOwnDisk || !place.isDedicated);
  const isUnmounted =
    (place.mountPoint !== latest.mountPoint && latest.mountPoint.startsWith(place.mountPoint.replace(/\/?$/, '/'))) ||
    // A container still has a mount where its host has lost one.
    (place.isOnOwnDisk && !latest.isOnOwnDisk);
  // An earlier release may have left a second target under the mount point.
  if (!isBlank) return isUnmounted && series !== latest.series;
  if (isUnmounted || place.mountPoint === '/' || (place.isOnOwnDisk && !place.isDedicated)) return true;
  if (place.disk === undefined) return place.isOnOwnDisk || !place.isDedicated;
  return known.some(({ disk }) => disk === place.disk);
}

/** Says how a target is behind the data folder's record of it. A copy on another disk may be, as it is rotated. */
export function findOutdatedTarget({ place, known, series, lastId }: TargetFacts): string | undefined {
  const record = known.find((one) => one.series === series && one.disk === place.disk);
  if (series === undefined || record === undefined || record.lastId <= lastId) return undefined;
  return `the folder lacks snapshot ${record.lastId}, which it had at this data folder's last backup or restore`;
}

/** Returns the records after a backup has used a target. */
export function updateKnownTargets(
  known: readonly KnownTarget[],
  { isDedicated: _, ...place }: TargetPlace,
  { series, lastId }: Pick<KnownTarget, 'series' | 'lastId'>,
): KnownTarget[] {
  const turn = (known.at(-1)?.turns[1] ?? 0) + 1;
  const first = known.find((one) => isSamePlace(one, place))?.turns[0] ?? turn;
  const others = known.filter((one) => !isSamePlace(one, place) || one.series !== series);
  return [...others, { ...place, series, lastId, turns: [first, turn] }];
}

/**
 * Returns the path of the last backup, and those that take turns with it. A path that it has replaced is left out. A
 * single backup to a path replaces none, and counts only while it is the last. A path that has rested for longer than it
 * was in use has been given up.
 */
export function listPathsInUse(known: readonly KnownTarget[]): string[] {
  const since = known.findLast(({ turns: [first, last] }) => first < last)?.turns[0] ?? 0;
  const now = known.at(-1)?.turns[1] ?? 0;
  const inUse = known.filter(({ turns: [first, last] }) => last >= since && now - last <= last - first);
  return [...new Set(inUse.map(({ path }) => path))];
}
