/**
 * A thousand users submit ten jobs each at the same moment, through the network's address to three nodes. Everything
 * is judged by what the API tells those users, while it goes on and after all nodes were killed and started again.
 *
 * Users take turns to look, so that watching costs the same however many they are. Rejected: the administrator's list
 * of all jobs, which sorts ten thousand at each look and does not move the homes of a dead node's users.
 */
import { setMaxListeners } from 'node:events';
import { sleep, systemClock } from '../../protocol/runtime/clock.js';
import { Semaphore } from '../../protocol/runtime/waiting/semaphore.js';
import { Figures, type Row } from './rows.js';
import { Client } from './thousand/client.js';
import { Cluster, NODES, type NodeName } from './thousand/cluster.js';
import { sum, tally } from './thousand/tally.js';
import { User } from './thousand/user.js';

export const THOUSAND_CASES = ['calm', 'killed'] as const;
type Case = (typeof THOUSAND_CASES)[number];

export interface ThousandOptions {
  runs: number;
  users: number;
  jobs: number;
  only?: readonly string[] | undefined;
  say: (line: string) => void;
  signal: AbortSignal;
}

interface Measured {
  rows: Row[];
  /** What was promised and did not hold. */
  faults: string[];
  notes: string[];
}

/** All users together list their jobs this often, so that watching leaves the cores to the nodes. */
const LOOKS_PER_SECOND = 25;
const CHECK_MS = 500;
const PROGRESS_MS = 5000;
/** When no job has ended for so long, the rest is not waited for. A dead node's runs start again well before. */
const STALL_MS = 300_000;
const SETTLE_MS = 120_000;
/** Requests at a time, before and after what is measured. */
const CHORES_MAX = 12;
const JAIN_AIM = 0.95;
const EXAMPLES_MAX = 3;
const LOSES_HANDLER: NodeName = 'First';
const DIES: NodeName = 'Third';

const now = () => systemClock.monotonic();

export async function benchThousand(options: ThousandOptions): Promise<Measured> {
  const figures = new Figures();
  const faults: string[] = [];
  const notes: string[] = [];
  for (let run = 0; run < options.runs; run++) {
    for (const name of THOUSAND_CASES.filter((one) => options.only?.includes(one) ?? true)) {
      const say = (line: string) => options.say(`${name}: ${line}`);
      say('starting a coordinator and three nodes');
      const one = await Cluster.run(options.signal, (cluster) => new Rush(cluster, name, { ...options, say }).run());
      for (const row of one.rows) figures.add(row);
      // A median would hide the one run that lost a job.
      faults.push(...one.faults.map((line) => `${name}, run ${run + 1}: ${line}`));
      notes.push(...one.notes.map((line) => `${name}, run ${run + 1}: ${line}`));
    }
  }
  return { rows: figures.medians(), faults, notes };
}

class Rush {
  /** Ends all that is under way: at an interruption, at the first failure, and at the end. */
  private readonly over = new AbortController();
  private readonly users: User[] = [];
  private readonly notes: string[] = [];
  private accepted = 0;
  private acceptMs = 0;
  private stranded = 0;
  private isWatching = true;

  constructor(
    private readonly cluster: Cluster,
    private readonly name: Case,
    private readonly options: ThousandOptions,
  ) {
    setMaxListeners(0, this.over.signal);
  }

  async run(): Promise<Measured> {
    const { signal, say } = this.options;
    signal.throwIfAborted();
    const interrupt = () => this.over.abort(signal.reason);
    signal.addEventListener('abort', interrupt);
    try {
      await this.makeUsers();
      await this.rush();
      await this.settle('after the last end');
      say('killing all nodes, starting them again, and reading every job');
      await Promise.all(NODES.map((name) => this.cluster.kill(name)));
      await Promise.all(NODES.map((name) => this.cluster.start(name)));
      await this.settle('after the restart');
      const limit = new Semaphore(CHORES_MAX);
      await Promise.all(this.users.map((user) => limit.run(() => user.readAll())));
      return this.measured();
    } finally {
      signal.removeEventListener('abort', interrupt);
      this.over.abort(new Error('the case is over'));
      for (const user of this.users) user.leave();
    }
  }

