/** This folder has the rare events of a network's life, which come between the episodes of combinations.ts. */
import type { NodeMachine } from '../node-machine.js';
import type { SimRandom } from '../random.js';
import type { SimResearcher } from '../researcher.js';
import type { SameIdSources } from '../same-id-sources.js';
import type { SimHttpServers } from '../web.js';
import type { SimCluster } from '../world.js';

export interface IncidentScene {
  readonly world: SimCluster;
  readonly chance: SimRandom;
  readonly web: SimHttpServers;
  readonly sources: SameIdSources;
  /** The time for which all machines were off. */
  readonly offMs: number;
  reusedJobs: number;
  signUp(node: NodeMachine): Promise<SimResearcher | undefined>;
  setLocalOnly(user: SimResearcher, localOnly: boolean): Promise<void>;
  erase(user: SimResearcher, at: NodeMachine): Promise<void>;
  drain(node: NodeMachine): Promise<void>;
  homeOf(user: SimResearcher): NodeMachine | undefined;
  /** Returns the result of a request, or undefined after an error that a rule or a fault can cause. */
  attempt<T>(work: Promise<T>): Promise<T | undefined>;
  /** Switches all machines off for that long, and then starts all but `absent`. */
  passOff(ms: number, absent?: NodeMachine): Promise<void>;
}

export type Incident = (scene: IncidentScene) => Promise<void>;

/** Signs up a user at the node and uploads a file. Returns undefined if a rule of the network prevents that. */
export async function createFileOwner(scene: IncidentScene, home: NodeMachine, isLocalOnly: boolean) {
  const user = await scene.signUp(home);
  if (user === undefined) return undefined;
  await scene.setLocalOnly(user, isLocalOnly);
  await scene.attempt(user.uploadAnywhere());
  await scene.world.pass(6000);
  const [entry] = user.memory.uploads;
  return entry && scene.homeOf(user) === home ? { user, dataset: entry[0], ...entry[1] } : undefined;
}
