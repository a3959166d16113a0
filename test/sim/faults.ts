/**
 * Injects temporary machine and network faults, each as one trace step. Faults that destroy data are in losses.ts. Each
 * simulation omits some kinds at random, because faults that always occur together can mask each other.
 */
import { ACCOUNT_LOG_DB_NAMESPACES } from '../../protocol/log/namespaces.js';
import { isDomainError } from '../../protocol/runtime/errors.js';
import { InvariantViolation } from './checks.js';
import { DataLossInjector } from './losses.js';
import { type SimMachine, SimUnavailableError } from './machine.js';
import type { NodeMachine } from './node-machine.js';
import { SimOperator } from './operator.js';
import type { SimRandom } from './random.js';
import type { SimResearcher } from './researcher.js';
import type { SimUserPopulation } from './user-population.js';
import { VolunteerFaultInjector } from './volunteers/faults.js';
import type { SimCluster } from './world.js';

const MEAN_INTERVAL_MS = 20_000;
/**
 * Uploads that race with an account log merge: the fraction of merges affected, the number of files, and their
 * interval.
 */
const DURING_MERGE = { share: 0.5, files: 3, everyMs: 1 };
const RELOAD = { times: 4, everyMs: 8000 };
const REPLICATION_MS = 2000;
/** The fraction of a machine's background tasks that one fault breaks. */
const BROKEN_TASKS_SHARE = 0.3;
const OMIT_PROBABILITY = 0.2;
/** Maximum time that a node may take to exit after SIGTERM. */
const SHUTDOWN_MS_MAX = 2 * 60_000;

type WeightedFault = [weight: number, inject: (node: NodeMachine) => void];

export class FaultInjector {
  private readonly operator: SimOperator;
  readonly losses: DataLossInjector;
  readonly volunteers: VolunteerFaultInjector;
  private readonly kinds: WeightedFault[];
  private end = 0;
  private readonly uploading = new Set<SimResearcher>();

  constructor(
    private readonly world: SimCluster,
    private readonly community: SimUserPopulation,
    private readonly chance: SimRandom,
  ) {
    this.operator = new SimOperator(world, chance);
    this.losses = new DataLossInjector(world, this.operator, chance);
    this.volunteers = new VolunteerFaultInjector(world, community, this.operator);
    const { losses } = this;
    const any = () => chance.pick(world.machines) as SimMachine;
    const kinds: WeightedFault[] = [
      [3, (node) => this.kill(node)],
      [2, () => this.cutPower(any())],
      [2, () => this.killAtWrite(any())],
      [1, (node) => this.stop(node)],
      [2, (node) => this.terminate(node)],
      [2, () => this.kill(world.coordinator)],
      [1, (node) => this.rehome(node)],
      [3, (node) => this.cut(node, this.other(node), true)],
      [2, (node) => this.cut(node, this.other(node), false)],
      [3, (node) => this.isolate(node)],
      [6, (node) => this.withUserOf(node, (user) => this.cutUplinkDuringJobs(user, node))],
      [3, (node) => this.withUserOf(node, (user) => this.killAfterSharing(user, node))],
      [1, () => this.setClock(any())],
      [1, () => this.slowDisk(any())],
      [1, () => this.fillDisk(any())],
      [2, (node) => losses.drain(node)],
      [2, (node) => losses.burn(node)],
      [2, (node) => losses.backUp(node)],
      [1, (node) => losses.clone(node)],
      [1, () => losses.backUp(world.coordinator)],
      [0.5, () => losses.burnCoordinator()],
      [2, () => losses.flipBit()],
      [3, () => this.breakTasks(any())],
    ];
    this.kinds = kinds.filter(() => !chance.is(OMIT_PROBABILITY));
    world.forEveryNode((node) => {
      node.onCommit = (ops) => {
        const [account, , writer] = ops.find(({ ns }) => ns === ACCOUNT_LOG_DB_NAMESPACES.entry)?.key.split('/') ?? [];
        if (account === undefined || !node.isServing) return;
        if (writer !== node.parts.log.writtenBy(Number.POSITIVE_INFINITY).writer) this.uploadDuringMerge(node, account);
      };
    });
  }

  get failures(): readonly unknown[] {
    return this.operator.failures;
  }

