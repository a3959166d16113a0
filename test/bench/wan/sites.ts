/**
 * Two network namespaces joined by a high-latency link. The user, the coordinator and one node are at the near site,
 * and another node is at the far site. The link delays packets, because a TCP relay would hide the effect of TCP's
 * windows.
 */
import { mkdir, mkdtemp, rm, writeFile } from 'node:fs/promises';
import type { Agent } from 'node:http';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { DemoNetwork } from '../../../bin/demo/network.js';
import { killAllPrograms } from '../../../bin/demo/processes.js';
import { SimulatedUser } from '../../../bin/demo/simulated-user.js';
import { sendControlCommand } from '../../../protocol/runtime/control.js';
import { NamespaceNetwork } from '../../support/machines/machines.js';
import { BENCH_STEP_TIMEOUT_MS } from '../small-network.js';
import { type BenchProcess, findExecutableInPath, pollUntilTrue, spawnBenchProcess } from '../transfer/programs.js';

export type WanSite = 'near' | 'far';

export type RsyncSender = (folder: string, ...flags: string[]) => Promise<unknown>;

export interface WanTestbedOptions {
  roundTripMs: number;
  /** The folder of another release, from which the coordinator and the near node run. */
  nearPackage?: string;
  /** The same for the far node. */
  farPackage?: string;
  /** The link's rate in each direction. By default it has no limit. */
  megabits?: number;
  signal: AbortSignal;
}

const LOGIN = 'ada@example.org';
/**
 * Node options: only the repository holds a replica, so a new home has none of the files, and replication is not
 * throttled.
 */
const NODE_OPTIONS = ['replication.copies=1', 'replication.busyBytesPerSecond=null'];

export class WanTestbed {
  /** The user's client through the network address. `direct` connects to the far node instead. */
  readonly proxied: SimulatedUser;
  readonly direct: SimulatedUser;
  private readonly network: DemoNetwork;
  private readonly programs: BenchProcess[] = [];

  private constructor(
    readonly folder: string,
    private readonly machines: NamespaceNetwork,
    readonly addresses: Record<WanSite, string>,
    readonly agent: Agent,
    { nearPackage, farPackage }: WanTestbedOptions,
  ) {
    this.proxied = new SimulatedUser('', { agent, timeoutMs: BENCH_STEP_TIMEOUT_MS });
    this.direct = new SimulatedUser('', { agent, timeoutMs: BENCH_STEP_TIMEOUT_MS });
    this.network = new DemoNetwork({
      folder,
      logLevel: 'info',
      port: 0,
      publicUrls: false,
      nodeArguments: NODE_OPTIONS.flatMap((option) => ['--set', option]),
      machines: { address: addresses.near, launcher: (id) => machines.launcher(id === 'far' ? 'far' : 'near') },
      packageOf: (id) => (id === 'far' ? farPackage : nearPackage),
    });
  }

  /** Sets up both sites, runs `work`, and removes all processes, namespaces and files. */
  static async run(options: WanTestbedOptions, work: (sites: WanTestbed) => Promise<void>) {
    const { roundTripMs, megabits, signal } = options;
    const missing = ['python3', 'rsync'].find((name) => findExecutableInPath(name) === undefined);
    const obstacle = missing === undefined ? NamespaceNetwork.whyNot() : `needs ${missing}`;
    if (obstacle !== undefined)
      throw new Error(`${obstacle}. Run it as root, with iproute2, nftables, python3 and rsync`);
    const folder = await mkdtemp(join(tmpdir(), 'galaxy-bench-wan-'));
    const machines = new NamespaceNetwork(folder);
    const interrupt = () => void killAllPrograms();
    signal.addEventListener('abort', interrupt);
    let sites: WanTestbed | undefined;
    try {
      const addresses = { near: machines.add('near'), far: machines.add('far') };
      await machines.delay('far', roundTripMs);
      if (megabits !== undefined) machines.limitRate('far', megabits, roundTripMs);
      sites = new WanTestbed(folder, machines, addresses, await machines.agent('near', { keepAlive: true }), options);
      await sites.start();
      await work(sites);
    } catch (error) {
      throw signal.aborted ? signal.reason : error;
    } finally {
      signal.removeEventListener('abort', interrupt);
      sites?.agent.destroy();
      await Promise.all([killAllPrograms(), ...(sites?.programs ?? []).map((program) => program.stop())]);
      machines.remove();
      await rm(folder, { recursive: true, force: true });
    }
  }

  launch(site: WanSite, ...command: string[]): BenchProcess {
    const [launcher = '', ...args] = [...this.machines.launcher(site), ...command];
    const program = spawnBenchProcess(launcher, args);
    this.programs.push(program);
    return program;
  }

  /** Starts an rsync daemon at the near site, and returns a function that sends it a folder from the far site. */
  async startRsync(): Promise<RsyncSender> {
    const [received, config] = [join(this.folder, 'received'), join(this.folder, 'rsyncd.conf')];
    await mkdir(received);
    const settings = ['use chroot = no', 'reverse lookup = no', 'uid = 0', 'gid = 0', 'read only = no'];
    await writeFile(config, [...settings, '[received]', `path = ${received}`, ''].join('\n'));
    this.launch('near', 'rsync', '--daemon', '--no-detach', `--config=${config}`, `--address=${this.addresses.near}`);
    const client = ['rsync', '--recursive', '--whole-file', '--ignore-times', '--fsync'];
    const target = `rsync://${this.addresses.near}/received/`;
    return (folder, ...flags) => this.launch('far', ...client, ...flags, `${folder}/`, target).done();
  }

  sentByFar(): number {
    return this.machines.countSentBytes('far');
  }

  async moveUser(to: WanSite): Promise<void> {
    await sendControlCommand(this.network.folderOf('coordinator'), 'rehome', { login: LOGIN, from: null, to });
  }

  async setAtFar(name: string, value: unknown): Promise<void> {
    await sendControlCommand(this.network.folderOf('far'), 'option', { name, value });
  }

  async fetchedAtFar(): Promise<number> {
    const { asked, dht } = (await this.network.node('far').status()).fetched;
    return asked + dht;
  }

  untilSafe(site: WanSite): Promise<void> {
    const isSafe = async () => (await this.network.node(site).status()).copies.atRisk.objects === 0;
    return pollUntilTrue('copying all files', isSafe, BENCH_STEP_TIMEOUT_MS, 50);
  }

  private async start(): Promise<void> {
    const { network, proxied, direct } = this;
    const startNode = (name: WanSite) => network.startNode(name, { name, at: '0,0', address: this.addresses[name] });
    await Promise.all([network.startCoordinator(), startNode('near'), startNode('far')]);
    await network.join('near');
    proxied.base = network.networkUrl;
    await proxied.signUp(LOGIN, 'ada', 'a password for the bench');
    proxied.apiKey = await proxied.api<string>(`/api/users/${(await proxied.whoAmI()).id}/api_key`, {
      method: 'POST',
      headers: { origin: new URL(proxied.base).origin },
    });
    await network.join('far');
    direct.base = network.node('far').ready.url;
    direct.apiKey = proxied.apiKey;
  }
}
