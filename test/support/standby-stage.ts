/** Simulator fixture for scripted standby tests. After each test it checks that no acknowledged change was lost. */
import { vi } from 'vitest';
import type { CoordinatorMachine } from '../sim/coordinator-machine.js';
import { Scene } from '../sim/mutations/scene.js';
import type { NodeMachine } from '../sim/node-machine.js';
import { Acknowledgements } from '../sim/standby/acknowledgements.js';
import { CoordinatorPair } from '../sim/standby/pair.js';
import { World, type WorldOptions } from '../sim/world.js';

export interface Stage {
  world: World;
  scene: Scene;
  pair: CoordinatorPair;
  done: Acknowledgements;
  first: CoordinatorMachine;
  nodes: [NodeMachine, NodeMachine, NodeMachine, ...NodeMachine[]];
}

export function staged(
  play: (stage: Stage) => Promise<void>,
  options: Partial<WorldOptions> & { etcd?: boolean } = {},
) {
  return async () => {
    const world = await World.create({ seed: 'standby', nodes: 3, ...options });
    try {
      const pair = new CoordinatorPair(world, options.etcd);
      const [scene, done] = [new Scene(world, undefined), new Acknowledgements(world)];
      await world.found();
      await play({ world, scene, pair, done, first: world.coordinator, nodes: [...world.nodes] as Stage['nodes'] });
      await world.until(done.check());
      await scene.check();
    } finally {
      vi.restoreAllMocks();
      await world.end();
    }
  };
}
