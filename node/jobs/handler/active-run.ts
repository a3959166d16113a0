/**
 * A run in progress in a handler. Tracks the run's helper processes, such as indexers, so that cancelling the run stops
 * both the current process and any later ones.
 */
import type { LocalProcessHandle } from '../runners/local.js';

export class ActiveJobRun {
  private readonly controller = new AbortController();
  private readonly processes = new Set<Pick<LocalProcessHandle, 'stop' | 'kill'>>();
  private isKilled = false;

  constructor(readonly folder: string) {}

  /** Aborted when the run is cancelled. */
  get signal(): AbortSignal {
    return this.controller.signal;
  }

  /** Whether the handler is exiting. The tool then keeps running, for the next handler to reattach to. */
  get isLeft(): boolean {
    return this.isKilled;
  }

  follow(run: Pick<LocalProcessHandle, 'stop' | 'kill' | 'ended'>): void {
    const leave = () => this.processes.delete(run);
    this.processes.add(run);
    run.ended.then(leave, leave);
    if (this.isKilled) run.kill();
    else if (this.signal.aborted) run.stop();
  }

  /** Asks the run's processes to exit, and kills them after the grace period. */
  stop(): void {
    this.controller.abort(new Error('The run was cancelled.'));
    for (const run of this.processes) run.stop();
  }

  /** Kills the run's helper processes immediately. Used when the handler is exiting. */
  kill(): void {
    this.isKilled = true;
    this.controller.abort(new Error('The run was cancelled.'));
    for (const run of this.processes) run.kill();
  }
}
