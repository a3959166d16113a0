import { expect, it } from 'vitest';
import { FollowedJournals } from '../../../../protocol/log/followed-journals.js';
import { PUSH_BURST, PUSH_INTERVAL_MS } from '../../../../protocol/log/push-allowance.js';
import { silentLogger } from '../../../../protocol/runtime/logging/logger.js';
import { ManualClock } from '../../../support/manual-clock.js';
import { MemoryStore } from '../../../support/memory-store.js';

it('saves the position of a steadily pushed journal once a second, and keeps it after a failed save', async () => {
  const deps = { store: new MemoryStore(), clock: new ManualClock(), logger: silentLogger };
  const followed = new FollowedJournals(deps);
  const positions = async () => ({
    running: await followed.position('peer', 'w'),
    restarted: await new FollowedJournals(deps).position('peer', 'w'),
  });
  for (let position = 1; position <= 100; position++) await followed.advance('peer', 'w', position);
  expect(await positions()).toEqual({ running: 100, restarted: PUSH_BURST });
  deps.clock.advance(PUSH_INTERVAL_MS);
  await expect.poll(positions).toEqual({ running: 100, restarted: 100 });
  deps.clock.advance(PUSH_INTERVAL_MS);
  deps.store.failure = new Error('full');
  await expect(followed.advance('peer', 'w', 102)).rejects.toThrow('full');
  expect(await positions()).toEqual({ running: 100, restarted: 100 });
  expect(await followed.position('other', 'w')).toBe(0);
});
