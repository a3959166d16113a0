/** Tests libp2p behaviour that appears only after hours, in large networks, or on machines with several interfaces. */
import { once } from 'node:events';
import { connect as connectTcp, type Socket } from 'node:net';
import { Worker } from 'node:worker_threads';
import type { GossipSub } from '@libp2p/gossipsub';
import { afterEach, describe, expect, it, vi } from 'vitest';
import { sleep, systemClock } from '../../../../../protocol/runtime/clock.js';
import type { P2pHost } from '../../../../../protocol/runtime/p2p/host.js';
import { createLibp2pNode } from '../../../../../protocol/runtime/p2p/libp2p-node.js';
import { allowAllPeersGate } from '../../../../../protocol/trust/gater.js';
import { NodeKey } from '../../../../../protocol/trust/identity.js';
import { connect, hangTimeoutSignal, TestHostPool } from '../../../../fixtures/protocol/runtime/p2p/fixture.js';

const HOUR_MS = 3600 * 1000;
const hosts = new TestHostPool();
const cleanups: (() => unknown)[] = [];

afterEach(async () => {
  vi.useRealTimers();
  for (const one of cleanups.splice(0)) await one();
  await hosts.stop();
});

async function holders(host: P2pHost, key: string): Promise<{ peer: string; addresses: string[] }[]> {
  const found: { peer: string; addresses: string[] }[] = [];
  for await (const provider of host.findProviders(key, hangTimeoutSignal())) found.push(provider);
  return found;
}

/** Announces the key until `seeker` finds it. Polls because no event signals that the routing table is filled. */
async function provideUntilFound(holder: P2pHost, seeker: P2pHost, key: string): Promise<void> {
  for (let attempt = 0; attempt < 50; attempt++) {
    await holder.provide(key, hangTimeoutSignal());
    if ((await holders(seeker, key)).some(({ peer }) => peer === holder.peerId)) return;
    await sleep(systemClock, 100);
  }
  throw new Error('the holder was never found');
}

async function threeInALine(): Promise<[P2pHost, P2pHost, P2pHost]> {
  const [a, b, c] = await hosts.members(3, { dht: true });
  if (a === undefined || b === undefined || c === undefined) throw new Error('three hosts');
  await connect(a, b);
  await connect(c, b);
  return [a, b, c];
}

describe('the DHT, hours later', () => {
  it('still returns a holder with its addresses', async () => {
    const [a, , c] = await threeInALine();
    await provideUntilFound(a, c, 'a large blob');
    vi.useFakeTimers({ toFake: ['Date'], now: Date.now() + 11 * HOUR_MS });
    const found = await holders(c, 'a large blob');
    expect(found.find(({ peer }) => peer === a.peerId)?.addresses).toContain(a.addresses()[0]?.split('/p2p/')[0]);
  });

  it('still works after the clock was set back', async () => {
    const [a, , c] = await threeInALine();
    await provideUntilFound(a, c, 'before');
    vi.useFakeTimers({ toFake: ['Date'], now: Date.now() - HOUR_MS });
    for (const key of ['after', 'and again']) await provideUntilFound(a, c, key);
  });
});

it('a host allows two connections per expected peer', async () => {
  const deps = { key: await NodeKey.generate(), gate: allowAllPeersGate };
  const node = await createLibp2pNode(deps, {
    listen: [],
    announce: [],
    keptPorts: undefined,
    gossip: false,
    dht: false,
    peersMax: 4096,
  });
  const { components } = node as unknown as {
    components: { connectionManager: { getMaxConnections(): number } };
  };
  expect(components.connectionManager.getMaxConnections()).toBe(8192);
});

