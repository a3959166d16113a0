import * as fc from 'fast-check';
import { afterAll, afterEach, beforeAll, expect, it } from 'vitest';
import type { Toolbox } from '../../../../../node/toolbox/tool.js';
import { listLeftOutSamples } from '../../../../../node/workflows/revisions/sample-changes.js';
import { isSuperseded } from '../../../../../node/workflows/revisions/superseded.js';
import { removeCollectionTools } from '../../../../fixtures/node/api/collection-tools.js';
import { JOB_HISTORY_ID, removeJobFixtures } from '../../../../fixtures/node/jobs/job-manager-fixture.js';
import { createStudyToolbox, type Data, Study } from '../../../../fixtures/node/workflows/revisions/study.js';
import { STUDY_DESIGNS, type StudyDesign } from '../../../../fixtures/node/workflows/revisions/workflows.js';

let toolbox: Toolbox;
beforeAll(async () => {
  toolbox = await createStudyToolbox();
});
afterAll(removeCollectionTools);
afterEach(removeJobFixtures);

const actions = fc.array(
  fc.record({
    kind: fc.constantFrom('add', 'replace', 'leave out', 'take back'),
    choices: fc.uniqueArray(fc.nat(5), { minLength: 1, maxLength: 2 }),
    isHurried: fc.boolean(),
  }),
  { minLength: 3, maxLength: 5 },
);

/** The samples in their first order. A left-out one keeps its place. */
type Samples = { name: string; text: string; isLeftOut?: boolean }[];

function toFiles({ types, files }: StudyDesign, samples: Samples): Data[] {
  return types.map((_, input) =>
    Object.fromEntries(samples.map(({ name, text }) => [name, files(text)[input] as Data])),
  );
}

function startRun(study: Study, design: StudyDesign, samples: Samples): Promise<string> {
  const lists = toFiles(
    design,
    samples.filter(({ isLeftOut }) => !isLeftOut),
  );
  return study.run(
    design.workflow,
    design.types.map((type, input) => [type, lists[input] as Data]),
    { isTold: true },
  );
}

/** Lists the names of a history's visible results, without their numbers. */
function listVisibleResults(study: Study): string[] {
  const { datasets, collections } = study.view.items(JOB_HISTORY_ID);
  return [...datasets, ...collections.filter(({ parent }) => !parent)]
    .filter(({ visible, name }) => visible !== false && !name.startsWith('reads'))
    .map((item) => `${item.name.replace(/ on .*|\d+/g, '')} ${study.read(item.id)} ${isSuperseded(item)}`)
    .sort();
}

it.each(Object.entries(STUDY_DESIGNS))(
  'any changes of samples give the results of a fresh run, and no job runs twice: %s',
  async (title, design) => {
    const property = fc.asyncProperty(actions, async (all) => {
      const [study, fresh] = [await Study.start(toolbox), await Study.start(toolbox)];
      const samples: Samples = ['S1', 'S2', 'S3'].map((name) => ({ name, text: name.toLowerCase() }));
      const id = await startRun(study, design, samples);
      let version = 0;
      for (const { kind, choices, isHurried } of all) {
        if (!isHurried) await study.settle(id);
        const pool = samples.filter(({ isLeftOut = false }) => isLeftOut === (kind === 'take back'));
        const chosen = pool.filter((_, at) => choices.some((choice) => choice % pool.length === at));
        const names = chosen.map(({ name }) => name);
        if (kind === 'add') {
          const added = choices.map((_, at) => ({ name: `S${samples.length + at + 1}`, text: `new${version++}` }));
          samples.push(...added);
          await study.change(id, 'add', [], ...toFiles(design, added));
        } else if (kind === 'replace') {
          for (const sample of chosen) sample.text = `other${version++}`;
          await study.change(id, 'replace', [], ...toFiles(design, chosen));
        } else if (chosen.length > 0 && (kind === 'take back' || chosen.length < pool.length)) {
          for (const sample of chosen) sample.isLeftOut = kind === 'leave out';
          await study.change(id, kind === 'leave out' ? 'leave_out' : 'replace', names);
        }
      }
      await study.settle(id);
      const other = await startRun(fresh, design, samples);
      await fresh.settle(other);
      await Promise.all([study.stop(), fresh.stop()]);

      expect(fresh.results(other).join()).not.toContain('?');
      expect(study.get(id).record.ended).toMatchObject({ state: 'scheduled' });
      expect(study.results(id)).toEqual(fresh.results(other));
      expect(listVisibleResults(study)).toEqual(listVisibleResults(fresh));
      const states = (one: Study, run: string) => one.listJobs(run).map(({ tool, outcome }) => [tool, outcome?.state]);
      expect(states(study, id)).toEqual(states(fresh, other));
      expect(study.view.openJobs()).toEqual([]);
      const leftOut = listLeftOutSamples(study.get(id).record).map(({ name }) => name);
      expect(leftOut.sort()).toEqual(samples.flatMap(({ name, isLeftOut }) => (isLeftOut ? name : [])).sort());
      // Only a job that was cancelled while it ran may be started again.
      const { given, described } = study.executor;
      const completed = described.filter((_, at) => !study.view.get('job', given[at]?.job ?? '')?.cancelled);
      expect(completed.sort()).toEqual([...new Set(completed)]);
    });
    // Each design gets other changes.
    const seed = (fc.readConfigureGlobal().seed ?? 0) + title.length;
    await fc.assert(property, { seed, numRuns: 2, endOnFailure: true });
  },
);
