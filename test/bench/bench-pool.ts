/** Measures pooled computing with real processes. Each metric is a ratio of two measurements from the same run. */
import { measureRelayRate } from './pool/relay-rate.js';
import { type BenchResultRow, BenchResults } from './rows.js';

export interface PoolBenchOptions {
  runs: number;
  signal: AbortSignal;
}

export async function benchPool({ runs, signal }: PoolBenchOptions): Promise<BenchResultRow[]> {
  const figures = new BenchResults();
  for (let run = 0; run < runs; run++) {
    const { ratio } = await measureRelayRate({ signal });
    figures.add({ case: 'ours', metric: 'relay', value: ratio, unit: 'ratio' });
  }
  return figures.medians();
}
