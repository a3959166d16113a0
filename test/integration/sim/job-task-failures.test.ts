/** Makes the tasks fail that run only when a job meets a rare event, and checks that each resumes and the job ends. */
import { afterEach, expect, it, vi } from 'vitest';
import { loadJobRules } from '../../../node/app/job-options.js';
import {
  COMPLETE_NODE_SETUP,
  delayHash,
  LENDING_NODE_OPTIONS,
  OFFLOADING_NODE_OPTIONS,
  runWithDifferingNodes,
} from '../../sim/differing-nodes.js';
import { computeTextBlobId, SimExecutor } from '../../sim/executor.js';
import { getFirstHistoryId, type SimScenarioDriver } from '../../sim/mutations/scenario.js';
import { DEFAULT_NODE_OPTIONS } from '../../sim/node-machine.js';
import { playWithSources, TRANSFER_MS } from '../../sim/source-stage.js';
import { RARE_JOB_TASKS } from '../../sim/task-faults.js';

/** Some tasks wait a minute between attempts. */
const RESUMES_WITHIN_MS = 300_000;

afterEach(() => void vi.restoreAllMocks());

/** Makes the tasks that `cause` starts fail on every node until they are reported, and waits until each resumes. */
async function failDuring(scene: SimScenarioDriver, names: readonly string[], cause: () => unknown): Promise<void> {
  const faults = scene.world.nodes.map(({ tasks }) => tasks);
  for (const { failsUntilReported } of faults) for (const name of names) failsUntilReported.add(name);
  await cause();
  const listNotResumed = () => names.filter((name) => !faults.some(({ resumed }) => resumed.has(name)));
  await scene.world.pass(RESUMES_WITHIN_MS, () => listNotResumed().length === 0);
  expect.soft(listNotResumed()).toEqual([]);
  for (const { failsUntilReported } of faults) failsUntilReported.clear();
}

it('jobs at their home end although the tasks that handle them fail', () =>
  runWithDifferingNodes(
    { Uppsala: { ...COMPLETE_NODE_SETUP, genomes: {} }, Freiburg: { tools: [{ id: 'caller' }] } },
    async ({ scene, anna, uppsala, freiburg, input, api, hold, run, statesOf }) => {
      const { jobs } = uppsala.services.domain;
      uppsala.runMs = 1000;
      const succeed = async (tool = 'caller', ref?: string) => scene.keepResult(anna, (await run(tool, ref)).output);
      const handOver = vi.spyOn(SimExecutor.prototype, 'run');

      await failDuring(scene, RARE_JOB_TASKS.lostRun, () => {
        handOver.mockImplementationOnce((_spec, events) => {
          queueMicrotask(() => events.lost('its handler crashed'));
          return true;
        });
        return succeed();
      });
      await failDuring(scene, RARE_JOB_TASKS.refusedRun, () => {
        handOver.mockReturnValueOnce(false);
        return succeed();
      });
      await failDuring(scene, RARE_JOB_TASKS.export, async () => {
        const { log } = uppsala.parts;
        const { account = '' } = anna;
        const view = await scene.world.until(log.view(account));
        const draft = uppsala.services.domain.archiveExports.draft({
          ...{ of: 'dataset', item: input, uri: 'gxfiles://lab/reads.tar', format: 'tar' },
          ...{ includeFiles: true, includeDeleted: false, includeHidden: false },
        });
        await scene.world.until(log.append(account, () => [draft]));
        const getOutcome = () => view.get('export', String(draft.payload.id))?.outcome;
        await scene.world.pass(RESUMES_WITHIN_MS, () => getOutcome() !== undefined);
        expect(getOutcome()?.message).toContain('read-only');
      });
      await failDuring(scene, RARE_JOB_TASKS.failedWrite, async () => {
        const { output } = await run('caller');
        await scene.until('the job runs', () => jobs.counts().running === 1);
        await scene.world.pass(500);
        vi.spyOn(uppsala.parts.log, 'append').mockRejectedValueOnce(new Error('the disk failed'));
        await scene.keepResult(anna, output);
      });
      await failDuring(scene, RARE_JOB_TASKS.missingInput, async () => {
        await scene.untilSafe(anna, uppsala);
        await scene.world.until(uppsala.parts.blobs.remove(computeTextBlobId('reads\n'), async () => true));
        await succeed();
      });
      await failDuring(scene, RARE_JOB_TASKS.chain, async () => {
        const first = await run('caller');
        await scene.keepResult(anna, (await scene.run(anna, 'caller', first.output)).output);
      });
      await failDuring(scene, RARE_JOB_TASKS.newRules, async () => {
        jobs.reconfigure(await scene.world.until(loadJobRules(DEFAULT_NODE_OPTIONS)));
        jobs.takeUp(anna.account ?? '');
      });
      await failDuring(scene, RARE_JOB_TASKS.purgedOutput, async () => {
        hold();
        const { output } = await scene.run(anna, 'special', input);
        await api('DELETE', `/api/histories/${getFirstHistoryId(anna)}/contents/${output}?purge=true`);
      });
      hold(false);
      expect(await statesOf('special')).toEqual(['deleted']);
      await failDuring(scene, RARE_JOB_TASKS.slowHash, async () => {
        const finish = delayHash(uppsala.addGenome('hg38', 'ACGT'));
        await scene.world.until(uppsala.command('reload-tools'));
        hold();
        const { output } = await run('mapper', 'hg38');
        finish();
        hold(false);
        await scene.keepResult(anna, output);
      });
      await failDuring(scene, RARE_JOB_TASKS.reconnection, async () => {
        uppsala.runMs = 10_000;
        const { output } = await run('caller');
        await scene.rehome(anna, freiburg);
        await scene.keepResult(anna, output);
        await scene.restart(uppsala);
      });
      await failDuring(scene, RARE_JOB_TASKS.overtakenRun, async () => {
        freiburg.runMs = 3_600_000;
        const { output } = await run('caller');
        await scene.world.pass(3000);
        const mend = scene.cutOff(freiburg);
        await scene.world.pass(90_000);
        await scene.world.until(anna.comeBack());
        await scene.keepResult(anna, output);
        mend();
      });
    },
  ));

