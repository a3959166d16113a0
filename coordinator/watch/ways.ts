/**
 * From where visitors were sent to which node lately. A place is rounded to a cell of five degrees. An address sets one of 1024
 * bits and is forgotten; the number of bits that are set tells about how many addresses there were (linear counting).
 */
import type { Clock } from '../../protocol/runtime/clock.js';
import type { Place, Way } from './views.js';

const CELL_DEGREES = 5;
/** A visitor counts for the rest of her period and all of the next. */
const PERIOD_MS = 30 * 60_000;
const BITS = 1024;
const WAYS_MAX = 5000;
const SHOWN_MAX = 150;

interface Counted {
  from: Place;
  to: string;
  /** The bits of this period, and of the one before. */
  current: bigint;
  former: bigint;
}

export class Ways {
  private readonly ways = new Map<string, Counted>();
  private period = 0;

  constructor(private readonly clock: Pick<Clock, 'monotonic'>) {}

  add(address: string, place: Place | undefined, to: string): void {
    if (place === undefined) return;
    this.turn();
    const from = { lat: cellOf(place.lat, 90), lon: cellOf(place.lon, 180) };
    const key = `${from.lat} ${from.lon} ${to}`;
    const way = this.ways.get(key) ?? { from, to, current: 0n, former: 0n };
    way.current |= 1n << BigInt(bitOf(address));
    if (this.ways.size < WAYS_MAX) this.ways.set(key, way);
  }

  /** The busiest ones. */
  list(): Way[] {
    this.turn();
    return [...this.ways.values()]
      .map(({ from, to, current, former }) => ({ from, to, visitors: visitorsOf(current | former) }))
      .sort((a, b) => b.visitors - a.visitors)
      .slice(0, SHOWN_MAX);
  }

  private turn(): void {
    const period = Math.floor(this.clock.monotonic() / PERIOD_MS);
    if (period === this.period) return;
    for (const [key, way] of this.ways) {
      way.former = period === this.period + 1 ? way.current : 0n;
      way.current = 0n;
      if (way.former === 0n) this.ways.delete(key);
    }
    this.period = period;
  }
}

/** The middle of the cell. */
function cellOf(degrees: number, limit: number): number {
  return Math.min(limit - CELL_DEGREES, Math.floor(degrees / CELL_DEGREES) * CELL_DEGREES) + CELL_DEGREES / 2;
}

/** Every request at the gateway pays for this, so it is a cheap mix and no cryptographic hash. */
function bitOf(address: string): number {
  let hash = 0;
  for (let at = 0; at < address.length; at++) {
    hash = Math.imul(hash ^ address.charCodeAt(at), 0x9e3779b1);
    hash ^= hash >>> 15;
  }
  return (hash >>> 0) % BITS;
}

function visitorsOf(bits: bigint): number {
  const unset = BITS - bits.toString(2).replaceAll('0', '').length;
  return Math.round(BITS * Math.log(BITS / Math.max(1, unset)));
}
