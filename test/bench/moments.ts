/** When something happened to each job, for those who ask before it and after it. */
import { execFileSync } from 'node:child_process';
import { once } from 'node:events';
import { constants, openSync } from 'node:fs';
import { Socket } from 'node:net';
import { createInterface } from 'node:readline';
import { systemClock } from '../../protocol/runtime/clock.js';
import { within } from '../../protocol/runtime/waiting/deadline.js';

const WAIT_MS = 60_000;

export class Moments {
  private readonly past = new Map<string, number>();
  private readonly waiting = new Map<string, (at: number) => void>();

  /** `what` goes on after "a job". */
  constructor(private readonly what: string) {}

  /** Only the first time counts. */
  note(job: string): void {
    if (this.past.has(job)) return;
    const at = systemClock.monotonic();
    this.past.set(job, at);
    this.waiting.get(job)?.(at);
  }

  async of(job: string): Promise<number> {
    return (
      this.past.get(job) ??
      within(systemClock, WAIT_MS, undefined, (limit) => {
        const late = once(limit, 'abort').then(() => Promise.reject(new Error(`a job never ${this.what}`)));
        return Promise.race([new Promise<number>((resolve) => this.waiting.set(job, resolve)), late]);
      })
    );
  }
}

/** Makes a named pipe and tells each line that is written to it, until the function that it gives is called. */
export function listenAt(pipe: string, heard: (line: string) => void): () => void {
  execFileSync('mkfifo', [pipe]);
  // Being a writer too, it sees no end between two scripts.
  const input = new Socket({ fd: openSync(pipe, constants.O_RDWR | constants.O_NONBLOCK), writable: false });
  createInterface({ input }).on('line', heard);
  return () => input.destroy();
}
