import { PassThrough } from 'node:stream';
import { setImmediate } from 'node:timers/promises';
import { expect, it } from 'vitest';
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
    news: { collect, completeUntil: 0 },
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
