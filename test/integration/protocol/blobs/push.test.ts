import { chmod, readdir, readFile, rm, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { afterEach, beforeEach, describe, expect, it, vi } from 'vitest';
import { queryHeldBlobs } from '../../../../protocol/blobs/held.js';
import { encodeBlobManifest, manifestToBytes } from '../../../../protocol/blobs/manifest.js';
import { IdlePushStreams, PUSH_STREAM_REUSE_MS } from '../../../../protocol/blobs/push-streams.js';
import { blake3 } from '../../../../protocol/runtime/blake3.js';
import { systemClock } from '../../../../protocol/runtime/clock.js';
import { ITERATIONS_PER_EVENT_LOOP_YIELD } from '../../../../protocol/runtime/event-loop-yielder.js';
import { encodeFrame, FrameReader, writeFrame } from '../../../../protocol/wire/bulk.js';
import {
  BLOB_RECEIVE_BUFFER_BYTES_MAX,
  LIBP2P_PROTOCOL_LIMITS,
  LIBP2P_PROTOCOLS,
} from '../../../../protocol/wire/limits.js';
import { BlobOfferReply, BlobPiece, BlobRequest } from '../../../../protocol/wire/messages/blob.pb.js';
import { generateTestBytes, MiB, putTestBlob, readStreamToBuffer } from '../../../fixtures/protocol/blobs/fixture.js';
import {
  denyBlobAccess,
  TransferFixture,
  type TransferNode,
} from '../../../fixtures/protocol/blobs/transfer-fixture.js';
import { ManualClock } from '../../../support/manual-clock.js';

let net: TransferFixture;
let home: TransferNode;
let holder: TransferNode;

beforeEach(async () => {
  net = new TransferFixture();
  home = await net.node('home');
  holder = await net.node('holder');
});

afterEach(() => net.remove());

const listed = async (node: TransferNode) => {
  const ids: string[] = [];
  for await (const { blob } of node.blobs.list()) ids.push(blob);
  return ids;
};

const storeAtHome = async (bytes: Uint8Array) => (await putTestBlob(home.blobs, bytes, MiB)).blob;

describe('a push', () => {
  it.each([
    [6, [1]],
    [8, [0, 1]],
  ])('that was abandoned %i days ago lacks the chunks %j after a sweep', async (days, missing) => {
    const bytes = generateTestBytes(2 * MiB);
    const id = await storeAtHome(bytes);
    const manifest = manifestToBytes(await home.blobs.manifest(id));
    const partial = await holder.blobs.partial(id, manifest);
    await partial.write(0, [bytes.subarray(0, MiB)]);
    await partial.release();
    await holder.blobs.removeStalePartials?.(Date.now() + days * 86_400_000);
    expect([...(await holder.blobs.partial(id, manifest)).missing()]).toEqual(missing);
  });

  it('that refills the repository leaves the last twentieth of its space to other copies', async () => {
    await net.node('repository', 1_000_000);
    const ids = [await storeAtHome(generateTestBytes(900_000)), await storeAtHome(generateTestBytes(70_000))];
    const refills = await home.push('repository', ids, undefined, true);
    expect(refills.filter(({ held }) => !held)).toMatchObject([{ id: ids[1], code: 'blobs/no-space' }]);
    expect(await home.push('repository', ids)).toMatchObject([{ held: true }, { held: true }]);
  });

  it('transfers blobs of every size, each confirmed with the holder’s store id', async () => {
    const sizes = [0, 1, MiB - 1, MiB, MiB + 1, 3.5 * MiB];
    const ids = await Promise.all(sizes.map((size) => storeAtHome(generateTestBytes(size))));
    const outcomes = await home.push('holder', ids);
    expect(outcomes.map(({ id }) => id).sort()).toEqual([...ids].sort());
    expect(outcomes.every((outcome) => outcome.held && outcome.sent && outcome.storeId === 'store-of-holder')).toBe(
      true,
    );
    for (const [index, id] of ids.entries()) {
      const bytes = await readFile(holder.blobs.path(id));
      expect(Buffer.compare(bytes, generateTestBytes(sizes[index] as number))).toBe(0);
    }
    expect(net.network.errors).toEqual([]);
  });

  it('of small blobs reuses a stream, unless that has broken or expired, and is still checked for access', async () => {
    const clock = new ManualClock();
    await net.remove();
    net = new TransferFixture(clock);
    [home, holder] = [await net.node('home'), await net.node('holder')];
    home.idleStreams = new IdlePushStreams(clock);
    const opened = vi.spyOn(home.host, 'openStream');
    const push = async (size: number) => {
      const [outcome] = await home.push('holder', [await storeAtHome(generateTestBytes(size))]);
      return { held: outcome?.held, streams: opened.mock.calls.length };
    };
    expect(await push(1)).toEqual({ held: true, streams: 1 });
    expect(await push(2)).toEqual({ held: true, streams: 1 });
    expect(await push(MiB)).toEqual({ held: true, streams: 2 });
    for (const stream of net.network.streams) stream.abort(new Error('the connection was lost'));
    expect(await push(3)).toEqual({ held: true, streams: 3 });
    holder.access.mayHold = () => denyBlobAccess('it is leaving');
    expect(await push(4)).toEqual({ held: false, streams: 3 });
    clock.advance(PUSH_STREAM_REUSE_MS);
    await net.network.quiet();
    expect(await push(5)).toEqual({ held: false, streams: 4 });
  });

  it('calls the rate limiter before each small part, and fails when the limiter throws', async () => {
    const parts: number[] = [];
    home.pace = async (bytes) => void parts.push(bytes);
    const id = await storeAtHome(generateTestBytes(2.5 * MiB));
    const [outcome] = await home.push('holder', [id]);
    expect(outcome).toMatchObject({ held: true, sent: true });
    expect(Math.max(...parts)).toBeLessThanOrEqual(64 * 1024);
    expect(parts.reduce((sum, bytes) => sum + bytes, 0)).toBeGreaterThanOrEqual(2.5 * MiB);
    home.pace = async () => {
      throw new Error('stopped');
    };
    await expect(home.push('holder', [await storeAtHome(generateTestBytes(MiB, 2))])).rejects.toThrow('stopped');
  });

  it('sends 1200 small blobs on a single stream', async () => {
    const refs = await Promise.all(
      Array.from({ length: 1200 }, (_, seed) => putTestBlob(home.blobs, generateTestBytes(2048, seed))),
    );
    const outcomes = await home.push(
      'holder',
      refs.map(({ blob }) => blob),
    );
    expect(outcomes.filter(({ held }) => held)).toHaveLength(1200);
    expect(await listed(holder)).toEqual(await listed(home));
    expect(net.network.streams).toHaveLength(1);
    await holder.fixture.restart();
    expect(await listed(holder)).toEqual(await listed(home));
  });

  it('sends small blobs before a large one that was offered first, and many of them in one write', async () => {
    const large = await storeAtHome(generateTestBytes(2 * MiB));
    const small = await Promise.all(
      Array.from({ length: 20 }, (_, seed) => storeAtHome(generateTestBytes(100, seed + 2))),
    );
    const parts: number[] = [];
    home.pace = async (bytes) => void parts.push(bytes);
    const outcomes = await home.push('holder', [large, ...small]);
    expect(parts[0]).toBeGreaterThan(20 * 100);
    expect(parts[0]).toBeLessThan(20 * 110);
    expect(parts.reduce((sum, bytes) => sum + bytes, 0)).toBeLessThan(2 * MiB + 21 * 110);
    expect(outcomes.filter(({ held }) => held)).toHaveLength(21);
    expect(await listed(holder)).toEqual(await listed(home));
  });

  it('yields to the event loop on the holder while a full offer is checked', async () => {
    const ids = await Promise.all(Array.from({ length: 512 }, (_, seed) => storeAtHome(generateTestBytes(16, seed))));
    let [inTurn, most] = [0, 0];
    holder.access.mayHold = () => {
      if (inTurn === 0) setImmediate(() => (inTurn = 0));
      most = Math.max(most, ++inTurn);
      return { allowed: true };
    };
    await home.push('holder', ids);
    expect(most).toBe(ITERATIONS_PER_EVENT_LOOP_YIELD);
  });

  it('does not send a blob that the holder already has', async () => {
    const id = await storeAtHome(generateTestBytes(2 * MiB));
    await putTestBlob(holder.blobs, generateTestBytes(2 * MiB));
    expect(await home.push('holder', [id])).toEqual([{ id, held: true, storeId: 'store-of-holder', sent: false }]);
  });

  it.each(['truncated', 'missing'])("replaces a holder's %s file instead of confirming it", async (fault) => {
    const bytes = generateTestBytes(52_000);
    const id = await storeAtHome(bytes);
    await putTestBlob(holder.blobs, bytes);
    const path = holder.blobs.path(id);
    await rm(path);
    if (fault === 'truncated') await writeFile(path, '');
    expect(await home.push('holder', [id])).toMatchObject([{ id, held: true, sent: true }]);
    expect((await readFile(path)).equals(bytes)).toBe(true);
  });

  it('reports blobs that the sender lacks and transfers the others', async () => {
    const id = await storeAtHome(generateTestBytes(10));
    const missing = (await putTestBlob(holder.blobs, generateTestBytes(11))).blob;
    const outcomes = await home.push('holder', [missing, id]);
    expect(outcomes).toContainEqual(expect.objectContaining({ id: missing, held: false, code: 'blobs/not-found' }));
    expect(outcomes).toContainEqual(expect.objectContaining({ id, held: true }));
  });

  it('is rejected for a blob that does not fit, while smaller ones are transferred', async () => {
    holder.fixture.freeBytes = 2 * MiB;
    const large = await storeAtHome(generateTestBytes(3 * MiB));
    const small = await storeAtHome(generateTestBytes(MiB, 2));
    const outcomes = await home.push('holder', [large, small]);
    expect(outcomes).toContainEqual(expect.objectContaining({ id: large, held: false, code: 'blobs/no-space' }));
    expect(outcomes).toContainEqual(expect.objectContaining({ id: small, held: true }));
    expect(await listed(holder)).toEqual([small]);
  });

  it("is rejected with the reason when the holder's access policy forbids a blob", async () => {
    holder.access.mayHold = (peer, { size }) =>
      size > 100 ? denyBlobAccess(`${peer} has no account here`) : { allowed: true };
    const no = await storeAtHome(generateTestBytes(101));
    const yes = await storeAtHome(generateTestBytes(100));
    const outcomes = await home.push('holder', [no, yes]);
    const refusal = outcomes.find(({ id }) => id === no);
    expect(refusal).toMatchObject({ held: false, code: 'blobs/not-allowed' });
    expect(refusal).toHaveProperty('reason', expect.stringContaining('home has no account here'));
    expect(await listed(holder)).toEqual([yes]);
  });

  it('abandons and quarantines a blob that is corrupt on the sender, and transfers the others', async () => {
    const rotten = await storeAtHome(generateTestBytes(3 * MiB));
    const good = await storeAtHome(generateTestBytes(2 * MiB, 2));
    const path = home.blobs.path(rotten);
    const bytes = await readFile(path);
    bytes[2 * MiB + 5] = (bytes[2 * MiB + 5] as number) ^ 1;
    await chmod(path, 0o644);
    await writeFile(path, bytes);
    const outcomes = await home.push('holder', [rotten, good]);
    expect(outcomes).toContainEqual(expect.objectContaining({ id: rotten, held: false, code: 'blobs/given-up' }));
    expect(outcomes).toContainEqual(expect.objectContaining({ id: good, held: true }));
    expect(home.blobs.has(rotten)).toBe(false);
    expect(home.blobs.damaged()).toMatchObject([{ id: rotten }]);
    expect(await listed(holder)).toEqual([good]);
  });

  it.each([
    ['rotted', (path: string) => chmod(path, 0o644).then(() => writeFile(path, generateTestBytes(2048, 999)))],
    ['vanished', (path: string) => rm(path)],
  ])('abandons one small blob that %s, and transfers the rest of the batch', async (_, damage) => {
    const ids = await Promise.all(Array.from({ length: 70 }, (_, seed) => storeAtHome(generateTestBytes(2048, seed))));
    const damaged = ids[40] as string;
    await damage(home.blobs.path(damaged));
    const outcomes = await home.push('holder', ids);
    expect(outcomes.filter(({ held }) => !held)).toMatchObject([{ id: damaged, code: 'blobs/given-up' }]);
    expect(outcomes).toHaveLength(70);
    expect(home.blobs.damaged()).toMatchObject([{ id: damaged }]);
    expect(holder.wrong).toEqual([]);
    expect(await listed(holder)).toEqual(ids.filter((id) => id !== damaged).sort());
  });

  it('with a corrupt chunk is reported, and the chunk is not stored', async () => {
    const bytes = generateTestBytes(10);
    const manifest = encodeBlobManifest(10, blake3(generateTestBytes(10, 99)));
    const { blob: good } = await putTestBlob(home.blobs, bytes);
    const { computeBlobId } = await import('../../../../protocol/blobs/manifest.js');
    const id = computeBlobId(manifest);
    const stream = await home.host.openStream('holder', LIBP2P_PROTOCOLS.blob, new AbortController().signal);
    const reader = new FrameReader(stream);
    await writeFrame(
      stream,
      BlobRequest.encode({ offer: { items: [{ id, size: 10, manifest: Uint8Array.from(manifest) }] } }),
    );
    const frame = await reader.readFrame(LIBP2P_PROTOCOL_LIMITS.blob.messageBytesMax);
    expect(BlobOfferReply.decode(frame as Uint8Array).verdicts).toHaveLength(1);
    await stream.write(encodeFrame(BlobPiece.encode({ item: 0, chunk: 0 })));
    await stream.write(bytes);
    await reader.readFrame(LIBP2P_PROTOCOL_LIMITS.blob.messageBytesMax);
    await stream.closeWrite();
    await net.network.quiet();
    expect(holder.wrong).toEqual([{ peer: 'home', id, chunk: 0 }]);
    expect(await listed(holder)).toEqual([]);
    expect(holder.blobs.has(good)).toBe(false);
    expect(await readdir(join(holder.fixture.folder, 'tmp'))).toEqual([]);
  });

  it('reports a write failure on the holder, and succeeds on the next attempt', async () => {
    const first = await storeAtHome(generateTestBytes(3 * MiB));
    const second = await storeAtHome(generateTestBytes(10, 2));
    let outcomesSeen = 0;
    holder.fixture.writeError = Object.assign(new Error('EIO: i/o error, write'), { code: 'EIO' });
    const outcomes = await home.push('holder', [first]);
    outcomesSeen += outcomes.length;
    expect(outcomes).toMatchObject([{ id: first, held: false, code: 'blobs/failed' }]);
    holder.fixture.writeError = undefined;
    const again = await home.push('holder', [first, second]);
    outcomesSeen += again.length;
    expect(again.every(({ held }) => held)).toBe(true);
    expect(outcomesSeen).toBe(3);
  });

  it('resumes after an interruption, and the partial blob is never listed', async () => {
    const bytes = generateTestBytes(6 * MiB);
    const id = await storeAtHome(bytes);
    const stop = new AbortController();
    let sent = 0;
    net.network.onTheWire('home', 'holder', (packet, at) => {
      sent = Math.max(sent, at);
      if (at > 3.5 * MiB) stop.abort(new Error('cable pulled'));
      return packet;
    });
    await expect(home.push('holder', [id], stop.signal)).rejects.toThrow('cable pulled');
    await net.network.quiet();
    expect(await listed(holder)).toEqual([]);
    await holder.fixture.restart();
    await holder.serve();
    let sentAgain = 0;
    net.network.onTheWire('home', 'holder', (packet) => {
      sentAgain += packet.length;
      return packet;
    });
    expect(await home.push('holder', [id])).toMatchObject([{ held: true }]);
    expect(sentAgain).toBeLessThan(5 * MiB);
    expect(Buffer.compare(await readStreamToBuffer(holder.blobs.read(id)), bytes)).toBe(0);
  });

  it("applies backpressure when the holder's disk is slower than the network", async () => {
    const id = await storeAtHome(generateTestBytes(48 * MiB));
    let sent = 0;
    let written = 0;
    let leadMax = 0;
    net.network.onTheWire('home', 'holder', (packet) => {
      sent += packet.length;
      leadMax = Math.max(leadMax, sent - written);
      return packet;
    });
    // Delay each write until the sender is blocked.
    holder.fixture.beforeWrite = async (bytes) => {
      for (let before = -1, quiet = 0; quiet < 20; quiet++) {
        if (sent !== before) quiet = 0;
        before = sent;
        await new Promise((resolve) => setImmediate(resolve));
      }
      written += bytes;
    };
    expect(await home.push('holder', [id])).toMatchObject([{ held: true }]);
    expect(leadMax).toBeGreaterThan(4 * MiB);
    expect(leadMax).toBeLessThanOrEqual(BLOB_RECEIVE_BUFFER_BYTES_MAX + 4 * MiB);
  });

  it('keeps sending small blobs while the holder syncs its disk', async () => {
    const bytesEach = 4096;
    const refs = await Promise.all(
      Array.from({ length: 400 }, (_, seed) => putTestBlob(home.blobs, generateTestBytes(bytesEach, seed))),
    );
    let arrived = 0;
    let allArrived = () => {};
    const isAllThere = new Promise<void>((resolve) => {
      allArrived = resolve;
    });
    net.network.onTheWire('home', 'holder', (packet) => {
      arrived += packet.length;
      if (arrived >= refs.length * bytesEach) allArrived();
      return packet;
    });
    // Block all commits until the last byte is sent, so a sender that waits for confirmations would deadlock.
    holder.fixture.beforeCommit = () => isAllThere;
    const outcomes = await home.push(
      'holder',
      refs.map(({ blob }) => blob),
    );
    expect(outcomes.filter(({ held }) => held)).toHaveLength(400);
    expect(await listed(holder)).toEqual(await listed(home));
  });

  it.each([
    ['its folder is synced', 100_000, 'beforeSync'],
    ['the bytes of a small blob are in the store', 2048, 'beforeCommit'],
  ] as const)('confirms nothing before %s', async (_, size, step) => {
    const id = await storeAtHome(generateTestBytes(size));
    let sync = () => {};
    const mayBeSynced = new Promise<void>((resolve) => {
      sync = resolve;
    });
    let confirmed = false;
    const synced = new Promise<void>((resolve) => {
      holder.fixture[step] = () => {
        resolve();
        return mayBeSynced;
      };
    });
    const push = home.push('holder', [id]).then((outcomes) => {
      confirmed = true;
      return outcomes;
    });
    await synced;
    for (let turn = 0; turn < 50; turn++) await new Promise((resolve) => setImmediate(resolve));
    expect(confirmed).toBe(false);
    expect(holder.blobs.has(id)).toBe(false);
    sync();
    expect(await push).toMatchObject([{ held: true }]);
  });

  it('still works after the holder has aborted streams with malformed messages', async () => {
    for (const junk of [generateTestBytes(300), encodeFrame(generateTestBytes(50)), encodeFrame(new Uint8Array())]) {
      const stream = await home.host.openStream('holder', LIBP2P_PROTOCOLS.blob, new AbortController().signal);
      await stream.write(junk);
      await stream.closeWrite();
      await expect(readStreamToBuffer(stream.source())).rejects.toThrow();
    }
    expect(await home.push('holder', [await storeAtHome(generateTestBytes(5))])).toMatchObject([{ held: true }]);
  });
});

describe('a push to a holder that stops responding', () => {
  it('fails as stalled after the deadline', async () => {
    const clock = new ManualClock();
    const silent = new TransferFixture(clock);
    try {
      const sender = await silent.node('sender');
      await silent.node('mute');
      let reached = () => {};
      const isSilent = new Promise<void>((resolve) => {
        reached = resolve;
      });
      silent.network.onTheWire('mute', 'sender', () => {
        reached();
        return new Promise(() => {});
      });
      const { blob } = await putTestBlob(sender.blobs, generateTestBytes(10));
      const push = expect(sender.push('mute', [blob])).rejects.toMatchObject({ code: 'blobs/stalled' });
      await isSilent;
      clock.advance(LIBP2P_PROTOCOL_LIMITS.blob.deadlineMs);
      await push;
    } finally {
      await silent.remove();
    }
  });
});

describe('querying which blobs a peer holds', () => {
  it('handles any number of ids, and omits blobs that the caller may not access', async () => {
    const ids = (await Promise.all([1, 2, 3].map((seed) => putTestBlob(holder.blobs, generateTestBytes(9, seed))))).map(
      ({ blob }) => blob,
    );
    const absent = await storeAtHome(generateTestBytes(1));
    const secret = ids[2] as string;
    holder.access.mayServe = (_, id) => (id === secret ? denyBlobAccess('secret') : { allowed: true });
    const many = Array.from({ length: 5000 }, () => absent);
    const report = await queryHeldBlobs(
      { host: home.host, clock: systemClock },
      { peer: 'holder', ids: [...many, ...ids] },
    );
    expect(report).toEqual({ storeId: 'store-of-holder', held: new Set(ids.slice(0, 2)) });
    expect(net.network.errors).toEqual([]);
  });
});
