/**
 * The simulator's command line. `npm run sim -- --seed 7` replays one simulation. `--seeds 1-200` or `--for 8m`
 * searches for seeds that violate an invariant, with one worker process per core.
 */
import { type ChildProcess, fork } from 'node:child_process';
import { createWriteStream, readFileSync, writeFileSync } from 'node:fs';
import { availableParallelism } from 'node:os';
import { fileURLToPath } from 'node:url';
import { Command, InvalidArgumentError, Option } from 'commander';
import { installMutation } from './mutations/apply-mutation.js';
import { BUG_MUTATIONS, type BugMutation } from './mutations/mutations.js';
import { describeMutationResult, runAllMutationTests, runMutationTest } from './mutations/run-mutation-tests.js';
import type { SimulationOptions, SimulationReport } from './simulation.js';

interface Options {
  seed?: number;
  seeds?: { from: number; to: number };
  for?: number;
  minutes: number;
  nodes?: number;
  keepGoing?: boolean;
  standby?: boolean;
  combinations?: boolean;
  incident?: string;
  json?: boolean;
  trace?: string;
  logs?: boolean;
  workers: number;
  mends?: boolean;
  with?: BugMutation;
  without?: BugMutation;
}

interface SeedResult {
  seed: number;
  report?: SimulationReport;
  /** An unexpected error in the simulator or the product, other than an invariant violation. */
  error?: string;
  cpuMs: number;
}

/** CPU time per node and simulated minute after which a seed counts as hung: about five times a slow machine's mean. */
const HANG_MS_PER_NODE_MINUTE = 3000;
const HANG_MIN_MS = 60_000;
const POLL_MS = 1000;

/** Killed nodes leave garbage that cannot be collected, so a worker is replaced before that slows it down. */
const SEEDS_PER_WORKER = 25;

/** Node flags for workers, which have no spare core for helper threads. Replay a seed alone to get stack traces. */
const WORKER_FLAGS = [
  '--stack-trace-limit=0',
  '--single-threaded-gc',
  '--no-flush-bytecode',
  '--min-semi-space-size=64',
];

const print = (line: string) => void process.stdout.write(`${line}\n`);

function parseCount(text: string): number {
  const value = Number(text);
  if (!Number.isInteger(value) || value < 1) throw new InvalidArgumentError('It must be a whole number above 0.');
  return value;
}

function parseRange(text: string): { from: number; to: number } {
  const [, from, to = ''] = /^(\d+)(?:-(\d+)?)?$/.exec(text) ?? [];
  if (from === undefined) throw new InvalidArgumentError('Expected a range such as 1-200.');
  return { from: Number(from), to: text.endsWith('-') ? Number.POSITIVE_INFINITY : Number(to || from) };
}

function parseDuration(text: string): number {
  const [, amount, unit] = /^(\d+)(s|m|h)$/.exec(text) ?? [];
  if (amount === undefined) throw new InvalidArgumentError('Expected a duration such as 30s, 8m or 2h.');
  return Number(amount) * { s: 1000, m: 60_000, h: 3_600_000 }[unit as 's' | 'm' | 'h'];
}

function parseMutation(text: string): BugMutation {
  const mutation = BUG_MUTATIONS.find(({ name }) => name === text);
  if (mutation === undefined)
    throw new InvalidArgumentError(`Expected one of ${BUG_MUTATIONS.map(({ name }) => name).join(', ')}.`);
  return mutation;
}

/** Runs one mutation's scenario or test and prints the result. Returns true if nothing failed. */
async function runMutation(mutation: BugMutation, { without, trace, logs = false, json }: Options): Promise<boolean> {
  const lines: string[] = [];
  try {
    const finding = await runMutationTest(mutation, without !== undefined, {
      withLogs: logs,
      write: (line) => lines.push(line),
    });
    print(json ? JSON.stringify(finding) : `${mutation.name}: ${describeMutationResult(finding)}`);
    return finding.broken === undefined;
  } finally {
    if (trace !== undefined) writeFileSync(trace, `${lines.join('\n')}\n`);
  }
}

/** Imports lazily: the parent process only distributes seeds and does not need the simulator. */
async function loadSimulation({
  standby,
  combinations,
  incident,
}: Options): Promise<(options: SimulationOptions) => Promise<SimulationReport>> {
  if (standby) return (await import('./standby/takeovers.js')).simulateTakeovers;
  const { parseIncidentName, simulateCombinations } = await import('./combinations.js');
  if (incident !== undefined) return (options) => simulateCombinations(options, parseIncidentName(incident));
  if (combinations) return simulateCombinations;
  const { simulate } = await import('./simulation.js');
  return async (options) => {
    const first = await simulateCombinations(options);
    return first.broken === undefined ? { ...(await simulate(options)), reusedJobs: first.reusedJobs } : first;
  };
}

