import { expect, it } from 'vitest';
import { ActiveUserTracker } from '../../../../../node/network/away/active-users.js';

it('the node counts as busy with users for one second after a request starts, however long it lasts', () => {
  let now = 0;
  const tracker = new ActiveUserTracker({ clock: { monotonic: () => now } });
  expect(tracker.isAskedNow()).toBe(false);
  tracker.begin('anna');
  now = 999;
  expect(tracker.isAskedNow()).toBe(true);
  now = 1000;
  expect([tracker.isAskedNow(), tracker.isAsking('anna')]).toEqual([false, true]);
});
