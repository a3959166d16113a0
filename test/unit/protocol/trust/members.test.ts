import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import * as fc from 'fast-check';
import { beforeAll, describe, expect, it } from 'vitest';
import { silentLogger } from '../../../../protocol/runtime/logging/logger.js';
import { type KeyValueStore, openStore } from '../../../../protocol/runtime/store/store.js';
import { issueMemberCredential, MEMBER_CREDENTIAL_LIFETIME_MS } from '../../../../protocol/trust/credential.js';
import {
  allowAllPeersGate,
  createMembersOnlyGate,
  createSinglePeerGate,
  disconnectUnadmittedPeers,
} from '../../../../protocol/trust/gater.js';
import { NodeKey } from '../../../../protocol/trust/identity.js';
import { NodeMembershipList } from '../../../../protocol/trust/members.js';
import { issueRevocation } from '../../../../protocol/trust/revocation.js';
import { MemoryStore, SteppedTestClock } from '../../../fixtures/protocol/wire/fixture.js';
import { ManualClock } from '../../../support/manual-clock.js';

const NOW = Date.UTC(2026, 2, 1);
const NETWORK = 'nordic';
let coordinator: NodeKey;
let stranger: NodeKey;
let nodes: NodeKey[];

beforeAll(async () => {
  coordinator = await NodeKey.generate();
  stranger = await NodeKey.generate();
  nodes = await Promise.all(Array.from({ length: 5 }, () => NodeKey.generate()));
});

const peer = (i: number) => (nodes[i] as NodeKey).peerId;

function credential(i: number, issuedAt = NOW, signer = coordinator, name = `node ${i}`): string {
  const subject = { network: NETWORK, peerId: peer(i), name, nodeNumber: i, location: null };
  return issueMemberCredential(signer, subject, issuedAt).token;
}

function revocation(i: number, number = i + 1): string {
  const content = { network: NETWORK, number, peerId: peer(i), name: `node ${i}`, reason: 'left' };
  return issueRevocation(coordinator, content, NOW);
}

async function list(store: KeyValueStore = new MemoryStore(), membersMax?: number): Promise<NodeMembershipList> {
  const members = new NodeMembershipList(
    { store, log: silentLogger },
    {
      network: NETWORK,
      coordinator: coordinator.peerId,
      namespace: 'members',
      ...(membersMax !== undefined ? { membersMax } : {}),
    },
  );
  await members.start();
  return members;
}

const state = (members: NodeMembershipList) => ({ tokens: members.tokens(), version: members.version() });

