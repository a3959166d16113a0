import { expect, it } from 'vitest';
import { HomeAndTemporaryHomeLeases } from '../../../../../node/network/failover/failover-leases.js';
import { CoordinatorOutageUserRouter } from '../../../../../node/network/failover/fallback-router.js';
import { silentLogger } from '../../../../../protocol/runtime/logging/logger.js';
import { NodeKey } from '../../../../../protocol/trust/identity.js';
import { advanceUntilSettled } from '../../../../fixtures/node/network/drain/fixture.js';
import { ManualClock } from '../../../../support/manual-clock.js';
import { MemoryStore } from '../../../../support/memory-store.js';
import { isNeverErased } from '../../../../support/open-guards.js';

const signer = await NodeKey.fromSeed(new Uint8Array(32).fill(1));
const never = () => new Promise<never>(() => {});
const nothing = async () => undefined;

/** Creates a fallback router whose requests to other nodes never get a response. */
function createFixture() {
  const clock = new ManualClock();
  const leases = { current: () => undefined, movedTo: () => undefined, onChange: () => () => {} };
  const guests = new HomeAndTemporaryHomeLeases({ isErased: isNeverErased, store: new MemoryStore(), held: leases });
  const detours = new CoordinatorOutageUserRouter({
    ...{ whyNotHosted: nothing, fetchMissingRights: nothing },
    ...{ self: signer.peerId, signer, coordinator: '', credential: '', leases, guests, clock, logger: silentLogger },
    ...{ ask: never, hints: never, accountNamed: never, locate: never },
    homes: { status: () => ({ at: 'elsewhere', home: undefined }), whenHere: never, leave: never },
    log: { vector: async () => ({}), read: never, adopted: nothing, seal: nothing, unseal: () => {} },
    courier: { pull: never, offerAccount: never },
    uploads: { leave: nothing, stay: () => {}, hasUnused: () => false },
    work: { resume: nothing, release: nothing },
    holders: { list: () => [] },
    registration: { registered: false, refusal: undefined },
    livenessOf: () => undefined,
    isLeaving: () => false,
    isBusy: () => false,
  });
  return { clock, guests, detours };
}

it('a temporary home whose log has no gap does not wait for a member that hangs', async () => {
  const { clock, guests, detours } = createFixture();
  const lease = { account: 'ada', epoch: 1, home: 'gone', token: 'lease' };
  const began = clock.monotonic();
  await advanceUntilSettled(
    clock,
    detours.standIn.open('ada', [{ peer: 'slow', role: 'ready', lease }], new AbortController().signal),
  );
  expect(guests.isOpen('ada')).toBe(true);
  expect(clock.monotonic() - began).toBeLessThan(10_000);
});

it('a request is rejected in time while the search for its route is still running', async () => {
  const { clock, detours } = createFixture();
  const began = clock.monotonic();
  await expect(advanceUntilSettled(clock, detours.wayTo({ login: 'ada' }, 'client'))).rejects.toMatchObject({
    code: 'detour/no-way',
  });
  expect(clock.monotonic() - began).toBeLessThan(20_000);
});
