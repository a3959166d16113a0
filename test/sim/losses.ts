/**
 * Injects faults that destroy data: drains, disk losses, restores from backup, cloned data folders and bit flips. Stays
 * within what replication tolerates: a disk is lost only when all its data is reported safe, and at most two per round.
 */

import { existsSync } from 'node:fs';
import { join } from 'node:path';
import { NODE_DATABASE_NAMESPACES } from '../../node/namespaces.js';
import { DRAIN_LEFTOVER_NAMES } from '../../node/network/drain/leftovers/kinds.js';
import { describeError, isDomainError } from '../../protocol/runtime/errors.js';
import { InvariantViolation } from './checks.js';
import type { SimMachine, SimMachineBackup } from './machine.js';
import type { NodeMachine } from './node-machine.js';
import type { SimOperator } from './operator.js';
import type { SimRandom } from './random.js';
import type { SimCluster } from './world.js';

const DRAIN_MAX_MS = 20 * 60_000;
const LOSSES_MAX = 2;
const POLL_MS = 200;
const STALE_FOLDER_ERROR_CODES = ['register/restored', 'register/old-boot', 'register/second-boot'];

export class DataLossInjector {
  private draining: NodeMachine | undefined;
  /** Cancels the pending disk loss, which is waiting for the machine's data to become safe. */
  private cancelDiskLoss: (() => void) | undefined;
  private readonly backups = new Map<SimMachine, SimMachineBackup>();
  /** Restored or cloned nodes, which the coordinator may legitimately reject for an outdated data folder. */
  private readonly possiblyStale = new Set<NodeMachine>();
  private readonly cloned = new Set<NodeMachine>();
  private readonly destroyed: NodeMachine[] = [];
  private readonly unrevoked = new Set<NodeMachine>();

  constructor(
    private readonly world: SimCluster,
    private readonly operator: SimOperator,
    private readonly chance: SimRandom,
  ) {
    world.onEnd = (node, problem) => this.handleExit(node, problem);
  }

  /** Starts draining the node. Its disk is wiped when the drain completes. */
  drain(node: NodeMachine): void {
    const { world } = this;
    if (!node.isServing || this.isBusy || !world.hasRoom) return;
    world.trace.step(`${node.name} is drained`);
    this.draining = node;
    node.command('drain', { accept: DRAIN_LEFTOVER_NAMES }).catch((error: unknown) => {
      // A node that exits after recording the drain must resume it by itself. An unrecorded drain may be dropped.
      const isInterrupted = !isDomainError(error) || error.code === 'drain/interrupted';
      if (isInterrupted && node.hasRow(NODE_DATABASE_NAMESPACES.drain, 'state')) return;
      if (this.draining === node) this.draining = undefined;
      world.trace.step(`${node.name} is not drained: ${describeError(error)}`);
    });
  }

  burn(node: NodeMachine): void {
    const { world, operator } = this;
    if (!world.hasRoom) return;
    this.whenSafe(node, [node], () => {
      world.trace.step(`${node.name} loses its disk after reporting all data safe`);
      const backup = this.backups.get(node);
      if (backup === undefined || this.chance.is(0.3) || !wasMember(backup)) {
        this.destroyed.push(node);
        this.unrevoked.add(node);
        operator.replace(node);
        return;
      }
      // The operator starts the restored node normally, sees the error, and runs `rejoin`.
      node.burn();
      node.restore(backup);
      this.possiblyStale.add(node);
      operator.startLater(node, 'is restored from its backup');
    });
  }

  burnCoordinator(): void {
    const { coordinator, nodes } = this.world;
    this.whenSafe(coordinator, nodes, () => {
      const backup = this.backups.get(coordinator);
      coordinator.burn();
      if (backup === undefined) coordinator.makeFromKey();
      else coordinator.restore(backup);
      this.operator.startLater(coordinator, `loses its disk and is rebuilt from its ${backup ? 'backup' : 'key'}`);
    });
  }

  backUp(machine: SimMachine): void {
    if (!machine.isRunning) return;
    this.backups.set(machine, machine.backUp());
    this.world.trace.step(`a backup of ${machine.name} is made`);
  }

  /**
   * Starts a copy of the node's data folder on another machine, and destroys the copy when it exits or after a delay.
   */
  clone(node: NodeMachine): void {
    const { world, operator } = this;
    if (!node.isServing || this.isBusy || world.watch.lost.length >= LOSSES_MAX) return;
    const copy = world.copyOf(node);
    world.trace.step(`${copy.name} starts`);
    // Count the clone as a lost disk, because peers may mistake it for the original.
    const at = world.watch.lost.push(copy) - 1;
    this.possiblyStale.add(node);
    this.cloned.add(node);
    const throwAway = (why: string) => {
      if (!copy.isRunning) return;
      copy.kill();
      world.watch.lost[at] = copy.inventory();
      copy.burn();
      world.trace.step(`${copy.name} ${why}`);
    };
    copy.onEnd = (problem) => throwAway(`exits: ${problem?.message}`);
    copy.start().catch((error: Error) => throwAway(`does not start: ${error.message}`));
    operator.later(() => throwAway('is switched off'));
  }

