/**
 * The faults that cost a disk or part of one: drains, fires, backups that are put back, copied folders, flipped bits. No
 * more is taken than copies are meant for: a machine burns when it says that all is safe, and at most two between two looks
 * at everything.
 */
import { existsSync } from 'node:fs';
import { join } from 'node:path';
import { NODE_NAMESPACE } from '../../node/namespaces.js';
import { describeError, isDomainError } from '../../protocol/runtime/errors.js';
import type { Chance } from './chance.js';
import { Broken } from './checks.js';
import type { Backup, Machine } from './machine.js';
import type { NodeMachine } from './node-machine.js';
import type { Operator } from './operator.js';
import type { World } from './world.js';

const DRAIN_MAX_MS = 20 * 60_000;
const LOSSES_MAX = 2;
const LOOK_MS = 200;
const COPY_REFUSALS = ['register/restored', 'register/old-boot', 'register/second-boot'];

export class Losses {
  private draining: NodeMachine | undefined;
  /** Ends the wait for the moment at which a machine burns. */
  private cancelFire: (() => void) | undefined;
  private readonly backups = new Map<Machine, Backup>();
  /** Nodes that may rightly be told that their folder is not the newest. */
  private readonly doubted = new Set<NodeMachine>();
  private readonly burnt: NodeMachine[] = [];

  constructor(
    private readonly world: World,
    private readonly operator: Operator,
    private readonly chance: Chance,
  ) {
    world.onEnd = (node, problem) => this.ended(node, problem);
  }

  /** It leaves for good, and what was on it is thrown away. */
  drain(node: NodeMachine): void {
    const { world } = this;
    if (!node.isServing || this.isBusy || !world.hasRoom) return;
    world.trace.step(`${node.name} is drained`);
    this.draining = node;
    node.command('drain').catch((error: unknown) => {
      // A node that ends after it has recorded the drain must continue it by itself. Before that it has promised nothing.
      const isInterrupted = !isDomainError(error) || error.code === 'drain/interrupted';
      if (isInterrupted && node.hasRow(NODE_NAMESPACE.drain, 'state')) return;
      if (this.draining === node) this.draining = undefined;
      world.trace.step(`${node.name} stays: ${describeError(error)}`);
    });
  }

  burn(node: NodeMachine): void {
    const { world, operator } = this;
    if (!world.hasRoom) return;
    this.whenSafe(node, [node], () => {
      world.trace.step(`${node.name} burns down, and says that all is safe`);
      const backup = this.backups.get(node);
      if (backup === undefined || this.chance.is(0.3) || !wasMember(backup)) {
        this.burnt.push(node);
        operator.replace(node);
        return;
      }
      // Somebody starts it as if nothing had happened, reads what it says, and runs `rejoin`.
      node.burn();
      node.restore(backup);
      this.doubted.add(node);
      operator.startLater(node, 'is put back from its backup');
    });
  }

  burnCoordinator(): void {
    const { coordinator, nodes } = this.world;
    this.whenSafe(coordinator, nodes, () => {
      const backup = this.backups.get(coordinator);
      coordinator.burn();
      if (backup === undefined) coordinator.makeFromKey();
      else coordinator.restore(backup);
      this.operator.startLater(coordinator, `burns down, and is made from its ${backup ? 'backup' : 'key'}`);
    });
  }

  backUp(machine: Machine): void {
    if (!machine.isRunning) return;
    this.backups.set(machine, machine.backUp());
    this.world.trace.step(`a backup of ${machine.name} is made`);
  }

