/**
 * `npm run sim -- --seed 7`: plays one simulated world again. `--seeds 1-200`, or as many as fit into `--for 8m`: finds out
 * which seeds break a promise. A seed runs in a process of its own, one for each core.
 */
import '../../protocol/runtime/polyfill.js';
import { type ChildProcess, fork } from 'node:child_process';
import { createWriteStream, readFileSync, writeFileSync } from 'node:fs';
import { availableParallelism } from 'node:os';
import { fileURLToPath } from 'node:url';
import { Command, InvalidArgumentError, Option } from 'commander';
import { takeOut } from './mutations/apply-mutation.js';
import { MENDS, type Mend } from './mutations/mutations.js';
import { describeFinding, prove, proveAll } from './mutations/proof.js';
import type { Report } from './simulation.js';

interface Options {
  seed?: number;
  seeds?: { from: number; to: number };
  for?: number;
  minutes: number;
  nodes?: number;
  keepGoing?: boolean;
  standby?: boolean;
  json?: boolean;
  trace?: string;
  logs?: boolean;
  workers: number;
  mends?: boolean;
  with?: Mend;
  without?: Mend;
}

interface Ended {
  seed: number;
  report?: Report;
  /** A fault of the simulator's, or of the product's that no check names. */
  error?: string;
  cpuMs: number;
}

/** A seed hangs when it has used so much processor time for each simulated minute of each node: some five times the usual. */
const HANG_MS_PER_NODE_MINUTE = 1500;
const HANG_MIN_MS = 60_000;
const LOOK_MS = 1000;

/** Killed nodes leave garbage that cannot be collected, so a worker is replaced before that slows it down. */
const SEEDS_PER_WORKER = 25;

/** Workers have a core each and none for helper threads. A failure gets its stack when its seed is played alone. */
const WORKER_FLAGS = [
  '--stack-trace-limit=0',
  '--single-threaded-gc',
  '--no-flush-bytecode',
  '--min-semi-space-size=64',
];

const print = (line: string) => void process.stdout.write(`${line}\n`);

function whole(text: string): number {
  const value = Number(text);
  if (!Number.isInteger(value) || value < 1) throw new InvalidArgumentError('It must be a whole number above 0.');
  return value;
}

function range(text: string): { from: number; to: number } {
  const [, from, to = ''] = /^(\d+)(?:-(\d+)?)?$/.exec(text) ?? [];
  if (from === undefined) throw new InvalidArgumentError('It looks like 1-200.');
  return { from: Number(from), to: text.endsWith('-') ? Number.POSITIVE_INFINITY : Number(to || from) };
}

function duration(text: string): number {
  const [, amount, unit] = /^(\d+)(s|m|h)$/.exec(text) ?? [];
  if (amount === undefined) throw new InvalidArgumentError('It looks like 30s, 8m or 2h.');
  return Number(amount) * { s: 1000, m: 60_000, h: 3_600_000 }[unit as 's' | 'm' | 'h'];
}

function mendNamed(text: string): Mend {
  const mend = MENDS.find(({ name }) => name === text);
  if (mend === undefined) throw new InvalidArgumentError(`It is one of ${MENDS.map(({ name }) => name).join(', ')}.`);
  return mend;
}

/** Whether everything held. */
async function playMend(mend: Mend, { without, trace, logs = false, json }: Options): Promise<boolean> {
  const lines: string[] = [];
  try {
    const finding = await prove(mend, without !== undefined, { withLogs: logs, write: (line) => lines.push(line) });
    print(json ? JSON.stringify(finding) : `${mend.name}: ${describeFinding(finding)}`);
    return finding.broken === undefined;
  } finally {
    if (trace !== undefined) writeFileSync(trace, `${lines.join('\n')}\n`);
  }
}

async function play(
  seed: number,
  { minutes, nodes, keepGoing, standby, trace, logs = false }: Options,
): Promise<Ended> {
  // Loaded here: the process that only hands out seeds needs none of it.
  const simulate = standby
    ? (await import('./standby/takeovers.js')).simulateTakeovers
    : (await import('./simulation.js')).simulate;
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

function tell({ seed, report, error, cpuMs }: Ended, { json, minutes, nodes, standby }: Options): void {
  if (json) {
    print(JSON.stringify({ seed, ...report, ...(error === undefined ? {} : { error }), cpuMs: Math.round(cpuMs) }));
    return;
  }
  const cpu = `${(cpuMs / 1000).toFixed(1)} s of CPU`;
  const again = `npm run sim -- --seed ${seed} --minutes ${minutes}${nodes ? ` --nodes ${nodes}` : ''}${standby ? ' --standby' : ''} --logs --trace sim-${seed}.txt`;
  if (error !== undefined) print(`seed ${seed}: FAILED (${cpu})\n${error}\n  see it again: ${again}`);
  else if (report !== undefined) {
    const { broken, digest, simulatedMs, steps } = report;
    const facts = `${report.nodes} nodes, ${Math.round(simulatedMs / 60_000)} min, ${steps} steps, trace ${digest}, ${cpu}`;
    if (broken === undefined) {
      print(`seed ${seed}: everything held (${facts})`);
      return;
    }
    print(`seed ${seed}: BROKEN at step ${broken.at} (${facts})\n  ${broken.promise}: ${broken.what}`);
    for (const [promise, what] of Object.entries(report.findings ?? {})) {
      if (what !== broken.what) print(`  ${promise}: ${what}`);
    }
    for (const [machine, words] of Object.entries(broken.lastWords)) {
      print(`  the last words of ${machine}:`);
      for (const line of words) print(`    ${line}`);
    }
    print(`  see it again: ${again}`);
  }
}

/** Whether all held. */
async function playMany({ from, to }: { from: number; to: number }, options: Options): Promise<boolean> {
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
      const ended = await playAt(worker, seed, endsAt, options);
      if (ended === undefined) {
        if (!options.json) print(`seed ${seed}: the time was over before its end`);
        break;
      }
      count += 1;
      tell(ended, options);
      if (ended.error !== undefined || ended.report?.broken !== undefined) failed.push(seed);
      played += 1;
      if (played % SEEDS_PER_WORKER === 0) worker.kill('SIGKILL');
      if (worker.killed || !worker.connected) worker = undefined;
    }
    worker?.kill('SIGKILL');
  };
  await Promise.all(Array.from({ length: options.workers }, work));
  const sentence = failed.length === 0 ? 'everything held' : `${failed.length} broke a promise: ${failed.join(', ')}`;
  if (!options.json) print(`${count} seeds of ${options.minutes} minutes: ${sentence}`);
  return failed.length === 0 && count > 0;
}

