/** Times another user's history page and small job, on an idle node and during a study. */
import { text } from 'node:stream/consumers';
import { sleep, systemClock } from '../../../protocol/runtime/clock.js';
import { measureDurationMs } from '../grow/node-process.js';
import { asDatasetInput, BenchAccount } from '../server/account.js';
import type { GalaxyClient } from '../server/client.js';
import { PageReaderProcess } from '../thousand/page-reader-process.js';
import { STUDY_TOOLS } from './tools.js';

const PAGE_ITEMS = 50;
const WARM_UP_JOBS = 10;
const JOB_PAUSE_MS = 100;

/** The latencies of one phase, in ms. */
export interface BystanderLatencies {
  page: number[];
  job: number[];
}

export async function measureBystander(
  client: GalaxyClient,
  phases: { idle(): Promise<void>; busy(): Promise<void> },
  signal: AbortSignal,
): Promise<{ idle: BystanderLatencies; busy: BystanderLatencies }> {
  const account = new BenchAccount(client, 'bystander');
  const [pageHistory, jobHistory] = [await account.createHistory(), await account.createHistory()];
  await account.pasteNotes(pageHistory, PAGE_ITEMS);
  let input = await account.pasteNotes(jobHistory, 1);
  let jobs = 0;
  // Each job reads the previous output, so that its own is a new file.
  const runJob = async () => {
    input = await account.runTool(jobHistory, STUDY_TOOLS.single.id, { reads: asDatasetInput(input) });
    jobs += 1;
  };
  const reader = new PageReaderProcess(signal);
  const measure = async (phase: () => Promise<void>): Promise<BystanderLatencies> => {
    const job: number[] = [];
    let isOver = false;
    const runJobs = async () => {
      while (!isOver) {
        job.push(await measureDurationMs(runJob));
        await sleep(systemClock, JOB_PAUSE_MS, signal);
      }
    };
    const readPages = async () => {
      await phase().finally(() => {
        isOver = true;
      });
      return reader.takeLatencies();
    };
    await reader.takeLatencies();
    const [page] = await Promise.all([readPages(), runJobs()]);
    return { page, job };
  };
  try {
    while (jobs < WARM_UP_JOBS) await runJob();
    await reader.start({ url: client.base, key: client.options.key, history: pageHistory, items: PAGE_ITEMS });
    const latencies = { idle: await measure(phases.idle), busy: await measure(phases.busy) };
    if ((await client.download(input, 'txt', text)) !== `note 0\n${'x\n'.repeat(jobs)}`)
      throw new Error("The result of the other user's jobs is wrong.");
    return latencies;
  } finally {
    reader.stop();
  }
}
