/** Keeps outgoing bytes to a bandwidth cap. */

/** Resolves when that many bytes may be sent. It returns nothing while no cap applies. */
export type Pace = (bytes: number, signal?: AbortSignal) => Promise<void> | undefined;

/** Paced data goes in small parts, so that all streams that share a low cap see progress before their deadlines. */
const PACED_BYTES = 64 * 1024;

export function paced(pace: Pace | undefined, signal?: AbortSignal) {
  return async function* (packets: AsyncIterable<Uint8Array>): AsyncGenerator<Uint8Array, void, undefined> {
    if (pace === undefined) return yield* packets;
    for await (const packet of packets) {
      for (let start = 0; start < packet.length; start += PACED_BYTES) {
        const part = packet.subarray(start, start + PACED_BYTES);
        const turn = pace(part.length, signal);
        if (turn === undefined) {
          yield packet.subarray(start);
          break;
        }
        await turn;
        yield part;
      }
    }
  };
}
