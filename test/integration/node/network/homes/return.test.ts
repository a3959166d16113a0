import { afterEach, describe, expect, it } from 'vitest';
import { HANG_MS } from '../../../../support/deadlines.js';
import { HOMES_TEST_ACCOUNT_ID, HomesTestCluster, waitForClusterState } from '../../../../support/homes-cluster.js';

let world: HomesTestCluster;
afterEach(() => world.end());

const haveSameLog = async (...nodes: { seqs(): Promise<Record<string, number>> }[]) => {
  const [first, ...others] = await Promise.all(nodes.map((node) => node.seqs()));
  return others.every((one) => JSON.stringify(one) === JSON.stringify(first));
};

describe('a node that returns after its accounts have moved', () => {
  it('sends its unreplicated data to the new home node, which renumbers items and copies blobs without duplicates', async () => {
    world = await HomesTestCluster.create();
    const { repository } = world;
    const a = await world.node('Uppsala');
    const b = await world.node('Freiburg');
    await world.meet();
    await a.createAccount(1);
    await a.addDataset('00000000000000c1', 'safe');
    await waitForClusterState(world, 'the first dataset is safe', () => a.safeBlobs() === 1);
    await a.logReplicator.flushed(AbortSignal.timeout(HANG_MS));

    // Pause replication, so that the next dataset exists only on this node when it stops.
    a.logReplicator.setPaused(true);
    a.blobReplicator.setPaused(true);
    const only = await a.addDataset('00000000000000c2', 'only at Uppsala');
    await a.stop();
    await waitForClusterState(world, 'the old home node is disconnected', () => !b.host.isConnected(a.key.peerId));

    await b.homes.adopt(HOMES_TEST_ACCOUNT_ID, a.key.peerId, world.lease(HOMES_TEST_ACCOUNT_ID, 2, b));
    expect(await b.hids()).toEqual({ safe: 1 });
    const mine = await b.addDataset('00000000000000c3', 'made at Freiburg');
    expect(mine.hid).toBe(only.hid);

    await a.start();
    await world.meet();
    // The restart has unpaused both replicators.
    await a.homes.reconcile(new Map(), async () => ({ home: b.key.peerId, epoch: 2 }));
    expect(a.homes.status(HOMES_TEST_ACCOUNT_ID)).toEqual({ at: 'elsewhere', home: b.key.peerId });
    await expect(a.log.append(HOMES_TEST_ACCOUNT_ID, () => [])).rejects.toMatchObject({ code: 'log/not-home' });

    await waitForClusterState(
      world,
      'every history item has a unique number',
      async () => new Set(Object.values(await b.hids())).size === 3,
    );
    expect(Object.keys(await b.hids()).sort()).toEqual(['made at Freiburg', 'only at Uppsala', 'safe']);
    await waitForClusterState(world, 'all blobs are safe', () => b.safeBlobs() === 3);
    expect(repository.blobs.has(only.blob)).toBe(true);
    await waitForClusterState(world, 'all have the same log', () => haveSameLog(a, b, repository));
    expect(await a.hids()).toEqual(await b.hids());
    expect(a.leases.toGive()).toEqual([]);
    expect(b.told).toEqual([`adopted ${HOMES_TEST_ACCOUNT_ID} from another`, `adopted ${HOMES_TEST_ACCOUNT_ID}`]);
    expect(a.told).toEqual([`released ${HOMES_TEST_ACCOUNT_ID}`]);
  });

  it('retains unreplicated entries across restarts until the new home node is reachable', async () => {
    world = await HomesTestCluster.create();
    const a = await world.node('Uppsala');
    const b = await world.node('Freiburg');
    await world.meet();
    await a.createAccount(1);
    await a.addDataset('00000000000000c1', 'safe');
    await a.logReplicator.flushed(AbortSignal.timeout(HANG_MS));
    a.logReplicator.setPaused(true);
    await a.addDataset('00000000000000c2', 'only at Uppsala');
    await a.stop();
    await waitForClusterState(world, 'the old home node is disconnected', () => !b.host.isConnected(a.key.peerId));
    await b.homes.adopt(HOMES_TEST_ACCOUNT_ID, undefined, world.lease(HOMES_TEST_ACCOUNT_ID, 2, b));
    await b.stop();

    await a.start();
    await a.homes.reconcile(new Map(), async () => ({ home: b.key.peerId, epoch: 2 }));
    await a.restart();
    expect(a.leases.toGive()).toMatchObject([{ account: HOMES_TEST_ACCOUNT_ID, home: b.key.peerId }]);
    await b.start();
    await world.meet(a, b);
    await waitForClusterState(world, 'the new home has it', async () => 'only at Uppsala' in (await b.hids()));
    await waitForClusterState(world, 'nothing is owed', () => a.leases.toGive().length === 0);
  });
});

