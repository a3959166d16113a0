import { text } from 'node:stream/consumers';
import { expect, it } from 'vitest';
import { SimScenarioDriver } from '../../../../sim/mutations/scenario.js';
import { SimHttpServers, sendInMemoryRequest } from '../../../../sim/web.js';
import { SimCluster } from '../../../../sim/world.js';

it('a user chooses a preferred node, and the account moves there when idle', async () => {
  const world = await SimCluster.create({ seed: 'directed', nodes: 2 });
  try {
    const scene = new SimScenarioDriver(world, new SimHttpServers(world));
    const [origin, chosen] = [scene.node('Uppsala'), scene.node('Freiburg')];
    const { createDoors } = origin;
    let server: Parameters<typeof sendInMemoryRequest>[0] | undefined;
    origin.createDoors =
      createDoors &&
      (async (deps) => {
        const adapters = await createDoors(deps);
        server = adapters.httpServer;
        return adapters;
      });
    await world.found();
    const anna = await scene.user('anna', origin);
    const key = await world.until(anna.ask('makes a key', ({ accounts }, account) => accounts.keys.create(account)));
    const request = async (node?: string, credentials: object = { 'x-api-key': key }) => {
      if (server === undefined) throw new Error('the node has no HTTP server');
      const headers = { ...credentials, 'content-type': 'application/json' };
      const options = { method: node ? 'PUT' : 'GET', path: '/api/node/preferred', headers };
      const response = await world.until(sendInMemoryRequest(server, options, node ? JSON.stringify({ node }) : ''));
      return { status: response.statusCode, ...JSON.parse(await world.until(text(response))) };
    };
    const nodes = [origin, chosen].map(({ name, key }) => ({ id: key.peerId, name }));
    expect(await request()).toEqual({ status: 200, preferred: origin.key.peerId, nodes });
    expect(await request(chosen.key.peerId, {})).toMatchObject({ status: 403 });
    expect(await request('no id')).toMatchObject({ status: 400 });
    expect(await request(world.coordinator.key.peerId)).toMatchObject({ status: 400 });
    expect(await request(chosen.key.peerId)).toMatchObject({ status: 200, preferred: chosen.key.peerId });
    await scene.untilAt(anna, chosen);
  } finally {
    await world.end();
  }
});
