/** A coordinator, nodes and optionally a standby, as real processes, each of which runs a release of its own. */

import { expect } from 'vitest';
import { getLoopbackAddress } from '../../../bin/demo/loopback.js';
import { DEMO_INSTITUTIONS, type DemoInstitution, DemoNetwork, runJsonCommand } from '../../../bin/demo/network.js';
import type { GalaxyApiResponse } from '../../../bin/demo/simulated-user.js';
import type { PublicPeersPageData } from '../../../coordinator/dashboard/pages.js';
import type { NodeStatusReport } from '../../../node/status/node-status.js';
import { sendControlCommand } from '../../../protocol/runtime/control.js';
import { runProgramToExit, type SpawnedProgram } from '../processes.js';
import { CHEAP_HASHING_SETTING, eventually, promoteTestUser } from '../stand-alone.js';
import { enrolStandby, spawnStandby, waitForStandbyCatchUp } from '../standby-process.js';
import { type EarlierReleaseVersion, ensureReleaseBuilt } from './built-release.js';
import { UpgradeTestUser } from './user.js';

export type Release = EarlierReleaseVersion | 'current';

export interface MixedNetworkOptions {
  folder: string;
  /** The release that a process runs at first, unless `releases` names another. */
  release: Release;
  /** Releases by process id, which is `coordinator`, `standby` or a node's id. */
  releases?: Record<string, Release>;
  /** The ids of the nodes that `found` starts. By default `uppsala` and `freiburg`. */
  nodes?: readonly string[];
  /** Whether browsers are sent to the nodes' own addresses, which is the default. */
  publicUrls?: boolean;
  /** Returns the options of a process, by name, as for `--set`. */
  settingsOf?(id: string): Record<string, unknown>;
}

/** The last byte of the first address for nodes that are not among the demo's institutions. */
const FIRST_EXTRA_HOST = 101;

const isNode = (id: string) => id !== 'coordinator' && id !== 'standby';
const getProgramName = (id: string) => (isNode(id) ? 'galaxy-node' : 'galaxy-coordinator');

export class MixedNetwork {
  readonly demo: DemoNetwork;
  private readonly releases: Map<string, Release>;
  private readonly places = new Map<string, DemoInstitution>(Object.entries(DEMO_INSTITUTIONS));
  /** The processes that were started and neither stopped nor killed. */
  private readonly running = new Map<string, SpawnedProgram | undefined>();

  constructor(private readonly options: MixedNetworkOptions) {
    this.releases = new Map(Object.entries(options.releases ?? {}));
    this.demo = new DemoNetwork({
      folder: options.folder,
      logLevel: 'info',
      port: 0,
      publicUrls: options.publicUrls ?? true,
      nodeArguments: ['--set', CHEAP_HASHING_SETTING],
      packageOf: (id) => this.getPackageFolder(id),
    });
  }

  /** The ids of the nodes that `found` starts. */
  get nodes(): readonly string[] {
    return this.options.nodes ?? ['uppsala', 'freiburg'];
  }

  folderOf(id: string): string {
    return this.demo.folderOf(id);
  }

  urlOf(node: string): string {
    return this.demo.node(node).ready.url;
  }

  /** Returns the name of a node's institution. */
  nameOf(node: string): string {
    return this.getPlace(node).name;
  }

  /** Returns the ids of the running processes, in the order of their start. */
  listRunning(): string[] {
    return [...this.running.keys()];
  }

  listRunningNodes(): string[] {
    return this.listRunning().filter(isNode);
  }

  /** Returns the node that has sent a response. */
  findServingNode({ headers }: GalaxyApiResponse): string | undefined {
    return this.nodes.find((id) => decodeURI(String(headers['x-galaxy-node'])).startsWith(this.nameOf(id)));
  }

  /** Starts the coordinator and the nodes, and makes the nodes members. */
  async found(): Promise<void> {
    await Promise.all(['coordinator', ...this.nodes].map((id) => this.launch(id)));
    await Promise.all(this.nodes.map((id) => this.demo.join(id)));
  }

  /** Enrols and starts the process `standby`, and waits until it has caught up. */
  async addStandby(release = this.getRelease('standby')): Promise<void> {
    this.releases.set('standby', release);
    await enrolStandby(this.demo, 'standby', 'coordinator', this.getPackageFolder('standby'));
    await this.launch('standby');
    await waitForStandbyCatchUp(this.folderOf('coordinator'));
  }

  /**
   * Starts a process, by default with the release that it last ran, and does not wait for the network to accept it. A
   * node with a new id is standalone until `demo.join` makes it a member.
   */
  async launch(id: string, release = this.getRelease(id)): Promise<void> {
    this.releases.set(id, release);
    const settings = Object.entries(this.options.settingsOf?.(id) ?? {}).flatMap(([name, value]) => [
      '--set',
      `${name}=${typeof value === 'string' ? value : JSON.stringify(value)}`,
    ]);
    if (isNode(id)) {
      this.running.set(id, (await this.demo.startNode(id, this.getPlace(id), settings)).program);
    } else if (id === 'coordinator') {
      await this.demo.startCoordinator(settings);
      this.running.set(id, this.demo.coordinator);
    } else {
      const program = spawnStandby(this.demo, id, settings, this.getPackageFolder(id));
      this.running.set(id, program);
      await program.ready;
    }
  }

