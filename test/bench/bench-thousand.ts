/**
 * Load test: a thousand users submit ten jobs each at the same moment, through the network address to three nodes.
 * Results are based on the API responses to those users, during the run and after all nodes are killed and restarted.
 * Users poll in turn, so the polling load is independent of their number. The administrator's job list is not used: it
 * sorts ten thousand jobs per request and does not trigger failover for a dead node's users.
 */
import { setMaxListeners } from 'node:events';
import { sleep, systemClock } from '../../protocol/runtime/clock.js';
import { Semaphore } from '../../protocol/runtime/waiting/semaphore.js';
import { ensureReleaseBundled } from './bundled-release.js';
import { type BenchResultRow, BenchResults } from './rows.js';
import { measureAcceptance } from './thousand/acceptance.js';
import { LOAD_TEST_NODE_NAMES, LoadTestCluster, type LoadTestNodeName } from './thousand/cluster.js';
import { createLoadTestUsers, SETUP_REQUESTS_MAX, untilPollTurn } from './thousand/crowd.js';
import { measureJobCpu } from './thousand/job-cpu.js';
import { measurePageLatency } from './thousand/page-latency.js';
import { sum, summarizeLoadTest } from './thousand/summary.js';
import type { LoadTestUser } from './thousand/user.js';

const LOAD_CASES = ['calm', 'killed'] as const;
export const THOUSAND_USERS_CASES = [...LOAD_CASES, 'cpu', 'page', 'accept'] as const;
export const THOUSAND_USERS_RELEASES = ['0.2.0', '0.3.0', '0.4.0'] as const;
type Case = (typeof LOAD_CASES)[number];

export interface ThousandUsersOptions {
  runs: number;
  /** Number of runs of the cases `cpu`, `page` and `accept`. */
  ratioRuns: number;
  users: number;
  jobs: number;
  only?: readonly string[] | undefined;
  /** The release that also runs the cases `cpu`, `page` and `accept`. */
  against?: (typeof THOUSAND_USERS_RELEASES)[number] | undefined;
  say: (line: string) => void;
  signal: AbortSignal;
}

interface LoadTestResult {
  rows: BenchResultRow[];
  /** Descriptions of violated guarantees. */
  faults: string[];
  notes: string[];
}

const CHECK_MS = 500;
const PROGRESS_MS = 5000;
/** Time without a finished job after which the benchmark stops waiting. A dead node's jobs restart much sooner. */
const STALL_MS = 300_000;
const SETTLE_MS = 120_000;
const JAIN_TARGET = 0.95;
const EXAMPLES_MAX = 3;
const KILLED_HANDLER_NODE: LoadTestNodeName = 'First';
const KILLED_NODE: LoadTestNodeName = 'Third';

const now = () => systemClock.monotonic();

export async function benchThousandUsers(options: ThousandUsersOptions): Promise<LoadTestResult> {
  const figures = new BenchResults();
  const faults: string[] = [];
  const notes: string[] = [];
  const isSelected = (name: string) => options.only?.includes(name) ?? true;
  for (let run = 0; run < options.runs; run++) {
    for (const name of LOAD_CASES.filter(isSelected)) {
      const say = (line: string) => options.say(`${name}: ${line}`);
      say('starting a coordinator and three nodes');
      const one = await LoadTestCluster.run(options.signal, (cluster) =>
        new LoadTest(cluster, name, { ...options, say }).run(),
      );
      for (const row of one.rows) figures.add(row);
      // Report the faults of every run: a median would hide a single run that lost a job.
      faults.push(...one.faults.map((line) => `${name}, run ${run + 1}: ${line}`));
      notes.push(...one.notes.map((line) => `${name}, run ${run + 1}: ${line}`));
    }
  }
  // Every request in progress listens to the signal.
  setMaxListeners(0, options.signal);
  const runCase = async (name: string, measure: typeof measureJobCpu, packageFolder?: string) => {
    const say = (line: string) => options.say(`${name}: ${line}`);
    say('starting a coordinator and three nodes');
    const work = (cluster: LoadTestCluster) => measure(cluster, { ...options, runs: options.ratioRuns, say });
    const rows = await LoadTestCluster.run(options.signal, work, packageFolder);
    for (const row of rows) figures.add({ ...row, case: name });
    return rows;
  };
  const { against } = options;
  const comparedCases = { cpu: measureJobCpu, page: measurePageLatency, accept: measureAcceptance };
  for (const [name, measure] of Object.entries(comparedCases)) {
    // A run of `page` or `accept` needs a new network, because it leaves thousands of jobs in the queues.
    const networks = name === 'cpu' ? 1 : options.ratioRuns;
    for (let run = 0; isSelected(name) && run < networks; run++) {
      const ours = await runCase(name, measure);
      if (against === undefined) continue;
      const theirs = await runCase(`${name} in ${against}`, measure, ensureReleaseBundled(against));
      for (const [index, { metric, value }] of ours.entries()) {
        const ratio = value / (theirs[index] as BenchResultRow).value;
        figures.add({ case: `${name} against ${against}`, metric: `${metric}_ratio`, value: ratio, unit: '×' });
      }
    }
  }
  if (options.ratioRuns !== options.runs && ['cpu', 'page', 'accept'].some(isSelected))
    notes.push(`The cases cpu, page and accept are medians of ${options.ratioRuns} runs.`);
  return { rows: figures.medians(), faults, notes };
}

