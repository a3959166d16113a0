/** A volunteer's job handlers. All that they start inherits their low priority and their cores. */
import type { Clock } from '../../protocol/runtime/clock.js';
import type { Logger } from '../../protocol/runtime/logging/logger.js';
import { JobHandlerProcessPool, type JobHandlerProcessPoolOptions } from '../jobs/handler/handler-pool.js';
import { JOB_FILLED_DISK_MESSAGE } from '../jobs/handler/tool-exit.js';
import type { JobRunCallbacks, JobRunSpec } from '../jobs/run-spec.js';
import { VOLUNTEER_JOB_NICENESS } from './processes.js';
import type { ScarceResource } from './resources.js';

export interface VolunteerHandlerPoolDeps {
  clock: Clock;
  log: Logger;
  onLogLine(line: string): void;
  /** Called before the job manager hears of a run that has ended for lack of a resource. */
  onShortage(job: string, resource: ScarceResource): void;
}

export class VolunteerHandlerPool extends JobHandlerProcessPool {
  private readonly onShortage: VolunteerHandlerPoolDeps['onShortage'];

  constructor(
    { onLogLine, onShortage, ...deps }: VolunteerHandlerPoolDeps,
    { cores, ...options }: JobHandlerProcessPoolOptions & { cores: readonly number[] | undefined },
  ) {
    const launcher = cores === undefined ? [] : ['taskset', '-c', cores.join()];
    super(deps, { ...options, launcher, niceness: VOLUNTEER_JOB_NICENESS, onLogLine });
    this.onShortage = onShortage;
  }

  override run(spec: JobRunSpec, events: JobRunCallbacks): boolean {
    const finished: JobRunCallbacks['finished'] = (result) => {
      if (result.failure === 'memory_limit_reached') this.onShortage(spec.job, 'memory');
      else if (result.noRoom || result.message === JOB_FILLED_DISK_MESSAGE) this.onShortage(spec.job, 'disk space');
      events.finished(result);
    };
    return super.run({ ...spec, isOnVolunteer: true }, { ...events, finished });
  }
}
