import { expect, it } from 'vitest';
import type { AccountLocationSearchResult } from '../../../../../node/network/failover/choose-route.js';
import {
  SupersededOwnLeaseDetector,
  type SupersededOwnLeaseDetectorDeps,
} from '../../../../../node/network/failover/own-leases.js';
import { listConnectedNodeIds, type ReplicaHolder } from '../../../../../node/network/replication/holders.js';
import { silentLogger } from '../../../../../protocol/runtime/logging/logger.js';
import { ManualClock } from '../../../../support/manual-clock.js';

it('keeps a lease in doubt until the search has covered all contacts', async () => {
  const clock = new ManualClock();
  const words = [{ peer: 'partner', lease: { epoch: 1, home: 'self' } }];
  const result = { words, isCoordinatorHeard: false, isPartial: true } as unknown as AccountLocationSearchResult;
  const leases = { current: () => ({ epoch: 1 }) } as unknown as SupersededOwnLeaseDetectorDeps['leases'];
  const detector = new SupersededOwnLeaseDetector({
    self: 'self',
    leases,
    homes: { leave: () => Promise.reject(new Error('the account has not moved')) },
    search: async () => result,
    clock,
    logger: silentLogger,
  });
  await detector.check('anna');
  expect(detector.isInDoubt('anna')).toBe(true);

  delete result.isPartial;
  clock.advance(5000);
  await detector.check('anna');
  expect(detector.isInDoubt('anna')).toBe(false);
});

it('asks the contacts whose dials are postponed, but not every member that could be dialled', () => {
  const node = { kind: 'node', domain: '', capacityBytes: 0, freeBytes: 0, serving: true, reachable: true } as const;
  const holders: ReplicaHolder[] = [
    { ...node, peer: 'connected', connected: true },
    { ...node, peer: 'postponed', connected: false, isPostponed: true },
    { ...node, peer: 'distant', connected: false },
  ];
  expect(listConnectedNodeIds(holders)).toEqual(['connected', 'postponed']);
});
