/**
 * Each node's load over the last hour and day, from its heartbeats. Held in memory (8 kB per node); use Prometheus for
 * longer periods.
 */
import type { PeerLoad } from '../members/peer.js';
import type { NodeLoadTimeSeries } from './views.js';

const SPANS = { hour: { stepMs: 10_000, steps: 360 }, day: { stepMs: 300_000, steps: 288 } } as const;
export type NodeLoadHistoryPeriod = keyof typeof SPANS;

const STATS = ['running', 'queued', 'atRiskBytes'] as const;
type Load = Pick<PeerLoad, (typeof STATS)[number]>;

class Ring {
  private readonly values: Float32Array;
  private newest = 0;

  constructor(private readonly span: (typeof SPANS)[NodeLoadHistoryPeriod]) {
    this.values = new Float32Array(span.steps * STATS.length).fill(Number.NaN);
  }

  add(load: Load, now: number): void {
    const at = this.offset(this.advanceTo(now));
    STATS.forEach((name, index) => {
      this.values[at + index] = Math.max(this.values[at + index] || 0, load[name]);
    });
  }

  series(now: number): NodeLoadTimeSeries {
    const { stepMs, steps } = this.span;
    const first = this.advanceTo(now) - steps + 1;
    const of = (index: number) =>
      Array.from({ length: steps }, (_, step) => {
        const value = this.values[this.offset(first + step) + index] ?? Number.NaN;
        return Number.isNaN(value) ? null : value;
      });
    return { from: first * stepMs, stepMs, running: of(0), queued: of(1), atRiskBytes: of(2) };
  }

  /**
   * Advances the ring buffer and clears the slots entered since the last call. If the clock went back, all are cleared.
   */
  private advanceTo(now: number): number {
    const step = Math.floor(now / this.span.stepMs);
    if (step < this.newest || step - this.newest >= this.span.steps) this.values.fill(Number.NaN);
    else {
      for (let next = this.newest + 1; next <= step; next++) {
        this.values.fill(Number.NaN, this.offset(next), this.offset(next) + STATS.length);
      }
    }
    this.newest = step;
    return step;
  }

  private offset(step: number): number {
    const { steps } = this.span;
    return (((step % steps) + steps) % steps) * STATS.length;
  }
}

export class NodeLoadHistory {
  /** Each member's ring buffers, by PeerId. */
  private readonly nodes = new Map<string, Record<NodeLoadHistoryPeriod, Ring>>();

  add(peer: string, load: Load, now: number): void {
    const rings = this.nodes.get(peer) ?? { hour: new Ring(SPANS.hour), day: new Ring(SPANS.day) };
    this.nodes.set(peer, rings);
    rings.hour.add(load, now);
    rings.day.add(load, now);
  }

  of(peer: string, span: NodeLoadHistoryPeriod, now: number): NodeLoadTimeSeries {
    return (this.nodes.get(peer)?.[span] ?? new Ring(SPANS[span])).series(now);
  }
}
