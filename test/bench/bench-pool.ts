/** Measures pooled computing with real processes. Each metric is a ratio of two measurements from the same run. */
import { timePooledWorkflow } from './pool/pooled-workflow.js';
import { measureRelayRate } from './pool/relay-rate.js';
import { type BenchResultRow, BenchResults } from './rows.js';

export const POOL_BENCH_PARTS = ['workflow', 'relay'] as const;
const VOLUNTEERS = 7;

export interface PoolBenchOptions {
  runs: number;
  samples: number;
  /** How long each of the workflow's jobs sleeps. */
  seconds: number;
  only?: readonly string[];
}

export async function benchPool(
  { runs, samples, seconds, only = POOL_BENCH_PARTS }: PoolBenchOptions,
  { say, signal }: { say(line: string): void; signal: AbortSignal },
): Promise<BenchResultRow[]> {
  const figures = new BenchResults();
  const add = (metric: string, value: number) => figures.add({ case: 'ours', metric, value, unit: 'ratio' });
  const time = async (name: string, volunteers: number, hasChurn = false) => {
    say(`Running the workflow ${name}.`);
    const result = await timePooledWorkflow({ samples, seconds, volunteers, hasChurn }, signal);
    say(`It took ${(result.ms / 1000).toFixed(1)} s.`);
    return result;
  };
  for (let run = 0; run < runs; run++) {
    if (only.includes('workflow')) {
      const pooled = await time(`with ${VOLUNTEERS} volunteers`, VOLUNTEERS);
      const churned = await time('while three of them fail', VOLUNTEERS, true);
      const alone = await time('on the home alone', 0);
      add('speedup', alone.ms / pooled.ms);
      add('speedup_churn', alone.ms / churned.ms);
      add('input_bytes', pooled.fetchedShare);
    }
    if (only.includes('relay')) add('relay', (await measureRelayRate({ signal })).ratio);
  }
  return figures.medians();
}
