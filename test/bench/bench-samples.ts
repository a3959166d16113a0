/**
 * `npm run bench -- samples`: how long the page of a run's samples takes to open in Chromium, for a study and for one of
 * a tenth of its size. The method is in docs/develop/benchmarks.md.
 */
import { TestBrowser } from '../support/chromium.js';
import { measureDurationMs, waitForIdleAfterStart } from './grow/node-process.js';
import { type BenchResultRow, BenchResults } from './rows.js';
import { STUDY_PASSWORD, StudySite } from './study/site.js';
import { Study } from './study/study.js';
import { STUDY_TOOLS } from './study/tools.js';

export const SAMPLES_BENCH_TARGETS = 'Target for the ratios of the page: 2.';

export interface SamplesBenchOptions {
  runs: number;
  samples: number;
  steps: number;
}

const SMALL_SHARE = 10;

export function benchSamplesPage(
  { runs, samples, steps }: SamplesBenchOptions,
  { say, signal }: { say(line: string): void; signal: AbortSignal },
): Promise<BenchResultRow[]> {
  return StudySite.run(signal, async (site) => {
    let node = await site.startNode('Alone');
    const user = await site.createUser(node);
    const seed = async (count: number) => {
      say(`creating a run of ${count} samples`);
      const plan = { name: `study${count}`, tool: STUDY_TOOLS.single, samples: count, steps, skipsSteps: true };
      const study = await Study.prepare(user, plan);
      await study.run();
      return study;
    };
    const studies = { small: await seed(Math.ceil(samples / SMALL_SHARE)), large: await seed(samples) };
    const results = new BenchResults();
    const browser = await TestBrowser.open('bench');
    const { page } = browser;
    const open = async ({ invocation, plan }: Study) => {
      await page.goto('about:blank');
      const answer = page.waitForEvent('requestfinished', (sent) => sent.url().includes(`${invocation}/samples?`));
      const pageMs = await measureDurationMs(async () => {
        await page.goto(`${node.ready.url}/workflows/invocations/${invocation}/samples`, { waitUntil: 'commit' });
        await page.getByRole('button', { name: `Done (${plan.samples.toLocaleString('en')})` }).waitFor();
      });
      const { requestStart, responseEnd } = (await answer).timing();
      return { page: pageMs, request: responseEnd - requestStart };
    };
    try {
      await browser.signIn(node.ready.url, 'user1', STUDY_PASSWORD);
      // This fills the browser's cache.
      await open(studies.small);
      for (let run = 0; run < runs; run++) {
        for (const [size, study] of Object.entries(studies)) {
          say(`opening the ${size} run`);
          await page.goto('about:blank');
          node = await site.restart(node);
          await waitForIdleAfterStart({ ...node.ready, signal });
          for (const visit of ['after a restart', 'again'])
            for (const [part, value] of Object.entries(await open(study)))
              results.add({ case: `${part}, ${visit}`, metric: size, value, unit: 'ms' });
        }
      }
    } finally {
      await browser.close();
    }
    for (const name of new Set(results.medians().map((row) => row.case))) {
      const value = results.median(name, 'large') / results.median(name, 'small');
      results.add({ case: name, metric: 'ratio', value, unit: '×' });
    }
    return results.medians();
  });
}
