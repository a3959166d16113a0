/** Writes a job's outcome and its discovered datasets to the account's log at its home. */

import { createDraftEntry, type JobOutcome } from '../../../protocol/account/entries.js';
import type { DraftLogEntry } from '../../../protocol/account/entry.js';
import type { AccountView, JobRecord } from '../../../protocol/account/records.js';
import type { BlobStore } from '../../../protocol/blobs/blob.js';
import type { AccountLog } from '../../../protocol/log/account-log.js';
import type { KeyValueWriteOp } from '../../../protocol/runtime/store/store.js';
import { fitOutcomeToLog } from '../../data/datasets/outcome-size.js';
import { storeText } from '../../data/datasets/value-content.js';
import { buildArchiveReleaseDrafts } from '../../data/model-store/import-job.js';
import { buildDiscoveredOutputEntries, type DiscoveredOutputList } from '../outputs/discovered-list.js';
import { withoutListedPeeks } from '../rules/discovered-format.js';
import { isLentJobOutcomeStale } from '../rules/fence.js';
import { assignOutcomeRank, isJobOutcomeOutranked } from '../rules/ranked-outcome.js';
import { addInheritedDatasetPermissions, buildLateRestrictionDrafts } from '../submit/new-access.js';
import { buildFailedOutputUnhideEntries } from './failed-outputs.js';

/** Appends an outcome, after replacing a list of discovered outputs that another machine has stored with peeks. */
export async function recordOutcome(
  { log, blobs }: { log: AccountLog; blobs: Pick<BlobStore, 'put'> },
  account: string,
  outcome: JobOutcome,
  found: DiscoveredOutputList | undefined,
  also: readonly KeyValueWriteOp[],
  mayBeLoan = true,
): Promise<void> {
  const list = found && withoutListedPeeks(found);
  if (list === found) return appendOutcome(log, account, outcome, found, also, mayBeLoan);
  const text = JSON.stringify(list);
  const stored = { blob: await storeText(blobs, text), size: Buffer.byteLength(text) };
  return appendOutcome(log, account, { ...outcome, found: stored }, list, also, mayBeLoan);
}

/**
 * Appends a job outcome and its discovered datasets to the account log, unless the outcome is redundant. The store
 * operations in `also` are committed either way.
 *
 * A node that knows that its run was no loan passes `mayBeLoan` as false. The log cannot tell: while two nodes acted as
 * the home, the other one may have offered this node a loan under the same attempt number.
 */
export async function appendOutcome(
  log: AccountLog,
  account: string,
  outcome: JobOutcome,
  found: DiscoveredOutputList | undefined,
  also: readonly KeyValueWriteOp[],
  mayBeLoan = true,
): Promise<void> {
  await log.append(account, (view) => ({
    drafts:
      mayBeLoan && isLentJobOutcomeStale(view.get('job', outcome.id), outcome)
        ? []
        : buildOutcomeEntries(view, fitOutcomeToLog(log, outcome), found),
    also: [...also],
  }));
}

/** `copiedFrom` is the owner's job whose result this is. The outputs inherit the restrictions of its outputs. */
export function buildOutcomeEntries(
  view: AccountView,
  reported: JobOutcome,
  found: DiscoveredOutputList | undefined,
  copiedFrom?: string,
): DraftLogEntry[] {
  const stored = view.get('job', reported.id);
  const job = stored && copiedFrom ? { ...stored, copiedFrom } : stored;
  const outcome = assignOutcomeRank(reported, job);
  if (outcome === undefined) return [];
  // Create no datasets if the job already has a higher-ranked outcome. If both runs succeeded, result-conflicts.ts
  // creates the second run's datasets.
  const made = isJobOutcomeOutranked(outcome, job?.outcome)
    ? []
    : [
        ...(job ? buildLateRestrictionDrafts(view, job) : []),
        ...addInheritedDatasetPermissions(view, buildDiscoveredOutputEntries(view, outcome, found), job),
        ...(job && outcome.state === 'error' ? buildFailedOutputUnhideEntries(job) : []),
      ];
  // The outcome comes last, so that a node with only a part of the log never shows the job as ended without its
  // datasets.
  const released = job ? [...buildArchiveReleaseDrafts(view, job), ...buildRepeatPurgeDrafts(job, made)] : [];
  return [...made, createDraftEntry('job.outcome', outcome), ...released];
}

/** A repeat outside a run with intermediates only brings back a file, which the first job's dataset then retains. */
function buildRepeatPurgeDrafts(job: JobRecord, made: readonly DraftLogEntry[]): DraftLogEntry[] {
  if (job.repeats === undefined || job.intermediates !== undefined) return [];
  const discovered = made.flatMap(({ type, payload }) => (type === 'dataset.created' ? String(payload.id) : []));
  return [...Object.values(job.outputs), ...discovered].map((id) => createDraftEntry('dataset.purged', { id }));
}

/**
 * Whether the outcome would have no effect: it is a duplicate, ranks below the recorded one, or is from a superseded
 * attempt in a lent slot.
 */
export function isOutcomeObsolete(outcome: JobOutcome, job: JobRecord | undefined): boolean {
  return assignOutcomeRank(outcome, job) === undefined || isLentJobOutcomeStale(job, outcome);
}
