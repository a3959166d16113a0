/**
 * Simulates many users' open pages, with polls spread evenly over the interval. Latency counts from a request's
 * scheduled time, so a stalled node is charged for every poll that it delays.
 */
import { sleep, systemClock } from '../../../protocol/runtime/clock.js';
import { percentile } from '../rows.js';
import { SimulatedBrowser } from './browser.js';
import type { GeneratedUser } from './folder.js';
import {
  getLiveThreadsCpuMs,
  getProcessMemoryMb,
  type MeasuredNodeProcess,
  type MetricRecorder,
} from './node-process.js';

export const PAGE_POLL_INTERVAL_MS = 3000;
const POLLS_PER_NOTIFICATIONS = 10;

export interface PagePollSchedule {
  runs: number;
  /** Number of polls per page in one run. */
  rounds: number;
  pollMs: number;
}

export async function measurePagePolling(
  node: MeasuredNodeProcess,
  owners: readonly GeneratedUser[],
  schedule: PagePollSchedule,
  note: MetricRecorder,
) {
  const browsers = owners.map((owner, index) => new SimulatedBrowser(node.url, owner, addressOf(index)));
  try {
    for (const browser of browsers) await browser.poll(systemClock.now());
    await keepPolling(node, browsers, { ...schedule, rounds: 1 });
    for (let run = 0; run < schedule.runs; run++) {
      const before = getLiveThreadsCpuMs(node);
      const waits = await keepPolling(node, browsers, schedule);
      note('p50', 'ms', percentile(waits, 0.5));
      note('p99', 'ms', percentile(waits, 0.99));
      note('poll', 'CPU ms', (getLiveThreadsCpuMs(node) - before) / waits.length);
      note('rss', 'MB', getProcessMemoryMb(node, 'VmRSS'));
    }
  } finally {
    for (const browser of browsers) browser.close();
  }
}

async function keepPolling(
  node: MeasuredNodeProcess,
  browsers: readonly SimulatedBrowser[],
  { rounds, pollMs }: PagePollSchedule,
) {
  const begin = systemClock.monotonic();
  const waits: Promise<number>[] = [];
  for (let round = 0; round < rounds; round++) {
    for (const [index, browser] of browsers.entries()) {
      const due = begin + (round + index / browsers.length) * pollMs;
      while (systemClock.monotonic() < due) await sleep(systemClock, due - systemClock.monotonic(), node.signal);
      const poll = async () => {
        await browser.poll(systemClock.now());
        const waitMs = systemClock.monotonic() - due;
        if ((round + index) % POLLS_PER_NOTIFICATIONS === 0) await browser.notifications(systemClock.now());
        return waitMs;
      };
      const wait = poll();
      // `Promise.all` below rethrows the error.
      wait.catch(() => {});
      waits.push(wait);
    }
  }
  return Promise.all(waits);
}

/** Returns a loopback source address for a user. Addresses vary because a node limits connections per address. */
function addressOf(index: number): string {
  return `127.0.6.${(index % 250) + 1}`;
}
