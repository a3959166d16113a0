/**
 * Finds out for `status` how much waits for deletion, and why. The sweep's figures can be a day old, so each request
 * starts a dry run of the early deletion. A slow one continues in the background, and is repeated rarely.
 */
import type { WaitingFiles } from '../../../protocol/deletion/waiting-files.js';
import type { Clock } from '../../../protocol/runtime/clock.js';
import { describeError } from '../../../protocol/runtime/errors.js';
import { BackgroundTasks, type LifecycleService } from '../../../protocol/runtime/lifecycle.js';
import type { Logger } from '../../../protocol/runtime/logging/logger.js';
import { raceWithAbortSignal, waitAtMost } from '../../../protocol/runtime/waiting/deadline.js';
import type { SpaceReclaimer } from './reclaimer.js';

const WAIT_MS = 2000;
/** After a survey that `status` could not wait for, the pause is this many times its duration. */
const PAUSE_FACTOR = 20;
const PAUSE_MS_MAX = 6 * 3_600_000;

export interface WaitingFileCount {
  causes: WaitingFiles[];
  /** When the count began, in Unix milliseconds. */
  countedAt: number;
  /** Why the count is incomplete. */
  problem: string | null;
}

export interface WaitingFileSurveyDeps {
  reclaimer: Pick<SpaceReclaimer, 'run'>;
  clock: Clock;
  logger: Logger;
}

export class WaitingFileSurvey implements LifecycleService {
  private readonly background: BackgroundTasks;
  private last: WaitingFileCount | undefined;
  private running: Promise<void> | undefined;
  private dueAt = Number.NEGATIVE_INFINITY;

  constructor(private readonly deps: WaitingFileSurveyDeps) {
    this.background = new BackgroundTasks({ log: deps.logger });
  }

  /** Returns a new count if it is ready in a moment, and otherwise the last one. */
  async read(): Promise<WaitingFileCount | undefined> {
    const { clock } = this.deps;
    if (this.running !== undefined || clock.monotonic() < this.dueAt) return this.last;
    this.running = new Promise((resolve) =>
      this.background.run('count the files that wait for deletion', (signal) => this.count(signal).finally(resolve)),
    );
    await waitAtMost(clock, WAIT_MS, this.running);
    return this.last;
  }

  /** Returns the last count, and starts no new one. */
  peek(): WaitingFileCount | undefined {
    return this.last;
  }

  /** Adopts the count of an operator's command, which a slow survey would not correct for a long time. */
  replace(count: WaitingFileCount): void {
    this.last = count;
  }

  stop(): Promise<void> {
    return this.background.stop();
  }

  private async count(signal: AbortSignal): Promise<void> {
    const { reclaimer, clock } = this.deps;
    const [countedAt, begunAt] = [clock.now(), clock.monotonic()];
    const before = this.last;
    const counting = reclaimer.run({ isDryRun: true, wantsReports: false, signal, onProgress: () => {} });
    // After an upgrade, the count waits until all accounts are rebuilt, which must not delay a stop.
    const { waiting: causes, problem } = await raceWithAbortSignal(counting, signal).catch((error: unknown) => ({
      waiting: [],
      problem: describeError(error),
    }));
    if (this.last === before) this.last = { causes, countedAt, problem };
    const tookMs = clock.monotonic() - begunAt;
    // A count that waited for an absent coordinator was slow, but not costly.
    const pauseMs = problem === null ? Math.min(PAUSE_MS_MAX, tookMs * PAUSE_FACTOR) : tookMs;
    this.dueAt = clock.monotonic() + (tookMs < WAIT_MS ? 0 : pauseMs);
    this.running = undefined;
  }
}
