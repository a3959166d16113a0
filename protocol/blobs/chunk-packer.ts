/** Packs outgoing chunks where that pays, and measures the transfers from which packing-decision.ts knows that. */
import type { Clock } from '../runtime/clock.js';
import { LruCache } from '../runtime/lru-cache.js';
import type { P2pHost } from '../runtime/p2p/host.js';
import { Semaphore } from '../runtime/waiting/semaphore.js';
import { BLOB_READ_AHEAD_BYTES_MAX, PIPELINE_ELIGIBLE_BLOB_BYTES_MAX, TRACKED_PEERS_MAX } from '../wire/limits.js';
import { packChunk } from './chunk-codec.js';
import {
  addSendingPeriod,
  isWorthUnpacking,
  looksPackable,
  type SendingPeriod,
  type SendingRates,
  shouldPack,
} from './packing-decision.js';

/**
 * All packers of a process share these, because files and the store need its four pool threads too. Small blobs are
 * served one after another, so each would otherwise wait behind the queue of large chunks.
 */
const THREADS = { large: new Semaphore(2), small: new Semaphore(1) };
/** A period ends after this time and `bytesMin`, or after `bytesMax`. Shorter ones would measure socket buffers. */
const PERIOD = { ms: 1000, bytesMin: 2 ** 20, bytesMax: 32 * 2 ** 20 };

/** Returns a chunk's packed bytes, or undefined if it is to be sent plain. Call it for every chunk of one transfer. */
export type TransferPacker = (chunk: Uint8Array) => Promise<Uint8Array | undefined>;

export class ChunkPacker {
  private readonly rates = new LruCache<string, SendingRates>(TRACKED_PEERS_MAX);

  constructor(private readonly deps: { host: Pick<P2pHost, 'roundTripMs'>; clock: Pick<Clock, 'monotonic'> }) {}

  /** Begins a transfer to a peer that can unpack. */
  begin(peer: string): TransferPacker {
    const { host, clock } = this.deps;
    const ratesNow = () => this.rates.get(peer) ?? {};
    const meter = new PeriodMeter(clock, (period) => this.rates.set(peer, addSendingPeriod(ratesNow(), period)));
    return async (chunk) => {
      const isPacking = shouldPack(ratesNow(), host.roundTripMs?.(peer));
      const packed = isPacking && looksPackable(chunk) ? await meter.whileBusy(this.pack(chunk)) : undefined;
      meter.add(isPacking, chunk.length, (packed ?? chunk).length);
      return packed;
    };
  }

  private async pack(chunk: Uint8Array): Promise<Uint8Array | undefined> {
    const threads = chunk.length <= PIPELINE_ELIGIBLE_BLOB_BYTES_MAX ? THREADS.small : THREADS.large;
    // Whatever fails here, such as an allocation, the plain chunk can still be sent.
    const packed = await threads.run(() => packChunk(chunk)).catch(() => undefined);
    return packed !== undefined && isWorthUnpacking(packed.length, chunk.length) ? packed : undefined;
  }
}

/** Divides a transfer into periods. Chunks are read as fast as earlier ones leave, so their pace is the link's. */
class PeriodMeter {
  private period = createPeriod(false);
  /** The first chunks after a start or a change only fill the read-ahead, and are not measured. */
  private unmeasuredBytes = BLOB_READ_AHEAD_BYTES_MAX;
  private packingCount = 0;
  private updatedAt = 0;

  constructor(
    private readonly clock: Pick<Clock, 'monotonic'>,
    private readonly onPeriod: (period: SendingPeriod) => void,
  ) {}

  async whileBusy<T>(packing: Promise<T>): Promise<T> {
    this.addElapsedTime();
    this.packingCount += 1;
    try {
      return await packing;
    } finally {
      this.addElapsedTime();
      this.packingCount -= 1;
    }
  }

  add(isPacking: boolean, plainBytes: number, wireBytes: number): void {
    this.addElapsedTime();
    const { period } = this;
    if (isPacking !== period.isPacking) this.unmeasuredBytes = BLOB_READ_AHEAD_BYTES_MAX;
    if (this.unmeasuredBytes > 0) this.unmeasuredBytes -= plainBytes;
    else {
      period.plainBytes += plainBytes;
      period.wireBytes += wireBytes;
      if (period.plainBytes < (period.ms >= PERIOD.ms ? PERIOD.bytesMin : PERIOD.bytesMax)) return;
      this.onPeriod(period);
    }
    this.period = createPeriod(isPacking);
  }

  private addElapsedTime(): void {
    const now = this.clock.monotonic();
    this.period.ms += now - this.updatedAt;
    if (this.packingCount > 0) this.period.packerBusyMs += now - this.updatedAt;
    this.updatedAt = now;
  }
}

function createPeriod(isPacking: boolean): SendingPeriod {
  return { isPacking, plainBytes: 0, wireBytes: 0, ms: 0, packerBusyMs: 0 };
}
