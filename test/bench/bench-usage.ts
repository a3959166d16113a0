/** Measures how long each `report` command takes over years of usage records. */
import { existsSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { runJsonCommand } from '../../bin/demo/network.js';
import { createDuckDbProcessRunner, UsageStatisticsQueryEngine } from '../../protocol/ops/usage/engine.js';
import {
  readUsageStatsFolderState,
  USAGE_STATS_MERGE_LIMITS,
  UsageStatsFolderWriter,
} from '../../protocol/ops/usage/files.js';
import { getUsageRetentionWindow, USAGE_STATS_FOLDER } from '../../protocol/ops/usage/layout.js';
import { listUsageReports } from '../../protocol/ops/usage/named-reports.js';
import { USAGE_FILE_FORMAT_VERSION, USAGE_TABLE_NAMES } from '../../protocol/ops/usage/tables.js';
import { systemClock as clock } from '../../protocol/runtime/clock.js';
import { scratchFolder } from '../support/processes.js';
import { type BenchResultRow, BenchResults } from './rows.js';
import { generateUsageRecord } from './usage/records.js';

const BATCH_ROWS = 10_000;
/** Number of the newest records that are written a second time and left unmerged. */
const UNMERGED_ROWS = 2000;
const TICKS_PER_SECOND = 100;

export interface UsageBenchOptions {
  runs: number;
  records: number;
  days: number;
  keep?: string | undefined;
  say(line: string): void;
  signal: AbortSignal;
}

export async function benchUsage(options: UsageBenchOptions): Promise<{ rows: BenchResultRow[]; notes: string[] }> {
  const { runs, records, keep, say, signal } = options;
  const scratch = keep === undefined ? scratchFolder('galaxy-bench-usage-') : { path: keep, remove() {} };
  const data = join(scratch.path, `coordinator-${records}-${options.days}`);
  const command = (...args: string[]) => runJsonCommand('galaxy-coordinator', [...args, '--data', data]);
  try {
    if (!existsSync(data)) await command('init');
    const folder = join(data, USAGE_STATS_FOLDER);
    if (!(await readUsageStatsFolderState(folder))?.isFilled) await fill(folder, options);
    const total = await command(
      'query',
      `SELECT ${USAGE_TABLE_NAMES.map((t) => `(SELECT count(*) FROM ${t})`).join(' + ')}`,
    );
    if (String(total.rows) !== String(records)) throw new Error(`there are ${total.rows} records, not ${records}`);
    const figures = new BenchResults();
    for (let run = 1; run <= runs; run++) {
      say(`run ${run} of ${runs}`);
      for (const { name } of listUsageReports()) {
        signal.throwIfAborted();
        const [began, cpu] = [clock.monotonic(), cpuOfChildren()];
        const { rows } = await command('report', name, '--all');
        figures.add({ case: name, metric: 'time', value: (clock.monotonic() - began) / 1000, unit: 's' });
        if (cpu !== undefined)
          figures.add({ case: name, metric: 'cpu', value: (cpuOfChildren() ?? 0) - cpu, unit: 's' });
        figures.add({ case: name, metric: 'answer', value: (rows as unknown[]).length, unit: 'rows' });
      }
    }
    return { rows: figures.medians(), notes: [`${records} records over ${options.days} days.`] };
  } finally {
    scratch.remove();
  }
}

async function fill(folder: string, { records, days, say, signal }: UsageBenchOptions): Promise<void> {
  const files = new UsageStatsFolderWriter(
    { engine: new UsageStatisticsQueryEngine(createDuckDbProcessRunner(clock)) },
    folder,
  );
  await files.beginAnew({
    format: USAGE_FILE_FORMAT_VERSION,
    source: 'bench',
    generation: 'bench',
    merged: 0,
    isFilled: false,
  });
  const [now, spanMs] = [clock.now(), days * 86_400_000];
  const add = (first: number, end: number) => {
    const at = (number: number) => Math.floor(now - spanMs * (1 - number / records));
    const rows = Array.from({ length: end - first }, (_, index) =>
      generateUsageRecord(first + index, at(first + index)),
    );
    return files.add(rows, now);
  };
  for (let first = 0; first < records; first += BATCH_ROWS) {
    signal.throwIfAborted();
    const end = Math.min(records, first + BATCH_ROWS);
    await add(first, end);
    if (end < records && files.batches.reduce((sum, { bytes }) => sum + bytes, 0) < USAGE_STATS_MERGE_LIMITS.bytes)
      continue;
    do await files.merge(getUsageRetentionWindow(now, null), signal);
    while (end === records && files.batches.length > 0);
    say(`${end} of ${records} records`);
  }
  await add(Math.max(0, records - UNMERGED_ROWS), records);
  await files.save({ isFilled: true });
}

/** Returns the CPU seconds of all exited descendant processes (fields 16 and 17 in proc(5)). Linux only. */
function cpuOfChildren(): number | undefined {
  if (!existsSync('/proc/self/stat')) return undefined;
  const stat = readFileSync('/proc/self/stat', 'utf8');
  const fields = stat.slice(stat.lastIndexOf(')') + 2).split(' ');
  return (Number(fields[13]) + Number(fields[14])) / TICKS_PER_SECOND;
}
