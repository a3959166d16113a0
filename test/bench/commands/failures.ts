/** The commands for benchmarks of failure detection and recovery. */

import { type Command, Option } from 'commander';
import { benchFailureDetection, FAILURE_DETECTION_CASES } from '../bench-detect.js';
import { benchFailover } from '../bench-failover.js';
import { benchNetwork, NETWORK_BENCH_CASES } from '../bench-network.js';
import { benchOpenLargeAccount } from '../bench-open.js';
import { getBenchMachineInfo } from '../machine.js';
import { addBenchmark, type CommonOptions, interrupted, parseCount, printReport, say } from './common.js';

const OPEN_ENTRIES = 100_000;

export function addFailureBenchmarks(program: Command): void {
  addBenchmark(program, 'failover', { runs: 1 })
    .description('Measure the failover time after a home node crashes, and after the coordinator crashes (needs etcd).')
    .option('--large-mib <size>', 'size of the dataset', parseCount, 1024)
    .addHelpText('after', '\nExample:\n  npm run bench -- failover --large-mib 128')
    .action(async (options: CommonOptions & { largeMib: number }): Promise<void> => {
      const machine = getBenchMachineInfo();
      const rows = await benchFailover({ ...options, say, signal: interrupted.signal });
      printReport({ bench: 'failover', machine, rows }, options);
    });

  addBenchmark(program, 'detect', { runs: 1 })
    .description('Measure how fast twelve nodes detect a crash, shutdown or partition; compare with Serf.')
    .option('--members <count>', 'processes', parseCount, 12)
    .addOption(
      new Option('--only <cases...>', 'run only these cases; different cases can run in parallel').choices(
        FAILURE_DETECTION_CASES,
      ),
    )
    .option(
      '--seconds <count>',
      'how long to check each case for false deaths while one member is throttled and others pause for 2 s; 0 skips the check',
      (text) => (text === '0' ? 0 : parseCount(text)),
      60,
    )
    .addHelpText('after', '\nExample:\n  npm run bench -- detect --seconds 600')
    .action(async (options: CommonOptions & { members: number; seconds: number; only?: string[] }): Promise<void> => {
      const machine = getBenchMachineInfo();
      const { runs, members, seconds, only } = options;
      const measured = await benchFailureDetection({ runs, members, seconds, only, say, signal: interrupted.signal });
      printReport({ bench: 'detect', machine, ...measured }, options);
    });

  addBenchmark(program, 'network', { runs: 1 })
    .description('Measure fifty real nodes at rest, in a restart and during churn, and ten that are starved.')
    .option('--members <count>', 'nodes of the large network', parseCount, 50)
    .option('--seconds <count>', 'how long the large network rests, and the small one is starved', parseCount, 300)
    .addOption(
      new Option('--only <cases...>', 'run only these cases').choices(NETWORK_BENCH_CASES).default(NETWORK_BENCH_CASES),
    )
    .addHelpText('after', '\nExample:\n  npm run bench -- network --members 20 --only restart')
    .action(async (options: CommonOptions & { members: number; seconds: number; only: string[] }): Promise<void> => {
      const machine = getBenchMachineInfo();
      const rows = await benchNetwork({ ...options, say, signal: interrupted.signal });
      printReport({ bench: 'network', machine, rows }, options);
    });

  addBenchmark(program, 'open')
    .description('Measure how long a new home node takes to open a large account.')
    .option('--entries <count>', 'number of entries in the account log', parseCount, OPEN_ENTRIES)
    .option('--seed <number>', 'random seed for the generated account', parseCount, 1)
    .option('--stranger', `also measure nodes without a copy of the log (default up to ${OPEN_ENTRIES} entries)`)
    .option('--no-stranger', 'measure only a log partner')
    .addHelpText('after', '\nExample:\n  npm run bench -- open --entries 1000000')
    .action(async (options: CommonOptions & { entries: number; seed: number; stranger?: boolean }): Promise<void> => {
      const machine = getBenchMachineInfo();
      const stranger = options.stranger ?? options.entries <= OPEN_ENTRIES;
      printReport(
        {
          bench: 'open',
          machine,
          rows: await benchOpenLargeAccount({ ...options, stranger, say, signal: interrupted.signal }),
        },
        options,
      );
    });
}
