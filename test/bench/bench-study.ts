/**
 * `npm run bench -- study`: many samples go through trivial steps. A node is compared with Snakemake, and with itself
 * in a smaller study, in a new account and at rest. The method is in docs/develop/benchmarks.md.
 */
import { join } from 'node:path';
import type { RunningDemoNode } from '../../bin/demo/network.js';
import { sleep, systemClock } from '../../protocol/runtime/clock.js';
import { measureDurationMs, requireProcFilesystem, waitForIdleAfterStart } from './grow/node-process.js';
import { startCpuCounter } from './process-tree.js';
import { type BenchResultRow, BenchResults, formatResultTable, percentile } from './rows.js';
import type { GalaxyClient } from './server/client.js';
import { measureBystander } from './study/bystander.js';
import { addEarlierPairs } from './study/earlier-pairs.js';
import { findSnakemake, runStudyInShell, runStudyInSnakemake } from './study/references.js';
import { StudySite } from './study/site.js';
import { Study } from './study/study.js';
import { countStudyJobs, STUDY_TOOLS, type StudyPlan, type StudyToolName } from './study/tools.js';
import { readPeakMemoryBytes, readProcessCpuTimes } from './transfer/programs.js';

export const STUDY_BENCH_CASES = ['standalone', 'member', 'growth', 'export', 'bystander', 'earlier'] as const;
type StudyBenchCase = (typeof STUDY_BENCH_CASES)[number];
export const STUDY_BENCH_TARGETS =
  'Targets for the ratios: standalone 0.5, member 1, growth 1.15, export 12 and its memory 2, page and small job 5, earlier 1.1.';

export interface StudyBenchOptions {
  runs: number;
  samples: number;
  steps: number;
  tool: StudyToolName;
  earlier: number;
  idleSeconds: number;
  only?: readonly StudyBenchCase[];
}

interface BenchContext {
  say(line: string): void;
  signal: AbortSignal;
}

const SMALL_SHARE = 10;
const EARLIER_ROUNDS = 3;

interface TimedStudy {
  study: Study;
  wallMs: number;
  jobMs: number;
  /** The CPU time per job, by process. */
  cpuMs: { main: number } & Record<string, number>;
}

export async function benchStudy(
  options: StudyBenchOptions,
  context: BenchContext,
): Promise<{ rows: BenchResultRow[]; lines: string[] }> {
  requireProcFilesystem();
  const bench = new StudyBench(options, context);
  for (let run = 0; run < options.runs; run++) await bench.run();
  const rows = bench.results.medians();
  // Cases that begin with the same metric share a table.
  const firstMetrics = new Map(rows.toReversed().map((row) => [row.case, row.metric]));
  const tables = Map.groupBy(rows, (row) => firstMetrics.get(row.case));
  return { rows, lines: [...tables.values()].flatMap((table) => ['', ...formatResultTable(table)]).slice(1) };
}

class StudyBench {
  readonly results = new BenchResults();
  private studies = 0;

  constructor(
    private readonly options: StudyBenchOptions,
    private readonly context: BenchContext,
  ) {}

  async run(): Promise<void> {
    const onSite = <T>(work: (site: StudySite) => Promise<T>) => StudySite.run(this.context.signal, work);
    const snakemakeMs = this.wants('standalone', 'member') ? await onSite((site) => this.runReferences(site)) : 0;
    if (this.wants('standalone', 'growth', 'export', 'bystander'))
      await onSite((site) => this.runStandalone(site, snakemakeMs));
    if (this.wants('member')) await onSite((site) => this.runMember(site, snakemakeMs));
    if (this.wants('earlier')) await onSite((site) => this.runAfterEarlierPairs(site));
  }

