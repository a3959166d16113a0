/**
 * Schedules collection operation jobs. They need no slot or handler: the node writes their outputs (collection-ops/).
 */

import { describeError, isDomainError } from '../../../protocol/runtime/errors.js';
import type { BackgroundTasks } from '../../../protocol/runtime/lifecycle.js';
import type { Logger } from '../../../protocol/runtime/logging/logger.js';
import { createDeferred } from '../../../protocol/runtime/waiting/deferred.js';
import {
  CollectionOperationRunner,
  type CollectionOperationRunnerDeps,
  type SubstituteFinder,
} from '../collection-ops/operator.js';
import type { JobQueue } from '../queue/queue.js';
import type { JobPhase, TrackedJob } from '../queue/tracked.js';
import type { JobDispatcher } from './dispatcher.js';

export interface CollectionOperationJobsDeps extends CollectionOperationRunnerDeps, SubstituteFinder {
  keeper: {
    move(item: TrackedJob, phase: JobPhase, reason: string): void;
    forget(item: TrackedJob): void;
    wake(jobs: Iterable<string>): void;
    verifyInputs(item: TrackedJob): Promise<boolean>;
    mayOperate(item: TrackedJob): Promise<boolean>;
  };
  dispatcher: Pick<JobDispatcher, 'isTaking' | 'endWithout'>;
  queue: Pick<JobQueue<TrackedJob>, 'forget'>;
  logger: Logger;
  background: BackgroundTasks;
}

/** Error codes that fail the job, because a retry would fail in the same way. */
const FINAL_ERRORS = [
  'operations/impossible',
  'input/over-limit',
  'json/too-deep',
  'toolbox/expression',
  'toolbox/expression-failed',
];

const BUILDING = 'building the outputs';

export class CollectionOperationJobs {
  readonly operator: CollectionOperationRunner;
  /** Job id → completion of an operation whose result is being written. */
  private readonly operating = new Map<string, Promise<void>>();

  constructor(
    private readonly deps: CollectionOperationJobsDeps,
    /** `executor` is this node's PeerId. `retryMaxMs` is the delay before retrying a failed write. */
    private readonly options: { executor: string; retryMaxMs: number },
  ) {
    this.operator = new CollectionOperationRunner(deps, options.executor);
  }

  isWriting(job: string): boolean {
    return this.operating.has(job);
  }

  /** Runs the operation, which finishes the job in a single write. A failed write is retried. */
  begin(item: TrackedJob): void {
    const { keeper, dispatcher, background, clock } = this.deps;
    if (!dispatcher.isTaking) {
      keeper.move(item, 'waiting', 'this node is not starting jobs at the moment');
      return;
    }
    keeper.move(item, 'ending', BUILDING);
    const { ended, end } = createDeferred();
    let isFirst = true;
    this.operating.set(item.job, ended);
    background.repeat('running a collection operation', {
      clock,
      retryMs: () => this.options.retryMaxMs,
      failureMessage: 'failed to write the result of a collection operation, will retry',
      details: { job: item.job },
      pass: async () => {
        try {
          if (isFirst || (await keeper.mayOperate(item))) await this.perform(item);
        } catch (error) {
          isFirst = false;
          keeper.move(item, 'waiting', 'the outputs could not be saved yet');
          if (isDomainError(error, 'log/not-home')) return this.options.retryMaxMs;
          throw error;
        } finally {
          end();
        }
        this.operating.delete(item.job);
        keeper.wake([item.job]);
        return 'done';
      },
    });
  }

  private async perform(item: TrackedJob): Promise<void> {
    const { keeper, dispatcher, queue } = this.deps;
    keeper.move(item, 'ending', BUILDING);
    try {
      if (!(await keeper.verifyInputs(item))) return;
      await this.operator.perform(item.account, item.job, item.attempt + 1, [queue.forget(item.job)]);
      keeper.forget(item);
    } catch (error) {
      if (!FINAL_ERRORS.some((code) => isDomainError(error, code))) throw error;
      // The dispatcher retries this itself.
      await dispatcher.endWithout(item, 'error', describeError(error)).catch(() => {});
    }
  }

  /** Waits for any collection operations among these jobs that are currently being written. */
  async done(jobs: readonly string[]): Promise<void> {
    await Promise.all(jobs.map((job) => this.operating.get(job)));
  }
}
