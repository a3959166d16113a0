/** Helpers that find where a user's data is stored in a simulated network. */
import type { UserDataPlacementReport } from '../../node/commands/user-placement.js';
import { getDatasetContent } from '../../protocol/account/records.js';
import type { SimScenarioDriver } from '../sim/mutations/scenario.js';
import type { NodeMachine } from '../sim/node-machine.js';
import type { SimUser } from '../sim/user.js';

export const REPOSITORY_HOLDER_NAME = 'repository';

function holders({ world }: SimScenarioDriver) {
  const nodes = world.nodes
    .filter((node) => node.isServing)
    .map(({ name, parts }) => ({ name, log: parts.log, blobs: parts.blobs }));
  const { accounts, blobs } = world.coordinator.parts.repository;
  return [...nodes, { name: REPOSITORY_HOLDER_NAME, log: accounts, blobs }];
}

/** Returns the names of the running holders that have any of the user's log entries. */
export async function listAccountLogHolders(scene: SimScenarioDriver, { account = '' }: SimUser): Promise<string[]> {
  const names: string[] = [];
  for (const { name, log } of holders(scene)) {
    if (Object.keys(await scene.world.until(log.vector(account))).length > 0) names.push(name);
  }
  return names.sort();
}

export function listFileHolders(scene: SimScenarioDriver, { blob }: { blob: string }): string[] {
  return holders(scene)
    .flatMap(({ name, blobs }) => (blobs.has(blob) ? [name] : []))
    .sort();
}

/** Uploads a file and allows three seconds for replication. */
export async function storeFile(
  scene: SimScenarioDriver,
  user: SimUser,
  text: string,
): Promise<{ dataset: string; blob: string }> {
  const dataset = await scene.dataset(user, text);
  const view = await scene.world.until(user.ask('reads the upload', ({ log }, account) => log.view(account)));
  const record = view.get('dataset', dataset);
  const blob = record && getDatasetContent(view, record)?.files[0]?.blob;
  if (blob === undefined) throw new Error('the upload has no file');
  await scene.world.pass(3000);
  return { dataset, blob };
}

export async function runLocalOnlyCommand(
  { world }: SimScenarioDriver,
  node: NodeMachine,
  user: SimUser,
  isOn?: boolean,
): Promise<UserDataPlacementReport> {
  return (await world.until(
    node.command('user-local-only', { login: user.name, localOnly: isOn }),
  )) as UserDataPlacementReport;
}

/** Returns a function that sends the user's API requests to a node, or by default to the network address. */
export async function createSimApiClient({ world, web }: SimScenarioDriver, user: SimUser) {
  if (web === undefined) throw new Error('this script needs hasWeb');
  const key = await world.until(
    user.ask('creates an API key', ({ accounts }, account) => accounts.keys.create(account)),
  );
  await world.pass(1000);
  return (method: string, path: string, at?: NodeMachine, body?: object) =>
    world.until(web.call(method, path, { key, at, body }));
}
