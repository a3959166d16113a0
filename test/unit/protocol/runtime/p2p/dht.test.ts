import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { multiaddr } from '@multiformats/multiaddr';
import { CID } from 'multiformats/cid';
import { afterEach, describe, expect, it } from 'vitest';
import { sleep, systemClock } from '../../../../../protocol/runtime/clock.js';
import type { P2pHost } from '../../../../../protocol/runtime/p2p/host.js';
import { createLibp2pNode } from '../../../../../protocol/runtime/p2p/libp2p-node.js';
import { allowAllPeersGate } from '../../../../../protocol/trust/gater.js';
import { NodeKey } from '../../../../../protocol/trust/identity.js';
import { connect, hangTimeoutSignal, TestHostPool } from '../../../../fixtures/protocol/runtime/p2p/fixture.js';

const hosts = new TestHostPool();

afterEach(() => hosts.stop());

async function holders(host: P2pHost, key: string): Promise<{ peer: string; addresses: string[] }[]> {
  const found: { peer: string; addresses: string[] }[] = [];
  for await (const provider of host.findProviders(key, hangTimeoutSignal())) found.push(provider);
  return found;
}

/** Announces the key until `seeker` finds it. Polls because no event signals that the routing table is filled. */
async function provideUntilFound(holder: P2pHost, seeker: P2pHost, key: string) {
  for (let attempt = 0; attempt < 50; attempt++) {
    await holder.provide(key, hangTimeoutSignal());
    const found = await holders(seeker, key);
    if (found.some((provider) => provider.peer === holder.peerId)) return found;
    await sleep(systemClock, 100);
  }
  throw new Error('the holder was never found');
}

describe('the DHT', () => {
  it('finds a holder that the querying host is not connected to', async () => {
    const [a, b, c] = await hosts.members(3, { dht: true });
    if (a === undefined || b === undefined || c === undefined) throw new Error('three hosts');
    await connect(a, b);
    await connect(c, b);
    const found = await provideUntilFound(a, c, 'an account');
    const holder = found.find((provider) => provider.peer === a.peerId);
    expect(holder?.addresses.length).toBeGreaterThan(0);
    await c.connect(a.peerId, holder?.addresses ?? [], hangTimeoutSignal());
    expect(c.isConnected(a.peerId)).toBe(true);
  });

  it('finds a holder in a network of two', async () => {
    const [a, b] = await hosts.members(2, { dht: true });
    if (a === undefined || b === undefined) throw new Error('two hosts');
    await connect(a, b);
    const found = await provideUntilFound(a, b, 'a blob');
    expect(found.map((provider) => provider.peer)).toEqual([a.peerId]);
  });

  it('gets the record from the holder itself when other peers have lost it', async () => {
    const [a, b, c] = await hosts.members(3, { dht: true });
    if (a === undefined || b === undefined || c === undefined) throw new Error('three hosts');
    await connect(a, b);
    // Use a blob id, which has a BLAKE3 hash: kad-dht on its own supports only SHA-256 keys.
    const key = 'bafkr4idf7d5w7ktt7txca3cp67iogir6mozvlngi5yt4o2z4uveymgtwbi';
    await provideUntilFound(a, b, key);
    await b.stop();
    await connect(c, a);
    for (let attempt = 0; attempt < 50; attempt++) {
      const found = await holders(c, key);
      if (found.length > 0) return expect(found.map(({ peer }) => peer)).toEqual([a.peerId]);
      await sleep(systemClock, 100);
    }
    throw new Error('the holder was never found');
  });

  it('lets another implementation find a holder by the key that docs/design/protocol/README.md describes', async () => {
    const holder = await hosts.start({ dht: true });
    const key = { peerId: 'other', privateKey: (await NodeKey.generate()).privateKey };
    const options = { listen: [], announce: [], keptPorts: undefined, gossip: false, dht: true };
    const other = await createLibp2pNode({ key, gate: allowAllPeersGate }, options);
    await other.start();
    try {
      await other.dial(holder.addresses().map((address) => multiaddr(address)));
      const specification = readFileSync(
        join(import.meta.dirname, '../../../../../docs/design/protocol/README.md'),
        'utf8',
      );
      const [, name, digest] = /For `(account\/\w+)` the 32 bytes are\s+`(\w{64})`/.exec(specification) ?? [];
      const cid = CID.decode(Buffer.from(`01551220${digest}`, 'hex'));
      for (let attempt = 0; attempt < 50; attempt++) {
        await holder.provide(name ?? '', hangTimeoutSignal());
        for await (const event of other.services.dht?.findProviders(cid, { signal: hangTimeoutSignal() }) ?? []) {
          if (event.name !== 'PROVIDER') continue;
          return expect(event.providers.map(({ id }) => id.toString())).toEqual([holder.peerId]);
        }
        await sleep(systemClock, 100);
      }
      throw new Error('the holder was never found');
    } finally {
      await other.stop();
    }
  });

  it('finds no holder for an unknown key', async () => {
    const [a, b] = await hosts.members(2, { dht: true });
    if (a === undefined || b === undefined) throw new Error('two hosts');
    await connect(a, b);
    expect(await holders(a, 'nothing')).toEqual([]);
  });

  it('lets a host without peers announce a key, and finds no other holder', async () => {
    const [only] = await hosts.members(1, { dht: true });
    if (only === undefined) throw new Error('one host');
    const key = 'mine';
    await only.provide(key, hangTimeoutSignal());
    expect((await holders(only, key)).filter((provider) => provider.peer !== only.peerId)).toEqual([]);
  });

  it('is not available on a lobby host', async () => {
    const lobby = await hosts.start();
    await expect(lobby.provide('x', hangTimeoutSignal())).rejects.toMatchObject({ code: 'host/no-dht' });
  });
});