class LoadTest {
  /** Cancels all work in progress on an interrupt, on the first failure, and when the case finishes. */
  private readonly cancellation = new AbortController();
  private readonly users: LoadTestUser[] = [];
  private readonly notes: string[] = [];
  private accepted = 0;
  private acceptMs = 0;
  private stranded = 0;
  private isWatching = true;

  constructor(
    private readonly cluster: LoadTestCluster,
    private readonly name: Case,
    private readonly options: ThousandUsersOptions,
  ) {
    setMaxListeners(0, this.cancellation.signal);
  }

  async run(): Promise<LoadTestResult> {
    const { signal, say } = this.options;
    signal.throwIfAborted();
    const interrupt = () => this.cancellation.abort(signal.reason);
    signal.addEventListener('abort', interrupt);
    try {
      await this.createUsers();
      await this.submitAndWait();
      await this.settle('after the last job finished');
      say('killing all nodes, starting them again, and reading every job');
      await Promise.all(LOAD_TEST_NODE_NAMES.map((name) => this.cluster.kill(name)));
      await Promise.all(LOAD_TEST_NODE_NAMES.map((name) => this.cluster.start(name)));
      await this.settle('after the restart');
      const limit = new Semaphore(SETUP_REQUESTS_MAX);
      await Promise.all(this.users.map((user) => limit.run(() => user.readAll())));
      return this.buildResult();
    } finally {
      signal.removeEventListener('abort', interrupt);
      this.cancellation.abort(new Error('the case is over'));
      for (const user of this.users) user.leave();
    }
  }

  private async createUsers(): Promise<void> {
    const { cluster, options } = this;
    const { signal } = this.cancellation;
    options.say(`creating ${options.users} users`);
    this.users.push(...(await createLoadTestUsers(cluster.site, { count: options.users, signal })));
    await this.settle('after the users were created');
    if (this.name === 'killed') await cluster.untilHomesMayMove();
  }

  private async settle(when: string): Promise<void> {
    if (await this.cluster.settle(SETTLE_MS)) return;
    this.notes.push(`${SETTLE_MS / 1000} s ${when}, a node was not registered or had changes at risk.`);
  }

  /** Submits all jobs and waits until the last one finishes. */
  private async submitAndWait(): Promise<void> {
    const { users, jobs, say } = this.options;
    const fail = (error: unknown) => this.cancellation.abort(error);
    const from = now();
    let killing: Promise<void> | undefined;
    const onAccepted = () => {
      this.accepted++;
      this.acceptMs = now() - from;
      if (this.name === 'killed' && this.accepted * 2 >= users * jobs) killing ??= this.kill().catch(fail);
    };
    say(`${users} users submit ${jobs} jobs each`);
    const endProgress = systemClock.every(PROGRESS_MS, () =>
      say(`${Math.round((now() - from) / 1000)} s: ${this.accepted} accepted, ${this.countFinished()} finished`),
    );
    try {
      const submitting = this.users.map((user) => user.submit(jobs, onAccepted));
      const watching = this.users.map((user, number) =>
        submitting[number]?.then(() => this.watch(user, number, from)).catch(fail),
      );
      await Promise.all(submitting);
      await killing;
      if (killing !== undefined) {
        await this.untilAll(({ book }) => book.open.length === 0);
        this.stranded = sum(this.users.map(({ book }) => book.missing.length));
        say(`starting ${KILLED_NODE} again; ${this.stranded} accepted jobs are missing without it`);
        await this.cluster.start(KILLED_NODE);
        await this.settle(`after ${KILLED_NODE} came back`);
      }
      await this.untilAll(({ book }) => book.open.length + book.missing.length === 0);
      this.isWatching = false;
      await Promise.all(watching);
    } finally {
      endProgress();
    }
  }