  /** A copy of its folder is started on another machine, and thrown away when it has ended or after a while. */
  clone(node: NodeMachine): void {
    const { world, operator } = this;
    if (!node.isServing || this.isBusy || world.watch.lost.length >= LOSSES_MAX) return;
    const copy = world.copyOf(node);
    world.trace.step(`${copy.name} starts`);
    // Others may confirm copies to it, or take it for the original.
    const at = world.watch.lost.push(copy) - 1;
    this.doubted.add(node);
    const throwAway = (why: string) => {
      if (!copy.isRunning) return;
      copy.kill();
      world.watch.lost[at] = copy.inventory();
      copy.burn();
      world.trace.step(`${copy.name} ${why}`);
    };
    copy.onEnd = (problem) => throwAway(`ends: ${problem?.message}`);
    copy.start().catch((error: Error) => throwAway(`does not start: ${error.message}`));
    operator.later(() => throwAway('is switched off'));
  }

  flipBit(): void {
    const { world, chance } = this;
    const machine = chance.pick(world.machines) as Machine;
    const blob = chance.pick(world.watch.damageable(machine));
    if (blob === undefined) return;
    world.watch.damage(machine, blob, chance);
    world.trace.step(`a bit of ${blob} flips at ${machine.name}`);
  }

  /** A machine that has not been safe for a moment until now does not burn. */
  spare(): void {
    this.cancelFire?.();
    this.cancelFire = undefined;
  }

  async untilDrained(): Promise<void> {
    const { time } = this.world;
    const end = time.now + DRAIN_MAX_MS;
    while (this.draining !== undefined && this.operator.failures.length === 0) {
      const { name } = this.draining;
      if (time.now > end) throw new Broken('a drain ends', `${name} cannot leave though all machines run`, [name]);
      await time.sleep(1000);
      await this.operator.mendAll();
    }
  }

  /** Most operators do it. A member that never reports holds all deletions up. */
  async revokeBurnt(): Promise<void> {
    const { coordinator, trace } = this.world;
    for (const { name, key } of this.burnt.splice(0).filter(() => this.chance.is(0.8))) {
      const revoked = coordinator.ask(() => coordinator.running.revoke(key.peerId, 'it has burnt down'));
      await revoked.then(
        () => trace.step(`${name} is revoked`),
        (error: unknown) => {
          // A coordinator that was made anew may never have heard of it.
          if (!isDomainError(error)) throw error;
        },
      );
    }
  }

  private get isBusy(): boolean {
    return this.draining !== undefined || this.cancelFire !== undefined;
  }

  private whenSafe(machine: Machine, asked: readonly NodeMachine[], burn: () => void): void {
    const { time, watch } = this.world;
    if (this.isBusy || watch.lost.length >= LOSSES_MAX) return;
    this.cancelFire = time.every(LOOK_MS, () => {
      if (!machine.isRunning || !asked.every((node) => node.isServing && node.isAllSafe)) return;
      this.spare();
      // Nobody can know of a flipped bit before the file is read again.
      if (watch.hasLastWholeCopy(machine)) return;
      watch.lost.push(machine.inventory());
      burn();
    });
  }

  private ended(node: NodeMachine, problem: Error | undefined): void {
    const { world, operator } = this;
    // It was asked to stop in the middle of its drain, and goes on at the next start.
    if (isDomainError(problem, 'drain/interrupted')) return;
    if (problem === undefined && node === this.draining) {
      world.watch.drained(node);
      world.trace.step(`${node.name} has its receipt, and its disk is wiped`);
      this.draining = undefined;
      operator.replace(node);
    } else if (isDomainError(problem) && COPY_REFUSALS.includes(problem.code) && this.doubted.has(node)) {
      world.trace.step(`${node.name} ends: ${problem.message}`);
      node.kill();
      node.rejoin();
      operator.startLater(node, 'was told to rejoin');
    } else {
      const promise = node === this.draining ? 'a drain ends well' : 'a node goes on';
      operator.failures.push(new Broken(promise, `${node.name} ends: ${problem?.message}`, [node.name]));
    }
  }
}

/** A backup from before a node joined makes one that stands alone. */
function wasMember({ folder }: Backup): boolean {
  return existsSync(join(folder, 'peers.json'));
}
