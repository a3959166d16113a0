import { randomBytes } from 'node:crypto';
import { brotliCompressSync, constants } from 'node:zlib';
import { afterEach, beforeEach, describe, expect, it, vi } from 'vitest';
import { readPlainChunk } from '../../../../protocol/blobs/chunk-codec.js';
import { ChunkPacker } from '../../../../protocol/blobs/chunk-packer.js';
import {
  encodeBlobPushConfirmations,
  encodeBlobRequest,
  encodeChunkHeader,
  readBlobGetReply,
  readBlobPushConfirmations,
  readBlobRequest,
  readChunkHeader,
  readOfferReply,
} from '../../../../protocol/blobs/frames.js';
import { manifestToBytes } from '../../../../protocol/blobs/manifest.js';
import { createDeferred } from '../../../../protocol/runtime/waiting/deferred.js';
import { FrameReader, writeFrame } from '../../../../protocol/wire/bulk.js';
import { LIBP2P_PROTOCOL_LIMITS, LIBP2P_PROTOCOLS } from '../../../../protocol/wire/limits.js';
import { BlobOfferReply } from '../../../../protocol/wire/messages/blob.pb.js';
import { MiB, putTestBlob, readStreamToBuffer } from '../../../fixtures/protocol/blobs/fixture.js';
import { TransferFixture, type TransferNode } from '../../../fixtures/protocol/blobs/transfer-fixture.js';
import { ManualClock } from '../../../support/manual-clock.js';
import { createMemoryStreamPair } from '../../../support/memory-streams.js';

let net: TransferFixture;
let home: TransferNode;
let holder: TransferNode;
let wireBytes: number;

beforeEach(async () => {
  net = new TransferFixture();
  home = await net.node('home');
  holder = await net.node('holder');
  home.roundTripMs = 150;
  watchWire();
});

afterEach(() => net.remove());

/** Counts what the home sends from now on, and lets `change` damage it. */
function watchWire(change = (bytes: Uint8Array, _at: number) => bytes): void {
  wireBytes = 0;
  net.network.onTheWire('home', 'holder', (bytes, at) => {
    wireBytes += bytes.length;
    return change(bytes, at);
  });
}

/** Text that packs to a little over half of its size. */
const createText = (length: number) => Buffer.from(randomBytes(length).toString('hex')).subarray(0, length);
const store = async (bytes: Uint8Array) => (await putTestBlob(home.blobs, bytes, MiB)).blob;
const holds = async (id: string, bytes: Buffer) => bytes.equals(await readStreamToBuffer(holder.blobs.read(id)));
const packQuickly = (bytes: Uint8Array) =>
  brotliCompressSync(bytes, { params: { [constants.BROTLI_PARAM_QUALITY]: 2 } });

async function push(...ids: string[]): Promise<void> {
  const refusal = (await home.push('holder', ids)).find(({ held }) => !held);
  if (refusal !== undefined) throw new Error(JSON.stringify(refusal));
}

async function fetch(...ids: string[]): Promise<void> {
  const sources = [{ peer: 'home' }];
  await Promise.all(ids.map((id) => holder.fetcher.fetch({ id, sizeHint: home.blobs.size(id), sources })));
}

async function openStream(from: TransferNode, to: string) {
  const stream = await from.host.openStream(to, LIBP2P_PROTOCOLS.blob, new AbortController().signal);
  return { stream, reader: new FrameReader(stream) };
}

