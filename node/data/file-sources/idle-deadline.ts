/** A deadline that restarts whenever an operation on a file source makes progress. */
import type { Cancel, Clock } from '../../../protocol/runtime/clock.js';
import { fileSourceErrors } from '../../remote/errors.js';

const SERVER_IS_SILENT = 'the storage made no progress';

export class IdleDeadline {
  /** Aborts with `file-sources/slow`, or with the reason of the caller's signal. */
  readonly signal: AbortSignal;
  private readonly controller = new AbortController();
  private cancelTimer: Cancel = () => {};
  private isClosed = false;

  constructor(
    private readonly clock: Clock,
    private readonly options: { idleMs: number; uri: string; signal?: AbortSignal | undefined },
  ) {
    this.signal = AbortSignal.any([this.controller.signal, ...(options.signal ? [options.signal] : [])]);
    this.restart();
  }

  /** `cause` says what has happened if the deadline now passes. */
  restart(cause = SERVER_IS_SILENT): void {
    this.pause();
    if (this.isClosed) return;
    const { idleMs, uri } = this.options;
    this.cancelTimer = this.clock.after(idleMs, () =>
      this.controller.abort(fileSourceErrors('slow', { uri, reason: `${cause} for ${idleMs / 1000} seconds` })),
    );
  }

  pause(): void {
    this.cancelTimer();
  }

  close(): void {
    this.isClosed = true;
    this.pause();
  }
}
