/**
 * `npm run bench -- dispatch | thousand | transfer | tools | workflows | detect | failover | interfere | open | ledger |
 * grow | confirm | wan`: measures and prints, a table for people or one JSON object. What it prints is what docs/design/benchmarks.md holds.
 */
import { benchCatalog } from './bench-catalog.js';
import '../../protocol/runtime/polyfill.js';
import { Command, InvalidArgumentError, Option } from 'commander';
import { systemClock } from '../../protocol/runtime/clock.js';
import { benchConfirm } from './bench-confirm.js';
import { benchDashboard } from './bench-dashboard.js';
import { benchDetect, DETECT_CASES } from './bench-detect.js';
import { benchDispatch, probeDispatch } from './bench-dispatch.js';
import { benchFailover } from './bench-failover.js';
import { benchGrow, GROW_DEFAULTS, GROW_PARTS, type GrowOptions, growTables } from './bench-grow.js';
import { benchInterfere } from './bench-interfere.js';
import { benchLedger } from './bench-ledger.js';
import { benchMembers } from './bench-members.js';
import { benchOpen } from './bench-open.js';
import { benchThousand, THOUSAND_CASES } from './bench-thousand.js';
import { benchTools } from './bench-tools.js';
import { benchTransfer } from './bench-transfer.js';
import { benchUsage } from './bench-usage.js';
import { benchWan, WAN_PARTS, type WanOptions } from './bench-wan.js';
import { benchWorkflows, type WorkflowsOptions } from './bench-workflows.js';
import { type Machine, thisMachine } from './machine.js';
import { type Probe, probeTable } from './probes.js';
import { aligned, type Row, table } from './rows.js';
import { JOBS_MAX, USERS_MAX } from './thousand/user.js';
import { endAllPrograms } from './transfer/programs.js';

interface Report {
  bench: string;
  machine: Machine;
  rows: Row[];
  /** For people, where one table of all rows would be too wide. */
  lines?: string[];
  probes?: Probe[];
  /** What was not measured, and why; what the figures do not tell. */
  notes?: string[];
}

interface CommonOptions {
  json?: boolean;
  runs: number;
}

const say = (line: string) => void process.stderr.write(`${line}\n`);
const print = (line: string) => void process.stdout.write(`${line}\n`);

function show({ bench, machine, rows, lines, probes, notes }: Report, { json, runs }: CommonOptions): void {
  if (json) {
    print(JSON.stringify({ bench, machine, rows, probes, ...(notes?.length ? { notes } : {}) }));
    return;
  }
  print(`${bench}: medians of ${runs} runs`);
  print(
    `${machine.cpus} CPUs (${machine.model}), ${machine.memoryGb} GB, Node ${machine.node}, load ${machine.load} at the start`,
  );
  print('');
  for (const line of lines ?? table(rows)) print(line);
  if (probes)
    print(['\nSingle jobs: submitted (probe 1), picked up by a handler (probe 2)\n', ...probeTable(probes)].join('\n'));
  for (const note of notes ?? []) print(`\n${note}`);
}

function whole(text: string): number {
  const value = Number(text);
  if (!Number.isInteger(value) || value < 1) throw new InvalidArgumentError('It must be a whole number above 0.');
  return value;
}

const wholeUpTo = (max: number) => (text: string) => {
  if (whole(text) > max) throw new InvalidArgumentError(`It must be at most ${max}.`);
  return whole(text);
};

const wholes = (one: string, all: number[] = []) => [...all, whole(one)];

/** Ctrl-C comes twice, from the terminal and from npm, and the second must not cut the cleaning up short. */
const ECHO_MS = 1000;
const interrupted = new AbortController();
for (const signal of ['SIGINT', 'SIGTERM'] as const) {
  const interrupt = () => {
    interrupted.abort(new Error('it was interrupted'));
    endAllPrograms();
    systemClock.after(ECHO_MS, () => process.off(signal, interrupt));
  };
  process.on(signal, interrupt);
}

const program = new Command('bench')
  .description('Measures this build on this machine.')
  .showHelpAfterError()
  .addHelpText('after', '\nExample:\n  npm run bench -- transfer --json --runs 3');

program
  .command('dispatch')
  .description('From submitting a job until its script speaks, its CPU, and jobs accepted a second.')
  .option('--json', 'print one JSON object')
  .option('--runs <count>', 'each figure is the median of so many runs', whole, 3)
  .addHelpText('after', '\nExample:\n  npm run bench -- dispatch')
  .action(async (options: CommonOptions) => {
    const machine = thisMachine();
    const rows = await benchDispatch({ runs: options.runs });
    show({ bench: 'dispatch', machine, rows, probes: await probeDispatch() }, options);
  });

