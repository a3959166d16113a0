/** Measures the main threads of the coordinator and the node while many users have a page open at the network's address. */
import { setMaxListeners } from 'node:events';
import { Agent } from 'node:http';
import type { DemoNetwork } from '../../../bin/demo/network.js';
import { sleep, systemClock } from '../../../protocol/runtime/clock.js';
import { getThreadCpuMs } from '../process-tree.js';
import type { BenchResultRow } from '../rows.js';
import { sum } from '../thousand/summary.js';
import { OpenPage, PageUser } from './open-page.js';

export interface CrowdOptions {
  pages: number;
  runs: number;
  /** Whether the pages read the event stream. */
  hasStream: boolean;
  say: (line: string) => void;
  signal: AbortSignal;
}

const CHANGING_SHARE = 0.05;
const CHANGE_MS = 10_000;
/** A little more than one wait. */
const WARM_UP_MS = 50_000;
const RUN_SECONDS = 45;
const SIGN_UPS_AT_ONCE = 8;

export async function measureCrowd(
  network: DemoNetwork,
  options: CrowdOptions,
): Promise<Omit<BenchResultRow, 'case'>[]> {
  const { runs, say } = options;
  const agents = Array.from({ length: options.pages }, () => new Agent({ keepAlive: true, maxSockets: 6 }));
  const closing = new AbortController();
  const signal = AbortSignal.any([options.signal, closing.signal]);
  setMaxListeners(0, signal);
  const readCpuMs = ({ pid }: { pid: number }) => getThreadCpuMs(pid).get(pid) ?? Number.NaN;
  const measure = async (pages: OpenPage[]) => {
    const read = () => ({
      coordinator: readCpuMs(network.coordinatorReady),
      node: readCpuMs(network.node('uppsala').ready),
      requests: sum(pages.map(({ requests }) => requests)),
      changes: sum(pages.map(({ changes }) => changes)),
    });
    const rows = [];
    await sleep(systemClock, WARM_UP_MS, signal);
    for (let run = 1; run <= runs; run++) {
      say(`run ${run}`);
      const before = read();
      await sleep(systemClock, RUN_SECONDS * 1000, signal);
      const rate = (name: keyof typeof before) => (read()[name] - before[name]) / RUN_SECONDS;
      rows.push(
        { metric: 'coordinator_main_thread', value: rate('coordinator'), unit: 'ms/s' },
        { metric: 'node_main_thread', value: rate('node'), unit: 'ms/s' },
        { metric: 'page_requests', value: rate('requests'), unit: '/s' },
        { metric: 'changes_fetched', value: rate('changes'), unit: '/s' },
      );
    }
    return rows;
  };
  try {
    say(`signing up ${agents.length} users`);
    const pages = (await signUpUsers(network.networkUrl, agents)).map((user) => new OpenPage(user, options.hasStream));
    const changing = pages.slice(0, Math.ceil(pages.length * CHANGING_SHARE));
    const load = Promise.all([
      ...pages.map((page, index) => page.run(index / pages.length, signal)),
      ...changing.map((page, index) => keepChanging(page, index / changing.length, signal)),
    ]);
    // The load ends only with an error.
    return await Promise.race([measure(pages), load.then(() => [])]);
  } finally {
    closing.abort();
    for (const agent of agents) agent.destroy();
  }
}

async function signUpUsers(url: string, agents: readonly Agent[]): Promise<PageUser[]> {
  // Sign-ups are limited for each address.
  const users = agents.map(
    (agent, index) => new PageUser(url, { agent, from: `127.6.${index >> 7}.${(index & 127) + 1}` }),
  );
  const queue = users.entries();
  const signUp = async () => {
    for (const [index, user] of queue)
      await user.signUp(`user${index}@example.org`, `user${index}`, 'a bench password');
  };
  await Promise.all(Array.from({ length: SIGN_UPS_AT_ONCE }, signUp));
  return users;
}

async function keepChanging(page: OpenPage, phase: number, signal: AbortSignal): Promise<void> {
  try {
    await sleep(systemClock, phase * CHANGE_MS, signal);
    for (let count = 0; ; count++) {
      await Promise.all([
        page.history && page.user.rename(page.history, `Change ${count}`),
        sleep(systemClock, CHANGE_MS, signal),
      ]);
    }
  } catch (error) {
    if (!signal.aborted) throw error;
  }
}
