/** A drain finds what only its node offers, and stops finding it once the advice has been followed. */
import { mkdirSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, it } from 'vitest';
import type { DrainDryRunReport } from '../../../node/network/drain/plan.js';
import { runSimScenario, SimScenarioDriver } from '../../sim/mutations/scenario.js';
import type { NodeMachine } from '../../sim/node-machine.js';
import { SimRandom } from '../../sim/random.js';
import { SimResearcher } from '../../sim/researcher.js';
import { SameIdSources } from '../../sim/same-id-sources.js';
import { requireSuccessBody, SimHttpServers } from '../../sim/web.js';
import { SimCluster } from '../../sim/world.js';

async function dryRun(world: SimCluster, node: NodeMachine) {
  const { plan } = (await world.until(node.command('drain', { dryRun: true }))) as { plan: DrainDryRunReport };
  return { ...plan, found: Object.fromEntries((plan.leftovers ?? []).map(({ name, items }) => [name, items])) };
}

it('names an account whose address was taken, and moves it under a new address', () =>
  runSimScenario({
    nodes: 2,
    async play(scene) {
      const { world } = scene;
      const person = { email: 'twin@example.org', password: 'a long password' };
      const signUp = (node: NodeMachine, username: string) =>
        world.until(node.ask(({ accounts }) => accounts.signUp({ ...person, username })));
      await signUp(scene.node('Uppsala'), 'first');
      const late = world.addNode({ institution: 'Basel' });
      await world.until(late.start());
      const { account } = await signUp(late, 'second');
      await world.until(world.join(late));
      await world.pass(10_000);
      expect(await dryRun(world, late)).toMatchObject({
        possible: false,
        found: { 'stranded-accounts': ['twin@example.org (second), with 0 datasets'] },
      });
      await expect(scene.drain(late)).rejects.toThrow('--accept stranded-accounts');

      await world.until(late.ask(({ accounts }) => accounts.rename(account, { email: 'free@example.org' })));
      await scene.drain(late);
      const entry = await world.until(world.coordinator.parts.directory.byId(account));
      expect(entry).toMatchObject({ email: 'free@example.org', epoch: expect.any(Number) });
      expect(entry?.home).not.toBe(late.key.peerId);
    },
  }));

it('names a local-only account that cannot move to the administrator, and to nobody else', () =>
  runSimScenario({
    nodes: 3,
    async play(scene) {
      const { world } = scene;
      const uppsala = scene.node('Uppsala');
      const lea = await scene.user('lea', uppsala);
      lea.isLocalOnly = true;
      await world.until(uppsala.command('user-local-only', { login: 'lea', localOnly: true }));
      await world.pass(5000);
      expect((await dryRun(world, uppsala)).reasons.join()).toContain('lea@');
      uppsala.command('drain').catch(() => {});
      const shown = (admin: boolean) => JSON.stringify(uppsala.services.status.report({ admin }).drain);
      await scene.until('the drain waits', () => shown(false).includes('could not be handed over'));
      expect([shown(true).includes('lea@'), shown(false).includes('lea@')]).toEqual([true, false]);
      await world.until(uppsala.command('drain', { cancel: true }));
    },
  }));

it("names what depends on the institution's file sources, and only linked files once it has another node", async () => {
  const world = await SimCluster.create({ seed: 'leftovers', nodes: 3 });
  try {
    const web = new SimHttpServers(world, { hasGateway: false });
    const scene = new SimScenarioDriver(world, web);
    const sources = new SameIdSources(world, new SimRandom('sources'));
    const uppsala = scene.node('Uppsala');
    const incoming = join(world.folder, 'incoming');
    uppsala.options['uploads.userFolder'] = join(incoming, `\${user.id}`);
    await world.found();
    await world.pass(5000);
    const ada = new SimResearcher('ada', world, web, new SimRandom('ada'));
    ada.place = uppsala.place;
    await world.until(ada.getReady(uppsala));
    const folder = join(incoming, ada.account as string);
    mkdirSync(folder, { recursive: true });
    expect(await dryRun(world, uppsala)).toMatchObject({ possible: true, leftovers: [] });

    const stored = await world.until(sources.store(ada));
    const elements = [{ src: 'url', url: `${stored.root}/sample.txt`, name: 'run', ext: 'txt', link_data_only: true }];
    const targets = [{ destination: { type: 'hdas' }, elements }];
    requireSuccessBody(
      await world.until(ada.call('POST', '/api/tools/fetch', { history_id: stored.history, targets })),
    );
    await world.pass(10_000);
    writeFileSync(join(folder, 'reads.fq'), '');
    // The export waits for an import that does not end.
    uppsala.runMs = 3_600_000;
    for (const how of ['import', 'archive'] as const) await world.until(sources.use(ada, stored, how));
    await world.pass(5000);
    const ofAda = (text: string) => [expect.stringMatching(new RegExp(`^ada@.*${text}`))];
    expect((await dryRun(world, uppsala)).found).toMatchObject({
      'linked-files': ofAda('"run", gxfiles://results/sample.txt'),
      'deferred-datasets': ofAda('gxfiles://results/sample.txt'),
      'user-folders': ofAda(folder),
      exports: ofAda('\\.tar'),
    });
    rmSync(join(folder, 'reads.fq'));
    expect((await dryRun(world, uppsala)).found).not.toHaveProperty('user-folders');
    expect((await dryRun(world, scene.node('Freiburg'))).leftovers).toEqual([]);

    await world.until(world.join(world.addNode({ institution: 'Uppsala' })));
    await world.pass(10_000);
    expect(Object.keys((await dryRun(world, uppsala)).found)).toEqual(['linked-files']);
  } finally {
    await world.end();
  }
});