  begin(end: number): void {
    const { time } = this.world;
    this.end = end;
    time.after(this.chance.wait(MEAN_INTERVAL_MS), () => {
      if (time.now >= end) return;
      this.injectRandomFault();
      this.begin(end);
    });
  }

  /** Repairs all faults: restarts machines, heals partitions, and completes pending joins and drains. */
  async mendAll(): Promise<void> {
    const { operator, losses, world } = this;
    losses.spare();
    for (const machine of [...world.machines, ...world.volunteers.machines]) machine.diesAtWrite = false;
    await operator.mendAll();
    await operator.joinAll();
    await losses.untilDrained();
    await operator.mendAll();
    await operator.joinAll();
    await losses.revokeBurnt();
    await this.volunteers.mendAll();
    world.trace.step('all faults are repaired');
  }

  /** Powers all machines off for `ms`. This skips time cheaply, so that daily tasks are due when they restart. */
  async switchAllOff(ms: number): Promise<void> {
    const { world, operator } = this;
    for (const machine of world.machines) machine.cutPower();
    const startVolunteers = this.volunteers.switchAllOff();
    world.trace.step(`all machines are off for ${ms / 3_600_000} hours`);
    await world.pass(ms);
    for (const machine of world.machines) operator.startLater(machine, 'has power again');
    startVolunteers();
  }

  private injectRandomFault(): void {
    const { chance, world, kinds } = this;
    // Favour home nodes: their faults matter most, and many nodes of a large network have no users.
    const homes = world.nodes.filter((one) => this.community.users.some((user) => isHomeOf(one, user)));
    const node = chance.pick([...world.nodes, ...homes, ...homes]);
    if (node === undefined) return;
    let at = chance.float() * kinds.reduce((sum, [weight]) => sum + weight, 0);
    for (const [weight, inject] of kinds) {
      at -= weight;
      if (at >= 0) continue;
      inject(node);
      return;
    }
  }

  private other(node: SimMachine): SimMachine {
    return this.chance.pick(this.world.machines.filter((one) => one !== node)) as SimMachine;
  }

  private kill(machine: SimMachine): void {
    if (!machine.isRunning) return;
    machine.kill();
    this.operator.startLater(machine, 'is killed');
  }

  private killAtWrite(machine: SimMachine): void {
    if (!machine.isRunning) return;
    machine.diesAtWrite = true;
    machine.onDeath = () => this.operator.startLater(machine, 'crashed during a write');
  }

  private stop(node: NodeMachine): void {
    if (!node.isServing) return;
    this.world.trace.step(`${node.name} is asked to stop`);
    const stopped = node.stop().catch(() => {});
    this.operator.watch(stopped.then(() => this.operator.startLater(node, 'has stopped')));
  }

  private terminate(node: NodeMachine): void {
    const { time, trace } = this.world;
    if (!node.isServing) return;
    trace.step(`${node.name} receives SIGTERM`);
    const since = time.now;
    const gone = node.terminate().catch(() => {});
    this.operator.watch(
      gone.then(() => {
        const tookMs = Math.round(time.now - since);
        if (tookMs > SHUTDOWN_MS_MAX)
          throw new InvariantViolation('limits hold', `${node.name} took ${tookMs} ms to shut down`, [node.name]);
        this.operator.startLater(node, 'has shut down');
      }),
    );
  }

  private cutPower(machine: SimMachine): void {
    if (!machine.isRunning) return;
    machine.cutPower();
    this.operator.startLater(machine, 'has no power');
  }

  private rehome(to: NodeMachine): void {
    const { coordinator, trace } = this.world;
    const user = this.chance.pick(this.community.users);
    if (user?.account === undefined) return;
    trace.step(`an operator moves ${user.name} to ${to.name}`);
    const sent = coordinator.ask(() => coordinator.running.rehome({ login: user.name }, to.key.peerId));
    this.operator.watch(
      sent.catch((error: unknown) => {
        if (!(error instanceof SimUnavailableError) && !isDomainError(error)) throw error;
      }),
    );
  }

  private cut(from: SimMachine, to: SimMachine, isBoth: boolean): void {
    const { network, trace } = this.world;
    trace.step(`traffic from ${from.name} to ${to.name} is blocked${isBoth ? ' in both directions' : ''}`);
    network.cut(from.name, to.name);
    if (isBoth) network.cut(to.name, from.name);
    this.operator.later(() => {
      network.mend(from.name, to.name);
      if (isBoth) network.mend(to.name, from.name);
      trace.step(`${from.name} and ${to.name} are reconnected`);
    });
  }