  flipBit(): void {
    const { world, chance } = this;
    const machine = chance.pick(world.machines) as SimMachine;
    const blob = chance.pick(world.watch.damageable(machine));
    if (blob === undefined) return;
    world.watch.damage(machine, blob, chance);
    world.trace.step(`a bit of ${blob} flips at ${machine.name}`);
  }

  /** Cancels a pending disk loss whose machine has not become safe yet. */
  spare(): void {
    this.cancelDiskLoss?.();
    this.cancelDiskLoss = undefined;
  }

  async untilDrained(): Promise<void> {
    const { time } = this.world;
    const end = time.now + DRAIN_MAX_MS;
    while (this.draining !== undefined && this.operator.failures.length === 0) {
      const { name } = this.draining;
      if (time.now > end)
        throw new InvariantViolation(
          'a drain ends',
          `${name} cannot finish its drain although all machines are running`,
          [name],
        );
      await time.sleep(1000);
      await this.operator.mendAll();
      this.acceptLeftovers();
    }
  }

  /** Accepts the leftovers that have arisen during the drain, as an operator who sees it waiting would. */
  private acceptLeftovers(): void {
    const node = this.draining;
    if (!node?.isServing || !node.services.status.report({ admin: true }).drain?.waiting?.includes('--accept ')) return;
    node.command('drain', { accept: DRAIN_LEFTOVER_NAMES }).catch(() => {});
  }

  /**
   * Revokes most of the nodes that lost their disks, as operators would: a member that never reports blocks all
   * deletions.
   */
  async revokeBurnt(): Promise<void> {
    for (const node of this.destroyed.splice(0).filter(() => this.chance.is(0.8))) await this.revoke(node);
  }

  /** Revokes the others too. Until then, the repository cannot know whether they have files for it. */
  async revokeOverlooked(): Promise<void> {
    for (const node of this.unrevoked) await this.revoke(node);
  }

  private async revoke(node: NodeMachine): Promise<void> {
    const { coordinator, trace } = this.world;
    try {
      await coordinator.ask(() => coordinator.running.revoke(node.key.peerId, 'it has burnt down', true));
      this.unrevoked.delete(node);
      trace.step(`${node.name} is revoked`);
    } catch (error) {
      // A rebuilt coordinator may not know the node.
      if (!isDomainError(error)) throw error;
    }
  }

  private get isBusy(): boolean {
    return this.draining !== undefined || this.cancelDiskLoss !== undefined;
  }

  private whenSafe(machine: SimMachine, nodes: readonly NodeMachine[], burn: () => void): void {
    const { time, watch } = this.world;
    if (this.isBusy || watch.lost.length >= LOSSES_MAX) return;
    this.cancelDiskLoss = time.every(POLL_MS, () => {
      if (!machine.isRunning || !nodes.every((node) => node.isServing && node.isAllSafe)) return;
      this.spare();
      // Spare the last intact copy of a corrupted blob: nodes cannot detect a bit flip before they reread the file.
      if (watch.hasLastWholeCopy(machine)) return;
      watch.lost.push(machine.inventory());
      burn();
    });
  }

  private handleExit(node: NodeMachine, problem: Error | undefined): void {
    const { world, operator } = this;
    // The node was stopped during its drain, and resumes it at the next start.
    if (isDomainError(problem, 'drain/interrupted')) return;
    if (problem === undefined && node === this.draining) {
      world.watch.drained(node);
      world.trace.step(`${node.name} has its receipt, and its disk is wiped`);
      // The clone's start cannot be told from a resumption, so the node may still count as a member (decision 135).
      if (this.cloned.has(node)) this.unrevoked.add(node);
      this.draining = undefined;
      operator.replace(node);
    } else if (
      isDomainError(problem) &&
      STALE_FOLDER_ERROR_CODES.includes(problem.code) &&
      this.possiblyStale.has(node)
    ) {
      world.trace.step(`${node.name} exits: ${problem.message}`);
      node.kill();
      node.rejoin();
      operator.startLater(node, 'was told to rejoin');
    } else {
      const promise = node === this.draining ? 'a drain ends well' : 'a node keeps running';
      operator.failures.push(new InvariantViolation(promise, `${node.name} exits: ${problem?.message}`, [node.name]));
    }
  }
}

/** Whether the backup was taken after the node joined. An earlier backup restores a standalone node. */
function wasMember({ folder }: SimMachineBackup): boolean {
  return existsSync(join(folder, 'peers.json'));
}
