/**
 * An administrator's list of all users' histories. It loads only the accounts on the page, unless the query needs every
 * history's size. See docs/design/decisions/052-many-accounts.md.
 */
import { isAccountPurged } from '../../../protocol/account/records.js';
import type { AccountLog, AccountViewOptions } from '../../../protocol/log/account-log.js';
import type { LiveJobStates } from '../datasets/item-info.js';
import type { HistoryWithOwner } from '../sharing/owners.js';
import { refreshHistoryIndexes } from './account-indexes.js';
import { PageCollector } from './page-collector.js';
import { compileHistoryQuery, type HistoryListQuery, isQueryBySize, listCandidateHistories } from './selection.js';

export interface AllHistoriesDeps {
  log: Pick<AccountLog, 'census' | 'view'>;
  activity: LiveJobStates;
}

interface Candidate {
  account: string;
  /** The number of matching histories, if the account's totals give it. */
  count: number | undefined;
  /** No history of the account was created later. */
  newestAt: number;
}

const WHOLE: AccountViewOptions = { inPassing: true };
const EXCERPT: AccountViewOptions = { inPassing: true, kinds: ['account', 'history'] };

export async function listAllHistories(
  { log, activity }: AllHistoriesDeps,
  query: HistoryListQuery,
  isShown: (account: string) => boolean,
): Promise<{ histories: HistoryWithOwner[]; total: number }> {
  const { matches, compare, isDefault } = compileHistoryQuery(query, activity);
  const isBySize = isQueryBySize(query);
  const page = new PageCollector<HistoryWithOwner>(
    (a, b) => compare(a, b) || compareIds(a.account, b.account) || compareIds(a.record.id, b.record.id),
    query.offset,
    query.limit,
  );
  let total = 0;
  for (const { account, count, newestAt } of await listCandidates(log, isDefault)) {
    if (!isShown(account)) continue;
    if (count !== undefined && page.cutoff !== undefined && newestAt < page.cutoff.record.createdAt) {
      total += count;
      continue;
    }
    const view = await log.view(account, isBySize ? WHOLE : EXCERPT);
    if (isAccountPurged(view)) continue;
    const owned = Array.from(listCandidateHistories(view, query), (record) => ({ account, view, record }));
    if (isBySize) await refreshHistoryIndexes(owned, activity);
    const matching = owned.filter(matches);
    total += matching.length;
    await page.add(matching);
  }
  const histories: HistoryWithOwner[] = [];
  for (const one of await page.finish()) {
    const view = await log.view(one.account, WHOLE);
    const record = view.get('history', one.record.id);
    // The account may have been erased or purged during the scan.
    if (record && !isAccountPurged(view)) histories.push({ account: one.account, view, record });
  }
  return { histories, total };
}

/** Lists the accounts that may have a match, those with the newest histories first. */
async function listCandidates(log: AllHistoriesDeps['log'], isDefault: boolean): Promise<Candidate[]> {
  const candidates: Candidate[] = [];
  for await (const { account, tally, isErased } of log.census.all()) {
    const count = isDefault ? tally?.activeHistories : undefined;
    if (isErased || tally?.isPurged || count === 0) continue;
    candidates.push({ account, count, newestAt: tally?.newestHistoryAt ?? 0 });
  }
  return candidates.sort((a, b) => b.newestAt - a.newestAt);
}

function compareIds(a: string, b: string): number {
  return Number(a > b) - Number(a < b);
}
