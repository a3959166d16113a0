import { expect, it } from 'vitest';
import { isSuspect } from '../../../node/data/provenance/suspect-tag.js';
import { runSimScenario } from '../../sim/mutations/scenario.js';
import type { SimUser } from '../../sim/user.js';

const SOFTWARE = { tools: [{ id: 'caller' }] };
const SPONSOR = { ...SOFTWARE, options: { 'jobs.slots': 1, 'volunteers.checkEvery': 1_000_000 } };

it('a warning reaches an import at a home that was cut off, and follows its owner to the next home', () =>
  runSimScenario({
    nodes: 3,
    hasWeb: true,
    setups: { Uppsala: SPONSOR, Freiburg: SOFTWARE, Lyon: SOFTWARE },
    async play(scene) {
      const { world } = scene;
      const [uppsala, freiburg, lyon] = [scene.node('Uppsala'), scene.node('Freiburg'), scene.node('Lyon')];
      const viewOf = (user: SimUser) => world.until(user.ask('reads the log', ({ log }, account) => log.view(account)));
      const listTagged = async (user: SimUser) => [...(await viewOf(user)).list('dataset')].filter(isSuspect);
      const [anna, bea] = [await scene.user('anna', uppsala), await scene.user('bea', freiburg)];
      const reads = await scene.dataset(anna);
      const pc = await scene.volunteer(uppsala);
      [uppsala.runMs, pc.runMs] = [5000, 1000];
      const runs = [];
      for (let left = 10; left > 0; left--) runs.push(await scene.run(anna, 'caller', reads));
      for (const { output } of runs) await scene.result(anna, output);
      await scene.importHistory(anna, bea);
      const view = await viewOf(anna);
      const unchecked = runs.filter(
        ({ job }) => view.get('job', job)?.outcome?.metrics?.volunteer_check === 'unchecked',
      );
      expect(unchecked).not.toEqual([]);
      expect(await world.until(uppsala.command('pool-suspect-jobs', {}))).toEqual({ jobs: [] });

      const mend = scene.cutOff(freiburg, [uppsala, lyon]);
      for (const verb of ['pool-revoke', 'pool-suspend']) await world.until(uppsala.command(verb, { name: 'pc1' }));
      await world.pass(20_000);
      mend();
      await world.pass(90_000);
      const outputs = new Set(unchecked.map(({ output }) => output));
      expect(new Set((await listTagged(anna)).map(({ id }) => id))).toEqual(outputs);
      const copies = await listTagged(bea);
      expect(new Set(copies.map(({ copiedFrom }) => copiedFrom))).toEqual(outputs);
      expect(JSON.stringify([...(await viewOf(bea)).list('notification')])).toContain('may be wrong');
      expect(await world.until(uppsala.command('pool-suspect-jobs', {}))).toMatchObject({
        jobs: unchecked.map(() => ({ account: anna.account, tool: 'caller', volunteer: 'pc1', isOwnerWarned: true })),
      });

      await scene.rehome(bea, lyon);
      bea.staysAt = lyon;
      const { output } = await scene.run(bea, 'caller', copies[0]?.id ?? '');
      await scene.result(bea, output);
      await world.pass(1000);
      expect((await listTagged(bea)).map(({ id }) => id)).toContain(output);
    },
  }));
