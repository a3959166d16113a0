/** Tests that connections and handshakes survive slow processes, and that broken ones still end. */
import type { Connection } from '@libp2p/interface';
import { afterEach, describe, expect, it, vi } from 'vitest';
import { yieldToEventLoop } from '../../../../../protocol/runtime/clock.js';
import { type DialRoute, dialFirstRoute } from '../../../../../protocol/runtime/p2p/first-route.js';
import { Libp2pKeepAlive } from '../../../../../protocol/runtime/p2p/libp2p-keep-alive.js';
import { connect, hangTimeoutSignal, TestHostPool } from '../../../../fixtures/protocol/runtime/p2p/fixture.js';
import { ManualClock } from '../../../../support/manual-clock.js';

describe('keep-alive', () => {
  function watchConnection(isIdle: boolean) {
    const clock = new ManualClock();
    const maConn = new EventTarget();
    const seen = { pings: 0, isAborted: false };
    const ping = async () => ++seen.pings;
    const abort = () => Object.assign(seen, { isAborted: true });
    new Libp2pKeepAlive({ clock, isIdle: () => isIdle }).watch({
      muxer: { ping, maConn },
      abort,
    } as unknown as Connection);
    return { clock, seen, receive: () => maConn.dispatchEvent(new Event('message')) };
  }

  it('sends nothing while messages arrive', () => {
    const { clock, seen, receive } = watchConnection(true);
    for (let turn = 0; turn < 10; turn++) {
      clock.advance(40_000);
      receive();
    }
    expect(seen).toEqual({ pings: 0, isAborted: false });
  });

  it('aborts a connection in use that stays silent after a ping', () => {
    const { clock, seen } = watchConnection(false);
    clock.advance(30_000);
    expect(seen).toEqual({ pings: 1, isAborted: false });
    clock.advance(5000);
    expect(seen.isAborted).toBe(true);
  });

  it("does not take its own stall for the peer's silence", () => {
    const { clock, seen } = watchConnection(false);
    clock.advance(10_000);
    clock.stall(300_000);
    expect(seen).toEqual({ pings: 1, isAborted: false });
  });
});

describe('real hosts', () => {
  const hosts = new TestHostPool();
  afterEach(async () => {
    await hosts.stop();
    vi.useRealTimers();
  });

  it('keep a quiet connection through pings, also after one was given up', async () => {
    vi.useFakeTimers({ toFake: ['setInterval', 'clearInterval'] });
    const [a, b] = [await hosts.start(), await hosts.start()];
    await connect(a, b);
    await expect(a.ping?.(b.peerId, AbortSignal.abort(new Error('too late')))).rejects.toThrow('too late');
    for (let turn = 0; turn < 5; turn++) {
      await a.ping?.(b.peerId, hangTimeoutSignal());
      await b.ping?.(a.peerId, hangTimeoutSignal());
      vi.advanceTimersByTime(30_000);
    }
    expect(a.isConnected(b.peerId)).toBe(true);
    // No response can arrive while this test holds the thread.
    vi.advanceTimersByTime(60_000);
    expect(a.isConnected(b.peerId)).toBe(false);
  });
});

it.each([
  [false, 1500],
  [true, 6000],
])('if the first route has answered (%s), the next is tried after %i ms', async (hasAnswered, ms) => {
  const clock = new ManualClock();
  let started = 0;
  const route: DialRoute<never> = (_, onAnswer) => {
    started += 1;
    if (hasAnswered) queueMicrotask(onAnswer);
    return new Promise(() => {});
  };
  void dialFirstRoute([route, route], clock, new AbortController().signal);
  await yieldToEventLoop();
  clock.advance(ms - 1);
  expect(started).toBe(1);
  clock.advance(1);
  expect(started).toBe(2);
});
