import { PassThrough } from 'node:stream';
import { setImmediate } from 'node:timers/promises';
import { expect, it, vi } from 'vitest';
import { EventStream } from '../../../../../node/api/events/stream.js';
import { PageWatches } from '../../../../../node/data/histories/page-watches.js';
import { ManualClock } from '../../../../support/manual-clock.js';

it('collects nothing for a reader who does not read, and ends when the account moves', async () => {
  const clock = new ManualClock();
  const state = { collected: 0, isHome: true };
  const collect = async () => {
    state.collected += 1;
    return [{ event: 'history_update' as const, data: { history_ids: ['a'.repeat(100)] } }];
  };
  const deps = {
    clock,
    watches: new PageWatches({ clock }, 1),
    news: { mayHaveNews: () => true, collect, completeUntil: 0 },
    readView: async () => undefined,
    isHome: () => state.isHome,
    isAuthentic: async () => true,
  };
  const following = new EventStream(deps, new PassThrough({ highWaterMark: 10 })).follow(5000);
  for (let tick = 0; tick < 100; tick++) {
    await setImmediate();
    clock.advance(200);
  }
  expect(state.collected).toBe(1);
  state.isHome = false;
  await setImmediate();
  clock.advance(200);
  await following;
});

it('an idle stream fetches no view, and gives its signs of life no later than asked', async () => {
  const clock = new ManualClock();
  const watches = new PageWatches({ clock }, 1);
  const body = new PassThrough();
  const writtenAt: number[] = [];
  body.on('data', () => writtenAt.push(clock.monotonic()));
  const readView = vi.fn(async () => undefined);
  const news = { mayHaveNews: () => false, collect: async () => [], completeUntil: 0 };
  const deps = { clock, watches, news, readView, isHome: () => true, isAuthentic: async () => true };
  const following = new EventStream(deps, body).follow(7000);
  for (let tick = 0; tick < 150; tick++) {
    await setImmediate();
    if (tick === 149) watches.stop();
    clock.advance(200);
  }
  await following;
  expect(readView).toHaveBeenCalledOnce();
  const pauses = writtenAt.slice(1).map((time, index) => time - writtenAt[index]!);
  expect(pauses.length).toBeGreaterThanOrEqual(4);
  expect(pauses.filter((pause) => pause > 7000 || pause < 4500)).toEqual([]);
});
