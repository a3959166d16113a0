/**
 * Tests that per-account totals are correct for any order of entries, and that missing totals never hide an open job.
 */
import { afterEach, expect, it } from 'vitest';
import type { DraftLogEntry } from '../../../../protocol/account/entry.js';
import type { AccountView } from '../../../../protocol/account/records.js';
import type { AccountTotals } from '../../../../protocol/log/account-totals.js';
import { ACCOUNT_LOG_DB_NAMESPACES } from '../../../../protocol/log/namespaces.js';
import { parseStoredJson } from '../../../../protocol/runtime/store/store.js';
import {
  ACCOUNT,
  collect,
  copyAccountLog,
  datasetCreated,
  HISTORY,
  historyCreated,
  jobEnded,
  jobSubmitted,
  openTestLog,
  readMissingBatches,
  removeTestLogs,
  singleFileContent,
  toHexEntityId,
} from '../../../fixtures/protocol/log/fixture.js';
import { AccountLoadCounter } from '../../../support/load-count.js';

afterEach(removeTestLogs);

const blob = (letter: string) => `bafkr4i${letter.repeat(52)}`;
const invoked = (id: string, more: DraftLogEntry['payload'] = {}): DraftLogEntry => ({
  type: 'invocation.created',
  payload: {
    id,
    createdAt: 1,
    workflow: toHexEntityId(90),
    version: toHexEntityId(91),
    history: HISTORY,
    inputs: {},
    ...more,
  },
});
const scheduled = (id: string): DraftLogEntry => ({
  type: 'invocation.ended',
  payload: { id, state: 'scheduled', endedAt: 2 },
});
const job = (number: number): DraftLogEntry[] => [
  jobSubmitted(toHexEntityId(number), toHexEntityId(number + 100)),
  datasetCreated(toHexEntityId(number + 100), number, { job: toHexEntityId(number), output: 'out' }),
];

const STEPS: DraftLogEntry[][] = [
  [historyCreated(), historyCreated(toHexEntityId(50)), ...job(1), ...job(2), ...job(3)],
  [
    jobEnded(toHexEntityId(1), { outputs: { out: singleFileContent(blob('a'), 700) } }),
    invoked(toHexEntityId(60)),
    invoked(toHexEntityId(61), { told: true }),
  ],
  [
    jobEnded(toHexEntityId(2), { outputs: { out: singleFileContent(blob('b'), 30) } }),
    scheduled(toHexEntityId(60)),
    scheduled(toHexEntityId(61)),
  ],
  [jobEnded(toHexEntityId(2), { attempt: 2, outputs: { out: singleFileContent(blob('c'), 40) } })],
  [
    { type: 'dataset.purged', payload: { id: toHexEntityId(101) } },
    { type: 'history.purged', payload: { id: toHexEntityId(50) } },
  ],
];
const FINAL_TOTALS: AccountTotals = {
  ...{ jobs: 3, openJobs: 1, invocations: 2, openInvocations: 1 },
  ...{ histories: 1, activeHistories: 1, newestHistoryAt: 1, datasets: 3, bytes: 40 },
};

function countedIn(view: AccountView): Partial<AccountTotals> {
  return {
    jobs: [...view.list('job')].length,
    openJobs: view.openJobs().length,
    histories: [...view.list('history')].filter(({ purged }) => !purged).length,
    bytes: view.usage().bytes,
  };
}

it('updates the totals after each append, on the writer and on a log partner', async () => {
  const [home, partner] = [await openTestLog(), await openTestLog({ node: 'node-b' })];
  for (const drafts of STEPS) {
    const { view } = await home.log.append(ACCOUNT, () => drafts);
    await copyAccountLog(home.log, partner.log);
    for (const { log } of [home, partner]) expect((await log.census.of(ACCOUNT)).tally).toMatchObject(countedIn(view));
  }
  await partner.log.adopted(ACCOUNT);
  for (const { log } of [home, partner]) expect((await log.census.of(ACCOUNT)).tally).toEqual(FINAL_TOTALS);
});

