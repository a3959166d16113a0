/** Somebody who worked as a visitor at one node, and has an account at home at another. */
import { afterEach, expect, it } from 'vitest';
import { AnonymousUsers } from '../../../../../node/accounts/anonymous-users.js';
import type { Session } from '../../../../../node/accounts/auth/session.js';
import { AccountCalls } from '../../../../../node/peers/account-calls.js';
import { type Clock, systemClock } from '../../../../../protocol/runtime/clock.js';
import { silentLogger } from '../../../../../protocol/runtime/logging/logger.js';
import { ACCOUNT, type TestNode, until, World } from '../../../../support/homes-world.js';
import { MemoryStore } from '../../../../support/memory-store.js';

const VISITOR = '00000000000000d1';
const DAY_MS = 24 * 3_600_000;

let world: World;
const started: AnonymousUsers[] = [];
let daysLater = 0;
const clock: Clock = { ...systemClock, now: () => systemClock.now() + daysLater * DAY_MS };

afterEach(async () => {
  for (const visitors of started.splice(0)) await visitors.stop();
  await world.end();
});

async function visitorsAt(node: TestNode, home: () => string | undefined): Promise<AnonymousUsers> {
  const { log: accountLog, leases, host, lanes } = node;
  const visitors = new AnonymousUsers({
    ...{ store: new MemoryStore(), accountLog, leases, clock, log: silentLogger, ids: { next: () => VISITOR } },
    ...{ mayCome: () => true, mayStay: () => true, onCome: () => {}, elsewhere: () => calls },
  });
  const nobody = () => Promise.reject(new Error('nobody asks for this'));
  const calls: AccountCalls = new AccountCalls({
    ...{ host, visitors, courier: lanes, clock, log: silentLogger },
    passwords: { mailTo: nobody, choose: nobody },
    entrance: { enter: nobody },
    landings: { answer: nobody },
    member: () => undefined,
    homeOf: async () => home(),
    isHome: (account) => leases.current(account) !== undefined,
  });
  await calls.serve();
  await visitors.start();
  started.push(visitors);
  return visitors;
}

it('finds what she made in her account, also when its home could not be asked for a month', async () => {
  world = await World.create();
  const [a, b] = [await world.node('Uppsala'), await world.node('Freiburg')];
  await world.meet();
  let home: string | undefined;
  const [here, there] = [await visitorsAt(a, () => home), await visitorsAt(b, () => home)];
  await b.createAccount(1);
  await b.log.append(ACCOUNT, () => [
    {
      type: 'account.created',
      payload: { id: ACCOUNT, email: 'mia@example.org', username: 'mia', passwordHash: 'h', createdAt: 1 },
    },
  ]);
  const { epoch, token } = world.lease(VISITOR, 1, a);
  await a.leases.grant(VISITOR, epoch, token);
  await here.open(VISITOR);
  const [history, dataset] = ['00000000000000d2', '00000000000000d3'];
  const made = { createdAt: 1, name: 'as a visitor' };
  await a.log.append(VISITOR, () => [
    { type: 'history.created', payload: { ...made, id: history } },
    { type: 'dataset.created', payload: { ...made, id: dataset, history, hid: 1, uuid: dataset, extension: 'txt' } },
  ]);

  const session = { account: VISITOR, id: '00000000000000d4', issuedAt: clock.now(), visitor: true } as Session;
  expect(await here.viewOf(session)).toBeDefined();
  await here.signedIn(session, ACCOUNT);
  // What she made now might not follow what is on its way.
  expect(await here.viewOf(session)).toBeUndefined();
  daysLater = 31;
  await here.forgetOld();
  expect((await a.log.view(VISITOR)).get('dataset', dataset)?.purged).toBe(false);

  home = b.key.peerId;
  await until(world, 'it has gone to her account', async () => {
    await here.forgetOld();
    return (await a.log.view(VISITOR)).get('dataset', dataset)?.purged === true;
  });
  const view = await b.log.view(ACCOUNT);
  const [moved] = [...view.list('history')].filter(({ name }) => name === made.name);
  expect(view.get('account', ACCOUNT)?.currentHistory).toBe(moved?.id);
  expect(view.items(moved?.id ?? '').datasets).toMatchObject([{ name: made.name, purged: false }]);
  // An account of somebody who has signed up is nobody's visit.
  await expect(there.takeIn(ACCOUNT, ACCOUNT)).rejects.toMatchObject({ code: 'accounts/not-found' });
});
