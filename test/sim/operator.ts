/** Does what people do about a fault after a while: starts machines again, mends lines, lets new nodes join. */
import { isDomainError } from '../../protocol/runtime/errors.js';
import type { Chance } from './chance.js';
import { Broken } from './checks.js';
import { Gone, type Machine } from './machine.js';
import type { NodeMachine } from './node-machine.js';
import type { World } from './world.js';

const LASTS_MS = 45_000;

export class Operator {
  /** What went wrong where nobody waited for it. */
  readonly failures: unknown[] = [];
  /** The ends of the faults that are on. */
  private readonly mending = new Set<() => void>();
  private readonly underWay = new Set<Promise<unknown>>();
  /** Nodes that could not join at their first try. */
  private readonly joining = new Set<NodeMachine>();

  constructor(
    private readonly world: World,
    private readonly chance: Chance,
  ) {}

  later(mend: () => void): void {
    const once = () => {
      if (this.mending.delete(once)) mend();
    };
    this.mending.add(once);
    this.world.time.after(this.chance.wait(LASTS_MS), once);
  }

  /** `mendAll` waits for it. */
  watch(work: Promise<unknown>): void {
    const watched: Promise<unknown> = work
      .catch((error: unknown) => this.failures.push(error))
      .then(() => this.underWay.delete(watched));
    this.underWay.add(watched);
  }

  startLater(machine: Machine, why: string): void {
    const { world } = this;
    world.trace.step(`${machine.name} ${why}`);
    this.later(() => {
      if (machine.isRunning || !world.machines.includes(machine)) return;
      // A node can die between its receipt and its exit. Starting it would make it serve again (docs/operate/draining.md).
      const drained = world.nodes.find((node) => node === machine && node.hasReceipt);
      if (drained !== undefined) return world.onEnd(drained, undefined);
      world.trace.step(`${machine.name} starts`);
      this.watch(this.start(machine));
    });
  }

  /** A new node takes the place of one that is gone for good. */
  replace(node: NodeMachine): void {
    const { world } = this;
    node.burn();
    world.remove(node);
    this.joining.delete(node);
    const next = world.addNode(world.options.successorOf?.(node));
    this.watch(
      world.join(next).catch((error: unknown) => {
        // It was killed meanwhile, or the coordinator is away: it joins when it can.
        if (!(error instanceof Gone) && !isDomainError(error)) throw error;
        this.joining.add(next);
      }),
    );
  }

  /** Afterwards all machines run and all lines work. */
  async mendAll(): Promise<void> {
    while (this.mending.size + this.underWay.size > 0) {
      for (const mend of [...this.mending]) mend();
      await Promise.all(this.underWay);
    }
  }

  async joinAll(): Promise<void> {
    for (const node of this.joining) {
      // The node stored its credential before its first try failed.
      if (node.isServing && !node.parts.neighbours.isAlone) continue;
      await this.world.join(node).catch((error: unknown) => {
        if (!isDomainError(error)) throw error;
        throw new Broken('a new node joins', `${node.name} is told: ${error.message}`, [node.name, 'coordinator']);
      });
    }
    this.joining.clear();
  }

  private async start(machine: Machine): Promise<void> {
    try {
      await machine.start();
    } catch (error) {
      if (!machine.isRunning) return;
      if (!isDomainError(error, 'store/full')) throw error;
      machine.kill();
      this.startLater(machine, 'finds no room to start');
    }
  }
}
