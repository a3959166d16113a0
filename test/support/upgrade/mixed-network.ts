/** A coordinator and two nodes, as real processes, each of which runs either an earlier release or this version. */
import { DEMO_INSTITUTIONS, DemoNetwork, runJsonCommand } from '../../../bin/demo/network.js';
import type { PublicPeersPageData } from '../../../coordinator/dashboard/pages.js';
import type { NodeStatusReport } from '../../../node/status/node-status.js';
import { sendControlCommand } from '../../../protocol/runtime/control.js';
import { runProgramToExit } from '../processes.js';
import { CHEAP_HASHING_SETTING, eventually } from '../stand-alone.js';
import { type EarlierReleaseVersion, ensureReleaseBuilt } from './built-release.js';
import type { UpgradeTestUser } from './user.js';

const NODES = ['uppsala', 'freiburg'] as const;
type Id = (typeof NODES)[number] | 'coordinator';

export function createMixedVersionNetwork(
  release: EarlierReleaseVersion,
  folder: string,
  argumentsOf: (node: string) => string[] = () => [],
) {
  const old = new Set<string>(['coordinator', ...NODES]);
  const network = new DemoNetwork({
    folder,
    logLevel: 'info',
    port: 0,
    nodeArguments: ['--set', CHEAP_HASHING_SETTING],
    packageOf: (id) => (old.has(id) ? ensureReleaseBuilt(release) : undefined),
  });

  const programOf = (id: Id) => (id === 'coordinator' ? 'galaxy-coordinator' : 'galaxy-node');
  const control = (id: Id, command: string, args = {}) => sendControlCommand(network.folderOf(id), command, args);
  const listing = async () => (await control('coordinator', 'peers')) as PublicPeersPageData;
  const statusOf = async (id: Id) => (await control(id, 'status')) as NodeStatusReport & { text: string[] };
  const command = (id: Id, ...args: string[]) =>
    runJsonCommand(programOf(id), [...args, '--data', network.folderOf(id)]);
  const text = async (id: Id, name: string) =>
    (await runProgramToExit(programOf(id), [name, '--data', network.folderOf(id)])).stdout;
  const stop = (id: Id) => (id === 'coordinator' ? network.coordinator : network.node(id).program)?.stop();
  const startNode = (id: (typeof NODES)[number]) => network.startNode(id, DEMO_INSTITUTIONS[id], argumentsOf(id));
  const move = (user: UpgradeTestUser, to: (typeof NODES)[number]) =>
    control('coordinator', 'rehome', { login: user.name, from: null, to: DEMO_INSTITUTIONS[to].name });

  async function start(id: Id, version: 'old' | 'new'): Promise<void> {
    if (version === 'old') old.add(id);
    else old.delete(id);
    await (id === 'coordinator' ? network.startCoordinator() : startNode(id));
    await eventually('both nodes serve', async () => {
      const { peers } = await listing();
      const statuses = await Promise.all(NODES.map(statusOf));
      const isServing = peers.every(({ state, presence }) => state === 'serving' && presence === 'alive');
      // The coordinator moves accounts to a node only after its first heartbeat, which reports the slots.
      return (
        isServing && peers.every(({ slots }) => slots > 0) && statuses.every((status) => status.network?.registered)
      );
    });
  }

  /** Waits until both nodes report all data safe, which requires replication to the repository and the other node. */
  async function allSafe(): Promise<void> {
    for (const id of NODES) {
      await eventually(`all data of ${id} is safe`, async () => {
        const { accepted, atRisk, logEntriesAtRisk } = (await statusOf(id)).copies;
        return accepted.objects > 0 && atRisk.objects === 0 && logEntriesAtRisk === 0;
      });
    }
  }

  async function found(): Promise<void> {
    await Promise.all([network.startCoordinator(), ...NODES.map(startNode)]);
    await Promise.all(NODES.map((id) => network.join(id)));
  }

  return { network, old, found, listing, statusOf, command, text, stop, move, start, allSafe };
}
