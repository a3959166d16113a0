/**
 * Entry point of `npm run bench -- NAME`. Runs one benchmark and prints a table or one JSON object. The results are
 * published in docs/design/benchmarks.md.
 */
import { benchCatalog } from './bench-catalog.js';
import '../../protocol/runtime/polyfill.js';
import { Command, InvalidArgumentError, Option } from 'commander';
import { systemClock } from '../../protocol/runtime/clock.js';
import { benchSecondHolderWait } from './bench-confirm.js';
import { benchDashboard } from './bench-dashboard.js';
import { benchFailureDetection, FAILURE_DETECTION_CASES } from './bench-detect.js';
import { benchDispatch, probeDispatch } from './bench-dispatch.js';
import { benchFailover } from './bench-failover.js';
import {
  benchDataGrowth,
  formatGrowTables,
  GROWTH_BENCH_DEFAULTS,
  GROWTH_BENCH_PARTS,
  type GrowthBenchOptions,
} from './bench-grow.js';
import { benchReplicationInterference } from './bench-interfere.js';
import { benchLedger } from './bench-ledger.js';
import { benchMembers } from './bench-members.js';
import { benchOpenLargeAccount } from './bench-open.js';
import { benchThousandUsers, THOUSAND_USERS_CASES } from './bench-thousand.js';
import { benchTools } from './bench-tools.js';
import { benchTransfer } from './bench-transfer.js';
import { benchUsage } from './bench-usage.js';
import { benchWan, WAN_BENCH_PARTS, type WanBenchOptions } from './bench-wan.js';
import { benchWorkflows, type WorkflowsBenchOptions } from './bench-workflows.js';
import { type BenchMachineInfo, getBenchMachineInfo } from './machine.js';
import { formatProbeTable, type JobTimingProbe } from './probes.js';
import { alignTableCells, type BenchResultRow, formatResultTable } from './rows.js';
import { JOBS_PER_TEST_USER_MAX, LOAD_TEST_USERS_MAX } from './thousand/user.js';
import { terminateBenchProcesses } from './transfer/programs.js';

interface Report {
  bench: string;
  machine: BenchMachineInfo;
  rows: BenchResultRow[];
  /** Preformatted output, used when a single table of all rows would be too wide. */
  lines?: string[];
  probes?: JobTimingProbe[];
  /** Caveats about the results, and reasons for skipped measurements. */
  notes?: string[];
}

interface CommonOptions {
  json?: boolean;
  runs: number;
}

const say = (line: string) => void process.stderr.write(`${line}\n`);
const print = (line: string) => void process.stdout.write(`${line}\n`);

function printReport({ bench, machine, rows, lines, probes, notes }: Report, { json, runs }: CommonOptions): void {
  if (json) {
    print(JSON.stringify({ bench, machine, rows, probes, ...(notes?.length ? { notes } : {}) }));
    return;
  }
  print(`${bench}: medians of ${runs} runs`);
  print(
    `${machine.cpus} CPUs (${machine.model}), ${machine.memoryGb} GB, Node ${machine.node}, load ${machine.load} at the start`,
  );
  print('');
  for (const line of lines ?? formatResultTable(rows)) print(line);
  if (probes)
    print(
      ['\nSingle jobs: submitted (probe 1), picked up by a handler (probe 2)\n', ...formatProbeTable(probes)].join(
        '\n',
      ),
    );
  for (const note of notes ?? []) print(`\n${note}`);
}

function parseCount(text: string): number {
  const value = Number(text);
  if (!Number.isInteger(value) || value < 1) throw new InvalidArgumentError('It must be a whole number above 0.');
  return value;
}

const parseCountUpTo = (max: number) => (text: string) => {
  if (parseCount(text) > max) throw new InvalidArgumentError(`It must be at most ${max}.`);
  return parseCount(text);
};

const collectCounts = (one: string, all: number[] = []) => [...all, parseCount(one)];

/**
 * How long to ignore a repeated signal. Ctrl-C arrives from both the terminal and npm, and must not cut the cleanup
 * short.
 */
const REPEATED_SIGNAL_MS = 1000;
const interrupted = new AbortController();
for (const signal of ['SIGINT', 'SIGTERM'] as const) {
  const interrupt = () => {
    interrupted.abort(new Error('the benchmark was interrupted'));
    terminateBenchProcesses();
    systemClock.after(REPEATED_SIGNAL_MS, () => process.off(signal, interrupt));
  };
  process.on(signal, interrupt);
}

