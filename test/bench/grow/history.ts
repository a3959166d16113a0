/**
 * Measures how history size affects a freshly started node: first a page's small requests, then operations on all
 * items.
 */
import { z } from 'zod';
import { sleep, systemClock } from '../../../protocol/runtime/clock.js';
import { SimulatedBrowser } from './browser.js';
import type { GeneratedUser } from './folder.js';
import {
  getLiveThreadsCpuMs,
  getProcessMemoryMb,
  type MeasuredNodeProcess,
  type MetricRecorder,
  measureDurationMs,
  waitForIdleCpu,
} from './node-process.js';

/** Time limit for repeating a request, so that slow requests are repeated less often. */
const CALLS_MS_MAX = 1000;
/** Pause between the second user's requests. */
const PAUSE_MS = 5;
/** How long to keep measuring after a response, because a request's background work also delays other users. */
const AFTERWARDS_MS = 100;
const TAGGED_ITEMS_MAX = 10_000;
const paged = z.object({ stats: z.object({ total_matches: z.number() }) });
const tagged = z.object({ success_count: z.number() });

/**
 * Measures requests on one history, then purges it. Each small request is sent up to `calls` times, after half as many
 * for warm-up.
 */
export async function measureHistory(
  node: MeasuredNodeProcess,
  { owner, other, calls }: { owner: GeneratedUser; other: GeneratedUser; calls: number },
  note: MetricRecorder,
): Promise<void> {
  const browser = new SimulatedBrowser(node.url, owner);
  const bystander = new SimulatedBrowser(node.url, other);
  try {
    await bystander.page();
    await bystander.poll(systemClock.now());
    await measureWithBystander(node, bystander, note, 'first_request', () => firstPage(browser));
    await smallRequests(node, browser, calls, note);
    note('rss', 'MB', getProcessMemoryMb(node, 'VmRSS'));
    await largeRequests(node, browser, bystander, note);
    note('rss_peak', 'MB', getProcessMemoryMb(node, 'VmHWM'));
  } finally {
    browser.close();
    bystander.close();
  }
}

async function firstPage(browser: SimulatedBrowser): Promise<void> {
  const { stats } = paged.parse(JSON.parse(await browser.page()));
  expectCount('items in the history', stats.total_matches, browser.owner.datasets.length);
}

async function smallRequests(
  node: MeasuredNodeProcess,
  browser: SimulatedBrowser,
  calls: number,
  note: MetricRecorder,
): Promise<void> {
  const { history, datasets } = browser.owner;
  // Wait for the background verification of the newly loaded log, so that it is not charged to the requests below.
  await waitForIdleCpu(node);
  const poll = async (isChanged: boolean) => {
    if ((await browser.poll(systemClock.now())) === isChanged) return;
    throw new Error(isChanged ? 'a poll missed a change' : 'a poll reported a change that did not happen');
  };
  let changes = 0;
  const change = async () => {
    const json = { name: `Renamed ${++changes} times` };
    await browser.ask(`/api/histories/${history}/contents/${datasets.at(-1)}`, { method: 'PUT', json });
    await poll(true);
  };
  await poll(true);
  note('page', 'CPU ms', await cpuPerCall(node, calls, () => browser.page()));
  note('poll', 'CPU ms', await cpuPerCall(node, calls, () => poll(false)));
  note('change_and_poll', 'CPU ms', await cpuPerCall(node, calls, change));
  note('get_history', 'CPU ms', await cpuPerCall(node, calls, () => browser.ask(`/api/histories/${history}`)));
}

export async function cpuPerCall(
  node: MeasuredNodeProcess,
  calls: number,
  call: () => Promise<unknown>,
): Promise<number> {
  const repeat = async (share: number) => {
    const end = systemClock.monotonic() + CALLS_MS_MAX * share;
    let count = 0;
    do await call();
    while (++count < calls * share && systemClock.monotonic() < end);
    return count;
  };
  await repeat(0.5);
  const before = getLiveThreadsCpuMs(node);
  const count = await repeat(1);
  return (getLiveThreadsCpuMs(node) - before) / count;
}

async function largeRequests(
  node: MeasuredNodeProcess,
  browser: SimulatedBrowser,
  bystander: SimulatedBrowser,
  note: MetricRecorder,
): Promise<void> {
  const path = `/api/histories/${browser.owner.history}`;
  const items = browser.owner.datasets.slice(-TAGGED_ITEMS_MAX).map((id) => ({ id, history_content_type: 'dataset' }));
  const requests = {
    detailed: () => browser.ask(`${path}/contents?v=dev&view=detailed`),
    tags: async () => {
      const json = { operation: 'add_tags', items, params: { type: 'add_tags', tags: ['checked'] } };
      const response = await browser.ask(`${path}/contents/bulk`, { method: 'PUT', json });
      expectCount('tagged items', tagged.parse(JSON.parse(response)).success_count, items.length);
    },
    purge: () => browser.ask(`${path}?purge=true`, { method: 'DELETE' }),
  };
  for (const [name, request] of Object.entries(requests))
    await measureWithBystander(node, bystander, note, name, request);
}

/** Records the duration of a request, and the second user's highest latency during it. */
export async function measureWithBystander(
  node: MeasuredNodeProcess,
  bystander: SimulatedBrowser,
  note: MetricRecorder,
  name: string,
  request: () => Promise<unknown>,
): Promise<void> {
  let isOver = false;
  const work = async () => {
    try {
      note(name, 'ms', await measureDurationMs(request));
      await sleep(systemClock, AFTERWARDS_MS, node.signal);
    } finally {
      isOver = true;
    }
  };
  const [waitMs] = await Promise.all([longestWait(bystander, () => isOver, node.signal), work()]);
  note(`${name}_wait`, 'ms', waitMs);
}

async function longestWait(bystander: SimulatedBrowser, isOver: () => boolean, signal: AbortSignal): Promise<number> {
  let longest = 0;
  while (!isOver()) {
    longest = Math.max(longest, await measureDurationMs(() => bystander.poll(systemClock.now())));
    await sleep(systemClock, PAUSE_MS, signal);
  }
  return longest;
}

function expectCount(what: string, found: number, wanted: number): void {
  if (found !== wanted) throw new Error(`the node reports ${found} ${what}; expected ${wanted}`);
}
