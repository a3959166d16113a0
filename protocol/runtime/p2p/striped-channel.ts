/**
 * Stripes one fast transfer channel across several TCP connections. Linux buffers at most 4 MiB per connection by
 * default, which allows about 22 MB/s at a 150 ms round trip. Fixed-size blocks are sent round-robin, so no framing is
 * needed.
 */
import type { FastChannelStream } from './host.js';
import { peerStreamErrors } from './muxed-stream.js';

export const FAST_CHANNEL_STRIPE_BYTES = 256 * 1024;

export class StripedChannelStream implements FastChannelStream {
  readonly remotePeer: string;
  readonly protocol: string;
  readonly copiesWrites: boolean;
  readonly ended: Promise<Error | undefined>;
  private written = 0;

  constructor(private readonly stripes: readonly FastChannelStream[]) {
    const first = stripeAt(stripes, 0);
    this.remotePeer = first.remotePeer;
    this.protocol = first.protocol;
    this.copiesWrites = first.copiesWrites ?? false;
    let firstFailure: Error | undefined;
    const ends = stripes.map(async ({ ended }) => {
      const failure = await ended;
      firstFailure ??= failure;
      if (failure !== undefined) this.abort(failure);
    });
    this.ended = Promise.all(ends).then(() => firstFailure);
  }

  get closed(): boolean {
    return this.stripes.every(({ closed }) => closed);
  }

  async *source(): AsyncGenerator<Uint8Array> {
    const readers = this.stripes.map((stripe) => ({ source: stripe.source(), rest: new Uint8Array() as Uint8Array }));
    let isFinished = false;
    try {
      for (let position = 0; ;) {
        const reader = stripeAt(readers, position);
        if (reader.rest.length === 0) {
          const next = await reader.source.next();
          if (next.done) break;
          reader.rest = next.value;
        }
        const part = withinBlock(reader.rest, position);
        reader.rest = reader.rest.subarray(part.length);
        position += part.length;
        yield part;
      }
      for (const { source, rest } of readers) {
        if (rest.length === 0 && (await source.next()).done) continue;
        const reason = 'one of its connections ended before the others';
        throw peerStreamErrors('closed', { protocol: this.protocol, peer: this.remotePeer, reason });
      }
      isFinished = true;
    } finally {
      if (!isFinished) this.abort(new Error('the reader stopped before the end'));
    }
  }

  /** Offers a buffer to every stripe for reuse. Only the stripe that owns it accepts it. */
  giveBack(bytes: Uint8Array): void {
    for (const stripe of this.stripes) stripe.giveBack?.(bytes);
  }

  async write(bytes: Uint8Array): Promise<void> {
    const writes: Promise<void>[] = [];
    for (let rest = bytes; rest.length > 0;) {
      const part = withinBlock(rest, this.written);
      writes.push(stripeAt(this.stripes, this.written).write(part));
      this.written += part.length;
      rest = rest.subarray(part.length);
    }
    await Promise.all(writes);
  }

  async closeWrite(): Promise<void> {
    await Promise.all(this.stripes.map((stripe) => stripe.closeWrite()));
  }

  abort(error: Error): void {
    for (const stripe of this.stripes) stripe.abort(error);
  }
}

function stripeAt<T>(stripes: readonly T[], position: number): T {
  return stripes[Math.floor(position / FAST_CHANNEL_STRIPE_BYTES) % stripes.length] as T;
}

function withinBlock(bytes: Uint8Array, position: number): Uint8Array {
  return bytes.subarray(0, FAST_CHANNEL_STRIPE_BYTES - (position % FAST_CHANNEL_STRIPE_BYTES));
}