describe('gossip', () => {
  it('continues after a peer has received all missed messages in one burst', async () => {
    const topic = '/galaxy/test/changes/1';
    const start = async () => {
      const deps = { key: await NodeKey.generate(), gate: allowAllPeersGate };
      const options = {
        listen: ['/ip4/127.0.0.1/tcp/0'],
        announce: [],
        keptPorts: undefined,
        gossip: true,
        dht: false,
      };
      const node = await createLibp2pNode(deps, options);
      await node.start();
      cleanups.push(() => node.stop());
      const gossip = node.services.gossip as GossipSub;
      gossip.subscribe(topic);
      return { node, gossip };
    };
    const [there, back] = [await start(), await start()];
    const received = new Set<string>();
    back.gossip.addEventListener('message', ({ detail }) =>
      received.add(Buffer.from(detail.data).toString().slice(0, 8)),
    );
    const until = async (test: () => boolean, meanwhile: () => Promise<unknown> = async () => {}) => {
      for (let attempt = 0; !test(); attempt++) {
        if (attempt > 100) throw new Error(`heard only ${received.size}`);
        await meanwhile();
        await sleep(systemClock, 50);
      }
    };
    // Publish as many heartbeats as a hundred members send within gossipsub's cache window.
    const missed = Array.from({ length: 60 }, (_, index) => `missed${String(index).padStart(2, '0')}`);
    for (const text of missed) await there.gossip.publish(topic, Buffer.from(text.padEnd(1000)));
    await back.node.dial(there.node.getMultiaddrs(), { signal: hangTimeoutSignal() });
    await until(() => back.gossip.getSubscribers(topic).length > 0 && there.gossip.getSubscribers(topic).length > 0);
    // Send the IWANT request that a peer outside the mesh sends after an IHAVE.
    const inner = there.gossip as unknown as { mcache: { msgs: Map<string, unknown> } };
    const asking = back.gossip as unknown as { sendRpc(peer: string, rpc: object): boolean };
    const messageIDs = [...inner.mcache.msgs.keys()].map((id) => Buffer.from(id, 'base64'));
    expect(messageIDs).toHaveLength(missed.length);
    const control = { ihave: [], iwant: [{ messageIDs }], graft: [], prune: [], idontwant: [] };
    asking.sendRpc(there.node.peerId.toString(), { subscriptions: [], messages: [], control });
    await until(() => missed.every((text) => received.has(text)));
    await until(
      () => received.has('the next'),
      () => there.gossip.publish(topic, Buffer.from(`the next ${systemClock.monotonic()}`)),
    );
  });
});

/** Returns an address that never responds, like a firewall that drops packets: its listener accepts no connections. */
async function createBlackHole(host: string): Promise<string> {
  const code = `
    const { parentPort, workerData } = require('node:worker_threads');
    const server = require('node:net').createServer();
    server.listen({ host: workerData, port: 0, backlog: 1 }, () => {
      parentPort.postMessage(server.address().port);
      Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0);
    });`;
  const worker = new Worker(code, { eval: true, workerData: host });
  const [port] = (await once(worker, 'message')) as [number];
  const first: Socket = connectTcp({ host, port });
  first.on('error', () => {});
  await once(first, 'connect');
  cleanups.push(
    () => first.destroy(),
    () => worker.terminate(),
  );
  return `/ip4/${host}/tcp/${port}`;
}

describe('a machine with several addresses', () => {
  it('is reached although most of its addresses never respond', async () => {
    const [a, b] = await hosts.members(2);
    if (a === undefined || b === undefined) throw new Error('two hosts');
    const dead = await Promise.all(['127.0.0.3', '127.0.0.4', '127.0.0.5'].map(createBlackHole));
    await a.connect(b.peerId, [...dead, ...b.addresses()], hangTimeoutSignal());
    expect(a.isConnected(b.peerId)).toBe(true);
  });

  it('is reached although another peer responds at one of its addresses', async () => {
    const [a, b, other] = await hosts.members(3);
    if (a === undefined || b === undefined || other === undefined) throw new Error('three hosts');
    const foreign = [a, other].flatMap((host) =>
      host.addresses().map((address) => address.split('/p2p/')[0] as string),
    );
    await a.connect(b.peerId, [...foreign, ...b.addresses()], hangTimeoutSignal());
    expect(a.isConnected(b.peerId)).toBe(true);
  });

  it('is reported as unreachable when no address accepts the connection', async () => {
    const [a, b] = await hosts.members(2);
    if (a === undefined || b === undefined) throw new Error('two hosts');
    const addresses = b.addresses();
    await b.stop();
    const nobody = ['/ip4/127.0.0.1/tcp/1', ...addresses];
    await expect(a.connect(b.peerId, nobody, hangTimeoutSignal())).rejects.toMatchObject({
      code: 'host/unreachable',
      message: expect.stringContaining('ECONNREFUSED'),
    });
  });
});