const program = new Command('bench')
  .description('Benchmark this build on this machine.')
  .showHelpAfterError()
  .addHelpText('after', '\nExample:\n  npm run bench -- transfer --json --runs 3');

program
  .command('dispatch')
  .description('Measure job dispatch latency, CPU time per job, and jobs accepted per second.')
  .option('--json', 'print one JSON object')
  .option('--runs <count>', 'number of runs; each result is their median', parseCount, 3)
  .addHelpText('after', '\nExample:\n  npm run bench -- dispatch')
  .action(async (options: CommonOptions) => {
    const machine = getBenchMachineInfo();
    const rows = await benchDispatch({ runs: options.runs });
    printReport({ bench: 'dispatch', machine, rows, probes: await probeDispatch() }, options);
  });

program
  .command('thousand')
  .description('Load-test three nodes with many concurrent users; repeat with a handler and a node killed midway.')
  .option('--json', 'print one JSON object')
  .option('--runs <count>', 'number of runs; each result is their median', parseCount, 1)
  .option('--users <count>', 'number of users, split evenly over the nodes', parseCountUpTo(LOAD_TEST_USERS_MAX), 1000)
  .option('--jobs <count>', 'jobs per user', parseCountUpTo(JOBS_PER_TEST_USER_MAX), 10)
  .addOption(new Option('--only <cases...>', 'run only these cases').choices(THOUSAND_USERS_CASES))
  .addHelpText('after', '\nExample:\n  npm run bench -- thousand --users 30 --jobs 3')
  .action(async (options: CommonOptions & { users: number; jobs: number; only?: string[] }): Promise<void> => {
    const machine = getBenchMachineInfo();
    const { rows, faults, notes } = await benchThousandUsers({ ...options, say, signal: interrupted.signal });
    printReport({ bench: 'thousand', machine, rows, notes: [...faults, ...notes] }, options);
    if (faults.length > 0) process.exitCode = 1;
  });

program
  .command('transfer')
  .description('Transfer one large file and many small ones between two processes; compare with rsync and Syncthing.')
  .option('--json', 'print one JSON object')
  .option('--runs <count>', 'number of runs; each result is their median', parseCount, 3)
  .option('--only <cases...>', 'ours, rsync, syncthing, holders')
  .option('--large-mib <size>', 'size of the large file', parseCount, 1024)
  .option('--small-files <count>', 'number of small files, 2 KiB each', parseCount, 5000)
  .option('--folder <path>', 'folder for the files; its disk affects the results')
  .addHelpText('after', '\nExample:\n  npm run bench -- transfer --only ours --runs 1')
  .action(
    async (
      options: CommonOptions & { only?: string[]; largeMib: number; smallFiles: number; folder?: string },
    ): Promise<void> => {
      const machine = getBenchMachineInfo();
      const { runs, only, largeMib, smallFiles, folder } = options;
      printReport(
        {
          bench: 'transfer',
          machine,
          ...(await benchTransfer({ runs, only, largeMib, smallFiles, folder, say, signal: interrupted.signal })),
        },
        options,
      );
    },
  );

program
  .command('grow')
  .description('Measure how request cost grows with history size, accounts and open pages.')
  .option('--json', 'print one JSON object')
  .option('--runs <count>', 'number of runs; each result is their median', parseCount, 3)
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
  .option('--pages <counts...>', `open pages, for each case (${GROWTH_BENCH_DEFAULTS.pages.join(' ')})`, collectCounts)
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

program
  .command('workflows')
  .description("Measure another user's API latency while a large workflow is scheduled over a long list.")
  .option('--json', 'print one JSON object')
  .option('--runs <count>', 'number of runs; each result is their median', parseCount, 1)
  .option('--steps <count>', 'number of sequential steps', parseCount, 1000)
  .option('--elements <count>', 'elements of the list', parseCount, 1000)
  .option('--seconds <count>', 'maximum time to wait for scheduling', parseCount, 60)
  .addHelpText('after', '\nExample:\n  npm run bench -- workflows --steps 100')
  .action(async (options: CommonOptions & Omit<WorkflowsBenchOptions, 'runs'>) => {
    const machine = getBenchMachineInfo();
    printReport({ bench: 'workflows', machine, rows: await benchWorkflows(options, interrupted.signal) }, options);
  });

