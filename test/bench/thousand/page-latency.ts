/** Compares the latency of one user's history page at rest with that while all other users submit their jobs. */
import { sleep, systemClock } from '../../../protocol/runtime/clock.js';
import { type BenchResultRow, percentile } from '../rows.js';
import type { LoadTestCluster } from './cluster.js';
import { createLoadTestUsers, runJobs, submitJobs } from './crowd.js';
import { PageReaderProcess } from './page-reader-process.js';
import type { LoadTestUser } from './user.js';

const PAGE_ITEMS = 50;
const REST_MS = 15_000;
const SETTLE_MS = 120_000;

export async function measurePageLatency(
  cluster: LoadTestCluster,
  options: { users: number; jobs: number; say: (line: string) => void; signal: AbortSignal },
): Promise<BenchResultRow[]> {
  const { jobs, say, signal } = options;
  const [owner] = (await createLoadTestUsers(cluster.site, { count: 1, signal })) as [LoadTestUser];
  const users = [owner];
  const reader = new PageReaderProcess(signal);
  try {
    await runJobs([owner], PAGE_ITEMS, signal);
    await cluster.settle(SETTLE_MS, { includesFiles: true });
    await reader.start({ url: cluster.url, key: owner.key, history: owner.history, items: PAGE_ITEMS });
    // The other users are created afterwards, because the background work for new accounts would disturb the rest.
    say('reading the page at rest');
    await sleep(systemClock, REST_MS, signal);
    const rest = await reader.takeLatencies();
    say(`creating ${options.users} users`);
    users.push(...(await createLoadTestUsers(cluster.site, { count: options.users, first: 1, signal })));
    await cluster.settle(SETTLE_MS);
    say(`${options.users} users submit ${jobs} jobs each`);
    await reader.takeLatencies();
    const from = systemClock.monotonic();
    await submitJobs(users.slice(1), jobs);
    const acceptMs = systemClock.monotonic() - from;
    const busy = await reader.takeLatencies();
    const row = (metric: string, value: number, unit = 'ms') => ({ case: 'page', metric, value, unit });
    return [
      row('accept_s', acceptMs / 1000, 's'),
      row('rest_p50', percentile(rest, 0.5)),
      row('rest_p99', percentile(rest, 0.99)),
      row('busy_p50', percentile(busy, 0.5)),
      row('busy_p99', percentile(busy, 0.99)),
      row('p50_to_rest', percentile(busy, 0.5) / percentile(rest, 0.5), '×'),
      row('ratio', percentile(busy, 0.99) / percentile(rest, 0.99), '×'),
    ];
  } finally {
    reader.stop();
    for (const user of users) user.leave();
  }
}
