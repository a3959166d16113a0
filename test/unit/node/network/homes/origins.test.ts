import { describe, expect, it } from 'vitest';
import { AccountOriginNodeCache } from '../../../../../node/network/homes/origins.js';
import { EpochZeroLogWriterValidator } from '../../../../../node/peers/origin-check.js';
import { accountDirectoryErrors } from '../../../../../protocol/calls/directory-errors.js';
import { NodeKey } from '../../../../../protocol/trust/identity.js';
import { issueLease } from '../../../../../protocol/trust/lease.js';

const ACCOUNT = '00000000000000a1';

describe("an account's origin node", () => {
  it('is read from the held lease if the coordinator signed it', async () => {
    const [node, maker, coordinator] = [await NodeKey.generate(), await NodeKey.generate(), await NodeKey.generate()];
    const lease = { account: ACCOUNT, epoch: 5, node: node.peerId, origin: maker.peerId };
    const originsOn = (signer: NodeKey) => {
      const token = issueLease(signer, lease, 1);
      const leases = { current: () => ({ account: ACCOUNT, epoch: 5, token }) };
      return new AccountOriginNodeCache({ leases, coordinator: () => coordinator.peerId });
    };
    expect(originsOn(coordinator).of(ACCOUNT)).toBe(maker.peerId);
    expect(originsOn(node).of(ACCOUNT)).toBeUndefined();
  });

  it('is cached from any lease seen, before one is held', () => {
    const origins = new AccountOriginNodeCache({ leases: { current: () => undefined }, coordinator: () => undefined });
    expect(origins.of(ACCOUNT)).toBeUndefined();
    origins.note({ account: ACCOUNT, epoch: 5, node: 'n', origin: 'm', issuedAt: 1 });
    expect(origins.of(ACCOUNT)).toBe('m');
    // Seeing a lease again refreshes its cache entry, so the oldest other entry is evicted.
    for (let n = 0; n < 9_999; n++) origins.note({ account: `${n}`, epoch: 5, node: 'n', origin: 'o', issuedAt: 1 });
    origins.note({ account: ACCOUNT, epoch: 5, node: 'n', origin: 'm', issuedAt: 1 });
    origins.note({ account: 'one more', epoch: 5, node: 'n', origin: 'o', issuedAt: 1 });
    expect([origins.of(ACCOUNT), origins.of('0')]).toEqual(['m', undefined]);
  });
});

describe('entries of epoch 0 that a member pushes', () => {
  it('are validated against the locally known origin, or else the directory, whose approvals are cached', async () => {
    const known = new Map<string, string>();
    let isAway = false;
    const directory = {
      byId: async () => {
        if (isAway) throw accountDirectoryErrors('away');
        return { origin: 'maker' };
      },
    };
    const check = new EpochZeroLogWriterValidator({ known: (account) => known.get(account), directory });
    const by = (node: string) => check.whyNot('pusher', { account: ACCOUNT, node });
    expect(await by('maker')).toBeUndefined();
    expect(await by('stranger')).toContain('a node that did not create the account');
    isAway = true;
    expect(await by('maker')).toBeUndefined();
    await expect(by('stranger')).rejects.toMatchObject({ code: 'directory/away' });
    known.set(ACCOUNT, 'other');
    expect(await by('maker')).toContain('a node that did not create the account');
  });

  it('are validated again each time while the account is unclaimed', async () => {
    let claimed: { origin: string } | undefined;
    const check = new EpochZeroLogWriterValidator({ known: () => undefined, directory: { byId: async () => claimed } });
    const mine = () => check.whyNot('forger', { account: ACCOUNT, node: 'forger' });
    expect(await mine()).toBeUndefined();
    claimed = { origin: 'maker' };
    expect(await mine()).toContain('a node that did not create the account');
  });
});
