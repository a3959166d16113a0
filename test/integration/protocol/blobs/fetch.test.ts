import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import { LIBP2P_PROTOCOL_LIMITS } from '../../../../protocol/wire/limits.js';
import { generateTestBytes, MiB, putTestBlob, readStreamToBuffer } from '../../../fixtures/protocol/blobs/fixture.js';
import {
  denyBlobAccess,
  TransferFixture,
  type TransferNode,
} from '../../../fixtures/protocol/blobs/transfer-fixture.js';
import { ManualClock } from '../../../support/manual-clock.js';

let net: TransferFixture;
let local: TransferNode;

beforeEach(async () => {
  net = new TransferFixture();
  local = await net.node('here');
});

afterEach(() => net.remove());

async function holders(names: readonly string[], bytes: Uint8Array): Promise<string> {
  let id = '';
  for (const name of names) id = (await putTestBlob((await net.node(name)).blobs, bytes, MiB)).blob;
  return id;
}

const from = (...names: string[]) => names.map((peer) => ({ peer }));

/** Flips one bit in every large packet from `peer` after the first `afterBytes` bytes. */
function corrupt(peer: string, afterBytes: number): void {
  net.network.onTheWire(peer, 'here', (bytes, at) => {
    if (at < afterBytes || bytes.length < 1000) return bytes;
    const changed = Uint8Array.from(bytes);
    changed[500] = (changed[500] as number) ^ 1;
    return changed;
  });
}

it('reads the first chunk from the first source that has it intact, and stores nothing', async () => {
  const bytes = generateTestBytes(3 * MiB);
  const blob = await holders(['corrupt', 'intact'], bytes);
  corrupt('corrupt', 0);
  const read = (...peers: string[]) =>
    local.fetcher.readFirstChunk({ blob, size: bytes.length }, from(...peers), new AbortController().signal);
  expect(await read('nobody', 'corrupt')).toBeUndefined();
  expect(Buffer.from((await read('corrupt', 'intact')) ?? []).equals(bytes.subarray(0, MiB))).toBe(true);
  expect(local.blobs.has(blob)).toBe(false);
});

