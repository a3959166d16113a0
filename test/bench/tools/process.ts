/** Starts a script and times it until its first output line, such as a node's ready line. */
import { spawn } from 'node:child_process';
import { createInterface } from 'node:readline';
import { systemClock } from '../../../protocol/runtime/clock.js';
import { BenchProcess } from '../transfer/programs.js';

export interface FirstOutputLine {
  program: BenchProcess;
  /** The first line that the program printed. */
  line: string;
  /** Time from the program's start to its first line. */
  seconds: number;
}

/** Starts a script and waits for its first output line. Rejects if the script exits without one. */
export async function spawnUntilFirstLine(
  script: string,
  args: readonly string[],
  signal: AbortSignal,
): Promise<FirstOutputLine> {
  signal.throwIfAborted();
  const from = systemClock.monotonic();
  const child = spawn(process.execPath, [script, ...args], { stdio: ['ignore', 'pipe', 'pipe'], detached: true });
  const program = new BenchProcess(script, child, true);
  const stop = () => program.kill('SIGTERM');
  signal.addEventListener('abort', stop, { once: true });
  try {
    const line = await new Promise<string>((resolve, reject) => {
      createInterface({ input: child.stdout }).once('line', resolve);
      void program.exited.then(() => reject(program.failure('exited without output')));
    });
    return { program, line, seconds: (systemClock.monotonic() - from) / 1000 };
  } finally {
    signal.removeEventListener('abort', stop);
  }
}
