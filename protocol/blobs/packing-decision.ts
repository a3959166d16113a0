/**
 * Decides when compressing ("packing") chunks for a peer pays. No speed of the processor is assumed: packing goes on
 * while the link is what limits a transfer, and if the packer is, its rate is compared with that of plain chunks.
 * See docs/design/decisions/148-compressed-transfers.md.
 */

/** From this round-trip time, a link counts as slow until it has been measured. */
export const DISTANT_ROUND_TRIP_MS = 20;
/** A link that carries this much is not worth the processor time. */
export const FAST_LINK_BYTES_PER_SECOND = 60e6;
/** A rate is measured again after this many periods of the other kind. */
export const RATE_AGE_PERIODS_MAX = 16;
/** Smaller chunks save less time than the hand-over to a thread takes. */
export const PACKED_CHUNK_BYTES_MIN = 4096;
/** A packer that is busy for this share of a period limits the transfer. */
const LIMITING_BUSY_SHARE = 0.85;
const PACKED_SHARE_MAX = 0.9;
const SAMPLED_BYTES = 1024;
/** Two random bytes are equal with a chance of 1 in 256, and two of a text with at least 1 in 100. */
const EQUAL_PAIR_SHARE_MIN = 1 / 160;

/** A stretch of one transfer, during which packing was either on or off. */
export interface SendingPeriod {
  isPacking: boolean;
  plainBytes: number;
  wireBytes: number;
  ms: number;
  /** The time in which a chunk was being packed, or waited for that. */
  packerBusyMs: number;
}

interface MeasuredRate {
  /** In plain bytes. */
  bytesPerSecond: number;
  agePeriods: number;
}

/** What is known about sending to one peer. */
export interface SendingRates {
  /** The rate without packing, including any bandwidth limit. */
  plain?: MeasuredRate | undefined;
  /** The rate when the packer limited it. */
  packer?: MeasuredRate | undefined;
  /** Whether the packer limited the latest period. */
  wasLimited?: boolean;
}

export function shouldPack({ plain, packer }: SendingRates, roundTripMs: number | undefined): boolean {
  if (plain === undefined) return packer === undefined && (roundTripMs ?? 0) >= DISTANT_ROUND_TRIP_MS;
  return plain.bytesPerSecond < Math.min(FAST_LINK_BYTES_PER_SECOND, packer?.bytesPerSecond ?? Infinity);
}

export function addSendingPeriod(rates: SendingRates, period: SendingPeriod): SendingRates {
  const perSecond = (bytes: number) => (bytes * 1000) / Math.max(1, period.ms);
  const rate = perSecond(period.plainBytes);
  if (!period.isPacking) return { plain: renewRate(rates.plain, rate), packer: ageRate(rates.packer) };
  const wasLimited = period.packerBusyMs >= period.ms * LIMITING_BUSY_SHARE;
  // One such period proves nothing, because a connection's growing buffers take everything for a while.
  if (!wasLimited || !rates.wasLimited) return { ...rates, wasLimited };
  const hasLinkImproved = perSecond(period.wireBytes) > (rates.plain?.bytesPerSecond ?? 0);
  return {
    plain: hasLinkImproved ? undefined : ageRate(rates.plain),
    packer: renewRate(rates.packer, rate),
    wasLimited,
  };
}

/** A rate falls by half at most, so that one pause does not make a fast link look slow. */
function renewRate(earlier: MeasuredRate | undefined, bytesPerSecond: number): MeasuredRate {
  return { bytesPerSecond: Math.max(bytesPerSecond, (earlier?.bytesPerSecond ?? 0) / 2), agePeriods: 0 };
}

function ageRate(rate: MeasuredRate | undefined): MeasuredRate | undefined {
  if (rate === undefined || rate.agePeriods + 1 >= RATE_AGE_PERIODS_MAX) return undefined;
  return { ...rate, agePeriods: rate.agePeriods + 1 };
}

/** Judges a chunk by a sample of its bytes, so that compressed or encrypted data never reaches the packer. */
export function looksPackable(chunk: Uint8Array): boolean {
  if (chunk.length < PACKED_CHUNK_BYTES_MIN) return false;
  const counts = new Uint16Array(256);
  let equalPairs = 0;
  // An odd step does not keep to one column of binary records.
  const step = (Math.floor(chunk.length / SAMPLED_BYTES) - 1) | 1;
  for (let index = 0; index < SAMPLED_BYTES; index++) {
    const byte = chunk[index * step] as number;
    const earlier = counts[byte] as number;
    equalPairs += earlier;
    counts[byte] = earlier + 1;
  }
  return equalPairs >= ((SAMPLED_BYTES * (SAMPLED_BYTES - 1)) / 2) * EQUAL_PAIR_SHARE_MIN;
}

export function isWorthUnpacking(packedBytes: number, plainBytes: number): boolean {
  return packedBytes <= plainBytes * PACKED_SHARE_MAX;
}
