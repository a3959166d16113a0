import { beforeEach, expect, it } from 'vitest';
import { yieldToEventLoop } from '../../../../protocol/runtime/clock.js';
import {
  ApiCallerFairShareScheduler,
  MEMORY_HEAVY_REQUEST_WAIT_MS_MAX,
  QUEUED_REQUESTS_PER_CALLER_MAX,
} from '../../../../protocol/runtime/input/shares.js';
import { ManualClock } from '../../../support/manual-clock.js';

let clock: ManualClock;
let shares: ApiCallerFairShareScheduler;
let heapPercent: number;
let workedMs: number;
let done: string[];

beforeEach(() => {
  clock = new ManualClock();
  [heapPercent, workedMs, done] = [0, 0, []];
  const monotonic = clock.monotonic.bind(clock);
  clock.monotonic = () => monotonic() + workedMs;
  shares = new ApiCallerFairShareScheduler({ clock, heapPercent: () => heapPercent });
});

async function work(caller: string, ms: number): Promise<void> {
  const share = shares.open(caller);
  await share.turn();
  workedMs += ms;
  done.push(caller);
  share.close();
}

async function settle(): Promise<void> {
  for (let turn = 0; turn < 10; turn++) await yieldToEventLoop();
}

it('does not throttle the only active caller', async () => {
  await Promise.all([work('ada', 500), work('ada', 500), work('ada', 500)]);
  expect(done).toHaveLength(3);
});

it('gives other callers as much time as an expensive request took', async () => {
  const [first, second] = [work('ada', 500), work('ada', 500)];
  await first;
  await yieldToEventLoop();
  await work('ben', 1);
  await settle();
  await clock.advance(499);
  await work('ben', 1);
  expect(done).toEqual(['ada', 'ben', 'ben']);
  await clock.advance(1);
  await second;
});

it('yields to the event loop between many cheap requests', async () => {
  const all = Promise.all(Array.from({ length: 20 }, () => work('ada', 10)));
  await yieldToEventLoop();
  expect(done).toHaveLength(5);
  await all;
});

it('gives each caller separate slots, and skips an abandoned request', async () => {
  const [first, abandoned] = [shares.open('ada'), shares.open('ada')];
  await first.reserve('document');
  const skipped = expect(abandoned.reserve('document')).rejects.toThrow('connection closed');
  const third = shares
    .open('ada')
    .reserve('document')
    .then(() => done.push('ada'));
  await shares.open('ben').reserve('document');
  await settle();
  expect(done).toEqual([]);
  abandoned.close();
  first.close();
  await Promise.all([skipped, third]);
});

it('shares the slots for images among all callers', async () => {
  const first = shares.open('ada');
  await Promise.all([first.reserve('image'), shares.open('ben').reserve('image')]);
  const third = shares
    .open('cleo')
    .reserve('image')
    .then(() => done.push('cleo'));
  await settle();
  expect(done).toEqual([]);
  first.close();
  await third;
});

it('limits how many requests wait, and for how long', async () => {
  const reserve = () =>
    shares
      .open('ada')
      .reserve('document')
      .catch((error: Error) => error.message);
  await reserve();
  const waiting = Array.from({ length: QUEUED_REQUESTS_PER_CALLER_MAX }, reserve);
  expect(await reserve()).toContain('1000 of them are already waiting');
  await clock.advance(MEMORY_HEAVY_REQUEST_WAIT_MS_MAX);
  expect(await waiting.at(-1)).toContain('waited for 10 minutes');
});

it('rejects only large requests while the heap is nearly full', async () => {
  heapPercent = 90;
  await work('ada', 1);
  await expect(shares.open('ada').reserve('document')).rejects.toMatchObject({ code: 'input/low-memory' });
  heapPercent = 50;
  await shares.open('ada').reserve('document');
});
