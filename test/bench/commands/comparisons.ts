/** The commands for benchmarks that compare this build with an earlier release or another Galaxy server. */

import { type Command, Option } from 'commander';
import { benchServer, SERVER_CASE_NAMES, type ServerCaseName } from '../bench-server.js';
import { benchTables } from '../bench-tables.js';
import { getBenchMachineInfo } from '../machine.js';
import { BENCH_JOBS_MAX } from '../server/account.js';
import type { ServerBenchSizes } from '../server/cases.js';
import { EVERYDAY_TABLE_CASES, TABLE_CASES } from '../tables/cases.js';
import { addBenchmark, type CommonOptions, interrupted, parseCountUpTo, printReport, say } from './common.js';

type Options = CommonOptions & { timeout: number };

const timeoutOption = () =>
  new Option('--timeout <seconds>', 'deadline of each request and each wait')
    .argParser(parseCountUpTo(86_400))
    .default(600);
const getRunContext = ({ timeout }: Options) => ({ timeoutMs: timeout * 1000, say, signal: interrupted.signal });

export function addComparisonBenchmarks(program: Command): void {
  addBenchmark(program, 'server')
    .description('Time everyday work on any Galaxy server, in temporary histories of your account.')
    .argument('<url>', "the server's address, with its path prefix if it has one")
    .argument('[key]', 'your API key; prefer GALAXY_API_KEY, because npm and ps show arguments')
    .option('--jobs <count>', 'number of mapped jobs', parseCountUpTo(BENCH_JOBS_MAX), 12)
    .option('--steps <count>', 'number of workflow steps', parseCountUpTo(BENCH_JOBS_MAX), 4)
    .option('--mb <count>', 'size of the uploaded reads, before compression', parseCountUpTo(100_000), 200)
    .option('--items <count>', 'number of datasets in the listed history', parseCountUpTo(10_000), 500)
    .addOption(timeoutOption())
    .addOption(new Option('--only <cases...>', 'run only these cases').choices(SERVER_CASE_NAMES))
    .addHelpText('after', '\nExample:\n  GALAXY_API_KEY=KEY npm run bench -- server https://galaxy.example.org --mb 20')
    .action(
      async (
        url: string,
        given: string | undefined,
        options: Options & ServerBenchSizes & { only?: ServerCaseName[] },
      ) => {
        const machine = getBenchMachineInfo();
        const key = (given ?? process.env.GALAXY_API_KEY ?? '').trim();
        const { rows, lines, notes, faults } = await benchServer({ ...options, ...getRunContext(options), url, key });
        printReport({ bench: 'server', machine, rows, lines, notes: [...notes, ...faults] }, options);
        if (faults.length > 0) process.exitCode = 1;
      },
    );

  addBenchmark(program, 'tables')
    .description('Compare the time and memory of Filter, Group, Join, Sort and Cut with those of release 0.6.0.')
    .option('--lines <count>', 'lines of the table', parseCountUpTo(100_000_000), 10_000_000)
    .option('--padding <bytes>', 'width of its last column', parseCountUpTo(1_000_000), 1)
    .addOption(timeoutOption())
    .addOption(
      new Option('--only <cases...>', 'run these cases')
        .choices(Object.keys(TABLE_CASES))
        .default(Object.keys(EVERYDAY_TABLE_CASES)),
    )
    .addHelpText('after', '\nExample:\n  npm run bench -- tables --lines 1000000 --only group-one join-large')
    .action(async (options: Options & { lines: number; padding: number; only: string[] }) => {
      const machine = getBenchMachineInfo();
      printReport(
        { bench: 'tables', machine, rows: await benchTables({ ...options, ...getRunContext(options) }) },
        options,
      );
    });
}
