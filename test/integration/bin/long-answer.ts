/** Test program: a command whose output is larger than a pipe's buffer. */
import { runCommandAndExit } from '../../../bin/cli/run.js';

const BYTES = 4 * 2 ** 20;

await runCommandAndExit(async () => {
  process.stdout.write(`${'x'.repeat(BYTES - 1)}\n`);
  process.stderr.write('written\n');
  return 3;
});
