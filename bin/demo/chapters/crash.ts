/** Chapter 5: the node that she is on is killed while only it has something. */
import { ACCOUNT, type Chapter, PATIENCE, PROMISES, type Scene } from '../scene.js';
import { equal, eventually, pause } from '../waits.js';

const JOB_MS = 90_000;
export const LATE = 'written while copying was paused\n';
/** A home tells the coordinator each second how far it wrote; what nobody was told of yet, nobody can tell her. */
const TOLD_AFTER_MS = 2000;

export const crash: Chapter = {
  step: '5 crash',
  title: 'Her node dies',
  telling: (scene) =>
    `Copying is paused at the node she is on now (${scene.home()[1].place.name}), she makes one small dataset more, and then that node is killed with SIGKILL, as if its power were cut. Promised: within 15 s she works on at the third node with everything that was safe, and is told what waits.`,
  look: ({ network }) => [
    `the page that you signed in with as ${ACCOUNT.email}: it comes back by itself`,
    `${network.networkUrl}/peers  who is alive`,
  ],

  async play(scene: Scene): Promise<void> {
    const { network, visitor, hashes } = scene;
    const [id, home] = scene.home();
    const other = scene.other();
    let died = 0;
    await scene.check(crash, `copying is paused on ${home.place.name}; one more dataset is at risk there`, async () => {
      await scene.untilSafe(id);
      await home.command('config', 'set', 'replication.paused', 'true');
      const late = await visitor.paste(scene.history, LATE, { name: 'late' });
      const done = await visitor.waitForDataset(late.id, JOB_MS);
      equal(done.state, 'ok', done.misc_info);
      scene.dead = { id, place: home.place, late: late.id };
      await eventually('it is shown as at risk', JOB_MS, async () => (await home.status()).copies.atRisk.objects > 0);
      await pause(TOLD_AFTER_MS);
    });
    await scene.check(crash, `it is killed; she works on at ${other.place.name} with all that was safe`, async () => {
      died = performance.now();
      await home.program.killGroup();
      await scene.followed(() => visitor.currentHistory(), PROMISES.followAfterCrashMs * PATIENCE);
      equal(network.nodeAt(visitor.base)[1], other, 'where she is');
      equal((await visitor.currentHistory()).id, scene.history, 'another history');
      const seen = new Set((await visitor.contents(scene.history)).map((item) => item.id));
      for (const dataset of hashes.keys()) if (!seen.has(dataset)) throw new Error(`${dataset} is missing`);
      const seconds = ((performance.now() - died) / 1000).toFixed(1);
      scene.narrator.note(`back at work ${seconds} s after the kill (promised: 15 s)`);
    });
    await scene.check(crash, 'she is told what waits at the dead node', async () => {
      const status = await visitor.api<{ waitingElsewhere: { name: string; changes: number }[] }>('/api/node/status');
      const waiting = status.waitingElsewhere.find(({ name }) => name === home.place.name);
      if (waiting === undefined || waiting.changes < 1)
        throw new Error(`told: ${JSON.stringify(status.waitingElsewhere)}`);
    });
    await scene.check(crash, 'she goes on there', async () => {
      const meanwhile = await visitor.paste(scene.history, 'written on the third node\n', { name: 'meanwhile' });
      const done = await visitor.waitForDataset(meanwhile.id, JOB_MS);
      equal(done.state, 'ok', done.misc_info);
      hashes.set(done.id, (await visitor.download(done.id)).sha256);
    });
  },
};
