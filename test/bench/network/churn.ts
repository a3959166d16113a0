/** Lets users work through a rolling restart, drains and crashes, and counts the data that they lose. */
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
  };
  await Promise.all(ids.map((id) => restarts.run(() => restart(id))));
  await network.untilAllServe();

  for (const id of ids.slice(0, DRAINS)) {
    say(`draining ${id}`);
    await demo.node(id).command('drain');
    await demo.stopNode(id);
  }

  const windows: UnsafeWindow[] = [];
  for (const id of ids.slice(DRAINS, DRAINS + CRASHES)) {
    say(`killing ${id}`);
    const node = demo.node(id);
    let from = 0;
    const isSafe = async () => {
      from = systemClock.monotonic();
      const { atRisk, logEntriesAtRisk } = (await node.status()).copies;
      return atRisk.objects + logEntriesAtRisk === 0;
    };
    await pollUntilTrue(`replication of ${id}'s data`, isSafe, BENCH_STEP_TIMEOUT_MS, POLL_MS);
    await node.program.killGroup();
    windows.push({ from, to: systemClock.monotonic() });
    demo.forget(id);
    await sleep(systemClock, AFTER_CRASH_MS, signal);
  }
  return windows;
}
