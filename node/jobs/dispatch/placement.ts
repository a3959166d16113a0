/**
 * Decides how to schedule a job that is not running, from the account log and this node's state. Has no side effects.
 */

import { wasJobUnableToRun } from '../../../protocol/account/outcome-rank.js';
import type { AccountView, JobRecord } from '../../../protocol/account/records.js';
import { describeError } from '../../../protocol/runtime/errors.js';
import { isHistoryImportJob } from '../../data/model-store/import-job.js';
import { getCopyAccess } from '../../data/sharing/copy-control.js';
import { controlledCopyErrors } from '../../data/sharing/errors.js';
import type { MissingToolOrReferenceData } from '../../toolbox/capabilities.js';
import { findCollectionOperation } from '../collection-ops/operations.js';
import { DATA_MANAGER_NODE_PARAMETER } from '../data-managers/data-managers.js';
import type { JobEndWithoutResult } from '../outputs/outcome.js';
import { getRemoteExecutor } from '../queue/place.js';
import { formatTooManyLostAttemptsMessage, JOB_LOST_ATTEMPTS_MAX, type TrackedJob } from '../queue/tracked.js';
import { getLatestLentAttempt } from '../rules/fence.js';
import { findClosedInput } from '../rules/job-inputs.js';
import type { JobInputConversion } from '../submit/conversions.js';
import { getUploadSourceNode } from '../submit/submission.js';
import { getTransferNode } from '../submit/transfer-plan.js';
import {
  checkInputReadiness,
  checkOperationInputs,
  type JobInputReadiness,
  type JobInputReadinessContext,
} from './inputs/readiness.js';
import type { RecomputeWork } from './recompute/readiness.js';

export type JobSchedulingDecision =
  /** The job has finished, so this node can stop tracking it. */
  | { in: 'nowhere' }
  /** The job must be finished without running. `original` is the job that could not make an input again. */
  | { in: 'outcome'; end: JobEndWithoutResult; reason: string; original?: JobRecord }
  | { in: 'queue' }
  /** The job could run, but first looks for a published result (reuse/). */
  | { in: 'reuse' }
  /** The inputs are ready, but this node lacks the tool, its programs or reference data. */
  | { in: 'lacking'; lack: MissingToolOrReferenceData }
  /** The job is a collection operation or expression, which the node runs immediately (collection-ops/). */
  | { in: 'operation' }
  /** The job copies its inputs to a file source, which the home node does itself (export-jobs.ts). */
  | { in: 'export' }
  /** The job imports a history, which the home node does itself too (import-jobs.ts). */
  | { in: 'import' }
  /** The job is a transfer that `peer` has, and that this node takes over if it can (transfer-claims.ts). */
  | { in: 'claim'; peer: string }
  | { in: 'elsewhere'; peer: string; reason: string; lender?: string }
  | {
      in: 'waiting' | 'paused';
      /** Ids of the deleted or unknown inputs. The job is re-evaluated when one of them changes. */
      missingInputs?: string[] | undefined;
      reason: string;
      jobs: string[];
      blobs: string[];
      /** Sizes of the awaited blobs, where known. */
      sizes?: ReadonlyMap<string, number> | undefined;
      /** Datatype conversions that the job needs and that have not been submitted yet. */
      convert?: readonly JobInputConversion[];
      /** What must be written because intermediates among the inputs are gone. */
      recompute?: RecomputeWork | undefined;
      /** Ids of the inputs whose metadata must be refreshed first. */
      refresh?: readonly string[];
      /** Set if the roles of a controlled copy cannot be checked. No event tells when they can. */
      awaitsRoles?: true;
    };

export interface JobSchedulingContext extends JobInputReadinessContext {
  isHome: boolean;
  lackOf?(job: JobRecord): MissingToolOrReferenceData | undefined;
  isExpression?(job: JobRecord): boolean;
  isExport?(job: JobRecord): boolean;
  seeksResult?(job: JobRecord): boolean;
}

