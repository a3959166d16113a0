/** The job manager's components that the lender and the borrower use. */
import type { BlobStore } from '../../../protocol/blobs/blob.js';
import type { AccountLog, LeaseSource } from '../../../protocol/log/account-log.js';
import type { Clock } from '../../../protocol/runtime/clock.js';
import type { Background } from '../../../protocol/runtime/lifecycle.js';
import type { Logger } from '../../../protocol/runtime/logging/logger.js';
import type { Store } from '../../../protocol/runtime/store/store.js';
import type { Keeper } from '../dispatch/tracker.js';
import type { AcrossHomes } from '../handover/across-homes.js';
import type { JobQueue } from '../queue/queue.js';
import type { Executor } from '../run-spec.js';
import type { TrackedJob } from '../tracked.js';
import type { LendableDeps } from './lendable.js';

export interface JobSide extends LendableDeps {
  /** PeerId of this node. */
  self: string;
  keeper: Keeper;
  queue: JobQueue<TrackedJob>;
  across: Pick<AcrossHomes, 'reclaim'>;
  executor: Pick<Executor, 'free' | 'slots'>;
  log: AccountLog;
  leases: LeaseSource;
  store: Pick<Store, 'commit'>;
  blobs: Pick<BlobStore, 'has' | 'path' | 'keep' | 'room'>;
  background: Background;
  clock: Clock;
  logger: Logger;
}

/** Returns another node's job to its home node with a reason, unless it has already started. */
export function giveBack({ keeper, background }: JobSide, item: TrackedJob, reason: string): void {
  if (keeper.dispatcher.holds(item.job)) return;
  background.run('returning a job to its home node', () => keeper.dispatcher.endWithout(item, 'unable', reason));
}

export function giveBackWaiting(side: JobSide, reason: string): void {
  for (const item of [...side.keeper.loans]) giveBack(side, item, reason);
}
