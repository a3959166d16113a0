/** The job manager's components that the lender and the borrower use. */
import type { BlobStore } from '../../../protocol/blobs/blob.js';
import type { AccountLog, AccountLogWriteLeaseSource } from '../../../protocol/log/account-log.js';
import type { Clock } from '../../../protocol/runtime/clock.js';
import type { BackgroundTasks } from '../../../protocol/runtime/lifecycle.js';
import type { Logger } from '../../../protocol/runtime/logging/logger.js';
import type { KeyValueStore } from '../../../protocol/runtime/store/store.js';
import type { JobTracker } from '../dispatch/tracker.js';
import type { MovedAccountJobHandover } from '../handover/job-handover.js';
import type { JobQueue } from '../queue/queue.js';
import type { TrackedJob } from '../queue/tracked.js';
import type { JobExecutor } from '../run-spec.js';
import type { JobOffloadCheckDeps } from './lendable.js';

export interface JobManagerPartsForLending extends JobOffloadCheckDeps {
  /** PeerId of this node. */
  self: string;
  keeper: JobTracker;
  queue: JobQueue<TrackedJob>;
  across: Pick<MovedAccountJobHandover, 'reclaim'>;
  executor: Pick<JobExecutor, 'free' | 'slots'>;
  log: AccountLog;
  leases: AccountLogWriteLeaseSource;
  store: Pick<KeyValueStore, 'commit'>;
  blobs: Pick<BlobStore, 'has' | 'path' | 'keep' | 'room'>;
  background: BackgroundTasks;
  clock: Clock;
  logger: Logger;
}

/** Returns another node's job to its home node with a reason, unless it has already started. */
export function returnJobToBorrower(
  { keeper, queue, background }: JobManagerPartsForLending,
  item: TrackedJob,
  reason: string,
): void {
  if (keeper.dispatcher.holds(item.job)) return;
  queue.remove(item.job);
  background.run('returning a job to its home node', () => keeper.dispatcher.endWithout(item, 'unable', reason));
}

export function returnWaitingJobsToBorrowers(side: JobManagerPartsForLending, reason: string): void {
  for (const item of [...side.keeper.loans]) returnJobToBorrower(side, item, reason);
}
