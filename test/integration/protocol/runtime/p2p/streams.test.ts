import { createHash, randomBytes } from 'node:crypto';
import { pipe } from 'it-pipe';
import { afterEach, describe, expect, it } from 'vitest';
import { type Clock, sleep, systemClock } from '../../../../../protocol/runtime/clock.js';
import { isDomainError } from '../../../../../protocol/runtime/errors.js';
import type { P2pByteStream, P2pHost } from '../../../../../protocol/runtime/p2p/host.js';
import { toStreamSink } from '../../../../../protocol/wire/bulk.js';
import {
  connect,
  HOST_IMPLEMENTATIONS,
  hangTimeoutSignal,
  TestHostPool,
} from '../../../../fixtures/protocol/runtime/p2p/fixture.js';
import { deferred } from '../../../../fixtures/protocol/wire/fixture.js';

const MiB = 1024 * 1024;
const PROTOCOL = '/galaxy/test/1';
const LIMITS = { inboundStreamsMax: 16, outboundStreamsMax: 16 };
/**
 * A clock on which every round trip takes no time. Receive windows grow with the measured round trip, so on the real
 * clock a busy machine would look like a distant peer and get a larger window.
 */
const instantRoundTrips: Clock = { ...systemClock, monotonic: () => 0 };
const hosts = new TestHostPool();

afterEach(() => hosts.stop());

async function pair(hosts: TestHostPool, clock = systemClock): Promise<[P2pHost, P2pHost]> {
  const [a, b] = [await hosts.start({ clock }), await hosts.start({ clock })];
  await connect(a, b);
  return [a, b];
}

/** Returns a source of `count` MiB of random data, and a function that gives the hash of the data produced. */
function randomSource(count: number) {
  const hash = createHash('sha256');
  async function* source() {
    for (let i = 0; i < count; i++) {
      const chunk = randomBytes(MiB);
      hash.update(chunk);
      yield chunk;
    }
  }
  return { source: source(), digest: () => hash.digest('hex') };
}

async function hashOf(source: AsyncIterable<Uint8Array>): Promise<{ bytes: number; digest: string }> {
  const hash = createHash('sha256');
  let bytes = 0;
  for await (const chunk of source) {
    hash.update(chunk);
    bytes += chunk.byteLength;
  }
  return { bytes, digest: hash.digest('hex') };
}

describe('bulk transfer between two hosts', () => {
  it('64 MiB arrive intact, whichever side dialled', async () => {
    const [a, b] = await pair(hosts);
    for (const [from, to] of [
      [a, b],
      [b, a],
    ] as const) {
      let arrived: Promise<{ bytes: number; digest: string }> | undefined;
      await to.handle(PROTOCOL, LIMITS, async (stream) => {
        arrived = hashOf(stream.source());
        await arrived;
      });
      const stream = await from.openStream(to.peerId, PROTOCOL, hangTimeoutSignal());
      const sent = randomSource(64);
      await pipe(sent.source, toStreamSink(stream));
      for await (const _ of stream.source()) throw new Error('nothing was to come back');
      expect(await arrived).toEqual({ bytes: 64 * MiB, digest: sent.digest() });
    }
  });

  it('64 MiB flow in both directions on one stream simultaneously', async () => {
    const [a, b] = await pair(hosts);
    const back = randomSource(64);
    let there: ReturnType<typeof hashOf> | undefined;
    await b.handle(PROTOCOL, LIMITS, async (stream) => {
      there = hashOf(stream.source());
      await Promise.all([there, pipe(back.source, toStreamSink(stream))]);
    });
    const stream = await a.openStream(b.peerId, PROTOCOL, hangTimeoutSignal());
    const out = randomSource(64);
    const [arrived] = await Promise.all([pipe(stream.source(), hashOf), pipe(out.source, toStreamSink(stream))]);
    expect(arrived).toEqual({ bytes: 64 * MiB, digest: back.digest() });
    expect(await there).toEqual({ bytes: 64 * MiB, digest: out.digest() });
  });

  it('a slow reader limits the sender to a lead of 8 MiB, in both directions', async () => {
    const [a, b] = await pair(hosts, instantRoundTrips);
    for (const [reader, sender] of [
      [a, b],
      [b, a],
    ] as const) {
      let sent = 0;
      let received = 0;
      let lead = 0;
      await sender.handle(PROTOCOL, LIMITS, async (stream) => {
        const chunk = randomBytes(256 * 1024);
        while (sent < 48 * MiB) {
          await stream.write(chunk);
          sent += chunk.byteLength;
          lead = Math.max(lead, sent - received);
        }
      });
      const stream = await reader.openStream(sender.peerId, PROTOCOL, hangTimeoutSignal());
      for await (const chunk of stream.source()) {
        received += chunk.byteLength;
        await sleep(systemClock, 1);
      }
      await stream.closeWrite();
      expect(received).toBe(48 * MiB);
      expect(lead).toBeLessThanOrEqual(8 * MiB);
      expect(lead).toBeGreaterThan(0);
    }
  });

  it('a reader that does not read blocks the sender', async () => {
    const [a, b] = await pair(hosts, instantRoundTrips);
    let sent = 0;
    const gone = deferred<unknown>();
    await b.handle(PROTOCOL, LIMITS, async (stream) => {
      const chunk = randomBytes(256 * 1024);
      try {
        while (sent < 64 * MiB) {
          await stream.write(chunk);
          sent += chunk.byteLength;
        }
      } catch (error) {
        gone.resolve(error);
        throw error;
      }
    });
    const stream = await a.openStream(b.peerId, PROTOCOL, hangTimeoutSignal());
    // No event signals that the sender is blocked, so poll until its byte count stops changing.
    let before = -1;
    for (let still = 0; still < 5;) {
      await sleep(systemClock, 50);
      still = sent === before && sent > 0 ? still + 1 : 0;
      before = sent;
    }
    expect(sent).toBeLessThanOrEqual(8 * MiB);
    stream.abort(new Error('enough'));
    expect(isDomainError(await gone.promise, 'stream/closed')).toBe(true);
  });
});