  private async kill(): Promise<void> {
    this.options.say(
      `half of the jobs accepted: killing the handler of ${KILLED_HANDLER_NODE} and the node ${KILLED_NODE}`,
    );
    this.cluster.killHandler(KILLED_HANDLER_NODE);
    await this.cluster.kill(KILLED_NODE);
  }

  /** Polls a user's job list, even after those jobs have finished, to detect a final state that changes. */
  private async watch(user: LoadTestUser, number: number, from: number): Promise<void> {
    while (this.isWatching) {
      await untilPollTurn(number, this.users.length, from, this.cancellation.signal);
      if (this.isWatching) await user.look();
    }
  }

  /** Waits until a fresh job list satisfies the predicate for every user, or until jobs stop finishing. */
  private async untilAll(holds: (user: LoadTestUser) => boolean): Promise<void> {
    const from = now();
    let last = { ends: this.countFinished(), at: from };
    while (!this.users.every((user) => user.lookedAt >= from && holds(user))) {
      await sleep(systemClock, CHECK_MS, this.cancellation.signal);
      const ends = this.countFinished();
      if (ends > last.ends) last = { ends, at: now() };
      if (now() - last.at < STALL_MS) continue;
      this.notes.push(`No job finished for ${STALL_MS / 1000} s; stopped waiting for the rest.`);
      return;
    }
  }

  private countFinished(): number {
    return sum(this.users.map(({ book }) => book.ends));
  }

  private buildResult(): LoadTestResult {
    const { users, notes } = this;
    const all = summarizeLoadTest(users.map(({ book }) => book));
    const row = (metric: string, value: number, unit = 'jobs'): BenchResultRow => ({
      case: this.name,
      metric,
      value,
      unit,
    });
    // Round down, so that a value just below the target never prints as the target.
    const jain = Math.floor(all.jain * 100) / 100;
    if (jain < JAIN_TARGET) notes.push(`The Jain index is ${jain}; the target is ${JAIN_TARGET}.`);
    const faults = Object.entries({
      'not accepted': users.flatMap(({ givenUp }) => givenUp),
      lost: all.lost,
      failed: all.failed,
      'with a changed final state': all.doubleEnds,
    })
      .filter(([, lines]) => lines.length > 0)
      .map(([what, lines]) => `${lines.length} ${what}, such as: ${lines.slice(0, EXAMPLES_MAX).join('; ')}`);
    const rows = [
      row('accepted', all.accepted),
      row('finished', all.finished),
      row('lost', all.lost.length),
      row('double_ends', all.doubleEnds.length),
      row('accept_s', this.acceptMs / 1000, 's'),
      row('wait_p50', all.waitP50Ms / 1000, 's'),
      row('wait_p99', all.waitP99Ms / 1000, 's'),
      row('jain', jain, 'index'),
      row('rss', this.cluster.rssBytes / 1e6, 'MB'),
    ];
    const [refused, unanswered] = (['refused', 'unanswered'] as const).map((kind) =>
      sum(users.map(({ setbacks }) => setbacks[kind])),
    );
    notes.push(
      `Submissions retried: ${refused} after a rejection, ${unanswered} without a response. Surplus jobs: ${all.surplus}.`,
    );
    if (this.name === 'killed')
      notes.push(`Accepted jobs that were missing while ${KILLED_NODE} was dead: ${this.stranded}.`);
    return { rows, faults, notes };
  }
}
