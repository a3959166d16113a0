/** A simulated machine that runs a complete node (node/node.ts), except for its web server and control socket. */

import { appendFileSync, mkdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { privateKeyToProtobuf } from '@libp2p/crypto/keys';
import type { NodeHttpServerDeps } from '../../node/app/http.js';
import { NODE_DATABASE_NAMESPACES } from '../../node/namespaces.js';
import {
  createNode,
  type EmbeddedNodeServices,
  type GalaxyNode,
  type HttpAndControlServerFactories,
} from '../../node/node.js';
import { NODE_OPTIONS, type NodeOptions } from '../../node/options.js';
import { BUNDLED_TOOLS_FOLDER } from '../../node/toolbox/toolbox.js';
import { loadConfig } from '../../protocol/runtime/config/config.js';
import type { ControlCommandHandler } from '../../protocol/runtime/control.js';
import { DataFolder } from '../../protocol/runtime/data-folder.js';
import { randomHex } from '../../protocol/runtime/random.js';
import type { NodeKey } from '../../protocol/trust/identity.js';
import { KEY_FILES } from '../../protocol/trust/init-folder.js';
import { SimExecutor } from './executor.js';
import { type SimEnvironment, SimMachine, SimUnavailableError } from './machine.js';
import type { SimRandom } from './random.js';
import { referenceDisk } from './reference-disk.js';
import { SIM_START_TIME_MS } from './time.js';
import { buildSimToolWrapper, type SimTool } from './tools.js';

export const CHEAP_PASSWORD_HASHING = { memoryKiB: 8, iterations: 1, parallelism: 1 };
const LONG_RUNS = { share: 0.3, msMax: 30_000 };
export const DEFAULT_NODE_OPTIONS = loadConfig(NODE_OPTIONS, {
  environment: {},
  environmentPrefix: 'NOTHING_',
  flags: {},
});

export function initSimDataFolder(
  folder: string,
  kind: 'node' | 'coordinator',
  key: NodeKey,
  chance: SimRandom,
  more: { fromKey?: boolean; enrolment?: string; isVolunteer?: true } = {},
): void {
  mkdirSync(folder, { recursive: true });
  writeFileSync(join(folder, KEY_FILES[kind]), privateKeyToProtobuf(key.privateKey), { mode: 0o600 });
  const createdAt = new Date(SIM_START_TIME_MS).toISOString();
  DataFolder.create(folder, { kind, peerId: key.peerId, storeId: randomHex(chance, 16), createdAt, ...more });
}

/** The set-up that distinguishes a node from the others. Every node also has the tool `cat1`. */
export interface NodeSetup {
  /** The node's institution. Defaults to the node's own name. */
  institution?: string;
  tools?: readonly SimTool[];
  /** Rows of the data table `all_fasta`: genome content by key. */
  genomes?: Readonly<Record<string, string>>;
  /** The ids of the tools whose program does not start at this node. */
  failingTools?: readonly string[];
  /** Whether some uploads and jobs run long enough to be interrupted by a fault. */
  hasLongRuns?: boolean;
  /** Whether the node is behind NAT, so that no peer can dial it. */
  dialsOutOnly?: boolean;
  /** The wrappers of further bundled tools, relative to their folder. */
  bundledTools?: string[];
  options?: Partial<NodeOptions>;
}

export class NodeMachine extends SimMachine {
  readonly institution: string;
  readonly failingTools: Set<string>;
  /** The node's options. Changes apply at the next start. */
  readonly options: Partial<NodeOptions>;
  /** Folder for wrappers and genomes. It is outside the data folder, whose path changes with each start. */
  private readonly softwareFolder: string;
  place = { lat: 0, lon: 0 };
  /** Fixed duration for jobs that start on this node. Random if undefined. */
  runMs: number | undefined;
  /** Factory for the node's HTTP server. Without it, the node gets a stub. */
  createDoors: HttpAndControlServerFactories['createDoors'] | undefined;
  private node: GalaxyNode | undefined;
  private built: NodeHttpServerDeps | undefined;
  private commands: Record<string, ControlCommandHandler> = {};
  /** Called when the node exits by itself, after a drain or with a fatal error. */
  onEnd: (problem: Error | undefined) => void = () => {};
  /** Whether the node has finished starting and is serving users. */
  isServing = false;

  constructor(
    name: string,
    address: string,
    readonly key: NodeKey,
    world: SimEnvironment,
    chance: SimRandom,
    readonly setup: NodeSetup = {},
  ) {
    super(name, address, world, chance);
    initSimDataFolder(this.folder, 'node', key, chance);
    this.institution = setup.institution ?? name;
    this.failingTools = new Set(setup.failingTools);
    this.options = { ...setup.options };
    this.softwareFolder = join(world.folder, 'software', name);
    mkdirSync(join(this.softwareFolder, 'tools'), { recursive: true });
    for (const tool of setup.tools ?? []) this.addTool(tool);
    for (const [genome, content] of Object.entries(setup.genomes ?? {})) this.addGenome(genome, content);
  }

  get toolFolders(): string[] {
    const bundled = ['text/cat1.xml', ...(this.setup.bundledTools ?? [])];
    return [...bundled.map((path) => join(BUNDLED_TOOLS_FOLDER, path)), join(this.softwareFolder, 'tools')];
  }

  /** Writes a tool's wrapper and returns its path. A running node loads it after the command `reload-tools`. */
  addTool(tool: SimTool): string {
    const path = join(this.softwareFolder, 'tools', `${tool.id}-${tool.version ?? '1.0'}.xml`);
    writeFileSync(path, buildSimToolWrapper(tool));
    return path;
  }

  /** Adds a line to the table `all_fasta`. Returns the path of the genome. */
  addGenome(key: string, content: string): string {
    const path = join(this.softwareFolder, `${key}.fa`);
    writeFileSync(path, content);
    mkdirSync(join(this.folder, 'tool-data'), { recursive: true });
    appendFileSync(join(this.folder, 'tool-data', 'all_fasta.loc'), `${key}\t${key}\t${key}\t${path}\n`);
    return path;
  }

  /** The running node's services. Throws if the node is not running. */
  get parts(): EmbeddedNodeServices {
    if (this.node === undefined) throw new SimUnavailableError(`${this.name} is not running`);
    return this.node.parts;
  }

  /** All dependencies of the running node's HTTP server, a superset of `parts`. */
  get services(): NodeHttpServerDeps {
    if (this.built === undefined) throw new SimUnavailableError(`${this.name} is not running`);
    return this.built;
  }

  /** Whether the node is a member that serves the account. A standalone node reports every id as served here. */
  isHomeOf(account: string): boolean {
    return this.isServing && !this.parts.neighbours.isAlone && this.parts.homes.status(account).at === 'here';
  }

  /** Whether the node reports no blobs or log entries at risk. */
  get isAllSafe(): boolean {
    const { atRisk, logAtRisk } = this.parts.replication.status();
    return atRisk.blobs + logAtRisk === 0;
  }

  /**
   * Makes virtual time wait for the modules that a joining node imports dynamically. Vitest resolves each import
   * through another process, so the same modules are imported and awaited.
   */
  private async loading<T>(work: Promise<T>): Promise<T> {
    const { outside } = this.world.time;
    const load = async () => {
      await import('../../node/peers/join.js');
      await import('../../node/app/member.js');
    };
    outside.add(load);
    return work.finally(() => outside.delete(load));
  }

  start(): Promise<void> {
    return this.loading(this.startNow());
  }

  private async startNow(): Promise<void> {
    const process = await this.begin();
    const options: NodeOptions = {
      ...DEFAULT_NODE_OPTIONS,
      dataFolder: this.folder,
      name: this.institution,
      listen: `${this.address}:8080`,
      'network.listen': [`/ip4/${this.address}/tcp/0`],
      'storage.minFreeBytes': 0,
      'storage.capacityBytes': 2 ** 40,
      'tools.folders': this.toolFolders,
      'network.onTerminate': 'away',
      passwordHashing: CHEAP_PASSWORD_HASHING,
      ...this.options,
    };
    const entries: HttpAndControlServerFactories = {
      createDoors: async () => ({
        start: async () => ({ url: `http://${options.listen}`, host: this.address, port: 8080 }),
        stop: async () => {
          if (!process.isGone) this.isServing = false;
        },
        httpServer: { listening: true } as never,
      }),
      createControl: (_core, commands) => {
        this.commands = commands;
        return {};
      },
    };
    const createDoors = this.createDoors ?? entries.createDoors;
    entries.createDoors = (deps) => {
      if (!process.isGone) this.built = deps;
      return createDoors(deps);
    };
    const runtime = {
      ...this.surroundings(process),
      bundledTools: false,
      visualizations: false,
      fetch: () => Promise.reject(new Error('fetch is not available in the simulator')),
      referenceDisk,
      createExecutor: () =>
        new SimExecutor(
          { clock: process.clock, chance: this.chance },
          {
            slots: this.options['jobs.slots'] ?? 4,
            runMs: () => this.runMs ?? this.drawLongRun(),
            failingTools: this.failingTools,
          },
        ),
    };
    const node = await process.answer(createNode(options, DataFolder.open(this.folder, 'node'), runtime, entries));
    this.node = node;
    await process.answer(node.start());
    this.isServing = true;
    node.done.then(
      () => process.isGone || this.onEnd(undefined),
      (error: unknown) => process.isGone || this.onEnd(error as Error),
    );
  }

  private drawLongRun(): number | undefined {
    return this.setup.hasLongRuns && this.chance.is(LONG_RUNS.share)
      ? this.chance.int(1000, LONG_RUNS.msMax)
      : undefined;
  }

  /** Runs an operator's control command on the running node. */
  command(name: string, args: Record<string, unknown> = {}): Promise<unknown> {
    const handler = this.commands[name];
    const { process } = this;
    if (handler === undefined || process === undefined) throw new SimUnavailableError(`${this.name} is not running`);
    const response = process.answer(handler(args, () => {}, process.signal));
    return name === 'join' ? this.loading(response) : response;
  }

  /** Whether the disk records a completed drain. */
  get hasReceipt(): boolean {
    return JSON.parse(this.rowsOf(NODE_DATABASE_NAMESPACES.drain).state ?? '{}').phase === 'drained';
  }

  /** Performs `galaxy-node rejoin` on a data folder that was restored from a backup. */
  rejoin(): void {
    const now = SIM_START_TIME_MS + this.world.time.now;
    DataFolder.open(this.folder, 'node').beginAnew(randomHex(this.chance, 16), now);
  }

  /**
   * Runs `work` as a user request. Rejects with `SimUnavailableError` if the node is not serving or exits meanwhile.
   */
  ask<T>(work: (parts: EmbeddedNodeServices) => Promise<T>): Promise<T> {
    const { process } = this;
    if (process === undefined || !this.isServing)
      return Promise.reject(new SimUnavailableError(`${this.name} is not serving`));
    return process.answer(work(this.parts)).catch((error: unknown) => {
      // A stopping node's HTTP server would have closed the connection instead of returning the error.
      throw this.isServing ? error : new SimUnavailableError(`${this.name} has stopped serving`);
    });
  }

  /** Simulates SIGINT: a graceful stop without a permanent handover. */
  stop(): Promise<void> {
    this.isServing = false;
    return this.stopWith((node) => node.stop());
  }

  /** Simulates SIGTERM: the node leaves temporarily, and serves users until its HTTP server closes. */
  terminate(): Promise<void> {
    return this.stopWith((node) => node.terminate());
  }

  private async stopWith(signal: (node: GalaxyNode) => Promise<void>): Promise<void> {
    const { node, process } = this;
    if (node === undefined || process === undefined) return;
    // Stopping during a drain throws an error, but the process still exits.
    await process.answer(signal(node)).finally(() => process.isGone || this.end(true));
  }

  protected override end(notifiesPeers: boolean): void {
    super.end(notifiesPeers);
    this.isServing = false;
    this.node = undefined;
    this.built = undefined;
    this.commands = {};
  }
}
