/** Accepts the jobs that the node submits itself to provide the inputs of other jobs: conversions, downloads and repeats. */

import type { DraftLogEntry } from '../../../../protocol/account/entry.js';
import type { AccountView } from '../../../../protocol/account/records.js';
import type { AccountLog, AccountLogWriteLeaseSource } from '../../../../protocol/log/account-log.js';
import type { JobQueue, JobQueueRecord } from '../../queue/queue.js';
import type { TrackedJob } from '../../queue/tracked.js';
import { getEpochForRankingJobOutcomes, tagJobsWithTemporaryHome } from '../../rules/failover-jobs.js';

export interface HelperJobDeps {
  keeper: {
    accepting: Set<readonly JobQueueRecord[]>;
    track(note: JobQueueRecord, record: undefined): TrackedJob;
    consider(item: TrackedJob, view: AccountView): void;
  };
  queue: Pick<JobQueue<TrackedJob>, 'nextOrder' | 'record'>;
  log: Pick<AccountLog, 'append'>;
  leases: Pick<AccountLogWriteLeaseSource, 'current'>;
}

type HelperJobPlan = { drafts: DraftLogEntry[]; jobs: Pick<JobQueueRecord, 'job' | 'fetch'>[] };

/** Commits the entries that `plan` returns at the moment of writing together with the jobs' queue records. */
export async function acceptHelperJobs(
  { log, queue, leases, keeper }: HelperJobDeps,
  account: string,
  plan: (view: AccountView) => HelperJobPlan,
): Promise<void> {
  let notes: JobQueueRecord[] = [];
  try {
    const { view } = await log.append(account, (before) => {
      const { drafts, jobs } = plan(before);
      const lease = leases.current(account);
      const epoch = getEpochForRankingJobOutcomes(lease) ?? 0;
      notes = jobs.map((one) => ({ account, order: queue.nextOrder(), epoch, forgiven: 0, ...one }));
      keeper.accepting.add(notes);
      return { drafts: tagJobsWithTemporaryHome(lease, drafts), also: notes.map((note) => queue.record(note)) };
    });
    for (const note of notes) keeper.consider(keeper.track(note, undefined), view);
  } finally {
    keeper.accepting.delete(notes);
  }
}
