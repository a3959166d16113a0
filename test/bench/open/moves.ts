/**
 * Measures what a user waits for over HTTP while a large account moves, with real processes and default options. The
 * log partner belongs to another institution. Each stranger is a new node of the home's institution: the coordinator
 * prefers it as the next home, and it is no log partner.
 */
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { DemoNetwork, type RunningDemoNode } from '../../../bin/demo/network.js';
import { killAllPrograms } from '../../../bin/demo/processes.js';
import { sleep, systemClock } from '../../../protocol/runtime/clock.js';
import { sendControlCommand } from '../../../protocol/runtime/control.js';
import { type AccountGenerator, generateDataFolder } from '../grow/folder.js';
import type { BenchResults } from '../rows.js';
import { BENCH_STEP_TIMEOUT_MS } from '../small-network.js';
import { pollUntilTrue } from '../transfer/programs.js';
import { generateAccountLogEntries } from './entries.js';

interface MoveBenchOptions {
  entries: number;
  seed: number;
  runs: number;
  say: (line: string) => void;
  signal: AbortSignal;
}

interface BenchAccount {
  login: string;
  apiKey: string;
  /** The newest history, and the number of its items. */
  history: string;
  items: number;
}

const ENTRIES_PER_APPEND = 1000;
const WARM_UP_ITEMS = 50;
const WARM_UP_PAGES = 20;
const POLL_MS = 50;
/** Pause before each measurement, in which the nodes finish the background work of the previous move. */
const SETTLE_MS = 3000;
/** Time from a crash to the user's request. It exceeds `liveness.deadMs`, so that no case includes the detection. */
const DETECTION_MS = 8000;

export async function measureMoves(figures: BenchResults, options: MoveBenchOptions): Promise<void> {
  const { runs, say, signal } = options;
  const folder = await mkdtemp(join(tmpdir(), 'galaxy-bench-open-'));
  try {
    say('starting a network of processes with the same account');
    const network = new DemoNetwork({ folder, logLevel: 'info', port: 0, publicUrls: false });
    const accounts = await generateDataFolder(network.folderOf('0'), (maker) => writeAccounts(maker, options), signal);
    await network.startCoordinator();
    const moves = new MoveTimer(network, accounts, figures, signal);
    let home = await moves.addNode('Home');
    const partner = await moves.addNode('Partner');
    for (let run = 1; run <= runs; run++) {
      say(`run ${run}: planned moves and failovers`);
      const second = await moves.addNode('Home');
      await moves.planned('stranger', home, second);
      await moves.remove(home);
      const third = await moves.addNode('Home');
      await moves.failover('stranger', second, third);
      await moves.planned('log partner', third, partner);
      await moves.rehome(third);
      await moves.failover('log partner', third, partner);
      if (run === runs) break;
      home = await moves.addNode('Home');
      await moves.rehome(home);
    }
  } finally {
    await killAllPrograms();
    await rm(folder, { recursive: true, force: true });
  }
}

async function writeAccounts(maker: AccountGenerator, { seed, entries }: MoveBenchOptions) {
  const user = await maker.user(0);
  const { log } = maker.core;
  // All datasets share one real file, because nodes would keep searching for files that do not exist.
  const all = [...generateAccountLogEntries(user.account, { seed, entries, file: maker.content })];
  // The account exists already, and a last job without an outcome would be run.
  const drafts = all.slice(1, all.findLastIndex(({ type }) => type === 'job.outcome') + 1);
  for (let first = 0; first < drafts.length; first += ENTRIES_PER_APPEND)
    await log.append(user.account, () => drafts.slice(first, first + ENTRIES_PER_APPEND));
  const newest = drafts.findLast(({ type }) => type === 'dataset.created')?.payload;
  const other = await maker.user(WARM_UP_ITEMS);
  return {
    large: {
      login: 'user1',
      apiKey: await maker.apiKey(user),
      history: String(newest?.history),
      items: Number(newest?.hid),
    },
    small: { login: 'user2', apiKey: await maker.apiKey(other), history: other.history, items: WARM_UP_ITEMS },
  };
}

class MoveTimer {
  /** The name last given to the newest history, which every later response must show. */
  private historyName: string | undefined;
  /** The home of the small account. */
  private partner: RunningDemoNode | undefined;

  constructor(
    private readonly network: DemoNetwork,
    private readonly accounts: { large: BenchAccount; small: BenchAccount },
    private readonly figures: BenchResults,
    private readonly signal: AbortSignal,
  ) {}

  /** Adds a node. All but the first serve the small account for a moment, so that none is timed on code that never ran. */
  async addNode(name: string): Promise<RunningDemoNode> {
    const id = this.network.nodes.size;
    const node = await this.network.startNode(String(id), { name, at: '0,0', address: `127.0.4.${id + 11}` });
    await this.network.join(String(id));
    await this.until('the start of a node', async () =>
      (await this.network.peers()).some(({ peerId, state }) => peerId === node.ready.peerId && state === 'serving'),
    );
    if (id === 0) return node;
    this.partner ??= node;
    const { small } = this.accounts;
    for (const host of [node, this.partner]) {
      await this.rehome(host, small);
      for (let page = 0; page < WARM_UP_PAGES; page++) await this.loadPage(small);
    }
    return node;
  }

