import { describe, it } from 'vitest';
import { playScript } from '../../sim/mends/scene.js';

describe('entries that the repository has', () => {
  it('reach a home that was down while their writer was drained, though everybody restarted', () =>
    playScript({
      nodes: 3,
      async play(scene) {
        const { world } = scene;
        const [former, home] = [scene.node('Uppsala'), scene.node('Freiburg')];
        const anna = await scene.user('anna', former);
        const mend = scene.cutOff(former);
        anna.staysAt = former;
        await scene.upload(anna);
        await scene.rehome(anna, home);
        await world.pass(40_000);
        home.kill();
        former.kill();
        mend();
        await scene.restart(world.coordinator);
        await scene.restart(former);
        await scene.drain(former);
        await scene.restart(world.coordinator);
        await scene.restart(home);
      },
    }));
});