  /** Returns Snakemake's time. */
  private async runReferences({ folder }: StudySite): Promise<number> {
    const program = findSnakemake();
    const plan = this.plan();
    this.context.say(`${countStudyJobs(plan)} jobs in a shell and in Snakemake`);
    const shell = await runStudyInShell(plan, join(folder, 'shell'));
    const snakemake = await runStudyInSnakemake(plan, join(folder, 'snakemake'), program);
    for (const [name, { wallMs, cpuMs }] of Object.entries({ shell, snakemake }))
      this.recordTime(name, wallMs, snakemake.wallMs, { all: cpuMs / countStudyJobs(plan) });
    return snakemake.wallMs;
  }

  private async runStandalone(site: StudySite, snakemakeMs: number): Promise<void> {
    const node = await site.startNode('Alone');
    const time = async (plan: StudyPlan) => this.timeStudy(site, node, await site.createUser(node), plan);
    const large = this.wants('standalone', 'growth', 'export') ? await time(this.plan()) : undefined;
    if (large && this.wants('standalone')) this.recordTime('standalone', large.wallMs, snakemakeMs, large.cpuMs);
    const small = this.wants('growth', 'export') ? await time(this.smallPlan()) : undefined;
    if (large && small && this.wants('growth')) this.recordJobCosts('growth', [[large, small]]);
    if (this.wants('bystander')) await this.runBystander(site, node);
    if (large && small && this.wants('export')) await this.runExports(site, node, large.study, small.study);
  }

  private async runMember(site: StudySite, snakemakeMs: number): Promise<void> {
    const { home, holders } = await site.startNetwork();
    const { wallMs, cpuMs } = await this.timeStudy(site, home, await site.createUser(home), this.plan(), holders);
    this.recordTime('member', wallMs, snakemakeMs, cpuMs);
  }

  /** Has a study of its own, because the other user's work would lengthen a timed one. */
  private async runBystander(site: StudySite, node: RunningDemoNode): Promise<void> {
    const { say, signal } = this.context;
    const study = await Study.prepare(await site.createUser(node), this.plan());
    await site.settle(node);
    say('another user works on the idle node, and then during a study');
    const phases = { idle: () => sleep(systemClock, this.options.idleSeconds * 1000, signal), busy: () => study.run() };
    const { idle, busy } = await measureBystander(await site.createUser(node), phases, signal);
    await study.verify();
    for (const [name, work] of [
      ['page', 'page'],
      ['small job', 'job'],
    ] as const) {
      const [idleMs, busyMs] = [percentile(idle[work], 0.99), percentile(busy[work], 0.99)];
      this.record(name, 'ms', { idle_p99: idleMs, busy_p99: busyMs });
      this.record(name, '×', { ratio: busyMs / idleMs });
      this.record(name, 'ms', { idle_p50: percentile(idle[work], 0.5), busy_p50: percentile(busy[work], 0.5) });
      this.record(name, 'requests', { idle: idle[work].length, busy: busy[work].length });
    }
  }

  private async runExports(site: StudySite, started: RunningDemoNode, large: Study, small: Study): Promise<void> {
    let node = started;
    const measure = async (study: Study) => {
      this.context.say(`exporting the run of ${study.plan.samples} samples`);
      node = await site.restart(node);
      await waitForIdleAfterStart({ ...node.ready, signal: site.signal });
      const file = join(site.folder, 'run.tar.gz');
      const seconds = (await measureDurationMs(() => study.export(file))) / 1000;
      const peakMb = readPeakMemoryBytes(node.ready.pid) / 1e6;
      await study.verifyExport(file);
      return { seconds, peakMb };
    };
    const [all, tenth] = [await measure(large), await measure(small)];
    this.record('export', 's', { large: all.seconds, small: tenth.seconds });
    this.record('export', '×', { ratio: all.seconds / tenth.seconds });
    this.record('export', 'MB', { large_peak: all.peakMb, small_peak: tenth.peakMb });
    this.record('export', '×', { memory_ratio: all.peakMb / tenth.peakMb });
  }