async function runSeed(seed: number, options: Options): Promise<SeedResult> {
  const { minutes, nodes, keepGoing, trace, logs = false } = options;
  const simulate = await loadSimulation(options);
  const file = trace === undefined ? undefined : createWriteStream(trace);
  const before = process.cpuUsage();
  const cpuMs = () => {
    const { user, system } = process.cpuUsage(before);
    return (user + system) / 1000;
  };
  const write = file === undefined ? {} : { write: (line: string) => void file.write(`${line}\n`) };
  try {
    return {
      seed,
      report: await simulate({ seed, minutes, nodes, keepGoing, withLogs: logs, ...write }),
      cpuMs: cpuMs(),
    };
  } catch (error) {
    return { seed, error: (error as Error).stack ?? String(error), cpuMs: cpuMs() };
  } finally {
    await new Promise<void>((resolve) => (file === undefined ? resolve() : file.end(resolve)));
  }
}

function printResult(
  { seed, report, error, cpuMs }: SeedResult,
  { json, minutes, nodes, standby, combinations, incident }: Options,
): void {
  if (json) {
    print(JSON.stringify({ seed, ...report, ...(error === undefined ? {} : { error }), cpuMs: Math.round(cpuMs) }));
    return;
  }
  const cpu = `${(cpuMs / 1000).toFixed(1)} s of CPU`;
  const again = `npm run sim -- --seed ${seed} --minutes ${minutes}${nodes ? ` --nodes ${nodes}` : ''}${standby ? ' --standby' : ''}${combinations ? ' --combinations' : ''}${incident ? ` --incident "${incident}"` : ''} --logs --trace sim-${seed}.txt`;
  if (error !== undefined) print(`seed ${seed}: FAILED (${cpu})\n${error}\n  to reproduce: ${again}`);
  else if (report !== undefined) {
    const { broken, digest, simulatedMs, steps, reusedJobs } = report;
    const reused = reusedJobs === undefined ? '' : `${reusedJobs} reused jobs, `;
    const stats = `${report.nodes} nodes, ${Math.round(simulatedMs / 60_000)} min, ${steps} steps, ${reused}trace ${digest}, ${cpu}`;
    if (broken === undefined) {
      print(`seed ${seed}: all invariants held (${stats})`);
      return;
    }
    print(`seed ${seed}: BROKEN at step ${broken.at} (${stats})\n  ${broken.promise}: ${broken.what}`);
    for (const [promise, what] of Object.entries(report.findings ?? {})) {
      if (what !== broken.what) print(`  ${promise}: ${what}`);
    }
    for (const [machine, lines] of Object.entries(broken.lastWords)) {
      print(`  last log lines of ${machine}:`);
      for (const line of lines) print(`    ${line}`);
    }
    print(`  to reproduce: ${again}`);
  }
}

/** Runs a range of seeds in worker processes. Returns true if at least one ran and all passed. */
async function runSeeds({ from, to }: { from: number; to: number }, options: Options): Promise<boolean> {
  const endsAt = performance.now() + (options.for ?? Number.POSITIVE_INFINITY);
  let next = from;
  let count = 0;
  const failed: number[] = [];
  const work = async () => {
    let worker: ChildProcess | undefined;
    let played = 0;
    while (next <= to && performance.now() < endsAt) {
      const seed = next++;
      worker ??= fork(fileURLToPath(import.meta.url), [...process.argv.slice(2), '--worker'], {
        execArgv: WORKER_FLAGS,
      });
      const result = await runInWorker(worker, seed, endsAt, options);
      if (result === undefined) {
        if (!options.json) print(`seed ${seed}: stopped at the time limit`);
        break;
      }
      count += 1;
      printResult(result, options);
      if (result.error !== undefined || result.report?.broken !== undefined) failed.push(seed);
      played += 1;
      if (played % SEEDS_PER_WORKER === 0) worker.kill('SIGKILL');
      if (worker.killed || !worker.connected) worker = undefined;
    }
    worker?.kill('SIGKILL');
  };
  await Promise.all(Array.from({ length: options.workers }, work));
  const sentence = failed.length === 0 ? 'all invariants held' : `${failed.length} failed: ${failed.join(', ')}`;
  if (!options.json) print(`${count} seeds of ${options.minutes} minutes: ${sentence}`);
  return failed.length === 0 && count > 0;
}