/** Undefined: the time for all was over before it had ended. */
function playAt(
  worker: ChildProcess,
  seed: number,
  endsAt: number,
  { minutes, nodes = 8 }: Options,
): Promise<Ended | undefined> {
  return new Promise((resolve) => {
    const end = (ended: Ended | undefined) => {
      clearInterval(looking);
      worker.removeAllListeners();
      resolve(ended);
    };
    const before = usedMs(worker);
    const looking = setInterval(() => {
      const cpuMs = usedMs(worker) - before;
      const hangs = cpuMs > Math.max(HANG_MIN_MS, HANG_MS_PER_NODE_MINUTE * minutes * nodes);
      if (!hangs && performance.now() < endsAt) return;
      worker.kill('SIGKILL');
      end(hangs ? { seed, error: 'it does not end', cpuMs } : undefined);
    }, LOOK_MS);
    worker.once('message', (ended) => end(ended as Ended));
    worker.once('exit', (code, signal) => end({ seed, error: `its process ended (${signal ?? code})`, cpuMs: 0 }));
    worker.send(seed);
  });
}

/** Processor time, which does not pass while others have the machine. Where it cannot be read, time itself. */
function usedMs({ pid }: ChildProcess): number {
  try {
    return Number.parseInt(readFileSync(`/proc/${pid}/schedstat`, 'utf8'), 10) / 1e6;
  } catch {
    return performance.now();
  }
}

const SEEDED = ['seed', 'seeds', 'for'] as const;
const program = new Command('sim')
  .description('Plays worlds of nodes, users and faults, and looks whether all promises hold.')
  .option('--seed <number>', 'one world; equal seeds give equal worlds', whole)
  .option('--seeds <range>', 'several: 1-200, or 1- for as many as there is time for', range)
  .option('--for <time>', 'how long, for example 8m', duration)
  .option('--minutes <number>', 'simulated minutes of each', whole, 10)
  .option('--nodes <number>', 'nodes of each; by default each seed draws four to eight', whole)
  .option('--standby', 'plays two coordinators under partitions, crashes and mistaken promotions')
  .option('--keep-going', 'continues after a broken promise where possible, and lists all of them')
  .option('--workers <number>', 'processes', whole, availableParallelism())
  .option('--trace <file>', 'where every step is written')
  .option('--logs', "the nodes' own logs go into the trace too")
  .option('--json', 'one object for each seed')
  .option(
    '--without <mend>',
    'takes a mend out, and plays the seeds, or else the world that finds its fault',
    mendNamed,
  )
  .addOption(
    new Option('--with <mend>', 'plays that world with the mend')
      .argParser(mendNamed)
      .conflicts([...SEEDED, 'without']),
  )
  .addOption(
    new Option('--mends', 'shows of every mend that its fault is found').conflicts([...SEEDED, 'with', 'without']),
  )
  .option('--worker', 'plays the seeds that its parent sends');
program.parse();
const options = program.opts<Options & { worker?: boolean }>();
const isSeeded = SEEDED.some((name) => options[name] !== undefined);
const mend = options.with ?? options.without;
if (mend !== undefined && isSeeded) await takeOut(mend);
if (options.mends) {
  process.exitCode = (await proveAll(fileURLToPath(import.meta.url), options.workers, print)) ? 0 : 1;
} else if (mend !== undefined && !isSeeded) {
  process.exitCode = (await playMend(mend, options)) ? 0 : 1;
} else if (options.worker) {
  process.on('message', async (seed) => {
    process.send?.(await play(seed as number, options));
  });
} else if (options.seed !== undefined) {
  const ended = await play(options.seed, options);
  tell(ended, options);
  process.exitCode = ended.error === undefined && ended.report?.broken === undefined ? 0 : 1;
} else {
  const seeds = options.seeds ?? { from: 1, to: options.for === undefined ? 10 : Number.POSITIVE_INFINITY };
  process.exitCode = (await playMany(seeds, options)) ? 0 : 1;
}