describe.each(HOST_IMPLEMENTATIONS)('closing a stream of %s', (_name, createHost) => {
  const hosts = new TestHostPool(createHost);
  afterEach(() => hosts.stop());

  async function opened(): Promise<{
    a: P2pHost;
    b: P2pHost;
    near: P2pByteStream;
    far: P2pByteStream;
    done: () => void;
  }> {
    const [a, b] = await pair(hosts);
    const far = deferred<P2pByteStream>();
    const done = deferred();
    await b.handle(PROTOCOL, LIMITS, async (stream) => {
      far.resolve(stream);
      await done.promise;
    });
    const near = await a.openStream(b.peerId, PROTOCOL, hangTimeoutSignal());
    return { a, b, near, far: await far.promise, done: done.resolve };
  }

  const all = async (source: AsyncIterable<Uint8Array>) => {
    const chunks: Uint8Array[] = [];
    for await (const chunk of source) chunks.push(chunk);
    return Buffer.concat(chunks).toString();
  };

  it('half-closing ends the other side’s reading and leaves its writing open', async () => {
    const { near, far, done } = await opened();
    await near.write(Buffer.from('question'));
    await near.closeWrite();
    expect(await all(far.source())).toBe('question');
    await far.write(Buffer.from('answer'));
    done();
    expect(await all(near.source())).toBe('answer');
  });

  it('an abort by the client makes the server’s read throw', async () => {
    const { near, far, done } = await opened();
    await near.write(Buffer.from('half a file'));
    const reading = all(far.source());
    near.abort(new Error('changed my mind'));
    await expect(reading).rejects.toMatchObject({ code: 'stream/closed' });
    expect(far.closed).toBe(true);
    done();
  });

  it('an abort by the server makes the client’s reads and writes throw', async () => {
    const { near, far, done } = await opened();
    const reading = all(near.source());
    far.abort(new Error('not now'));
    await expect(reading).rejects.toMatchObject({ code: 'stream/closed' });
    await expect(near.write(Buffer.from('more'))).rejects.toMatchObject({ code: 'stream/closed' });
    done();
  });

  it('a lost connection is never mistaken for a clean end of stream', async () => {
    for (const side of ['near', 'far'] as const) {
      const { a, b, near, far, done } = await opened();
      await near.write(Buffer.from('half a file'));
      const reading = expect(all(far.source())).rejects.toMatchObject({ code: 'stream/closed' });
      await (side === 'near' ? a.disconnect(b.peerId) : b.disconnect(a.peerId));
      await reading;
      done();
    }
  });

  it('a stopped host is never mistaken for a clean end of stream', async () => {
    const { a, near, far, done } = await opened();
    await near.write(Buffer.from('half a file'));
    // Attach the expectation first, because the stream may fail before `stop` returns.
    const reading = expect(all(far.source())).rejects.toMatchObject({ code: 'stream/closed' });
    await a.stop();
    await reading;
    done();
  });

  it('a reader that stops early makes the sender’s writes fail', async () => {
    const { near, far, done } = await opened();
    const writing = (async () => {
      while (true) await far.write(Buffer.alloc(256 * 1024));
    })();
    for await (const _ of near.source()) break;
    await expect(writing).rejects.toMatchObject({ code: 'stream/closed' });
    done();
  });

  it('a handler that throws aborts its stream', async () => {
    const [a, b] = await pair(hosts);
    await b.handle(PROTOCOL, LIMITS, async () => {
      throw new Error('a bug');
    });
    const stream = await a.openStream(b.peerId, PROTOCOL, hangTimeoutSignal());
    await expect(all(stream.source())).rejects.toMatchObject({ code: 'stream/closed' });
  });

  it('data that a handler leaves unread does not block the sender', async () => {
    const [a, b] = await pair(hosts);
    await b.handle(PROTOCOL, LIMITS, async (stream) => {
      await stream.write(Buffer.from('I know enough'));
    });
    const stream = await a.openStream(b.peerId, PROTOCOL, hangTimeoutSignal());
    await pipe(randomSource(16).source, toStreamSink(stream));
    expect(await all(stream.source())).toBe('I know enough');
  });

  it('an unsupported protocol is rejected with a specific error', async () => {
    const [a, b] = await pair(hosts);
    await expect(a.openStream(b.peerId, '/galaxy/unheard-of/1', hangTimeoutSignal())).rejects.toMatchObject({
      code: 'host/not-supported',
    });
  });

  it('streams over the limit are rejected until another stream closes', async () => {
    const [a, b] = await pair(hosts);
    const limits = { inboundStreamsMax: 2, outboundStreamsMax: 2 };
    await b.handle(PROTOCOL, limits, async (stream) => {
      await stream.write(Buffer.from('in'));
      for await (const _ of stream.source()) {
        // Keep the stream open until the client closes it.
      }
    });
    const greeted = async () => {
      const stream = await a.openStream(b.peerId, PROTOCOL, hangTimeoutSignal());
      const source = stream.source();
      return { stream, source, first: (await source.next()).value };
    };
    const [one, two] = [await greeted(), await greeted()];
    expect([one, two].map((held) => Buffer.from(held.first ?? []).toString())).toEqual(['in', 'in']);
    await expect(greeted()).rejects.toThrow();
    await one.stream.closeWrite();
    expect((await one.source.next()).done).toBe(true);
    expect(Buffer.from((await greeted()).first ?? []).toString()).toBe('in');
  });
});
