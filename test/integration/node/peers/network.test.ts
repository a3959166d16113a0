import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, describe, expect, it } from 'vitest';
import { echoReleases } from '../../../../bin/demo/stated-release.js';
import { HeldAccountLeases } from '../../../../node/accounts/held-leases.js';
import type { JoinedNetworkRecord } from '../../../../node/network/network-record.js';
import { NodePeerNetwork } from '../../../../node/peers/network.js';
import type { BlobStore } from '../../../../protocol/blobs/blob.js';
import { openBlobStore } from '../../../../protocol/blobs/blob-store.js';
import { accountDirectoryCalls } from '../../../../protocol/calls/directory.js';
import { nodeRegistrationChannel } from '../../../../protocol/calls/register.js';
import type { AccountLog } from '../../../../protocol/log/account-log.js';
import { createLogSegmentAuthenticator } from '../../../../protocol/log/segment-trust.js';
import { openAccountLog } from '../../../../protocol/log/store-account-log.js';
import { systemClock as clock } from '../../../../protocol/runtime/clock.js';
import { silentLogger } from '../../../../protocol/runtime/logging/logger.js';
import { createDefaultLibp2pHost } from '../../../../protocol/runtime/p2p/create-host.js';
import { systemRandom as random, randomHex } from '../../../../protocol/runtime/random.js';
import { DataFolderStartHistory } from '../../../../protocol/runtime/store/lineage.js';
import { NodeKey } from '../../../../protocol/trust/identity.js';
import { issueLease } from '../../../../protocol/trust/lease.js';
import { serveChannel } from '../../../../protocol/wire/channel.js';
import { defineRpcHandler, serveCalls } from '../../../../protocol/wire/rpc.js';
import { createPeerStatus, TEST_NETWORK_NAME, TestCredentialIssuer } from '../../../fixtures/node/peers/fixture.js';
import { TestHostPool } from '../../../fixtures/protocol/runtime/p2p/fixture.js';
import { HANG_MS } from '../../../support/deadlines.js';
import { MemoryStore } from '../../../support/memory-store.js';
import { createUnstoredGate, isNeverErased } from '../../../support/open-guards.js';
import { openTransferGuards } from '../../../support/placement-guards.js';

const folders: string[] = [];
const networks: NodePeerNetwork[] = [];
const hosts = new TestHostPool();

afterEach(async () => {
  await Promise.all(networks.splice(0).map((network) => network.stop()));
  await hosts.stop();
  await Promise.all(folders.splice(0).map((folder) => rm(folder, { recursive: true, force: true })));
});

interface TestMember {
  network: NodePeerNetwork;
  key: NodeKey;
  leases: HeldAccountLeases;
  log: AccountLog;
  blobs: BlobStore;
}

async function startMember(
  issuer: TestCredentialIssuer,
  name: string,
  addresses: string[] = [],
  tokens: string[] = [],
): Promise<TestMember> {
  const folder = await mkdtemp(join(tmpdir(), 'network-'));
  folders.push(folder);
  const key = await NodeKey.generate();
  const store = new MemoryStore();
  const leases = new HeldAccountLeases({
    isErased: () => false,
    store,
    own: { current: () => undefined },
    isOwn: () => false,
  });
  const { peerId: coordinator } = issuer.coordinator;
  const trust = createLogSegmentAuthenticator({ signer: key, coordinator: () => coordinator, origin: undefined });
  const log = await openAccountLog(
    {
      store,
      clock,
      random,
      log: silentLogger,
      leases,
      trust,
      secrets: undefined,
      releaseGate: undefined,
      isErased: isNeverErased,
    },
    { folder: '' },
  );
  const blobs = await openBlobStore(
    { store, clock, log: silentLogger, random },
    { folder: join(folder, 'blobs'), minFreeBytes: 0, capacityBytes: null },
  );
  const credential = issuer.credential(key, name, clock.now());
  const record: JoinedNetworkRecord = {
    network: TEST_NETWORK_NAME,
    coordinator,
    addresses,
    networkUrl: 'http://127.0.0.1:1',
    networkKey: '00'.repeat(32),
    credential,
    nodeNumber: 1,
    name,
    location: null,
    joinedAt: 0,
  };
  const load = {
    state: 'serving' as const,
    slots: 1,
    queued: 0,
    running: 0,
    freeBytes: 1,
    atRiskBytes: 0,
  };
  const network = await NodePeerNetwork.create(
    {
      ...(await openTransferGuards(store, key.peerId)),
      releaseGate: createUnstoredGate(),
      pacePublished: () => undefined,
      paceRefill: () => undefined,
      onErasures: () => {},
      onReportsWanted: () => {},
      key,
      store,
      clock,
      random,
      log: silentLogger,
      createHost: createDefaultLibp2pHost,
      accountLog: log,
      blobs,
      leases,
      originOf: () => undefined,
      gate: { refusal: () => undefined },
      info: { kind: 'node', format: 1, peerId: key.peerId, storeId: 'ab'.repeat(16), boot: 1, createdAt: '' },
      lineage: await DataFolderStartHistory.open(store, clock, randomHex(random, 16)),
      peersFile: join(folder, 'peers.json'),
      keptPorts: undefined,
      record,
      digest: () => ({ ...load, publicUrl: null }),
      logPartners: () => [],
      isLarge: () => false,
      acceptTunnel: async () => {},
      onRegistered: async () => {},
      onAway: () => {},
      onCommand: async () => {},
      onClone: () => {},
      saveRecord: async () => {},
    },
    {
      listen: ['/ip4/127.0.0.1/tcp/0'],
      announce: [],
      publicUrl: null,
      heartbeatMs: 1000,
      capacityBytes: 1000,
      mayHoldFrom: null,
    },
  );
  await network.members.start();
  await network.members.merge([credential, ...tokens]);
  networks.push(network);
  await network.start();
  return { network, key, leases, log, blobs };
}