program
  .command('failover')
  .description('Measure the failover time after a home node crashes, and after the coordinator crashes (needs etcd).')
  .option('--json', 'print one JSON object')
  .option('--runs <count>', 'number of runs; each result is their median', parseCount, 1)
  .option('--large-mib <size>', 'size of the dataset', parseCount, 1024)
  .addHelpText('after', '\nExample:\n  npm run bench -- failover --large-mib 128')
  .action(async (options: CommonOptions & { largeMib: number }): Promise<void> => {
    const machine = getBenchMachineInfo();
    const rows = await benchFailover({ ...options, say, signal: interrupted.signal });
    printReport({ bench: 'failover', machine, rows }, options);
  });

program
  .command('confirm')
  .description('Measure the write latency added by waiting for a second holder, at round-trip times of 0 and 150 ms.')
  .option('--json', 'print one JSON object')
  .option('--runs <count>', 'number of runs; each result is their median', parseCount, 3)
  .option('--writes <count>', 'writes of each client in one measurement', parseCount, 30)
  .addHelpText('after', '\nExample:\n  npm run bench -- confirm --runs 1')
  .action(async (options: CommonOptions & { writes: number }): Promise<void> => {
    const machine = getBenchMachineInfo();
    printReport(
      { bench: 'confirm', machine, rows: await benchSecondHolderWait({ ...options, signal: interrupted.signal }) },
      options,
    );
  });

program
  .command('wan')
  .description('Measure archives, downloads, uploads and replication over a high-latency link. Needs root.')
  .option('--json', 'print one JSON object')
  .option('--runs <count>', 'number of runs; each result is their median', parseCount, 3)
  .option('--round-trip-ms <time>', 'round-trip time of the link', parseCount, 150)
  .option('--files <count>', 'tiny files in the archive', parseCountUpTo(5000), 200)
  .option('--large-mib <size>', 'size of the large file', parseCountUpTo(2000), 256)
  .option('--near-package <folder>', 'run the coordinator and the former home from another release')
  .addOption(new Option('--only <parts...>', 'run only these parts').choices(WAN_BENCH_PARTS))
  .addHelpText('after', '\nExample:\n  npm run bench -- wan --runs 1 --only archive')
  .action(async (options: CommonOptions & Omit<WanBenchOptions, 'signal'>): Promise<void> => {
    const machine = getBenchMachineInfo();
    const rows = await benchWan({ ...options, signal: interrupted.signal });
    const lines = alignTableCells(rows.map((row) => [`${row.case}: ${row.metric}`, String(row.value), row.unit]));
    printReport({ bench: 'wan', machine, rows, lines }, options);
  });

program
  .command('interfere')
  .description('Measure API latency while a node replicates data and while it is idle.')
  .option('--json', 'print one JSON object')
  .option('--runs <count>', 'number of runs; each result is their median', parseCount, 1)
  .option('--large-mib <size>', 'size of the dataset that is copied', parseCount, 1024)
  .option('--requests <count>', 'requests per second', parseCount, 50)
  .option('--seconds <count>', 'how long to measure the API on the idle node', parseCount, 20)
  .addHelpText('after', '\nExample:\n  npm run bench -- interfere --large-mib 256 --seconds 10')
  .action(async (options: CommonOptions & { largeMib: number; requests: number; seconds: number }): Promise<void> => {
    const machine = getBenchMachineInfo();
    const rows = await benchReplicationInterference({ ...options, say, signal: interrupted.signal });
    printReport({ bench: 'interfere', machine, rows }, options);
  });

program
  .command('open')
  .description('Measure how long a new home node takes to open a large account.')
  .option('--json', 'print one JSON object')
  .option('--runs <count>', 'number of runs; each result is their median', parseCount, 3)
  .option('--entries <count>', 'number of entries in the account log', parseCount, 1_000_000)
  .option('--seed <number>', 'random seed for the generated account', parseCount, 1)
  .option('--stranger', 'also measure, once, a node without a copy of the log')
  .addHelpText('after', '\nExample:\n  npm run bench -- open --entries 100000 --stranger')
  .action(async (options: CommonOptions & { entries: number; seed: number; stranger?: boolean }): Promise<void> => {
    const machine = getBenchMachineInfo();
    printReport(
      { bench: 'open', machine, rows: await benchOpenLargeAccount({ ...options, say, signal: interrupted.signal }) },
      options,
    );
  });