  /** Starts a process, and waits until all running nodes serve. */
  async start(id: string, release?: Release): Promise<void> {
    await this.launch(id, release);
    await this.waitUntilServing();
  }

  /** Stops a process. SIGINT acts as the command `stop` does, and SIGTERM as `away`, which moves a node's users. */
  async stop(id: string, signal: 'SIGINT' | 'SIGTERM' = 'SIGINT'): Promise<void> {
    await this.takeProgram(id)?.stop(signal);
  }

  /** Kills a process and its children, as a power failure does. */
  async kill(id: string): Promise<void> {
    await this.takeProgram(id)?.killGroup();
  }

  async restart(id: string, release?: Release): Promise<void> {
    await this.stop(id);
    await this.start(id, release);
  }

  /** Waits until the given nodes, by default all that run, are registered and can be given accounts. */
  async waitUntilServing(nodes = this.listRunningNodes()): Promise<void> {
    for (const id of nodes) {
      await eventually(`${id} serves`, async () => {
        const peer = (await this.listing()).peers.find(({ name }) => name === this.nameOf(id));
        // The coordinator moves accounts to a node only after its first heartbeat, which reports the slots.
        const isServing = peer?.state === 'serving' && peer.presence === 'alive' && peer.slots > 0;
        return isServing && (await this.statusOf(id)).network?.registered;
      });
    }
  }

  /** Waits until the given nodes, by default all that run, have accepted data and report all of it safe. */
  async waitUntilSafe(nodes = this.listRunningNodes()): Promise<void> {
    for (const id of nodes) {
      await eventually(`all data of ${id} is safe`, async () => {
        const { accepted, atRisk, logEntriesAtRisk } = (await this.statusOf(id)).copies;
        return accepted.objects > 0 && atRisk.objects === 0 && logEntriesAtRisk === 0;
      });
    }
  }

  /** Sends a command to the control socket of a running process. */
  control<T = Record<string, unknown>>(id: string, command: string, args = {}): Promise<T> {
    return sendControlCommand(this.folderOf(id), command, args) as Promise<T>;
  }

  listing(): Promise<PublicPeersPageData> {
    return this.control('coordinator', 'peers');
  }

  statusOf(node: string): Promise<NodeStatusReport & { text: string[] }> {
    return this.control(node, 'status');
  }

  /** Runs a command of this version on the folder of a process, and returns its JSON output. */
  command(id: string, ...args: string[]): Promise<Record<string, unknown>> {
    return runJsonCommand(getProgramName(id), [...args, '--data', this.folderOf(id)]);
  }

  /** Runs a command of this version on the folder of a process, and returns what it prints. */
  async text(id: string, ...args: string[]): Promise<string> {
    return (await runProgramToExit(getProgramName(id), [...args, '--data', this.folderOf(id)])).stdout;
  }

  /** Runs a command of the release that a process runs, and checks that it succeeds. */
  async runOwnCommand(id: string, args: string[], input = ''): Promise<void> {
    const options = { packageFolder: this.getPackageFolder(id), input };
    const result = await runProgramToExit(getProgramName(id), [...args, '--data', this.folderOf(id)], options);
    expect(result, result.stderr).toMatchObject({ code: 0 });
  }

  /** Signs up a user at a node. The user's later requests go to `url`, by default the network's address. */
  signUp(name: string, node = 'uppsala', url = this.demo.networkUrl): Promise<UpgradeTestUser> {
    return UpgradeTestUser.signUp(name, this.urlOf(node), url);
  }

  makeAdministrator({ name }: UpgradeTestUser, node = 'uppsala'): Promise<void> {
    return promoteTestUser(this.folderOf(node), name, this.getPackageFolder(node));
  }

  /** Asks the coordinator to move a user's account. */
  async move(user: UpgradeTestUser, node: string): Promise<void> {
    await this.control('coordinator', 'rehome', { login: user.name, from: null, to: this.nameOf(node) });
  }

  /** Waits until a node serves a user, and moves the account there if necessary. */
  async serveAt(user: UpgradeTestUser, node: string): Promise<void> {
    await eventually(`${node} serves ${user.name}`, async () => {
      const response = await user.script.fetch('/api/histories');
      if (this.findServingNode(response) === node) return response.status === 200;
      await this.move(user, node);
      return false;
    });
  }

  private takeProgram(id: string): SpawnedProgram | undefined {
    const program = this.running.get(id);
    this.running.delete(id);
    return program;
  }

  private getRelease(id: string): Release {
    return this.releases.get(id) ?? this.options.release;
  }

  private getPackageFolder(id: string): string | undefined {
    const release = this.getRelease(id);
    return release === 'current' ? undefined : ensureReleaseBuilt(release);
  }

  private getPlace(id: string): DemoInstitution {
    const host = FIRST_EXTRA_HOST + this.places.size;
    const place = this.places.get(id) ?? { name: `Institute ${id}`, at: '50,10', address: getLoopbackAddress(1, host) };
    this.places.set(id, place);
    return place;
  }
}