/** Resolves when `test` is true. Re-evaluates it whenever the member list or a connection changes. */
function until(started: TestMember, test: () => boolean): Promise<void> {
  return new Promise((resolve, reject) => {
    const limit = AbortSignal.timeout(HANG_MS);
    const done = (end: () => void) => {
      for (const release of releases) release();
      end();
    };
    const check = () => {
      if (test()) done(resolve);
    };
    const releases = [
      started.network.members.onChange(check),
      // Defer the check until the host has updated its own connection state.
      started.network.host.onPeer(() => setImmediate(check)),
      () => limit.removeEventListener('abort', late),
    ];
    const late = () => done(() => reject(new Error('the condition never became true')));
    limit.addEventListener('abort', late);
    check();
  });
}

const tokenOf = (started: TestMember) => started.network.members.get(started.key.peerId)?.token as string;

describe('a node in its network', () => {
  it('discovers other nodes, synchronises member lists, and disconnects a revoked member', async () => {
    const issuer = await TestCredentialIssuer.create();
    const a = await startMember(issuer, 'Uppsala');
    const b = await startMember(issuer, 'Freiburg', [], [tokenOf(a)]);
    const c = await startMember(issuer, 'Melbourne', [], [tokenOf(a), tokenOf(b)]);
    await a.network.members.merge([tokenOf(b)]);
    await b.network.members.merge([tokenOf(c)]);
    // A does not know C yet, and learns of it from B when they connect.
    a.network.peers.update([createPeerStatus(b.key.peerId, { addresses: b.network.host.addresses() })]);
    await until(a, () => a.network.members.get(c.key.peerId) !== undefined);
    expect(a.network.host.isConnected(b.key.peerId)).toBe(true);
    c.network.peers.update([
      createPeerStatus(a.key.peerId, { addresses: a.network.host.addresses() }),
      createPeerStatus(b.key.peerId, { addresses: b.network.host.addresses() }),
    ]);
    await until(b, () => b.network.host.isConnected(c.key.peerId));
    await until(a, () => a.network.host.isConnected(c.key.peerId));

    await b.network.members.merge([issuer.revocation(c.key, clock.now())]);
    await until(b, () => !b.network.host.isConnected(c.key.peerId));
    await until(c, () => !c.network.host.isConnected(b.key.peerId));
    expect(b.network.host.isConnected(a.key.peerId)).toBe(true);
    expect(b.network.peers.list().some(({ peer }) => peer === c.key.peerId)).toBe(false);
    await expect(
      c.network.host.connect(b.key.peerId, b.network.host.addresses(), AbortSignal.timeout(5000)),
    ).rejects.toMatchObject({ code: expect.stringMatching(/^host\//) });
  });

  it('detects a stopped and a crashed node without the coordinator', async () => {
    const issuer = await TestCredentialIssuer.create();
    const started: TestMember[] = [];
    for (const name of ['Uppsala', 'Freiburg', 'Melbourne', 'Lisbon']) {
      started.push(await startMember(issuer, name, [], started.map(tokenOf)));
    }
    const [a, b, c, d] = started as [TestMember, TestMember, TestMember, TestMember];
    const meet = (one: TestMember) => {
      const others = started.filter((other) => other !== one);
      one.network.peers.update(
        others.map(({ key, network }) => createPeerStatus(key.peerId, { addresses: network.host.addresses() })),
      );
    };
    for (const one of started) await one.network.members.merge(started.map(tokenOf));
    for (const one of started) meet(one);
    const waitForLiveness = (one: TestMember, other: TestMember, liveness: string) =>
      new Promise<void>((resolve) => {
        const check = () => {
          if (one.network.peers.liveness(other.key.peerId) !== liveness) return;
          release();
          resolve();
        };
        const release = one.network.peers.onChange(check);
        check();
      });
    const waitForAnnouncement = (one: TestMember, other: TestMember) =>
      new Promise<void>((resolve) => {
        const check = () => {
          if (one.network.detection.get(other.key.peerId)?.announcement === undefined) return;
          release();
          resolve();
        };
        const release = one.network.detection.onChange(check);
        check();
      });
    // There is no coordinator, so all status comes from the members' own announcements.
    for (const one of started)
      await Promise.all(started.filter((other) => other !== one).map((other) => waitForAnnouncement(one, other)));
    expect(a.network.registration.registered).toBe(false);
    expect(a.network.peers.status(b.key.peerId)).toMatchObject({
      state: 'serving',
      routable: true,
      capacityBytes: 1000,
    });

    await d.network.stop();
    await Promise.all([a, b, c].map((one) => waitForLiveness(one, d, 'left')));
    // Stop only the host, because a crashed process sends no leave announcement.
    await c.network.host.stop();
    await Promise.all([a, b].map((one) => waitForLiveness(one, c, 'dead')));
    expect(a.network.peers.status(c.key.peerId)?.routable).toBe(false);
    expect(a.network.peers.liveness(b.key.peerId)).toBe('alive');
  });

  it('says in its hello that it accepts temporary segments, without which members of 0.6.0 do not fail over', async () => {
    const issuer = await TestCredentialIssuer.create();
    const coordinator = await hosts.start({ key: issuer.coordinator });
    await echoReleases(coordinator);
    let onHello = (_hello: unknown) => {};
    const hello = new Promise((resolve) => {
      onHello = resolve;
    });
    await serveChannel({ host: coordinator, clock }, nodeRegistrationChannel, async (channel) => {
      onHello(await channel.receive());
    });
    await startMember(issuer, 'Uppsala', coordinator.addresses());
    expect(await hello).toMatchObject({ kind: 'hello', readsGuests: true });
  });

  it('rejects a lease that was issued for another account or node', async () => {
    const issuer = await TestCredentialIssuer.create();
    const coordinator = await hosts.start({ key: issuer.coordinator });
    await echoReleases(coordinator);
    const a = await startMember(issuer, 'Uppsala');
    const account = '00000000000000a1';
    const hash = 'x'.repeat(60);
    let lease = '';
    await serveCalls({ host: coordinator, clock, log: silentLogger }, 'directory', [
      defineRpcHandler(accountDirectoryCalls.claim, async ({ email, username, passwordHash }) => ({
        account: { account, email, username, passwordHash, home: a.key.peerId, epoch: 3 },
        lease,
        handOff: 'x',
      })),
    ]);
    await a.network.host.connect(coordinator.peerId, coordinator.addresses(), AbortSignal.timeout(HANG_MS));
    const claim = () => a.network.directory.claim({ account, email: 'a@b.se', username: 'abc', passwordHash: hash });
    const issue = (change: object) =>
      issueLease(issuer.coordinator, { account, epoch: 3, node: a.key.peerId, ...change }, clock.now());
    lease = issue({ node: issuer.coordinator.peerId });
    await expect(claim()).rejects.toMatchObject({ code: 'trust/other-lease' });
    lease = issue({ account: '00000000000000a2' });
    await expect(claim()).rejects.toMatchObject({ code: 'trust/other-lease' });
    expect(a.leases.current(account)).toBeUndefined();
    lease = issue({});
    await claim();
    expect(a.leases.current(account)?.epoch).toBe(3);
  });
});
