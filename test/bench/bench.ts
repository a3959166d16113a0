/**
 * Entry point of `npm run bench -- NAME`. Runs one benchmark and prints a table or one JSON object. The results are
 * published in docs/develop/benchmarks.md.
 */
import { Command } from 'commander';
import { say } from './commands/common.js';
import { addComparisonBenchmarks } from './commands/comparisons.js';
import { addDataBenchmarks } from './commands/data.js';
import { addFailureBenchmarks } from './commands/failures.js';
import { addGrowthBenchmarks } from './commands/growth.js';
import { addJobBenchmarks } from './commands/jobs.js';

const program = new Command('bench')
  .description('Benchmark this build on this machine.')
  .showHelpAfterError()
  .addHelpText('after', '\nExample:\n  npm run bench -- transfer --json --runs 3');

addComparisonBenchmarks(program);
addJobBenchmarks(program);
addDataBenchmarks(program);
addFailureBenchmarks(program);
addGrowthBenchmarks(program);

try {
  await program.parseAsync();
} catch (error) {
  say(error instanceof Error ? error.message : String(error));
  process.exitCode = 1;
}
