/**
 * Decides whether an operator may delete a node's copy of a purged blob before its grace period ends, and otherwise
 * what the blob waits for. docs/design/decisions/144-reclaiming-space.md explains why no referenced content is lost.
 */
import { WRONG_CLOCK_SKEW_THRESHOLD_MS } from '../runtime/cautious-clock.js';
import { type BlobDeletionDecision, DATASET_COPY_AFTER_PURGE_MS_MAX, decideWithoutGrace } from './decision.js';

/** Why an unreferenced blob is still stored. Only `grace-period` allows an early deletion. */
export const DELETION_WAIT_CAUSES = [
  'grace-period',
  'reports',
  'job',
  'large-change',
  'import',
  'backup',
  'paused',
  'folder',
  'no-coordinator',
  'received-since',
  'not-purged',
  'next-sweep',
] as const;
export type DeletionWaitCause = (typeof DELETION_WAIT_CAUSES)[number];

export interface DeletionWait {
  cause: DeletionWaitCause;
  /** The earliest end of the wait, if time is a part of it. */
  until?: number;
  /** The members whose reports are missing. */
  members?: readonly string[];
}

/** The purge of a dataset that had a blob. */
export interface BlobPurge {
  dataset: string;
  /** When the log that is asked applied the purge, in Unix milliseconds. */
  at: number;
}

/** What the repository's logs say about a blob, with the verdict on all conditions but the grace period. */
export interface NetworkBlobFacts {
  verdict: BlobDeletionDecision;
  endedAt: number | undefined;
  purge: BlobPurge | undefined;
}

export interface ReclaimFacts {
  keptAt: number;
  /** When the last reference in this node's logs ended. */
  endedAt: number | undefined;
  /** The last purge in this node's logs. `isOwn` if this node serves its account. */
  purge: (BlobPurge & { isOwn: boolean }) | undefined;
  /** The end of the shorter grace period, if only purged intermediates had the blob. */
  intermediateUntil?: number | undefined;
  network: NetworkBlobFacts | 'standalone' | 'unreachable';
  /** What keeps this node from deleting the blob at the moment. */
  obstacle: 'import' | 'backup' | 'paused' | 'folder' | undefined;
}

export interface ReclaimContext {
  now: number;
  graceMs: number;
  busySince: number | undefined;
}

/** Decides about a blob that no account of this node needs. Returns undefined if the network needs it. */
export function decideReclaim(facts: ReclaimFacts, context: ReclaimContext): DeletionWait | undefined {
  const { keptAt, network, obstacle } = facts;
  const remote = typeof network === 'string' ? undefined : network;
  const verdict = remote?.verdict;
  if (verdict?.may === 'stay' && verdict.because === 'needed') return undefined;
  const lastUse = Math.max(keptAt, facts.endedAt ?? 0, remote?.endedAt ?? 0);
  const graceEnd = lastUse + context.graceMs;
  const purgedAt = findPurgeTime(facts, context.now);
  const isPurged = purgedAt !== undefined && keptAt < purgedAt;
  if (!isPurged && context.now < graceEnd)
    return { cause: purgedAt === undefined ? 'not-purged' : 'received-since', until: graceEnd };
  if (obstacle !== undefined) return { cause: obstacle };
  if (network === 'unreachable') return { cause: 'no-coordinator' };
  if (decideWithoutGrace(lastUse, { ...context, reports: [] }).may === 'stay') return { cause: 'job' };
  if (verdict?.may === 'stay') {
    if (verdict.because !== 'reports') return { cause: 'job' };
    return { cause: 'reports', until: lastUse + DATASET_COPY_AFTER_PURGE_MS_MAX, members: verdict.of };
  }
  return isPurged ? { cause: 'grace-period', until: facts.intermediateUntil ?? graceEnd } : { cause: 'next-sweep' };
}

/**
 * Returns the time of the blob's last purge. Each log records when the purge arrived there, which at a node that was
 * absent can be much later. A time in the future was written under a wrong clock, and proves nothing.
 */
export function findPurgeTime({ purge, network }: Pick<ReclaimFacts, 'purge' | 'network'>, now: number) {
  const remote = typeof network === 'string' ? undefined : network.purge;
  const at = purge && remote ? combinePurgeTimes(purge, remote) : (purge ?? remote)?.at;
  return at !== undefined && at <= now + WRONG_CLOCK_SKEW_THRESHOLD_MS ? at : undefined;
}

function combinePurgeTimes(local: BlobPurge & { isOwn: boolean }, remote: BlobPurge): number {
  if (local.dataset === remote.dataset) return Math.min(local.at, remote.at);
  return local.isOwn ? Math.max(local.at, remote.at) : remote.at;
}
