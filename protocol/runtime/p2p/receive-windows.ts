/**
 * Sizes the receive window of each yamux stream. A window smaller than one round trip of data limits throughput, and a
 * larger one queues data ahead of heartbeats and small requests. The window therefore follows the reader's recent
 * consumption. Only the receiver decides.
 */
import type { Clock } from '../clock.js';

/**
 * The yamux state in which window updates can be delayed. In other states they acknowledge the stream.
 */
export const YAMUX_STATE_ESTABLISHED = 3;
const YAMUX_FRAME_WINDOW_UPDATE = 1;
/** Bytes received before a window update is sent. An eighth of the smallest window, so that senders never stall. */
const YAMUX_WINDOW_UPDATE_THRESHOLD_BYTES = 32 * 1024;

const MiB = 2 ** 20;
/** The initial receive window. Both ends assume it when a stream opens, so it must be the same on every host. */
export const RECEIVE_WINDOW_BYTES_MIN = MiB / 4;
export const RECEIVE_WINDOW_BYTES_MAX = 16 * MiB;
/** The window size that every stream may reach. Larger windows borrow from a pool shared by all streams. */
export const RECEIVE_WINDOW_BYTES_GUARANTEED = 2 * MiB;
export const RECEIVE_WINDOW_POOL_BYTES = 128 * MiB;
/**
 * Approximate maximum throughput of Noise and yamux. It stops low-latency streams from taking more of the shared
 * receive window pool than they can use.
 */
const BYTES_PER_MS_MAX = 200_000;
/**
 * Minimum period for measuring a stream's throughput. Over a shorter one, a busy event loop would look like a slow
 * link.
 */
const PERIOD_MS_MIN = 100;

/** The members of a yamux stream that are used here. Its public type omits most of them. */
export interface ResizableYamuxStream {
  readonly state: number;
  readonly streamId: number;
  readonly paused: boolean;
  recvWindowCapacity: number;
  maxReadBufferLength: number;
  sendWindowUpdate(): void;
  sendFrame(header: { type: number; flag: number; streamID: number; length: number }): unknown;
}

export class YamuxReceiveWindowSizer {
  private pool = RECEIVE_WINDOW_POOL_BYTES;

  constructor(private readonly clock: Pick<Clock, 'monotonic'>) {}

  /** Takes over a stream's window sizing from yamux. Call the returned function when the stream has closed. */
  manage(stream: ResizableYamuxStream, roundTripMs: () => number): () => void {
    const send = stream.sendWindowUpdate.bind(stream);
    const consumed = new RecentBytes(this.clock.monotonic());
    let credit = stream.recvWindowCapacity;
    let borrowed = 0;
    let isClosed = false;
    const borrow = (bytes: number) => {
      this.pool += borrowed - bytes;
      borrowed = bytes;
    };
    // libp2p resets a paused stream whose buffer exceeds this.
    stream.maxReadBufferLength = 2 * RECEIVE_WINDOW_BYTES_MAX;
    stream.sendWindowUpdate = () => {
      if (stream.state !== YAMUX_STATE_ESTABLISHED || stream.paused || isClosed) return send();
      const bytes = credit - stream.recvWindowCapacity;
      if (bytes < YAMUX_WINDOW_UPDATE_THRESHOLD_BYTES) return;
      const ms = roundTripMs();
      const periodMs = Math.max(PERIOD_MS_MIN, ms);
      const recent = consumed.add(bytes, this.clock.monotonic(), periodMs);
      const wanted = RECEIVE_WINDOW_BYTES_MIN + 2 * recent;
      // Size the receive window for what the reader consumes in two round trips, which may be much shorter than two
      // measurement periods. This limits borrowing from the shared pool.
      const needed = Math.min(RECEIVE_WINDOW_BYTES_MIN + (2 * recent * ms) / periodMs, ms * BYTES_PER_MS_MAX);
      const useful = Math.max(RECEIVE_WINDOW_BYTES_GUARANTEED, Math.min(RECEIVE_WINDOW_BYTES_MAX, needed));
      const size = Math.floor(Math.min(wanted, useful, RECEIVE_WINDOW_BYTES_GUARANTEED + borrowed + this.pool));
      // Flow control credit granted to the sender cannot be revoked, so the receive window shrinks only as the sender
      // uses it up.
      credit = Math.max(size, stream.recvWindowCapacity);
      borrow(Math.max(0, credit - RECEIVE_WINDOW_BYTES_GUARANTEED));
      const length = credit - stream.recvWindowCapacity;
      stream.recvWindowCapacity = credit;
      // yamux itself would wait until half of the window is used, which halves the throughput of a long link.
      if (length > 0) stream.sendFrame({ type: YAMUX_FRAME_WINDOW_UPDATE, flag: 0, streamID: stream.streamId, length });
    };
    return () => {
      isClosed = true;
      borrow(0);
    };
  }
}

class RecentBytes {
  private readonly samples: { atMs: number; bytes: number }[] = [];
  private sum = 0;

  constructor(private lastMs: number) {}

  /**
   * Records that `all` bytes were read from the stream since the previous call, and returns the bytes read in the last
   * `periodMs`. If that call was longer ago than `periodMs`, `all` is scaled down in proportion.
   */
  add(all: number, nowMs: number, periodMs: number): number {
    const bytes = Math.ceil((all * periodMs) / Math.max(periodMs, nowMs - this.lastMs));
    this.lastMs = nowMs;
    for (let oldest = this.samples[0]; oldest !== undefined; oldest = this.samples[0]) {
      if (oldest.atMs > nowMs - periodMs && this.sum <= RECEIVE_WINDOW_BYTES_MAX) break;
      this.sum -= oldest.bytes;
      this.samples.shift();
    }
    this.samples.push({ atMs: nowMs, bytes });
    this.sum += bytes;
    return this.sum;
  }
}