/** Runs one seed in a worker. Resolves with undefined if the overall time limit expires first. */
function runInWorker(
  worker: ChildProcess,
  seed: number,
  endsAt: number,
  { minutes, nodes = 8 }: Options,
): Promise<SeedResult | undefined> {
  return new Promise((resolve) => {
    const end = (result: SeedResult | undefined) => {
      clearInterval(pollTimer);
      worker.removeAllListeners();
      resolve(result);
    };
    const before = usedMs(worker);
    const pollTimer = setInterval(() => {
      const cpuMs = usedMs(worker) - before;
      const hangs = cpuMs > Math.max(HANG_MIN_MS, HANG_MS_PER_NODE_MINUTE * minutes * nodes);
      if (!hangs && performance.now() < endsAt) return;
      worker.kill('SIGKILL');
      end(hangs ? { seed, error: 'the simulation hangs', cpuMs } : undefined);
    }, POLL_MS);
    worker.once('message', (result) => end(result as SeedResult));
    worker.once('exit', (code, signal) =>
      end({ seed, error: `the worker process exited (${signal ?? code})`, cpuMs: 0 }),
    );
    worker.send(seed);
  });
}

/** Returns a worker's CPU time, which is independent of other load. Falls back to wall time without /proc. */
function usedMs({ pid }: ChildProcess): number {
  try {
    return Number.parseInt(readFileSync(`/proc/${pid}/schedstat`, 'utf8'), 10) / 1e6;
  } catch {
    return performance.now();
  }
}

const SEEDED = ['seed', 'seeds', 'for'] as const;
const program = new Command('sim')
  .description('Simulate networks of nodes, users and faults, and check all invariants.')
  .option('--seed <number>', 'run one simulation; the same seed always gives the same run', parseCount)
  .option('--seeds <range>', 'run several seeds: 1-200, or 1- for as many as time allows', parseRange)
  .option('--for <time>', 'time limit, for example 8m', parseDuration)
  .option('--minutes <number>', 'simulated minutes per seed', parseCount, 10)
  .option('--nodes <number>', 'nodes per simulation; by default four to eight, depending on the seed', parseCount)
  .option('--standby', 'simulate two coordinators under partitions, crashes and mistaken promotions')
  .option(
    '--combinations',
    'run only the short first part of each seed, which combines imports with deletions and rules',
  )
  .option('--incident <name>', 'run only this incident of the first part, for example "early deletion"')
  .option('--keep-going', 'continue after a violation where possible, and list all violated invariants')
  .option('--workers <number>', 'processes', parseCount, availableParallelism())
  .option('--trace <file>', 'write every step to this file')
  .option('--logs', "include the nodes' logs in the trace")
  .option('--json', 'print one JSON object per seed')
  .option(
    '--without <fix>',
    'revert a bug fix, and run the given seeds or else the scenario that detects the bug',
    parseMutation,
  )
  .addOption(
    new Option('--with <fix>', "run a bug fix's scenario with the fix in place")
      .argParser(parseMutation)
      .conflicts([...SEEDED, 'without']),
  )
  .addOption(
    new Option('--mends', 'run all mutation tests: check that reverting each fix is detected').conflicts([
      ...SEEDED,
      'with',
      'without',
    ]),
  )
  .option('--worker', 'internal: run the seeds sent by the parent process');
program.parse();
const options = program.opts<Options & { worker?: boolean }>();
const isSeeded = SEEDED.some((name) => options[name] !== undefined);
const mutation = options.with ?? options.without;
if (mutation !== undefined && isSeeded) await installMutation(mutation);
if (options.mends) {
  process.exitCode = (await runAllMutationTests(fileURLToPath(import.meta.url), options.workers, print)) ? 0 : 1;
} else if (mutation !== undefined && !isSeeded) {
  process.exitCode = (await runMutation(mutation, options)) ? 0 : 1;
} else if (options.worker) {
  process.on('message', async (seed) => {
    process.send?.(await runSeed(seed as number, options));
  });
} else if (options.seed !== undefined) {
  const result = await runSeed(options.seed, options);
  printResult(result, options);
  process.exitCode = result.error === undefined && result.report?.broken === undefined ? 0 : 1;
} else {
  const seeds = options.seeds ?? { from: 1, to: options.for === undefined ? 10 : Number.POSITIVE_INFINITY };
  process.exitCode = (await runSeeds(seeds, options)) ? 0 : 1;
}
