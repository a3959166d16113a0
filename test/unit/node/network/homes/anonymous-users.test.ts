/** Tests a user who worked anonymously on one node and then signs in to an account that is homed on another. */

import { afterEach, expect, it } from 'vitest';
import { AnonymousUsers } from '../../../../../node/accounts/anonymous-users.js';
import type { SessionTokenClaims } from '../../../../../node/accounts/auth/session.js';
import { AccountRpcEndpoint } from '../../../../../node/peers/account-calls.js';
import { type Clock, systemClock } from '../../../../../protocol/runtime/clock.js';
import { silentLogger } from '../../../../../protocol/runtime/logging/logger.js';
import {
  HOMES_TEST_ACCOUNT_ID,
  HomesTestCluster,
  type TestNode,
  waitForClusterState,
} from '../../../../support/homes-cluster.js';
import { MemoryStore } from '../../../../support/memory-store.js';
import { createLoneWaiter } from '../../../../support/placement-guards.js';

const ANONYMOUS_ACCOUNT = '00000000000000d1';
const DAY_MS = 24 * 3_600_000;

let world: HomesTestCluster;
const started: AnonymousUsers[] = [];
let daysLater = 0;
const clock: Clock = { ...systemClock, now: () => systemClock.now() + daysLater * DAY_MS };

afterEach(async () => {
  for (const visitors of started.splice(0)) await visitors.stop();
  await world.end();
});

async function startAnonymousUsers(node: TestNode, home: () => string | undefined): Promise<AnonymousUsers> {
  const { log: accountLog, leases, host, lanes } = node;
  const visitors = new AnonymousUsers({
    secrets: undefined,
    ...{
      store: new MemoryStore(),
      accountLog,
      leases,
      clock,
      expiryClock: clock,
      log: silentLogger,
      ids: { next: () => ANONYMOUS_ACCOUNT },
    },
    ...{ mayCome: () => true, mayStay: () => true, onCome: () => {}, elsewhere: () => calls },
  });
  const unexpected = () => Promise.reject(new Error('unexpected call'));
  const calls: AccountRpcEndpoint = new AccountRpcEndpoint({
    secondHolder: createLoneWaiter(),
    ...{ host, visitors, courier: lanes, clock, log: silentLogger },
    passwords: { mailTo: unexpected, choose: unexpected },
    entrance: { enter: unexpected },
    landings: { answer: unexpected },
    member: () => undefined,
    homeOf: async () => home(),
    isHome: (account) => leases.current(account) !== undefined,
  });
  await calls.serve();
  await visitors.start();
  started.push(visitors);
  return visitors;
}

it("an anonymous user's data is moved to the account, even if its home node was unreachable for a month", async () => {
  world = await HomesTestCluster.create();
  const [a, b] = [await world.node('Uppsala'), await world.node('Freiburg')];
  await world.meet();
  let home: string | undefined;
  const [here, there] = [await startAnonymousUsers(a, () => home), await startAnonymousUsers(b, () => home)];
  await b.createAccount(1);
  await b.log.append(HOMES_TEST_ACCOUNT_ID, () => [
    {
      type: 'account.created',
      payload: {
        id: HOMES_TEST_ACCOUNT_ID,
        email: 'mia@example.org',
        username: 'mia',
        passwordHash: 'h',
        createdAt: 1,
      },
    },
  ]);
  const { epoch, token } = world.lease(ANONYMOUS_ACCOUNT, 1, a);
  await a.leases.grant(ANONYMOUS_ACCOUNT, epoch, token);
  await here.open(ANONYMOUS_ACCOUNT);
  const [history, dataset] = ['00000000000000d2', '00000000000000d3'];
  const fields = { createdAt: 1, name: 'as a visitor' };
  await a.log.append(ANONYMOUS_ACCOUNT, () => [
    { type: 'history.created', payload: { ...fields, id: history } },
    { type: 'dataset.created', payload: { ...fields, id: dataset, history, hid: 1, uuid: dataset, extension: 'txt' } },
  ]);

  const session = {
    account: ANONYMOUS_ACCOUNT,
    id: '00000000000000d4',
    issuedAt: clock.now(),
    visitor: true,
  } as SessionTokenClaims;
  expect(await here.viewOf(session)).toBeDefined();
  await here.signedIn(session, HOMES_TEST_ACCOUNT_ID);
  // The anonymous session is closed, because new data could miss the pending transfer.
  expect(await here.viewOf(session)).toBeUndefined();
  daysLater = 31;
  await here.forgetOld();
  expect((await a.log.view(ANONYMOUS_ACCOUNT)).get('dataset', dataset)?.purged).toBe(false);

  home = b.key.peerId;
  await waitForClusterState(world, 'the data has moved to the account', async () => {
    await here.forgetOld();
    return (await a.log.view(ANONYMOUS_ACCOUNT)).get('dataset', dataset)?.purged === true;
  });
  const view = await b.log.view(HOMES_TEST_ACCOUNT_ID);
  const [moved] = [...view.list('history')].filter(({ name }) => name === fields.name);
  expect(view.get('account', HOMES_TEST_ACCOUNT_ID)?.currentHistory).toBe(moved?.id);
  expect(view.items(moved?.id ?? '').datasets).toMatchObject([{ name: fields.name, purged: false }]);
  // A registered account cannot be imported as anonymous data.
  await expect(there.takeIn(HOMES_TEST_ACCOUNT_ID, HOMES_TEST_ACCOUNT_ID)).rejects.toMatchObject({
    code: 'accounts/not-found',
  });
});
