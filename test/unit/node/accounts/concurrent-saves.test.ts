import { describe, expect, it } from 'vitest';
import { Admins } from '../../../../node/accounts/admins.js';
import { HeldAccountLeases } from '../../../../node/accounts/held-leases.js';
import { BroadcastNotifications } from '../../../../node/accounts/notifications/broadcasts.js';
import { MemoryStore } from '../../../fixtures/coordinator/support.js';
import { ManualClock } from '../../../support/manual-clock.js';

const ACCOUNT = '00000000000000a1';

async function openLeases(store: MemoryStore) {
  const own = { current: () => undefined };
  const leases = new HeldAccountLeases({ store, own, isOwn: () => false, isErased: () => false });
  await leases.start();
  return leases;
}

describe('a record that is being saved', () => {
  it('is not replaced by the end of a takeover under the previous lease', async () => {
    const store = new MemoryStore();
    const leases = await openLeases(store);
    await leases.grant(ACCOUNT, 1, 'old', true);
    await Promise.all([leases.grant(ACCOUNT, 2, 'new', true), leases.arrived(ACCOUNT, 1)]);
    expect((await openLeases(store.restart())).arriving()).toMatchObject([{ epoch: 2, token: 'new' }]);
  });

  it('leaves no debt to a former home when the account returns', async () => {
    const store = new MemoryStore();
    const leases = await openLeases(store);
    await leases.lose(ACCOUNT, 1, 'elsewhere');
    await leases.given(ACCOUNT, 1);
    await Promise.all([leases.grant(ACCOUNT, 2, 'new'), leases.given(ACCOUNT, 1, false)]);
    expect((await openLeases(store.restart())).toGive()).toEqual([]);
  });

  it("does not restore an administrator's right that was revoked meanwhile", async () => {
    const admins = new Admins({ store: new MemoryStore(), clock: new ManualClock() });
    await Promise.all([admins.grant(ACCOUNT), admins.revoke(ACCOUNT)]);
    expect(admins.has(ACCOUNT)).toBe(false);
  });

  it('keeps both of two changes to a broadcast', async () => {
    const deps = { store: new MemoryStore(), ids: { next: () => 'b' }, clock: new ManualClock() };
    const broadcasts = new BroadcastNotifications(deps);
    const content = { category: 'broadcast', subject: 'Maintenance', message: 'On Monday' } as const;
    await broadcasts.create({ source: 'admin', variant: 'info', content, publishedAt: 0, expiresAt: null });
    await Promise.all([broadcasts.change('b', { expiresAt: 5 }), broadcasts.change('b', { variant: 'urgent' })]);
    expect(broadcasts.get('b', { waiting: true })).toMatchObject({ expiresAt: 5, variant: 'urgent' });
  });
});
