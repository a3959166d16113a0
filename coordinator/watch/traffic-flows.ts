/**
 * Counts recent traffic flows from map cells (five degrees wide) to nodes. IP addresses are not stored: each sets one
 * of 1024 bits, from which the number of distinct addresses is estimated (linear counting).
 */
import type { Clock } from '../../protocol/runtime/clock.js';
import type { DashboardMapUserFlow, MapCoordinates } from './views.js';

const CELL_DEGREES = 5;
/**
 * Length of a counting period for the map's traffic flows. A visitor counts for the rest of the current period and all
 * of the next.
 */
const PERIOD_MS = 30 * 60_000;
const BITS = 1024;
const FLOWS_MAX = 5000;
const SHOWN_MAX = 150;

interface FlowBitmaps {
  from: MapCoordinates;
  to: string;
  /** Bitmap of the addresses seen in the current period; `former` covers the previous one. */
  current: bigint;
  former: bigint;
}

export class GeoTrafficFlowCounter {
  private readonly flows = new Map<string, FlowBitmaps>();
  private period = 0;

  constructor(private readonly clock: Pick<Clock, 'monotonic'>) {}

  add(address: string, place: MapCoordinates | undefined, to: string): void {
    if (place === undefined) return;
    this.rotate();
    const from = { lat: cellOf(place.lat, 90), lon: cellOf(place.lon, 180) };
    const key = `${from.lat} ${from.lon} ${to}`;
    const flow = this.flows.get(key) ?? { from, to, current: 0n, former: 0n };
    flow.current |= 1n << BigInt(bitOf(address));
    if (this.flows.size < FLOWS_MAX) this.flows.set(key, flow);
  }

  /**
   * Returns the estimated number of recent visitors routed from each map cell to each node, largest first and limited
   * to `SHOWN_MAX` pairs.
   */
  list(): DashboardMapUserFlow[] {
    this.rotate();
    return [...this.flows.values()]
      .map(({ from, to, current, former }) => ({ from, to, visitors: visitorsOf(current | former) }))
      .sort((a, b) => b.visitors - a.visitors)
      .slice(0, SHOWN_MAX);
  }

  private rotate(): void {
    const period = Math.floor(this.clock.monotonic() / PERIOD_MS);
    if (period === this.period) return;
    for (const [key, flow] of this.flows) {
      flow.former = period === this.period + 1 ? flow.current : 0n;
      flow.current = 0n;
      if (flow.former === 0n) this.flows.delete(key);
    }
    this.period = period;
  }
}

/** Returns the centre of the map cell that contains a coordinate. */
function cellOf(degrees: number, limit: number): number {
  return Math.min(limit - CELL_DEGREES, Math.floor(degrees / CELL_DEGREES) * CELL_DEGREES) + CELL_DEGREES / 2;
}

/**
 * Hashes an address to a bit index. It runs on every gateway request, so the hash is fast rather than cryptographic.
 */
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
