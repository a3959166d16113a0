/** A job manager fixture with real handler processes, which a test can kill and restart. */
import { existsSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import {
  JOB_HANDLER_DEFAULTS,
  JobHandlerProcessPool,
  type JobHandlerProcessPoolOptions,
} from '../../../../node/jobs/handler/handler-pool.js';
import { sleep, systemClock } from '../../../../protocol/runtime/clock.js';
import { silentLogger } from '../../../../protocol/runtime/logging/logger.js';
import { JobManagerFixture, removeJobFixtures } from '../../../fixtures/node/jobs/job-manager-fixture.js';

const POLLS_MAX = 5000;

/** Polls the callback until it returns something other than undefined or false, and returns that value. */
export async function pollForValue<T>(probe: () => T | undefined | false): Promise<T> {
  for (let polls = 0; polls < POLLS_MAX; polls++) {
    const found = probe();
    if (found !== undefined && found !== false) return found;
    await sleep(systemClock, 10);
  }
  throw new Error(`timed out waiting for ${probe}`);
}

export class HandlerPoolFixture {
  pool!: JobHandlerProcessPool;

  private constructor(
    readonly fixture: JobManagerFixture,
    private readonly entry: string,
  ) {}

  static async create(entry: string, parent?: string): Promise<HandlerPoolFixture> {
    return new HandlerPoolFixture(await JobManagerFixture.create(undefined, parent), entry);
  }

  async start(options: Partial<JobHandlerProcessPoolOptions> = {}): Promise<void> {
    const defaults = {
      ...JOB_HANDLER_DEFAULTS,
      handlers: 1,
      slots: 2,
      restartMs: 5,
      restartMaxMs: 50,
      entry: this.entry,
    };
    this.pool = new JobHandlerProcessPool(
      { clock: systemClock, log: silentLogger },
      { ...defaults, logLevel: 'silent', ...options },
    );
    this.fixture.executor = this.pool;
    await this.pool.start();
    await this.fixture.open();
  }

  async stop(how: 'close' | 'crash' = 'close'): Promise<void> {
    await this.fixture[how]();
    await this.pool.stop();
  }

  async remove(): Promise<void> {
    await this.fixture.jobs.stop();
    await this.pool.stop();
    await removeJobFixtures();
  }

  file(name: string): string {
    return join(this.fixture.folder, name);
  }

  folderOf(job: string, attempt = 1): string {
    return join(this.fixture.folder, 'jobs', `${job}-${attempt}`);
  }

  /** A shell snippet that records its process id and then blocks until the test calls `release`. */
  get held(): string {
    const [starts, go] = [this.file('starts'), this.file('go')];
    return `echo $$ >> ${starts}; n=0; until test -e ${go} || test $((n += 1)) -gt 3000; do sleep 0.02; done`;
  }

  /** Returns the process ids of the runs that have reached the blocking `held` snippet. */
  starts(): number[] {
    const file = this.file('starts');
    return existsSync(file) ? readFileSync(file, 'utf8').split('\n').filter(Boolean).map(Number) : [];
  }

  started(count = 1): Promise<number> {
    return pollForValue(() => this.starts()[count - 1]);
  }

  release(): void {
    writeFileSync(this.file('go'), '');
  }

  killHandler(signal: NodeJS.Signals = 'SIGKILL'): void {
    process.kill(this.pool.pids()[0] as number, signal);
  }

  async text(dataset: string): Promise<string> {
    return (await this.fixture.bytes(dataset)).toString('utf8');
  }
}
