/** Measures in Chromium what a first and a second visit cost, and how soon an open page shows a job's end. */
import type { Page, Request } from 'playwright-core';
import { sleep, systemClock } from '../../../protocol/runtime/clock.js';
import { TestBrowser } from '../../support/chromium.js';
import { getTestPassword, signUpTestUser } from '../../support/stand-alone.js';
import { type BenchResultRow, percentile } from '../rows.js';
import type { SlowLink } from './slow-link.js';

type Row = Omit<BenchResultRow, 'case'>;

const DATASETS = 50;
/** Long enough that the requests of one round trip are all sent before the first is answered. */
const ROUND_TRIP_MS = 600;
const JOBS_PER_RUN = 7;
/** The pause between jobs varies, so that they end at all phases of the client's polls. */
const JOB_PAUSES_MS = { min: 7000, step: 430 };
const IDLE_MS = 60_000;
const SETTLE_MS = 5000;
const ITEM = '#current-history-panel .content-item';

export async function measureBrowser(
  url: string,
  link: SlowLink,
  { runs, say }: { runs: number; say: (line: string) => void },
): Promise<Row[]> {
  const { visitor, history } = await signUpTestUser(url, 'ada');
  let input = '';
  for (let index = 0; index < DATASETS; index++) input = (await visitor.paste(history, `line ${index}\n`)).id;
  await visitor.waitForDataset(input);
  const runJob = async () => {
    const { outputs, jobs } = await visitor.runTool(history, 'cat1', { input1: { src: 'hda', id: input } });
    const readEnd = async () => {
      const { update_time: ended } = await visitor.api<{ update_time: string }>(`/api/jobs/${jobs[0]?.id}`);
      return Date.parse(`${ended}Z`);
    };
    return { hid: outputs[0]?.hid as number, readEnd };
  };
  const browser = await TestBrowser.open('bench-pages');
  try {
    const { page } = browser;
    link.bytes = 0;
    await browser.signIn(url, 'ada', getTestPassword('ada'));
    await page.locator(ITEM).first().waitFor();
    // The client goes on loading after it has shown the history.
    await sleep(systemClock, SETTLE_MS);
    const rows: Row[] = [{ metric: 'first_visit_bytes', value: link.bytes / 1000, unit: 'kB' }];
    for (let run = 1; run <= runs; run++) {
      say(`run ${run}`);
      rows.push(...(await measureVisit(page, url, link)));
      const delays: number[] = [];
      for (let job = 0; job < JOBS_PER_RUN; job++) {
        await sleep(systemClock, JOB_PAUSES_MS.min + job * JOB_PAUSES_MS.step);
        const { hid, readEnd } = await runJob();
        delays.push((await whenShown(page, hid)) - (await readEnd()));
      }
      rows.push({ metric: 'job_end_to_shown', value: percentile(delays, 0.5), unit: 'ms' });
    }
    await sleep(systemClock, JOB_PAUSES_MS.min);
    const idle = await recordRequests(page, () => sleep(systemClock, IDLE_MS));
    say(`an idle minute: ${describeRequests(idle)}`);
    const change = await recordRequests(page, async () => {
      await visitor.rename(history, 'Renamed');
      await sleep(systemClock, 4000);
    });
    say(`four seconds after a change: ${describeRequests(change)}`);
    return [...rows, { metric: 'idle_requests', value: idle.length, unit: '/min' }];
  } finally {
    await browser.close();
  }
}

async function measureVisit(page: Page, url: string, link: SlowLink): Promise<Row[]> {
  await page.goto('about:blank');
  Object.assign(link, { delayMs: ROUND_TRIP_MS, bytes: 0 });
  const requests = await recordRequests(page, async () => {
    await page.goto(url, { waitUntil: 'commit' });
    await page.locator(ITEM).first().waitFor();
  });
  const roundTrips = countRoundTrips(requests.map((request) => request.timing()));
  await sleep(systemClock, 3 * ROUND_TRIP_MS);
  link.delayMs = 0;
  return [
    { metric: 'second_visit_bytes', value: link.bytes / 1000, unit: 'kB' },
    { metric: 'second_visit_round_trips', value: roundTrips, unit: '' },
  ];
}

/** Returns the length of the longest series of answered requests in which each was sent after the last had ended. */
function countRoundTrips(timings: ReturnType<Request['timing']>[]): number {
  const spans = timings
    // The others came from the browser's cache, or have not ended.
    .filter(({ requestStart, responseEnd }) => responseEnd - requestStart >= ROUND_TRIP_MS)
    .map(({ startTime, requestStart, responseEnd }) => ({
      from: startTime + requestStart,
      to: startTime + responseEnd,
    }))
    .sort((a, b) => a.to - b.to);
  let count = 0;
  let end = 0;
  for (const { from, to } of spans) {
    // The two times come from different readings of the clock.
    if (from < end - ROUND_TRIP_MS / 10) continue;
    count += 1;
    end = to;
  }
  return count;
}

async function recordRequests(page: Page, act: () => Promise<unknown>): Promise<Request[]> {
  const requests: Request[] = [];
  const note = (request: Request) => request.url().startsWith('http') && requests.push(request);
  page.on('request', note);
  await act();
  page.off('request', note);
  return requests;
}

function describeRequests(requests: readonly Request[]): string {
  const paths = requests.map((request) => new URL(request.url()).pathname);
  return [...new Set(paths)].map((path) => `${paths.filter((one) => one === path).length} × ${path}`).join(', ');
}

/** Resolves with the time of the first frame in which the dataset is green. */
async function whenShown(page: Page, hid: number): Promise<number> {
  const selector = `${ITEM}[data-hid="${hid}"][data-state="ok"]`;
  const time = await page.waitForFunction(`document.querySelector('${selector}') && Date.now()`);
  return (await time.jsonValue()) as number;
}
