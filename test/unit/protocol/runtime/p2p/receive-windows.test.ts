import { expect, it } from 'vitest';
import {
  RECEIVE_WINDOW_BYTES_GUARANTEED,
  RECEIVE_WINDOW_BYTES_MAX,
  RECEIVE_WINDOW_BYTES_MIN,
  RECEIVE_WINDOW_POOL_BYTES,
  YAMUX_STATE_ESTABLISHED,
  YamuxReceiveWindowSizer,
} from '../../../../../protocol/runtime/p2p/receive-windows.js';

function host() {
  let now = 0;
  const windows = new YamuxReceiveWindowSizer({ monotonic: () => now });
  return (roundTripMs = 150) => {
    const stream = {
      state: YAMUX_STATE_ESTABLISHED,
      streamId: 1,
      paused: false,
      recvWindowCapacity: RECEIVE_WINDOW_BYTES_MIN,
      maxReadBufferLength: 0,
      sendWindowUpdate() {},
      sendFrame({ length }: { length: number }) {
        expect(length).toBeGreaterThan(0);
        expect(this.maxReadBufferLength).toBeGreaterThan(this.recvWindowCapacity);
      },
    };
    const close = windows.manage(stream, () => roundTripMs);
    /** Simulates `rounds` round trips, each using up to `bytes` of the window, and returns the final window size. */
    const receive = ({ rounds = 8, bytes = Number.POSITIVE_INFINITY, everyMs = roundTripMs } = {}) => {
      for (let round = 0; round < rounds; round++) {
        now += everyMs;
        stream.recvWindowCapacity -= Math.min(bytes, stream.recvWindowCapacity);
        stream.sendWindowUpdate();
      }
      return stream.recvWindowCapacity;
    };
    return { receive, close };
  };
}

it('a window grows to the maximum at high latency, and does not use the pool at low latency', () => {
  expect(host()(150).receive()).toBe(RECEIVE_WINDOW_BYTES_MAX);
  expect(host()(1).receive()).toBe(RECEIVE_WINDOW_BYTES_GUARANTEED);
});

it('a window shrinks to two round trips of data when throughput drops', () => {
  const { receive } = host()();
  receive();
  expect(receive({ rounds: 200, bytes: 100_000 })).toBe(RECEIVE_WINDOW_BYTES_MIN + 200_000);
});

it('a slow reader gets no large window', () => {
  expect(host()().receive({ everyMs: 3000 })).toBeLessThan(2 * RECEIVE_WINDOW_BYTES_MIN);
});

it('all streams share one pool, and a closed stream returns its part', () => {
  const open = host();
  const streams = Array.from({ length: 20 }, () => open());
  const borrowed = streams.map(({ receive }) => receive() - RECEIVE_WINDOW_BYTES_GUARANTEED);
  expect(borrowed.reduce((sum, bytes) => sum + bytes)).toBe(RECEIVE_WINDOW_POOL_BYTES);
  expect(borrowed.at(-1)).toBe(0);
  streams[0]?.close();
  expect(open().receive()).toBe(RECEIVE_WINDOW_BYTES_MAX);
});
