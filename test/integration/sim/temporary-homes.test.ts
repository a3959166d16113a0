import { describe, expect, it } from 'vitest';
import { getFirstHistoryId, runSimScenario, type SimScenarioDriver } from '../../sim/mutations/scenario.js';
import type { NodeMachine } from '../../sim/node-machine.js';
import type { SimUser } from '../../sim/user.js';

interface Outage {
  scene: SimScenarioDriver;
  anna: SimUser;
  account: string;
  home: NodeMachine;
  standIn: NodeMachine;
  /** Id of the job that was queued at the home node when it crashed. */
  earlier: string;
}

/**
 * Kills the coordinator and the user's home, uploads a file at a temporary home, then runs `play` and the invariant
 * checks.
 */
function inOutage(play: (outage: Outage) => Promise<void>): Promise<void> {
  return runSimScenario({
    nodes: 4,
    async play(scene) {
      const { world } = scene;
      const home = scene.node('Uppsala');
      const anna = await scene.user('anna', home);
      const account = anna.account as string;
      await scene.upload(anna);
      await world.pass(5000);
      home.parts.jobs.lock(true);
      const earlier = await submit(scene, anna);
      await world.pass(2000);
      world.coordinator.kill();
      home.kill();
      await scene.upload(anna);
      await world.pass(5000);
      const [standIn, ...more] = serving(scene, account);
      if (standIn === undefined) throw new Error('no node became the temporary home');
      expect(more).toEqual([]);
      await play({ scene, anna, account, home, standIn, earlier });
      if (!world.coordinator.isRunning) await scene.restart(world.coordinator);
    },
  });
}

function serving({ world }: SimScenarioDriver, account: string): NodeMachine[] {
  return world.nodes.filter((node) => node.isServing && node.parts.homes.status(account).at === 'here');
}

async function submit({ world }: SimScenarioDriver, user: SimUser): Promise<string> {
  await world.until(user.runTool(getFirstHistoryId(user)));
  return [...user.memory.made.values()].at(-1)?.job ?? '';
}

async function jobAt(node: NodeMachine, { scene, account }: Outage, job: string) {
  return (await scene.world.until(node.parts.log.view(account))).get('job', job);
}

describe('a user whose home crashes while the coordinator is down', () => {
  it('gets one temporary home, which keeps the epoch and runs only the jobs submitted to it', () =>
    inOutage(async (outage) => {
      const { scene, anna, account, standIn, earlier } = outage;
      for (let turn = 0; turn < 6; turn++) await scene.world.until(anna.comeBack());
      const job = await submit(scene, anna);
      await scene.world.pass(90_000);
      expect(serving(scene, account).map(({ name }) => name)).toEqual([standIn.name]);
      expect((await jobAt(standIn, outage, job))?.outcome?.state).toBe('ok');
      expect((await jobAt(standIn, outage, earlier))?.attempts).toEqual({});
      const segments = Object.keys(await scene.world.until(standIn.parts.log.vector(account)));
      expect(segments).toHaveLength(2);
      expect(new Set(segments.map((segment) => segment.split('/')[1])).size).toBe(1);
    }));

  it("fails back if the home returns before the coordinator, and the temporary home's queued job runs there", () =>
    inOutage(async (outage) => {
      const { scene, anna, account, home, standIn } = outage;
      standIn.parts.jobs.lock(true);
      const job = await submit(scene, anna);
      await scene.restart(home);
      await scene.world.pass(90_000);
      expect(serving(scene, account).map(({ name }) => name)).toEqual([home.name]);
      expect((await jobAt(home, outage, job))?.outcome).toMatchObject({ executor: home.key.peerId, attempt: 1 });
      expect(standIn.parts.neighbours.now.facts()?.guests).toBe(0);
    }));

  it("has a temporary home's job tracked by the returned home, even before it starts", () =>
    inOutage(async (outage) => {
      const { scene, anna, home, standIn } = outage;
      standIn.parts.jobs.lock(true);
      const job = await submit(scene, anna);
      await scene.restart(home);
      await scene.until('the home knows of the job', () => home.parts.jobs.local(job) !== undefined);
      expect(home.parts.jobs.across.elsewhere()).toMatchObject([{ job, peer: standIn.key.peerId }]);
    }));

  it('can cancel an earlier job, whose outcome only the home writes', () =>
    inOutage(async (outage) => {
      const { scene, anna, account, home, standIn, earlier } = outage;
      await scene.world.until(standIn.parts.jobs.cancel(account, earlier));
      anna.memory.made.clear();
      const record = await jobAt(standIn, outage, earlier);
      expect([record?.cancelled, record?.outcome]).toEqual([true, undefined]);
      await scene.restart(home);
      await scene.world.pass(60_000);
      expect((await jobAt(home, outage, earlier))?.outcome?.executor).toBe(home.key.peerId);
    }));

  it('cannot change account access at the temporary home', () =>
    inOutage(async ({ scene, account, standIn }) => {
      const deleted = standIn.parts.accounts.setDeleted(account, true);
      await expect(scene.world.until(deleted)).rejects.toMatchObject({ code: 'log/home-only' });
    }));

  it('loses nothing when the temporary home crashes too and a second one assigns the same item numbers', () =>
    inOutage(async ({ scene, anna, home, standIn }) => {
      anna.staysAt = standIn;
      const reconnect = scene.cutOff(standIn);
      await scene.upload(anna);
      standIn.kill();
      reconnect();
      anna.staysAt = undefined;
      await scene.upload(anna);
      await scene.restart(standIn);
      await scene.restart(home);
    }));

  it('recovers an unused upload from a restarted temporary home', () =>
    inOutage(async ({ scene, anna, home, standIn }) => {
      await scene.send(anna);
      standIn.kill();
      await scene.restart(home);
      await scene.restart(standIn);
      await scene.world.pass(30_000);
    }));

  it('loses nothing when the temporary home is drained and the home never returns', () =>
    inOutage(async ({ scene, home, standIn }) => {
      scene.lose(home);
      await scene.drain(standIn, () => scene.restart(scene.world.coordinator));
    }));
});

it('a node that is only partitioned from the coordinator does not become a temporary home', () =>
  runSimScenario({
    nodes: 3,
    async play(scene) {
      const { world } = scene;
      const [home, other] = [scene.node('Uppsala'), scene.node('Freiburg')];
      const { account = '' } = await scene.user('anna', home);
      const reconnect = scene.cutOff(other, [world.coordinator]);
      home.kill();
      await world.pass(30_000);
      await world.until(other.ask(async ({ neighbours }) => neighbours.now.detour?.guide.wayTo({ account }, 'anna')));
      expect(other.parts.homes.status(account).at).toBe('elsewhere');
      reconnect();
    },
  }));

it('a former home that restarts while the coordinator is down routes to the current home', () =>
  runSimScenario({
    nodes: 3,
    async play(scene) {
      const { world } = scene;
      const [former, newer] = [scene.node('Uppsala'), scene.node('Freiburg')];
      const anna = await scene.user('anna', former);
      const { account = '' } = anna;
      former.kill();
      await scene.rehome(anna, newer);
      world.coordinator.kill();
      await scene.restart(former);
      await world.pass(5000);
      const route = former.ask(async ({ neighbours }) => neighbours.now.detour?.guide.wayTo({ account }, 'anna'));
      expect(await world.until(route)).toBe(newer.key.peerId);
      await scene.restart(world.coordinator);
    },
  }));