  isolate(node: SimMachine): void {
    const { network, trace, machines } = this.world;
    const others = machines.filter((one) => one !== node);
    trace.step(`${node.name} is partitioned from all machines`);
    for (const { name } of others) {
      network.cut(node.name, name);
      network.cut(name, node.name);
    }
    this.operator.later(() => {
      for (const { name } of others) {
        network.mend(node.name, name);
        network.mend(name, node.name);
      }
      trace.step(`${node.name} is back in the network`);
    });
  }

  /**
   * Partitions a user's home while jobs run. The user keeps reading results there, and also sends a request to the
   * network address.
   */
  private async cutUplinkDuringJobs(user: SimResearcher, home: NodeMachine): Promise<void> {
    const { analyses } = this.community;
    await analyses.runChain(user);
    this.isolate(home);
    this.operator.watch(user.tolerating(user.comeBack()));
    for (let count = 0; count < RELOAD.times; count++) {
      await this.world.time.sleep(RELOAD.everyMs);
      await analyses.readResults(user, home);
    }
  }

  /**
   * Changes a history's sharing, kills the owner's home or the coordinator, and then lets the reader request the
   * history.
   */
  private async killAfterSharing(user: SimResearcher, home: NodeMachine): Promise<void> {
    const { sharing } = this.community;
    const readLater = await sharing.changeOne(user);
    await this.world.time.sleep(REPLICATION_MS);
    this.kill(this.chance.is(0.7) ? home : this.world.coordinator);
    await readLater?.();
  }

  /** Runs a fault that needs an active user, with a random user whose home is the node. */
  private withUserOf(node: NodeMachine, play: (user: SimResearcher) => Promise<void>): void {
    const user = this.chance.pick(this.community.users.filter((one) => one.isReady && isHomeOf(node, one)));
    if (user !== undefined) this.operator.watch(user.tolerating(play(user)));
  }

  /** Uploads files while the user's home is merging another node's entries, and then may kill or stop the home. */
  private uploadDuringMerge(node: NodeMachine, account: string): void {
    const { world, chance, uploading } = this;
    const user = this.community.users.find((one) => one.account === account);
    if (user === undefined || world.time.now >= this.end || uploading.has(user) || !isHomeOf(node, user)) return;
    if (!chance.is(DURING_MERGE.share)) return;
    uploading.add(user);
    this.operator.later(() => uploading.delete(user));
    const uploads = Array.from({ length: DURING_MERGE.files }, async (_, index) => {
      await world.time.sleep(index * DURING_MERGE.everyMs);
      await user.tolerating(user.uploadAnywhere(node));
    });
    const endHome = chance.pick([() => this.kill(node), () => this.stop(node), () => {}]);
    this.operator.watch(Promise.all(uploads).then(endHome));
  }

  private breakTasks({ name, tasks }: SimMachine): void {
    const names = [...tasks.seen].filter(() => this.chance.is(BROKEN_TASKS_SHARE));
    this.world.trace.step(`these tasks of ${name} fail: ${names.join(', ')}`);
    for (const task of names) tasks.broken.add(task);
    this.operator.later(() => {
      for (const task of names) tasks.broken.delete(task);
      this.world.trace.step(`the tasks of ${name} can succeed again`);
    });
  }

  private setClock(node: SimMachine): void {
    const ms = this.chance.int(-40_000, 40_000);
    this.world.trace.step(`the clock of ${node.name} is set ${ms} ms off`);
    node.calendar.offsetMs = ms;
    this.operator.later(() => {
      node.calendar.offsetMs = 0;
    });
  }

  private slowDisk(node: SimMachine): void {
    this.world.trace.step(`the disk of ${node.name} is slow`);
    node.diskMs = { min: 50, max: 2000 };
    this.operator.later(() => {
      node.diskMs = { min: 0, max: 3 };
    });
  }

  private fillDisk(node: SimMachine): void {
    this.world.trace.step(`the disk of ${node.name} is full`);
    node.isFull = true;
    this.operator.later(() => {
      node.isFull = false;
      this.world.trace.step(`the disk of ${node.name} has free space again`);
    });
  }
}

function isHomeOf(node: NodeMachine, { account }: SimResearcher): boolean {
  return account !== undefined && node.isHomeOf(account);
}
