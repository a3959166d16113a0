/** Runs programs directly in a shell, to get reference output for comparison with a node's results. */
import { execFileSync } from 'node:child_process';
import { PROCESS_HANG_MS } from './deadlines.js';

const OUTPUT_BYTES_MAX = 64 * 2 ** 20;

/** Runs a shell pipeline in a folder and returns its stdout. Throws with its stderr if any part fails. */
export function runShellPipeline(folder: string, line: string): string {
  return execFileSync('bash', ['-o', 'pipefail', '-ec', line], {
    cwd: folder,
    encoding: 'utf8',
    timeout: PROCESS_HANG_MS,
    maxBuffer: OUTPUT_BYTES_MAX,
    stdio: ['ignore', 'pipe', 'pipe'],
  });
}
