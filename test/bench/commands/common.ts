/** This folder defines the benchmarks' commands. This file holds their shared flags, output and signal handling. */

import { type Command, InvalidArgumentError } from 'commander';
import { systemClock } from '../../../protocol/runtime/clock.js';
import type { BenchMachineInfo } from '../machine.js';
import { formatProbeTable, type JobTimingProbe } from '../probes.js';
import { type BenchResultRow, formatResultTable } from '../rows.js';
import { terminateBenchProcesses } from '../transfer/programs.js';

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

export interface CommonOptions {
  json?: boolean;
  runs: number;
}

export const say = (line: string) => void process.stderr.write(`${line}\n`);
const print = (line: string) => void process.stdout.write(`${line}\n`);

export function printReport(
  { bench, machine, rows, lines, probes, notes }: Report,
  { json, runs }: CommonOptions,
): void {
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

export function parseCount(text: string): number {
  const value = Number(text);
  if (!Number.isInteger(value) || value < 1) throw new InvalidArgumentError('It must be a whole number above 0.');
  return value;
}

export const parseCountUpTo = (max: number) => (text: string) => {
  if (parseCount(text) > max) throw new InvalidArgumentError(`It must be at most ${max}.`);
  return parseCount(text);
};

export const collectCounts = (one: string, all: number[] = []) => [...all, parseCount(one)];

/**
 * How long to ignore a repeated signal. Ctrl-C arrives from both the terminal and npm, and must not cut the cleanup
 * short.
 */
const REPEATED_SIGNAL_MS = 1000;
export const interrupted = new AbortController();
for (const signal of ['SIGINT', 'SIGTERM'] as const) {
  const interrupt = () => {
    interrupted.abort(new Error('the benchmark was interrupted'));
    terminateBenchProcesses();
    systemClock.after(REPEATED_SIGNAL_MS, () => process.off(signal, interrupt));
  };
  process.on(signal, interrupt);
}

/** Adds a benchmark's command with the flags that all benchmarks have. */
export function addBenchmark(program: Command, name: string, { runs = 3 } = {}): Command {
  return program
    .command(name)
    .option('--json', 'print one JSON object')
    .option('--runs <count>', 'number of runs; each result is their median', parseCount, runs);
}
