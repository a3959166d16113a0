/** Tests how a restored coordinator starts a new term, and how it reports its progress to members. */
import { beforeEach, describe, expect, it } from 'vitest';
import {
  CoordinatorSerialNumberCounters,
  isSerialNumberCounterWrite,
} from '../../../coordinator/directory/counters.js';
import { NodeInvitationService } from '../../../coordinator/directory/invitations.js';
import { SharedNetworkEncryptionKey } from '../../../coordinator/directory/network-key.js';
import { CoordinatorRestoreDetector } from '../../../coordinator/directory/terms.js';
import { silentLogger } from '../../../protocol/runtime/logging/logger.js';
import { randomHex, systemRandom } from '../../../protocol/runtime/random.js';
import { DataFolderStartHistory } from '../../../protocol/runtime/store/lineage.js';
import { NodeKey } from '../../../protocol/trust/identity.js';
import { NodeMembershipList } from '../../../protocol/trust/members.js';
import { verifyCoordinatorStateWatermark } from '../../../protocol/trust/witness.js';
import { ManualClock, MemoryStore } from '../../fixtures/coordinator/support.js';

let key: NodeKey;
let clock: ManualClock;

beforeEach(async () => {
  key = await NodeKey.generate();
  clock = new ManualClock();
});

/** Simulates a coordinator start on the given store. */
async function startOn(disk: MemoryStore, isFromKey = false, knownKey?: string, restoredAs?: string) {
  const lineage = await DataFolderStartHistory.open(
    disk,
    clock,
    randomHex(systemRandom, 16),
    isSerialNumberCounterWrite,
  );
  const { store } = lineage;
  const counters = new CoordinatorSerialNumberCounters({ store, seat: undefined }, { isFromKey });
  await counters.start();
  const members = new NodeMembershipList(
    { store, log: silentLogger },
    { network: 'testnet', coordinator: key.peerId, namespace: 'members' },
  );
  const deps = { store, clock, signer: key, counters, members, random: systemRandom, memberOps: () => [] };
  const invitations = new NodeInvitationService(
    { ...deps, log: silentLogger, requireAuthority: async () => {} },
    { network: 'testnet' },
  );
  const networkKey = new SharedNetworkEncryptionKey({ signer: key, random: systemRandom }, knownKey);
  const terms = new CoordinatorRestoreDetector(
    { store, lineage, counters, invitations, networkKey, signer: key, clock, log: silentLogger, seat: undefined },
    { network: 'testnet', storeId: restoredAs ?? 'ab'.repeat(16), isRestored: restoredAs !== undefined },
  );
  await terms.start();
  const invite = (name: string) => invitations.create({ name, location: null, lifeMs: 1e9, lobby: ['/ip4/127.0.0.1'] });
  const give = () => store.commit([counters.nextEpoch().op]);
  return { store, lineage, counters, invitations, networkKey, terms, invite, give };
}

describe('a data folder created by `restore`', () => {
  const restoredOn = (disk: MemoryStore, storeId = 'cd') => startOn(disk, false, undefined, storeId.repeat(16));

  it('starts a new term only at its first start, before any member registers', async () => {
    const disk = new MemoryStore();
    await (await startOn(disk)).invite('Oslo');
    const restoredDisk = disk.restart();
    const { terms, invitations, invite } = await restoredOn(restoredDisk);
    expect(terms.term).toBeGreaterThan(1);
    expect(terms.notice()).toMatchObject({ invitations: 1 });
    expect(await invitations.list()).toEqual([]);
    await invite('Bergen');

    const again = await restoredOn(restoredDisk.restart());
    expect([again.terms.term, (await again.invitations.list()).length]).toEqual([terms.term, 1]);
    expect((await restoredOn(restoredDisk.restart(), 'ef')).terms.term).toBe(terms.term + 1);
  });

  it('reuses no term when one backup is restored twice, and no node number issued after the backup', async () => {
    const backup = new MemoryStore();
    const original = await startOn(backup.restart());
    for (let joined = 0; joined < 1500; joined++) original.counters.nextNodeNumber();
    const first = await restoredOn(backup.restart());
    await first.terms.hear(original.terms.witness(), 'Uppsala');
    expect(first.counters.nodeNumber).toBeGreaterThan(1500);

    const second = await restoredOn(backup.restart(), 'ef');
    await second.terms.hear(first.terms.witness(), 'Uppsala');
    expect(second.terms.term).toBeGreaterThan(first.terms.term);
  });
});

