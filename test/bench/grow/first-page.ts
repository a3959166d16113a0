/** Measures how long Galaxy's client waits for a history that the node has not yet opened, after a start or a move. */
import { deepStrictEqual } from 'node:assert';
import { DemoNetwork } from '../../../bin/demo/network.js';
import { killAllPrograms } from '../../../bin/demo/processes.js';
import { SimulatedUser } from '../../../bin/demo/simulated-user.js';
import { systemClock } from '../../../protocol/runtime/clock.js';
import { sendControlCommand } from '../../../protocol/runtime/control.js';
import { BENCH_STEP_TIMEOUT_MS } from '../small-network.js';
import { pollUntilTrue } from '../transfer/programs.js';
import type { GeneratedAnalysis } from './analysis.js';
import { SimulatedBrowser } from './browser.js';
import { BENCH_USER_PASSWORD } from './folder.js';
import { type MetricRecorder, measureDurationMs, waitForIdleAfterStart } from './node-process.js';

/** The folder, and the name, of the node at which the accounts to be moved were generated. */
export const FIRST_HOME_NAME = 'Home';
const NODE_NAMES = [FIRST_HOME_NAME, 'Partner'] as const;
const POLL_MS = 500;

/**
 * Opens a history, and verifies the responses. Then scrolls, searches by name and renames an item, which would reveal work
 * that the first page had only postponed. The first page's time includes `before`.
 */
export async function measureFirstPage(
  url: string,
  owner: GeneratedAnalysis,
  note: MetricRecorder,
  before?: () => Promise<unknown>,
): Promise<void> {
  const browser = new SimulatedBrowser(url, owner);
  const path = `/api/histories/${owner.history}`;
  try {
    const from = systemClock.monotonic();
    await before?.();
    const responses = [
      await browser.ask('/api/users/current'),
      await browser.ask('/history/current_history_json'),
      await browser.page(),
      await browser.ask('/api/histories?view=summary&order=update_time&offset=0&limit=10'),
    ];
    await browser.changedItems(systemClock.now());
    note('first_page', 'ms', systemClock.monotonic() - from);
    const next = async () => {
      await browser.page('', 100);
      await browser.page('&q=name-contains&qv=first');
      await browser.ask(`${path}/contents/${owner.datasets[0]}`, {
        method: 'PUT',
        json: { name: `Renamed at ${from}` },
      });
    };
    note('next_requests', 'ms', await measureDurationMs(next));
    verifyResponses(owner, responses);
  } finally {
    browser.close();
  }
}

function verifyResponses({ items, expected }: GeneratedAnalysis, responses: string[]): void {
  const [user, history, page, list] = responses.map((text) => JSON.parse(text));
  const { active, hidden, deleted, errors, bytes, samples } = expected;
  deepStrictEqual([user.total_disk_usage, history.size], [bytes, bytes]);
  deepStrictEqual([history.contents_active, history.state_details.error], [{ active, hidden, deleted }, errors]);
  deepStrictEqual([page.stats.total_matches, page.contents.length], [active, Math.min(active, 100)]);
  deepStrictEqual(list[0].count, items - deleted);
  for (const [index, datasets] of samples === 0 ? [] : [samples, samples, 2 * samples].entries()) {
    const { elements_states, job_state_summary } = page.contents[index];
    deepStrictEqual([elements_states, job_state_summary.ok], [{ ok: datasets }, samples]);
  }
}

class SigningInUser extends SimulatedUser {
  async fetchCookies(login: string): Promise<string> {
    await this.signIn(login, BENCH_USER_PASSWORD);
    return Array.from(this.jar(new URL(this.base)), (cookie) => cookie.join('=')).join('; ');
  }
}

/** A coordinator and two nodes that hold each other's logs, between which accounts are moved. */
export class MovingNetwork {
  readonly network: DemoNetwork;

  constructor(
    folder: string,
    private readonly signal: AbortSignal,
  ) {
    this.network = new DemoNetwork({ folder, logLevel: 'info', port: 0, publicUrls: false });
  }

  /** Starts the network, waits for replication, and gives the users the cookies of the network's address. */
  async start(users: readonly GeneratedAnalysis[]): Promise<void> {
    await this.network.startCoordinator();
    for (const name of NODE_NAMES.toReversed()) {
      await this.startNode(name);
      await this.network.join(name);
    }
    const isSafe = async () => {
      this.signal.throwIfAborted();
      const { atRisk, logEntriesAtRisk } = (await this.network.node(FIRST_HOME_NAME).status()).copies;
      return atRisk.objects + logEntriesAtRisk === 0;
    };
    await pollUntilTrue('replication of all data', isSafe, 3 * BENCH_STEP_TIMEOUT_MS, POLL_MS);
    await this.waitForIdle();
    for (const user of users)
      user.cookie = await new SigningInUser(this.network.networkUrl).fetchCookies(user.username);
  }

  /** Restarts the node that has no users in this run, so that it has no account in memory, and moves the users there. */
  async moveAll(run: number, moves: readonly { owner: GeneratedAnalysis; note: MetricRecorder }[]): Promise<void> {
    const { network, signal } = this;
    const to = NODE_NAMES[run % 2] as string;
    await network.node(to).program.stop();
    await waitForIdleAfterStart({ ...(await this.startNode(to)).ready, signal });
    for (const { owner, note } of moves) {
      await measureFirstPage(network.networkUrl, owner, note, async () => {
        const args = { login: owner.username, from: null, to };
        const result = await sendControlCommand(network.folderOf('coordinator'), 'rehome', args);
        deepStrictEqual((result as { moved: number }).moved, 1);
      });
      await this.waitForIdle();
    }
  }

  stop(): Promise<void> {
    return killAllPrograms();
  }

  private startNode(name: string) {
    return this.network.startNode(name, { name, at: '0,0', address: `127.0.4.${name === FIRST_HOME_NAME ? 21 : 22}` });
  }

  /** Waits for all processes, including the work that they begin only a few seconds after a move. */
  private async waitForIdle(): Promise<void> {
    const processes = [this.network.coordinatorReady, ...Array.from(this.network.nodes.values(), ({ ready }) => ready)];
    await Promise.all(processes.map((ready) => waitForIdleAfterStart({ ...ready, signal: this.signal })));
  }
}
