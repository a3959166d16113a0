/** Measures how the number of accounts affects a freshly started node. */
import { SimulatedBrowser } from './browser.js';
import type { GeneratedUser } from './folder.js';
import {
  getProcessMemoryMb,
  getTotalCpuMs,
  type MeasuredNodeProcess,
  type MetricRecorder,
  measureDurationMs,
  waitForIdleAfterStart,
} from './node-process.js';

const UNKNOWN_ID = '0123456789abcdef';

export async function measureAccounts(
  node: MeasuredNodeProcess,
  owners: readonly GeneratedUser[],
  note: MetricRecorder,
): Promise<void> {
  await waitForIdleAfterStart(node);
  note('start_cpu', 'CPU s', getTotalCpuMs(node) / 1000);
  await measureHistoryLookups(node, owners, note);
}

/** Times the first user's requests for another user's history (403) and for a nonexistent history (404). */
export async function measureHistoryLookups(
  node: MeasuredNodeProcess,
  owners: readonly GeneratedUser[],
  note: MetricRecorder,
): Promise<void> {
  const browser = new SimulatedBrowser(node.url, owners[0] as GeneratedUser);
  const history = (id: string | undefined, status: number) =>
    browser.ask(`/api/histories/${id}`, { statuses: [status] });
  try {
    await history(browser.owner.history, 200);
    if (owners.length > 1)
      note('foreign_id', 'ms', await measureDurationMs(() => history(owners.at(-1)?.history, 403)));
    note('unknown_id', 'ms', await measureDurationMs(() => history(UNKNOWN_ID, 404)));
    note('rss', 'MB', getProcessMemoryMb(node, 'VmRSS'));
  } finally {
    browser.close();
  }
}
