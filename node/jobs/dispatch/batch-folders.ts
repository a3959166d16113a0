/**
 * Chooses between the shared folder and the data folder for batch runs. Only a job can find out which of them the
 * cluster may write to. One that cannot start in the first tries the other once, and if that works, the later jobs of
 * its environment follow. Both places get the same isolation.
 */
import type { Logger } from '../../../protocol/runtime/logging/logger.js';
import type { TrackedJob } from '../queue/tracked.js';
import type { JobRunSpec } from '../run-spec.js';

type Place = 'shared' | 'data';

export class BatchFolderChooser {
  private readonly byEnvironment = new Map<string | undefined, Place>();
  /** The place that a job tries next. Undefined once it has had its trial. */
  private readonly trials = new WeakMap<TrackedJob, Place | undefined>();

  constructor(
    private readonly deps: { logger: Pick<Logger, 'warn'> },
    private readonly options: { sharedJobsFolder?: string | undefined },
  ) {}

  /** Returns the shared folder for the job's next run, or undefined for the data folder. */
  choose(item: TrackedJob): string | undefined {
    const place = this.trials.get(item) ?? this.byEnvironment.get(item.destination?.environment);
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
    if (place === 'data' && this.byEnvironment.get(environment) !== place)
      this.deps.logger.warn(
        { environment },
        'the cluster cannot write to the shared folder, so its jobs run in the data folder',
      );
    this.byEnvironment.set(environment, place);
    this.trials.set(item, undefined);
  }
}