describe('a new home node', () => {
  it("replicates the former home node's segments to its own log partners", async () => {
    world = await HomesTestCluster.create();
    const a = await world.node('Uppsala');
    await world.meet();
    await a.createAccount(1);
    await a.addDataset('00000000000000c1', 'safe');
    await a.logReplicator.flushed(AbortSignal.timeout(HANG_MS));
    // The other nodes join only now, so the repository has the only other copy of the log.
    const b = await world.node('Freiburg');
    const c = await world.node('Melbourne');
    await world.meet(b, world.repository);
    await a.stop();
    await b.homes.adopt(HOMES_TEST_ACCOUNT_ID, undefined, world.lease(HOMES_TEST_ACCOUNT_ID, 2, b));
    await b.addDataset('00000000000000c2', 'made at Freiburg');
    expect(await c.seqs()).toEqual({});
    await world.meet(b, c);
    await waitForClusterState(world, 'its partner has it all', () => haveSameLog(b, c, world.repository));
    expect(Object.keys(await c.hids()).sort()).toEqual(['made at Freiburg', 'safe']);
    // The confirmations are persisted, so the log is not offered again after a restart.
    await b.restart();
    await world.meet(b, c, world.repository);
    let offers = 0;
    const { lanes } = b;
    const offer = lanes.offerAccount.bind(lanes);
    lanes.offerAccount = (...args) => {
      offers += 1;
      return offer(...args);
    };
    await b.logReplicator.flushed(AbortSignal.timeout(HANG_MS));
    expect(offers).toBe(0);
  });

  it('discovers existing holders of the blobs instead of sending or fetching them', async () => {
    world = await HomesTestCluster.create();
    const a = await world.node('Uppsala');
    const c = await world.node('Melbourne');
    await world.meet();
    await a.createAccount(1);
    const { blob } = await a.addDataset('00000000000000c1', 'safe');
    await waitForClusterState(world, 'the blob is safe', () => a.safeBlobs() === 1);
    await a.logReplicator.flushed(AbortSignal.timeout(HANG_MS));
    await a.stop();
    const b = await world.node('Freiburg');
    await world.meet();
    await b.homes.adopt(HOMES_TEST_ACCOUNT_ID, a.key.peerId, world.lease(HOMES_TEST_ACCOUNT_ID, 2, b));
    await waitForClusterState(world, 'it is known to be safe', () => b.safeBlobs() === 1);
    expect(b.blobs.has(blob)).toBe(false);
    expect(b.lanes.fetched).toEqual({ asked: 0, dht: 0 });
    expect(c.blobs.has(blob)).toBe(true);
  });

  it('completes an interrupted adoption at its next start', async () => {
    world = await HomesTestCluster.create();
    const a = await world.node('Uppsala');
    const b = await world.node('Freiburg');
    await world.meet();
    await a.createAccount(1);
    await a.addDataset('00000000000000c1', 'safe');
    await a.logReplicator.flushed(AbortSignal.timeout(HANG_MS));
    b.followerFails = true;
    await expect(
      b.homes.adopt(HOMES_TEST_ACCOUNT_ID, a.key.peerId, world.lease(HOMES_TEST_ACCOUNT_ID, 2, b)),
    ).rejects.toThrow('a follower fails');
    expect(b.homes.status(HOMES_TEST_ACCOUNT_ID)).toEqual({ at: 'arriving' });
    await b.stop();
    b.followerFails = false;
    await b.start();
    await b.homes.whenHere(HOMES_TEST_ACCOUNT_ID);
    expect(b.told).toEqual([`adopted ${HOMES_TEST_ACCOUNT_ID}`]);
    await waitForClusterState(
      world,
      'the ledger tracks the blobs of the account',
      () => b.ledger.count(1, () => undefined).atRisk.blobs > 0,
    );
  });
});
