/** Jobs that are operations on collections. They need no slot and no handler: the node writes their outputs itself (node/jobs/collection-ops). */
import { sleep } from '../../../protocol/runtime/clock.js';
import { describeError, isDomainError } from '../../../protocol/runtime/errors.js';
import type { Background } from '../../../protocol/runtime/lifecycle.js';
import type { Logger } from '../../../protocol/runtime/logging/logger.js';
import { Operator, type OperatorDeps } from '../collection-ops/operator.js';
import type { JobQueue } from '../queue/queue.js';
import type { Phase, TrackedJob } from '../tracked.js';
import type { Dispatcher } from './dispatcher.js';

export interface OperationJobsDeps extends OperatorDeps {
  keeper: {
    move(item: TrackedJob, phase: Phase, reason: string): void;
    forget(item: TrackedJob): void;
    wake(jobs: Iterable<string>): void;
    verifyInputs?(item: TrackedJob): Promise<boolean>;
  };
  dispatcher: Pick<Dispatcher, 'isTaking' | 'endWithout'>;
  queue: Pick<JobQueue<TrackedJob>, 'forget'>;
  logger: Logger;
  background: Background;
}

/** Another attempt would fail in the same way. */
const FINAL_ERRORS = [
  'operations/impossible',
  'input/over-limit',
  'json/too-deep',
  'toolbox/expression',
  'toolbox/expression-failed',
];

export class OperationJobs {
  readonly operator: Operator;
  /** Those that are being written. */
  private readonly operating = new Map<string, Promise<void>>();

  constructor(
    private readonly deps: OperationJobsDeps,
    /** `executor`: PeerId of this node. `retryMaxMs`: the pause after a write that failed. */
    private readonly options: { executor: string; retryMaxMs: number },
  ) {
    this.operator = new Operator(deps, options.executor);
  }

  isWriting(job: string): boolean {
    return this.operating.has(job);
  }

  /** One write ends the job; what cannot be written now is tried again. */
  begin(item: TrackedJob): void {
    const { keeper, dispatcher, background, queue, logger, clock } = this.deps;
    if (!dispatcher.isTaking) {
      keeper.move(item, 'waiting', 'this node starts no jobs at the moment');
      return;
    }
    keeper.move(item, 'ending', 'its outputs are put together');
    let resolve = () => {};
    this.operating.set(item.job, new Promise((done) => (resolve = done)));
    background.run('an operation on collections', async (signal) => {
      try {
        if ((await keeper.verifyInputs?.(item)) !== false) {
          await this.operator.perform(item.account, item.job, item.attempt + 1, [queue.forget(item.job)]);
          keeper.forget(item);
        }
      } catch (error) {
        if (FINAL_ERRORS.some((code) => isDomainError(error, code))) {
          await dispatcher.endWithout(item, 'error', describeError(error));
          return;
        }
        keeper.move(item, 'waiting', 'its outputs could not be written yet');
        resolve();
        if (!isDomainError(error, 'log/not-home')) {
          logger.info({ job: item.job, err: error }, 'an operation could not be written yet');
        }
        await sleep(clock, this.options.retryMaxMs, signal);
      } finally {
        this.operating.delete(item.job);
        resolve();
      }
      keeper.wake([item.job]);
    });
  }

  /** Resolves when those of these jobs that are operations, and could be done, have been. */
  async done(jobs: readonly string[]): Promise<void> {
    await Promise.all(jobs.map((job) => this.operating.get(job)));
  }
}
