/**
 * Measures how history size affects a freshly started node: first a page's small requests, then operations on all
 * items.
 */
import { z } from 'zod';
import { BULK_ITEMS_MAX } from '../../../node/data/datasets/datasets.js';
import { sleep, systemClock } from '../../../protocol/runtime/clock.js';
import { Browser } from './browser.js';
import type { Owner } from './folder.js';
import { cpuMs, type Measured, memoryMb, type Note, tookMs, untilAtRest } from './node-process.js';

/** Time limit for repeating a request, so that slow requests are repeated less often. */
const CALLS_MS_MAX = 1000;
/** Pause between the second user's requests. */
const PAUSE_MS = 5;
/** How long to keep measuring after a response, because a request's background work also delays other users. */
const AFTERWARDS_MS = 100;
const paged = z.object({ stats: z.object({ total_matches: z.number() }) });
const tagged = z.object({ success_count: z.number() });

/**
 * Measures requests on one history, then purges it. Each small request is sent up to `calls` times, after half as many
 * for warm-up.
 */
export async function measureHistory(
  node: Measured,
  { owner, other, calls }: { owner: Owner; other: Owner; calls: number },
  note: Note,
): Promise<void> {
  const browser = new Browser(node.url, owner);
  const bystander = new Browser(node.url, other);
  try {
    await bystander.page();
    await bystander.poll(systemClock.now());
    await measureWithBystander(node, bystander, note, 'first_request', () => firstPage(browser));
    await smallRequests(node, browser, calls, note);
    note('rss', 'MB', memoryMb(node, 'VmRSS'));
    await largeRequests(node, browser, bystander, note);
    note('rss_peak', 'MB', memoryMb(node, 'VmHWM'));
  } finally {
    browser.close();
    bystander.close();
  }
}

async function firstPage(browser: Browser): Promise<void> {
  const { stats } = paged.parse(JSON.parse(await browser.page()));
  expectCount('items in the history', stats.total_matches, browser.owner.datasets.length);
}

async function smallRequests(node: Measured, browser: Browser, calls: number, note: Note): Promise<void> {
  const { history, datasets } = browser.owner;
  // Wait for the background verification of the newly loaded log, so that it is not charged to the requests below.
  await untilAtRest(node);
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

async function cpuPerCall(node: Measured, calls: number, call: () => Promise<unknown>): Promise<number> {
  const repeat = async (share: number) => {
    const end = systemClock.monotonic() + CALLS_MS_MAX * share;
    let count = 0;
    do await call();
    while (++count < calls * share && systemClock.monotonic() < end);
    return count;
  };
  await repeat(0.5);
  const before = cpuMs(node);
  const count = await repeat(1);
  return (cpuMs(node) - before) / count;
}

async function largeRequests(node: Measured, browser: Browser, bystander: Browser, note: Note): Promise<void> {
  const path = `/api/histories/${browser.owner.history}`;
  const items = browser.owner.datasets.slice(-BULK_ITEMS_MAX).map((id) => ({ id, history_content_type: 'dataset' }));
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
async function measureWithBystander(
  node: Measured,
  bystander: Browser,
  note: Note,
  name: string,
  request: () => Promise<unknown>,
): Promise<void> {
  let isOver = false;
  const work = async () => {
    try {
      note(name, 'ms', await tookMs(request));
      await sleep(systemClock, AFTERWARDS_MS, node.signal);
    } finally {
      isOver = true;
    }
  };
  const [waitMs] = await Promise.all([longestWait(bystander, () => isOver, node.signal), work()]);
  note(`${name}_wait`, 'ms', waitMs);
}

async function longestWait(bystander: Browser, isOver: () => boolean, signal: AbortSignal): Promise<number> {
  let longest = 0;
  while (!isOver()) {
    longest = Math.max(longest, await tookMs(() => bystander.poll(systemClock.now())));
    await sleep(systemClock, PAUSE_MS, signal);
  }
  return longest;
}

function expectCount(what: string, found: number, wanted: number): void {
  if (found !== wanted) throw new Error(`the node reports ${found} ${what}; expected ${wanted}`);
}
