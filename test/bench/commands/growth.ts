/** The commands for benchmarks of large histories, stores and networks. */

import { type Command, InvalidArgumentError, Option } from 'commander';
import { AGEING_BENCH_PARTS, type AgeingBenchOptions, benchAgeing } from '../bench-ageing.js';
import { BACKUP_BENCH_PARTS, type BackupBenchOptions, benchBackup } from '../bench-backup.js';
import { benchCatalog } from '../bench-catalog.js';
import { benchCoordinator } from '../bench-coordinator.js';
import { benchDashboard } from '../bench-dashboard.js';
import { benchFiles, type FilesBenchOptions } from '../bench-files.js';
import {
  benchDataGrowth,
  formatGrowTables,
  GROWTH_BENCH_DEFAULTS,
  GROWTH_BENCH_PARTS,
  type GrowthBenchOptions,
} from '../bench-grow.js';
import { benchHeartbeats } from '../bench-heartbeats.js';
import { benchImport, type ImportBenchOptions } from '../bench-import.js';
import { benchLedger } from '../bench-ledger.js';
import { benchMembers } from '../bench-members.js';
import { benchPages, PAGES_BENCH_PARTS, type PagesBenchOptions } from '../bench-pages.js';
import { benchUsage } from '../bench-usage.js';
import { getBenchMachineInfo } from '../machine.js';
import {
  addBenchmark,
  type CommonOptions,
  collectCounts,
  interrupted,
  parseCount,
  parseCountUpTo,
  printReport,
  say,
} from './common.js';