program
  .command('thousand')
  .description('Many users submit jobs at once to three nodes; again with a handler and a node killed midway.')
  .option('--json', 'print one JSON object')
  .option('--runs <count>', 'each figure is the median of so many runs', whole, 1)
  .option('--users <count>', 'users, a third at each node', wholeUpTo(USERS_MAX), 1000)
  .option('--jobs <count>', 'jobs of each user', wholeUpTo(JOBS_MAX), 10)
  .addOption(new Option('--only <cases...>', 'these cases alone').choices(THOUSAND_CASES))
  .addHelpText('after', '\nExample:\n  npm run bench -- thousand --users 30 --jobs 3')
  .action(async (options: CommonOptions & { users: number; jobs: number; only?: string[] }): Promise<void> => {
    const machine = thisMachine();
    const { rows, faults, notes } = await benchThousand({ ...options, say, signal: interrupted.signal });
    show({ bench: 'thousand', machine, rows, notes: [...faults, ...notes] }, options);
    if (faults.length > 0) process.exitCode = 1;
  });

program
  .command('transfer')
  .description('One large file and many small ones between two processes, beside rsync and Syncthing.')
  .option('--json', 'print one JSON object')
  .option('--runs <count>', 'each figure is the median of so many runs', whole, 3)
  .option('--only <cases...>', 'ours, rsync, syncthing, holders')
  .option('--large-mib <size>', 'size of the large file', whole, 1024)
  .option('--small-files <count>', 'number of small files, 2 KiB each', whole, 5000)
  .option('--folder <path>', 'where the files are written; its disk is part of what is measured')
  .addHelpText('after', '\nExample:\n  npm run bench -- transfer --only ours --runs 1')
  .action(
    async (
      options: CommonOptions & { only?: string[]; largeMib: number; smallFiles: number; folder?: string },
    ): Promise<void> => {
      const machine = thisMachine();
      const { runs, only, largeMib, smallFiles, folder } = options;
      show(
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
  .description('What a request costs a node as histories, accounts and open pages become many.')
  .option('--json', 'print one JSON object')
  .option('--runs <count>', 'each figure is the median of so many runs', whole, 3)
  .addOption(new Option('--only <parts...>', 'these parts alone').choices(GROW_PARTS))
  .option('--items <counts...>', `items of a history, for each case (${GROW_DEFAULTS.items.join(' ')})`, wholes)
  .option('--accounts <counts...>', `accounts, for each case (${GROW_DEFAULTS.accounts.join(' ')})`, wholes)
  .option('--pages <counts...>', `open pages, for each case (${GROW_DEFAULTS.pages.join(' ')})`, wholes)
  .option('--seconds <count>', 'so long the open pages are measured in each run', whole, GROW_DEFAULTS.seconds)
  .addHelpText('after', '\nExample:\n  npm run bench -- grow --only history --items 500 5000 --runs 1')
  .action(async (options: CommonOptions & Partial<GrowOptions>): Promise<void> => {
    const machine = thisMachine();
    const { rows, notes } = await benchGrow({ ...GROW_DEFAULTS, ...options, say, signal: interrupted.signal });
    show({ bench: 'grow', machine, rows, lines: growTables(rows), notes }, options);
  });

program
  .command('workflows')
  .description('What another user waits while a large workflow over a long list is scheduled.')
  .option('--json', 'print one JSON object')
  .option('--runs <count>', 'each figure is the median of so many runs', whole, 1)
  .option('--steps <count>', 'steps, one after the other', whole, 1000)
  .option('--elements <count>', 'elements of the list', whole, 1000)
  .option('--seconds <count>', 'what is not scheduled by then is not waited for', whole, 60)
  .addHelpText('after', '\nExample:\n  npm run bench -- workflows --steps 100')
  .action(async (options: CommonOptions & Omit<WorkflowsOptions, 'runs'>) => {
    const machine = thisMachine();
    show({ bench: 'workflows', machine, rows: await benchWorkflows(options, interrupted.signal) }, options);
  });

program
  .command('failover')
  .description(
    'From the death of a home until its user is served, and from that of the coordinator until a sign-up (needs etcd).',
  )
  .option('--json', 'print one JSON object')
  .option('--runs <count>', 'each figure is the median of so many runs', whole, 1)
  .option('--large-mib <size>', 'size of the dataset', whole, 1024)
  .addHelpText('after', '\nExample:\n  npm run bench -- failover --large-mib 128')
  .action(async (options: CommonOptions & { largeMib: number }): Promise<void> => {
    const machine = thisMachine();
    const rows = await benchFailover({ ...options, say, signal: interrupted.signal });
    show({ bench: 'failover', machine, rows }, options);
  });

program
  .command('confirm')
  .description('What the wait for a second holder costs a write, at 0 and 150 ms of round trip.')
  .option('--json', 'print one JSON object')
  .option('--runs <count>', 'each figure is the median of so many runs', whole, 3)
  .option('--writes <count>', 'writes of each client in one measurement', whole, 30)
  .addHelpText('after', '\nExample:\n  npm run bench -- confirm --runs 1')
  .action(async (options: CommonOptions & { writes: number }): Promise<void> => {
    const machine = thisMachine();
    show({ bench: 'confirm', machine, rows: await benchConfirm({ ...options, signal: interrupted.signal }) }, options);
  });

program
  .command('wan')
  .description('Archives, downloads, uploads and replication over a long line. Needs root.')
  .option('--json', 'print one JSON object')
  .option('--runs <count>', 'each figure is the median of so many runs', whole, 3)
  .option('--round-trip-ms <time>', 'round trip of the line', whole, 150)
  .option('--files <count>', 'tiny files in the archive', wholeUpTo(5000), 200)
  .option('--large-mib <size>', 'size of the large file', wholeUpTo(2000), 256)
  .option('--near-package <folder>', 'run the coordinator and the former home from another release')
  .addOption(new Option('--only <parts...>', 'measure only these').choices(WAN_PARTS))
  .addHelpText('after', '\nExample:\n  npm run bench -- wan --runs 1 --only archive')
  .action(async (options: CommonOptions & Omit<WanOptions, 'signal'>): Promise<void> => {
    const machine = thisMachine();
    const rows = await benchWan({ ...options, signal: interrupted.signal });
    const lines = aligned(rows.map((row) => [`${row.case}: ${row.metric}`, String(row.value), row.unit]));
    show({ bench: 'wan', machine, rows, lines }, options);
  });

program
  .command('interfere')
  .description('What a user waits for the API while her node sends copies, and at rest.')
  .option('--json', 'print one JSON object')
  .option('--runs <count>', 'each figure is the median of so many runs', whole, 1)
  .option('--large-mib <size>', 'size of the dataset that is copied', whole, 1024)
  .option('--requests <count>', 'requests a second', whole, 50)
  .option('--seconds <count>', 'so long the API is measured at rest', whole, 20)
  .addHelpText('after', '\nExample:\n  npm run bench -- interfere --large-mib 256 --seconds 10')
  .action(async (options: CommonOptions & { largeMib: number; requests: number; seconds: number }): Promise<void> => {
    const machine = thisMachine();
    const rows = await benchInterfere({ ...options, say, signal: interrupted.signal });
    show({ bench: 'interfere', machine, rows }, options);
  });

program
  .command('open')
  .description('How soon a new home serves an account that was used for years.')
  .option('--json', 'print one JSON object')
  .option('--runs <count>', 'each figure is the median of so many runs', whole, 3)
  .option('--entries <count>', 'entries of its log', whole, 1_000_000)
  .option('--seed <number>', 'the same seed makes the same account', whole, 1)
  .option('--stranger', 'also at a node that has nothing of its log; once')
  .addHelpText('after', '\nExample:\n  npm run bench -- open --entries 100000 --stranger')
  .action(async (options: CommonOptions & { entries: number; seed: number; stranger?: boolean }): Promise<void> => {
    const machine = thisMachine();
    show({ bench: 'open', machine, rows: await benchOpen({ ...options, say, signal: interrupted.signal }) }, options);
  });

program
  .command('dashboard')
  .description("One update of the operator's page, from the coordinator until Chromium has painted it.")
  .option('--json', 'print one JSON object')
  .option('--runs <count>', 'each figure is the median of so many runs', whole, 3)
  .option('--nodes <count>', 'simulated nodes', wholeUpTo(4096), 1000)
  .addHelpText('after', '\nExample:\n  npm run bench -- dashboard')
  .action(async (options: CommonOptions & { nodes: number }): Promise<void> => {
    const machine = thisMachine();
    const rows = await benchDashboard({ ...options, signal: interrupted.signal });
    show({ bench: 'dashboard', machine, rows }, options);
  });

program
  .command('ledger')
  .description('What blobs that are safe cost a node at rest: each report, a peer that connects, memory.')
  .option('--json', 'print one JSON object')
  .option('--runs <count>', 'each figure is the median of so many runs', whole, 3)
  .option('--blobs <counts...>', 'how many blobs, for each case', wholes)
  .addHelpText('after', '\nExample:\n  npm run bench -- ledger --blobs 1000000')
  .action(async (options: CommonOptions & { blobs?: number[] }): Promise<void> => {
    const machine = thisMachine();
    const { runs, blobs = [200_000, 1_000_000] } = options;
    show({ bench: 'ledger', machine, rows: await benchLedger({ runs, blobs }) }, options);
  });

program
  .command('usage')
  .description('Each named report over millions of usage records, as a command from its start to its end.')
  .option('--json', 'print one JSON object')
  .option('--runs <count>', 'each figure is the median of so many runs', whole, 3)
  .option('--records <count>', 'rows of all tables together', whole, 10_000_000)
  .option('--days <count>', 'days over which they are spread', wholeUpTo(10_000), 1096)
  .option('--keep <folder>', 'make the records in this folder and leave them; those that are there are used again')
  .addHelpText('after', '\nExample:\n  npm run bench -- usage --records 1000000')
  .action(async (options: CommonOptions & { records: number; days: number; keep?: string }): Promise<void> => {
    const machine = thisMachine();
    show({ bench: 'usage', machine, ...(await benchUsage({ ...options, say, signal: interrupted.signal })) }, options);
  });

program
  .command('tools')
  .description('Loading thousands of tool wrappers, starting a node with them, rendering their templates.')
  .option('--json', 'print one JSON object')
  .option('--runs <count>', 'each figure is the median of so many runs', whole, 3)
  .option('--wrappers <count>', 'wrappers that are made and loaded', whole, 3000)
  .option('--seed <number>', 'the same seed makes the same wrappers', whole, 1)
  .addHelpText('after', '\nExample:\n  npm run bench -- tools --json')
  .action(async (options: CommonOptions & { wrappers: number; seed: number }): Promise<void> => {
    const machine = thisMachine();
    const { runs, wrappers, seed } = options;
    const measured = await benchTools({ runs, wrappers, seed, say, signal: interrupted.signal });
    show({ bench: 'tools', machine, ...measured }, options);
  });

program
  .command('members')
  .description('Simulated networks of 100 and 1000: how soon all know of a change, and what each node pays.')
  .option('--json', 'print one JSON object')
  .option('--runs <count>', 'each figure is the median of so many runs', whole, 3)
  .option('--members <counts...>', 'how many members, for each case', (one, all: number[] = []) => {
    if (whole(one) < 5 || whole(one) > 3000) throw new InvalidArgumentError('It must be between 5 and 3000.');
    return [...all, whole(one)];
  })
  .addHelpText('after', '\nExample:\n  npm run bench -- members --members 12 300')
  .action(async (options: CommonOptions & { members?: number[] }): Promise<void> => {
    const machine = thisMachine();
    const { runs, members = [100, 1000] } = options;
    show(
      { bench: 'members', machine, rows: await benchMembers({ runs, members, signal: interrupted.signal }) },
      options,
    );
  });

program
  .command('catalog')
  .description('What advertising tools costs a node and the coordinator, and how long the choice of a home takes.')
  .option('--json', 'print one JSON object')
  .option('--runs <count>', 'each figure is the median of so many runs', whole, 21)
  .option('--nodes <counts...>', 'how many nodes, for each case', wholes)
  .option('--tools <count>', 'tools of each node', whole, 3000)
  .addHelpText('after', '\nExample:\n  npm run bench -- catalog --nodes 10 1000')
  .action((options: CommonOptions & { nodes?: number[]; tools: number }) => {
    const machine = thisMachine();
    show({ bench: 'catalog', machine, rows: benchCatalog({ nodes: [10, 100, 1000], ...options }) }, options);
  });

program
  .command('detect')
  .description('How soon twelve nodes notice that one died, stopped or was cut off, beside Serf.')
  .option('--json', 'print one JSON object')
  .option('--runs <count>', 'each figure is the median of so many runs', whole, 1)
  .option('--members <count>', 'processes', whole, 12)
  .addOption(
    new Option('--only <cases...>', 'these cases alone; different ones can run side by side').choices(DETECT_CASES),
  )
  .option(
    '--seconds <count>',
    'so long one is starved and others are stopped for 2 s: nobody may be taken for dead; once for each case, 0 leaves it out',
    (text) => (text === '0' ? 0 : whole(text)),
    60,
  )
  .addHelpText('after', '\nExample:\n  npm run bench -- detect --seconds 600')
  .action(async (options: CommonOptions & { members: number; seconds: number; only?: string[] }): Promise<void> => {
    const machine = thisMachine();
    const { runs, members, seconds, only } = options;
    const measured = await benchDetect({ runs, members, seconds, only, say, signal: interrupted.signal });
    show({ bench: 'detect', machine, ...measured }, options);
  });

try {
  await program.parseAsync();
} catch (error) {
  say(error instanceof Error ? error.message : String(error));
  process.exitCode = 1;
}
