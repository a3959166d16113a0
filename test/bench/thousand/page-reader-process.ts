/** Starts the program in page-reader.ts, and collects its latencies. */
import { fork } from 'node:child_process';
import { once } from 'node:events';
import type { PageReaderPlan } from './page-reader.js';

export class PageReaderProcess {
  private readonly child = fork(new URL('page-reader.js', import.meta.url), { detached: true });
  private readonly exited = new AbortController();

  constructor(private readonly signal: AbortSignal) {
    this.child.once('exit', () => this.exited.abort(new Error('the page reader failed')));
  }

  /** Resolves when the reader has warmed up and reads at its fixed rate. */
  async start(plan: PageReaderPlan): Promise<void> {
    await this.ask(plan);
  }

  /** Returns the latencies of the requests that were sent since the last call, in ms. */
  takeLatencies(): Promise<number[]> {
    return this.ask('report');
  }

  stop(): void {
    this.child.kill('SIGKILL');
  }

  private async ask(message: PageReaderPlan | 'report'): Promise<number[]> {
    this.exited.signal.throwIfAborted();
    this.child.send(message);
    return (await once(this.child, 'message', { signal: AbortSignal.any([this.signal, this.exited.signal]) }))[0];
  }
}
