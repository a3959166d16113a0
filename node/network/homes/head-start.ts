/** Lets the first page of a moved account go ahead of the background work that reads thousands of its records. */
import type { AccountView } from '../../../protocol/account/records.js';
import { type Clock, sleep } from '../../../protocol/runtime/clock.js';

const FIRST_PAGE_HEAD_START_MS = 1000;
const LONG_HISTORY_ITEMS_MIN = 2500;

/** Waits briefly if the user's current history is long. */
export async function giveFirstPageHeadStart(view: AccountView, clock: Clock, signal: AbortSignal): Promise<void> {
  const current = view.get('account', view.account)?.currentHistory;
  if (current && view.nextHid(current) > LONG_HISTORY_ITEMS_MIN) await sleep(clock, FIRST_PAGE_HEAD_START_MS, signal);
}