export function addGrowthBenchmarks(program: Command): void {
  addBenchmark(program, 'grow')
    .description('Measure how request cost grows with history size, accounts, open pages, created items and run forms.')
    .addOption(new Option('--only <parts...>', 'run only these parts').choices(GROWTH_BENCH_PARTS))
    .option(
      '--items <counts...>',
      `items of a history, for each case (${GROWTH_BENCH_DEFAULTS.items.join(' ')})`,
      collectCounts,
    )
    .option(
      '--accounts <counts...>',
      `accounts, for each case (${GROWTH_BENCH_DEFAULTS.accounts.join(' ')})`,
      collectCounts,
    )
    .option(
      '--pages <counts...>',
      `open pages, for each case (${GROWTH_BENCH_DEFAULTS.pages.join(' ')})`,
      collectCounts,
    )
    .option(
      '--created <count>',
      'items of each kind to create; a second case creates ten times as many',
      parseCountUpTo(450),
      GROWTH_BENCH_DEFAULTS.created,
    )
    .option(
      '--seconds <count>',
      'how long to measure the open pages in each run',
      parseCount,
      GROWTH_BENCH_DEFAULTS.seconds,
    )
    .addHelpText('after', '\nExample:\n  npm run bench -- grow --only history --items 500 5000 --runs 1')
    .action(async (options: CommonOptions & Partial<GrowthBenchOptions>): Promise<void> => {
      const machine = getBenchMachineInfo();
      const { rows, notes } = await benchDataGrowth({
        ...GROWTH_BENCH_DEFAULTS,
        ...options,
        say,
        signal: interrupted.signal,
      });
      printReport({ bench: 'grow', machine, rows, lines: formatGrowTables(rows), notes }, options);
    });

  addBenchmark(program, 'ageing')
    .description("Measure what an account's purged past costs: a rebuild after an upgrade, and the storage dashboard.")
    .addOption(new Option('--only <parts...>', 'run only these parts').choices(AGEING_BENCH_PARTS))
    .option('--jobs <count>', 'jobs of the rebuilt account; a second case has a tenth', parseCount, 100_000)
    .option('--purged <count>', 'purged datasets for the dashboard; a second case has a tenth', parseCount, 20_000)
    .addHelpText('after', '\nExample:\n  npm run bench -- ageing --jobs 10000 --runs 1')
    .action(async (options: CommonOptions & Omit<AgeingBenchOptions, 'say' | 'signal'>): Promise<void> => {
      const machine = getBenchMachineInfo();
      const rows = await benchAgeing({ ...options, say, signal: interrupted.signal });
      printReport({ bench: 'ageing', machine, rows }, options);
    });

  addBenchmark(program, 'import', { runs: 1 })
    .description('Measure the import of a Galaxy server: its files, ten times as many datasets, and later runs.')
    .option('--datasets <count>', 'datasets with jobs; a second case has ten times as many', parseCount, 10_000)
    .option('--megabytes <count>', 'total size of the large files', parseCount, 2048)
    .addOption(
      new Option('--database <system>', "Galaxy's database").choices(['postgres', 'sqlite']).default('postgres'),
    )
    .addHelpText('after', '\nExample:\n  npm run bench -- import --datasets 1000 --megabytes 256')
    .action(async (options: CommonOptions & Omit<ImportBenchOptions, 'say' | 'signal'>): Promise<void> => {
      const machine = getBenchMachineInfo();
      const rows = await benchImport({ ...options, say, signal: interrupted.signal });
      printReport({ bench: 'import', machine, rows }, options);
    });

  addBenchmark(program, 'ledger')
    .description('Measure the replication ledger of an idle node: CPU per report and per peer connection, and memory.')
    .option('--blobs <counts...>', 'how many blobs, for each case', collectCounts)
    .addHelpText('after', '\nExample:\n  npm run bench -- ledger --blobs 1000000')
    .action(async (options: CommonOptions & { blobs?: number[] }): Promise<void> => {
      const machine = getBenchMachineInfo();
      const { runs, blobs = [200_000, 1_000_000] } = options;
      printReport({ bench: 'ledger', machine, rows: await benchLedger({ runs, blobs }) }, options);
    });

  addBenchmark(program, 'files')
    .description('Measure the start and peak memory of a node and a coordinator that hold many files.')
    .option('--files <counts...>', 'files at each program, for each case (300000 3000000)', collectCounts)
    .option('--heap <megabytes>', 'heap limit of both programs', parseCount, 1024)
    .option('--records-only', 'create no files for the records, which the programs then report as missing')
    .option('--seconds <count>', 'end each run after this time, instead of when all files are compared', parseCount)
    .addHelpText('after', '\nExample:\n  npm run bench -- files --files 20000000 --runs 1')
    .action(async (options: CommonOptions & Omit<FilesBenchOptions, 'signal' | 'say'>): Promise<void> => {
      const machine = getBenchMachineInfo();
      const rows = await benchFiles({ ...options, say, signal: interrupted.signal });
      printReport({ bench: 'files', machine, rows }, options);
    });

  addBenchmark(program, 'backup')
    .description('Measure a further backup against that of 0.4.0, and an encrypted one of large files against age.')
    .addOption(new Option('--only <parts...>', 'run only these parts').choices(BACKUP_BENCH_PARTS))
    .option('--datasets <count>', 'datasets in the first backup; each run adds 1 %', parseCount, 100_000)
    .option('--encrypted', 'also measure a further backup that is encrypted')
    .option('--megabytes <count>', 'total size of the large files', parseCount, 4096)
    .addHelpText('after', '\nExample:\n  npm run bench -- backup --datasets 10000 --megabytes 1024')
    .action(async (options: CommonOptions & Omit<BackupBenchOptions, 'signal' | 'say'>): Promise<void> => {
      const machine = getBenchMachineInfo();
      const rows = await benchBackup({ ...options, say, signal: interrupted.signal });
      printReport({ bench: 'backup', machine, rows }, options);
    });

  addBenchmark(program, 'usage')
    .description('Time each usage report command over millions of records.')
    .option('--records <count>', 'total number of rows in all tables', parseCount, 10_000_000)
    .option('--days <count>', 'number of days that the records span', parseCountUpTo(10_000), 1096)
    .option('--keep <folder>', 'generate and keep the records in this folder; existing records are reused')
    .addHelpText('after', '\nExample:\n  npm run bench -- usage --records 1000000')
    .action(async (options: CommonOptions & { records: number; days: number; keep?: string }): Promise<void> => {
      const machine = getBenchMachineInfo();
      printReport(
        { bench: 'usage', machine, ...(await benchUsage({ ...options, say, signal: interrupted.signal })) },
        options,
      );
    });

  addBenchmark(program, 'coordinator')
    .description("Measure the coordinator's CPU time per thread for a job, a request, a sign-in and an idle node.")
    .option('--jobs <count>', 'jobs that each of 30 users submits in a run', parseCountUpTo(100), 10)
    .addHelpText('after', '\nExample:\n  npm run bench -- coordinator')
    .action(async (options: CommonOptions & { jobs: number }) => {
      const machine = getBenchMachineInfo();
      const rows = await benchCoordinator({ ...options, say, signal: interrupted.signal });
      printReport({ bench: 'coordinator', machine, rows }, options);
    });

  addBenchmark(program, 'pages')
    .description("Compare visits, a job's display and many open pages at the network's address with 0.6.0.")
    .addOption(new Option('--only <parts...>', 'run only these parts').choices(PAGES_BENCH_PARTS))
    .option('--pages <count>', 'open pages in the crowd', parseCountUpTo(2000), 1000)
    .addHelpText('after', '\nExample:\n  npm run bench -- pages --only crowd --pages 200')
    .action(async (options: CommonOptions & Pick<PagesBenchOptions, 'only' | 'pages'>) => {
      const machine = getBenchMachineInfo();
      const rows = await benchPages({ ...options, say, signal: interrupted.signal });
      printReport({ bench: 'pages', machine, rows }, options);
    });

  addBenchmark(program, 'members')
    .description('Simulate 100 and 1000 members; measure how fast a change spreads and the cost per node.')
    .option('--members <counts...>', 'how many members, for each case', (one, all: number[] = []) => {
      if (parseCount(one) < 5 || parseCount(one) > 3000)
        throw new InvalidArgumentError('It must be between 5 and 3000.');
      return [...all, parseCount(one)];
    })
    .addHelpText('after', '\nExample:\n  npm run bench -- members --members 12 300')
    .action(async (options: CommonOptions & { members?: number[] }): Promise<void> => {
      const machine = getBenchMachineInfo();
      const { runs, members = [100, 1000] } = options;
      printReport(
        { bench: 'members', machine, rows: await benchMembers({ runs, members, signal: interrupted.signal }) },
        options,
      );
    });

  addBenchmark(program, 'heartbeats', { runs: 1 })
    .description("Compare a resting node's cost with release 0.6.0, and measure the age of heartbeats. Needs `ss`.")
    .option('--members <count>', 'real nodes of each version', parseCount, 30)
    .option('--seconds <count>', 'the length of each of the three measurements', parseCount, 90)
    .addHelpText('after', '\nExample:\n  npm run bench -- heartbeats --members 4 --seconds 30')
    .action(async (options: CommonOptions & { members: number; seconds: number }): Promise<void> => {
      const machine = getBenchMachineInfo();
      const rows = await benchHeartbeats({ ...options, say, signal: interrupted.signal });
      printReport({ bench: 'heartbeats', machine, rows }, options);
    });

  addBenchmark(program, 'catalog', { runs: 21 })
    .description('Measure the cost of advertising tools, and the time to choose a home node.')
    .option('--nodes <counts...>', 'how many nodes, for each case', collectCounts)
    .option('--tools <count>', 'tools of each node', parseCount, 3000)
    .addHelpText('after', '\nExample:\n  npm run bench -- catalog --nodes 10 1000')
    .action((options: CommonOptions & { nodes?: number[]; tools: number }) => {
      const machine = getBenchMachineInfo();
      printReport({ bench: 'catalog', machine, rows: benchCatalog({ nodes: [10, 100, 1000], ...options }) }, options);
    });

  addBenchmark(program, 'dashboard')
    .description('Measure one dashboard update, from the coordinator until Chromium has painted it.')
    .option('--nodes <count>', 'simulated nodes', parseCountUpTo(4096), 1000)
    .addHelpText('after', '\nExample:\n  npm run bench -- dashboard')
    .action(async (options: CommonOptions & { nodes: number }): Promise<void> => {
      const machine = getBenchMachineInfo();
      const rows = await benchDashboard({ ...options, signal: interrupted.signal });
      printReport({ bench: 'dashboard', machine, rows }, options);
    });
}
