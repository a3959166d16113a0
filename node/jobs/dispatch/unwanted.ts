/**
 * Cancels jobs whose outputs or owner have all been deleted. Purges and account deletions are detected in the account
 * log. Reversible deletions must be reported by the caller, because a request with `stop_job=false` lets the job
 * continue.
 * A hidden output also counts as deleted once every collection that contains it is.
 */

import type { AccountView, JobRecord } from '../../../protocol/account/records.js';
import type {
  AccountLog,
  AccountLogEntriesAppliedEvent,
  AccountLogWriteLeaseSource,
} from '../../../protocol/log/account-log.js';
import type { Clock } from '../../../protocol/runtime/clock.js';
import { EventLoopYielder } from '../../../protocol/runtime/event-loop-yielder.js';
import { BackgroundTasks, type LifecycleService } from '../../../protocol/runtime/lifecycle.js';
import type { Logger } from '../../../protocol/runtime/logging/logger.js';
import { iterateJobProducedParts } from '../../data/collections/traversal.js';
import type { DeletedHistoryItemRef } from '../../data/datasets/deletion-listener.js';
import { iterateHistoryRecords } from '../../data/histories/item-walk.js';
import type { JobService } from '../job.js';
import { findAbandonedElements } from './abandoned-elements.js';

export interface DeletedOutputsJobCancellerDeps {
  log: Pick<AccountLog, 'onApplied' | 'view'>;
  leases: AccountLogWriteLeaseSource;
  jobs: Pick<JobService, 'cancel'>;
  clock: Clock;
  logger: Logger;
}

const TASK_NAME = 'cancelling jobs whose outputs were deleted';

export class DeletedOutputsJobCanceller implements LifecycleService {
  private readonly background: BackgroundTasks;
  private unsubscribe: (() => void) | undefined;

  constructor(private readonly deps: DeletedOutputsJobCancellerDeps) {
    this.background = new BackgroundTasks({ log: deps.logger });
  }

  async start(): Promise<void> {
    this.unsubscribe = this.deps.log.onApplied(({ account, entries }) =>
      this.deleted(account, entries.flatMap(deletedItemsIn)),
    );
  }

  async stop(): Promise<void> {
    this.unsubscribe?.();
    this.unsubscribe = undefined;
    await this.background.stop();
  }

  /** Cancels the jobs that produce these deleted items, unless they have other outputs that are still wanted. */
  deleted(account: string, items: readonly DeletedHistoryItemRef[]): void {
    // Only the account's home node may cancel its jobs.
    if (items.length === 0 || this.deps.leases.current(account) === undefined) return;
    this.background.retry(TASK_NAME, {
      clock: this.deps.clock,
      details: { account },
      attempt: async () => {
        if (this.deps.leases.current(account) === undefined) return;
        const view = await this.deps.log.view(account);
        const slices = new EventLoopYielder(TASK_NAME);
        const jobs = new Set<string>();
        for (const item of items) await slices.each(iterateAffectedJobs(view, item), (job) => job && jobs.add(job));
        const abandoning = items.filter(({ keepsElements }) => !keepsElements);
        const abandoned = await findAbandonedElements(view, abandoning, slices);
        for (const id of abandoned.jobs) jobs.add(id);
        for (const id of jobs) {
          if (slices.isDue()) await slices.pause();
          const job = view.get('job', id);
          const reason = job && getAutoCancelReason(view, job, abandoned.has);
          if (reason !== undefined) await this.deps.jobs.cancel(account, id, reason);
        }
      },
    });
  }
}

function deletedItemsIn({ type, payload }: AccountLogEntriesAppliedEvent['entries'][number]): DeletedHistoryItemRef[] {
  const id = String(payload.id);
  if (type === 'dataset.purged') return [{ kind: 'dataset', id }];
  if (type === 'history.purged') return [{ kind: 'history', id }];
  return type === 'account.updated' && payload.deleted === true ? [{ kind: 'account', id }] : [];
}

/** Yields the jobs affected by the deletion of an item, and undefined for a part of it that has none. */
function* iterateAffectedJobs(view: AccountView, { kind, id }: DeletedHistoryItemRef): Iterable<string | undefined> {
  if (kind === 'account') return yield* view.openJobs().map((job) => job.id);
  if (kind === 'dataset') return yield view.get('dataset', id)?.job;
  const collections = kind === 'history' ? iterateHistoryRecords(view, id, 'collection') : [view.get(kind, id)];
  for (const collection of collections) {
    yield undefined;
    if (collection) for (const { job } of iterateJobProducedParts(view, collection)) yield job;
  }
}

/**
 * Returns the reason to cancel the job, or undefined if it has finished or an output is still wanted. `isAbandoned`
 * names the outputs that are not deleted themselves, but can be reached only through deleted collections.
 */
export function getAutoCancelReason(
  view: AccountView,
  job: JobRecord,
  isAbandoned: (id: string) => boolean = () => false,
): string | undefined {
  if (job.outcome || job.cancelled) return undefined;
  if (view.get('account', view.account)?.deleted) return 'The account was deleted.';
  const isWanted = (item: { id: string; deleted?: boolean; purged?: boolean; history: string } | undefined) =>
    item !== undefined &&
    !item.deleted &&
    !item.purged &&
    !view.get('history', item.history)?.purged &&
    !isAbandoned(item.id);
  const collections = Object.values(job.outputCollections ?? {}).map((id) => view.get('collection', id));
  if (collections.some(isWanted)) return undefined;
  if (Object.values(job.outputs).some((id) => isWanted(view.get('dataset', id)))) return undefined;
  // A copy of an unfinished output depends on the same job.
  if (view.madeBy(job.id).some((id) => isWanted(view.get('dataset', id)))) return undefined;
  return "All of the job's outputs were deleted.";
}