describe('a fetch', () => {
  it.each([0, 1, MiB - 1, MiB, MiB + 1, 3.5 * MiB, 18 * MiB + 3])('downloads a blob of %i bytes', async (size) => {
    const bytes = generateTestBytes(size);
    const id = await holders(['a'], bytes);
    expect(await local.fetcher.fetch({ id, size, sources: from('a') })).toEqual({ blob: id, size });
    expect(Buffer.compare(await readStreamToBuffer(local.blobs.read(id)), bytes)).toBe(0);
  });

  it('uses several sources in parallel', async () => {
    const bytes = generateTestBytes(24 * MiB);
    const id = await holders(['a', 'b', 'c'], bytes);
    await local.fetcher.fetch({ id, sources: from('a', 'b', 'c') });
    expect(Buffer.compare(await readStreamToBuffer(local.blobs.read(id)), bytes)).toBe(0);
    expect(new Set(net.network.streams.map(({ remotePeer }) => remotePeer))).toEqual(new Set(['a', 'b', 'c']));
  });

  it('drops and reports a source that sends corrupt data, and finishes with another', async () => {
    const bytes = generateTestBytes(5 * MiB);
    const id = await holders(['liar', 'honest'], bytes);
    corrupt('liar', 2 * MiB);
    await local.fetcher.fetch({ id, sources: from('liar', 'honest') });
    expect(Buffer.compare(await readStreamToBuffer(local.blobs.read(id)), bytes)).toBe(0);
    expect(local.wrong).toMatchObject([{ peer: 'liar', id }]);
  });

  it('stores nothing when all sources send corrupt data, and gives the reason for each', async () => {
    const id = await holders(['a', 'b'], generateTestBytes(3 * MiB));
    corrupt('a', 0);
    corrupt('b', 0);
    const fetch = local.fetcher.fetch({ id, sources: from('a', 'b', 'nobody') });
    await expect(fetch).rejects.toMatchObject({ code: 'blobs/unavailable', data: { sources: 3 } });
    await expect(fetch).rejects.toThrow(/a: Chunk \d .*nobody: /);
    expect(local.blobs.has(id)).toBe(false);
    expect(local.wrong.map(({ peer }) => peer).sort()).toEqual(['a', 'b']);
  });

  it('reports a source whose manifest is that of another blob', async () => {
    const id = await holders(['a'], generateTestBytes(MiB + 1));
    net.network.onTheWire('a', 'here', (bytes) => {
      if (bytes.length !== 16 + 64) return bytes;
      const changed = Uint8Array.from(bytes);
      changed[20] = (changed[20] as number) ^ 1;
      return changed;
    });
    await expect(local.fetcher.fetch({ id, sources: from('a') })).rejects.toMatchObject({ code: 'blobs/unavailable' });
    expect(local.wrong).toEqual([{ peer: 'a', id, chunk: undefined }]);
  });

  it('skips sources that deny access, lack the blob or cannot be reached', async () => {
    const id = await holders(['closed', 'good'], generateTestBytes(MiB));
    const empty = await net.node('empty');
    net.network.cutOff('away');
    const closed = await net.node('shut');
    closed.access.mayServe = () => denyBlobAccess('not your account');
    expect(empty.blobs.has(id)).toBe(false);
    await local.fetcher.fetch({ id, sources: from('away', 'empty', 'shut', 'good') });
    expect(local.blobs.has(id)).toBe(true);
  });

  it('reports why each source failed', async () => {
    const id = await holders(['shut'], generateTestBytes(10));
    await net.remove();
    net = new TransferFixture();
    local = await net.node('here');
    const shut = await net.node('shut');
    shut.access.mayServe = () => denyBlobAccess('not your account');
    await net.node('empty');
    const fetch = local.fetcher.fetch({ id, sources: from('shut', 'empty') });
    await expect(fetch).rejects.toThrow(/shut: .*not your account.*blobs\/not-allowed/);
    await expect(fetch).rejects.toThrow(/empty: .*blobs\/not-found/);
  });

  it('fails immediately when there is no source', async () => {
    const id = await holders(['a'], generateTestBytes(10));
    await expect(local.fetcher.fetch({ id, sources: [] })).rejects.toThrow('no holder is known');
  });

  it('is shared by concurrent callers', async () => {
    const id = await holders(['a'], generateTestBytes(2 * MiB));
    await Promise.all([1, 2, 3].map(() => local.fetcher.fetch({ id, sources: from('a') })));
    expect(net.network.streams).toHaveLength(1);
    await local.fetcher.fetch({ id, sources: [] });
  });

  it('continues when one caller aborts, and stops when the last one does', async () => {
    const id = await holders(['a'], generateTestBytes(2 * MiB));
    let open = () => {};
    const gate = new Promise<void>((resolve) => {
      open = resolve;
    });
    net.network.onTheWire('a', 'here', async (bytes) => {
      await gate;
      return bytes;
    });
    const first = new AbortController();
    const one = expect(local.fetcher.fetch({ id, sources: from('a') }, first.signal)).rejects.toThrow('one went');
    const other = local.fetcher.fetch({ id, sources: from('a') });
    first.abort(new Error('one went'));
    await one;
    open();
    expect(await other).toMatchObject({ blob: id });

    const next = await holders(['b'], generateTestBytes(2 * MiB, 7));
    net.network.onTheWire('b', 'here', () => new Promise(() => {}));
    const alone = new AbortController();
    const ended = expect(local.fetcher.fetch({ id: next, sources: from('b') }, alone.signal)).rejects.toThrow('alone');
    alone.abort(new Error('alone'));
    await ended;
    await local.fetcher.stop();
    expect(local.blobs.has(next)).toBe(false);
  });

  it('resumes after a crash with the chunks already received', async () => {
    const bytes = generateTestBytes(20 * MiB);
    const id = await holders(['a', 'b'], bytes);
    corrupt('a', 15.5 * MiB);
    await expect(local.fetcher.fetch({ id, sources: from('a') })).rejects.toMatchObject({ code: 'blobs/unavailable' });
    await local.fetcher.stop();
    await local.fixture.restart();
    await local.serve();
    let sent = 0;
    net.network.onTheWire('b', 'here', (packet) => {
      sent += packet.length;
      return packet;
    });
    await local.fetcher.fetch({ id, sources: from('b') });
    expect(Buffer.compare(await readStreamToBuffer(local.blobs.read(id)), bytes)).toBe(0);
    // Five chunks are missing, and four more are requested with the manifest before the fetcher knows it has them.
    expect(sent).toBeLessThan(11 * MiB);
  });

  it('does not fetch the first chunks again after a failed attempt', async () => {
    const id = await holders(['a', 'b'], generateTestBytes(4 * MiB));
    corrupt('a', 3.5 * MiB);
    await expect(local.fetcher.fetch({ id, sources: from('a') })).rejects.toMatchObject({ code: 'blobs/unavailable' });
    let sent = 0;
    net.network.onTheWire('b', 'here', (packet) => {
      sent += packet.length;
      return packet;
    });
    await local.fetcher.fetch({ id, sources: from('b') });
    expect(sent).toBeLessThan(3 * MiB);
  });

  it('fails with a local error when the local disk is full', async () => {
    const id = await holders(['a', 'b'], generateTestBytes(3 * MiB));
    local.fixture.freeBytes = MiB;
    const fetch = local.fetcher.fetch({ id, sources: from('a', 'b') });
    await expect(fetch).rejects.toMatchObject({ code: 'blobs/no-space' });
    await local.fetcher.stop();
    local.fixture.freeBytes = undefined;
    await local.serve();
    expect(await local.fetcher.fetch({ id, sources: from('a') })).toMatchObject({ blob: id });
  });

  it('rejects a source that declares a different size', async () => {
    const id = await holders(['a'], generateTestBytes(10));
    await expect(local.fetcher.fetch({ id, size: 11, sources: from('a') })).rejects.toMatchObject({
      code: 'blobs/unavailable',
    });
  });
});

