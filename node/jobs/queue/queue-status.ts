/** Describes an unfinished job to its owner: queue position, reason for waiting and estimated start. */
import type { Clock } from '../../../protocol/runtime/clock.js';
import type { InMemoryActiveJobState } from '../../data/datasets/job-state.js';
import type { JobQueueEstimate } from '../job.js';
import { expectedWaitMs, formatEstimatedJobWait, type RecentJobDurationStats } from './estimate.js';
import type { JobQueue } from './queue.js';
import { describeTrackedJob, type TrackedJob, usesLocalSlot } from './tracked.js';

export interface JobWaitExplainerDeps {
  queue: Pick<JobQueue<TrackedJob>, 'position' | 'ahead' | 'heldBy'>;
  runTimes: RecentJobDurationStats;
  clock: Pick<Clock, 'now'>;
  /** Returns the jobs that the dispatcher is preparing, running or finishing. */
  running(): readonly TrackedJob[];
  slots(): number;
  /** Returns the reason why no queued job can start, if there is one. */
  hindrance(): string | undefined;
}

export class JobWaitExplainer {
  constructor(private readonly deps: JobWaitExplainerDeps) {}

  /**
   * Returns the job's state and reason. A queued job's reason is computed lazily, as most callers need only the state.
   */
  describe(item: TrackedJob): InMemoryActiveJobState {
    const whole = () => this.describeFully(item);
    if (item.phase !== 'queued' || item.isHindered) return whole();
    return {
      state: 'queued',
      get reason() {
        return whole().reason;
      },
    };
  }

  /** Returns the job's queue position and estimated wait, or undefined if it is not queued. */
  of(item: TrackedJob): JobQueueEstimate | undefined {
    const { queue, hindrance } = this.deps;
    const [position, ahead] = [queue.position(item.job), queue.ahead(item.job)];
    if (position === undefined || ahead === undefined) return undefined;
    const isOpen =
      item.lane !== 'batch' &&
      item.lane !== 'transfer' &&
      item.lane !== 'remote' &&
      hindrance() === undefined &&
      queue.heldBy(item.job) === undefined;
    return { position, waitMs: isOpen ? this.waitMs(ahead, item.cost ?? 1) : undefined };
  }

  /** Estimates how long a job that needs `cost` slots would wait behind the queued jobs counted in `ahead`. */
  waitMs(ahead: { jobs: number; cost: number }, cost: number): number | undefined {
    const now = this.deps.clock.now();
    const running = this.localRuns().map((one) => ({
      tool: one.tool,
      ranMs: now - (one.takenAt ?? now),
      cost: one.cost ?? 1,
    }));
    return expectedWaitMs({ ahead, running, slots: this.deps.slots(), cost }, this.deps.runTimes);
  }

  /** Returns the jobs that occupy a slot on this machine. */
  private localRuns(): TrackedJob[] {
    return this.deps.running().filter((item) => usesLocalSlot(item) && item.phase !== 'ending');
  }

  private describeFully(item: TrackedJob): InMemoryActiveJobState {
    if (item.phase !== 'queued') return describeTrackedJob(item, this.deps.queue, { running: 0, slots: 0 });
    const { queue, slots, hindrance } = this.deps;
    if (item.lane === 'remote') {
      const why = hindrance() ?? queue.heldBy(item.job)?.say ?? item.lending?.[0]?.replace(/\.$/, '');
      const waiting = `waiting until a node of ${item.destination?.institution} takes the job`;
      return { state: 'queued', reason: [waiting, why, item.reason].filter(Boolean).join('; ') };
    }
    if (item.lane === 'transfer') {
      // Transfers start under the job lock and during a drain, so a reached limit is the better explanation.
      const why = queue.heldBy(item.job)?.say ?? hindrance();
      return { state: 'queued', reason: ['waiting to download', why, item.reason].filter(Boolean).join('; ') };
    }
    if (item.lane === 'batch' && hindrance() === undefined) {
      const why =
        queue.heldBy(item.job)?.say ?? 'this node has reached its limit of jobs in the batch system (jobs.batchSlots)';
      return { state: 'queued', reason: [why, item.reason].filter(Boolean).join('; ') };
    }
    const waitMs = this.of(item)?.waitMs;
    const start =
      waitMs === undefined || waitMs === 0 ? undefined : `expected to start ${formatEstimatedJobWait(waitMs)}`;
    const more = hindrance() ?? queue.heldBy(item.job)?.say ?? start;
    const runs = this.localRuns();
    const slotsUsed = runs.reduce((sum, { cost = 1 }) => sum + cost, 0);
    return describeTrackedJob(item, queue, { running: runs.length, slots: slots(), slotsUsed, hindrance: more });
  }
}
