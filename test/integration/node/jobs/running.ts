/** A node's job side with real handler processes, which a test can kill and start again. */
import { existsSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { HANDLER_DEFAULTS, HandlerPool, type HandlerPoolOptions } from '../../../../node/jobs/handler/handler-pool.js';
import { sleep, systemClock } from '../../../../protocol/runtime/clock.js';
import { silentLogger } from '../../../../protocol/runtime/logging/logger.js';
import { removeWorlds, World } from '../../../fixtures/node/jobs/world.js';

const LOOKS_MAX = 5000;

/** Nothing tells when a tool has written a file: this looks until it has. */
export async function looked<T>(ask: () => T | undefined | false): Promise<T> {
  for (let looks = 0; looks < LOOKS_MAX; looks++) {
    const found = ask();
    if (found !== undefined && found !== false) return found;
    await sleep(systemClock, 10);
  }
  throw new Error(`it never came to ${ask}`);
}

export class Running {
  pool!: HandlerPool;

  private constructor(
    readonly world: World,
    private readonly entry: string,
  ) {}

  static async create(entry: string): Promise<Running> {
    return new Running(await World.create(), entry);
  }

  async start(options: Partial<HandlerPoolOptions> = {}): Promise<void> {
    const usual = { ...HANDLER_DEFAULTS, handlers: 1, slots: 2, restartMs: 5, restartMaxMs: 50, entry: this.entry };
    this.pool = new HandlerPool(
      { clock: systemClock, log: silentLogger },
      { ...usual, logLevel: 'silent', ...options },
    );
    this.world.executor = this.pool;
    await this.pool.start();
    await this.world.open();
  }

  async stop(how: 'close' | 'crash' = 'close'): Promise<void> {
    await this.world[how]();
    await this.pool.stop();
  }

  async remove(): Promise<void> {
    await this.world.jobs.stop();
    await this.pool.stop();
    await removeWorlds();
  }

  file(name: string): string {
    return join(this.world.folder, name);
  }

  folderOf(job: string, attempt = 1): string {
    return join(this.world.folder, 'jobs', `${job}-${attempt}`);
  }

  /** Shell text that counts its starts, and goes on when the test lets it. */
  get held(): string {
    const [starts, go] = [this.file('starts'), this.file('go')];
    return `echo $$ >> ${starts}; n=0; until test -e ${go} || test $((n += 1)) -gt 3000; do sleep 0.02; done`;
  }

  /** The process ids of the runs that have reached `held`. */
  starts(): number[] {
    const file = this.file('starts');
    return existsSync(file) ? readFileSync(file, 'utf8').split('\n').filter(Boolean).map(Number) : [];
  }

  started(count = 1): Promise<number> {
    return looked(() => this.starts()[count - 1]);
  }

  letGo(): void {
    writeFileSync(this.file('go'), '');
  }

  killHandler(signal: NodeJS.Signals = 'SIGKILL'): void {
    process.kill(this.pool.pids()[0] as number, signal);
  }

  async text(dataset: string): Promise<string> {
    return (await this.world.bytes(dataset)).toString('utf8');
  }
}
