/** Where a job that does not run belongs now. Pure: the log and what this node knows in, a place with its reason out. */

import { isUnable } from '../../../protocol/account/outcome-rank.js';
import type { AccountView, JobRecord } from '../../../protocol/account/records.js';
import type { Lack } from '../../toolbox/capabilities.js';
import { operationOf } from '../collection-ops/operations.js';
import { operationReadiness } from '../collection-ops/readiness.js';
import { NODE_PARAMETER } from '../data-managers/data-managers.js';
import { lentAttempt } from '../lending/fence.js';
import type { EndWithout } from '../outputs/outcome.js';
import type { JobConversion } from '../submit/conversions.js';
import { uploadNode } from '../submit/submission.js';
import { CRASHES_MAX, crashedTooOften, type TrackedJob } from '../tracked.js';
import { type ReadinessFacts, readiness } from './readiness.js';

export type Place =
  /** It has ended; this node need not remember it. */
  | { in: 'nowhere' }
  /** It is to be ended without a run. */
  | { in: 'outcome'; end: EndWithout; reason: string }
  | { in: 'queue' }
  /** The inputs are ready, but this node lacks the tool, its programs or reference data. */
  | { in: 'lacking'; lack: Lack }
  /** The node does it itself, at once: node/jobs/collection-ops. */
  | { in: 'operation' }
  | { in: 'elsewhere'; peer: string; reason: string; lender?: string }
  | {
      in: 'waiting' | 'paused';
      /** The deleted inputs. The job is placed again when one of them changes. */
      deleted?: string[] | undefined;
      reason: string;
      jobs: string[];
      blobs: string[];
      /** The sizes of those blobs, where known. */
      sizes?: ReadonlyMap<string, number> | undefined;
      /** Conversions that it waits for and nobody has begun. */
      convert?: readonly JobConversion[];
    };

export interface PlaceFacts extends ReadinessFacts {
  isHome: boolean;
  lackOf?(job: JobRecord): Lack | undefined;
  isExpression?(job: JobRecord): boolean;
}

export function placeOf(
  item: Pick<TrackedJob, 'crashes' | 'note'>,
  job: JobRecord | undefined,
  view: AccountView,
  facts: PlaceFacts,
): Place {
  if (job === undefined) return { in: 'nowhere' };
  // An upload that another node gave up for want of its bytes is still to be taken in where they are.
  const isOpen = job.outcome === undefined || (item.note.fetch !== undefined && isUnable(job.outcome));
  if (!isOpen) return { in: 'nowhere' };
  if (job.cancelled) return { in: 'outcome', end: 'deleted', reason: job.cancelReason ?? 'The job was cancelled.' };
  if (item.crashes >= CRASHES_MAX) {
    return { in: 'outcome', end: 'error', reason: crashedTooOften(item.crashes, 'the node ended') };
  }
  // An upload's bytes are here and nowhere else: it runs here whoever is home, and is reported there.
  if (item.note.fetch !== undefined) return { in: 'queue' };
  const { elsewhere } = item.note;
  const lent = lentAttempt(job);
  if (lent !== undefined && lent.executor === elsewhere) {
    const { executor: peer, lender } = lent;
    return { in: 'elsewhere', peer, lender, reason: `runs at ${lender}, which lends a slot` };
  }
  if (typeof elsewhere === 'string') return { in: 'elsewhere', peer: elsewhere, reason: 'runs on at its former home' };
  const holder = uploadNode(job);
  if (holder === facts.peerId) {
    const reason = 'The uploaded bytes are no longer on this node. Upload them again.';
    return { in: 'outcome', end: 'unable', reason };
  }
  if (holder !== undefined) {
    return { in: 'elsewhere', peer: holder, reason: 'waits for the node that holds the uploaded bytes' };
  }
  if (!facts.isHome) {
    return { in: 'waiting', reason: "waits for the account's home to be here again", jobs: [], blobs: [] };
  }
  if ((job.params[NODE_PARAMETER] ?? facts.peerId) !== facts.peerId) {
    const reason = 'this data manager fills the tables of another node, and goes on when your account is back there';
    return { in: 'paused', reason, jobs: [], blobs: [] };
  }
  const operation = operationOf(job.tool);
  const ready = operation ? operationReadiness(view, job, operation, facts) : readiness(view, job, facts);
  const lack = ready.is === 'ready' && !operation ? facts.lackOf?.(job) : undefined;
  if (lack)
    return item.note.loan ? { in: 'outcome', end: 'unable', reason: `it needs ${lack.text}` } : { in: 'lacking', lack };
  switch (ready.is) {
    case 'ready':
      return { in: operation || facts.isExpression?.(job) ? 'operation' : 'queue' };
    case 'failed':
      return { in: 'outcome', end: 'error', reason: ready.reason };
    case 'fetching':
      return { in: 'waiting', reason: ready.reason, jobs: [], blobs: ready.blobs, sizes: ready.sizes };
    case 'waiting':
      return {
        in: 'waiting',
        reason: ready.reason,
        jobs: ready.jobs,
        blobs: [],
        ...(ready.convert?.length ? { convert: ready.convert } : {}),
      };
    default:
      return { in: ready.is, reason: ready.reason, jobs: ready.jobs, blobs: [], deleted: ready.deleted };
  }
}