export function decideJobScheduling(
  item: Pick<TrackedJob, 'crashes' | 'note'>,
  job: JobRecord | undefined,
  view: AccountView,
  context: JobSchedulingContext,
): JobSchedulingDecision {
  if (job === undefined) return { in: 'nowhere' };
  // If another node marked an upload as failed because it lacked the uploaded files, the node that has them must still
  // run it.
  const isOpen = job.outcome === undefined || (item.note.fetch !== undefined && wasJobUnableToRun(job.outcome));
  if (!isOpen) return { in: 'nowhere' };
  const transferNode = getTransferNode(job);
  const isClaimedByOther = transferNode !== undefined && transferNode !== context.peerId;
  if (item.note.fetch !== undefined && isClaimedByOther && !context.isHome) return { in: 'nowhere' };
  if (job.cancelled) return { in: 'outcome', end: 'deleted', reason: job.cancelReason ?? 'The job was cancelled.' };
  if (item.crashes >= JOB_LOST_ATTEMPTS_MAX) {
    return {
      in: 'outcome',
      end: 'error',
      reason: formatTooManyLostAttemptsMessage(item.crashes, 'the node stopped unexpectedly'),
    };
  }
  if (item.note.fetch !== undefined) {
    // Only this node has an upload's files, so it runs the upload and reports the outcome to the current home node.
    return isClaimedByOther ? { in: 'claim', peer: transferNode } : { in: 'queue' };
  }
  const elsewhere = getRemoteExecutor(item.note);
  const lent = getLatestLentAttempt(job);
  if (lent !== undefined && lent.executor === elsewhere) {
    const { executor: peer, lender } = lent;
    return { in: 'elsewhere', peer, lender, reason: `running at ${lender}, which has lent a job slot` };
  }
  if (elsewhere !== undefined)
    return { in: 'elsewhere', peer: elsewhere, reason: "still running at the account's former home node" };
  if (transferNode !== undefined && context.isHome) return { in: 'claim', peer: transferNode };
  const holder = transferNode ?? getUploadSourceNode(job);
  if (holder === context.peerId) {
    const reason = 'The uploaded bytes are no longer on this node. Upload them again.';
    return { in: 'outcome', end: 'unable', reason };
  }
  if (holder !== undefined) {
    return { in: 'elsewhere', peer: holder, reason: 'waiting for the node that has the uploaded files' };
  }
  if (!context.isHome) {
    return { in: 'waiting', reason: 'waiting for the account to return to this node', jobs: [], blobs: [] };
  }
  if (job.invocation !== undefined && view.get('invocation', job.invocation)?.ended?.state === 'cancelled') {
    // The workflow's scheduler cancels the jobs in batches. It passes over one that is ending, which may come back here
    // for another attempt.
    return Object.keys(job.attempts).length > 0
      ? { in: 'outcome', end: 'deleted', reason: 'The workflow was cancelled.' }
      : { in: 'waiting', reason: 'being cancelled with its workflow', jobs: [], blobs: [] };
  }
  if (isHistoryImportJob(job)) return { in: 'import' };
  if ((job.params[DATA_MANAGER_NODE_PARAMETER] ?? context.peerId) !== context.peerId) {
    const reason =
      'this data manager fills the data tables of another node, and will resume when your account is back on that node';
    return { in: 'paused', reason, jobs: [], blobs: [] };
  }
  const closed = findClosedInput(view, job);
  if (closed && getCopyAccess(view, closed) === 'closed')
    return {
      in: 'outcome',
      end: 'error',
      reason: describeError(controlledCopyErrors('closed', { name: closed.name })),
    };
  if (closed)
    return {
      in: 'waiting',
      reason: 'waiting for the roles of a restricted input',
      jobs: [],
      blobs: [],
      awaitsRoles: true,
    };
  const operation = findCollectionOperation(job.tool);
  const ready: JobInputReadiness = operation
    ? checkOperationInputs(view, job, operation, context)
    : checkInputReadiness(view, job, context);
  const lack = ready.is === 'ready' && !operation ? context.lackOf?.(job) : undefined;
  if (lack)
    return item.note.loan ? { in: 'outcome', end: 'unable', reason: `it needs ${lack.text}` } : { in: 'lacking', lack };
  switch (ready.is) {
    case 'ready':
      if (context.isExport?.(job))
        return item.note.loan ? { in: 'outcome', end: 'unable', reason: 'exports are not lent' } : { in: 'export' };
      if (operation || context.isExpression?.(job)) return { in: 'operation' };
      return { in: context.seeksResult?.(job) ? 'reuse' : 'queue' };
    case 'failed':
      return {
        in: 'outcome',
        end: 'error',
        reason: ready.reason,
        ...('original' in ready && { original: ready.original }),
      };
    case 'recomputing': {
      const { reason, jobs, blobs, sizes, work } = ready;
      return { in: 'waiting', reason, jobs, blobs, sizes, recompute: work };
    }
    case 'fetching':
      return { in: 'waiting', reason: ready.reason, jobs: [], blobs: ready.blobs, sizes: ready.sizes };
    case 'waiting':
      return {
        in: 'waiting',
        reason: ready.reason,
        jobs: ready.jobs,
        blobs: [],
        missingInputs: ready.missingInputs,
        ...(ready.convert?.length ? { convert: ready.convert } : {}),
        ...(ready.refresh ? { refresh: ready.refresh } : {}),
      };
    default:
      return { in: ready.is, reason: ready.reason, jobs: ready.jobs, blobs: [], missingInputs: ready.missingInputs };
  }
}
