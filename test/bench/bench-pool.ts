/** Measures pooled computing with real processes. Each metric is a ratio of two measurements from the same run. */
import { countSavedJobs, measureWave, whyNoVariantCalling } from './pool/new-volunteers.js';
import { timePooledWorkflow } from './pool/pooled-workflow.js';
import { measureRelayRate } from './pool/relay-rate.js';
import { type BenchResultRow, BenchResults } from './rows.js';

export const POOL_BENCH_PARTS = ['workflow', 'wave', 'saved', 'relay'] as const;
export const POOL_BENCH_TARGETS =
  'Targets: speedup ≥ 6.5, speedup_churn ≥ 4.5, input_bytes ≤ 1.3, wave ≤ 2.2, saved ≥ 0.5, relay ≥ 0.5.';
const VOLUNTEERS = 7;

export interface PoolBenchOptions {
  runs: number;
  samples: number;
  /** How long each of the workflow's jobs sleeps. */
  seconds: number;
  /** How long each job of the wave sleeps. */
  waveSeconds: number;
  only?: readonly string[];
}

export async function benchPool(
  { runs, samples, seconds, waveSeconds, only = POOL_BENCH_PARTS }: PoolBenchOptions,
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
  const addSaved = async () => {
    const whyNot = whyNoVariantCalling();
    if (whyNot !== undefined) return say(`Skipping the metric saved: ${whyNot}.`);
    say('Calling variants with two new volunteers.');
    const { saved, all } = await countSavedJobs(signal);
    say(`The sponsor never ran ${saved} of ${all} jobs.`);
    add('saved', saved / all);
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
    if (only.includes('wave')) {
      say('Running four long jobs with three new volunteers.');
      add('wave', await measureWave(waveSeconds, signal));
    }
    if (only.includes('saved')) await addSaved();
    if (only.includes('relay')) add('relay', (await measureRelayRate({ signal })).ratio);
  }
  return figures.medians();
}