  async remove(node: RunningDemoNode): Promise<void> {
    await node.program.killGroup();
    await this.command('revoke', {
      who: node.ready.peerId,
      reason: 'the benchmark has replaced it',
      acceptsLoss: true,
    });
  }

  async rehome(to: RunningDemoNode, { login } = this.accounts.large): Promise<void> {
    await this.command('rehome', { login, from: null, to: to.ready.peerId });
  }

  /** Times an operator's move. The first answer is the one to a request sent as soon as the command returns. */
  async planned(kind: string, from: RunningDemoNode, to: RunningDemoNode): Promise<void> {
    await this.settle(from);
    await this.measure(`${kind}, planned move`, to, this.rehome(to));
  }

  /** Times the first request after the home has crashed, which makes the coordinator choose a new home. */
  async failover(kind: string, from: RunningDemoNode, to: RunningDemoNode): Promise<void> {
    await this.settle(from);
    await from.program.killGroup();
    await sleep(systemClock, DETECTION_MS, this.signal);
    await this.measure(`${kind}, failover`, to, Promise.resolve());
    await this.remove(from);
  }

  private async measure(name: string, to: RunningDemoNode, assigned: Promise<void>): Promise<void> {
    const began = systemClock.monotonic();
    let longestMs = 0;
    const isServed = async () => {
      const isHome = await this.isHome(to);
      longestMs = Math.max(longestMs, await this.timePage());
      return isHome;
    };
    const [firstMs] = await Promise.all([assigned.then(() => this.timePage()), this.until('the move', isServed)]);
    const moved = systemClock.monotonic() - began;
    for (const [metric, ms] of Object.entries({
      first_answer: firstMs,
      longest_wait: Math.max(firstMs, longestMs),
      moved,
    }))
      this.figures.add({ case: name, metric, value: ms / 1000, unit: 's' });
  }

  /** Changes the account at its home, and waits until the log partner and the repository have the whole log. */
  private async settle(home: RunningDemoNode): Promise<void> {
    const isSafe = async () => (await this.isHome(home)) && (await home.status()).copies.logEntriesAtRisk === 0;
    await this.until('the replication of the log', isSafe);
    this.historyName = `renamed at ${systemClock.now()}`;
    await this.request(this.accounts.large, '', { method: 'PUT', body: JSON.stringify({ name: this.historyName }) });
    await this.until('the replication of the log', isSafe);
    await sleep(systemClock, SETTLE_MS, this.signal);
  }

  /** Returns how long it takes to load the newest history and its items through the network's address. */
  private async timePage(): Promise<number> {
    const began = systemClock.monotonic();
    const [history, items] = await this.loadPage(this.accounts.large);
    if (history.name !== this.historyName || items.length !== this.accounts.large.items)
      throw new Error(`the history is stale or incomplete: "${history.name}" with ${items.length} items`);
    return systemClock.monotonic() - began;
  }

  private loadPage(account: BenchAccount): Promise<[{ name: string }, unknown[]]> {
    return Promise.all([
      this.request<{ name: string }>(account, ''),
      this.request<unknown[]>(account, '/contents?v=dev&limit=100'),
    ]);
  }

  /** Sends a request about the newest history, and repeats it while the account is unavailable. */
  private async request<T>(account: BenchAccount, path: string, init: RequestInit = {}): Promise<T> {
    const url = new URL(`/api/histories/${account.history}${path}`, this.network.networkUrl);
    const headers = { 'x-api-key': account.apiKey, 'content-type': 'application/json' };
    let text = '';
    await this.until(`a response to ${url.pathname}`, async () => {
      const response = await fetch(url, { ...init, headers });
      text = await response.text();
      if (!response.ok && response.status !== 503) throw new Error(`${url} returned ${response.status}: ${text}`);
      return response.ok;
    });
    return JSON.parse(text) as T;
  }

  private async isHome(node: RunningDemoNode): Promise<boolean> {
    const others = node === this.partner ? 1 : 0;
    return (await this.network.peers()).some(
      ({ peerId, accounts }) => peerId === node.ready.peerId && accounts > others,
    );
  }

  private command(name: string, args: Record<string, unknown>): Promise<unknown> {
    return sendControlCommand(this.network.folderOf('coordinator'), name, args);
  }

  private until(what: string, isTrue: () => Promise<boolean>): Promise<void> {
    const check = () => {
      this.signal.throwIfAborted();
      return isTrue();
    };
    return pollUntilTrue(what, check, BENCH_STEP_TIMEOUT_MS, POLL_MS);
  }
}