it('lent jobs end although the tasks that handle them fail', () =>
  runWithDifferingNodes(
    {
      Uppsala: { tools: [{ id: 'caller' }], options: { ...OFFLOADING_NODE_OPTIONS, 'jobs.slots': 1 } },
      Freiburg: { tools: [{ id: 'caller' }], options: LENDING_NODE_OPTIONS },
    },
    async ({ scene, anna, uppsala, freiburg, api, run, view }) => {
      uppsala.runMs = 3_600_000;
      freiburg.runMs = 1000;
      const occupant = await run('caller');
      await failDuring(scene, RARE_JOB_TASKS.loan, async () => {
        const { job, output } = await run('caller');
        await scene.keepResult(anna, output);
        expect((await view()).get('job', job)?.attempts[1]?.lender).toBe('Freiburg');
      });
      await failDuring(scene, RARE_JOB_TASKS.refusedLoan, async () => {
        vi.spyOn(SimExecutor.prototype, 'run').mockReturnValueOnce(false);
        await run('caller');
      });
      await failDuring(scene, RARE_JOB_TASKS.cancellation, () => {
        uppsala.runMs = 1000;
        return api('DELETE', `/api/jobs/${occupant.job}`);
      });
    },
  ));

it('an import and a moved download end although the tasks that handle them fail', () =>
  playWithSources({ nodes: 3 }, async ({ world, scene, sources, signUp, send }) => {
    const uppsala = scene.node('Uppsala');
    const ada = await signUp('ada', 'Uppsala');
    const stored = await world.until(sources.store(ada));
    const [uri, format] = ['gxfiles://results/history.tar', { model_store_format: 'tar' }];
    await send(ada, 'POST', `/api/histories/${stored.history}/write_store`, { target_uri: uri, ...format });
    const countHistories = async () => (await send<unknown[]>(ada, 'GET', '/api/histories')).length;
    const histories = await countHistories();
    await failDuring(scene, RARE_JOB_TASKS.historyImport, () =>
      send(ada, 'POST', '/api/histories/from_store_async', { store_content_uri: uri, ...format }),
    );
    expect(await countHistories()).toBe(histories + 1);

    const countImports = async () => (await world.until(sources.listImports(ada))).length;
    const imports = await countImports();
    uppsala.runMs = 3_600_000;
    await world.until(sources.use(ada, stored, 'import'));
    await world.pass(TRANSFER_MS);
    await failDuring(scene, RARE_JOB_TASKS.movedDownload, async () => {
      uppsala.kill();
      await world.pass(120_000);
      await world.until(ada.comeBack());
    });
    await world.pass(TRANSFER_MS);
    expect(await countImports()).toBe(imports + 1);
  }));