  private async makeUsers(): Promise<void> {
    const { cluster, options } = this;
    const { signal } = this.over;
    options.say(`making ${options.users} users`);
    const admins = NODES.map((name) => new Client({ signal }, { url: cluster.urlOf(name), key: cluster.masterKey }));
    const limit = new Semaphore(CHORES_MAX);
    const make = async (number: number) => {
      const admin = admins[number % admins.length] as Client;
      const count = this.users.push(await User.create({ admin, signal }, number, cluster.url));
      if (count % 200 === 0) options.say(`${count} users are made`);
    };
    try {
      await Promise.all(Array.from({ length: options.users }, (_, number) => limit.run(() => make(number))));
    } finally {
      for (const admin of admins) admin.close();
    }
    await this.settle('after the users were made');
    if (this.name === 'killed') await cluster.untilHomesMayMove();
  }

  private async settle(when: string): Promise<void> {
    if (await this.cluster.settle(SETTLE_MS)) return;
    this.notes.push(`${SETTLE_MS / 1000} s ${when}, a node was not registered or had changes at risk.`);
  }

  /** From the first submission to the last end. */
  private async rush(): Promise<void> {
    const { users, jobs, say } = this.options;
    const fail = (error: unknown) => this.over.abort(error);
    const from = now();
    let killing: Promise<void> | undefined;
    const onAccepted = () => {
      this.accepted++;
      this.acceptMs = now() - from;
      if (this.name === 'killed' && this.accepted * 2 >= users * jobs) killing ??= this.kill().catch(fail);
    };
    say(`${users} users submit ${jobs} jobs each`);
    const endProgress = systemClock.every(PROGRESS_MS, () =>
      say(`${Math.round((now() - from) / 1000)} s: ${this.accepted} accepted, ${this.ends()} seen ended`),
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
        say(`starting ${DIES} again; ${this.stranded} accepted jobs are missing without it`);
        await this.cluster.start(DIES);
        await this.settle(`after ${DIES} came back`);
      }
      await this.untilAll(({ book }) => book.open.length + book.missing.length === 0);
      this.isWatching = false;
      await Promise.all(watching);
    } finally {
      endProgress();
    }
  }

  private async kill(): Promise<void> {
    this.options.say(`half is accepted: killing the handler of ${LOSES_HANDLER}, and the node ${DIES}`);
    this.cluster.killHandler(LOSES_HANDLER);
    await this.cluster.kill(DIES);
  }

  /** She goes on looking when her own jobs have ended: an end may still change. */
  private async watch(user: User, number: number, from: number): Promise<void> {
    const roundMs = Math.max(1, this.users.length / LOOKS_PER_SECOND) * 1000;
    let turn = from + (roundMs * number) / this.users.length;
    while (this.isWatching) {
      while (turn <= now()) turn += roundMs;
      await sleep(systemClock, turn - now(), this.over.signal);
      if (this.isWatching) await user.look();
    }
  }

  /** Until it holds of every user by a list that she asked for from this moment on, or nothing ends any more. */
  private async untilAll(holds: (user: User) => boolean): Promise<void> {
    const from = now();
    let last = { ends: this.ends(), at: from };
    while (!this.users.every((user) => user.lookedAt >= from && holds(user))) {
      await sleep(systemClock, CHECK_MS, this.over.signal);
      const ends = this.ends();
      if (ends > last.ends) last = { ends, at: now() };
      if (now() - last.at < STALL_MS) continue;
      this.notes.push(`No job ended for ${STALL_MS / 1000} s, and the rest was not waited for.`);
      return;
    }
  }

  private ends(): number {
    return sum(this.users.map(({ book }) => book.ends));
  }

  private measured(): Measured {
    const { users, notes } = this;
    const all = tally(users.map(({ book }) => book));
    const row = (metric: string, value: number, unit = 'jobs'): Row => ({ case: this.name, metric, value, unit });
    // Rounded down, so that a miss never prints as the aim.
    const jain = Math.floor(all.jain * 100) / 100;
    if (jain < JAIN_AIM) notes.push(`The Jain index is ${jain}; the aim is ${JAIN_AIM}.`);
    const faults = Object.entries({
      'not accepted': users.flatMap(({ givenUp }) => givenUp),
      lost: all.lost,
      failed: all.failed,
      'with an end that changed': all.doubleEnds,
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
      `Submissions sent again: ${refused} after a refusal, ${unanswered} without an answer. Surplus jobs: ${all.surplus}.`,
    );
    if (this.name === 'killed') notes.push(`Accepted jobs that were missing while ${DIES} was dead: ${this.stranded}.`);
    return { rows, faults, notes };
  }
}
