import { afterEach, expect, it } from 'vitest';
import { generateLibraryCopyLogEntries } from '../../../../node/data/libraries/transfer.js';
import { buildNextAccountLogPush } from '../../../../node/network/replication/journal-push.js';
import { PUBLISHED_RECORDS_INDEX_KEY } from '../../../../protocol/account/kind.js';
import { decideErasedBlobDeletion } from '../../../../protocol/deletion/decision.js';
import { deleteAccountLog } from '../../../../protocol/erasure/log-rows.js';
import { ACCOUNT_LOG_DB_NAMESPACE_SET } from '../../../../protocol/log/namespaces.js';
import {
  ACCOUNT,
  collect,
  copyAccountLog,
  datasetCreated,
  HISTORY,
  historyCreated,
  historyRenamed,
  openTestLog,
  removeTestLogs,
  singleFileContent,
  toHexEntityId,
} from '../../../fixtures/protocol/log/fixture.js';

afterEach(removeTestLogs);

const OTHER = toHexEntityId(0xa2);
const BLOB = `bafkr4i${'a'.repeat(52)}`;

async function openHolder(node: string) {
  let erased: string | undefined;
  const { log, store } = await openTestLog({ node, isErased: (account) => account === erased });
  const erase = async () => {
    erased = ACCOUNT;
    await log.unload?.(ACCOUNT);
    await deleteAccountLog(store, ACCOUNT);
  };
  return { log, store, erase };
}

it('deletes every row of the log, and drops the entries when a peer sends them again', async () => {
  const [home, holder] = [await openHolder('home'), await openHolder('holder')];
  await home.log.append(ACCOUNT, () => [
    historyCreated(),
    datasetCreated(toHexEntityId(1), 1, { content: singleFileContent(BLOB) }),
  ]);
  await copyAccountLog(home.log, holder.log);
  await holder.erase();
  await copyAccountLog(home.log, holder.log);
  for (const ns of ACCOUNT_LOG_DB_NAMESPACE_SET) expect(await collect(holder.store.iterate(ns)), ns).toEqual([]);
  expect((await holder.log.view(ACCOUNT)).get('history', HISTORY)).toBeUndefined();
});

it('does not wait for an erased account that an older version stored', async () => {
  const { log, store } = await openTestLog({ isErased: () => true });
  const value = JSON.stringify({ reducer: 1, clock: toHexEntityId(0), applied: 0 });
  await store.commit([{ ns: 'log.account', key: ACCOUNT, value }]);
  expect((await log.needs.of(BLOB)).neededBy.size).toBe(0);
});

it('pushes a journal past erased entries', async () => {
  const { log, erase } = await openHolder('home');
  await log.append(ACCOUNT, () => [historyCreated(), historyRenamed('x')]);
  await erase();
  await log.append(OTHER, () => [historyCreated(toHexEntityId(2))]);
  const run = { key: { account: OTHER }, entries: [expect.anything()] };
  expect(await buildNextAccountLogPush(log, log.writer, 0)).toMatchObject({ through: 3, erased: 2, runs: [run] });
});

it.each([
  [ACCOUNT, OTHER],
  [OTHER, ACCOUNT],
])('keeps a transferred library when log %s arrived before %s', async (...accounts) => {
  const [home, holder] = [await openHolder('home'), await openHolder('holder')];
  const [library, root, dataset] = [toHexEntityId(1), toHexEntityId(2), toHexEntityId(3)];
  const { view } = await home.log.append(ACCOUNT, () => [
    { type: 'library.created', payload: { id: library, root, name: 'Genomes', createdAt: 1, access: [ACCOUNT] } },
    { type: 'library_folder.created', payload: { id: root, library, name: 'Genomes', createdAt: 1 } },
    datasetCreated(dataset, 1, { history: root, content: singleFileContent(BLOB) }),
  ]);
  await home.log.append(OTHER, () => [...generateLibraryCopyLogEntries(view, OTHER)].flat());
  for (const account of accounts) await copyAccountLog(home.log, holder.log, account);
  await holder.erase();
  expect(await collect(holder.log.listedFor(PUBLISHED_RECORDS_INDEX_KEY, 'library'))).toMatchObject([
    { id: library, account: OTHER },
  ]);
  expect(await holder.log.ownerOf(dataset)).toBe(OTHER);
  expect((await holder.log.needs.of(BLOB)).neededBy).toEqual(new Set([OTHER]));
  expect((await holder.log.view(OTHER)).get('library', library)?.access).toEqual([OTHER]);
});

it.each([
  [true, 0, undefined, { because: 'needed' }],
  [false, 59_000, undefined, { because: 'grace' }],
  [false, 2000, 1000, { because: 'work' }],
  [false, 1000, 2000, { may: 'go' }],
])(
  'decides whether to delete an erased file: referenced %s, stored at %i, job running since %s',
  (isNeeded, keptAt, busySince, decision) => {
    expect(decideErasedBlobDeletion({ isNeeded, keptAt }, { now: 60_000, busySince })).toMatchObject(decision);
  },
);
