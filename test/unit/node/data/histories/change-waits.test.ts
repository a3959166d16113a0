import { setImmediate } from 'node:timers/promises';
import { expect, it } from 'vitest';
import { type ChangeWaitRequest, HistoryChangeWaits } from '../../../../../node/data/histories/change-waits.js';
import { PageWatches } from '../../../../../node/data/histories/page-watches.js';
import type { AccountView, HistoryRecord } from '../../../../../protocol/account/records.js';
import { ManualClock } from '../../../../support/manual-clock.js';

function createScene(waitsMax = 10) {
  const clock = new ManualClock();
  const state = { isHome: true, changedAt: 100, current: { id: 'h', deleted: false } as HistoryRecord };
  const view = { get: () => state.current } as unknown as AccountView;
  const watches = new PageWatches({ clock }, waitsMax);
  const waits = new HistoryChangeWaits({
    clock,
    watches,
    view: async () => view,
    isHome: () => state.isHome,
    histories: {
      pickCurrent: () => (state.current.deleted ? undefined : state.current),
      changedAt: () => state.changedAt,
    },
  });
  /** Starts a wait. Its `outcome` is set when it ends. */
  const begin = (request: Partial<ChangeWaitRequest> = {}) => {
    const wait: { outcome?: string } = {};
    void waits
      .wait({
        account: 'a',
        session: 's',
        since: 100,
        waitMs: 45_000,
        isAbandoned: () => false,
        hasOtherNews: () => false,
        ...request,
      })
      .then((outcome) => Object.assign(wait, { outcome }));
    return wait;
  };
  const advance = async (ms: number) => {
    for (let left = ms; left > 0; left -= 100) {
      await setImmediate();
      clock.advance(100);
    }
    await setImmediate();
  };
  return { advance, state, watches, begin };
}

it('lasts until the history changes, or until its time is over', async () => {
  const { advance, state, begin } = createScene();
  const [short, long] = [begin({ waitMs: 5000 }), begin()];
  await advance(6000);
  expect([short, long]).toEqual([{ outcome: 'unchanged' }, {}]);
  state.changedAt = 101;
  await advance(200);
  expect(long).toEqual({ outcome: 'changed' });
});

it('ends when the account moves, and when the node stops', async () => {
  const { advance, state, watches, begin } = createScene();
  const moved = begin();
  await advance(1000);
  state.isHome = false;
  await advance(200);
  state.isHome = true;
  const stopped = begin();
  watches.stop();
  await advance(200);
  expect([moved, stopped]).toEqual([{ outcome: 'changed' }, { outcome: 'declined' }]);
});

it('leaves a page time to replace the history that it has deleted', async () => {
  const { advance, state, begin } = createScene();
  const wait = begin();
  await advance(200);
  Object.assign(state, { current: { id: 'h', deleted: true }, changedAt: 101 });
  await advance(2000);
  expect(wait).toEqual({});
  await advance(1000);
  expect(wait).toEqual({ outcome: 'changed' });
});

it('takes two of a browser’s connections at most, and frees the place of a closed page', async () => {
  const { advance, begin } = createScene(3);
  let isClosed = false;
  const waits = [
    begin({ isAbandoned: () => isClosed }),
    begin(),
    begin(),
    begin({ session: 't' }),
    begin({ session: 'u' }),
  ];
  await advance(200);
  expect(waits.map(({ outcome }) => outcome)).toEqual([undefined, undefined, 'declined', undefined, 'declined']);
  isClosed = true;
  await advance(200);
  const next = begin();
  await advance(200);
  expect(next).toEqual({});
});
