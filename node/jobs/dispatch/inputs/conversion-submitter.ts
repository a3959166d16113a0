/** Submits the datatype conversions that a job needs (see conversions.ts) as jobs of the same account. */

import type { AccountView } from '../../../../protocol/account/records.js';
import type { Clock } from '../../../../protocol/runtime/clock.js';
import { isDomainError } from '../../../../protocol/runtime/errors.js';
import type { BackgroundTasks } from '../../../../protocol/runtime/lifecycle.js';
import type { Logger } from '../../../../protocol/runtime/logging/logger.js';
import type { TrackedJob } from '../../queue/tracked.js';
import { type DatatypeConversionDeps, type JobInputConversion, planConversion } from '../../submit/conversions.js';
import { addInheritedDatasetPermissions } from '../../submit/new-access.js';
import { addTransferPlan, type TransferPlanDeps } from '../../submit/transfer-plan.js';
import type { JobSchedulingDecision } from '../placement.js';
import { acceptHelperJobs, type HelperJobDeps } from './helper-jobs.js';

export interface DatatypeConversionSubmitterDeps
  extends HelperJobDeps,
    Pick<DatatypeConversionDeps, 'toolbox'>,
    TransferPlanDeps {
  keeper: HelperJobDeps['keeper'] & {
    placeOf(item: TrackedJob, view: AccountView): JobSchedulingDecision;
    wake(jobs: Iterable<string>): void;
  };
  clock: Clock;
  logger: Logger;
  background: BackgroundTasks;
}

/** Returns the conversions to submit, and when they were requested. */
export type MissingConversionSelector = (view: AccountView) => {
  wanted: readonly JobInputConversion[];
  since: number;
  useCached?: true | undefined;
};

/** Maximum number of conversions submitted in one write. A job's inputs may need many more. */
const CONVERSIONS_PER_BATCH = 200;

export class DatatypeConversionSubmitter {
  /** Jobs whose conversions are being submitted. */
  private readonly converting = new Set<string>();

  constructor(
    private readonly deps: DatatypeConversionSubmitterDeps,
    /** `executor` is this node's PeerId. `retryMaxMs` is the delay before retrying a failed write. */
    private readonly options: { executor: string; retryMaxMs: number },
  ) {}

  /** Submits the job's missing conversions in the background. Idempotent: existing conversions are reused. */
  submitFor(item: TrackedJob): void {
    if (this.converting.has(item.job)) return;
    this.converting.add(item.job);
    const { clock, background, keeper } = this.deps;
    background.retry('starting a conversion', {
      clock,
      retryMs: () => this.options.retryMaxMs,
      failureMessage: 'failed to submit a conversion, will retry',
      details: { job: item.job },
      attempt: async () => {
        try {
          await this.submit(item.account, (before) => {
            const place = keeper.placeOf(item, before);
            const dependent = before.get('job', item.job);
            const wanted = dependent && place.in === 'waiting' ? (place.convert ?? []) : [];
            return { wanted, since: dependent?.createdAt ?? 0, useCached: dependent?.useCached };
          });
        } catch (error) {
          if (!isDomainError(error, 'log/not-home')) throw error;
          // The account's next home node will submit the conversions.
          this.converting.delete(item.job);
          return;
        }
        this.converting.delete(item.job);
        keeper.wake([item.job]);
      },
    });
  }

  /** Submits the first batch of the conversions that `select` finds missing at the moment of writing. */
  submit(account: string, select: MissingConversionSelector): Promise<void> {
    return acceptHelperJobs(this.deps, account, (before) => {
      const { wanted, since, useCached } = select(before);
      const now = Math.max(this.deps.clock.now(), since);
      // The remaining conversions are submitted when their dependant is re-evaluated.
      const jobs = new Map(wanted.slice(0, CONVERSIONS_PER_BATCH).map((one) => [one.job, one]));
      const hids = new Map<string, number>();
      const planned = [...jobs.values()].map((one) => {
        const { history } = one.source.record;
        const hid = hids.get(history) ?? before.nextHid(history);
        hids.set(history, hid + 1);
        return planConversion(one, this.deps, hid, now, this.options.executor, useCached);
      });
      const drafts = planned.flatMap(({ drafts, fetch = [] }) => addTransferPlan(this.deps, before, drafts, fetch));
      return {
        drafts: addInheritedDatasetPermissions(before, drafts),
        jobs: planned.map(({ submitted: { job }, fetch }) => (fetch ? { job, fetch } : { job })),
      };
    });
  }
}
