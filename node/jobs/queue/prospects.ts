/** What a job's owner is told while it has no end: its place, why it waits, when it will start. */
import type { Clock } from '../../../protocol/runtime/clock.js';
import type { LocalJobState } from '../../data/datasets/job-state.js';
import type { Prospect } from '../job.js';
import { describeTracked, type TrackedJob } from '../tracked.js';
import { describeWait, expectedWaitMs, type RunTimes } from './estimate.js';
import type { JobQueue } from './queue.js';

export interface ProspectsDeps {
  queue: Pick<JobQueue<TrackedJob>, 'position' | 'ahead' | 'heldBy'>;
  runTimes: RunTimes;
  clock: Pick<Clock, 'now'>;
  /** What the dispatcher holds. */
  running(): readonly TrackedJob[];
  slots(): number;
  /** Why nothing in the queue starts, whatever its place. */
  hindrance(): string | undefined;
}

export class Prospects {
  constructor(private readonly deps: ProspectsDeps) {}

  /** Most callers want the state alone, so the reason of a queued job is worked out when it is read. */
  describe(item: TrackedJob): LocalJobState {
    const whole = () => this.inWords(item);
    if (item.phase !== 'queued' || item.isHindered) return whole();
    return {
      state: 'queued',
      get reason() {
        return whole().reason;
      },
    };
  }

  /** Undefined: it is not in the queue. */
  of(item: TrackedJob): Prospect | undefined {
    const { queue, hindrance } = this.deps;
    const [position, ahead] = [queue.position(item.job), queue.ahead(item.job)];
    if (position === undefined || ahead === undefined) return undefined;
    const isOpen = item.lane !== 'batch' && hindrance() === undefined && queue.heldBy(item.job) === undefined;
    return { position, waitMs: isOpen ? this.waitMs(ahead, item.cost ?? 1) : undefined };
  }

  /** How long a job of `cost` slots would wait behind `ahead`. */
  waitMs(ahead: { jobs: number; cost: number }, cost: number): number | undefined {
    const now = this.deps.clock.now();
    const running = this.here().map((one) => ({
      tool: one.tool,
      ranMs: now - (one.takenAt ?? now),
      cost: one.cost ?? 1,
    }));
    return expectedWaitMs({ ahead, running, slots: this.deps.slots(), cost }, this.deps.runTimes);
  }

  /** What has a slot of this machine. */
  private here(): TrackedJob[] {
    return this.deps.running().filter(({ lane, phase }) => lane !== 'batch' && phase !== 'ending');
  }

  private inWords(item: TrackedJob): LocalJobState {
    if (item.phase !== 'queued') return describeTracked(item, this.deps.queue, { running: 0, slots: 0 });
    const { queue, slots, hindrance } = this.deps;
    if (item.lane === 'batch' && hindrance() === undefined) {
      const why =
        queue.heldBy(item.job)?.say ?? 'the batch system has as many jobs of this node as it may (jobs.batchSlots)';
      return { state: 'queued', reason: [why, item.reason].filter(Boolean).join('; ') };
    }
    const waitMs = this.of(item)?.waitMs;
    const start = waitMs === undefined || waitMs === 0 ? undefined : `expected to start ${describeWait(waitMs)}`;
    const more = hindrance() ?? queue.heldBy(item.job)?.say ?? start;
    return describeTracked(item, queue, { running: this.here().length, slots: slots(), hindrance: more });
  }
}
