import { describe, expect, it } from 'vitest';
import { historyOf, playScript, type Scene } from '../../sim/mutations/scene.js';
import type { NodeMachine } from '../../sim/node-machine.js';
import type { User } from '../../sim/user.js';

interface Outage {
  scene: Scene;
  anna: User;
  account: string;
  home: NodeMachine;
  standIn: NodeMachine;
  /** The job that waited at her home when that died. */
  earlier: string;
}

/** Her home dies while the coordinator is away, and she uploads a file at another node. The general checks follow `play`. */
function inOutage(play: (outage: Outage) => Promise<void>): Promise<void> {
  return playScript({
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
      if (standIn === undefined) throw new Error('nobody stands in');
      expect(more).toEqual([]);
      await play({ scene, anna, account, home, standIn, earlier });
      if (!world.coordinator.isRunning) await scene.restart(world.coordinator);
    },
  });
}

function serving({ world }: Scene, account: string): NodeMachine[] {
  return world.nodes.filter((node) => node.isServing && node.parts.homes.status(account).at === 'here');
}

async function submit({ world }: Scene, user: User): Promise<string> {
  await world.until(user.runTool(historyOf(user)));
  return [...user.memory.made.values()].at(-1)?.job ?? '';
}

async function jobAt(node: NodeMachine, { scene, account }: Outage, job: string) {
  return (await scene.world.until(node.parts.log.view(account))).get('job', job);
}

describe('a user whose home dies while the coordinator is away', () => {
  it('works at one stand-in, which raises no epoch and runs only what was submitted to it', () =>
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

  it('goes back to her home when that returns first, and the job that waited at the stand-in runs there', () =>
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

  it('has a job of the stand-in waited for by the home, also one that has not started', () =>
    inOutage(async (outage) => {
      const { scene, anna, home, standIn } = outage;
      standIn.parts.jobs.lock(true);
      const job = await submit(scene, anna);
      await scene.restart(home);
      await scene.until('the home knows of the job', () => home.parts.jobs.local(job) !== undefined);
      expect(home.parts.jobs.across.elsewhere()).toMatchObject([{ job, peer: standIn.key.peerId }]);
    }));

  it('can cancel an earlier job, which only her home ends', () =>
    inOutage(async (outage) => {
      const { scene, anna, account, home, standIn, earlier } = outage;
      await scene.world.until(standIn.parts.jobs.cancel(account, earlier));
      anna.memory.made.clear();
      const asked = await jobAt(standIn, outage, earlier);
      expect([asked?.cancelled, asked?.outcome]).toEqual([true, undefined]);
      await scene.restart(home);
      await scene.world.pass(60_000);
      expect((await jobAt(home, outage, earlier))?.outcome?.executor).toBe(home.key.peerId);
    }));

  it('cannot change who gets into her account there', () =>
    inOutage(async ({ scene, account, standIn }) => {
      const deleted = standIn.parts.accounts.setDeleted(account, true);
      await expect(scene.world.until(deleted)).rejects.toMatchObject({ code: 'log/home-only' });
    }));

  it('loses nothing when the stand-in dies too, and a second one gives out the same numbers', () =>
    inOutage(async ({ scene, anna, home, standIn }) => {
      anna.staysAt = standIn;
      const mend = scene.cutOff(standIn);
      await scene.upload(anna);
      standIn.kill();
      mend();
      anna.staysAt = undefined;
      await scene.upload(anna);
      await scene.restart(standIn);
      await scene.restart(home);
    }));

  it('gets her unused upload from a stand-in that has restarted', () =>
    inOutage(async ({ scene, anna, home, standIn }) => {
      await scene.send(anna);
      standIn.kill();
      await scene.restart(home);
      await scene.restart(standIn);
      await scene.world.pass(30_000);
    }));

  it('loses nothing when the stand-in is drained and her home never returns', () =>
    inOutage(async ({ scene, home, standIn }) => {
      scene.lose(home);
      await scene.drain(standIn, () => scene.restart(scene.world.coordinator));
    }));
});

it('a node that is merely cut off from the coordinator does not stand in', () =>
  playScript({
    nodes: 3,
    async play(scene) {
      const { world } = scene;
      const [home, other] = [scene.node('Uppsala'), scene.node('Freiburg')];
      const { account = '' } = await scene.user('anna', home);
      const mend = scene.cutOff(other, [world.coordinator]);
      home.kill();
      await world.pass(30_000);
      await world.until(other.ask(async ({ neighbours }) => neighbours.now.detour?.guide.wayTo({ account }, 'anna')));
      expect(other.parts.homes.status(account).at).toBe('elsewhere');
      mend();
    },
  }));

it('a former home that returns while the coordinator is away leads to the newer one', () =>
  playScript({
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
      const way = former.ask(async ({ neighbours }) => neighbours.now.detour?.guide.wayTo({ account }, 'anna'));
      expect(await world.until(way)).toBe(newer.key.peerId);
      await scene.restart(world.coordinator);
    },
  }));
