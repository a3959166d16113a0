/** Simulator fixture for scripted standby tests. After each test it checks that no acknowledged change was lost. */
import { vi } from 'vitest';
import type { CoordinatorMachine } from '../sim/coordinator-machine.js';
import { SimScenarioDriver } from '../sim/mutations/scenario.js';
import type { NodeMachine } from '../sim/node-machine.js';
import { AcknowledgedDirectoryChanges } from '../sim/standby/acknowledgements.js';
import { CoordinatorPair } from '../sim/standby/pair.js';
import { SimCluster, type SimClusterOptions } from '../sim/world.js';

export interface StandbyFixture {
  world: SimCluster;
  scene: SimScenarioDriver;
  pair: CoordinatorPair;
  done: AcknowledgedDirectoryChanges;
  first: CoordinatorMachine;
  nodes: [NodeMachine, NodeMachine, NodeMachine, ...NodeMachine[]];
}

export function withStandbyFixture(
  play: (stage: StandbyFixture) => Promise<void>,
  options: Partial<SimClusterOptions> & { etcd?: boolean } = {},
) {
  return async () => {
    const world = await SimCluster.create({ seed: 'standby', nodes: 3, ...options });
    try {
      const pair = new CoordinatorPair(world, options.etcd);
      const [scene, done] = [new SimScenarioDriver(world, undefined), new AcknowledgedDirectoryChanges(world)];
      await world.found();
      await play({
        world,
        scene,
        pair,
        done,
        first: world.coordinator,
        nodes: [...world.nodes] as StandbyFixture['nodes'],
      });
      await world.until(done.check());
      await scene.check();
    } finally {
      vi.restoreAllMocks();
      await world.end();
    }
  };
}
