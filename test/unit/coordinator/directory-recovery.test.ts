/** Tests an account that the directory has recovered from its log alone. */

import { expect, it } from 'vitest';
import { CoordinatorSerialNumberCounters } from '../../../coordinator/directory/counters.js';
import { CoordinatorAccountDirectory } from '../../../coordinator/directory/directory.js';
import {
  AccountDirectoryRecovery,
  type AccountDirectoryRecoveryDeps,
} from '../../../coordinator/repository/directory-recovery.js';
import { NodeKey } from '../../../protocol/trust/identity.js';
import { ManualClock, MemoryStore } from '../../fixtures/coordinator/support.js';
import { OPEN_DIRECTORY_GUARDS } from '../../support/open-guards.js';

const account = '1'.padStart(16, '0');
const names = { email: 'anna@example.org', username: 'anna' };

async function createFixture() {
  const store = new MemoryStore();
  const signer = await NodeKey.generate();
  const directory = new CoordinatorAccountDirectory({
    store,
    clock: new ManualClock(),
    signer,
    counters: new CoordinatorSerialNumberCounters({ store, seat: undefined }),
    ...OPEN_DIRECTORY_GUARDS,
  });
  const rehomings: unknown[] = [];
  directory.onRehomed((change) => rehomings.push(change));
  /** Runs the recovery against a repository log that has the given password hash and API keys. */
  const readLog = (passwordHash: string, keys: { hash: string; revoked: boolean }[] = []) => {
    const view = { get: () => ({ ...names, passwordHash }), list: (kind: string) => (kind === 'key' ? keys : []) };
    const repository = { newestLease: async () => ({ epoch: 1, node: 'lost' }), accounts: { view: async () => view } };
    const deps = { directory, repository, terms: { hearEpoch: async () => {} }, registry: { get: () => undefined } };
    return new AccountDirectoryRecovery(deps as unknown as AccountDirectoryRecoveryDeps).fromLog(account);
  };
  await readLog('old', [{ hash: 'first', revoked: false }]);
  return { directory, readLog, told: rehomings };
}

it('a recovered account is announced once to the home node in its log, which may have lost it too', async () => {
  const { readLog, told } = await createFixture();
  await readLog('new');
  expect(told).toEqual([{ account, from: 'lost', to: 'lost', epoch: 1 }]);
});

it('a recovered account is updated as more of its log arrives, and retains a newly assigned home node', async () => {
  const { directory, readLog } = await createFixture();
  await directory.rehome(account, 'lost', 'next');
  await readLog('new', [
    { hash: 'first', revoked: true },
    { hash: 'second', revoked: false },
  ]);
  expect(await directory.byKeyHash('second')).toMatchObject({ passwordHash: 'new', home: 'next' });
  expect(await directory.byKeyHash('first')).toBeUndefined();
});

it.each<[string, (directory: CoordinatorAccountDirectory) => Promise<unknown>]>([
  ['shown its lease', (one) => one.restore({ account, ...names, passwordHash: 'told', home: 'lost', epoch: 1 })],
  ['changed it', (one) => one.update(account, { passwordHash: 'told' })],
])('a recovered account is no longer updated from its log once a home node has %s', async (_, update) => {
  const { directory, readLog } = await createFixture();
  await update(directory);
  await readLog('stale');
  expect((await directory.byId(account))?.passwordHash).toBe('told');
});
