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

  it('are merged by a home that dies as soon as it has stored them', () =>
    playScript({
      nodes: 3,
      async play(scene) {
        const { world } = scene;
        const [former, home] = [scene.node('Uppsala'), scene.node('Freiburg')];
        const anna = await scene.user('anna', former);
        const mend = scene.cutOff(former);
        anna.staysAt = former;
        // This change is stuck on the line, so that all of the upload travels in one piece later.
        await world.until(anna.newHistory());
        await scene.upload(anna);
        await scene.rehome(anna, home);
        anna.staysAt = home;
        await scene.upload(anna);
        await world.pass(5000);
        home.parts.log.onApplied(({ entries }) => entries.some(({ type }) => type === 'job.outcome') && home.kill());
        former.kill();
        await world.pass(60_000);
        mend();
        await scene.restart(former);
        await scene.until('the home has died', () => !home.isRunning);
        await scene.restart(home);
      },
    }));
});
