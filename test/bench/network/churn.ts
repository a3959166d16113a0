/** Lets users work through a rolling restart, drains and crashes, and counts the data that they lose. */
import { setMaxListeners } from 'node:events';
import { sleep, systemClock } from '../../../protocol/runtime/clock.js';
import { Semaphore } from '../../../protocol/runtime/waiting/semaphore.js';
import { BENCH_STEP_TIMEOUT_MS } from '../small-network.js';
import { pollUntilTrue } from '../transfer/programs.js';
import type { LargeNetwork } from './large-network.js';
import type { NetworkUser, UserUpload } from './users.js';

const RESTARTS_AT_ONCE = 2;
const DRAINS = 3;
const CRASHES = 3;
const AFTER_CRASH_MS = 15_000;
const POLL_MS = 250;

export interface ChurnOutcome {
  requests: number;
  failedRequests: number;
  uploads: number;
  lostSafe: number;
  /** Lost uploads that were under way during a crash. */
  lostUnsafe: number;
}

/** The time between the last check that a crashed node's data was safe, and the crash. */
interface UnsafeWindow {
  from: number;
  to: number;
}

export async function workThroughChurn(
  network: LargeNetwork,
  users: readonly NetworkUser[],
  say: (line: string) => void,
): Promise<ChurnOutcome> {
  const finished = new AbortController();
  const signal = AbortSignal.any([finished.signal, network.signal]);
  setMaxListeners(0, signal);
  const working = users.map((user, index) => user.work(index / users.length, signal));
  const windows = await disturb(network, say).finally(() => finished.abort());
  await Promise.all(working);

  say('downloading all uploads');
  const sum = (count: (user: NetworkUser) => number) => users.reduce((total, user) => total + count(user), 0);
  const requests = sum((user) => user.requests.sent);
  const failedRequests = sum((user) => user.requests.failed);
  const lost: UserUpload[] = [];
  for (const user of users) {
    await user.untilServed(network.signal);
    lost.push(...(await user.findLost()));
  }
  const wasUnsafe = ({ sentAt, seenOkAt = Number.POSITIVE_INFINITY }: UserUpload) =>
    windows.some(({ from, to }) => sentAt < to && seenOkAt > from);
  const lostUnsafe = lost.filter(wasUnsafe).length;
  const uploads = sum((user) => user.uploads.length);
  return { requests, failedRequests, uploads, lostSafe: lost.length - lostUnsafe, lostUnsafe };
}

async function disturb(network: LargeNetwork, say: (line: string) => void): Promise<UnsafeWindow[]> {
  const { demo, ids, signal } = network;
  say('restarting the nodes, two at a time');
  const restarts = new Semaphore(RESTARTS_AT_ONCE);
  const restart = async (id: string) => {
    await demo.node(id).program.stop('SIGTERM');
    await network.restartNode(id);
    await network.untilServing([id]);
  };
  await Promise.all(ids.map((id) => restarts.run(() => restart(id))));
  await network.untilServing();

  for (const id of ids.slice(0, DRAINS)) {
    say(`draining ${id}`);
    await demo.node(id).command('drain');
    await demo.stopNode(id);
  }

  const windows: UnsafeWindow[] = [];
  for (let crash = 0; crash < CRASHES; crash++) {
    const { id, from } = await findSafeNode(network);
    say(`killing ${id}`);
    await demo.node(id).program.killGroup();
    windows.push({ from, to: systemClock.monotonic() });
    demo.forget(id);
    await sleep(systemClock, AFTER_CRASH_MS, signal);
  }
  return windows;
}

/**
 * Returns a node whose data is all safe, and when that was asked. A given node may not be safe for half an hour after
 * a crash, because repair waits for the crashed holder.
 */
async function findSafeNode({ demo }: LargeNetwork): Promise<{ id: string; from: number }> {
  const found = { id: '', from: 0 };
  const isAnySafe = async () => {
    for (const [id, node] of demo.nodes) {
      Object.assign(found, { id, from: systemClock.monotonic() });
      const { atRisk, logEntriesAtRisk } = (await node.status()).copies;
      if (atRisk.objects + logEntriesAtRisk === 0) return true;
    }
    return false;
  };
  await pollUntilTrue("replication of a node's data", isAnySafe, BENCH_STEP_TIMEOUT_MS, POLL_MS);
  return found;
}
