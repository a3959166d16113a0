/** The choice of a home among nodes whose tools and genomes differ. */
import { expect, it } from 'vitest';
import type { ToolOrDataRequirement } from '../../../protocol/account/needs.js';
import { getFirstHistoryId, runSimScenario, type SimScenarioDriver } from '../../sim/mutations/scenario.js';
import type { NodeMachine } from '../../sim/node-machine.js';
import type { SimUser } from '../../sim/user.js';

const SPECIAL = { id: 'special' };
const OTHER = { id: 'other' };

/** Creates the user Anna at Uppsala, with a job of the tool `special` that waits for a slow job's output. */
async function withWaitingJob(scene: SimScenarioDriver, before?: (anna: SimUser, input: string) => Promise<unknown>) {
  const uppsala = scene.node('Uppsala');
  const anna = await scene.user('anna', uppsala);
  const input = await scene.dataset(anna);
  await before?.(anna, input);
  uppsala.runMs = 40_000;
  const slow = await scene.run(anna, 'cat1', input);
  const { output } = await scene.run(anna, 'special', slow.output);
  await scene.world.pass(3000);
  return { uppsala, anna, output };
}

async function crash(scene: SimScenarioDriver, node: NodeMachine, user: SimUser): Promise<void> {
  node.kill();
  await scene.world.pass(15_000);
  user.staysAt = undefined;
  await scene.world.until(user.comeBack());
}

it.each(['drains', 'crashes', 'crashes with the coordinator'])(
  'prefers a new home with the tools for unfinished work over one for recent work when the home %s',
  (how) =>
    runSimScenario({
      nodes: 4,
      setups: { Uppsala: { tools: [SPECIAL, OTHER] }, Delft: { tools: [OTHER] }, Lyon: { tools: [SPECIAL] } },
      async play(scene) {
        const { uppsala, anna, output } = await withWaitingJob(scene, async (user, input) =>
          scene.result(user, (await scene.run(user, 'other', input)).output),
        );
        if (how === 'crashes with the coordinator') {
          uppsala.kill();
          await scene.restart(scene.world.coordinator);
        }
        await (how === 'drains' ? scene.drain(uppsala) : crash(scene, uppsala, anna));
        expect(scene.homeOf(anna)?.name).toBe('Lyon');
        expect((await scene.result(anna, output)).state).toBe('ok');
      },
    }),
);

it('prefers a new home with recently used tools over a nearer one', () =>
  runSimScenario({
    nodes: 4,
    setups: {
      Uppsala: { tools: [SPECIAL] },
      Lyon: { tools: [SPECIAL] },
      Delft: { tools: [{ ...SPECIAL, version: '2.0' }] },
    },
    async play(scene) {
      const bert = await scene.user('bert', scene.node('Uppsala'));
      const { uppsala, anna, output } = await withWaitingJob(scene);
      await scene.result(anna, output);
      await scene.drain(uppsala);
      expect(scene.homeOf(anna)?.name).toBe('Lyon');
      expect(scene.homeOf(bert)?.name).not.toBe('Lyon');
    },
  }));

it('fails back immediately if the new home lacks a tool, but waits longer after a second crash', () =>
  runSimScenario({
    nodes: 3,
    setups: { Uppsala: { tools: [SPECIAL] } },
    async play(scene) {
      const { uppsala, anna } = await withWaitingJob(scene);
      for (const isBackSoon of [true, false]) {
        await crash(scene, uppsala, anna);
        await scene.restart(uppsala);
        await scene.world.pass(15_000);
        expect(scene.homeOf(anna) === uppsala).toBe(isBackSoon);
      }
      await scene.world.pass(60_000);
      expect(scene.homeOf(anna)?.name).toBe('Uppsala');
    },
  }));

it('fails back and runs the job when a user requests a tool that only the preferred node has', () =>
  runSimScenario({
    nodes: 3,
    hasWeb: true,
    setups: { Uppsala: { tools: [SPECIAL] } },
    async play(scene) {
      const { world, web } = scene;
      const uppsala = scene.node('Uppsala');
      const anna = await scene.user('anna', uppsala);
      const inputs = { input1: { src: 'hda', id: await scene.dataset(anna) } };
      const key = await world.until(anna.ask('makes a key', ({ accounts }, account) => accounts.keys.create(account)));
      const run = async (tool_id: string) =>
        web?.call('POST', '/api/tools', { key, body: { history_id: getFirstHistoryId(anna), tool_id, inputs } });
      await scene.untilSafe(anna, uppsala);
      await crash(scene, uppsala, anna);
      await scene.restart(uppsala);
      await world.pass(15_000);
      expect(await world.until(run('nowhere'))).toMatchObject({ status: 404 });
      expect(scene.homeOf(anna)?.name).not.toBe('Uppsala');
      expect(await world.until(run('special'))).toMatchObject({ status: 200 });
      expect(scene.homeOf(anna)?.name).toBe('Uppsala');
    },
  }));

it('lists in a dry run the tools and data that only the draining node has, and finds that node without the coordinator', () =>
  runSimScenario({
    nodes: 3,
    setups: {
      Uppsala: { tools: [SPECIAL, OTHER], genomes: { hg38: 'ACGT', mm10: 'CCCC' } },
      Lyon: { tools: [OTHER], genomes: { hg38: 'TTTT', mm10: 'CCCC' } },
    },
    async play(scene) {
      const { world } = scene;
      await scene.user('bert', scene.node('Uppsala'));
      const { uppsala } = await withWaitingJob(scene);
      const need: ToolOrDataRequirement = { kind: 'tool', id: 'special', version: '1.0' };
      const response = await world.until(uppsala.command('drain', { dryRun: true }));
      const unserved = {
        tools: [SPECIAL],
        references: [{ key: 'hg38' }],
        users: [{ username: 'anna', needs: [need] }],
      };
      expect(response).toMatchObject({ plan: { unserved } });
      expect(JSON.stringify(response)).toContain('anna needs version 1.0 of the tool');

      const { neighbours } = scene.node('Freiburg').services.core;
      const find = () => world.until(neighbours.now.nodesWith([need], new AbortController().signal));
      expect(await find()).toEqual([uppsala.key.peerId]);
      world.coordinator.kill();
      expect(await find()).toEqual([uppsala.key.peerId]);
      await scene.restart(world.coordinator);
    },
  }));

it("moves a user after a drain to the node that installs a waiting job's tool, and back for the next job's tool", () =>
  runSimScenario({
    nodes: 4,
    setups: { Uppsala: { tools: [SPECIAL, OTHER] }, Delft: { tools: [OTHER] } },
    async play(scene) {
      const { uppsala, anna, output } = await withWaitingJob(scene);
      const last = await scene.run(anna, 'other', output);
      await expect(scene.drain(uppsala)).rejects.toThrow(/needed-tools \(1\).*\n +anna@.* the tool "special"/);
      await scene.drain(uppsala, undefined, ['needed-tools']);
      await scene.world.pass(60_000);
      expect(scene.homeOf(anna)?.name).toBe('Delft');
      const lyon = scene.node('Lyon');
      lyon.addTool(SPECIAL);
      await scene.world.until(lyon.command('reload-tools'));
      await scene.untilAt(anna, lyon);
      expect((await scene.result(anna, last.output)).state).toBe('ok');
      expect(scene.homeOf(anna)?.name).toBe('Delft');
    },
  }));
