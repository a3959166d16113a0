import { randomBytes } from 'node:crypto';
import { afterEach, beforeEach, describe, expect, it, vi } from 'vitest';
import { fastChannelNegotiation } from '../../../../protocol/blobs/fast-channel-messages.js';
import { encodeBlobRequest, readBlobPushConfirmations, readOfferReply } from '../../../../protocol/blobs/frames.js';
import { CONNECTIONS_PER_FAST_CHANNEL_MAX, type P2pByteStream } from '../../../../protocol/runtime/p2p/host.js';
import { FrameReader, writeFrame } from '../../../../protocol/wire/bulk.js';
import { openChannel } from '../../../../protocol/wire/channel.js';
import {
  FAST_CHANNEL_DIAL_TIMEOUT_MS,
  FAST_CHANNEL_OPEN_FAILED_BACKOFF_MS,
  FAST_CHANNEL_TRANSFER_BYTES_MIN,
  LIBP2P_PROTOCOLS,
} from '../../../../protocol/wire/limits.js';
import { BlobPiece } from '../../../../protocol/wire/messages/blob.pb.js';
import {
  generateTestBytes,
  MiB,
  putTestBlob,
  readManifestBytes,
  readStreamToBuffer,
} from '../../../fixtures/protocol/blobs/fixture.js';
import { connect, hangTimeoutSignal } from '../../../fixtures/protocol/runtime/p2p/fixture.js';
import { HANG_MS } from '../../../support/deadlines.js';
import { FastChannelFixture, type FastChannelTestNode } from './channel-fixture.js';

const BYTES = generateTestBytes(FAST_CHANNEL_TRANSFER_BYTES_MIN + 6 * MiB + 5);

let net: FastChannelFixture;

beforeEach(() => {
  net = new FastChannelFixture();
});
afterEach(() => net.remove());

const until = (assertion: () => void) => vi.waitFor(assertion, { timeout: HANG_MS, interval: 5 });

async function pair(
  options: { hasLane?: boolean } = {},
): Promise<{ home: FastChannelTestNode; holder: FastChannelTestNode }> {
  const [home, holder] = [await net.node(), await net.node(options)];
  await connect(home.host, holder.host);
  return { home, holder };
}

async function pairWithBlob(options: { hasLane?: boolean } = {}) {
  const { home, holder } = await pair(options);
  return { home, holder, id: (await putTestBlob(home.blobs, BYTES, MiB)).blob };
}

async function expectIntact(node: FastChannelTestNode, id: string): Promise<void> {
  expect(Buffer.compare(await readStreamToBuffer(node.blobs.read(id)), BYTES)).toBe(0);
}

/**
 * Pauses the node's writes until the fast transfer channel opens. Otherwise the fetch could finish over libp2p before a
 * slow handshake does.
 */
function pauseWritesUntilChannel(node: FastChannelTestNode): void {
  let writes = 0;
  node.fixture.beforeWrite = async (bytes) => {
    if (bytes === MiB && ++writes === 5) await until(() => expect(node.lanes()?.opened.dialled).toBe(1));
  };
}

