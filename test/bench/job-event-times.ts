/** Records when an event occurred for each job. A caller can request the time before or after the event. */
import { execFileSync } from 'node:child_process';
import { once } from 'node:events';
import { constants, openSync } from 'node:fs';
import { Socket } from 'node:net';
import { createInterface } from 'node:readline';
import { systemClock } from '../../protocol/runtime/clock.js';
import { runWithTimeout } from '../../protocol/runtime/waiting/deadline.js';

const WAIT_MS = 60_000;

export class JobEventTimes {
  private readonly past = new Map<string, number>();
  private readonly waiting = new Map<string, (at: number) => void>();

  /** @param what Past-tense verb that completes the timeout message "a job never …". */
  constructor(private readonly what: string) {}

  /** Records the current time for a job. Later calls for the same job are ignored. */
  note(job: string): void {
    if (this.past.has(job)) return;
    const at = systemClock.monotonic();
    this.past.set(job, at);
    this.waiting.get(job)?.(at);
  }

  async of(job: string): Promise<number> {
    return (
      this.past.get(job) ??
      runWithTimeout(systemClock, WAIT_MS, undefined, (limit) => {
        const late = once(limit, 'abort').then(() => Promise.reject(new Error(`a job never ${this.what}`)));
        return Promise.race([new Promise<number>((resolve) => this.waiting.set(job, resolve)), late]);
      })
    );
  }
}

/** Creates a named pipe and calls the listener for each line written to it. Returns a function that stops listening. */
export function listenOnNamedPipe(pipe: string, onLine: (line: string) => void): () => void {
  execFileSync('mkfifo', [pipe]);
  // Open the pipe for writing too, so that the reader gets no EOF between two scripts.
  const input = new Socket({ fd: openSync(pipe, constants.O_RDWR | constants.O_NONBLOCK), writable: false });
  createInterface({ input }).on('line', onLine);
  return () => input.destroy();
}
