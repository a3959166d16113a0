/** Throttles outgoing data to a bandwidth limit. */

/** Resolves when the given number of bytes may be sent. Returns undefined if no bandwidth limit applies. */
export type BandwidthThrottle = (bytes: number, signal?: AbortSignal) => Promise<void> | undefined;

/**
 * Size of each throttled write. Small, so that all streams sharing a low limit make progress before their deadlines.
 */
const PACED_BYTES = 64 * 1024;

export function throttlePackets(pace: BandwidthThrottle | undefined, signal?: AbortSignal) {
  return async function* (packets: AsyncIterable<Uint8Array>): AsyncGenerator<Uint8Array, void, undefined> {
    if (pace === undefined) return yield* packets;
    for await (const packet of packets) {
      for (let start = 0; start < packet.length; start += PACED_BYTES) {
        const part = packet.subarray(start, start + PACED_BYTES);
        const permit = pace(part.length, signal);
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
