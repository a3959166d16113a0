/** Minimal scenarios that reproduce past bugs. They contain no assertions; the invariant checks detect the bugs. */

import { SMALL_BLOB_BYTES_MAX } from '../../../protocol/blobs/blob-index.js';
import type { NodeMachine } from '../node-machine.js';
import { checkRepositoryComplete } from '../repository-check.js';
import { checkRiskReports, strandAndCheck } from '../risk-check.js';
import { getFirstHistoryId, type SimScenario, type SimScenarioDriver } from './scenario.js';

/** Builds a scenario with three nodes and the user Anna, whose home is the first. */
function withAnna(
  play: (scene: SimScenarioDriver, fixture: Awaited<ReturnType<typeof createFixture>>) => Promise<void>,
): SimScenario {
  return { nodes: 3, play: async (scene) => play(scene, await createFixture(scene)) };
}

async function createFixture(scene: SimScenarioDriver) {
  const [home, second, third] = [scene.node('Uppsala'), scene.node('Freiburg'), scene.node('Lyon')];
  return { world: scene.world, anna: await scene.user('anna', home), home, second, third };
}

/**
 * Builds a scenario in which Bea has imported a file of Anna's without reading it. Bea's node offers no space for
 * replicas, so it has no copy by chance.
 */
function withImport(
  before: (node: NodeMachine) => Promise<unknown>[],
  after: (scene: SimScenarioDriver, fixture: Awaited<ReturnType<typeof createFixture>>) => Promise<void>,
): SimScenario {
  return {
    nodes: 3,
    hasWeb: true,
    setups: { Lyon: { options: { 'storage.capacityBytes': 1 } } },
    play: async (scene) => {
      const fixture = await createFixture(scene);
      const bea = await scene.user('bea', fixture.third);
      await scene.world.until(Promise.all(before(fixture.third)));
      bea.isLocalOnly = fixture.third.services.core.placement.isLocalOnly(bea.account ?? '');
      await scene.dataset(fixture.anna);
      await scene.importHistory(fixture.anna, bea);
      await after(scene, fixture);
    },
  };
}

const makeBeaLocalOnly = (node: NodeMachine) => node.command('user-local-only', { login: 'bea', localOnly: true });
const setMinFreeBytes = (node: NodeMachine, value: number) =>
  node.command('option', { name: 'storage.minFreeBytes', value });

/** Starts the node up to three times, as a service manager would. Returns false if it keeps exiting. */
async function supervise(scene: SimScenarioDriver, node: NodeMachine): Promise<boolean> {
  node.onEnd = () => node.kill();
  for (let starts = 0; starts < 3; starts++) {
    await scene.restart(node);
    await scene.world.pass(20_000);
    if (node.isRunning) return true;
  }
  return false;
}

/** Builds a scenario in which Anna's work stays on her paused home, which is killed or hands her over. */
function withStrandedWork(kills: boolean): SimScenario {
  return withAnna(async (scene, { world, anna, home }) => {
    await strandAndCheck(world, [anna], kills);
    if (kills) await scene.restart(home);
    await world.until(home.command('option', { name: 'replication.paused', value: false }));
  });
}

/** Builds a scenario in which Anna's home is killed after a dataset's record has been copied, but not its file. */
function withStrandedFile(): SimScenario {
  return withAnna(async (scene, { world, anna, home, second }) => {
    await world.until(home.command('option', { name: 'replication.maxBytesPerSecond', value: 100_000 }));
    await scene.dataset(anna, 'ACGT\n'.repeat(190_000));
    await world.pass(2000);
    home.kill();
    await scene.rehome(anna, second);
    await world.pass(20_000);
    await checkRiskReports(world);
    await scene.restart(home);
  });
}

