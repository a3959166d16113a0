/** Starts a network, where visitors have no anonymous account. The user ada publishes her items at the node `home`. */
import { getLoopbackAddress } from '../../../bin/demo/loopback.js';
import { DemoNetwork } from '../../../bin/demo/network.js';
import { CHEAP_HASHING_SETTING, eventually, signUpTestUser } from '../stand-alone.js';
import { createPublishedItems, type WalkItems } from './published-items.js';
import { waitForWebClient } from './walk-node.js';

export async function startWalkNetwork(
  folder: string,
  otherNodes: readonly string[] = [],
): Promise<{ network: DemoNetwork; items: WalkItems }> {
  const nodeArguments = ['--set', CHEAP_HASHING_SETTING];
  const network = new DemoNetwork({ folder, logLevel: 'warn', port: 0, nodeArguments });
  const names = ['home', ...otherNodes];
  const startNode = (name: string, index: number) =>
    network.startNode(name, { name, at: '59,17', address: getLoopbackAddress(1, 61 + index) });
  await Promise.all([network.startCoordinator(), ...names.map(startNode)]);
  for (const name of names) await network.join(name);
  const urls = names.map((name) => network.node(name).ready.url);
  for (const url of urls) await waitForWebClient(url);

  const { visitor, history } = await signUpTestUser(network.node('home').ready.url, 'ada');
  const items = await createPublishedItems(visitor, history);
  // The workflow is published last.
  for (const url of [...urls, network.networkUrl])
    await eventually(`${url} has the items`, async () => (await fetch(`${url}/api/workflows/${items.workflow}`)).ok);
  return { network, items };
}
