/** Measures how the number of accounts affects a freshly started node. */
import { Browser } from './browser.js';
import type { Owner } from './folder.js';
import { allCpuMs, type Measured, memoryMb, type Note, tookMs, untilQuiet } from './node-process.js';

const UNKNOWN_ID = '0123456789abcdef';

export async function measureAccounts(node: Measured, owners: readonly Owner[], note: Note): Promise<void> {
  await untilQuiet(node);
  note('start_cpu', 'CPU s', allCpuMs(node) / 1000);
  await measureLookUps(node, owners, note);
}

/** Times the first user's requests for another user's history (403) and for a nonexistent history (404). */
export async function measureLookUps(node: Measured, owners: readonly Owner[], note: Note): Promise<void> {
  const browser = new Browser(node.url, owners[0] as Owner);
  const history = (id: string | undefined, status: number) =>
    browser.ask(`/api/histories/${id}`, { statuses: [status] });
  try {
    await history(browser.owner.history, 200);
    if (owners.length > 1) note('foreign_id', 'ms', await tookMs(() => history(owners.at(-1)?.history, 403)));
    note('unknown_id', 'ms', await tookMs(() => history(UNKNOWN_ID, 404)));
    note('rss', 'MB', memoryMb(node, 'VmRSS'));
  } finally {
    browser.close();
  }
}
