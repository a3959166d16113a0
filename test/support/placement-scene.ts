/** Helpers that find where a user's data is stored in a simulated network. */
import type { PlacementReport } from '../../node/commands/user-placement.js';
import { getDatasetContent } from '../../protocol/account/records.js';
import type { Scene } from '../sim/mutations/scene.js';
import type { NodeMachine } from '../sim/node-machine.js';
import type { User } from '../sim/user.js';

export const REPOSITORY = 'repository';

function holders({ world }: Scene) {
  const nodes = world.nodes
    .filter((node) => node.isServing)
    .map(({ name, parts }) => ({ name, log: parts.log, blobs: parts.blobs }));
  const { accounts, blobs } = world.coordinator.parts.repository;
  return [...nodes, { name: REPOSITORY, log: accounts, blobs }];
}

/** Returns the names of the running holders that have any of the user's log entries. */
export async function holdersOfLog(scene: Scene, { account = '' }: User): Promise<string[]> {
  const names: string[] = [];
  for (const { name, log } of holders(scene)) {
    if (Object.keys(await scene.world.until(log.vector(account))).length > 0) names.push(name);
  }
  return names.sort();
}

export function holdersOfFile(scene: Scene, { blob }: { blob: string }): string[] {
  return holders(scene)
    .flatMap(({ name, blobs }) => (blobs.has(blob) ? [name] : []))
    .sort();
}

/** Uploads a file and allows three seconds for replication. */
export async function storeFile(scene: Scene, user: User, text: string): Promise<{ dataset: string; blob: string }> {
  const dataset = await scene.dataset(user, text);
  const view = await scene.world.until(user.ask('reads the upload', ({ log }, account) => log.view(account)));
  const record = view.get('dataset', dataset);
  const blob = record && getDatasetContent(view, record)?.files[0]?.blob;
  if (blob === undefined) throw new Error('the upload has no file');
  await scene.world.pass(3000);
  return { dataset, blob };
}

export async function localOnly(
  { world }: Scene,
  node: NodeMachine,
  user: User,
  isOn?: boolean,
): Promise<PlacementReport> {
  return (await world.until(node.command('user-local-only', { login: user.name, localOnly: isOn }))) as PlacementReport;
}

/** Returns a function that sends the user's API requests to a node, or by default to the network address. */
export async function requestsOf({ world, web }: Scene, user: User) {
  if (web === undefined) throw new Error('this script needs hasWeb');
  const key = await world.until(
    user.ask('creates an API key', ({ accounts }, account) => accounts.keys.create(account)),
  );
  await world.pass(1000);
  return (method: string, path: string, at?: NodeMachine, body?: object) =>
    world.until(web.call(method, path, { key, at, body }));
}
