/**
 * A simulated coordinator and its standby. Monitors store writes: no term, node number or receipt number may be issued
 * twice, and no member's term may decrease. The network address follows the machine with the highest term.
 */
import { verifyReceipt } from '../../../coordinator/drains/receipts.js';
import { COORDINATOR_STORE_NAMESPACES } from '../../../coordinator/namespaces.js';
import type { StandbyPromotionResult } from '../../../coordinator/standby/roles.js';
import type { StandbyStatus } from '../../../coordinator/standby/status.js';
import { NODE_DATABASE_NAMESPACES } from '../../../node/namespaces.js';
import { verifyCoordinatorList } from '../../../protocol/trust/coordinator-list.js';
import { InvariantViolation } from '../checks.js';
import { CoordinatorMachine } from '../coordinator-machine.js';
import type { NodeMachine } from '../node-machine.js';
import { SimRandom } from '../random.js';
import type { SimCluster } from '../world.js';
import { SimulatedEtcd } from './etcd.js';

type Counts = Record<'term' | 'epoch' | 'nodeNumber' | 'receipt', number>;

export class CoordinatorPair {
  readonly etcd: SimulatedEtcd | undefined;
  private readonly issuers = new Map<string, string>();
  private readonly active = new Set<CoordinatorMachine>();
  private term = 1;
  private createdCount = 0;

  /** With etcd, the pair must be constructed before the coordinator starts. */
  constructor(
    private readonly world: SimCluster,
    hasEtcd = false,
  ) {
    this.etcd = hasEtcd ? new SimulatedEtcd(world) : undefined;
    this.active.add(world.coordinator);
    this.watchCoordinator(world.coordinator);
    world.forEveryNode((node) => this.watchMember(node));
  }

  get standby(): CoordinatorMachine {
    const standby = this.world.coordinators.find((one) => one !== this.world.coordinator);
    if (standby === undefined) throw new Error('the simulation has no standby');
    return standby;
  }

  /** Adds a standby (`standby add`, `init --standby`, `start`) and waits until it has caught up. */
  async enrol(institution = 'Basel'): Promise<CoordinatorMachine> {
    const { world } = this;
    const machine = this.machineFor((await world.until(world.coordinator.running.addStandby(institution))).roster);
    world.coordinators.push(machine);
    await world.until(machine.start());
    await this.untilFollowing();
    return machine;
  }

  machineFor(enrolment: string): CoordinatorMachine {
    const { world } = this;
    const name = `standby-${++this.createdCount}`;
    const { seed, coordinatorOptions } = world.options;
    const chance = new SimRandom(`${seed} ${name}`);
    const machine = new CoordinatorMachine(
      name,
      `10.0.2.${this.createdCount}`,
      world.coordinator.key,
      world,
      chance,
      coordinatorOptions,
      enrolment,
    );
    this.watchCoordinator(machine);
    return machine;
  }

  promote(machine = this.standby): Promise<StandbyPromotionResult> {
    this.world.trace.step(`${machine.name} is promoted`);
    return machine.command((coordinator) => coordinator.promote());
  }

  lose(machine: CoordinatorMachine): void {
    const { coordinators, trace } = this.world;
    trace.step(`${machine.name} is lost with its disk`);
    machine.burn();
    this.active.delete(machine);
    coordinators.splice(coordinators.indexOf(machine), 1);
  }

  /** Waits until exactly one machine is active and the standby has caught up. */
  async untilFollowing(): Promise<void> {
    const { world } = this;
    let status: StandbyStatus | null | undefined;
    for (let seconds = 0; seconds < 180; seconds++) {
      await world.pass(1000);
      status = world.coordinator.running.status().standby;
      const isCurrent = status?.isConnected && status.directoryLagMs === 0 && status.repositoryLagMs === 0;
      if (isCurrent && status?.hasAuthority && this.active.size === 1) return;
    }
    const names = world.coordinators.map(({ name }) => name);
    throw new InvariantViolation('one coordinator is active and the other follows', JSON.stringify(status), names);
  }

  private watchCoordinator(machine: CoordinatorMachine): void {
    const { world } = this;
    machine.etcd = this.etcd;
    machine.onCommit = (ops) => {
      const written = (ns: string, key?: string) =>
        ops.flatMap((op) => (op.ns === ns && (key ?? op.key) === op.key && 'value' in op ? [String(op.value)] : []));
      for (const row of written(COORDINATOR_STORE_NAMESPACES.meta, 'seat'))
        this.active[JSON.parse(row).isActive ? 'add' : 'delete'](machine);
      // A standby issues no numbers; it only copies those of the active machine.
      if (!this.active.has(machine)) return;
      for (const row of written(COORDINATOR_STORE_NAMESPACES.meta, 'counters')) {
        const { term, nodeNumber }: Counts = JSON.parse(row);
        // Epochs and revocation numbers are prefixed with the term, so checking the term covers them.
        this.issued(`term ${term}`, machine.name);
        for (const invitation of written(COORDINATOR_STORE_NAMESPACES.invitations))
          this.issued(`node number ${nodeNumber}`, JSON.parse(invitation).used.peerId);
        if (term <= this.term) continue;
        this.term = term;
        world.coordinator = machine;
        world.trace.step(`${machine.name} begins term ${term}`);
      }
      for (const text of written(COORDINATOR_STORE_NAMESPACES.receipts)) {
        const { number, node } = verifyReceipt(text).receipt;
        this.issued(`receipt ${number}`, node);
      }
    };
  }

  private issued(number: string, owner: string): void {
    const first = this.issuers.get(number) ?? owner;
    this.issuers.set(number, first);
    if (first !== owner)
      this.world.watch.report(
        new InvariantViolation('no number is issued twice', `${number} belongs to both ${first} and ${owner}`),
      );
  }

  private watchMember(node: NodeMachine): void {
    const coordinator = this.world.coordinator.key.peerId;
    const termIn = (token: string | undefined) =>
      token === undefined ? 0 : verifyCoordinatorList(token, { coordinator }).term;
    node.onCommit = (ops) => {
      for (const op of ops) {
        if (op.ns !== NODE_DATABASE_NAMESPACES.roster || !('value' in op)) continue;
        if (termIn(String(op.value)) >= termIn(node.rowsOf(op.ns)[op.key])) continue;
        this.world.watch.report(
          new InvariantViolation('a member keeps the highest term', `${node.name} stored a lower term`, [node.name]),
        );
      }
    };
  }
}
