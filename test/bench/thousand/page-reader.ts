/**
 * A program that requests one page at a fixed rate, whether or not earlier requests were answered. It is a separate
 * process, so that the load generator's event loop does not delay it. For each message from its parent, it reports the
 * latencies since the previous one. It exits if a response is wrong.
 */
import { once, setMaxListeners } from 'node:events';
import { systemClock } from '../../../protocol/runtime/clock.js';
import { RetryingApiClient } from './client.js';

export interface PageReaderPlan {
  url: string;
  key: string;
  history: string;
  items: number;
}

const INTERVAL_MS = 50;
const WARM_UP_REQUESTS = 300;

setMaxListeners(0);
const [plan] = (await once(process, 'message')) as [PageReaderPlan];
const client = new RetryingApiClient({ signal: new AbortController().signal }, plan);

async function readPage(): Promise<number> {
  const from = systemClock.monotonic();
  const reply = await client.insist(`/api/histories/${plan.history}/contents?v=dev&order=hid&offset=0&limit=100`);
  const latencyMs = systemClock.monotonic() - from;
  if (reply.kind !== 'answered') throw new Error(`the page failed: ${reply.why}`);
  if (JSON.parse(reply.text).length !== plan.items) throw new Error(`the page does not have ${plan.items} items`);
  return latencyMs;
}

for (let count = 0; count < WARM_UP_REQUESTS; count++) await readPage();
const reads: Promise<number>[] = [];
const stop = systemClock.every(INTERVAL_MS, () => reads.push(readPage()));
process.once('disconnect', stop);
process.on('message', async () => process.send?.(await Promise.all(reads.splice(0))));
process.send?.([]);
