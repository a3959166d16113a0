/** Compares the list of all histories, read from totals and excerpts, with a selection from all whole accounts. */
import { afterEach, expect, it } from 'vitest';
import type { LiveJobStates } from '../../../../../node/data/datasets/item-info.js';
import { listAllHistories } from '../../../../../node/data/histories/all-histories.js';
import { type HistoryListQuery, selectHistories } from '../../../../../node/data/histories/selection.js';
import type { HistoryWithOwner } from '../../../../../node/data/sharing/owners.js';
import type { DraftLogEntry, JsonObject } from '../../../../../protocol/account/entry.js';
import { isAccountPurged } from '../../../../../protocol/account/records.js';
import { ACCOUNT_LOG_DB_NAMESPACES } from '../../../../../protocol/log/namespaces.js';
import {
  datasetCreated,
  jobSubmitted,
  openTestLog,
  removeTestLogs,
  singleFileContent,
  type TestLog,
  type TestLogOptions,
  toHexEntityId,
} from '../../../../fixtures/protocol/log/fixture.js';
import { AccountLoadCounter } from '../../../../support/load-count.js';

afterEach(removeTestLogs);

const USERS = 12;
const [PURGED, ERASED, BUSY] = [3, 4, 5];
const OPEN_JOB = toHexEntityId(0x9000);
const EXCERPT = { inPassing: true, kinds: ['history'] } as const;
const accountOf = (user: number) => toHexEntityId(0x100 + user);
const historyOf = (user: number, number: number) => toHexEntityId(0x2000 - 16 * user + number);
const updated = (id: string, fields: JsonObject) => ({ type: 'history.updated', payload: { id, ...fields } });
const activity: LiveJobStates = {
  local: () => undefined,
  touchedAt: (job) => (job === OPEN_JOB ? Number.MAX_SAFE_INTEGER : 0),
  follow: () => {},
};

function createEntries(user: number): DraftLogEntry[] {
  const names = { email: `user${user}@example.org`, username: `user${user}`, passwordHash: 'hash' };
  return [
    { type: 'account.created', payload: { id: accountOf(user), createdAt: 1, ...names } },
    // The creation times have ties, within accounts and between them.
    ...[0, 1, 2, 3, 4].map((number) => ({
      type: 'history.created',
      payload: { id: historyOf(user, number), name: `name ${number}`, createdAt: ((user * 7) % 5) + (number >> 1) },
    })),
  ];
}

async function createSite(): Promise<TestLog> {
  const site = await openTestLog();
  const append = (user: number, drafts: DraftLogEntry[]) => site.log.append(accountOf(user), () => drafts);
  for (let user = 0; user < USERS; user++) await append(user, createEntries(user));
  for (let user = USERS - 1; user >= 0; user--) {
    const content = singleFileContent(`bafkr4i${'a'.repeat(52)}`, user + 1);
    await append(user, [
      updated(historyOf(user, 1), user % 2 ? { tags: ['odd'] } : { importedUpdate: { time: user, count: 1 } }),
      updated(historyOf(user, 2), { archived: user % 3 === 0 }),
      updated(historyOf(user, 4), { deleted: user % 2 === 0 }),
    ]);
    await append(user, [datasetCreated(toHexEntityId(0x5000 + user), 1, { history: historyOf(user, 0), content })]);
  }
  await append(0, [
    updated(historyOf(0, 4), { deleted: false }),
    { type: 'history.purged', payload: { id: historyOf(0, 3) } },
  ]);
  const output = toHexEntityId(0x9001);
  await append(BUSY, [
    jobSubmitted(OPEN_JOB, output),
    datasetCreated(output, 1, { history: historyOf(BUSY, 3), job: OPEN_JOB, output: 'out' }),
  ]);
  await append(1, [updated(historyOf(1, 3), { name: 'changed last' })]);
  await append(PURGED, [{ type: 'account.purged', payload: { id: accountOf(PURGED) } }]);
  return site;
}

async function restart(site: TestLog, options: TestLogOptions = {}): Promise<TestLog> {
  await site.close();
  return openTestLog({ folder: site.folder, isErased: (account) => account === accountOf(ERASED), ...options });
}