describe('the member list', () => {
  it('admits valid members and the coordinator, and gives the reason for rejecting others', async () => {
    const members = await list();
    await members.merge([credential(0), credential(1), revocation(1), credential(2, NOW + 3_600_000)]);
    expect(members.admission(peer(0), NOW)).toEqual({ admitted: true, reason: 'valid' });
    expect(members.admission(peer(1), NOW)).toEqual({ admitted: false, reason: 'revoked' });
    expect(members.admission(peer(2), NOW)).toEqual({ admitted: false, reason: 'early' });
    expect(members.admission(peer(3), NOW)).toEqual({ admitted: false, reason: 'not a member' });
    expect(members.admits(coordinator.peerId, NOW)).toBe(true);
    expect(members.list().map((one) => one.name)).toEqual(['node 0', 'node 2']);
    expect(members.revoked().map((one) => one.name)).toEqual(['node 1']);
  });

  it('honours an expired credential until there is contact with the coordinator again', async () => {
    const members = await list();
    await members.merge([credential(0)]);
    const later = NOW + MEMBER_CREDENTIAL_LIFETIME_MS + 1;
    expect(members.admits(peer(0), later)).toBe(true);
    members.coordinatorHeard(later);
    expect(members.admission(peer(0), later)).toEqual({ admitted: false, reason: 'expired' });
    await members.merge([credential(0, later)]);
    expect(members.admits(peer(0), later)).toBe(true);
  });

  it('converges regardless of the order, batching and repetition of tokens', async () => {
    const pool = [
      ...[0, 1, 2, 3].map((i) => credential(i)),
      credential(0, NOW + 1),
      credential(0, NOW + 1, coordinator, 'renamed at the same moment'),
      credential(1, NOW + 2),
      revocation(2, 9),
      revocation(2, 4),
      revocation(4, 5),
    ];
    const reference = await list();
    await reference.merge(pool);
    const portions = fc.array(fc.array(fc.nat({ max: pool.length - 1 }), { maxLength: 6 }), { maxLength: 6 });
    await fc.assert(
      fc.property(portions, fc.shuffledSubarray(pool, { minLength: pool.length }), async (first, order) => {
        const members = await list();
        for (const portion of first) await members.merge(portion.map((i) => pool[i] as string));
        for (const token of order) await members.merge([token]);
        expect(state(members)).toEqual(state(reference));
      }),
      { numRuns: 30 },
    );
    expect(reference.revocationOf(peer(2))?.number).toBe(4);
  });

  it('rejects tokens that the coordinator did not sign, and accepts the valid ones in the same batch', async () => {
    const members = await list();
    const foreign = issueMemberCredential(
      coordinator,
      { network: 'other', peerId: peer(1), name: 'x', nodeNumber: 1, location: null },
      NOW,
    ).token;
    const result = await members.merge([
      'rubbish',
      credential(1, NOW, stranger),
      foreign,
      credential(0),
      'x'.repeat(9999),
    ]);
    expect(result.added).toHaveLength(1);
    expect(result.refused.map((error) => error.code)).toEqual([
      'trust/malformed',
      'trust/wrong-signer',
      'trust/wrong-network',
      'trust/malformed',
    ]);
    expect(members.list().map((one) => one.peerId)).toEqual([peer(0)]);
  });

  it('notifies listeners only of new tokens, and serves the list in pages', async () => {
    const members = await list();
    const changes: string[][] = [];
    const off = members.onChange((change) => changes.push(change.peers));
    await members.merge([credential(0), credential(1)]);
    await members.merge([credential(0), credential(1)]);
    await members.merge([credential(0, NOW - 5)]);
    await members.merge([revocation(0)]);
    off();
    await members.merge([credential(2)]);
    expect(changes).toEqual([[peer(0), peer(1)], [peer(0)]]);

    const collected: string[] = [];
    let after: string | undefined;
    do {
      const page = members.page(after, 700);
      collected.push(...page.tokens);
      after = page.next;
    } while (after !== undefined);
    expect(collected).toEqual(members.tokens());
    const copy = await list();
    await copy.merge(collected);
    expect(copy.version()).toEqual(members.version());
  });

  it('survives a restart, and ignores entries that were damaged on disk', async () => {
    const folder = await mkdtemp(join(tmpdir(), 'galaxy-members-'));
    try {
      let store = await openStore(join(folder, 'db'));
      const members = await list(store);
      await members.merge([credential(0), credential(1), credential(2), revocation(1)]);
      await store.close();
      store = await openStore(join(folder, 'db'));
      const again = await list(store);
      expect(state(again)).toEqual(state(members));
      await store.commit([{ ns: 'members', key: `member/${peer(0)}`, value: credential(0, NOW, stranger) }]);
      const damaged = await list(store);
      expect(damaged.list().map((one) => one.peerId)).toEqual([peer(2)]);
      await store.close();
    } finally {
      await rm(folder, { recursive: true, force: true });
    }
  });

  it('does not apply a change that could not be saved', async () => {
    const store = new MemoryStore();
    const members = await list(store);
    store.failing = true;
    await expect(members.merge([credential(0)])).rejects.toThrow('disk gone');
    expect(members.admits(peer(0), NOW)).toBe(false);
    store.failing = false;
    await members.merge([credential(0)]);
    expect(members.admits(peer(0), NOW)).toBe(true);
  });

  it('has a size limit that never blocks a revocation', async () => {
    const members = await list(new MemoryStore(), 2);
    const { refused } = await members.merge([credential(0), credential(1), credential(2)]);
    expect(refused.map((error) => error.code)).toEqual(['trust/members-full']);
    await members.merge([credential(0, NOW + 1), revocation(1)]);
    expect(members.admits(peer(1), NOW)).toBe(false);
    expect(members.get(peer(0))?.credential.issuedAt).toBe(NOW + 1);
  });
});

describe('connection gates', () => {
  it('follow the member list immediately, and disconnect peers that are no longer admitted', async () => {
    const members = await list();
    const clock = new SteppedTestClock(NOW);
    const gate = createMembersOnlyGate({ members, clock });
    const connected = new Set([peer(0), peer(1)]);
    const host = {
      connectedPeers: () => [...connected],
      disconnect: async (gone: string) => {
        connected.delete(gone);
      },
      onPeer: () => () => {},
    };
    const off = disconnectUnadmittedPeers({ host, gate, members, clock, log: silentLogger });
    expect(gate.admits(peer(0))).toBe(false);
    await members.merge([credential(0), credential(1)]);
    expect([gate.admits(peer(0)), gate.admits(peer(1)), gate.admits(coordinator.peerId)]).toEqual([true, true, true]);
    await members.merge([revocation(1)]);
    expect(gate.admits(peer(1))).toBe(false);
    expect([...connected]).toEqual([peer(0)]);
    off();
  });

  it('are rechecked when a connection is established, and every minute', () => {
    const clock = new ManualClock(NOW);
    const shutOut = new Set(['late']);
    const connected = new Set<string>();
    let peerListener: ((event: { peer: string; connected: boolean }) => void) | undefined;
    const host = {
      connectedPeers: () => [...connected],
      disconnect: async (gone: string) => {
        connected.delete(gone);
      },
      onPeer: (listener: typeof peerListener) => {
        peerListener = listener;
        return () => {
          peerListener = undefined;
        };
      },
    };
    const gate = { admits: (peer: string) => !shutOut.has(peer) };
    const off = disconnectUnadmittedPeers({
      host,
      gate,
      members: { onChange: () => () => {} },
      clock,
      log: silentLogger,
    });
    for (const peer of ['late', 'good', 'expiring']) {
      connected.add(peer);
      peerListener?.({ peer, connected: true });
    }
    expect([...connected]).toEqual(['good', 'expiring']);
    shutOut.add('expiring');
    clock.advance(60_000);
    expect([...connected]).toEqual(['good']);
    off();
    shutOut.add('good');
    clock.advance(60_000);
    expect([[...connected], peerListener]).toEqual([['good'], undefined]);
  });

  it('admit all peers for the lobby, and a single peer for a joining node', () => {
    expect(allowAllPeersGate.admits('anyone')).toBe(true);
    expect([createSinglePeerGate('a').admits('a'), createSinglePeerGate('a').admits('b')]).toEqual([true, false]);
  });
});