describe.each([
  ['push', push],
  ['fetch', fetch],
])('a %s over a distance', (_, transfer) => {
  it.each([
    ['a large file', [5.5 * MiB]],
    ['a batch of small files', [0, 10, ...Array<number>(40).fill(20_000), 200_000]],
  ])('packs %s, and stores the plain bytes', async (_, sizes) => {
    const texts = sizes.map(createText);
    const ids = await Promise.all(texts.map(store));
    await transfer(...ids);
    expect(wireBytes).toBeLessThan(0.6 * Buffer.concat(texts).length);
    for (const [index, id] of ids.entries()) expect(await holds(id, texts[index] as Buffer)).toBe(true);
  });

  it('decides for each chunk', async () => {
    const bytes = Buffer.concat([randomBytes(MiB), createText(MiB), randomBytes(MiB), createText(100)]);
    const id = await store(bytes);
    await transfer(id);
    expect(wireBytes / MiB).toBeCloseTo(2.5, 1);
    expect(await holds(id, bytes)).toBe(true);
  });

  it('resumes after an interruption', async () => {
    const bytes = createText(10 * MiB);
    const id = await store(bytes);
    net.network.onTheWire('home', 'holder', (sent, at) => {
      if (at < 4 * MiB) return sent;
      throw new Error('the link broke');
    });
    await expect(transfer(id)).rejects.toThrow();
    await net.network.quiet();
    await holder.fetcher.stop();
    await holder.serve();
    const partial = await holder.blobs.partial(id, manifestToBytes(await home.blobs.manifest(id)));
    const missingCount = [...partial.missing()].length;
    await partial.release();
    expect(missingCount).toBeLessThan(6);
    watchWire();
    await transfer(id);
    // A new fetcher asks for the first four chunks before it knows what it has.
    expect(wireBytes).toBeLessThan((missingCount + (transfer === fetch ? 4 : 0)) * 0.6 * MiB);
    expect(await holds(id, bytes)).toBe(true);
  });

  it.each([3 * MiB, 20_000])('reports corrupt packed bytes in a file of %i bytes, and stores nothing', async (size) => {
    const id = await store(createText(size));
    watchWire((bytes) => (bytes.length < 5000 ? bytes : Uint8Array.from(bytes).fill(0xff, 20, 2000)));
    await expect(transfer(id)).rejects.toThrow('does not match its hash');
    expect(holder.wrong[0]).toMatchObject({ peer: 'home', id });
    expect(holder.blobs.has(id)).toBe(false);
  });

  it('sends plain bytes to a near peer instead', async () => {
    home.roundTripMs = 1;
    await transfer(await store(createText(2 * MiB)));
    expect(wireBytes).toBeGreaterThan(2 * MiB);
  });
});

it('charges a bandwidth limit for the bytes on the wire', async () => {
  let charged = 0;
  home.pace = async (bytes) => {
    charged += bytes;
  };
  await push(await store(createText(2 * MiB)));
  expect(charged).toBeLessThan(1.2 * MiB);
  expect(wireBytes - charged).toBeLessThan(1000);
});

it('skips a packed chunk of a file that is larger than its hint, and fetches the file', async () => {
  const bytes = createText(2 * MiB);
  const id = await store(bytes);
  await holder.fetcher.fetch({ id, sizeHint: 10, sources: [{ peer: 'home' }] });
  expect(await holds(id, bytes)).toBe(true);
});

it('reports corrupt packed bytes in a small file whose size is known', async () => {
  const id = await store(createText(20_000));
  watchWire((bytes) => (bytes.length < 5000 ? bytes : Uint8Array.from(bytes).fill(0xff, 20, 2000)));
  const fetching = holder.fetcher.fetch({ id, size: 20_000, sources: [{ peer: 'home' }] });
  await expect(fetching).rejects.toThrow('does not match its hash');
  expect(holder.wrong).toMatchObject([{ peer: 'home', id }]);
});

describe('a push of a file that packs to almost nothing', () => {
  it('sends each chunk at once, instead of staying silent until a packet is full', async () => {
    let writes = 0;
    watchWire((bytes) => {
      writes += 1;
      return bytes;
    });
    await push(await store(Buffer.alloc(8 * MiB)));
    expect(wireBytes).toBeLessThan(2000);
    expect(writes).toBeGreaterThan(8);
  });

  it('does not count as stalled while a slow holder writes what has long arrived', async () => {
    const chunkCount = 48;
    const clock = new ManualClock();
    await net.remove();
    net = new TransferFixture(clock);
    home = await net.node('home');
    holder = await net.node('holder');
    home.roundTripMs = 150;
    const arrival = createDeferred();
    let writes = 0;
    watchWire((bytes) => {
      if (++writes > chunkCount) arrival.end();
      return bytes;
    });
    const openPartial = holder.blobs.partial.bind(holder.blobs);
    vi.spyOn(holder.blobs, 'partial').mockImplementation(async (...request) => {
      const partial = await openPartial(...request);
      const write = partial.write.bind(partial);
      partial.write = async (chunk, bytes) => {
        await arrival.ended;
        await write(chunk, bytes);
        clock.advance((2 * LIBP2P_PROTOCOL_LIMITS.blob.deadlineMs) / chunkCount);
      };
      return partial;
    });
    const id = await store(Buffer.alloc(chunkCount * MiB));
    await push(id);
    expect(holder.blobs.has(id)).toBe(true);
  });
});

