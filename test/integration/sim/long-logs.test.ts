/** Moves of an account with a long log to a node that is no log partner. */
import { expect, it } from 'vitest';
import { LONG_ACCOUNT_LOG_ENTRIES_MIN } from '../../../protocol/calls/handover.js';
import { getFirstHistoryId, runSimScenario, type SimScenarioDriver } from '../../sim/mutations/scenario.js';
import type { NodeMachine } from '../../sim/node-machine.js';
import type { SimUser } from '../../sim/user.js';
import { createSimApiClient } from '../../support/placement-scene.js';

type Move = (scene: SimScenarioDriver, anna: SimUser, home: NodeMachine, stranger: NodeMachine) => Promise<void>;

const SPECIAL = { tools: [{ id: 'special' }] };
/** Of four nodes, the one that is not a log partner of Uppsala. */
const STRANGER = 'Delft';
const NETWORK = { nodes: 4, setups: { Uppsala: SPECIAL, [STRANGER]: SPECIAL } };

const MOVES: Record<string, Move> = {
  'an operator moves it': (scene, anna, _home, stranger) => scene.rehome(anna, stranger),
  'its home drains': (scene, _anna, home) => scene.drain(home),
  async 'its home crashes, and then the coordinator'(scene, anna, home, stranger) {
    const { world } = scene;
    home.kill();
    await world.pass(15_000);
    anna.staysAt = undefined;
    await world.until(anna.comeBack());
    await world.until(anna.newHistory());
    expect([home.name, stranger.name]).not.toContain(scene.homeOf(anna)?.name);
    await scene.restart(world.coordinator);
  },
};

async function createUserWithLongLog(scene: SimScenarioDriver, home: NodeMachine): Promise<SimUser> {
  const anna = await scene.user('anna', home);
  await scene.keepResult(anna, (await scene.run(anna, 'special', await scene.dataset(anna))).output);
  const drafts = Array.from({ length: LONG_ACCOUNT_LOG_ENTRIES_MIN }, (_, index) => ({
    type: 'history.updated',
    payload: { id: getFirstHistoryId(anna), annotation: `note ${index}` },
  }));
  await scene.world.until(home.ask(({ log }) => log.append(anna.account ?? '', () => drafts)));
  await scene.world.pass(5000);
  return anna;
}

it.each(Object.entries(MOVES))('a node has copied a long log before it gets the account when %s', (how, move) =>
  runSimScenario({
    ...NETWORK,
    async play(scene) {
      const { world } = scene;
      const [home, stranger] = [scene.node('Uppsala'), scene.node(STRANGER)];
      const anna = await createUserWithLongLog(scene, home);
      const { account = '' } = anna;
      let copiedAhead = 0;
      stranger.parts.log.onApplied((applied) => {
        const isAhead = applied.account === account && stranger.parts.homes.status(account).at === 'elsewhere';
        if (isAhead) copiedAhead += applied.entries.length;
      });
      let moves = 0;
      world.coordinator.parts.directory.onRehomed(() => moves++);
      await move(scene, anna, home, stranger);
      await scene.untilAt(anna, stranger);
      expect(copiedAhead).toBeGreaterThan(LONG_ACCOUNT_LOG_ENTRIES_MIN);
      expect(moves, how).toBe(1);
    },
  }),
);

it("keeps the node that a user chooses while an operator's command waits for a copy", () =>
  runSimScenario({
    ...NETWORK,
    hasWeb: true,
    async play(scene) {
      const { world } = scene;
      const [home, stranger] = [scene.node('Uppsala'), scene.node(STRANGER)];
      const anna = await createUserWithLongLog(scene, home);
      const request = await createSimApiClient(scene, anna);
      const command = world.coordinator.running.rehome({ login: anna.name }, stranger.key.peerId);
      expect((await request('PUT', '/api/node/preferred', undefined, { node: home.key.peerId })).status).toBe(200);
      expect(await world.until(command)).toEqual({ moved: 0, superseded: 1, to: STRANGER });
      expect(scene.homeOf(anna)).toBe(home);
    },
  }));
