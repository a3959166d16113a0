/**
 * Measures the replication of a large file between two nodes, directly and through the coordinator's relay. The
 * coordinator is halfway between them, so both routes have the same round-trip time.
 */
import { randomBytes } from 'node:crypto';
import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { DemoNetwork } from '../../../bin/demo/network.js';
import { SimulatedUser } from '../../../bin/demo/simulated-user.js';
import type { NodeStatusReport } from '../../../node/status/node-status.js';
import { systemClock } from '../../../protocol/runtime/clock.js';
import { sendControlCommand } from '../../../protocol/runtime/control.js';
import { NamespaceNetwork } from '../../support/machines/machines.js';
import { BENCH_STEP_TIMEOUT_MS, MiB } from '../small-network.js';
import { findExecutableInPath, pollUntilTrue } from '../transfer/programs.js';

export interface RelayRateOptions {
  /** The round-trip time between the two nodes. Default: 150, as in `bench -- wan`. */
  roundTripMs?: number;
  /** Default: 256. */
  largeMib?: number;
  signal?: AbortSignal;
}

/** The rates in MB/s, and the relayed rate divided by the direct one. */
export interface RelayRate {
  direct: number;
  relayed: number;
  ratio: number;
}

const SITES = ['sender', 'receiver'] as const;
type Site = (typeof SITES)[number];

export async function measureRelayRate(options: RelayRateOptions = {}): Promise<RelayRate> {
  const { roundTripMs = 150, largeMib = 256, signal } = options;
  const obstacle = findExecutableInPath('python3') === undefined ? 'needs python3' : NamespaceNetwork.whyNot();
  if (obstacle !== undefined) throw new Error(`${obstacle}. Run it as root, with iproute2, nftables and python3`);
  const folder = await mkdtemp(join(tmpdir(), 'galaxy-bench-relay-'));
  const machines = new NamespaceNetwork(folder);
  const network = new DemoNetwork({
    folder,
    logLevel: 'info',
    port: 0,
    publicUrls: false,
    nodeArguments: ['--set', 'replication.busyBytesPerSecond=null'],
    // The repository takes no files, so that only one transfer runs.
    coordinatorArguments: ['--set', 'repository.capacityBytes=0'],
    machines: { address: machines.add('coordinator'), launcher: (id) => machines.launcher(id) },
  });
  const status = async (site: Site) =>
    (await sendControlCommand(network.folderOf(site), 'status', {})) as NodeStatusReport;
  const until = (what: string, isDone: () => Promise<boolean>) =>
    pollUntilTrue(what, async () => signal?.throwIfAborted() ?? isDone(), BENCH_STEP_TIMEOUT_MS, 50);
  const pause = (value: boolean) =>
    sendControlCommand(network.folderOf('sender'), 'option', { name: 'replication.paused', value });
  try {
    const addresses = { sender: machines.add('sender'), receiver: machines.add('receiver') };
    for (const site of SITES) await machines.delay(site, roundTripMs / 2);
    const start = (name: Site) => network.startNode(name, { name, at: '0,0', address: addresses[name] });
    await Promise.all([network.startCoordinator(), ...SITES.map(start)]);
    await network.join('sender');
    const agent = await machines.agent('sender');
    const user = new SimulatedUser(network.node('sender').ready.url, { agent, timeoutMs: BENCH_STEP_TIMEOUT_MS });
    await user.signUp('ada@example.org', 'ada', 'a password for the bench');
    const history = await user.api<{ id: string }>('/api/histories', { method: 'POST', json: {} });
    await network.join('receiver');

    const measure = async (route: 'relay' | undefined) => {
      await pause(true);
      const file = join(folder, 'large');
      await writeFile(file, randomBytes(largeMib * MiB));
      const { id } = await user.uploadFile(history.id, file, 'random.bin', { ext: 'binary' });
      await user.waitForDataset(id, BENCH_STEP_TIMEOUT_MS);
      await until('the connection', async () =>
        (await status('sender')).peers.some((peer) => peer.kind === 'node' && peer.connected && peer.route === route),
      );
      const complete = (await status('receiver')).disk.bytes + largeMib * MiB;
      const since = systemClock.monotonic();
      await pause(false);
      await until('the copy', async () => (await status('receiver')).disk.bytes >= complete);
      return (largeMib * MiB) / 1000 / (systemClock.monotonic() - since);
    };
    const direct = await measure(undefined);
    await network.node('receiver').program.stop();
    machines.cut('receiver', 'sender');
    await start('receiver');
    const relayed = await measure('relay');
    return { direct, relayed, ratio: relayed / direct };
  } finally {
    const programs = [network.coordinator, ...[...network.nodes.values()].map(({ program }) => program)];
    await Promise.all(programs.map((program) => program?.killGroup()));
    machines.remove();
    await rm(folder, { recursive: true, force: true });
  }
}