/** Rewrites the account rows as version 0.4.0 does. */
async function dropHistoryTotals({ store }: TestLog): Promise<void> {
  const ns = ACCOUNT_LOG_DB_NAMESPACES.account;
  for await (const [key, bytes] of store.iterate(ns)) {
    const row = JSON.parse(Buffer.from(bytes).toString());
    const tally = { ...row.tally, activeHistories: undefined, newestHistoryAt: undefined, isPurged: undefined };
    await store.commit([{ ns, key, value: JSON.stringify({ ...row, tally }) }]);
  }
}

async function expectRightList({ log }: TestLog, query: HistoryListQuery): Promise<void> {
  const summarise = ({ histories, total }: ReturnType<typeof selectHistories>) => ({
    total,
    histories: histories.map(({ view, record }) => [record, view.itemIds(record.id, 'dataset')]),
  });
  const found = summarise(await listAllHistories({ log, activity }, query, () => true));
  const all: HistoryWithOwner[] = [];
  for await (const account of log.accounts()) {
    const view = await log.view(account);
    if (!isAccountPurged(view)) for (const record of view.list('history')) all.push({ account, view, record });
  }
  expect(found.total).toBeGreaterThan(0);
  expect(found, JSON.stringify(query)).toEqual(summarise(selectHistories(all, query, activity)));
}

it('gives the same pages and totals as a selection from all whole accounts', async () => {
  let site = await createSite();
  const queries: HistoryListQuery[] = [
    {},
    ...['update_time', 'update_time-asc', 'create_time-asc', 'name,username-dsc', 'size'].map((order) => ({ order })),
    ...['name 3', 'tag:odd', 'user:user1', 'is:archived', 'is:purged'].map((search) => ({ search })),
    { deleted: true },
    { q: ['size-gt'], qv: ['6'] },
  ];
  for (const query of queries) {
    for (const paging of [{}, { limit: 2 }, { limit: 5, offset: 7 }]) {
      site = await restart(site);
      await expectRightList(site, { ...query, ...paging });
    }
  }
  for (let limit = 0; limit < 5 * USERS; limit++) await expectRightList(site, { limit });
});

it('loads only the accounts on the page, and reads no history of those whose totals rule them out', async () => {
  const count = new AccountLoadCounter();
  const { log } = await restart(await createSite(), { wrap: count.wrap });
  const read = new Set<string>();
  const view: typeof log.view = (account, options) => {
    read.add(account);
    return log.view(account, options);
  };
  await listAllHistories({ log: { census: log.census, view }, activity }, { limit: 1 }, () => true);
  expect([...read]).toEqual([2, 7].map(accountOf));
  expect(count.take()).toEqual([accountOf(7)]);
  await listAllHistories({ log, activity }, { search: 'changed', limit: 1 }, () => true);
  expect(count.take()).toEqual([BUSY, 1].map(accountOf));
});

it('restores the totals that an older version dropped, and counts nothing from an unknown start', async () => {
  let site = await createSite();
  await dropHistoryTotals(site);
  site = await restart(site);
  await site.log.append(accountOf(10), () => [updated(historyOf(10, 4), { deleted: false })]);
  expect((await site.log.census.of(accountOf(10))).tally).not.toHaveProperty('activeHistories');
  for (let round = 0; round < 3; round++) {
    await expectRightList(site, { limit: 1 });
    site = await restart(site);
  }
  expect((await site.log.census.of(accountOf(10))).tally).toMatchObject({ activeHistories: 5, datasets: 1 });
});

it('neither shows nor saves an excerpt of an account that was written while it was read', async () => {
  const old = await createSite();
  await dropHistoryTotals(old);
  const { log, store } = await restart(old);
  const iterate = store.iterate.bind(store);
  store.iterate = async function* (ns, range) {
    store.iterate = iterate;
    yield* iterate(ns, range);
    await log.append(accountOf(1), () => [{ type: 'history.purged', payload: { id: historyOf(1, 0) } }]);
  };
  expect((await log.view(accountOf(1), EXCERPT)).get('history', historyOf(1, 0))?.purged).toBe(true);
  await log.append(accountOf(2), () => [updated(historyOf(2, 0), { name: 'a later write' })]);
  expect((await log.census.of(accountOf(1))).tally?.histories).toBe(4);
});

it('gives no excerpt of an erased account whose rows still exist', async () => {
  const { log } = await restart(await createSite());
  expect([...(await log.view(accountOf(ERASED), EXCERPT)).list('history')]).toEqual([]);
});
