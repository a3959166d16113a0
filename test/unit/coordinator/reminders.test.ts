/** An account that the directory knows from its log alone. */
import { expect, it } from 'vitest';
import { CoordinatorCounters } from '../../../coordinator/directory/counters.js';
import { Directory } from '../../../coordinator/directory/directory.js';
import { DirectoryRecovery, type DirectoryRecoveryDeps } from '../../../coordinator/repository/directory-recovery.js';
import { NodeKey } from '../../../protocol/trust/identity.js';
import { ManualClock, MemoryStore } from '../../fixtures/coordinator/support.js';

const account = '1'.padStart(16, '0');
const names = { email: 'anna@example.org', username: 'anna' };

async function world() {
  const store = new MemoryStore();
  const signer = await NodeKey.generate();
  const directory = new Directory({
    store,
    clock: new ManualClock(),
    signer,
    counters: new CoordinatorCounters({ store }),
  });
  const told: unknown[] = [];
  directory.onRehomed((change) => told.push(change));
  /** The repository's log says so much by now. */
  const readLog = (passwordHash: string, keys: { hash: string; revoked: boolean }[] = []) => {
    const view = { get: () => ({ ...names, passwordHash }), list: (kind: string) => (kind === 'key' ? keys : []) };
    const repository = { newestLease: async () => ({ epoch: 1, node: 'lost' }), accounts: { view: async () => view } };
    const deps = { directory, repository, terms: { hearEpoch: async () => {} }, registry: { get: () => undefined } };
    return new DirectoryRecovery(deps as unknown as DirectoryRecoveryDeps).fromLog(account);
  };
  await readLog('old', [{ hash: 'first', revoked: false }]);
  return { directory, readLog, told };
}

it('is given once to the home that its log names, which may have forgotten it too', async () => {
  const { readLog, told } = await world();
  await readLog('new');
  expect(told).toEqual([{ account, from: 'lost', to: 'lost', epoch: 1 }]);
});

it('follows the log as more of it comes, and keeps a home that it was given meanwhile', async () => {
  const { directory, readLog } = await world();
  await directory.rehome(account, 'lost', 'next');
  await readLog('new', [
    { hash: 'first', revoked: true },
    { hash: 'second', revoked: false },
  ]);
  expect(await directory.byKeyHash('second')).toMatchObject({ passwordHash: 'new', home: 'next' });
  expect(await directory.byKeyHash('first')).toBeUndefined();
});

it.each<[string, (directory: Directory) => Promise<unknown>]>([
  ['shown its lease', (one) => one.restore({ account, ...names, passwordHash: 'told', home: 'lost', epoch: 1 })],
  ['changed it', (one) => one.update(account, { passwordHash: 'told' })],
])('follows it no more once a home has %s', async (_, tell) => {
  const { directory, readLog } = await world();
  await tell(directory);
  await readLog('stale');
  expect((await directory.byId(account))?.passwordHash).toBe('told');
});
