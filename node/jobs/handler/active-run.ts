/**
 * A run while a handler has it. Short processes are started for it one after the other (programs that index what it left);
 * each is followed here, so that a cancel ends what runs at the moment and what would come next.
 */
import type { LocalRun } from '../runners/local.js';

export class ActiveRun {
  private readonly controller = new AbortController();
  private readonly processes = new Set<Pick<LocalRun, 'stop' | 'kill'>>();
  private isKilled = false;

  constructor(readonly folder: string) {}

  /** Aborted when the run is cancelled. */
  get signal(): AbortSignal {
    return this.controller.signal;
  }

  /** Its handler ends: a tool goes on, for the next one. */
  get isLeft(): boolean {
    return this.isKilled;
  }

  follow(run: Pick<LocalRun, 'stop' | 'kill' | 'ended'>): void {
    const leave = () => this.processes.delete(run);
    this.processes.add(run);
    run.ended.then(leave, leave);
    if (this.isKilled) run.kill();
    else if (this.signal.aborted) run.stop();
  }

  /** Its processes are asked to end, and killed after their grace. */
  stop(): void {
    this.controller.abort(new Error('It was cancelled.'));
    for (const run of this.processes) run.stop();
  }

  /** At once: for a handler that is itself ending. */
  kill(): void {
    this.isKilled = true;
    this.controller.abort(new Error('It was cancelled.'));
    for (const run of this.processes) run.kill();
  }
}
