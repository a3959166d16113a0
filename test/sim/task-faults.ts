/** Injects unexpected errors into the background tasks of one simulated machine, and observes whether they resume. */
import { TaskMonitor, type TrackedTask } from '../../protocol/runtime/logging/task-monitor.js';

const INJECTED = 'the simulator injected an error';

/** The tasks that run only after a rare event in a job's life, by that event. They have a scripted test of their own. */
export const RARE_JOB_TASKS = {
  lostRun: ['handling a lost run', 'requeueing a job'],
  refusedRun: ['requeueing a job that no handler accepted'],
  failedWrite: ['recording a job outcome'],
  missingInput: ['fetching an input'],
  chain: ['re-evaluating a waiting job'],
  newRules: ['rerouting jobs', 'adopting jobs'],
  purgedOutput: ['cancelling jobs whose outputs were deleted'],
  slowHash: ['recording the digests of reference data'],
  overtakenRun: ["removing a job's queue record"],
  loan: ['delivering a job outcome'],
  refusedLoan: ['releasing a job', 'reporting an abandoned job'],
  reconnection: ['resending delivered job outcomes'],
  export: ['exporting to a file source'],
  historyImport: ['importing a history'],
  movedDownload: ['taking over a download'],
  cancellation: ['finding the lender of a cancelled job'],
} as const;

/** Runs only when a node joins an institution that has keys. own-sources.test.ts makes it fail. */
export const KEY_SHARING_TASK = "share an institution's keys";

/** Run only under a stream of pushes, and after a snapshot was put back. late-entries.test.ts makes them fail. */
export const RARE_LOG_TASKS = ['save a journal position', 'fetch the changes that a snapshot lacks'];

/** Runs only for a job that may reuse a result. options/reuse.test.ts makes it fail. */
export const REUSE_TASK = 'reusing a published result';

/** Runs only while no node provides a job's input. recomputer.test.ts makes it fail. */
export const RECOMPUTE_TASK = 'computing an input again';

/** Runs only while histories can expire. cleanup.test.ts makes it fail. */
export const HISTORY_USE_TASK = 'recording the use of histories';

/** Runs only for a run that keeps only its marked outputs. intermediates.test.ts makes it fail. */
export const INTERMEDIATE_PURGE_TASK = 'purge intermediates';

export class TaskFaults {
  /** The tasks that have begun a pass on this machine. */
  readonly seen = new Set<string>();
  /** The tasks whose every pass fails while they are in this set. */
  readonly broken = new Set<string>();
  /** The tasks that were reported as failing, and then succeeded in the same process. */
  readonly resumed = new Set<string>();
  /** The tasks that fail until they are reported. */
  readonly failsUntilReported = new Set<string>();
  /** Whether every task of every process fails until it is reported. */
  failsEveryTask = false;
  /** The running process's loops whose last pass failed with an injected error, with their names. */
  private failed = new Map<TrackedTask, string>();

  /** The running process's tasks that have not completed a pass since an injected error. */
  get unrecovered(): string[] {
    return [...new Set(this.failed.values())];
  }

  /** Creates the monitor of a new process. */
  createMonitor(): TaskMonitor {
    const failed = new Map<TrackedTask, string>();
    this.failed = failed;
    const reported = new Set<string>();
    const monitor = new TaskMonitor({
      onPass: (name) => {
        this.seen.add(name);
        if (monitor.listFailing().some((task) => task.name === name)) reported.add(name);
        const isToBeReported = (this.failsEveryTask || this.failsUntilReported.has(name)) && !reported.has(name);
        if (this.broken.has(name) || isToBeReported) throw new Error(INJECTED);
      },
    });
    const track = monitor.track.bind(monitor);
    monitor.track = (name) => {
      const task = track(name);
      return {
        ...task,
        recordFailure: (failure) => {
          // Another error shows that the task runs again. The other checks judge its work.
          if (failure.reason === INJECTED) failed.set(task, name);
          else failed.delete(task);
          task.recordFailure(failure);
        },
        recordSuccess: () => {
          if (failed.delete(task) && reported.has(name)) this.resumed.add(name);
          task.recordSuccess();
        },
        end: () => {
          failed.delete(task);
          task.end();
        },
      };
    };
    return monitor;
  }
}
