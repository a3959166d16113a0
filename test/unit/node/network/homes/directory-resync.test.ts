import { describe, expect, it } from 'vitest';
import { HomeAssignmentSync, type HomeAssignmentSyncDeps } from '../../../../../node/network/homes/assignments.js';
import {
  type AccountDirectoryResyncDeps,
  resyncRestoredAccountDirectory,
} from '../../../../../node/network/homes/directory-resync.js';
import { accountHomeErrors } from '../../../../../node/network/homes/home-errors.js';
import { accountDirectoryErrors } from '../../../../../protocol/calls/directory-errors.js';
import { silentLogger } from '../../../../../protocol/runtime/logging/logger.js';
import { advanceClockUntil } from '../../../../fixtures/node/network/drain/fixture.js';
import { ManualClock } from '../../../../support/manual-clock.js';
import { MemoryStore } from '../../../../support/memory-store.js';

/**
 * Creates a fake node and a directory that records its calls. `held` has the epochs of the node's accounts, and `gone`
 * those of accounts that moved to the node `other`.
 */
function createFixture(held: Record<string, number>, gone: Record<string, number> = {}) {
  const calls: string[] = [];
  const lease = (account: string) => ({ account, epoch: held[account] ?? -1, token: `lease ${held[account]}` });
  const deps: AccountDirectoryResyncDeps = {
    self: 'me',
    leases: {
      accounts: () => Object.keys(held),
      current: (account) => (account in held ? lease(account) : undefined),
      movedTo: (account) => (account in gone ? { epoch: gone[account] ?? 0, home: 'other' } : undefined),
    },
    log: {
      view: async (account) =>
        ({
          get: () => ({ email: `${account}@example.org`, username: account, passwordHash: 'hash' }),
          list: (kind: string) => [{ hash: `${kind} of ${account}`, revoked: true }],
        }) as never,
    },
    directory: {
      restore: async ({ account, email, lease: token }) => {
        if (account === 'taken') throw accountDirectoryErrors('email-taken');
        calls.push(`${email} ${token}`);
        const home = account === 'outdated' ? 'other' : 'me';
        return { account, email, username: account, passwordHash: 'hash', home, epoch: held[account] ?? 0 };
      },
      wentOn: async (account, { epoch, home }) => {
        calls.push(`${account} went to ${home} ${epoch}`);
      },
      putKey: async ({ hash, revoked }) => {
        calls.push(`${hash} ${revoked}`);
      },
    },
    logger: silentLogger,
  };
  return { deps, calls };
}

const listing = (all: Record<string, number>) =>
  new Map(Object.entries(all).map(([account, epoch]) => [account, { epoch, token: `lease ${epoch}` }]));

describe('resynchronising a restored directory', () => {
  it('sends nothing when the directory is up to date', async () => {
    const { deps, calls } = createFixture({ a: 3 });
    await resyncRestoredAccountDirectory(deps, listing({ a: 3 }), false);
    expect(calls).toEqual([]);
  });

  it('reports accounts that are missing, have an older lease, or have moved', async () => {
    const { deps, calls } = createFixture({ a: 3, b: 9, c: 4, outdated: 2 }, { d: 8 });
    const listed = listing({ a: 3, b: 5, d: 7 });
    await resyncRestoredAccountDirectory(deps, listed, false);
    expect(calls).toEqual([
      'd went to other 8',
      'b@example.org lease 9',
      'key of b true',
      'identity of b true',
      'c@example.org lease 4',
      'key of c true',
      'identity of c true',
      'outdated@example.org lease 2',
      'key of outdated true',
      'identity of outdated true',
    ]);
    expect(listed).toEqual(listing({ a: 3, b: 9, c: 4 }));
  });

  it('reports all accounts in a new term, and continues past one whose e-mail address is taken', async () => {
    const { deps, calls } = createFixture({ taken: 1, a: 3 });
    await resyncRestoredAccountDirectory(deps, listing({ a: 3 }), true);
    expect(calls).toEqual(['a@example.org lease 3', 'key of a true', 'identity of a true']);
  });

  it("reports an account whose log is still missing in a new term, even if the takeover's first attempt fails", async () => {
    const { deps, calls } = createFixture({ a: 3 });
    const clock = new ManualClock();
    let takeovers = 0;
    const assignments = new HomeAssignmentSync({
      core: {
        key: { peerId: 'me' },
        store: new MemoryStore(),
        log: deps.log,
        lineage: { noted: () => '1', note: async () => {} },
        leases: { ...deps.leases, accounts: () => [], knownEpoch: () => 0 },
        localDirectory: { accounts: () => [] },
        runtime: { clock, logger: silentLogger },
      },
      homes: {
        beginCheck: () => {},
        confirm: () => {},
        reconcile: async () => {},
        adopt: async (account: string) => {
          if (++takeovers === 1) throw accountHomeErrors('no-holder', { account });
        },
      },
      homecoming: { note: () => {} },
      directory: { ...deps.directory, leases: () => [{ account: 'a', epoch: 3 }] },
    } as unknown as HomeAssignmentSyncDeps);
    await assignments.compare(2);
    await advanceClockUntil(clock, () => calls.length === 3);
    await assignments.stop();
    expect(calls).toEqual(['a@example.org lease 3', 'key of a true', 'identity of a true']);
  });
});
