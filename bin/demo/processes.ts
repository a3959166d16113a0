/**
 * Spawns the programs from dist/ for the demo and the end-to-end tests, and waits for their JSON ready line. Each runs
 * in its own process group, which is killed when this process exits.
 */
import { type ChildProcess, spawn } from 'node:child_process';
import { createWriteStream } from 'node:fs';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import { packageRoot } from '../../protocol/runtime/package.js';

const root = packageRoot();

export interface SpawnedProgramReadyMessage {
  ready: true;
  url: string;
  peerId: string;
  addresses: string[];
  pid: number;
  [more: string]: unknown;
}

export class SpawnedProgram {
  readonly output: string[] = [];
  readonly errors: string[] = [];
  readonly exited: Promise<{ code: number | null; signal: NodeJS.Signals | null }>;

  constructor(
    readonly child: ChildProcess,
    readonly ready: Promise<SpawnedProgramReadyMessage>,
  ) {
    this.exited = new Promise((resolve) => child.once('close', (code, signal) => resolve({ code, signal })));
  }

  /** Kills the whole process group, to simulate a power failure. */
  killGroup(): Promise<unknown> {
    return this.end(() => process.kill(-(this.child.pid as number), 'SIGKILL'));
  }

  /** Kills only the main process, leaving its children to detect that. */
  killAlone(): Promise<unknown> {
    return this.end(() => this.child.kill('SIGKILL'));
  }

  stop(signal: NodeJS.Signals = 'SIGINT'): Promise<{ code: number | null; signal: NodeJS.Signals | null }> {
    if (this.child.exitCode === null && this.child.signalCode === null) this.child.kill(signal);
    return this.exited;
  }

  private async end(kill: () => void): Promise<void> {
    if (this.child.exitCode === null && this.child.signalCode === null) kill();
    await this.exited;
  }
}

export interface SpawnProgramOptions {
  environment?: Record<string, string>;
  cwd?: string;
  /** Text to write to standard input. If omitted, the process gets no input. */
  input?: string;
  /** Flags for Node.js itself, placed before the script. */
  nodeFlags?: string[];
  /** Command prefix that launches the program, for example on another machine or with other privileges. */
  launcher?: readonly string[];
  /** File that also receives the process's standard error. */
  logFile?: string;
  /** Folder of the package to run, for testing another version. Defaults to this package. */
  packageFolder?: string | undefined;
}

/** Environment variable passed on to children, so that test/run.ts can find leftover processes. */
const TEST_RUN_VARIABLE = 'GALAXY_TEST_RUN';
/** Maximum number of output lines retained in memory per stream. */
const LINES_MAX = 20_000;

const running = new Set<SpawnedProgram>();

export function spawnProgram(
  name: 'galaxy-node' | 'galaxy-coordinator' | 'demo',
  args: string[],
  options: SpawnProgramOptions = {},
): SpawnedProgram {
  const script = join(options.packageFolder ?? root, 'dist/bin', `${name}.js`);
  const program = [process.execPath, ...(options.nodeFlags ?? []), script, ...args];
  const [first, ...others] = [...(options.launcher ?? []), ...program] as [string, ...string[]];
  const child = spawn(first, others, {
    cwd: options.cwd ?? root,
    env: {
      PATH: process.env.PATH ?? '',
      HOME: process.env.HOME ?? '/',
      ...(process.env[TEST_RUN_VARIABLE] === undefined ? {} : { [TEST_RUN_VARIABLE]: process.env[TEST_RUN_VARIABLE] }),
      ...options.environment,
    },
    stdio: [options.input === undefined ? 'ignore' : 'pipe', 'pipe', 'pipe'],
    detached: true,
  });
  // Ignore EPIPE from a command that fails before it reads its input.
  child.stdin?.once('error', () => {});
  child.stdin?.end(options.input);
  let announce: (ready: SpawnedProgramReadyMessage) => void = () => {};
  let refuse: (error: Error) => void = () => {};
  const ready = new Promise<SpawnedProgramReadyMessage>((resolve, reject) => {
    announce = resolve;
    refuse = reject;
  });
  ready.catch(() => {});
  const started = new SpawnedProgram(child, ready);
  running.add(started);
  createInterface({ input: child.stdout as NodeJS.ReadableStream }).on('line', (line) => {
    appendLine(started.output, line);
    if (line.startsWith('{"ready":true')) announce(JSON.parse(line) as SpawnedProgramReadyMessage);
  });
  if (options.logFile !== undefined) child.stderr?.pipe(createWriteStream(options.logFile, { flags: 'a' }));
  createInterface({ input: child.stderr as NodeJS.ReadableStream }).on('line', (line) =>
    appendLine(started.errors, line),
  );
  void started.exited.then(({ code, signal }) => {
    running.delete(started);
    refuse(
      new Error(`${name} exited (${code ?? signal}) before it was ready:\n${started.errors.slice(-20).join('\n')}`),
    );
  });
  return started;
}

function appendLine(lines: string[], line: string): void {
  lines.push(line);
  if (lines.length > LINES_MAX) lines.shift();
}

// Kill all children when this process exits, including after an uncaught error.
process.once('exit', () => {
  for (const { child } of running) {
    try {
      process.kill(-(child.pid as number), 'SIGKILL');
    } catch {
      // The process group has already exited.
    }
  }
});

/** Runs a command to completion and returns its exit code and output. */
export async function runProgramToExit(
  name: 'galaxy-node' | 'galaxy-coordinator' | 'demo',
  args: string[],
  options: SpawnProgramOptions = {},
): Promise<{ code: number | null; stdout: string; stderr: string }> {
  const program = spawnProgram(name, args, options);
  const { code } = await program.exited;
  return { code, stdout: program.output.join('\n'), stderr: program.errors.join('\n') };
}

/** Kills every spawned program that is still running. Tests call this in `afterAll`. */
export async function killAllPrograms(): Promise<void> {
  await Promise.all([...running].map((program) => program.killGroup()));
}
