/**
 * Measures what an account's purged past costs: rebuilding it after an upgrade, and the storage dashboard's first
 * request. Each part compares two accounts, of which one has ten times the past of the other.
 */
import { execFile } from 'node:child_process';
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { promisify } from 'node:util';
import { LEVELDB_FOLDER_NAME } from '../../protocol/runtime/store/migrations/store-format.js';
import { generateAgedAccount } from './ageing/accounts.js';
import type { AccountLoadCost } from './ageing/load-process.js';
import { SimulatedBrowser } from './grow/browser.js';
import { type GeneratedUser, generateDataFolder } from './grow/folder.js';
import {
  getLiveThreadsCpuMs,
  type MeasuredNodeProcess,
  requireProcFilesystem,
  waitForIdleAfterStart,
  waitForIdleCpu,
  withNode,
} from './grow/node-process.js';
import { type BenchResultRow, BenchResults } from './rows.js';

export const AGEING_BENCH_PARTS = ['rebuild', 'dashboard'] as const;

export interface AgeingBenchOptions {
  only?: (typeof AGEING_BENCH_PARTS)[number][];
  /** The jobs of the larger account in the part `rebuild`. */
  jobs: number;
  /** The purged datasets of the larger account in the part `dashboard`. */
  purged: number;
  runs: number;
  say: (line: string) => void;
  signal: AbortSignal;
}

const LOAD_PROCESS = fileURLToPath(new URL('./ageing/load-process.js', import.meta.url));
const DASHBOARD_LISTS = ['datasets/discarded', 'histories/discarded', 'histories/archived'];

export async function benchAgeing(options: AgeingBenchOptions): Promise<BenchResultRow[]> {
  requireProcFilesystem();
  const { only = AGEING_BENCH_PARTS } = options;
  const results = new BenchResults();
  const root = await mkdtemp(join(tmpdir(), 'bench-ageing-'));
  try {
    if (only.includes('rebuild')) await measureRebuilds(join(root, 'rebuild'), results, options);
    if (only.includes('dashboard')) await measureDashboard(join(root, 'dashboard'), results, options);
  } finally {
    await rm(root, { recursive: true, force: true });
  }
  return results.medians();
}

async function measureRebuilds(folder: string, results: BenchResults, options: AgeingBenchOptions): Promise<void> {
  const { jobs, runs, say, signal } = options;
  say(`generating accounts with ${jobs / 10} and ${jobs} jobs`);
  const { young, aged } = await generateDataFolder(
    folder,
    async (maker) => ({
      young: await generateAgedAccount(maker, 'job.submitted', jobs / 10),
      aged: await generateAgedAccount(maker, 'job.submitted', jobs),
    }),
    signal,
  );
  const load = async ({ account }: GeneratedUser, mode: 'open' | 'rebuild', count: number) => {
    const name = `${mode}, ${count} jobs`;
    say(name);
    const args = ['--expose-gc', LOAD_PROCESS, join(folder, LEVELDB_FOLDER_NAME), account, mode];
    const cost = JSON.parse((await promisify(execFile)(process.execPath, args, { signal })).stdout) as AccountLoadCost;
    results.add({ case: name, metric: 'peak_heap', value: cost.peakHeapMb, unit: 'MB' });
    results.add({ case: name, metric: 'live_heap', value: cost.liveHeapMb, unit: 'MB' });
    results.add({ case: name, metric: 'block_cpu', value: cost.blockCpuMs, unit: 'ms' });
    results.add({ case: name, metric: 'block', value: cost.blockMs, unit: 'ms' });
    results.add({ case: name, metric: 'cpu', value: cost.cpuSeconds, unit: 's' });
    results.add({ case: name, metric: 'time', value: cost.seconds, unit: 's' });
    return cost;
  };
  for (let run = 0; run < runs; run++) {
    const opened = await load(aged, 'open', jobs);
    const small = await load(young, 'rebuild', jobs / 10);
    const large = await load(aged, 'rebuild', jobs);
    if (large.datasets !== opened.datasets) throw new Error('the rebuilt account has other datasets than before');
    addRatio(results, 'peak heap, rebuild against open', large.peakHeapMb / opened.peakHeapMb);
    addRatio(results, 'live heap, rebuild against open', large.liveHeapMb / opened.liveHeapMb);
    addRatio(results, 'longest block (CPU), ten times the jobs', large.blockCpuMs / small.blockCpuMs);
    addRatio(results, 'longest block (clock), ten times the jobs', large.blockMs / small.blockMs);
  }
}

async function measureDashboard(folder: string, results: BenchResults, options: AgeingBenchOptions): Promise<void> {
  const { purged, runs, say, signal } = options;
  say(`generating accounts with ${purged / 10} and ${purged} purged datasets`);
  const { warmUp, young, aged } = await generateDataFolder(
    folder,
    async (maker) => ({
      warmUp: await generateAgedAccount(maker, 'dataset.created', purged / 10),
      young: await generateAgedAccount(maker, 'dataset.created', purged / 10),
      aged: await generateAgedAccount(maker, 'dataset.created', purged),
    }),
    signal,
  );
  // The first start derives the usage tables from the logs.
  await withNode({ folder, signal }, waitForIdleAfterStart);
  for (let run = 0; run < runs; run++) {
    await withNode({ folder, signal }, async (node) => {
      await waitForIdleAfterStart(node);
      await openDashboard(node, warmUp);
      const [small, large] = [await openDashboard(node, young), await openDashboard(node, aged)];
      for (const [count, cost] of [[purged / 10, small] as const, [purged, large] as const]) {
        results.add({ case: `dashboard, ${count} purged`, metric: 'first_cpu', value: cost.firstMs, unit: 'ms' });
        results.add({ case: `dashboard, ${count} purged`, metric: 'three_cpu', value: cost.allMs, unit: 'ms' });
      }
      addRatio(results, 'first request, ten times the purged', large.firstMs / small.firstMs);
      addRatio(results, 'three summaries, ten times the purged', large.allMs / small.allMs);
    });
  }
}

/** Shows the user's history, and then returns the node's CPU time for the dashboard's first summary, and for all. */
async function openDashboard(node: MeasuredNodeProcess, user: GeneratedUser) {
  const browser = new SimulatedBrowser(node.url, user);
  try {
    await browser.ask('/api/users/current');
    await browser.page();
    await waitForIdleCpu(node);
    const from = getLiveThreadsCpuMs(node);
    const times: number[] = [];
    for (const list of DASHBOARD_LISTS) {
      const summary = JSON.parse(await browser.ask(`/api/storage/${list}/summary`)) as { total_items: number };
      times.push(getLiveThreadsCpuMs(node) - from);
      if (summary.total_items !== 0) throw new Error(`the list ${list} has purged items`);
    }
    return { firstMs: times[0] as number, allMs: times.at(-1) as number };
  } finally {
    browser.close();
  }
}

function addRatio(results: BenchResults, name: string, value: number): void {
  results.add({ case: name, metric: 'ratio', value, unit: '×' });
}
