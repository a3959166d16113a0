import { expect, it } from 'vitest';
import { CoordinatorRoleAndListTracker, isRestoredAsStandby } from '../../../coordinator/directory/seat.js';
import { systemRandom } from '../../../protocol/runtime/random.js';
import { NodeKey } from '../../../protocol/trust/identity.js';
import { MemoryStore } from '../../fixtures/coordinator/support.js';
import { ManualClock } from '../../support/manual-clock.js';

it.each([true, false])('`restore` announces the role in which the machine starts (standby: %s)', async (hasStandby) => {
  const store = new MemoryStore();
  const signer = await NodeKey.generate();
  const deps = { store, signer, clock: new ManualClock(), random: systemRandom };
  const seat = await CoordinatorRoleAndListTracker.open(deps, { storeId: 'before' });
  await seat.publish('testnet', 1);
  if (hasStandby) await seat.addStandby('Basel');
  const isAnnounced = [...store.data].some(([key, value]) => isRestoredAsStandby(signer.peerId, key, value));
  const restored = await CoordinatorRoleAndListTracker.open(deps, { storeId: 'after' });
  expect([isAnnounced, !restored.isActive]).toEqual([hasStandby, hasStandby]);
});
