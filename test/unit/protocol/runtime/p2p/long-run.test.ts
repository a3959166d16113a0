/** What only shows after hours, in larger networks, or on machines with several networks. */
import { once } from 'node:events';
import { connect as connectTcp, type Socket } from 'node:net';
import { Worker } from 'node:worker_threads';
import type { GossipSub } from '@libp2p/gossipsub';
import { afterEach, describe, expect, it, vi } from 'vitest';
import { sleep, systemClock } from '../../../../../protocol/runtime/clock.js';
import type { Host } from '../../../../../protocol/runtime/p2p/host.js';
import { createNode } from '../../../../../protocol/runtime/p2p/libp2p-node.js';
import { allowAllPeersGate } from '../../../../../protocol/trust/gater.js';
import { NodeKey } from '../../../../../protocol/trust/identity.js';
import { connect, Hosts, soon } from '../../../../fixtures/protocol/runtime/p2p/fixture.js';

const HOUR_MS = 3600 * 1000;
const hosts = new Hosts();
const undo: (() => unknown)[] = [];

afterEach(async () => {
  vi.useRealTimers();
  for (const one of undo.splice(0)) await one();
  await hosts.stop();
});

async function holders(host: Host, key: string): Promise<{ peer: string; addresses: string[] }[]> {
  const found: { peer: string; addresses: string[] }[] = [];
  for await (const provider of host.findProviders(key, soon())) found.push(provider);
  return found;
}

/** The routing table fills once the peers have identified each other, of which there is no event to wait on. */
async function provideUntilFound(holder: Host, seeker: Host, key: string): Promise<void> {
  for (let attempt = 0; attempt < 50; attempt++) {
    await holder.provide(key, soon());
    if ((await holders(seeker, key)).some(({ peer }) => peer === holder.peerId)) return;
    await sleep(systemClock, 100);
  }
  throw new Error('the holder was never found');
}

async function threeInALine(): Promise<[Host, Host, Host]> {
  const [a, b, c] = await hosts.members(3, { dht: true });
  if (a === undefined || b === undefined || c === undefined) throw new Error('three hosts');
  await connect(a, b);
  await connect(c, b);
  return [a, b, c];
}

describe('the DHT, hours later', () => {
  it('still names a holder with its addresses', async () => {
    const [a, , c] = await threeInALine();
    await provideUntilFound(a, c, 'a large blob');
    vi.useFakeTimers({ toFake: ['Date'], now: Date.now() + 11 * HOUR_MS });
    const found = await holders(c, 'a large blob');
    expect(found.find(({ peer }) => peer === a.peerId)?.addresses).toContain(a.addresses()[0]?.split('/p2p/')[0]);
  });

  it('is still asked when the clock was set back', async () => {
    const [a, , c] = await threeInALine();
    await provideUntilFound(a, c, 'before');
    vi.useFakeTimers({ toFake: ['Date'], now: Date.now() - HOUR_MS });
    for (const key of ['after', 'and again']) await provideUntilFound(a, c, key);
  });
});

it('a host takes a connection of each peer that it is told of, and a second one for a moment', async () => {
  const deps = { key: await NodeKey.generate(), gate: allowAllPeersGate };
  const node = await createNode(deps, { listen: [], announce: [], gossip: false, dht: false, peersMax: 4096 });
  const { components } = node as unknown as {
    components: { connectionManager: { getMaxConnections(): number } };
  };
  expect(components.connectionManager.getMaxConnections()).toBe(8192);
});

describe('gossip', () => {
  it('goes on after a peer was given everything that it had missed at once', async () => {
    const topic = '/galaxy/test/heartbeat/1';
    const start = async () => {
      const deps = { key: await NodeKey.generate(), gate: allowAllPeersGate };
      const options = { listen: ['/ip4/127.0.0.1/tcp/0'], announce: [], gossip: true, dht: false };
      const node = await createNode(deps, options);
      await node.start();
      undo.push(() => node.stop());
      const gossip = node.services.gossip as GossipSub;
      gossip.subscribe(topic);
      return { node, gossip };
    };
    const [there, back] = [await start(), await start()];
    const heard = new Set<string>();
    back.gossip.addEventListener('message', ({ detail }) => heard.add(Buffer.from(detail.data).toString().slice(0, 8)));
    const until = async (test: () => boolean, meanwhile: () => Promise<unknown> = async () => {}) => {
      for (let attempt = 0; !test(); attempt++) {
        if (attempt > 100) throw new Error(`heard only ${heard.size}`);
        await meanwhile();
        await sleep(systemClock, 50);
      }
    };
    // As many heartbeats as a hundred members send in the seconds that gossipsub remembers.
    const missed = Array.from({ length: 60 }, (_, index) => `missed${String(index).padStart(2, '0')}`);
    for (const word of missed) await there.gossip.publish(topic, Buffer.from(word.padEnd(1000)));
    await back.node.dial(there.node.getMultiaddrs(), { signal: soon() });
    await until(() => back.gossip.getSubscribers(topic).length > 0 && there.gossip.getSubscribers(topic).length > 0);
    // What a peer outside of the mesh asks for when it is told what there was.
    const inner = there.gossip as unknown as { mcache: { msgs: Map<string, unknown> } };
    const asking = back.gossip as unknown as { sendRpc(peer: string, rpc: object): boolean };
    const messageIDs = [...inner.mcache.msgs.keys()].map((id) => Buffer.from(id, 'base64'));
    expect(messageIDs).toHaveLength(missed.length);
    const control = { ihave: [], iwant: [{ messageIDs }], graft: [], prune: [], idontwant: [] };
    asking.sendRpc(there.node.peerId.toString(), { subscriptions: [], messages: [], control });
    await until(() => missed.every((word) => heard.has(word)));
    await until(
      () => heard.has('the next'),
      () => there.gossip.publish(topic, Buffer.from(`the next ${systemClock.monotonic()}`)),
    );
  });
});

/** An address that swallows what is sent to it, as a firewall does: its queue is full, and nobody takes from it. */
async function swallowing(host: string): Promise<string> {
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
  undo.push(
    () => first.destroy(),
    () => worker.terminate(),
  );
  return `/ip4/${host}/tcp/${port}`;
}

describe('a machine with several networks', () => {
  it('is reached although most of its addresses swallow what is sent to them', async () => {
    const [a, b] = await hosts.members(2);
    if (a === undefined || b === undefined) throw new Error('two hosts');
    const dead = await Promise.all(['127.0.0.3', '127.0.0.4', '127.0.0.5'].map(swallowing));
    await a.connect(b.peerId, [...dead, ...b.addresses()], soon());
    expect(a.isConnected(b.peerId)).toBe(true);
  });

  it('is reached although another one answers at one of its addresses', async () => {
    const [a, b, other] = await hosts.members(3);
    if (a === undefined || b === undefined || other === undefined) throw new Error('three hosts');
    const foreign = [a, other].flatMap((host) =>
      host.addresses().map((address) => address.split('/p2p/')[0] as string),
    );
    await a.connect(b.peerId, [...foreign, ...b.addresses()], soon());
    expect(a.isConnected(b.peerId)).toBe(true);
  });

  it('is said to be away when nobody answers anywhere', async () => {
    const [a, b] = await hosts.members(2);
    if (a === undefined || b === undefined) throw new Error('two hosts');
    const addresses = b.addresses();
    await b.stop();
    const nobody = ['/ip4/127.0.0.1/tcp/1', ...addresses];
    await expect(a.connect(b.peerId, nobody, soon())).rejects.toMatchObject({
      code: 'host/unreachable',
      message: expect.stringContaining('ECONNREFUSED'),
    });
  });
});