describe('a new term', () => {
  it('is written atomically, and a failed write is retried when the next member registers', async () => {
    const disk = new MemoryStore();
    const before = await startOn(disk);
    for (const name of ['Oslo', 'Bergen']) await before.invite(name);
    const backup = disk.restart();
    await before.terms.announce();
    await before.give();
    const witness = before.terms.witness();

    for (const issuesEpochMeanwhile of [false, true]) {
      const restoredDisk = backup.restart();
      const { terms, invitations, give } = await startOn(restoredDisk);
      restoredDisk.failNext = true;
      await expect(terms.hear(witness, 'Uppsala')).rejects.toThrow('disk is full');
      const died = await startOn(restoredDisk.restart());
      expect([died.terms.term, died.terms.notice(), (await died.invitations.list()).length]).toEqual([1, null, 2]);

      if (issuesEpochMeanwhile) await give();
      let writes = 0;
      const commit = restoredDisk.commit.bind(restoredDisk);
      restoredDisk.commit = (ops) => {
        writes += 1;
        return commit(ops);
      };
      await terms.hear(witness, 'Uppsala');
      expect([writes, await invitations.list()]).toEqual([1, []]);
      const after = await startOn(restoredDisk.restart());
      for (const one of [terms, after.terms]) {
        expect([one.term, one.notice()]).toEqual([2, expect.objectContaining({ said: 'Uppsala', invitations: 2 })]);
      }
      // No epoch of the new term is issued twice.
      expect(after.counters.epoch).toBe(issuesEpochMeanwhile ? 1 : 0);
      // The same progress token does not start another term.
      await after.terms.hear(witness, 'Freiburg');
      expect(after.terms.term).toBe(2);
    }
  });

  it('is not started after a thousand restarts during which no member registered', async () => {
    const disk = new MemoryStore();
    const first = await startOn(disk);
    await first.terms.announce();
    await first.give();
    const witness = first.terms.witness();
    for (let start = 0; start < 1005; start++) await (await startOn(disk)).give();
    const { terms } = await startOn(disk);
    await terms.hear(witness, 'Uppsala');
    expect([terms.term, terms.notice()]).toEqual([1, null]);
  });
});

it('a coordinator recreated from its key issues no number until a member registers, and never reuses one', async () => {
  const networkKey = randomHex(systemRandom, 32);
  const before = await startOn(new MemoryStore(), false, networkKey);
  const restoredOften = 7;
  clock.ms = Date.UTC(2026, 0, 1);
  await before.store.commit([before.counters.beginTerm(restoredOften, 40)]);
  await before.terms.announce();
  const witness = before.terms.witness();
  expect(witness).toBe(before.terms.witness());
  expect(Buffer.from(witness.split('.').join(''), 'base64url').toString('latin1')).not.toContain(networkKey);

  const disk = new MemoryStore();
  const { terms, invite, give, counters, networkKey: recalled } = await startOn(disk, true);
  await expect(invite('Oslo')).rejects.toMatchObject({ code: 'coordinator/unheard' });
  await expect(async () => give()).rejects.toMatchObject({ code: 'coordinator/unheard' });
  expect(() => recalled.hex).toThrow('recreated from its key');

  await terms.hear(witness, 'Uppsala');
  expect(recalled.hex).toBe(networkKey);
  // The new term must exceed any term that an absent member may have seen.
  expect(terms.term).toBeGreaterThan(10_000);
  expect(counters.nextNodeNumber().number).toBeGreaterThan(1000);
  await invite('Oslo');
  expect((await startOn(disk.restart(), true)).counters.isUnheard).toBe(false);
});

it('the coordinator broadcasts its progress once a minute, and sooner after issuing a number', async () => {
  const { terms, store, give } = await startOn(new MemoryStore());
  const work = () => store.commit([{ ns: 'blobs', key: 'b', value: 'x' }]);
  const marks: number[] = [];
  const countBroadcasts = async (seconds: number, act: () => Promise<void>) => {
    for (let second = 0; second < seconds; second++) {
      await act();
      clock.advance(1000);
      await new Promise((resolve) => setImmediate(resolve));
      const news = terms.news();
      if (news !== undefined)
        marks.push(verifyCoordinatorStateWatermark(news, { network: 'testnet', coordinator: key.peerId }).mark);
    }
    return marks.splice(0).length;
  };
  // Nothing is broadcast until the start has been persisted by `announce`.
  expect(await countBroadcasts(100, give)).toBe(0);
  await terms.announce();
  expect(await countBroadcasts(300, work)).toBeLessThanOrEqual(5);
  expect(await countBroadcasts(60, work)).toBe(1);
  clock.advance(10_000);
  await give();
  expect(await countBroadcasts(1, async () => {})).toBe(1);
  expect(await countBroadcasts(60, give)).toBe(12);
  await countBroadcasts(70, async () => {});
  expect(await countBroadcasts(300, async () => {})).toBe(0);
});