describe('a fetch from a source that stops responding', () => {
  let clock: ManualClock;

  beforeEach(async () => {
    await net.remove();
    clock = new ManualClock();
    net = new TransferFixture(clock);
    local = await net.node('here');
  });

  it('tries the next source after a short delay', async () => {
    const id = await holders(['mute', 'good'], generateTestBytes(3 * MiB));
    let reached = () => {};
    const isSilent = new Promise<void>((resolve) => {
      reached = resolve;
    });
    net.network.onTheWire('mute', 'here', () => {
      reached();
      return new Promise(() => {});
    });
    const fetch = local.fetcher.fetch({ id, sources: from('mute', 'good') });
    await isSilent;
    clock.advance(2500);
    expect(await fetch).toMatchObject({ blob: id });
  });

  it('requests the outstanding chunks from another source', async () => {
    const bytes = generateTestBytes(24 * MiB);
    const id = await holders(['mute', 'good'], bytes);
    net.network.onTheWire('mute', 'here', (packet, at) => (at > 8 * MiB ? new Promise(() => {}) : packet));
    await local.fetcher.fetch({ id, sources: from('mute', 'good') });
    expect(Buffer.compare(await readStreamToBuffer(local.blobs.read(id)), bytes)).toBe(0);
  });

  it('fails after the deadline when there is no other source', async () => {
    const id = await holders(['mute'], generateTestBytes(3 * MiB));
    let reached = () => {};
    const isSilent = new Promise<void>((resolve) => {
      reached = resolve;
    });
    net.network.onTheWire('mute', 'here', (packet, at) => {
      if (at < MiB) return packet;
      reached();
      return new Promise(() => {});
    });
    const fetch = expect(local.fetcher.fetch({ id, sources: from('mute') })).rejects.toThrow(
      /mute: The transfer with the other node made no progress/,
    );
    await isSilent;
    clock.advance(LIBP2P_PROTOCOL_LIMITS.blob.deadlineMs);
    await fetch;
  });
});
