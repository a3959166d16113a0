/** Programs written against 0.2.0 build these services without the guards that were added later. */
import { expect, it } from 'vitest';
import { CoordinatorSerialNumberCounters } from '../../../coordinator/directory/counters.js';
import { CoordinatorAccountDirectory } from '../../../coordinator/directory/directory.js';
import { NodeInvitationService } from '../../../coordinator/directory/invitations.js';
import { silentLogger } from '../../../protocol/runtime/logging/logger.js';
import { systemRandom } from '../../../protocol/runtime/random.js';
import { NodeKey } from '../../../protocol/trust/identity.js';
import { NodeMembershipList } from '../../../protocol/trust/members.js';
import { ManualClock } from '../../support/manual-clock.js';
import { MemoryStore } from '../../support/memory-store.js';

async function createReleasedDeps() {
  const store = new MemoryStore();
  const counters = new CoordinatorSerialNumberCounters({ store } as never);
  await counters.start();
  return { store, counters, clock: new ManualClock(0), signer: await NodeKey.generate() };
}

it('the directory claims, moves and lists accounts without `isErased` and `withNewLease`', async () => {
  const directory = new CoordinatorAccountDirectory((await createReleasedDeps()) as never);
  const account = '0123456789abcdef';
  await directory.claim({ account, email: 'ada@example.org', username: 'ada', passwordHash: '' }, 'first');
  await directory.rehome(account, 'first', 'second');
  const homes: string[] = [];
  for await (const { home } of directory.accounts()) homes.push(home);
  expect(homes).toEqual(['second']);
});

it('invitations are created without `requireAuthority` and `log`', async () => {
  const deps = await createReleasedDeps();
  const members = new NodeMembershipList(
    { store: deps.store, log: silentLogger },
    { network: 'testnet', coordinator: deps.signer.peerId, namespace: 'members' },
  );
  const released = { ...deps, members, random: systemRandom, memberOps: () => [] };
  const invitations = new NodeInvitationService(released as never, { network: 'testnet' });
  await invitations.start();
  await invitations.create({ name: 'Uppsala', location: null, lifeMs: 1000, lobby: ['/ip4/127.0.0.1/tcp/4071'] });
  expect(await invitations.list()).toMatchObject([{ name: 'Uppsala' }]);
  await invitations.stop();
});
