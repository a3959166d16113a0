/** Tests that user and operator changes survive a takeover, even if the standby was down before it. */
import { describe, expect, it, vi } from 'vitest';
import { COORDINATOR_STORE_NAMESPACES } from '../../../coordinator/namespaces.js';
import { hashApiKey } from '../../../node/accounts/auth/api-keys.js';
import { OfflineStandbyChangeBuffer } from '../../../node/peers/deposits.js';
import { standbyErrors } from '../../../protocol/calls/standby.js';
import { AcknowledgedDirectoryChanges } from '../../sim/standby/acknowledgements.js';
import { type StandbyFixture, withStandbyFixture } from '../../support/standby-fixture.js';

async function loseAndPromote({ world, scene, pair, first }: StandbyFixture): Promise<void> {
  pair.lose(first);
  await scene.restart(pair.standby);
  await world.until(pair.promote());
}

describe('a request that needs the directory', () => {
  it.each(['dies', 'falls silent'])('waits for the takeover when the coordinator %s', (fault) =>
    withStandbyFixture(
      async ({ world, pair, done, first, nodes: [uppsala, freiburg, lyon] }) => {
        vi.spyOn(world.network, 'delay').mockReturnValue(75);
        await pair.enrol();
        const ada = await world.until(done.signUp('ada', uppsala));
        const ben = await world.until(done.signUp('ben', freiburg));
        await world.pass(60_000);
        // Stagger the sign-ups, so that the fault interrupts one at every stage.
        const requests: Promise<unknown>[] = [];
        for (let count = 0; count < 20; count++) {
          requests.push(done.signUp(`user-${count}`, lyon));
          await world.pass(75);
        }
        if (fault === 'dies') first.kill();
        else first.cutPower();
        await world.until(Promise.all([...requests, done.changePassword(ada), done.revokeKey(ben)]));
        await world.pass(5000);
        for (const { node, account } of done.accounts) expect(node.parts.homes.status(account).at).toBe('here');
      },
      { etcd: true },
    )(),
  );

  it(
    'is rejected if no takeover happens, and later ones fail fast',
    withStandbyFixture(async ({ world, scene, pair, done, first, nodes: [uppsala] }) => {
      await pair.enrol();
      first.kill();
      for (const limitMs of [30_000, 1000]) {
        const start = world.time.now;
        await expect(world.until(done.signUp('ada', uppsala))).rejects.toMatchObject({ code: 'directory/away' });
        expect(world.time.now - start).toBeLessThan(limitMs);
      }
      await scene.restart(first);
    }),
  );
});

describe('a standby that was down before its promotion', () => {
  it(
    'has a revocation that was acknowledged only at the second attempt',
    withStandbyFixture(async (stage) => {
      const {
        world,
        scene,
        pair,
        done,
        nodes: [uppsala],
      } = stage;
      const second = await pair.enrol();
      const { account } = await world.until(done.signUp('ada', uppsala));
      const key = await world.until(uppsala.ask(({ accounts }) => accounts.keys.create(account)));
      const revoke = () => world.until(uppsala.ask(({ accounts }) => accounts.keys.revokeAll(account)));
      second.kill();
      const refusal = vi
        .spyOn(OfflineStandbyChangeBuffer.prototype, 'put')
        .mockRejectedValue(standbyErrors('deposits-full'));
      await expect(revoke()).rejects.toMatchObject({ code: 'directory/away' });
      refusal.mockRestore();
      await revoke();
      scene.lose(uppsala);
      await loseAndPromote(stage);
      expect(await world.until(second.parts.directory.isKeyRevoked(hashApiKey(key)))).toBe(true);
    }),
  );

  it(
    'has the account that reused the name of an erased one',
    withStandbyFixture(async (stage) => {
      const {
        world,
        pair,
        done,
        nodes: [uppsala],
      } = stage;
      const second = await pair.enrol();
      await world.until(new AcknowledgedDirectoryChanges(world).signUp('ada', uppsala));
      second.kill();
      await world.until(uppsala.command('user-erase', { login: 'ada', yes: true }));
      await world.pass(20_000);
      await world.until(done.signUp('ada', uppsala));
      await loseAndPromote(stage);
    }),
  );

  it(
    'counts the members that joined meanwhile, so only one side of a partition has a majority',
    withStandbyFixture(async ({ world, scene, pair, first, nodes: [uppsala, freiburg] }) => {
      const second = await pair.enrol();
      second.kill();
      for (let count = 0; count < 2; count++) await world.until(world.join(world.addNode()));
      await world.pass(5000);
      for (const one of [second, uppsala, freiburg]) scene.cutOff(one, [first, ...world.nodes.slice(2)]);
      await scene.restart(second);
      await world.until(pair.promote());
      await world.pass(30_000);
      expect([first, second].map(({ running }) => running.status())).toMatchObject([
        { serving: 3, standby: { hasAuthority: true } },
        { serving: 2, standby: { hasAuthority: false } },
      ]);
    }),
  );

  it(
    'does not revive an operator session that was signed out',
    withStandbyFixture(async (stage) => {
      const { world, pair, first } = stage;
      const session = { ns: COORDINATOR_STORE_NAMESPACES.operators, key: 'session' };
      await world.until(first.parts.store.commit([{ ...session, value: String(Number.MAX_SAFE_INTEGER) }]));
      const second = await pair.enrol();
      second.kill();
      await world.until(first.parts.store.commit([{ ...session, delete: true }]));
      await loseAndPromote(stage);
      expect(second.rowsOf(session.ns)).toEqual({});
    }),
  );
});

it(
  'an acknowledged sign-up keeps its name against one that a partition interrupted',
  withStandbyFixture(async ({ world, scene, pair, done, first, nodes: [uppsala, freiburg, lyon] }) => {
    const second = await pair.enrol();
    const heals = [first, uppsala].map((one) => scene.cutOff(one, [second, freiburg, lyon]));
    await expect(world.until(done.signUp('ada', uppsala))).rejects.toMatchObject({ code: 'directory/away' });
    const account = (await world.until(first.parts.directory.find('ada')))?.account;
    await world.until(pair.promote());
    await world.pass(20_000);
    await world.until(done.signUp('ada', lyon));
    pair.lose(second);
    for (const heal of heals) heal();
    await world.until(pair.promote(first));
    expect(await world.until(first.parts.directory.find(`user-${account}`))).toMatchObject({ account });
  }),
);

it(
  'a network that has lost its coordinator and most members gets the lease and a new standby',
  withStandbyFixture(
    async ({ world, scene, pair, done, first, nodes: [uppsala, ...lost] }) => {
      const second = await pair.enrol();
      pair.lose(first);
      for (const node of lost) scene.lose(node);
      await world.pass(90_000);
      for (const node of lost) await world.until(done.revokeNode(node));
      await world.pass(5000);
      expect(second.running.status().standby?.etcd?.holdsLease).toBe(true);
      await world.until(second.running.removeStandby());
      await pair.enrol('Graz');
      pair.lose(second);
      await world.until(done.signUp('ada', uppsala));
    },
    { etcd: true },
  ),
);
