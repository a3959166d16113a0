import { expect, it } from 'vitest';
import { runSimScenario } from '../../sim/mutations/scenario.js';
import { createTimedSimApiClient } from '../../support/scene-api.js';

it("the home page and a dataset's details count the copies that exist now", () =>
  runSimScenario({
    nodes: 2,
    hasWeb: true,
    async play(scene) {
      const { world } = scene;
      const [home, other] = [scene.node('Uppsala'), scene.node('Freiburg')];
      const anna = await scene.user('anna', home);
      const api = await createTimedSimApiClient(scene, anna);
      const pause = (value: boolean) => world.until(home.command('option', { name: 'replication.paused', value }));
      await pause(true);
      await scene.upload(anna);
      const [dataset] = anna.memory.uploads.keys();
      const expectTexts = async (page: RegExp, details: RegExp) => {
        await world.pass(60_000);
        for (const path of ['/welcome', '/node/mine']) expect((await api(home, 'GET', path)).body).toMatch(page);
        expect((await api(home, 'GET', `/api/datasets/${dataset}/storage`)).body.description).toMatch(details);
      };
      await expectTexts(/at Uppsala.*in the network.*1 copy\. At risk.*paused/s, /1 copy, at Uppsala\..*at risk/);
      await pause(false);
      await expectTexts(/3 copies\. All of it (was|is) safe/, /3 copies, at Uppsala, Freiburg and the main repository/);
      other.kill();
      await expectTexts(/2 copies\. At risk/, /2 copies, at Uppsala and the main repository\..*at risk/);
      await scene.restart(other);
    },
  }));