describe('a peer that does not say that it can unpack', () => {
  it('gets plain chunks when it fetches', async () => {
    const bytes = createText(MiB);
    const { stream, reader } = await openStream(holder, 'home');
    await writeFrame(
      stream,
      encodeBlobRequest({ kind: 'get', id: await store(bytes), manifest: false, start: 0, count: 1 }),
    );
    await readBlobGetReply(reader, 1);
    expect((await readChunkHeader(reader)).brotliBytes).toBeUndefined();
    expect(bytes.equals(await reader.readExactly(MiB))).toBe(true);
  });

  it.each([MiB, 20_000])('is pushed a plain chunk of %i bytes', async (size) => {
    const bytes = createText(size);
    await net.network.host('old').handle(LIBP2P_PROTOCOLS.blob, LIBP2P_PROTOCOL_LIMITS.blob, async (stream) => {
      const reader = new FrameReader(stream);
      await readBlobRequest(reader);
      await writeFrame(stream, BlobOfferReply.encode({ storeId: 'old', verdicts: [{ missing: Uint8Array.of(1) }] }));
      expect((await readChunkHeader(reader)).brotliBytes).toBeUndefined();
      expect(bytes.equals(await reader.readExactly(size))).toBe(true);
      await writeFrame(stream, encodeBlobPushConfirmations([{ item: 0 }]));
    });
    expect(await home.push('old', [await store(bytes)])).toMatchObject([{ held: true }]);
  });
});

describe('unpacking', () => {
  async function unpack(packed: Uint8Array, plainBytes: number): Promise<Buffer> {
    const [sender, receiver] = createMemoryStreamPair(['a', 'b'], 'test');
    await sender.write(packed);
    const piece = { item: 0, chunk: 0, brotliBytes: packed.length };
    return Buffer.concat(await readPlainChunk(new FrameReader(receiver), piece, plainBytes));
  }

  it('gives nothing for bytes that unpack beyond the chunk, or are cut short', async () => {
    const packed = packQuickly(Buffer.alloc(MiB));
    expect((await unpack(packed, MiB)).length).toBe(MiB);
    for (const wrong of [
      packQuickly(Buffer.alloc(MiB + 1)),
      packQuickly(Buffer.alloc(64 * MiB)),
      packed.subarray(0, -1),
    ])
      expect((await unpack(wrong, MiB)).length).toBe(0);
  });

  it('rejects a packed chunk that is not shorter than the plain one', async () => {
    await expect(unpack(new Uint8Array(100), 100)).rejects.toMatchObject({ code: 'blobs/protocol' });
  });

  it('fails only the file whose chunk is too long, and skips its other packed chunks', async () => {
    const [bad, good] = [createText(12 * MiB), createText(MiB)];
    const items = await Promise.all(
      [bad, good].map(async (bytes) => {
        const id = await store(bytes);
        return { id, size: bytes.length, manifest: manifestToBytes(await home.blobs.manifest(id)) };
      }),
    );
    const { stream, reader } = await openStream(home, 'holder');
    const send = (item: number, chunk: number, content: Uint8Array) => {
      const packed = packQuickly(content);
      return stream.write(Buffer.concat([encodeChunkHeader({ item, chunk, content, packed }), packed]));
    };
    await writeFrame(stream, encodeBlobRequest({ kind: 'offer', items }));
    expect(await readOfferReply(reader, [bad.length, good.length])).toMatchObject({ acceptsBrotli: true });
    await send(0, 0, Buffer.alloc(64 * MiB));
    expect(await readBlobPushConfirmations(reader)).toMatchObject([
      { item: 0, failure: { code: 'blobs/wrong-bytes' } },
    ]);
    await send(0, 1, bad.subarray(MiB, 2 * MiB));
    await send(1, 0, good);
    expect(await readBlobPushConfirmations(reader)).toEqual([{ item: 1 }]);
    expect(items.map(({ id }) => holder.blobs.has(id))).toEqual([false, true]);
  });
});

describe('the packer', () => {
  /** Sends chunks, and returns a letter for each: `z` if it was packed, and `-` if not. Each is sent or packed in 200 ms. */
  function createSender(roundTripMs: number, slowPart: 'link' | 'packer') {
    let now = 0;
    const packer = new ChunkPacker({ host: { roundTripMs: () => roundTripMs }, clock: { monotonic: () => now } });
    const chunk = Buffer.alloc(MiB, 'ACGT');
    return async (peer: string, count: number) => {
      const pack = packer.begin(peer);
      let letters = '';
      while (letters.length < count) {
        const packing = pack(chunk);
        if (slowPart === 'packer') now += 200;
        const packed = await packing;
        if (slowPart === 'link') now += 200;
        else if (packed === undefined) now -= 199;
        letters += packed === undefined ? '-' : 'z';
      }
      return letters;
    };
  }

  it('starts on a near link that proves slow, and remembers that for this peer', async () => {
    const send = createSender(1, 'link');
    expect(await send('slow', 20)).toBe(`${'-'.repeat(9)}${'z'.repeat(11)}`);
    expect([await send('slow', 1), await send('other', 1)]).toEqual(['z', '-']);
  });

  it('stops on a distant link that it keeps waiting', async () => {
    expect(await createSender(150, 'packer')('fast', 80)).toBe(`${'z'.repeat(14)}${'-'.repeat(66)}`);
  });
});
