import { Socket } from 'node:net';
import { Writable } from 'node:stream';
import { afterEach, describe, expect, it, vi } from 'vitest';
import { yieldToEventLoop } from '../../../../../protocol/runtime/clock.js';
import { coalesceSocketWrites } from '../../../../../protocol/runtime/p2p/joined-writes.js';
import { connect, hangTimeoutSignal, TestHostPool } from '../../../../fixtures/protocol/runtime/p2p/fixture.js';

/** Returns a fake connection with write coalescing. `calls` records the byte count of each system call. */
function connection() {
  const calls: (number | 'reset')[] = [];
  const socket = new Writable({
    writev(pieces, done) {
      calls.push(pieces.reduce((sum, { chunk }) => sum + chunk.length, 0));
      done();
    },
  });
  const tcp = {
    socket,
    sendData: ({ byteLength }: { byteLength: number }) => socket.write(Buffer.alloc(byteLength)),
    sendReset: () => void calls.push('reset'),
  };
  coalesceSocketWrites(tcp);
  return { tcp, calls, send: (...sizes: number[]) => sizes.map((byteLength) => tcp.sendData({ byteLength })) };
}

describe('writes to a peer', () => {
  const hosts = new TestHostPool();
  afterEach(() => hosts.stop().finally(() => vi.restoreAllMocks()));

  it('in the same tick are coalesced without causing backpressure', async () => {
    const { calls, send } = connection();
    expect(send(2, 100, 2, 300, 5000, 5000, 5000, 5000)).not.toContain(false);
    await yieldToEventLoop();
    expect(calls).toEqual([5404, 5000, 5000, 5000]);
  });

  it('are flushed before a large write and before a reset', () => {
    const { tcp, calls, send } = connection();
    send(2, 65_000, 7);
    tcp.sendReset();
    expect(calls).toEqual([2, 65_000, 7, 'reset']);
  });

  it('are coalesced at both ends of a libp2p connection', async () => {
    const cork = vi.spyOn(Socket.prototype, 'cork');
    await connect(await hosts.start(), await hosts.start());
    expect(new Set(cork.mock.contexts).size).toBe(2);
  });

  it('do not need a window update for each small message, even far beyond one window', async () => {
    const [a, b] = [await hosts.start(), await hosts.start()];
    await connect(a, b);
    await b.handle('/galaxy/test/1', { inboundStreamsMax: 1, outboundStreamsMax: 1 }, async (stream) => {
      for await (const bytes of stream.source()) await stream.write(bytes);
    });
    const stream = await a.openStream(b.peerId, '/galaxy/test/1', hangTimeoutSignal());
    const echoes = stream.source();
    // The spy covers both ends, which share this class. Without batching they would receive 300 window updates.
    const { stream: muxed } = stream as unknown as { stream: object };
    const updates = vi.spyOn(Object.getPrototypeOf(muxed), 'handleWindowUpdate');
    for (let message = 0; message < 150; message++) {
      await stream.write(new Uint8Array(4096));
      expect((await echoes.next()).value).toHaveLength(4096);
    }
    expect(updates.mock.calls.length).toBeLessThan(100);
  });
});