describe('the fast transfer channel', () => {
  it('carries a large push: the receiver dials, the rate limit applies, and nothing stays open', async () => {
    const { home, holder, id } = await pairWithBlob();
    let paced = 0;
    const pace = async (bytes: number) => {
      paced += bytes;
    };
    expect(await home.push(holder.peer, id, pace)).toMatchObject({ held: true, sent: true });
    await expectIntact(holder, id);
    expect(holder.lanes()?.opened).toEqual({ dialled: 1, accepted: 0 });
    expect(holder.lanes()?.bytes.received).toBeGreaterThan(BYTES.length);
    expect(paced).toBeGreaterThan(BYTES.length);
    for (const { host } of [home, holder]) {
      await until(() => expect(host.figures?.()).toMatchObject({ streams: 0, lanes: { open: 0, missed: 0 } }));
    }
  });

  it('carries a large fetch', async () => {
    const { home, holder, id } = await pairWithBlob();
    pauseWritesUntilChannel(holder);
    await holder.fetcher.fetch({ id, sources: [home] });
    await expectIntact(holder, id);
    expect(holder.lanes()?.bytes.received).toBeGreaterThan(4 * MiB);
    await until(() => expect(home.host.figures?.()).toMatchObject({ streams: 0, lanes: { open: 0 } }));
    expect(holder.lanes()?.missed).toBe(0);
  });

  it('is not used for a small blob', async () => {
    const { home, holder } = await pair();
    expect(await home.push(holder.peer, (await putTestBlob(home.blobs, generateTestBytes(MiB))).blob)).toMatchObject({
      held: true,
    });
    expect(home.firewall.tries + holder.firewall.tries).toBe(0);
  });

  it("is dialled by the sender when the receiver's dial times out, and the receiver then backs off", async () => {
    const { home, holder, id } = await pairWithBlob();
    home.firewall.tls = 'is swallowed';
    const pushed = home.push(holder.peer, id);
    await until(() => expect(home.firewall.tries).toBe(1));
    net.clock.advance(FAST_CHANNEL_DIAL_TIMEOUT_MS);
    expect(await pushed).toMatchObject({ held: true, sent: true });
    await expectIntact(holder, id);
    await home.push(holder.peer, id);
    expect(holder.lanes()?.opened).toEqual({ dialled: 0, accepted: 2 });
    expect(home.firewall.tries).toBe(1);
  });
});

describe('a large blob stays on libp2p', () => {
  it('when neither side can connect, and both back off before retrying', async () => {
    const { home, holder, id } = await pairWithBlob();
    home.firewall.tls = holder.firewall.tls = 'is refused';
    expect(await home.push(holder.peer, id)).toMatchObject({ held: true, sent: true });
    await expectIntact(holder, id);
    await home.push(holder.peer, id);
    expect([home.firewall.tries, holder.firewall.tries, home.lanes()?.missed]).toEqual([1, 1, 1]);
    home.firewall.tls = 'passes';
    net.clock.advance(FAST_CHANNEL_OPEN_FAILED_BACKOFF_MS);
    await home.push(holder.peer, id);
    expect(holder.lanes()?.opened.dialled).toBe(1);
  });

  it('in both directions when the peer has no fast transfer channel', async () => {
    const { home, holder, id } = await pairWithBlob({ hasLane: false });
    expect(await home.push(holder.peer, id)).toMatchObject({ held: true, sent: true });
    expect(home.fastLane.mayOpen(holder.peer)).toBe(false);
    const third = await net.node();
    await third.fetcher.fetch({ id, sources: [{ peer: holder.peer, addresses: holder.host.addresses() }] });
    await expectIntact(third, id);
    expect([home, holder, third].map(({ firewall }) => firewall.tries)).toEqual([0, 0, 0]);
  });
});

describe('a fast transfer channel that breaks during a transfer', () => {
  it('fails a push, which resumes over libp2p on the next attempt', async () => {
    const { home, holder, id } = await pairWithBlob();
    home.firewall.onTls = (_bytes, passed) => passed < 5 * MiB;
    await expect(home.push(holder.peer, id)).rejects.toThrow();
    expect(holder.blobs.has(id)).toBe(false);
    await until(() => expect(home.lanes()?.missed).toBe(1));
    await until(async () => expect(await home.push(holder.peer, id)).toMatchObject({ held: true }));
    await expectIntact(holder, id);
    expect(home.firewall.tries).toBe(1);
  });

  it('does not fail a fetch when a bit is flipped in transit', async () => {
    const { home, holder, id } = await pairWithBlob();
    pauseWritesUntilChannel(holder);
    home.firewall.onTls = (bytes, passed) => {
      if (passed > 2 * MiB) bytes[0] = (bytes[0] as number) ^ 1;
      return true;
    };
    await holder.fetcher.fetch({ id, sources: [home] });
    await expectIntact(holder, id);
    expect([holder.lanes()?.missed, holder.wrong]).toEqual([1, []]);
  });
});

