/** Throttles outgoing data to a bandwidth limit. */
import type { Clock } from '../runtime/clock.js';

/**
 * Resolves when the given number of bytes may be sent. Returns undefined if no bandwidth limit applies, and the rest of
 * the packet, which has `packetBytes`, is then sent at once.
 */
export type BandwidthThrottle = (
  bytes: number,
  signal?: AbortSignal,
  packetBytes?: number,
) => Promise<void> | undefined;

/**
 * Size of each throttled write. Small, so that all streams sharing a low limit make progress before their deadlines.
 */
const PACED_BYTES = 64 * 1024;
/** A transfer that waits for the bandwidth limit for more than this share of its time measures the limit, not the link. */
const THROTTLED_SHARE_MAX = 0.25;

export function throttlePackets(pace: BandwidthThrottle | undefined, signal?: AbortSignal) {
  return async function* (packets: AsyncIterable<Uint8Array>): AsyncGenerator<Uint8Array, void, undefined> {
    if (pace === undefined) return yield* packets;
    for await (const packet of packets) {
      for (let start = 0; start < packet.length; start += PACED_BYTES) {
        const part = packet.subarray(start, start + PACED_BYTES);
        const permit = pace(part.length, signal, packet.length - start);
        if (permit === undefined) {
          yield packet.subarray(start);
          break;
        }
        await permit;
        yield part;
      }
    }
  };
}

/** Throttles one transfer, which begins on construction, and measures it. */
export class PacedTransfer {
  private readonly begunMs: number;
  private bytes = 0;
  private throttledMs = 0;

  constructor(
    private readonly deps: { clock: Pick<Clock, 'monotonic'>; pace?: BandwidthThrottle | undefined },
    private readonly signal?: AbortSignal,
  ) {
    this.begunMs = deps.clock.monotonic();
  }

  async *send(packets: AsyncIterable<Uint8Array>): AsyncGenerator<Uint8Array, void, undefined> {
    const { clock, pace } = this.deps;
    const timed: BandwidthThrottle = (...request) => {
      const since = clock.monotonic();
      return pace?.(...request)?.then(() => {
        this.throttledMs += clock.monotonic() - since;
      });
    };
    for await (const packet of throttlePackets(pace && timed, this.signal)(packets)) {
      this.bytes += packet.length;
      yield packet;
    }
  }

  /** Returns the bytes and the time so far, or undefined if the bandwidth limit determined the speed. */
  measure(): { bytes: number; ms: number } | undefined {
    const ms = this.deps.clock.monotonic() - this.begunMs;
    return this.throttledMs > ms * THROTTLED_SHARE_MAX ? undefined : { bytes: this.bytes, ms };
  }
}
