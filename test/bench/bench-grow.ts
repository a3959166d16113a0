/**
 * Measures whether request cost grows with the amount of stored data. Sends the same HTTP requests to a node process
 * with small and large histories, few and many accounts, open pages and created items, and short and long run forms.
 */
import { cp, mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { measureAccounts } from './grow/accounts.js';
import { ADMIN_SITES, generateAdminSite, measureAdminPage } from './grow/admin.js';
import { type GeneratedAnalysis, generateAnalysis } from './grow/analysis.js';
import { FIRST_HOME_NAME, MovingNetwork, measureFirstPage } from './grow/first-page.js';
import { type AccountGenerator, type GeneratedUser, generateDataFolder } from './grow/folder.js';
import { measureHistory } from './grow/history.js';
import {
  getSingleCoreLauncher,
  type MetricRecorder,
  requireProcFilesystem,
  waitForIdleAfterStart,
  withNode,
} from './grow/node-process.js';
import { measurePagePolling, PAGE_POLL_INTERVAL_MS } from './grow/pages.js';
import { computeFirstPageRatios, computeWorkRatios, getBenchPartName, listMissedTargets } from './grow/targets.js';
import { generateCreationUsers, measureCreation, measureLargeRunForm, measureRunForm } from './grow/work.js';
import { alignTableCells, type BenchResultRow, BenchResults } from './rows.js';

export const GROWTH_BENCH_PARTS = ['history', 'accounts', 'pages', 'start', 'move', 'create', 'form', 'admin'] as const;

export interface GrowthBenchOptions {
  runs: number;
  only: readonly (typeof GROWTH_BENCH_PARTS)[number][];
  /** History sizes to measure, of which `start` and `move` use the smallest and the largest. */
  items: readonly number[];
  accounts: readonly number[];
  pages: readonly number[];
  /** How many items of each kind the smaller case of `create` makes. The larger makes ten times as many. */
  created: number;
  seconds: number;
  say: (line: string) => void;
  signal: AbortSignal;
}

export const GROWTH_BENCH_DEFAULTS = {
  only: GROWTH_BENCH_PARTS,
  items: [500, 1000, 5000, 10_000, 50_000],
  accounts: [100, 1000, 10_000],
  pages: [100, 1000],
  created: 200,
  seconds: 6,
};

const CALLS = 100;
/** Number of history items per user in the cases with many users. */
const FEW_ITEMS = 2;
/** Size of another user's history that is opened first, so that loading code is not counted into the smallest case. */
const WARM_UP_ITEMS = 8;
/** The numbers of steps, and of datasets, in run forms. While one grows, the other stays at its larger size. */
const FORM_SIZES = [50, 500] as const;
const LARGEST_FORM_STEPS = 2900;

export async function benchDataGrowth(
  options: GrowthBenchOptions,
): Promise<{ rows: BenchResultRow[]; notes: string[] }> {
  requireProcFilesystem();
  const scratch = await mkdtemp(join(tmpdir(), 'galaxy-bench-grow-'));
  const growth = new GrowBench(scratch, options);
  const sizes = (part: GrowthBenchOptions['only'][number], all: readonly number[]) =>
    options.only.includes(part) ? [...new Set(all)] : [];
  const histories = sizes('history', options.items);
  const accounts = sizes('accounts', options.accounts);
  const pages = sizes('pages', options.pages);
  try {
    await growth.makeFolders(histories, [...new Set([...accounts, ...pages])]);
    for (let run = 1; run <= options.runs; run++) for (const items of histories) await growth.history(items, run);
    for (const count of accounts) await growth.accounts(count);
    for (const count of pages) await growth.pages(count);
    if (options.only.includes('start') || options.only.includes('move')) await growth.firstPages();
    if (options.only.includes('create')) await growth.creation();
    if (options.only.includes('form')) await growth.runForms();
    if (options.only.includes('admin')) await growth.adminPages();
  } finally {
    await rm(scratch, { recursive: true, force: true, maxRetries: 5 });
  }
  const rows = growth.figures.medians();
  rows.push(...computeFirstPageRatios(rows), ...computeWorkRatios(rows));
  const notes = listMissedTargets(rows);
  if (options.only.includes('pages') && getSingleCoreLauncher() === undefined) {
    notes.push('The node in the open-pages cases used all cores, because taskset is not installed.');
  }
  return { rows, notes };
}

class GrowBench {
  readonly figures = new BenchResults();
  /** The users in each data folder, by folder name. */
  private readonly users = new Map<string, GeneratedUser[]>();

  constructor(
    private readonly scratch: string,
    private readonly options: GrowthBenchOptions,
  ) {}

  /** Generates the data folders, largest first, so that their nodes catch up while the rest are generated. */
  async makeFolders(histories: readonly number[], accountCounts: readonly number[]): Promise<void> {
    const { say, signal } = this.options;
    const firstStarts: Promise<PromiseSettledResult<void>[]>[] = [];
    const make = async (name: string, fill: (maker: AccountGenerator) => Promise<GeneratedUser[]>) => {
      const folder = join(this.scratch, name);
      say(`${name}: generating the data folder`);
      this.users.set(name, await generateDataFolder(folder, fill, signal));
      // A node that had run all along would have its caches and usage tables up to date, so this start is not measured.
      firstStarts.push(Promise.allSettled([withNode({ folder, signal }, waitForIdleAfterStart)]));
    };
    const descending = (sizes: readonly number[]) => [...sizes].sort((a, b) => b - a);
    try {
      for (const items of descending(histories)) {
        await make(`history-${items}`, async (maker) => [await maker.user(items), await maker.user(FEW_ITEMS)]);
      }
      for (const count of descending(accountCounts))
        await make(`accounts-${count}`, (maker) => maker.crowd(count, FEW_ITEMS));
      say('waiting until a node has caught up with each folder');
    } finally {
      await Promise.all(firstStarts);
    }
    for (const end of (await Promise.all(firstStarts)).flat()) if (end.status === 'rejected') throw end.reason;
  }

  async history(items: number, run: number): Promise<void> {
    const name = `history-${items}`;
    const { runs, say, signal } = this.options;
    const [owner, other] = this.users.get(name) as [GeneratedUser, GeneratedUser];
    // Each run ends with a purge, and so needs a folder of its own.
    const folder = join(this.scratch, 'copy');
    say(`${name}: run ${run} of ${runs}`);
    await cp(join(this.scratch, name), folder, { recursive: true, preserveTimestamps: true });
    await withNode({ folder, signal }, (node) =>
      measureHistory(node, { owner, other, calls: CALLS }, this.createRecorder(name)),
    );
    await rm(folder, { recursive: true });
  }

  /** Measures the parts `start` and `move`, which share their generated histories. */
  async firstPages(): Promise<void> {
    const { items, only, runs, say, signal } = this.options;
    const sizes = [...new Set([Math.min(...items), Math.max(...items)])];
    // The largest history's folder has a history of each size, so that one network serves for all moves.
    const folders = [];
    for (const size of sizes) {
      const folder = join(this.scratch, size === sizes.at(-1) ? FIRST_HOME_NAME : 'smallest');
      say(`generating an analysis of ${size} items`);
      const fill = async (maker: AccountGenerator) => {
        const owners = [];
        for (const one of sizes) if (one <= size) owners.push(await generateAnalysis(maker, one));
        return { folder, owners, other: await generateAnalysis(maker, WARM_UP_ITEMS) };
      };
      folders.push(await generateDataFolder(folder, fill, signal));
      await withNode({ folder, signal }, waitForIdleAfterStart);
    }
    for (let run = 1; run <= runs && only.includes('start'); run++) {
      say(`start: run ${run} of ${runs}`);
      for (const { folder, owners, other } of folders) {
        const owner = owners.at(-1) as GeneratedAnalysis;
        const note = this.createRecorder(`start-${owner.items}`);
        await withNode({ folder, signal }, async ({ url }, startMs) => {
          note('start', 's', startMs / 1000);
          await measureFirstPage(url, other, () => {});
          await measureFirstPage(url, owner, note);
        });
      }
    }
    const largest = folders.at(-1);
    if (largest && only.includes('move')) await this.moves(largest);
  }

  private async moves({ owners, other }: { owners: GeneratedAnalysis[]; other: GeneratedAnalysis }): Promise<void> {
    const { runs, say, signal } = this.options;
    const network = new MovingNetwork(this.scratch, signal);
    const moves = owners.map((owner) => ({ owner, note: this.createRecorder(`move-${owner.items}`) }));
    try {
      say('move: joining a network and replicating');
      await network.start([other, ...owners]);
      for (let run = 1; run <= runs; run++) {
        say(`move: run ${run} of ${runs}`);
        await network.moveAll(run, [{ owner: other, note: () => {} }, ...moves.reverse()]);
      }
    } finally {
      await network.stop();
    }
  }

  async accounts(count: number): Promise<void> {
    const name = `accounts-${count}`;
    const { runs, say, signal } = this.options;
    const { folder, owners } = this.getAccountsFolder(count);
    const note = this.createRecorder(name);
    for (let run = 1; run <= runs; run++) {
      say(`${name}: run ${run} of ${runs}`);
      await withNode({ folder, signal }, (node, startMs) => {
        note('start', 's', startMs / 1000);
        return measureAccounts(node, owners, note);
      });
    }
  }

  async pages(count: number): Promise<void> {
    const name = `pages-${count}`;
    const { runs, seconds, say, signal } = this.options;
    const { folder, owners } = this.getAccountsFolder(count);
    const schedule = {
      runs,
      rounds: Math.ceil((seconds * 1000) / PAGE_POLL_INTERVAL_MS),
      pollMs: PAGE_POLL_INTERVAL_MS,
    };
    say(`${name}: ${runs} × ${(schedule.rounds * PAGE_POLL_INTERVAL_MS) / 1000} s of polling`);
    await withNode({ folder, signal, launcher: getSingleCoreLauncher() }, async (node) => {
      await waitForIdleAfterStart(node);
      await measurePagePolling(node, owners, schedule, this.createRecorder(name));
    });
  }

  async creation(): Promise<void> {
    const { created, runs, say, signal } = this.options;
    for (let run = 1; run <= runs; run++) {
      for (const count of [created, 10 * created]) {
        const folder = join(this.scratch, `create-${count}-${run}`);
        say(`create-${count}: run ${run} of ${runs}`);
        const users = await generateDataFolder(folder, generateCreationUsers, signal);
        await withNode({ folder, signal }, async (node) => {
          await waitForIdleAfterStart(node);
          await measureCreation(node, { ...users, count }, this.createRecorder(`create-${count}`));
        });
      }
    }
  }

  async runForms(): Promise<void> {
    const { runs, say, signal } = this.options;
    const [few, many] = FORM_SIZES;
    const folder = join(this.scratch, 'form');
    const fill = async (maker: AccountGenerator) => ({ small: await maker.user(few), large: await maker.user(many) });
    const { small, large } = await generateDataFolder(folder, fill, signal);
    const [noteFew, noteMany] = [this.createRecorder(`form-${few}`), this.createRecorder(`form-${many}`)];
    for (let run = 1; run <= runs; run++) {
      say(`form: run ${run} of ${runs}`);
      await withNode({ folder, signal }, async (node) => {
        await waitForIdleAfterStart(node);
        // The largest form comes first, so that the others are measured with compiled code.
        const largest = { owner: large, other: small, steps: LARGEST_FORM_STEPS };
        await measureLargeRunForm(node, largest, this.createRecorder(`form-${LARGEST_FORM_STEPS}`));
        noteFew('steps', 'CPU ms', await measureRunForm(node, { owner: large, steps: few }));
        noteFew('datasets', 'CPU ms', await measureRunForm(node, { owner: small, steps: many }));
        const cpuMs = await measureRunForm(node, { owner: large, steps: many });
        for (const metric of ['steps', 'datasets']) noteMany(metric, 'CPU ms', cpuMs);
      });
    }
  }

  async adminPages(): Promise<void> {
    const { runs, say, signal } = this.options;
    for (const site of ADMIN_SITES) {
      const folder = join(this.scratch, `admin-${site.accounts}-${site.items}`);
      const note = this.createRecorder(`admin-${site.accounts * site.items}`);
      say(`admin: ${site.accounts} accounts with ${site.items} datasets each`);
      const admin = await generateDataFolder(folder, (maker) => generateAdminSite(maker, site), signal);
      await withNode({ folder, signal }, waitForIdleAfterStart);
      for (let run = 1; run <= runs; run++) {
        await withNode({ folder, signal }, async (node) => {
          await waitForIdleAfterStart(node);
          const { firstMs, repeatedMs } = await measureAdminPage(node, admin, site);
          for (const metric of site.metrics) {
            note(`admin_page_${metric}`, 'CPU ms', firstMs);
            note(`admin_page_${metric}_again`, 'CPU ms', repeatedMs);
          }
        });
      }
    }
  }

  private getAccountsFolder(count: number): { folder: string; owners: GeneratedUser[] } {
    const name = `accounts-${count}`;
    return { folder: join(this.scratch, name), owners: this.users.get(name) ?? [] };
  }

  private createRecorder(name: string): MetricRecorder {
    return (metric, unit, value) => this.figures.add({ case: name, metric, value, unit });
  }
}

/** Formats one table per benchmark part, with a column for each size. */
export function formatGrowTables(all: readonly BenchResultRow[]): string[] {
  const tables = [...GROWTH_BENCH_PARTS, 'ratio', 'tenfold']
    .map((part) => all.filter((row) => getBenchPartName(row) === part))
    .filter((rows) => rows.length > 0)
    .map((rows) => {
      const cases = [...new Set(rows.map((row) => row.case))];
      const value = (name: string, metric: string) =>
        String(rows.find((row) => row.case === name && row.metric === metric)?.value ?? '–');
      const lines = [...new Map(rows.map(({ metric, unit }) => [metric, unit]))].map(([metric, unit]) => [
        `${metric} (${unit})`,
        ...cases.map((name) => value(name, metric)),
      ]);
      return alignTableCells([['', ...cases], ...lines]);
    });
  return tables.flatMap((lines) => ['', ...lines]).slice(1);
}
