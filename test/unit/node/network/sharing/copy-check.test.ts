import { expect, it } from 'vitest';
import {
  SharedItemOwnerLogRefresher,
  type SharedItemOwnerLogRefresherDeps,
} from '../../../../../node/network/sharing/copy-check.js';
import { silentLogger } from '../../../../../protocol/runtime/logging/logger.js';
import { ManualClock } from '../../../../support/manual-clock.js';

const VECTOR = { segment: { seq: 7 } };

/** Checks a copy while only one log partner responds, which has heard the home announce `newestFollowers`. */
async function checkWithPartner(newestFollowers: string[] | undefined): Promise<boolean> {
  let followers = ['self', 'partner'];
  const refresher = new SharedItemOwnerLogRefresher({
    self: 'self',
    coordinator: 'coordinator',
    registration: { registered: false },
    search: async () => ({ words: [{ peer: 'partner', role: 'holder', lease: { home: 'home', epoch: 1 } }] }),
    whereabouts: async () => ({}),
    followersOf: () => followers,
    syncAnnouncements: async () => {
      followers = newestFollowers ?? followers;
      return newestFollowers !== undefined;
    },
    courier: {
      pull: async (_peer: string, _account: string, _signal: AbortSignal, onVector: (vector: unknown) => void) => {
        onVector(VECTOR);
        return 0;
      },
    },
    holders: { list: () => [{ peer: 'partner', domain: 'Lyon', kind: 'node', serving: true, connected: true }] },
    log: { vector: async () => VECTOR, read: async () => undefined },
    clock: new ManualClock(),
    logger: silentLogger,
  } as unknown as SharedItemOwnerLogRefresherDeps);
  return refresher.check('account').finally(() => refresher.stop());
}

it("lets a follower confirm the copy of an absent home's log", async () => {
  expect(await checkWithPartner(['partner'])).toBe(true);
});

it('lets no former follower confirm it, even if this node missed the announcement that dropped it', async () => {
  expect(await checkWithPartner(['another'])).toBe(false);
});

it("trusts no follower if a partner's announcements cannot be learnt", async () => {
  expect(await checkWithPartner(undefined)).toBe(false);
});
