/** Tests an erasure that reaches a node after its drain has made other logs read-only. */
import { afterEach, expect, it, vi } from 'vitest';
import { ReplicateAllDataDrainStep } from '../../../node/network/drain/data.js';
import { readEmailFromLog } from '../../../protocol/erasure/log-rows.js';
import { raceWithAbortSignal } from '../../../protocol/runtime/waiting/deadline.js';
import { createDeferred } from '../../../protocol/runtime/waiting/deferred.js';
import { getFirstHistoryId, runSimScenario, type SimScenarioDriver } from '../../sim/mutations/scenario.js';

afterEach(() => void vi.restoreAllMocks());

/** Gives a user of Uppsala a role and a course, and holds the next drain back once the node is read-only. */
async function setUp(scene: SimScenarioDriver) {
  const node = scene.node('Uppsala');
  const ada = await scene.user('ada', node);
  await scene.dataset(ada);
  const { core } = node.services;
  const account = ada.account as string;
  const role = await scene.world.until(
    node.ask(() => core.accounts.roles.create({ name: 'lab', description: '', type: 'admin', users: [account] })),
  );
  const end = new Date(core.runtime.clock.now() + 36_000_000).toISOString();
  await scene.world.until(node.command('course-create', { name: 'RNA', trainers: ['ada'], end }));

  const { ended, end: resumeDrain } = createDeferred();
  const { run } = ReplicateAllDataDrainStep.prototype;
  vi.spyOn(ReplicateAllDataDrainStep.prototype, 'run').mockImplementation(async function (
    this: ReplicateAllDataDrainStep,
    context,
  ) {
    await raceWithAbortSignal(ended, context.signal);
    return run.call(this, context);
  });
  const eraseWhileReadOnly = async () => {
    await scene.until('the node is read-only', () => core.gate.frozen);
    // The log hides an account as soon as it has a tombstone, so only the stored rows show whether it is gone.
    const readAddress = () => scene.world.until(readEmailFromLog(core.store, account));
    expect(await readAddress()).toContain('ada');
    await scene.erase(ada, node);
    expect([core.gate.frozen, await readAddress()]).toEqual([true, undefined]);
  };
  const readMemberships = async () => {
    const course = await scene.world.until(node.command('course-show', { course: 'RNA' }));
    return { role: core.accounts.roles.get(role.id), course };
  };
  return { node, eraseWhileReadOnly, resumeDrain, readMemberships };
}

it("deletes the records of a role's member, and the drain ends", () =>
  runSimScenario({
    nodes: 4,
    async play(scene) {
      const { node, eraseWhileReadOnly, resumeDrain } = await setUp(scene);
      await scene.drain(node, () => eraseWhileReadOnly().then(() => resumeDrain()));
    },
  }));

it('removes the user from roles and courses once the drain is cancelled, while a member is down', () =>
  runSimScenario({
    nodes: 4,
    async play(scene) {
      const { node, eraseWhileReadOnly, readMemberships } = await setUp(scene);
      await scene.world.until(scene.node('Delft').stop());
      const draining = node.command('drain');
      await eraseWhileReadOnly();
      await scene.world.until(Promise.all([node.command('drain', { cancel: true }), draining]));
      await scene.world.pass(120_000);
      expect(await readMemberships()).toMatchObject({ role: { users: [] }, course: { trainers: [] } });
      await scene.restart(scene.node('Delft'));
    },
  }));

it("deletes a reader's records while the owner's log is sealed, and removes the share once it is writable", () =>
  runSimScenario({
    nodes: 3,
    async play(scene) {
      const { world } = scene;
      const node = scene.node('Uppsala');
      const [ada, ben] = [await scene.user('ada', node), await scene.user('ben', node)];
      const [reader, owner, id] = [ada.account as string, ben.account as string, getFirstHistoryId(ben)];
      const { log, store, tombstones } = node.services.core;
      const draft = { type: 'history.shared', payload: { id, with: { [reader]: reader } } };
      await world.until(node.ask(() => log.append(owner, () => [draft])));
      // A drain leaves an account's log read-only if the directory lacks the account, because it cannot be moved.
      await world.until(node.ask(() => log.seal(owner)));
      await scene.erase(ada, node);
      expect(await world.until(readEmailFromLog(store, reader))).toBeUndefined();
      expect(tombstones.get(reader)?.stage).toBe('records-erased');

      log.unseal(owner);
      await scene.until('the erasure is complete', () => tombstones.get(reader)?.stage === 'erased');
      expect((await world.until(log.view(owner))).get('history', id)?.sharedWith).toEqual({});
    },
  }));
