/** Starts and stops a benchmark's child processes, and measures their CPU and memory use. */
import { type ChildProcess, type SpawnOptions, spawn } from 'node:child_process';
import { accessSync, constants, readdirSync, readFileSync } from 'node:fs';
import { createServer } from 'node:net';
import { delimiter, join } from 'node:path';
import { sleep, startDeadline, systemClock } from '../../../protocol/runtime/clock.js';

const STOP_MS = 10_000;
const SAMPLE_MS = 50;
const ERRORS_KEPT = 20;

export function findExecutableInPath(name: string): string | undefined {
  for (const folder of (process.env.PATH ?? '').split(delimiter)) {
    try {
      accessSync(join(folder, name), constants.X_OK);
      return join(folder, name);
    } catch {
      // Try the next folder in PATH.
    }
  }
  return undefined;
}

const all = new Set<BenchProcess>();

/** Sends SIGTERM to all child processes after an interrupt, so that code waiting for them resumes and cleans up. */
export function terminateBenchProcesses(): void {
  for (const program of all) program.kill('SIGTERM');
}

export class BenchProcess {
  readonly exited: Promise<number | null>;
  private readonly errors: string[] = [];

  constructor(
    readonly name: string,
    readonly child: ChildProcess,
    /** Whether the child leads its own process group, so that signals also reach its children. */
    private readonly hasGroup = false,
  ) {
    all.add(this);
    this.exited = new Promise<number | null>((resolve) => {
      child.once('error', (error) => {
        this.errors.push(error.message);
        resolve(null);
      });
      child.once('exit', (code) => resolve(code));
    }).finally(() => all.delete(this));
    child.stderr?.setEncoding('utf8').on('data', (text: string) => {
      this.errors.push(...text.split('\n').filter((line) => line !== ''));
      this.errors.splice(0, this.errors.length - ERRORS_KEPT);
    });
  }

  get pid(): number {
    return this.child.pid ?? 0;
  }

  get isRunning(): boolean {
    return this.child.exitCode === null && this.child.signalCode === null;
  }

  kill(signal: NodeJS.Signals): void {
    if (!this.hasGroup || this.child.pid === undefined) {
      this.child.kill(signal);
      return;
    }
    try {
      process.kill(-this.child.pid, signal);
    } catch {
      // The process group has already exited.
    }
  }

  failure(what: string): Error {
    return new Error(`${this.name} ${what}: ${this.errors.join(' | ') || 'no error output'}`);
  }

  async done(): Promise<void> {
    const code = await this.exited;
    if (code !== 0) throw this.failure(`exited with code ${code}`);
  }

  /** Waits up to `graceMs` for the process to exit, then sends SIGTERM and finally SIGKILL. */
  async stop(graceMs = 0): Promise<void> {
    if (graceMs > 0) {
      const limit = startDeadline(systemClock, graceMs);
      await Promise.race([this.exited, aborted(limit.signal)]);
      limit.cancel();
    }
    if (!this.isRunning) return;
    this.kill('SIGTERM');
    const cancel = systemClock.after(STOP_MS, () => this.kill('SIGKILL'));
    await this.exited;
    cancel();
  }
}

function aborted(signal: AbortSignal): Promise<void> {
  return new Promise((resolve) => signal.addEventListener('abort', () => resolve(), { once: true }));
}

export function spawnBenchProcess(
  path: string,
  args: readonly string[],
  environment: NodeJS.ProcessEnv = process.env,
): BenchProcess {
  const options = { stdio: ['ignore', 'ignore', 'pipe'], env: environment, detached: true } satisfies SpawnOptions;
  return new BenchProcess(path, spawn(path, [...args], options), true);
}

/** Returns a currently unused port. Another program may bind it first, so callers should retry a failed start. */
export async function freePort(): Promise<number> {
  return new Promise((resolve, reject) => {
    const server = createServer();
    server.once('error', reject);
    server.listen(0, '127.0.0.1', () => {
      const address = server.address();
      server.close(() =>
        address !== null && typeof address === 'object' ? resolve(address.port) : reject(new Error('no port')),
      );
    });
  });
}

