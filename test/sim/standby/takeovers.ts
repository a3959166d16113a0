/**
 * `npm run sim -- --standby`: two coordinators under partitions, crashes and mistaken promotions, while users work,
 * compete for names and change their credentials. Even seeds have etcd. A round may end with the permanent loss of the
 * active machine.
 */

import { joinNetwork } from '../../../node/peers/join.js';
import { isDomainError } from '../../../protocol/runtime/errors.js';
import { silentLogger } from '../../../protocol/runtime/logging/logger.js';
import { NodeKey } from '../../../protocol/trust/identity.js';
import { OLDEST_SUPPORTED_PEER_VERSION } from '../../../protocol/wire/versions.js';
import { MemoryStore } from '../../support/memory-store.js';
import { InvariantViolation } from '../checks.js';
import type { CoordinatorMachine } from '../coordinator-machine.js';
import { type SimMachine, SimProcess, SimUnavailableError } from '../machine.js';
import { SimScenarioDriver } from '../mutations/scenario.js';
import { SimOperator } from '../operator.js';
import { SimRandom } from '../random.js';
import type { SimulationOptions, SimulationReport } from '../simulation.js';
import type { SimUser } from '../user.js';
import { SimCluster } from '../world.js';
import { AcknowledgedDirectoryChanges, checkStandbyCopy } from './acknowledgements.js';
import { CoordinatorPair } from './pair.js';

const ROUND_MS = 150_000;
const FAULT_EVERY_MS = 15_000;

export async function simulateTakeovers(options: SimulationOptions): Promise<SimulationReport> {
  const { seed, minutes } = options;
  const chance = new SimRandom(`${seed} takeovers`);
  const nodes = options.nodes ?? chance.int(3, 6);
  const world = await SimCluster.create({ ...options, nodes, seed: String(seed) });
  const { time, trace } = world;
  const report = (): SimulationReport => ({
    seed,
    nodes,
    digest: trace.digest(),
    steps: trace.steps,
    events: time.events,
    simulatedMs: Math.round(time.now),
  });
  try {
    const run = new TakeoverRun(world, new CoordinatorPair(world, seed % 2 === 0), chance);
    await run.found();
    while (time.now < minutes * 60_000) await run.round();
    return report();
  } catch (error) {
    if (!(error instanceof InvariantViolation)) throw error;
    const lastWords = Object.fromEntries(error.machines.map((name) => [name, trace.lastWords(name)]));
    return { ...report(), broken: { promise: error.promise, what: error.what, at: trace.steps, lastWords } };
  } finally {
    await world.end();
  }
}

class TakeoverRun {
  private readonly scene: SimScenarioDriver;
  private readonly operator: SimOperator;
  private readonly acknowledged: AcknowledgedDirectoryChanges;
  private readonly users: SimUser[] = [];
  private names = 0;

  constructor(
    private readonly world: SimCluster,
    private readonly pair: CoordinatorPair,
    private readonly chance: SimRandom,
  ) {
    this.scene = new SimScenarioDriver(world, undefined);
    this.operator = new SimOperator(world, chance);
    this.acknowledged = new AcknowledgedDirectoryChanges(world);
  }

  async found(): Promise<void> {
    await this.world.found();
    for (const node of this.world.nodes.slice(0, 2))
      this.users.push(await this.scene.user(`user-${this.users.length}`, node));
    await this.pair.enrol();
  }

  async round(): Promise<void> {
    const { world, pair, operator, chance } = this;
    const timers = [
      world.time.every(FAULT_EVERY_MS, () => this.fault()),
      world.time.every(7000, () => this.competeForName()),
      world.time.every(3100, () => this.changeCredentials()),
      world.time.every(ROUND_MS * 0.6, () => this.joinAndRevoke()),
      world.time.every(9000, () => this.attempt(this.pick(this.users).act())),
    ];
    await world.pass(ROUND_MS);
    for (const cancel of timers) cancel();
    const lost = chance.is(0.4) ? world.coordinator : undefined;
    if (lost !== undefined) pair.lose(lost);
    await world.until(operator.mendAll());
    if (lost !== undefined) await this.replace();
    for (const failure of operator.failures) throw failure;
    await world.pass(40_000);
    await pair.untilFollowing();
    await world.until(this.acknowledged.check());
    await world.until(this.acknowledged.signUp(`name-${++this.names}`, this.pick(world.nodes)));
    await this.scene.check();
    await pair.untilFollowing();
    checkStandbyCopy(world, pair.standby);
    const { notice } = world.coordinator.running.status();
    if (notice?.includes('restored'))
      throw new InvariantViolation('only a promotion begins a term', notice, [world.coordinator.name]);
    world.trace.step('all invariants were checked');
  }

