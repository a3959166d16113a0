/** Runs that keep only their marked outputs. The random runs add crashes and equal bytes (incidents/intermediates.ts). */
import { expect, it } from 'vitest';
import { isIntermediate } from '../../../protocol/account/intermediates.js';
import { DATASET_COPY_AFTER_PURGE_MS_MAX } from '../../../protocol/deletion/decision.js';
import { computeTextBlobId } from '../../sim/executor.js';
import { buildStudyWorkflow, computeStudyOutputs, PAUSE_STEP } from '../../sim/incidents/intermediates.js';
import { getFirstHistoryId, runSimScenario, type SimScenarioDriver } from '../../sim/mutations/scenario.js';
import type { NodeMachine } from '../../sim/node-machine.js';
import { INTERMEDIATE_PURGE_TASK } from '../../sim/task-faults.js';
import type { SimUser } from '../../sim/user.js';

const READS = 'reads\n';
const { first, second, result } = computeStudyOutputs(READS);

/** Starts a run, and waits at its pause. */
async function startStudy(scene: SimScenarioDriver, user: SimUser, at: NodeMachine) {
  const { world } = scene;
  const input = await scene.dataset(user, READS);
  const key = await world.until(user.ask('creates a key', ({ accounts }, account) => accounts.keys.create(account)));
  const post = async (path: string, body: object) =>
    (await world.until(scene.web?.call('POST', path, { key, body, at }) ?? Promise.reject())).body as { id: string };
  const invoke = async (workflow: object) =>
    post(`/api/workflows/${(await post('/api/workflows', { workflow })).id}/invocations`, {
      history_id: getFirstHistoryId(user),
      inputs: { 0: { src: 'hda', id: input } },
      keep_only_marked_outputs: true,
    });
  const { id } = await invoke(buildStudyWorkflow());
  const listKeepers = (text: string) =>
    world.machines.filter((machine) => machine.hasBlob(computeTextBlobId(text))).map(({ name }) => name);
  await scene.until('the run reaches its pause', () => listKeepers(second).length > 0);
  await world.pass(5000);
  const listStates = () =>
    world.until(
      user.ask('looks', async ({ log, replication }, account) => {
        const view = await log.view(account);
        const datasets = [...view.list('dataset')].filter(isIntermediate);
        return Promise.all(
          datasets.map(async (one) => (one.purged ? 'purged' : (await replication.durability(view, one)).state)),
        );
      }),
    );
  const resume = () =>
    world.until(
      user.ask('continues', (_, account, node) =>
        node.services.domain.invocations.review(account, id, PAUSE_STEP, true),
      ),
    );
  const untilPurged = async () => {
    for (let wait = 0; wait < 100 && (await listStates()).some((state) => state !== 'purged'); wait++)
      await world.pass(5000);
    expect(new Set(await listStates())).toEqual(new Set(['purged']));
  };
  return { invoke, listKeepers, listStates, resume, untilPurged };
}

it('purges once the result has its copies, and leaves only three copies of it and of the input after the hour', () =>
  runSimScenario({
    nodes: 2,
    hasWeb: true,
    async play(scene) {
      const { world } = scene;
      const home = scene.node('Uppsala');
      home.tasks.failsUntilReported.add(INTERMEDIATE_PURGE_TASK);
      const study = await startStudy(scene, await scene.user('anna', home), home);
      // This comes before the next write, whose response does not wait for all copies of its entries.
      expect(home.isAllSafe).toBe(true);
      const unmarked = JSON.stringify(buildStudyWorkflow()).replace('workflow_outputs', 'other');
      expect(await study.invoke(JSON.parse(unmarked))).toMatchObject({
        err_msg: expect.stringContaining('marks no outputs'),
      });

      const setPaused = (value: boolean) => world.until(home.command('option', { name: 'replication.paused', value }));
      await setPaused(true);
      await study.resume();
      await world.pass(120_000);
      expect(study.listKeepers(result)).toEqual(['Uppsala']);
      expect(await study.listStates()).toEqual(['recomputable', 'recomputable']);
      await setPaused(false);
      await study.untilPurged();
      expect(home.tasks.resumed).toContain(INTERMEDIATE_PURGE_TASK);

      await world.pass(DATASET_COPY_AFTER_PURGE_MS_MAX - 60_000);
      expect([first, second].map(study.listKeepers)).toEqual([['Uppsala'], ['Uppsala']]);
      await world.pass(5 * 60_000);
      expect([READS, first, second, result].map((text) => study.listKeepers(text).length)).toEqual([3, 0, 0, 3]);
    },
  }));

it('drains a home without copying its intermediates, and the run ends with the same result', () =>
  runSimScenario({
    nodes: 3,
    hasWeb: true,
    async play(scene) {
      const home = scene.node('Uppsala');
      const study = await startStudy(scene, await scene.user('anna', home), home);
      await scene.drain(home);
      expect([first, second].flatMap(study.listKeepers)).toEqual([]);
      expect(await study.listStates()).toEqual(['recomputable', 'recomputable']);
      await study.resume();
      await study.untilPurged();
      expect(study.listKeepers(result)).toHaveLength(3);
    },
  }));

it('purges for a local-only account whose institution has one node, and deletes the files after a restart', () =>
  runSimScenario({
    nodes: 2,
    hasWeb: true,
    async play(scene) {
      const { world } = scene;
      const home = scene.node('Uppsala');
      const anna = await scene.user('anna', home);
      await world.until(home.command('user-local-only', { login: 'anna', localOnly: true }));
      anna.isLocalOnly = true;
      await world.pass(5000);
      const study = await startStudy(scene, anna, home);
      await study.resume();
      await study.untilPurged();
      for (const machine of world.machines) machine.kill();
      await world.pass(DATASET_COPY_AFTER_PURGE_MS_MAX);
      await world.until(Promise.all([world.coordinator, ...world.nodes].map((machine) => machine.start())));
      await scene.until('the files are gone', () => [first, second].flatMap(study.listKeepers).length === 0);
      expect(study.listKeepers(result)).toEqual(['Uppsala']);
    },
  }));