/** Polls until `isTrue` returns true. Throws after `limitMs`. */
export async function pollUntilTrue(
  what: string,
  isTrue: () => Promise<boolean>,
  limitMs: number,
  pollMs = 20,
): Promise<void> {
  const end = systemClock.monotonic() + limitMs;
  while (!(await isTrue())) {
    if (systemClock.monotonic() > end) throw new Error(`${what} did not happen within ${limitMs / 1000} s`);
    await sleep(systemClock, pollMs);
  }
}

/** Tracks the highest peak memory of any process among the programs and their descendants. Reports 0 without /proc. */
export class PeakMemorySampler {
  private readonly roots: number[];
  private peak = 0;
  private readonly cancel: () => void;

  constructor(...programs: readonly BenchProcess[]) {
    this.roots = programs.map(({ pid }) => pid);
    this.cancel = systemClock.every(SAMPLE_MS, () => this.sample());
  }

  /** Stops sampling and returns the peak memory in bytes. */
  end(): number {
    this.sample();
    this.cancel();
    return this.peak;
  }

  private sample(): void {
    const children = listChildPidsByParent();
    const pids = [...this.roots];
    for (let pid = pids.pop(); pid !== undefined; pid = pids.pop()) {
      this.peak = Math.max(this.peak, readPeakMemoryBytes(pid));
      pids.push(...(children.get(pid) ?? []));
    }
  }
}

/** Returns a process's peak resident memory in bytes, as recorded by Linux, or 0 if unavailable. */
export function readPeakMemoryBytes(pid: number | 'self'): number {
  try {
    return Number(/^VmHWM:\s+(\d+) kB$/m.exec(readFileSync(`/proc/${pid}/status`, 'utf8'))?.[1] ?? 0) * 1024;
  } catch {
    return 0;
  }
}

/** Linux counts processor time in hundredths of a second, whatever its own tick is. */
const TICKS_PER_SECOND = 100;

/** Returns the CPU time of the programs and all their descendants, including exited ones, or 0 without /proc. */
export function getProgramCpuSeconds(...programs: readonly BenchProcess[]): number {
  const children = listChildPidsByParent();
  const pids = programs.map(({ pid }) => pid);
  let seconds = 0;
  for (let pid = pids.pop(); pid !== undefined; pid = pids.pop()) {
    const { own, endedChildren } = readProcessCpuTimes(pid);
    seconds += own + endedChildren;
    pids.push(...(children.get(pid) ?? []));
  }
  return seconds;
}

/** Returns the CPU seconds of a process and of its exited children (fields 14 to 17 in proc_pid_stat(5)). */
export function readProcessCpuTimes(pid: number | 'self'): { own: number; endedChildren: number } {
  try {
    const stat = readFileSync(`/proc/${pid}/stat`, 'utf8');
    const fields = stat.slice(stat.lastIndexOf(')') + 2).split(' ');
    const sum = (at: number) => (Number(fields[at]) + Number(fields[at + 1])) / TICKS_PER_SECOND;
    return { own: sum(11), endedChildren: sum(13) };
  } catch {
    return { own: 0, endedChildren: 0 };
  }
}

export function listChildPidsByParent(): Map<number, number[]> {
  const children = new Map<number, number[]>();
  let pids: string[] = [];
  try {
    pids = readdirSync('/proc').filter((name) => /^\d+$/.test(name));
  } catch {
    return children;
  }
  for (const pid of pids) {
    try {
      const stat = readFileSync(`/proc/${pid}/stat`, 'utf8');
      const parent = Number(stat.slice(stat.lastIndexOf(')') + 2).split(' ')[1]);
      children.set(parent, [...(children.get(parent) ?? []), Number(pid)]);
    } catch {
      // The process has exited.
    }
  }
  return children;
}
