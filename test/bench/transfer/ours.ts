/** Runs our own transfer (`/galaxy/blob/1` with the fast transfer channel) between two processes. */
import { fork } from 'node:child_process';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import type { TransferMeasurement, TransferProgram } from './contender.js';
import type { TransferEndpointApi, TransferEndpointRequest, TransferEndpointResponse } from './end.js';
import type { TransferFileSet } from './file-sets.js';
import { BenchProcess } from './programs.js';

const END_MS = 5000;
const SCRIPT = fileURLToPath(new URL('./end.js', import.meta.url));

export class GalaxyBlobTransfer implements TransferProgram {
  private readonly stores = new Map<string, string>();
  private readonly script: string;

  /** With `packageFolder`, both processes run from another release. */
  constructor(
    readonly name = 'ours',
    packageFolder?: string,
  ) {
    this.script = packageFolder === undefined ? SCRIPT : join(packageFolder, 'dist/test/bench/transfer/end.js');
  }

  async unavailable(): Promise<undefined> {
    return undefined;
  }

  async prepare(material: TransferFileSet, folder: string): Promise<void> {
    await using end = new TransferEndpointProcess('the sender', this.script);
    await end.call('open', folder);
    await end.call('take', material.folder);
    this.stores.set(material.name, folder);
  }

  async run(material: TransferFileSet, folder: string): Promise<TransferMeasurement> {
    await using sender = new TransferEndpointProcess('the sender', this.script);
    await using receiver = new TransferEndpointProcess('the receiver', this.script);
    const { peer, addresses } = await receiver.call('open', folder);
    await sender.call('open', this.stores.get(material.name) as string);
    await sender.call('connect', peer, addresses);
    const cpu = async () => (await sender.call('cpuSeconds')) + (await receiver.call('cpuSeconds'));
    const before = await cpu();
    const { ms } = await sender.call('push', peer);
    const cpuSeconds = (await cpu()) - before;
    const peaks = [await sender.call('peakBytes'), await receiver.call('peakBytes')];
    return { ms, cpuSeconds, peakBytes: Math.max(...peaks), received: join(folder, 'blobs') };
  }
}

export class TransferEndpointProcess implements AsyncDisposable {
  private readonly running: BenchProcess;

  constructor(name: string, script = SCRIPT) {
    const child = fork(script, { stdio: ['ignore', 'ignore', 'pipe', 'ipc'], execArgv: execArgvOf(name) });
    this.running = new BenchProcess(name, child);
  }

  call<Name extends keyof TransferEndpointApi>(
    method: Name,
    ...args: Parameters<TransferEndpointApi[Name]>
  ): ReturnType<TransferEndpointApi[Name]> {
    const { child, exited } = this.running;
    const answered = new Promise<unknown>((resolve, reject) => {
      child.once('message', (response: TransferEndpointResponse) => {
        if ('error' in response) reject(new Error(`${this.running.name}: ${response.error}`));
        else resolve(response.result);
      });
      void exited.then(() => reject(this.running.failure('exited unexpectedly')));
      child.send({ method, args } as TransferEndpointRequest);
    });
    return answered as ReturnType<TransferEndpointApi[Name]>;
  }

  async [Symbol.asyncDispose](): Promise<void> {
    if (this.running.isRunning) await this.call('close').catch(() => {});
    if (this.running.child.connected) this.running.child.disconnect();
    await this.running.stop(END_MS);
  }
}

/** Returns the Node flags that write a CPU profile to the folder in `BENCH_PROFILE`, if that variable is set. */
function execArgvOf(name: string): string[] {
  const folder = process.env.BENCH_PROFILE;
  if (folder === undefined) return [];
  return ['--cpu-prof', `--cpu-prof-dir=${join(folder, name.replaceAll(' ', '-'))}`];
}