it('does not count a job as open when its outcome arrives before its submission', async () => {
  const [first, second] = [await openTestLog(), await openTestLog({ node: 'node-b' })];
  await first.log.append(ACCOUNT, () => [historyCreated(), ...job(1), ...job(2)]);
  second.leases.epoch = 2;
  await second.log.append(ACCOUNT, () => [jobEnded(toHexEntityId(1), {})]);
  expect((await second.log.census.of(ACCOUNT)).tally).toMatchObject({ jobs: 0, openJobs: 0 });
  for (const run of await readMissingBatches(first.log, second.log, ACCOUNT)) await second.log.receive(run);
  expect((await second.log.census.of(ACCOUNT)).tally).toMatchObject({ jobs: 2, openJobs: 1 });
});

it('lists the accounts that have entries from other writers', async () => {
  const [home, other] = [await openTestLog(), await openTestLog({ node: 'node-b' })];
  for (const account of [toHexEntityId(1), toHexEntityId(2)]) await home.log.append(account, () => [historyCreated()]);
  for (const epoch of [2, 3]) {
    other.leases.epoch = epoch;
    await other.log.append(toHexEntityId(2), () => [historyCreated(toHexEntityId(epoch))]);
  }
  await copyAccountLog(other.log, home.log, toHexEntityId(2));
  expect(await collect(home.log.census.writtenByOthers(new Set([home.log.writer])))).toEqual([toHexEntityId(2)]);
});

it.each([
  ['lacks its totals', { tally: undefined }],
  ['has invalid totals', { tally: { ...FINAL_TOTALS, openJobs: -1 } }],
  ['was written by another reducer version', { reducer: 0, tally: { ...FINAL_TOTALS, openJobs: 0 } }],
])('lists an account whose row %s, and recomputes its totals on loading', async (_name, change) => {
  const first = await openTestLog();
  await first.log.append(ACCOUNT, () => STEPS.flat());
  await first.log.append(toHexEntityId(7), () => [historyCreated(toHexEntityId(8))]);
  const row = parseStoredJson<object>(await first.store.get(ACCOUNT_LOG_DB_NAMESPACES.account, ACCOUNT));
  await first.store.commit([
    { ns: ACCOUNT_LOG_DB_NAMESPACES.account, key: ACCOUNT, value: JSON.stringify({ ...row, ...change }) },
  ]);
  await first.close();

  const second = await openTestLog({ folder: first.folder });
  expect(await collect(second.log.census.where(({ openJobs }) => openJobs > 0))).toEqual([ACCOUNT]);
  await second.log.view(ACCOUNT);
  await second.close();

  const third = await openTestLog({ folder: first.folder });
  expect((await third.log.census.of(ACCOUNT)).tally).toEqual(FINAL_TOTALS);
});

it('rebuilds an account whose row is missing, instead of restarting its totals at zero', async () => {
  const first = await openTestLog();
  await first.log.append(ACCOUNT, () => STEPS.flat());
  await first.store.commit([{ ns: ACCOUNT_LOG_DB_NAMESPACES.account, key: ACCOUNT, delete: true }]);
  await first.close();
  const { log } = await openTestLog({ folder: first.folder });
  await log.view(ACCOUNT);
  expect((await log.census.of(ACCOUNT)).tally).toEqual(FINAL_TOTALS);
});

it('lists an account whose row is unreadable, and continues with the others', async () => {
  const { log, store } = await openTestLog();
  for (const account of [toHexEntityId(1), toHexEntityId(2)])
    await log.append(account, () => [historyCreated(), ...job(1)]);
  await store.commit([{ ns: ACCOUNT_LOG_DB_NAMESPACES.account, key: toHexEntityId(1), value: '{"redu' }]);
  expect(await collect(log.census.where(({ openJobs }) => openJobs > 0))).toEqual([toHexEntityId(1), toHexEntityId(2)]);
});

it('finds the owner of a known id without scanning the accounts, and needs one scan for an unknown id', async () => {
  const first = await openTestLog();
  await first.log.append(ACCOUNT, () => [historyCreated()]);
  await first.close();
  const count = new AccountLoadCounter();
  const { log } = await openTestLog({ folder: first.folder, wrap: count.wrap });
  expect([await log.ownerOf(HISTORY), count.passes]).toEqual([ACCOUNT, 0]);
  await collect(log.census.all());
  expect([await log.ownerOf(toHexEntityId(404)), await log.needs.of(blob('a'))]).toMatchObject([undefined, {}]);
  expect([count.passes, count.take()]).toEqual([1, []]);
});
