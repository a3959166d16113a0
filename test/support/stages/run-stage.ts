/**
 * Runs one test stage in its own process group. Its descendants inherit a marker variable, by which leftover processes
 * are found and killed.
 */
import { type ChildProcess, spawn } from 'node:child_process';
import { randomUUID } from 'node:crypto';
import { readdirSync, readFileSync } from 'node:fs';
import { packageRoot } from '../../../protocol/runtime/package.js';
import type { TestStage } from './stages.js';

export const LEFTOVER_PROCESSES_MESSAGE = 'leftover processes were killed.';
const MARK = 'GALAXY_TEST_RUN';
/** The time between SIGTERM and SIGKILL. */
const GRACE_MS = 8000;

/** Runs a test stage and resolves with its exit code, which is never 0 after `abort`. */
export function runStage(stage: TestStage, abort: AbortSignal, onOutput: (text: string) => void): Promise<number> {
  const mark = randomUUID();
  // With extra authorities, every Node.js process parses all certificates first, which triples the cost of its start.
  const authorities = stage.usesRegistry ? {} : { NODE_EXTRA_CA_CERTS: undefined };
  const child = spawn(process.execPath, stage.args, {
    cwd: packageRoot(),
    stdio: ['ignore', 'pipe', 'pipe'],
    env: { ...process.env, ...authorities, [MARK]: mark },
    detached: true,
  });
  for (const stream of [child.stdout, child.stderr]) stream.setEncoding('utf8').on('data', onOutput);
  let killTimer: NodeJS.Timeout | undefined;
  const terminate = () => {
    signal(child, 'SIGTERM');
    killTimer = setTimeout(() => {
      signal(child, 'SIGKILL');
      // A process that left the group keeps the pipes open.
      killLeftovers(mark);
    }, GRACE_MS);
  };
  abort.addEventListener('abort', terminate);
  child.once('error', (error) => onOutput(`${error.message}\n`));
  return new Promise((resolve) => {
    child.once('close', (code) => {
      clearTimeout(killTimer);
      abort.removeEventListener('abort', terminate);
      const killed = killLeftovers(mark);
      if (killed > 0) onOutput(`${killed} ${LEFTOVER_PROCESSES_MESSAGE}\n`);
      if (abort.aborted) onOutput(`The stage was stopped: ${abort.reason}.\n`);
      resolve(abort.aborted ? 1 : (code ?? 1));
    });
  });
}

function signal(child: ChildProcess, name: NodeJS.Signals): void {
  try {
    if (child.pid !== undefined) process.kill(-child.pid, name);
  } catch {
    // The process group has already exited.
  }
}

/** Kills the processes that carry a stage's mark (Linux only), and returns their number. */
function killLeftovers(mark: string): number {
  let killed = 0;
  for (const pid of pids()) {
    try {
      if (!readFileSync(`/proc/${pid}/environ`, 'utf8').split('\0').includes(`${MARK}=${mark}`)) continue;
      process.kill(pid, 'SIGKILL');
      killed += 1;
    } catch {
      // The process has exited or belongs to another user.
    }
  }
  return killed;
}

function pids(): number[] {
  try {
    return readdirSync('/proc')
      .filter((name) => /^\d+$/.test(name) && Number(name) !== process.pid)
      .map(Number);
  } catch {
    return [];
  }
}