  private async replace(): Promise<void> {
    const { world, pair } = this;
    const survivor = this.pick(world.coordinators);
    if (pair.etcd === undefined) await world.until(pair.promote(survivor));
    await world.pass(90_000);
    world.coordinator = survivor;
    await world.until(survivor.running.removeStandby());
    await pair.enrol();
  }

  private fault(): void {
    const { world, pair, operator, chance } = this;
    const kind = chance.float();
    if (kind < 0.35) this.partition();
    else if (kind < 0.65) this.attempt(pair.promote(this.pick(world.coordinators)));
    else if (kind < 0.75 && pair.etcd !== undefined) this.cut([pair.etcd], world.coordinators);
    else {
      const machine = this.pick<SimMachine>(chance.is(0.7) ? world.coordinators : world.nodes);
      if (!machine.isRunning) return;
      if (chance.is(0.5)) machine.kill();
      else machine.cutPower();
      operator.startLater(machine, 'crashes');
    }
  }

  /** Partitions the coordinators from each other. Every other machine joins one side or still reaches both. */
  private partition(): void {
    const { world, pair, chance } = this;
    const sides: { name: string }[][] = world.coordinators.map((one) => [one]);
    const places = chance.is(0.6) ? 2 : 3;
    for (const machine of [...world.nodes, ...(pair.etcd ? [pair.etcd] : [])])
      sides[chance.int(0, places)]?.push(machine);
    this.cut(sides[0] ?? [], sides[1] ?? []);
  }

  private cut(some: readonly { name: string }[], others: readonly { name: string }[]): void {
    const { network, trace } = this.world;
    const set = (how: 'cut' | 'mend') => {
      trace.step(`${how}: ${[some, others].map((side) => side.map(({ name }) => name).join(', ')).join(' | ')}`);
      for (const { name: one } of some) {
        for (const { name: other } of others) {
          network[how](one, other);
          network[how](other, one);
        }
      }
    };
    set('cut');
    this.operator.later(() => set('mend'));
  }

  private competeForName(): void {
    const name = `name-${++this.names}`;
    for (const node of this.world.nodes) if (this.chance.is(0.6)) this.attempt(this.acknowledged.signUp(name, node));
  }

  private changeCredentials(): void {
    const { acknowledged, chance } = this;
    const account = chance.pick(acknowledged.accounts);
    if (account === undefined || account.isBusy) return;
    account.isBusy = true;
    const change = chance.is(0.5) ? acknowledged.changePassword(account) : acknowledged.revokeKey(account);
    this.attempt(change.finally(() => Object.assign(account, { isBusy: false })));
  }

  /**
   * Each coordinator is asked to admit a node and to revoke it again. The node never registers, so no majority changes.
   */
  private joinAndRevoke(): void {
    const { world, chance } = this;
    const join = async (machine: CoordinatorMachine) => {
      const { line } = await machine.command((coordinator) => coordinator.invite({ name: 'Visitors' }));
      const key = await NodeKey.fromSeed(chance.bytes(32));
      const { clock, signal } = new SimProcess(world.time, { offsetMs: 0 });
      const createHost = world.network.hosts('visitor', signal, () => true);
      const deps = { key, store: new MemoryStore(), clock, log: silentLogger, createHost };
      const { nodeNumber } = await joinNetwork(
        deps,
        line,
        { listen: [], announce: [], publicUrl: null, oldest: OLDEST_SUPPORTED_PEER_VERSION },
        () => {},
      );
      await this.acknowledged.revokeNode({ name: `node ${nodeNumber}`, key }, machine);
    };
    for (const machine of world.coordinators) this.attempt(join(machine));
  }

  /** Runs a request in the background, ignoring the errors that a fault can cause. */
  private attempt(work: Promise<unknown>): void {
    this.operator.watch(
      work.catch((error: unknown) => {
        if (!(error instanceof SimUnavailableError) && !isDomainError(error)) throw error;
      }),
    );
  }

  private pick<T>(all: readonly T[]): T {
    return this.chance.pick(all) as T;
  }
}
