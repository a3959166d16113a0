/** The job manager's components that lending and volunteers use. */

import type { BlobStore } from '../../../protocol/blobs/blob.js';
import type { AccountLog, AccountLogWriteLeaseSource } from '../../../protocol/log/account-log.js';
import type { Clock } from '../../../protocol/runtime/clock.js';
import type { BackgroundTasks } from '../../../protocol/runtime/lifecycle.js';
import type { Logger } from '../../../protocol/runtime/logging/logger.js';
import type { KeyValueStore } from '../../../protocol/runtime/store/store.js';
import type { JobDispatcher } from '../dispatch/dispatcher.js';
import type { OffloadedRunsDeps } from '../dispatch/offloaded-runs.js';
import { PooledJobs } from '../dispatch/pooled-jobs.js';
import type { JobTracker } from '../dispatch/tracker.js';
import type { MovedAccountJobHandover } from '../handover/job-handover.js';
import type { JobQueue } from '../queue/queue.js';
import type { TrackedJob } from '../queue/tracked.js';
import type { JobExecutor } from '../run-spec.js';
import type { JobOffloadCheckDeps } from './lendable.js';

export interface JobPoolSide extends JobOffloadCheckDeps {
  /** PeerId of this node. */
  self: string;
  jobs: PooledJobs;
  dispatcher: Pick<JobDispatcher, 'isTaking' | 'isWaitingForWork' | 'holds' | 'running' | 'freeBatchSlots' | 'repeats'>;
  router: JobDispatcher['router'];
  needs: Pick<JobTracker['needs'], 'waiting' | 'lackOf'>;
  prospects: JobTracker['prospects'];
  cooldowns: JobTracker['restedLenders'];
  queue: JobQueue<TrackedJob>;
  executor: Pick<JobExecutor, 'free' | 'slots'>;
  log: AccountLog;
  leases: AccountLogWriteLeaseSource;
  store: Pick<KeyValueStore, 'commit'>;
  blobs: Pick<BlobStore, 'has' | 'path' | 'keep' | 'room'>;
  background: BackgroundTasks;
  clock: Clock;
  logger: Logger;
}

/** Recovery also gets the tracker. */
export interface JobManagerPartsForLending extends JobPoolSide {
  keeper: JobTracker;
  across: Pick<MovedAccountJobHandover, 'reclaim'>;
}

/** Returns the parts of `JobManagerPartsForLending` that come from the tracker. */
export function exposeJobTracker(deps: OffloadedRunsDeps) {
  const { dispatcher, needs, prospects, restedLenders: cooldowns } = deps.tracker;
  return {
    keeper: deps.tracker,
    jobs: new PooledJobs(deps),
    dispatcher,
    router: dispatcher.router,
    needs,
    prospects,
    cooldowns,
  };
}

/** Returns another node's job to its home node with a reason, unless it has already started. */
export function returnJobToBorrower(
  { jobs, dispatcher, background }: JobPoolSide,
  item: TrackedJob,
  reason: string,
): void {
  if (!dispatcher.holds(item.job))
    background.run('returning a job to its home node', () => jobs.end(item, 'unable', reason));
}

export function returnWaitingJobsToBorrowers(side: JobPoolSide, reason: string): void {
  for (const item of [...side.jobs.loans]) returnJobToBorrower(side, item, reason);
}
