/**
 * A simulated operator who repairs each fault after a random delay: restarts machines, heals partitions and adds
 * replacement nodes.
 */
import { isDomainError } from '../../protocol/runtime/errors.js';
import { InvariantViolation } from './checks.js';
import { type SimMachine, SimUnavailableError } from './machine.js';
import type { NodeMachine } from './node-machine.js';
import type { SimRandom } from './random.js';
import type { SimCluster } from './world.js';

const MEAN_FAULT_DURATION_MS = 45_000;

export class SimOperator {
  /** Errors from background work that no caller awaited. */
  readonly failures: unknown[] = [];
  /** Repair callbacks of the currently active faults. */
  private readonly pendingRepairs = new Set<() => void>();
  private readonly inProgress = new Set<Promise<unknown>>();
  /** Nodes whose first attempt to join failed. */
  private readonly joining = new Set<NodeMachine>();

  constructor(
    private readonly world: SimCluster,
    private readonly chance: SimRandom,
  ) {}

  later(repair: () => void): void {
    const once = () => {
      if (this.pendingRepairs.delete(once)) repair();
    };
    this.pendingRepairs.add(once);
    this.world.time.after(this.chance.wait(MEAN_FAULT_DURATION_MS), once);
  }

  /** Tracks background work, so that `mendAll` waits for it and its error is recorded. */
  watch(work: Promise<unknown>): void {
    const watched: Promise<unknown> = work
      .catch((error: unknown) => this.failures.push(error))
      .then(() => this.inProgress.delete(watched));
    this.inProgress.add(watched);
  }

  startLater(machine: SimMachine, why: string): void {
    const { world } = this;
    world.trace.step(`${machine.name} ${why}`);
    this.later(() => {
      if (machine.isRunning || !world.machines.includes(machine)) return;
      // A node can die between its receipt and its exit. Starting it would make it serve again
      // (docs/operate/draining.md).
      const drained = world.nodes.find((node) => node === machine && node.hasReceipt);
      if (drained !== undefined) return world.onEnd(drained, undefined);
      world.trace.step(`${machine.name} starts`);
      this.watch(this.start(machine));
    });
  }

  /** Replaces a permanently lost node with a new one. */
  replace(node: NodeMachine): void {
    const { world } = this;
    node.burn();
    world.remove(node);
    this.joining.delete(node);
    const next = world.addNode(world.options.successorOf?.(node));
    this.watch(
      world.join(next).catch((error: unknown) => {
        // The new node was killed or the coordinator is down. `joinAll` retries later.
        if (!(error instanceof SimUnavailableError) && !isDomainError(error)) throw error;
        this.joining.add(next);
      }),
    );
  }

  /** Runs all pending repairs now, and waits until all machines run and all partitions are healed. */
  async mendAll(): Promise<void> {
    while (this.pendingRepairs.size + this.inProgress.size > 0) {
      for (const repair of [...this.pendingRepairs]) repair();
      await Promise.all(this.inProgress);
    }
  }

  async joinAll(): Promise<void> {
    for (const node of this.joining) {
      // The node stored its credential before its first attempt failed.
      if (node.isServing && !node.parts.neighbours.isAlone) continue;
      await this.world.join(node).catch((error: unknown) => {
        if (!isDomainError(error)) throw error;
        throw new InvariantViolation('a new node joins', `${node.name} got the error: ${error.message}`, [
          node.name,
          'coordinator',
        ]);
      });
    }
    this.joining.clear();
  }

  private async start(machine: SimMachine): Promise<void> {
    try {
      await machine.start();
    } catch (error) {
      if (!machine.isRunning) return;
      if (!isDomainError(error, 'store/full')) throw error;
      machine.kill();
      this.startLater(machine, 'cannot start because its disk is full');
    }
  }
}
