/** Networks in which nodes can only dial out. */
import { expect, it } from 'vitest';
import type { NodeStatusReport } from '../../../node/status/node-status.js';
import { formatNodeStatus } from '../../../node/status/status-text.js';
import { runSimScenario, type SimScenarioDriver } from '../../sim/mutations/scenario.js';
import {
  listAccountLogHolders,
  listFileHolders,
  REPOSITORY_HOLDER_NAME,
  storeFile,
} from '../../support/placement-scene.js';

const HIDDEN = { dialsOutOnly: true };
const BOTH_HIDDEN = { Uppsala: HIDDEN, Freiburg: HIDDEN };

async function readStatus({ world }: SimScenarioDriver, name: string): Promise<string> {
  const report = await world.until(
    world.nodes.find((node) => node.name === name)?.command('status') as Promise<unknown>,
  );
  return formatNodeStatus(report as NodeStatusReport, []).join('\n');
}

it('without a relay, the status and a dry run name the holder that cannot be reached', () =>
  runSimScenario({
    nodes: 2,
    setups: BOTH_HIDDEN,
    async play(scene) {
      const { world } = scene;
      const home = scene.node('Uppsala');
      const plan = () => world.until(home.command('drain', { dryRun: true }));
      const anna = await scene.user('anna', home);
      await scene.dataset(anna);
      await world.pass(30_000);
      expect(await readStatus(scene, 'Uppsala')).toMatch(/Copies may be waiting.*nor through a relay: Freiburg/);
      expect(await plan()).toMatchObject({
        plan: { possible: false, domains: 1 },
        text: expect.arrayContaining([expect.stringContaining('no connection to Freiburg')]),
      });

      world.network.hasRelays = true;
      await scene.untilSafe(anna, home);
      expect(await readStatus(scene, 'Uppsala')).toContain('Connected through a relay: Freiburg');
      expect(await plan()).toMatchObject({ plan: { possible: true, domains: 2 } });

      world.network.dialsOutOnly.delete('Freiburg');
      await world.pass(320_000);
      expect(await readStatus(scene, 'Uppsala')).not.toContain('relay');
    },
  }));

it('a member that agrees relays while the coordinator is down', () =>
  runSimScenario(
    {
      nodes: 3,
      setups: { ...BOTH_HIDDEN, Lyon: { options: { 'network.relay': true } } },
      async play(scene) {
        const { world } = scene;
        await scene.user('anna', scene.node('Uppsala'));
        for (const { name } of world.nodes) world.network.cut(name, 'coordinator');
        await world.pass(90_000);
        expect(await readStatus(scene, 'Uppsala')).toContain('Connected through a relay: Freiburg');
        for (const { name } of world.nodes) world.network.mend(name, 'coordinator');
      },
    },
    { hasRelays: true },
  ));

it('placement rules hold through a relay, and the member that relays gets no copy', () =>
  runSimScenario(
    {
      nodes: 4,
      setups: {
        ...BOTH_HIDDEN,
        Uppsala: { ...HIDDEN, options: { 'replication.maySendTo': ['Delft'] } },
        Lyon: { options: { 'network.relay': true } },
        Delft: HIDDEN,
      },
      async play(scene) {
        const home = scene.node('Uppsala');
        const anna = await scene.user('anna', home);
        const file = await storeFile(scene, anna, 'reads of anna\n');
        await scene.untilSafe(anna, home);
        await scene.world.pass(30_000);
        const relayed = /Connected through a relay: .*/.exec(await readStatus(scene, 'Uppsala'))?.[0];
        for (const name of ['Freiburg', 'Delft']) expect(relayed).toContain(name);
        for (const holders of [listFileHolders(scene, file), await listAccountLogHolders(scene, anna)])
          expect(holders.filter((name) => name !== REPOSITORY_HOLDER_NAME)).toEqual(['Delft', 'Uppsala']);
      },
    },
    { hasRelays: true },
  ));
