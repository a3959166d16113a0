/**
 * Reads some kinds of an account's records without loading the account, so that a scan over all accounts costs nothing
 * for their datasets and jobs. The result is an ordinary view, which derives the same times as the whole one. It is a
 * snapshot, and like the account summaries it trusts the stored records without verifying the log.
 */
import type { StampedAccountRecord } from '../account/patch.js';
import type { AccountRecordKind } from '../account/records.js';
import { SEALED_RECORD_FIELDS } from '../account/url-secrets.js';
import type { KeyValueWriteOp } from '../runtime/store/store.js';
import type { AccountLoaderDeps } from './account-loader.js';
import { addRecordToTotals, createEmptyAccountTotals } from './account-totals.js';
import { ACCOUNT_LOG_DB_NAMESPACES, getAccountRecordDbKey, keyRangeUnder } from './namespaces.js';
import { AccountRecordIndex } from './record-index.js';
import { toRecordIndexEntry } from './record-index-entry.js';
import { readHistoryChangeTimes } from './record-index-rows.js';
import { ACCOUNT_LOG_REDUCER_VERSION } from './reduce.js';
import { type AccountLogSummaryRow, accountLogSummaryRowSchema, createJsonPutOp } from './rows.js';
import { MaterialisedAccountView } from './view.js';

/** Kinds whose records read the same without the rest of the account. A dataset, for example, depends on its job. */
const EXCERPT_KINDS: ReadonlySet<AccountRecordKind> = new Set([
  'account',
  'key',
  'identity',
  'history',
  'invocation',
  'cleanupClock',
]);

export interface AccountExcerpt {
  view: MaterialisedAccountView;
  row: AccountLogSummaryRow;
  /** Whether no write to the account has reached the disk since the reading began. */
  isCurrent(): boolean;
  /** A write that adds the totals of histories to a row of an older version. */
  unsavedRow: KeyValueWriteOp | undefined;
}

/**
 * Reads the account record and the records of `kinds`. Returns undefined if only the whole account gives right answers.
 * @throws `log/corrupt`
 */
export async function readAccountExcerpt(
  deps: AccountLoaderDeps,
  account: string,
  kinds: readonly AccountRecordKind[],
): Promise<AccountExcerpt | undefined> {
  const { store, rows } = deps;
  const ns = ACCOUNT_LOG_DB_NAMESPACES.account;
  if (!kinds.every((kind) => EXCERPT_KINDS.has(kind))) return undefined;
  const bytes = await store.get(ns, account);
  if (bytes === undefined) return undefined;
  const row = rows.json(accountLogSummaryRowSchema, ns, account, bytes);
  if (row.reducer !== ACCOUNT_LOG_REDUCER_VERSION || row.outlines !== 1 || row.tally === undefined) return undefined;
  const hasHistories = kinds.includes('history');
  // An unfinished job changes its history's update time without a log entry.
  if (hasHistories && row.tally.openJobs > 0) return undefined;

  const records = new Map<string, StampedAccountRecord>();
  const outlines = new AccountRecordIndex();
  const totals = createEmptyAccountTotals();
  for await (const record of readRecords(deps, account, kinds)) {
    records.set(`${record.kind}/${record.id}`, record);
    outlines.load(record.kind, [toRecordIndexEntry(record, () => undefined)], true);
    if (hasHistories) addRecordToTotals(totals, record, 1);
  }
  const times = new Map<string, number>();
  if (hasHistories) await readHistoryChangeTimes(deps, account, times);
  const read = (kind: string, id: string) => records.get(`${kind}/${id}`) as StampedAccountRecord;
  const { activeHistories, newestHistoryAt, isPurged } = totals;
  const tally = { ...row.tally, activeHistories, newestHistoryAt, isPurged };
  const lacksTotals = hasHistories && row.tally.activeHistories === undefined;
  return {
    view: MaterialisedAccountView.stored(account, { outlines, times, read }),
    row,
    isCurrent: () => Buffer.compare(bytes, store.getSync(ns, account) ?? new Uint8Array()) === 0,
    unsavedRow: lacksTotals ? createJsonPutOp(ns, account, { ...row, tally }) : undefined,
  };
}

async function* readRecords(
  { store, rows }: AccountLoaderDeps,
  account: string,
  kinds: readonly AccountRecordKind[],
): AsyncIterable<StampedAccountRecord> {
  const ns = ACCOUNT_LOG_DB_NAMESPACES.record;
  const ownKey = getAccountRecordDbKey(account, 'account', account);
  const own = await store.get(ns, ownKey);
  if (own !== undefined) yield rows.record(ownKey, own);
  const others = new Set(kinds.filter((kind) => kind !== 'account'));
  if (kinds.some((kind) => kind in SEALED_RECORD_FIELDS)) others.add('secret');
  for (const kind of others) {
    for await (const [key, bytes] of store.iterate(ns, keyRangeUnder(`${account}/${kind}`)))
      yield rows.record(key, bytes);
  }
}
