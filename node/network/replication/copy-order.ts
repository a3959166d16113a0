/** Decides in which order a node sends its copies (docs/design/decisions/132-order-of-copies.md). */

/** What the loss of a file would cost: an upload cannot be computed again, and a result usually can. */
export type FileWorth = 'upload' | 'result' | 'deleted';

/** The most urgent comes first. A `refill` gives the repository a file that has its copies elsewhere. */
const COPY_RANKS = [
  'log',
  'first-upload',
  'first-result',
  'further',
  'repair',
  'first-deleted',
  'further-deleted',
  'repair-deleted',
  'refill',
] as const;
export type CopyRank = (typeof COPY_RANKS)[number];

/** The copies that share a backlog. */
export type CopyKind = 'first' | 'further' | 'repair' | 'refill';

/** Files of one rank and similar size, which share a queue. */
export interface CopyClass {
  rank: CopyRank;
  sizeClass: number;
}

const SMALLEST_CLASS_BYTES = 2 ** 20;
const SIZE_CLASS_FACTOR = 8;

export function rankCopy(kind: CopyKind, worth: FileWorth): CopyRank {
  if (kind === 'first') return `first-${worth}`;
  return worth === 'deleted' && kind !== 'refill' ? `${kind}-deleted` : kind;
}

export function listRanks(kind: CopyKind): CopyRank[] {
  return COPY_RANKS.filter((rank) => rank.startsWith(kind));
}

export function isFirstCopy(rank: CopyRank): boolean {
  return rank.startsWith('first');
}

/** Whether the bandwidth limit for repairs applies. */
export function isRepairCopy(rank: CopyRank): boolean {
  return rank === 'refill' || rank.startsWith('repair');
}

export function getSizeClass(bytes: number): number {
  return Math.max(0, Math.ceil(Math.log2(bytes / SMALLEST_CLASS_BYTES) / Math.log2(SIZE_CLASS_FACTOR)));
}

/**
 * Returns a negative number if `b` must wait for `a`, and 0 if they may share the link. Among first copies, smaller
 * files go first. A departing node sends even the first copies of deleted data before any second copy.
 */
export function compareCopies(a: CopyClass, b: CopyClass, isDeparting: boolean): number {
  const positionOf = (rank: CopyRank) =>
    isDeparting && rank === 'first-deleted' ? COPY_RANKS.indexOf('further') - 0.5 : COPY_RANKS.indexOf(rank);
  return positionOf(a.rank) - positionOf(b.rank) || (isFirstCopy(a.rank) ? a.sizeClass - b.sizeClass : 0);
}

export interface CopyTarget {
  peer: string;
  /** Whether the first copy is already queued for it, or under way. */
  isFirst: boolean;
  bytesPerSecond: number | undefined;
}

/** Chooses which of a file's responding targets gets the first copy: the preferred one, unless another is far faster. */
export function chooseFirstTarget(targets: readonly CopyTarget[]): string | undefined {
  const [preferred] = targets;
  const fastEnough = 2 * (preferred?.bytesPerSecond ?? Number.POSITIVE_INFINITY);
  const faster = targets.find(({ bytesPerSecond = 0 }) => bytesPerSecond > fastEnough);
  return (targets.find(({ isFirst }) => isFirst) ?? faster ?? preferred)?.peer;
}