describe('an open fast transfer channel', () => {
  it('never writes a corrupt chunk to disk', async () => {
    const { home, holder } = await pair();
    const { blob: id, size } = await putTestBlob(home.blobs, generateTestBytes(2 * MiB));
    const channel = (await home.fastLane.open(holder.peer, 'sender')) as P2pByteStream;
    const reader = new FrameReader(channel);
    const items = [{ id, size, manifest: await readManifestBytes(home.blobs, id) }];
    await writeFrame(channel, encodeBlobRequest({ kind: 'offer', items }));
    await readOfferReply(reader, [size]);
    await writeFrame(channel, BlobPiece.encode({ item: 0, chunk: 1 }));
    await channel.write(generateTestBytes(MiB, 2));
    expect(await readBlobPushConfirmations(reader)).toMatchObject([{ failure: { code: 'blobs/wrong-bytes' } }]);
    expect(holder.wrong).toEqual([{ peer: home.peer, id, chunk: 1 }]);
  });

  it.each(['home', 'holder'] as const)('closes when the %s disconnects from libp2p', async (who) => {
    const nodes = await pair();
    const { home, holder } = nodes;
    const channel = (await home.fastLane.open(holder.peer, 'sender')) as P2pByteStream;
    await nodes[who].host.disconnect((who === 'home' ? holder : home).peer);
    await until(() => expect([channel.closed, home.lanes()?.open, holder.lanes()?.open]).toEqual([true, 0, 0]));
  });

  it('closes when the peer closes only the negotiation stream', async () => {
    const { home, holder } = await pair();
    const control = await openChannel(home.host, holder.peer, fastChannelNegotiation);
    const [name, key] = [randomBytes(16).toString('hex'), randomBytes(32).toString('hex')];
    await control.send({ type: 'ask', receives: true, name, key, addresses: [] });
    const theirs = await control.receive();
    if (theirs?.type !== 'agree') throw new Error('the holder does not agree');
    const pass = { ...theirs, key: Buffer.from(theirs.key, 'hex') };
    await home.host.lanes?.dial(holder.peer, LIBP2P_PROTOCOLS.blob, pass, hangTimeoutSignal());
    await control.send({ type: 'dialled', ok: true });
    await until(() => expect(holder.lanes()?.open).toBe(1));
    await control.close();
    await until(() => expect(holder.lanes()?.open).toBe(0));
  });
});

describe('on a high-latency link', () => {
  async function highLatencyPair() {
    const nodes = await pairWithBlob();
    for (const { host } of [nodes.home, nodes.holder])
      Object.assign(host.lanes ?? {}, { stripesFor: () => CONNECTIONS_PER_FAST_CHANNEL_MAX });
    return nodes;
  }

  it.each(['passes', 'is refused'] as const)(
    'a push uses several connections when TLS to the sender %s',
    async (tls) => {
      const { home, holder, id } = await highLatencyPair();
      home.firewall.tls = tls;
      expect(await home.push(holder.peer, id)).toMatchObject({ held: true, sent: true });
      await expectIntact(holder, id);
      expect((tls === 'passes' ? home : holder).firewall.tries).toBe(CONNECTIONS_PER_FAST_CHANNEL_MAX);
      expect(holder.lanes()?.bytes.received).toBeGreaterThan(BYTES.length);
      for (const node of [home, holder]) await until(() => expect(node.lanes()).toMatchObject({ open: 0, missed: 0 }));
    },
  );

  it('a fetch continues over libp2p when one of the connections is cut', async () => {
    const { home, holder, id } = await highLatencyPair();
    let cuts = 0;
    home.firewall.onTls = (_bytes, passed) => passed < MiB / 2 || cuts++ > 0;
    pauseWritesUntilChannel(holder);
    await holder.fetcher.fetch({ id, sources: [{ peer: home.peer }] });
    await expectIntact(holder, id);
    expect(cuts).toBeGreaterThan(0);
    for (const node of [home, holder]) await until(() => expect(node.lanes()?.open).toBe(0));
  });
});
