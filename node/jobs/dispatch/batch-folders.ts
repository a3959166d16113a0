/**
 * Chooses between the shared folder and the data folder for batch runs. Only a job can find out which of them the
 * cluster may write to. One that cannot start in the first tries the other once, and if that works, the later jobs of
 * its environment follow for a while. Both places get the same isolation.
 */
import type { Clock } from '../../../protocol/runtime/clock.js';
import type { Logger } from '../../../protocol/runtime/logging/logger.js';
import type { TrackedJob } from '../queue/tracked.js';
import type { JobRunSpec } from '../run-spec.js';

type Place = 'shared' | 'data';

/** The shared folder is tried again after this time, because the failure may have had a passing cause. */
const DATA_FOLDER_MS = 15 * 60_000;

export class BatchFolderChooser {
  /** Until when each environment uses the data folder. */
  private readonly dataFolderUntil = new Map<string | undefined, number>();
  /** The place that a job tries next. Undefined once it has had its trial. */
  private readonly trials = new WeakMap<TrackedJob, Place | undefined>();

  constructor(
    private readonly deps: { logger: Pick<Logger, 'warn'>; clock: Pick<Clock, 'monotonic'> },
    private readonly options: { sharedJobsFolder?: string | undefined },
  ) {}

  /** Returns the shared folder for the job's next run, or undefined for the data folder. */
  choose(item: TrackedJob): string | undefined {
    const place = this.trials.get(item) ?? this.placeOf(item.destination?.environment);
    return place === 'data' ? undefined : this.options.sharedJobsFolder;
  }

  /** Notes that a run could not write to its folder, and returns whether the job now tries the other place. */
  tryOther(item: TrackedJob, { localPath }: JobRunSpec): boolean {
    const mayTry = this.options.sharedJobsFolder !== undefined && !this.trials.has(item);
    const other = localPath === undefined ? 'shared' : 'data';
    this.trials.set(item, mayTry ? other : undefined);
    return mayTry;
  }

  noteStart(item: TrackedJob, { batch }: JobRunSpec): void {
    const place = batch && this.trials.get(item);
    if (place === undefined) return;
    const environment = item.destination?.environment;
    if (place === 'data' && this.placeOf(environment) !== place)
      this.deps.logger.warn(
        { environment },
        'the cluster probably cannot write to the shared folder, so its jobs run in the data folder for now',
      );
    this.dataFolderUntil.set(environment, place === 'data' ? this.deps.clock.monotonic() + DATA_FOLDER_MS : 0);
    this.trials.set(item, undefined);
  }

  private placeOf(environment: string | undefined): Place {
    return this.deps.clock.monotonic() < (this.dataFolderUntil.get(environment) ?? 0) ? 'data' : 'shared';
  }
}