  /** Uses two nodes, because an old account can slow its whole node, for example by a larger heap. */
  private async runAfterEarlierPairs(site: StudySite): Promise<void> {
    const [oldNode, newNode] = [await site.startNode('Old'), await site.startNode('New')];
    const oldUser = await site.createUser(oldNode);
    this.context.say(`adding ${this.options.earlier} earlier pairs`);
    await addEarlierPairs(oldUser, this.options.earlier);
    const plan = () => ({ ...this.smallPlan(), tool: STUDY_TOOLS.pair });
    const rounds: [TimedStudy, TimedStudy][] = [];
    for (let round = 0; round <= EARLIER_ROUNDS; round++) {
      const old = await this.timeStudy(site, oldNode, oldUser, plan());
      rounds.push([old, await this.timeStudy(site, newNode, await site.createUser(newNode), plan())]);
    }
    // The first round warms the nodes up.
    this.recordJobCosts('earlier', rounds.slice(1));
  }

  private async timeStudy(
    site: StudySite,
    node: RunningDemoNode,
    user: GalaxyClient,
    plan: StudyPlan,
    holders: Record<string, number> = {},
  ): Promise<TimedStudy> {
    const { pid } = node.ready;
    const jobs = countStudyJobs(plan);
    const study = await Study.prepare(user, plan);
    await site.settle(node);
    const [mainBefore, tree] = [readProcessCpuTimes(pid).own, startCpuCounter([pid])];
    const others = Object.entries(holders).map(([name, holder]) => [name, startCpuCounter([holder])] as const);
    const wallMs = await measureDurationMs(() => study.run());
    // Work that a node postpones is part of the jobs' CPU time.
    await site.settle(node);
    const mainMs = (readProcessCpuTimes(pid).own - mainBefore) * 1000;
    const cpuMs = {
      all: others.reduce((sum, [, usedMs]) => sum + usedMs(), tree()) / jobs,
      main: mainMs / jobs,
      handlers: (tree() - mainMs) / jobs,
      ...Object.fromEntries(others.map(([name, usedMs]) => [name, usedMs() / jobs])),
    };
    this.context.say(`${jobs} jobs at the node ${node.place.name}: ${(wallMs / 1000).toFixed(1)} s`);
    await study.verify();
    return { study, wallMs, jobMs: wallMs / jobs, cpuMs };
  }

  private recordTime(name: string, wallMs: number, snakemakeMs: number, cpuMs: Record<string, number>): void {
    this.record(name, 's', { time: wallMs / 1000 });
    this.record(name, '×', { ratio: wallMs / snakemakeMs });
    for (const [process, value] of Object.entries(cpuMs)) this.record(name, 'ms/job', { [`cpu_${process}`]: value });
  }

  private recordJobCosts(name: string, rounds: readonly [measured: TimedStudy, reference: TimedStudy][]): void {
    for (const [one, reference] of rounds) {
      this.record(name, 'ms', { job: one.jobMs, reference: reference.jobMs });
      this.record(name, '×', { ratio: one.jobMs / reference.jobMs });
      this.record(name, 'ms/job', { cpu_main: one.cpuMs.main, cpu_reference: reference.cpuMs.main });
      this.record(name, '×', { cpu_ratio: one.cpuMs.main / reference.cpuMs.main });
    }
  }

  private record(name: string, unit: string, values: Record<string, number>): void {
    for (const [metric, value] of Object.entries(values)) this.results.add({ case: name, metric, value, unit });
  }

  private wants(...cases: StudyBenchCase[]): boolean {
    return cases.some((name) => this.options.only?.includes(name) ?? true);
  }

  private plan(samples = this.options.samples): StudyPlan {
    return { name: `study${++this.studies}`, tool: STUDY_TOOLS[this.options.tool], samples, steps: this.options.steps };
  }

  private smallPlan(): StudyPlan {
    return this.plan(Math.ceil(this.options.samples / SMALL_SHARE));
  }
}
