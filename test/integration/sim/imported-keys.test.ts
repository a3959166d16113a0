import { expect, it } from 'vitest';
import { importCredentials } from '../../../node/import/accounts/credentials.js';
import { buildImportedServerDraft } from '../../../protocol/account/kinds/imported.js';
import { runSimScenario } from '../../sim/mutations/scenario.js';
import type { NodeMachine } from '../../sim/node-machine.js';
import type { SimHttpServers } from '../../sim/web.js';

const KEY = '0123456789abcdef'.repeat(2);

it('an imported key works at the gateway and at entrances, after a move and without the coordinator', () =>
  runSimScenario({
    nodes: 4,
    hasWeb: true,
    async play(scene) {
      const { world } = scene;
      const [uppsala, lyon] = [scene.node('Uppsala'), scene.node('Lyon')];
      const entrances = [scene.node('Freiburg'), scene.node('Delft')];
      const anna = await scene.user('anna', uppsala);
      const setKey = (node: NodeMachine, key: { key: string; createdAt: number } | undefined) => {
        const { log, accounts, neighbours, keyRing } = node.services.core;
        const deps = { log, accounts, directory: neighbours.directory, sealer: keyRing, providers: [] };
        const credentials = { key, identities: [] };
        return world.until(node.ask(() => importCredentials(deps, 'server', anna.account as string, credentials)));
      };
      const statusAt = async (at: NodeMachine | undefined, key = KEY) =>
        (await world.until((scene.web as SimHttpServers).call('GET', '/api/histories', { key, ...(at && { at }) })))
          .status;
      const expectAt = async (places: (NodeMachine | undefined)[], status: number, key = KEY) => {
        for (const at of places) expect([at?.name, await statusAt(at, key)]).toEqual([at?.name, status]);
      };
      // A run records its server first. Until then, no node looks up a key of this form.
      const server = buildImportedServerDraft('0123456789abcdef', []);
      await world.until(uppsala.ask(() => uppsala.services.core.institutions.append(() => [server])));
      await setKey(uppsala, { key: KEY, createdAt: 0 });
      for (const { name } of entrances)
        await world.until(world.coordinator.command((coordinator) => coordinator.setEntrance(name, true)));
      await world.pass(3000);
      await expectAt([undefined, uppsala, entrances[0]], 200);
      await expectAt([undefined, uppsala, ...entrances], 401, 'f'.repeat(32));

      await scene.rehome(anna, lyon);
      await expectAt([undefined, uppsala, lyon, entrances[0]], 200);
      world.coordinator.kill();
      await expectAt([uppsala, lyon, ...entrances], 200);
      await scene.restart(world.coordinator);
      await world.pass(60_000);

      const home = scene.homeOf(anna) as NodeMachine;
      await setKey(home, undefined);
      await expectAt([undefined, uppsala, lyon, ...entrances], 401);
    },
  }));
