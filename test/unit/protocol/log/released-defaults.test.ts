/** Uses the folder's released exports with only the arguments of 0.2.0. Never add an argument here. */
import { expect, it, onTestFinished } from 'vitest';
import { StandaloneLeases } from '../../../../node/accounts/local-leases.js';
import { AccountViewCache } from '../../../../protocol/log/account-cache.js';
import { OutdatedAccountViewRebuilder } from '../../../../protocol/log/account-rebuilder.js';
import { AccountSummaryReader } from '../../../../protocol/log/account-summaries.js';
import { AccountLogExchangeClient } from '../../../../protocol/log/exchange-client.js';
import { serveAccountLogProtocol } from '../../../../protocol/log/exchange-server.js';
import { AccountLogReplicationReader } from '../../../../protocol/log/log-reader.js';
import { CrossAccountWriteOrderJournal } from '../../../../protocol/log/own-journal.js';
import { AccountLogRowParser } from '../../../../protocol/log/rows.js';
import { createLogSegmentAuthenticator } from '../../../../protocol/log/segment-trust.js';
import { openAccountLog } from '../../../../protocol/log/store-account-log.js';
import { CachedAccountOperationRunner } from '../../../../protocol/log/working-memory.js';
import { systemClock as clock } from '../../../../protocol/runtime/clock.js';
import { silentLogger } from '../../../../protocol/runtime/logging/logger.js';
import { systemRandom } from '../../../../protocol/runtime/random.js';
import { NodeKey } from '../../../../protocol/trust/identity.js';
import { ACCOUNT, collect, HISTORY, historyCreated } from '../../../fixtures/protocol/log/fixture.js';
import { MemoryStore } from '../../../support/memory-store.js';
import { MemoryNetwork } from '../../../support/memory-streams.js';
import { omitGuards } from '../../../support/omitted-guards.js';

async function createFixture() {
  const signer = await NodeKey.generate();
  const deps = {
    ...omitGuards('isErased', 'secrets', 'findCopyGuard', 'tail', 'rebuilds'),
    store: new MemoryStore(),
    clock,
    random: systemRandom,
    log: silentLogger,
    leases: new StandaloneLeases({ signer, clock }),
    trust: createLogSegmentAuthenticator({ ...omitGuards('origin'), signer, coordinator: () => undefined }),
    rows: new AccountLogRowParser({ folder: '' }),
  };
  const accountLog = await openAccountLog(deps, { folder: '' });
  onTestFinished(() => accountLog.stop?.());
  await accountLog.append(ACCOUNT, () => [historyCreated()]);
  return { deps, accountLog };
}

it('serves a log, and receives a segment with a self-signed lease', async () => {
  const { deps, accountLog } = await createFixture();
  const network = new MemoryNetwork();
  await serveAccountLogProtocol({
    host: network.host('old'),
    log: accountLog,
    store: deps.store,
    clock,
    logger: silentLogger,
    storeId: 'ab'.repeat(16),
    policy: {
      ...omitGuards('requirePlace', 'mayStore', 'isUnlisted'),
      mayRead: () => undefined,
      mayPush: () => undefined,
    },
  });
  const peer = await createFixture();
  const exchange = new AccountLogExchangeClient({
    ...omitGuards('mayStore'),
    host: network.host('peer'),
    log: peer.accountLog,
  });
  const { signal } = new AbortController();
  await exchange.offerAccount('old', ACCOUNT, signal);
  await exchange.pull('old', ACCOUNT, signal);
  const vector = await accountLog.vector(ACCOUNT);
  expect(Object.keys(vector)).toHaveLength(2);
  expect(await peer.accountLog.vector(ACCOUNT)).toEqual(vector);
});

it('reads stored accounts, journals and summaries', async () => {
  const { deps, accountLog } = await createFixture();
  const reader = new AccountLogReplicationReader(deps);
  expect(await collect(reader.accounts())).toEqual([ACCOUNT]);
  expect(await reader.journal(accountLog.writer, 1, 10)).toHaveLength(1);
  const view = (account: string) => accountLog.view(account);
  const refolding = new OutdatedAccountViewRebuilder({ ...deps, load: view });
  await refolding.whenDone();
  expect(await collect(new AccountSummaryReader({ ...deps, refolding, view }).all())).toMatchObject([
    { account: ACCOUNT },
  ]);
});

it('loads an account into a cache', async () => {
  const { deps } = await createFixture();
  const options = { viewRecordsMax: 100 };
  const cache = new AccountViewCache({ ...deps, ready: async () => {}, isInDoubt: () => false }, options);
  onTestFinished(() => cache.stop());
  expect((await cache.acquire(ACCOUNT, 'write')).view.get('history', HISTORY)).toBeDefined();
  const journal = await CrossAccountWriteOrderJournal.open(deps);
  const memory = new CachedAccountOperationRunner({ ...deps, journal }, options);
  onTestFinished(() => memory.stop());
  expect(await memory.work(ACCOUNT, async ({ view }) => view.get('history', HISTORY))).toBeDefined();
});
