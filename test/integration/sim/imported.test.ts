/** An imported server whose node joins a network and leaves it again. */
import { expect, it, vi } from 'vitest';
import {
  buildImportedAccountDraft,
  buildImportedAliasDraft,
  buildImportedServerDraft,
} from '../../../protocol/account/kinds/imported.js';
import { ImportedTestServer, OLD_ID } from '../../fixtures/node/api/imported-server.js';
import { runSimScenario } from '../../sim/mutations/scenario.js';
import type { NodeMachine } from '../../sim/node-machine.js';
import type { SimHttpServers } from '../../sim/web.js';

interface Outsider {
  at: NodeMachine;
  account: string;
  key: string;
}

it('old ids, links and audiences hold at every node after the importing node has left', () =>
  runSimScenario({
    nodes: 3,
    hasWeb: true,
    async play(scene) {
      const { world } = scene;
      const createUser = (at: NodeMachine, name: string) =>
        world.until(
          at.ask(async ({ accounts }) => {
            const { account } = await accounts.signUp({
              email: `${name}@example.org`,
              username: name,
              password: 'long enough',
            });
            return { account, key: await accounts.keys.create(account) };
          }),
        );
      const get = (path: string, key: string, at?: NodeMachine, headers: Record<string, string> = {}) =>
        world.until((scene.web as SimHttpServers).call('GET', path, { key, headers, ...(at && { at }) }));
      const members = [...world.nodes];
      const outsiders: Outsider[] = [];
      for (const at of members) outsiders.push({ at, ...(await createUser(at, at.name.toLowerCase())) });

      const importer = world.addNode();
      await world.until(importer.start());
      const [owner, colleague] = [await createUser(importer, 'anna-2'), await createUser(importer, 'colleague')];
      const closed = new ImportedTestServer(importer.services.core, 'closed.example', { requiresSignIn: true });
      const open = new ImportedTestServer(importer.services.core, 'open.example');
      await world.until(
        importer.ask(async () => {
          for (const server of [closed, open]) {
            await server.record();
            await server.addHistory(owner.account);
            await server.share(owner.account, 'history', { importable: true, published: true, slug: 'reads' });
            await server.write(owner.account, () => [
              buildImportedAliasDraft(server.id, 'username', 'anna', owner.account),
            ]);
          }
          await closed.setReadOnly(owner.account, true);
        }),
      );
      await world.until(world.join(importer));
      await world.pass(5000);
      await scene.drain(importer);

      const history = `/api/histories/${OLD_ID}`;
      const [limited, free] = [closed.idOf('history'), open.idOf('history')];
      const expectServed = async (entrance?: NodeMachine) => {
        expect(await get(history, owner.key, entrance)).toMatchObject({ body: { id: limited } });
        expect(await get(history, colleague.key, entrance, { host: closed.host })).toMatchObject({
          body: { id: limited },
        });
        expect(await get('/api/histories/published', colleague.key, entrance)).toMatchObject({ body: { length: 2 } });
        for (const { at, key } of outsiders) {
          expect(await get(history, key, at), at.name).toMatchObject({ status: 409 });
          expect(await get(history, key, at, { host: closed.host })).toMatchObject({ status: 403 });
          expect(await get('/api/histories/published', key, at)).toMatchObject({ body: [{ id: free }] });
          const link = await get('/u/anna/h/reads', '', at, { host: open.host });
          expect(link.location).toBe(`/published/history?id=${free}`);
        }
      };
      await expectServed();
      const rename = (scene.web as SimHttpServers).call('PUT', history, { key: owner.key, body: { name: 'Renamed' } });
      expect(await world.until(rename)).toMatchObject({ status: 403 });
      const page = await get('/u/anna/h/reads', '', undefined, {
        host: open.host,
        accept: 'text/html',
      });
      expect(page.location).toBe(`/published/history?id=${free}`);

      world.coordinator.kill();
      await world.pass(15_000);
      await expectServed(members[0]);
      await scene.restart(world.coordinator);

      // Another institution gains nothing by recording the same server, as the import of a clone would.
      const [{ at, key, account }] = outsiders as [Outsider];
      await world.until(
        at.ask(async () => {
          const { institutions, log } = at.services.core;
          await institutions.append(() => [buildImportedServerDraft(closed.id, [])]);
          await log.append(account, () => [buildImportedAccountDraft(account, closed.id, { isReadOnly: false })]);
        }),
      );
      expect(await get(`/api/histories/${limited}`, key, at)).toMatchObject({ status: 403 });
      expect(await get('/api/histories/published', key, at)).toMatchObject({ body: [{ id: free }] });
    },
  }));

it('a member looks for old ids, links and keys only after the coordinator has announced an import', () =>
  runSimScenario({
    nodes: 2,
    hasWeb: true,
    async play(scene) {
      const { world } = scene;
      const [at, importer] = [...world.nodes] as [NodeMachine, NodeMachine];
      const get = (path: string, key = '') => world.until((scene.web as SimHttpServers).call('GET', path, { key, at }));
      const { importedServers, neighbours } = at.services.core;
      const lookups = [vi.spyOn(importedServers, 'discover'), vi.spyOn(neighbours.directory, 'byKeyHash')];
      await get('/u/anna/h/reads');
      await get(`/api/dataset_collection_element/${OLD_ID}`);
      world.coordinator.kill();
      await world.pass(15_000);
      expect(await get('/api/histories', 'ab'.repeat(16))).toMatchObject({ status: 401 });
      for (const lookup of lookups) expect(lookup).not.toHaveBeenCalled();

      await scene.restart(world.coordinator);
      await world.pass(10_000);
      await world.until(importer.ask(() => new ImportedTestServer(importer.services.core, 'old.example').record()));
      await world.pass(5000);
      expect(importedServers.isInUse).toBe(true);
      world.coordinator.kill();
      at.kill();
      await world.until(at.start());
      expect(at.services.core.importedServers.isInUse).toBe(true);
      await scene.restart(world.coordinator);
    },
  }));
