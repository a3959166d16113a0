/**
 * A simulated machine that runs the coordinator and its repository. Requests call its services directly, without a
 * socket.
 */
import {
  type Coordinator,
  type CoordinatorDeps,
  createCoordinator,
  type ExposedCoordinatorServices,
} from '../../coordinator/coordinator.js';
import { COORDINATOR_OPTIONS, type CoordinatorOptions } from '../../coordinator/options.js';
import { loadConfig } from '../../protocol/runtime/config/config.js';
import { DataFolder } from '../../protocol/runtime/data-folder.js';
import type { NodeKey } from '../../protocol/trust/identity.js';
import { type SimEnvironment, SimMachine, SimUnavailableError } from './machine.js';
import { initSimDataFolder } from './node-machine.js';
import type { SimRandom } from './random.js';
import type { SimulatedEtcd } from './standby/etcd.js';

const DEFAULTS = loadConfig(COORDINATOR_OPTIONS, { environment: {}, environmentPrefix: 'NOTHING_', flags: {} });

export class CoordinatorMachine extends SimMachine {
  createDoor: NonNullable<CoordinatorDeps['createDoor']> = (_deps, { listen }) => ({ address: `http://${listen}` });
  etcd: SimulatedEtcd | undefined;
  private coordinator: Coordinator | undefined;

  constructor(
    name: string,
    address: string,
    readonly key: NodeKey,
    world: SimEnvironment,
    chance: SimRandom,
    private readonly options: Partial<CoordinatorOptions> = {},
    /** Enrolment data. If given, the machine starts as a standby. */
    enrolment?: string,
  ) {
    super(name, address, world, chance);
    initSimDataFolder(
      this.folder,
      'coordinator',
      key,
      chance,
      enrolment === undefined ? {} : { fromKey: true, enrolment },
    );
  }

  get parts(): ExposedCoordinatorServices {
    return this.running.parts;
  }

  get running(): Coordinator {
    if (this.coordinator === undefined) throw new SimUnavailableError(`${this.name} is not running`);
    return this.coordinator;
  }

  async start(): Promise<void> {
    const process = await this.begin();
    const options: CoordinatorOptions = {
      ...DEFAULTS,
      dataFolder: this.folder,
      networkName: 'simulated',
      listen: `${this.address}:8070`,
      'lobby.listen': [`/ip4/${this.address}/tcp/4071`],
      'network.listen': [`/ip4/${this.address}/tcp/4070`],
      'repository.minFreeBytes': 0,
      'repository.capacityBytes': 2 ** 40,
      // The dashboard is unused, and its writes would change the course of every seed.
      'dashboard.enabled': false,
      ...this.options,
    };
    const { logger: log, hasher: _hasher, ...surroundings } = this.surroundings(process);
    const coordinator = await process.answer(
      createCoordinator(options, {
        ...surroundings,
        folder: DataFolder.open(this.folder, 'coordinator').lock(new Date(process.clock.now()).toISOString()),
        key: this.key,
        log,
        fetch: () => Promise.reject(new Error('fetch is not available in the simulator')),
        createDoor: this.createDoor,
        leaderKey: this.etcd?.clientOf(this.name, process.clock, options['etcd.leaseSeconds'] * 1000),
      }),
    );
    await process.answer(coordinator.start());
    this.coordinator = coordinator;
  }

  /** Recreates the data folder from the saved key, as `galaxy-coordinator init` does. */
  makeFromKey(): void {
    initSimDataFolder(this.folder, 'coordinator', this.key, this.chance, { fromKey: true });
  }

  ask<T>(work: (parts: ExposedCoordinatorServices) => Promise<T>): Promise<T> {
    return this.command(({ parts }) => work(parts));
  }

  /** Runs an operator command. Like the control socket, it first waits for any role change to finish. */
  command<T>(work: (coordinator: Coordinator) => Promise<T>): Promise<T> {
    const { process, coordinator } = this;
    if (process === undefined || coordinator === undefined)
      return Promise.reject(new SimUnavailableError(`${this.name} is not running`));
    return process.answer(coordinator.settled().then(() => work(coordinator)));
  }

  protected override end(notifiesPeers: boolean): void {
    super.end(notifiesPeers);
    this.coordinator = undefined;
  }
}
