import { describe, expect, it } from 'vitest';
import type { P2pByteStream } from '../../../protocol/runtime/p2p/host.js';
import { KeyedSemaphore, toTunnelSocket } from '../../../protocol/wire/http-tunnel.js';
import { ManualClock } from '../../fixtures/coordinator/support.js';

/** A stream whose remote end is the test. */
class FakeStream implements P2pByteStream {
  readonly remotePeer = 'peer';
  readonly protocol = '/galaxy/http/1';
  closed = false;
  written: Buffer[] = [];
  pulled = 0;
  aborted: Error | undefined;
  halfClosed = false;
  release: (() => void) | undefined;

  constructor(private readonly chunks: Uint8Array[]) {}

  async *source(): AsyncGenerator<Uint8Array> {
    for (const chunk of this.chunks) {
      this.pulled++;
      yield chunk;
    }
  }

  write(bytes: Uint8Array): Promise<void> {
    this.written.push(Buffer.from(bytes));
    return new Promise((resolve) => {
      this.release = resolve;
    });
  }

  async closeWrite(): Promise<void> {
    this.halfClosed = true;
  }

  abort(error: Error): void {
    this.aborted ??= error;
    this.closed = true;
  }
}

describe('a stream as a socket', () => {
  it('pulls data only while it is being read, and ends with the remote stream', async () => {
    const stream = new FakeStream(Array.from({ length: 100 }, () => Buffer.alloc(64 * 1024, 1)));
    const socket = toTunnelSocket(stream, { clock: new ManualClock() });
    socket.read(0);
    await new Promise((resolve) => setImmediate(resolve));
    expect(stream.pulled).toBeLessThan(5);
    let bytes = 0;
    for await (const chunk of socket) bytes += (chunk as Buffer).length;
    expect(bytes).toBe(100 * 64 * 1024);
  });

  it('delays a write until the stream has accepted the previous one', async () => {
    const stream = new FakeStream([]);
    const socket = toTunnelSocket(stream, { clock: new ManualClock() });
    const done: number[] = [];
    socket.write('a', () => done.push(1));
    socket.write('b', () => done.push(2));
    await new Promise((resolve) => setImmediate(resolve));
    expect([stream.written.length, done.length]).toEqual([1, 0]);
    stream.release?.();
    await new Promise((resolve) => setImmediate(resolve));
    expect([stream.written.length, done.length]).toEqual([2, 1]);
    socket.destroy();
    expect(stream.aborted).toBeDefined();
  });

  it('combines corked writes into one', () => {
    const stream = new FakeStream([]);
    const socket = toTunnelSocket(stream, { clock: new ManualClock() });
    socket.cork();
    for (const piece of ['head', 'body', 'end']) socket.write(piece);
    socket.uncork();
    expect(stream.written.map(String)).toEqual(['headbodyend']);
  });

  it('emits one idle timeout, resets the timer on activity, and can remove the listener', async () => {
    const clock = new ManualClock();
    const stream = new FakeStream([]);
    const socket = toTunnelSocket(stream, { clock });
    let idle = 0;
    const onIdle = () => idle++;
    socket.setTimeout(1000, onIdle);
    clock.advance(900);
    socket.write('x');
    clock.advance(900);
    expect(idle).toBe(0);
    clock.advance(100);
    expect(idle).toBe(1);
    clock.advance(5000);
    expect(idle).toBe(1);
    socket.setTimeout(1000, onIdle);
    socket.setTimeout(0, onIdle);
    expect(socket.listenerCount('timeout')).toBe(0);
    clock.advance(5000);
    expect(idle).toBe(1);
    socket.destroy();
  });
});

describe('a keyed semaphore', () => {
  const never = new AbortController().signal;

  it('limits concurrent holders, queues further callers in order, and rejects them when the queue is full', async () => {
    const semaphore = new KeyedSemaphore({ placesMax: 2, waitingMax: 2 });
    const [a, b] = [await semaphore.take('n', never), await semaphore.take('n', never)];
    const order: string[] = [];
    const c = semaphore.take('n', never).finally(() => order.push('c'));
    const d = semaphore.take('n', never).finally(() => order.push('d'));
    await expect(semaphore.take('n', never)).rejects.toMatchObject({ code: 'tunnel/busy' });
    await semaphore.take('other', never);
    a();
    a();
    const releaseC = await c;
    expect(order).toEqual(['c']);
    b();
    const releaseD = await d;
    expect(semaphore.taken('n')).toBe(2);
    releaseC();
    releaseD();
    expect(semaphore.taken('n')).toBe(0);
  });

  it('removes an aborted caller from the queue', async () => {
    const semaphore = new KeyedSemaphore({ placesMax: 1, waitingMax: 1 });
    const release = await semaphore.take('n', never);
    const gone = new AbortController();
    const waiting = semaphore.take('n', gone.signal);
    gone.abort(new Error('gone'));
    await expect(waiting).rejects.toThrow('gone');
    const next = semaphore.take('n', never);
    release();
    (await next)();
    expect(semaphore.taken('n')).toBe(0);
  });
});