program
  .command('dashboard')
  .description('Measure one dashboard update, from the coordinator until Chromium has painted it.')
  .option('--json', 'print one JSON object')
  .option('--runs <count>', 'number of runs; each result is their median', parseCount, 3)
  .option('--nodes <count>', 'simulated nodes', parseCountUpTo(4096), 1000)
  .addHelpText('after', '\nExample:\n  npm run bench -- dashboard')
  .action(async (options: CommonOptions & { nodes: number }): Promise<void> => {
    const machine = getBenchMachineInfo();
    const rows = await benchDashboard({ ...options, signal: interrupted.signal });
    printReport({ bench: 'dashboard', machine, rows }, options);
  });

program
  .command('ledger')
  .description('Measure the replication ledger of an idle node: CPU per report and per peer connection, and memory.')
  .option('--json', 'print one JSON object')
  .option('--runs <count>', 'number of runs; each result is their median', parseCount, 3)
  .option('--blobs <counts...>', 'how many blobs, for each case', collectCounts)
  .addHelpText('after', '\nExample:\n  npm run bench -- ledger --blobs 1000000')
  .action(async (options: CommonOptions & { blobs?: number[] }): Promise<void> => {
    const machine = getBenchMachineInfo();
    const { runs, blobs = [200_000, 1_000_000] } = options;
    printReport({ bench: 'ledger', machine, rows: await benchLedger({ runs, blobs }) }, options);
  });

program
  .command('usage')
  .description('Time each usage report command over millions of records.')
  .option('--json', 'print one JSON object')
  .option('--runs <count>', 'number of runs; each result is their median', parseCount, 3)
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

program
  .command('tools')
  .description('Measure loading thousands of tool wrappers, starting a node with them, and rendering their templates.')
  .option('--json', 'print one JSON object')
  .option('--runs <count>', 'number of runs; each result is their median', parseCount, 3)
  .option('--wrappers <count>', 'number of wrappers to generate and load', parseCount, 3000)
  .option('--seed <number>', 'random seed for the generated wrappers', parseCount, 1)
  .addHelpText('after', '\nExample:\n  npm run bench -- tools --json')
  .action(async (options: CommonOptions & { wrappers: number; seed: number }): Promise<void> => {
    const machine = getBenchMachineInfo();
    const { runs, wrappers, seed } = options;
    const measured = await benchTools({ runs, wrappers, seed, say, signal: interrupted.signal });
    printReport({ bench: 'tools', machine, ...measured }, options);
  });

program
  .command('members')
  .description('Simulate 100 and 1000 members; measure how fast a change spreads and the cost per node.')
  .option('--json', 'print one JSON object')
  .option('--runs <count>', 'number of runs; each result is their median', parseCount, 3)
  .option('--members <counts...>', 'how many members, for each case', (one, all: number[] = []) => {
    if (parseCount(one) < 5 || parseCount(one) > 3000) throw new InvalidArgumentError('It must be between 5 and 3000.');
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

program
  .command('catalog')
  .description('Measure the cost of advertising tools, and the time to choose a home node.')
  .option('--json', 'print one JSON object')
  .option('--runs <count>', 'number of runs; each result is their median', parseCount, 21)
  .option('--nodes <counts...>', 'how many nodes, for each case', collectCounts)
  .option('--tools <count>', 'tools of each node', parseCount, 3000)
  .addHelpText('after', '\nExample:\n  npm run bench -- catalog --nodes 10 1000')
  .action((options: CommonOptions & { nodes?: number[]; tools: number }) => {
    const machine = getBenchMachineInfo();
    printReport({ bench: 'catalog', machine, rows: benchCatalog({ nodes: [10, 100, 1000], ...options }) }, options);
  });

program
  .command('detect')
  .description('Measure how fast twelve nodes detect a crash, shutdown or partition; compare with Serf.')
  .option('--json', 'print one JSON object')
  .option('--runs <count>', 'number of runs; each result is their median', parseCount, 1)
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

try {
  await program.parseAsync();
} catch (error) {
  say(error instanceof Error ? error.message : String(error));
  process.exitCode = 1;
}
