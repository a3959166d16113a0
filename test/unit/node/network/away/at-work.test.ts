import { expect, it } from 'vitest';
import { ActiveUserTracker } from '../../../../../node/network/away/active-users.js';

it('users ask for a second after a request began, however long it lasts', () => {
  let now = 0;
  const atWork = new ActiveUserTracker({ clock: { monotonic: () => now } });
  expect(atWork.isAskedNow()).toBe(false);
  atWork.begin('anna');
  now = 999;
  expect(atWork.isAskedNow()).toBe(true);
  now = 1000;
  expect([atWork.isAskedNow(), atWork.isAsking('anna')]).toEqual([false, true]);
});
