/** The complete state of a simulation: the coordinator, the nodes, their network and virtual time. */

import { existsSync, mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { isDomainError } from '../../protocol/runtime/errors.js';
import '../../node/app/member.js';
import '../../node/peers/join.js';
import type { CoordinatorOptions } from '../../coordinator/options.js';
import type { NodeOptions } from '../../node/options.js';
import { NodeKey } from '../../protocol/trust/identity.js';
import { CoordinatorMachine } from './coordinator-machine.js';
import { installSynchronousFileIo } from './immediate-files.js';
import { installSynchronousZlib } from './immediate-zlib.js';
import { InvariantMonitor } from './invariant-monitor.js';
import type { SimMachine } from './machine.js';
import { SimNetwork } from './network.js';
import { NodeMachine, type NodeSetup } from './node-machine.js';
import { SimRandom } from './random.js';
import { installFakeSignatures } from './signatures.js';
import { VirtualTime } from './time.js';
import { SimTrace } from './trace.js';
import type { SimUser } from './user.js';
import { SimVolunteerPool } from './volunteers/pool.js';

const MEMORY = '/dev/shm';
/** Maximum number of nodes that can be added as replacements. */
const SPARES = 8;
/** Node names with their latitude and longitude. */
const PLACES = [
  ['Uppsala', 59.86, 17.64],
  ['Freiburg', 47.99, 7.85],
  ['Lyon', 45.76, 4.84],
  ['Delft', 52.01, 4.36],
  ['Porto', 41.15, -8.61],
  ['Tartu', 58.38, 26.72],
  ['Ghent', 51.05, 3.72],
  ['Turin', 45.07, 7.69],
  ['Brno', 49.2, 16.61],
  ['Bergen', 60.39, 5.32],
  ['Graz', 47.07, 15.44],
  ['Lund', 55.7, 13.19],
] as const;

export function getSimNodeName(index: number): string {
  const [place] = PLACES[index % PLACES.length] as (typeof PLACES)[number];
  return index < PLACES.length ? place : `${place}-${1 + Math.floor(index / PLACES.length)}`;
}

export interface SimClusterOptions {
  seed: string;
  nodes: number;
  write?: (line: string) => void;
  withLogs?: boolean;
  nodeOptions?: Partial<NodeOptions>;
  /** Node setups, by node name. A setup's options override `nodeOptions`. */
  setups?: Readonly<Record<string, NodeSetup>>;
  /** The setup of the node that replaces a lost or drained one. */
  successorOf?: (node: NodeMachine) => NodeSetup;
  coordinatorOptions?: Partial<CoordinatorOptions>;
  /** Whether nodes fall back to relays. */
  hasRelays?: boolean;
}

export class SimCluster {
  readonly time = new VirtualTime();
  readonly trace: SimTrace;
  readonly network: SimNetwork;
  readonly folder = mkdtempSync(join(existsSync(MEMORY) ? MEMORY : tmpdir(), 'galaxy-sim-'));
  readonly nodes: NodeMachine[] = [];
  /** The coordinator that the network address currently points to. */
  coordinator: CoordinatorMachine;
  readonly coordinators: CoordinatorMachine[] = [];
  readonly watch = new InvariantMonitor(this);
  /** Volunteers hold no copies that count, so `machines` does not include them. */
  readonly volunteers: SimVolunteerPool;
  readonly users: SimUser[] = [];
  /** Called when a node exits by itself. */
  onEnd = ({ name }: NodeMachine, problem: Error | undefined): void =>
    this.trace.step(`${name} exits by itself${problem ? `: ${problem.message}` : ''}`);
  private readonly copies: NodeMachine[] = [];
  private readonly preparations: ((node: NodeMachine) => void)[] = [];
  private readonly release: () => void;
  private readonly invitations = new Map<NodeMachine, string>();
  private createdCount = 0;

  private constructor(
    readonly options: SimClusterOptions,
    coordinatorKey: NodeKey,
    private readonly keys: NodeKey[],
  ) {
    const { seed, write, withLogs = false } = options;
    this.trace = new SimTrace(() => this.time.now, { write, withLogs, folder: this.folder });
    this.trace.onStep = () => this.watch.afterStep();
    this.network = new SimNetwork(
      { monotonic: () => this.time.now, after: (...given) => this.time.after(...given) },
      new SimRandom(`${seed} network`),
    );
    this.network.hasRelays = options.hasRelays ?? false;
    const restorers = [
      this.time.takeOver(),
      installSynchronousFileIo(),
      installSynchronousZlib(),
      installFakeSignatures(),
    ];
    this.release = () => {
      for (const restore of restorers.reverse()) restore();
    };
    const chance = new SimRandom(`${seed} coordinator`);
    this.coordinator = new CoordinatorMachine(
      'coordinator',
      '10.0.0.1',
      coordinatorKey,
      this,
      chance,
      options.coordinatorOptions,
    );
    this.coordinators.push(this.coordinator);
    this.volunteers = new SimVolunteerPool(this);
    for (let count = 0; count < options.nodes; count++) this.addNode();
  }

  /**
   * Creates a simulation; the caller must always call `end`. Keys are generated first, because that uses real threads.
   */
  static async create(options: SimClusterOptions): Promise<SimCluster> {
    const chance = new SimRandom(`${options.seed} keys`);
    const keys: NodeKey[] = [];
    for (let count = 0; count <= options.nodes + SPARES; count++) keys.push(await NodeKey.fromSeed(chance.bytes(32)));
    return new SimCluster(options, keys.shift() as NodeKey, keys);
  }

  addNode(setup?: NodeSetup): NodeMachine {
    const index = this.createdCount++;
    const [, lat, lon] = PLACES[index % PLACES.length] as (typeof PLACES)[number];
    const name = getSimNodeName(index);
    const chance = new SimRandom(`${this.options.seed} ${name}`);
    const own = setup ?? this.options.setups?.[name];
    const node = new NodeMachine(name, `10.0.0.${index + 2}`, this.keys[index] as NodeKey, this, chance, {
      ...own,
      options: { ...this.options.nodeOptions, ...own?.options },
    });
    node.onEnd = (problem) => this.onEnd(node, problem);
    if (own?.dialsOutOnly) this.network.dialsOutOnly.add(name);
    node.place = { lat, lon };
    this.nodes.push(node);
    for (const prepare of this.preparations) prepare(node);
    return node;
  }

  /** Calls `prepare` for the present nodes, and for each one that is added later. */
  forEveryNode(prepare: (node: NodeMachine) => void): void {
    this.preparations.push(prepare);
    for (const node of this.nodes) prepare(node);
  }

  get machines(): SimMachine[] {
    return [...this.nodes, ...this.coordinators];
  }

  /** Creates a machine with a copy of the node's data folder. It is not included in `machines`. */
  copyOf(node: NodeMachine): NodeMachine {
    const count = this.copies.length + 1;
    const name = `${node.name}-copy-${count}`;
    const chance = new SimRandom(`${this.options.seed} ${name}`);
    const copy = new NodeMachine(name, `10.0.1.${count}`, node.key, this, chance, node.setup);
    copy.restore(node.backUp('snapshot'));
    this.copies.push(copy);
    return copy;
  }

  /** Starts the coordinator and joins all nodes to it. */
  async found(): Promise<void> {
    const { coordinator, trace } = this;
    await this.until(coordinator.start());
    trace.step('the coordinator is running');
    for (const node of this.nodes) await this.until(this.join(node));
  }

  async join(node: NodeMachine): Promise<void> {
    const { lat, lon } = node.place;
    if (!node.isRunning) await node.start();
    // After a lost response, only the same invitation can retrieve the credential again.
    const earlier = this.invitations.get(node);
    const invite = () => this.coordinator.running.invite({ name: node.institution, at: `${lat},${lon}` });
    const line = earlier ?? (await this.coordinator.ask(invite)).line;
    this.invitations.set(node, line);
    try {
      await node.command('join', { line });
    } catch (error) {
      // A restored coordinator has forgotten or withdrawn the invitation.
      if (earlier === undefined || !isDomainError(error) || !error.code.endsWith('-invitation')) throw error;
      this.invitations.delete(node);
      return this.join(node);
    }
    this.trace.step(`${node.name} joins`);
  }

  /** Gives a member whose credential has expired a new invitation. */
  joinAgain(node: NodeMachine): Promise<void> {
    this.invitations.delete(node);
    return this.join(node);
  }

  /** Partitions a machine from the others, and returns the function that heals the partition. */
  cutOff(machine: SimMachine, others = this.machines): () => void {
    const { network, trace } = this;
    const names = others.filter((other) => other !== machine).map(({ name }) => name);
    const set = (how: 'cut' | 'mend') => {
      trace.step(`${machine.name} ${how === 'cut' ? 'is cut off from' : 'reaches'} ${names.join(', ')}`);
      for (const name of names) {
        network[how](machine.name, name);
        network[how](name, machine.name);
      }
    };
    set('cut');
    return () => set('mend');
  }

  /** Whether another node can be added. */
  get hasRoom(): boolean {
    return this.createdCount < this.keys.length;
  }

  /** Removes a node from the simulation permanently. */
  remove(node: NodeMachine): void {
    this.nodes.splice(this.nodes.indexOf(node), 1);
  }

  /** Advances virtual time until `work` settles. Throws after `limitMs`. */
  async until<T>(work: Promise<T>, limitMs = 600_000): Promise<T> {
    let isDone = false;
    const done = work.finally(() => {
      isDone = true;
    });
    done.catch(() => {});
    await this.pass(limitMs, () => isDone);
    if (!isDone) throw new Error(`an operation did not finish within ${limitMs} ms of simulated time`);
    return done;
  }

  /** Advances virtual time by `ms`, or until `isDone`. Rejects as soon as an invariant is violated. */
  async pass(ms: number, isDone: () => boolean = () => false): Promise<void> {
    const { time, watch } = this;
    await time.runUntil(time.now + ms, () => watch.broken !== undefined || isDone());
    if (watch.broken !== undefined) throw watch.broken;
  }

  async end(): Promise<void> {
    for (const machine of [...this.machines, ...this.copies, ...this.volunteers.machines]) machine.kill();
    await this.time.settle();
    this.release();
    rmSync(this.folder, { recursive: true, force: true });
  }
}
