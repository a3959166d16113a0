/** When a handler has got each run. Only the handler knows that, so it is started behind a script that notes it. */
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import { sleep, systemClock } from '../../protocol/runtime/clock.js';

/** Notes are written now and then, so that no job waits for it. */
const WRITE_MS = 250;
const TRIES_MAX = 240;

/** The machine's own clock, which all processes share. */
export function machineMs(): number {
  return Number(process.hrtime.bigint()) / 1e6;
}

export class Receipts {
  /** What to start in place of the handler. */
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

  /** In `machineMs`, in the order of the jobs. */
  async of(jobs: readonly string[]): Promise<number[]> {
    for (let tries = 0; tries < TRIES_MAX; tries++) {
      const lines = readFileSync(this.file, 'utf8').split('\n').slice(0, -1);
      const noted = new Map(lines.map((line) => line.split(' ') as [string, string]));
      if (jobs.every((job) => noted.has(job))) return jobs.map((job) => Number(noted.get(job)));
      await sleep(systemClock, WRITE_MS);
    }
    throw new Error('a job never reached a handler');
  }
}
