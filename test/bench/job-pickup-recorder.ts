/** Records when a handler receives each job, by starting the handler through a wrapper script that logs the times. */
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import { sleep, systemClock } from '../../protocol/runtime/clock.js';

/** Interval at which the pickup times are flushed, so that no job waits for a write. */
const WRITE_MS = 250;
const ATTEMPTS_MAX = 240;

/** Returns the system-wide monotonic time in ms, which is comparable between processes. */
export function getSystemMonotonicMs(): number {
  return Number(process.hrtime.bigint()) / 1e6;
}

export class JobPickupRecorder {
  /** Path of the wrapper script to start instead of the handler. */
  readonly entry: string;
  private readonly file: string;

  constructor(folder: string, handlerEntry: string) {
    this.entry = join(folder, 'noting-handler.mjs');
    this.file = join(folder, 'receipts');
    writeFileSync(this.file, '');
    writeFileSync(
      this.entry,
      `import { appendFileSync } from 'node:fs';
import ${JSON.stringify(pathToFileURL(handlerEntry).href)};
const notes = [];
process.prependListener('message', ({ type, spec }) => {
  if (type === 'run') notes.push(spec.job + ' ' + Number(process.hrtime.bigint()) / 1e6 + '\\n');
});
setInterval(() => notes.length > 0 && appendFileSync(${JSON.stringify(this.file)}, notes.splice(0).join('')), ${WRITE_MS}).unref();
`,
    );
  }

  /** Returns the pickup time of each job, on the `getSystemMonotonicMs` clock. */
  async of(jobs: readonly string[]): Promise<number[]> {
    for (let tries = 0; tries < ATTEMPTS_MAX; tries++) {
      const lines = readFileSync(this.file, 'utf8').split('\n').slice(0, -1);
      const noted = new Map(lines.map((line) => line.split(' ') as [string, string]));
      if (jobs.every((job) => noted.has(job))) return jobs.map((job) => Number(noted.get(job)));
      await sleep(systemClock, WRITE_MS);
    }
    throw new Error('a job never reached a handler');
  }
}
