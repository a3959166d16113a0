/** What one history costs a node that has just started: the small requests of a page, then work on all of its items. */
import { z } from 'zod';
import { BULK_ITEMS_MAX } from '../../../node/data/datasets/datasets.js';
import { sleep, systemClock } from '../../../protocol/runtime/clock.js';
import { Browser } from './browser.js';
import type { Owner } from './folder.js';
import { cpuMs, type Measured, memoryMb, type Note, tookMs, untilAtRest } from './node-process.js';

/** Calls that are dear are made less often. */
const CALLS_MS_MAX = 1000;
/** Between two requests of the other user. */
const PAUSE_MS = 5;
/** What a request leaves to be done after its answer holds others up as well. */
const AFTERWARDS_MS = 100;
const paged = z.object({ stats: z.object({ total_matches: z.number() }) });
const tagged = z.object({ success_count: z.number() });

/** `calls`: each small request is made so often, after half as many that are not counted. The history is purged at the end. */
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
    await besideAnother(node, bystander, note, 'first_request', () => firstPage(browser));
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
  // An account that was just loaded has its log verified in the background, which is no cost of the calls below.
  await untilAtRest(node);
  const poll = async (isChanged: boolean) => {
    if ((await browser.poll(systemClock.now())) === isChanged) return;
    throw new Error(isChanged ? 'a poll missed a change' : 'a poll told of a change that nobody made');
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
    let made = 0;
    do await call();
    while (++made < calls * share && systemClock.monotonic() < end);
    return made;
  };
  await repeat(0.5);
  const before = cpuMs(node);
  const made = await repeat(1);
  return (cpuMs(node) - before) / made;
}

async function largeRequests(node: Measured, browser: Browser, bystander: Browser, note: Note): Promise<void> {
  const path = `/api/histories/${browser.owner.history}`;
  const items = browser.owner.datasets.slice(-BULK_ITEMS_MAX).map((id) => ({ id, history_content_type: 'dataset' }));
  const requests = {
    detailed: () => browser.ask(`${path}/contents?v=dev&view=detailed`),
    tags: async () => {
      const json = { operation: 'add_tags', items, params: { type: 'add_tags', tags: ['checked'] } };
      const answer = await browser.ask(`${path}/contents/bulk`, { method: 'PUT', json });
      expectCount('tagged items', tagged.parse(JSON.parse(answer)).success_count, items.length);
    },
    purge: () => browser.ask(`${path}?purge=true`, { method: 'DELETE' }),
  };
  for (const [name, request] of Object.entries(requests)) await besideAnother(node, bystander, note, name, request);
}

/** Notes how long the request takes, and the longest that the other user waits meanwhile. */
async function besideAnother(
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
  if (found !== wanted) throw new Error(`the node counts ${found} ${what}, and there must be ${wanted}`);
}