export const MUTATION_SCENARIOS = {
  'unreported-change': withStrandedWork(false),
  'unreported-file': withStrandedWork(true),
  'untold-change': withStrandedWork(true),
  'untold-file': withStrandedFile(),
  'moved-file-twice': withStrandedWork(false),
  'stranded-file-twice': withStrandedFile(),
  'upload-two-crashes': withAnna(async (scene, { world, anna, home, second }) => {
    home.runMs = 5000;
    await scene.upload(anna);
    await world.pass(2000);
    // Other nodes know the job, but its outcome stays only on the home's disk until the next home has timed the job
    // out.
    const reconnect = scene.cutOff(home);
    await world.pass(5000);
    home.kill();
    await scene.rehome(anna, second);
    await scene.restart(second);
    await world.pass(11 * 60_000);
    reconnect();
    await scene.restart(home);
  }),

  'lost-upload': withAnna(async (scene, { world, anna, home, second }) => {
    const reconnect = scene.cutOff(home);
    anna.staysAt = home;
    await world.until(anna.newHistory());
    anna.staysAt = undefined;
    await scene.rehome(anna, second);
    // With a slow disk, some upload is being accepted throughout the merge. No upload job finishes before the restart.
    second.diskMs = { min: 50, max: 50 };
    second.runMs = 60_000;
    // Fill all job slots, because the bug does not affect an upload that starts immediately.
    for (let count = 0; count < 8; count++) await scene.upload(anna);
    let isMerging = false;
    second.parts.log.onApplied(({ own }) => {
      isMerging ||= !own;
    });
    reconnect();
    await scene.until('the merge begins', () => isMerging);
    const uploads = Array.from({ length: 40 }, (_, index) =>
      world.time.sleep(index * 25).then(() => anna.upload(getFirstHistoryId(anna))),
    );
    await world.until(Promise.all(uploads));
    second.runMs = 100;
    await scene.restart(second);
  }),

  'replaced-result': {
    ...withAnna(async (scene, { world, anna, home, second }) => {
      const input = await scene.dataset(anna);
      home.runMs = 10_000;
      const { output } = await scene.run(anna, 'fragile', input);
      await world.pass(5000);
      const reconnect = scene.cutOff(home);
      anna.staysAt = home;
      await scene.keepResult(anna, output);
      await scene.rehome(anna, second);
      anna.staysAt = second;
      if ((await scene.result(anna, output)).state !== 'error') throw new Error('the second run did not fail');
      reconnect();
      await world.pass(30_000);
    }),
    setups: {
      Uppsala: { tools: [{ id: 'fragile' }] },
      Freiburg: { tools: [{ id: 'fragile' }], failingTools: ['fragile'] },
    },
  },

  'lost-writer': {
    ...withAnna(async (scene, { world, anna, home, second }) => {
      scene.cutOff(home, [second, world.coordinator]);
      await scene.rehome(anna, second);
      await world.pass(60_000);
      anna.staysAt = home;
      await scene.dataset(anna);
      await scene.untilSafe(anna, home);
      scene.lose(home);
    }),
    nodes: 4,
  },

  'safe-word': withAnna(async (scene, { world, anna, home }) => {
    home.runMs = 100;
    const run = async () => {
      await world.pass(5000);
      await world.until(anna.runTool(getFirstHistoryId(anna)));
      await world.pass(5000);
    };
    await scene.upload(anna);
    await run();
    // The second job's output blob is already replicated, but its log entries are not.
    const reconnect = scene.cutOff(home);
    anna.staysAt = home;
    await world.until(anna.runTool(getFirstHistoryId(anna)));
    world.time.after(2000, () => home.isRunning && reconnect());
    await scene.untilSafe(anna, home);
    scene.lose(home);
    await world.pass(30_000);
  }),

  'tus-then-drain': withAnna(async (scene, { anna, home }) => {
    await scene.send(anna);
    await scene.drain(home);
  }),

  'drain-race': withAnna(async (scene, { world, home, second, third }) => {
    const reconnect = scene.cutOff(world.coordinator, [second, third]);
    await scene.restart(world.coordinator);
    await scene.drain(home, () => world.pass(20_000).then(reconnect));
  }),

  'restored-node': withAnna(async (scene, { world, anna, home }) => {
    const backup = home.backUp();
    await scene.restart(home);
    await scene.upload(anna);
    await world.pass(20_000);
    scene.putBack(home, backup);
    await world.pass(20_000);
    if (await supervise(scene, home)) return;
    home.rejoin();
    await scene.restart(home);
  }),

  'cloned-holder': {
    nodes: 2,
    async play(scene) {
      const { world } = scene;
      const [home, holder] = [scene.node('Uppsala'), scene.node('Freiburg')];
      const anna = await scene.user('anna', home);
      // The file waits for its second copy, so the home sends it to the first process that has the holder's key.
      const heal = scene.cutOff(home, [holder]);
      await world.pass(60_000);
      await scene.dataset(anna);
      const copy = world.copyOf(holder);
      copy.onEnd = () => copy.kill();
      await world.until(Promise.allSettled([copy.start()]));
      await scene.until('the copy is rejected', () => !copy.isRunning);
      heal();
    },
  },

  'full-node-read': withAnna(async (scene, { world, anna, home }) => {
    await scene.upload(anna);
    await world.pass(5000);
    home.isFull = true;
    // This write is rejected, and the disk is still full when the final checks read the account.
    await world.until(Promise.allSettled([anna.newHistory()]));
  }),

  'full-node-upload': withAnna(async (scene, { world, anna, home }) => {
    home.runMs = 2000;
    await scene.upload(anna);
    await world.pass(1000);
    home.isFull = true;
    await world.pass(10_000);
    home.isFull = false;
  }),

  'write-in-hand-over': {
    ...withAnna(async (scene, { world, anna, home }) => {
      const write = await scene.program(anna);
      await scene.drain(home, async () => {
        for (const end = world.time.now + 5000; world.time.now < end;) await write();
      });
    }),
    hasWeb: true,
  },

  'stop-tail': withAnna(async (_scene, { world, anna, home }) => {
    // The second write is acknowledged while the first is still in transit to the log partners.
    anna.staysAt = home;
    await world.until(anna.newHistory());
    await world.until(anna.newHistory());
    await world.until(home.stop());
    await world.pass(10_000);
  }),

  'restored-coordinator': withAnna(async (scene, { world, anna, second, third }) => {
    const backup = world.coordinator.backUp();
    await scene.user('bob', second);
    await scene.rehome(anna, third);
    await scene.upload(anna);
    await world.pass(10_000);
    scene.putBack(world.coordinator, backup);
    await scene.restart(world.coordinator);
    await world.pass(60_000);
  }),

  'missed-file': withAnna(async (scene, { world, anna, home }) => {
    anna.staysAt = home;
    world.coordinator.kill();
    await scene.upload(anna);
    await world.pass(30_000);
    await scene.restart(world.coordinator);
    await checkRepositoryComplete(world);
  }),

  'restored-revocation': withAnna(async (scene, { world, third }) => {
    const backup = world.coordinator.backUp();
    third.kill();
    await scene.revoke(third);
    await world.pass(10_000);
    scene.putBack(world.coordinator, backup);
    await scene.restart(world.coordinator);
    await world.pass(30_000);
    await scene.restart(third);
  }),

  'folder-fsync': withAnna(async (scene, { world, anna, home }) => {
    const reconnect = scene.cutOff(home);
    anna.staysAt = home;
    await scene.upload(anna);
    // Also upload a larger file: a small one is recovered from the store even if its folder was not synced.
    await scene.upload(anna, `${'x'.repeat(SMALL_BLOB_BYTES_MAX)}\n`);
    await world.pass(2000);
    home.cutPower();
    reconnect();
    await scene.restart(home);
  }),

  'outcome-twice': withAnna(async (scene, { world, anna, home, second }) => {
    home.runMs = 5000;
    await scene.upload(anna);
    await world.pass(1000);
    await scene.rehome(anna, second);
    await world.pass(10_000);
    // An executor that registers again resends the outcomes that it has already delivered.
    await scene.restart(home);
  }),

  'late-account': withAnna(async (scene, { world, anna, home, second }) => {
    await scene.user('bob', second);
    await scene.upload(anna);
    await world.pass(2000);
    home.runMs = 30_000;
    await world.until(anna.runTool(getFirstHistoryId(anna)));
    await world.pass(1000);
    await scene.drain(home, async () => {
      // A move decided before the drain takes effect late: after the accounts were handed over, while the drain waits
      // for a job.
      await world.pass(10_000);
      const { directory, homes } = world.coordinator.parts;
      await world.until(directory.find('bob').then((bob) => bob && homes.move(bob, home.key.peerId, 'it was nearest')));
    });
  }),

  'lost-import': withImport(
    (node) => [makeBeaLocalOnly(node)],
    (scene, { anna, home }) => scene.erase(anna, home),
  ),

  'unasked-import': withImport(
    (node) => [makeBeaLocalOnly(node), setMinFreeBytes(node, Number.MAX_SAFE_INTEGER)],
    async (scene, { world, anna, home, third }) => {
      // Bea's node confirms the erasure while it has no space to fetch the file.
      await scene.erase(anna, home);
      await world.until(setMinFreeBytes(third, 0));
    },
  ),

  'replica-quota': withImport(
    () => [],
    async () => {},
  ),

  'uncompared-result': withAnna(async (scene, { world, anna, home }) => {
    await scene.volunteer(home, { lies: true, passesProbes: true });
    await scene.dataset(anna);
    home.runMs = 10_000;
    for (let count = 0; count < 12; count++) await world.until(anna.runTool(getFirstHistoryId(anna)));
    await scene.until('all jobs have ended', () => [...home.parts.jobs.watched.keeper.all()].length === 0);
  }),
} satisfies Record<string, SimScenario>;
