/** A simulated network in which every institution has a file source with the same id. */
import { join } from 'node:path';
import { SimScenarioDriver } from './mutations/scenario.js';
import { SimRandom } from './random.js';
import { SimResearcher } from './researcher.js';
import { SameIdSources } from './same-id-sources.js';
import { requireSuccessBody, SimHttpServers } from './web.js';
import { SimCluster } from './world.js';

export const TRANSFER_MS = 10_000;

export interface SourceStage {
  world: SimCluster;
  scene: SimScenarioDriver;
  sources: SameIdSources;
  signUp(name: string, node: string): Promise<SimResearcher>;
  /** Sends a request that must succeed, and allows time for its work. */
  send<T = { id: string }>(user: SimResearcher, method: string, path: string, body?: object): Promise<T>;
  folderOf(institution: string): string;
}

/** The third node, Lyon, belongs to Uppsala. Returns the digest of the trace. */
export async function playWithSources(
  { nodes, routes }: { nodes: number; routes?: RegExp },
  script: (stage: SourceStage) => Promise<void>,
) {
  const world = await SimCluster.create({ seed: 'one place', nodes, setups: { Lyon: { institution: 'Uppsala' } } });
  try {
    const web = new SimHttpServers(world, { ...(routes && { routes }), hasGateway: false });
    const scene = new SimScenarioDriver(world, web);
    const sources = new SameIdSources(world, new SimRandom('sources'));
    for (const { options, name } of world.nodes)
      options['uploads.userFolder'] = join(world.folder, `incoming-${name}`, `\${user.id}`);
    await world.found();
    await world.pass(5000);
    await script({
      ...{ world, scene, sources },
      folderOf: (institution) => join(world.folder, 'sources', institution),
      async signUp(name, node) {
        const user = new SimResearcher(name, world, web, new SimRandom(name));
        user.place = scene.node(node).place;
        await world.until(user.getReady(scene.node(node)));
        return user;
      },
      async send(user, method, path, body) {
        const response = await world.until(user.call(method, path, body));
        await world.pass(method === 'GET' ? 0 : TRANSFER_MS);
        return requireSuccessBody(response);
      },
    });
    return world.trace.digest();
  } finally {
    await world.end();
  }
}
