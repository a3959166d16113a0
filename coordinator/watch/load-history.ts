/**
 * The load of each node over the last hour and the last day, from its digests. It is kept in memory, 8 kB for a node; whoever
 * wants months has Prometheus.
 */
import type { PeerLoad } from '../members/peer.js';
import type { LoadSeries } from './views.js';

const SPANS = { hour: { stepMs: 10_000, steps: 360 }, day: { stepMs: 300_000, steps: 288 } } as const;
export type Span = keyof typeof SPANS;

const FIGURES = ['running', 'queued', 'atRiskBytes'] as const;
type Load = Pick<PeerLoad, (typeof FIGURES)[number]>;

class Ring {
  private readonly values: Float32Array;
  private newest = 0;

  constructor(private readonly span: (typeof SPANS)[Span]) {
    this.values = new Float32Array(span.steps * FIGURES.length).fill(Number.NaN);
  }

  add(load: Load, now: number): void {
    const at = this.offset(this.turnTo(now));
    FIGURES.forEach((name, index) => {
      this.values[at + index] = Math.max(this.values[at + index] || 0, load[name]);
    });
  }

  series(now: number): LoadSeries {
    const { stepMs, steps } = this.span;
    const first = this.turnTo(now) - steps + 1;
    const of = (index: number) =>
      Array.from({ length: steps }, (_, step) => {
        const value = this.values[this.offset(first + step) + index] ?? Number.NaN;
        return Number.isNaN(value) ? null : value;
      });
    return { from: first * stepMs, stepMs, running: of(0), queued: of(1), atRiskBytes: of(2) };
  }

  /** Empties the steps that have begun since the last call. A clock that was set back empties all. */
  private turnTo(now: number): number {
    const step = Math.floor(now / this.span.stepMs);
    if (step < this.newest || step - this.newest >= this.span.steps) this.values.fill(Number.NaN);
    else {
      for (let next = this.newest + 1; next <= step; next++) {
        this.values.fill(Number.NaN, this.offset(next), this.offset(next) + FIGURES.length);
      }
    }
    this.newest = step;
    return step;
  }

  private offset(step: number): number {
    const { steps } = this.span;
    return (((step % steps) + steps) % steps) * FIGURES.length;
  }
}

export class LoadHistory {
  /** No more than there are members. */
  private readonly nodes = new Map<string, Record<Span, Ring>>();

  add(peer: string, load: Load, now: number): void {
    const rings = this.nodes.get(peer) ?? { hour: new Ring(SPANS.hour), day: new Ring(SPANS.day) };
    this.nodes.set(peer, rings);
    rings.hour.add(load, now);
    rings.day.add(load, now);
  }

  of(peer: string, span: Span, now: number): LoadSeries {
    return (this.nodes.get(peer)?.[span] ?? new Ring(SPANS[span])).series(now);
  }
}
