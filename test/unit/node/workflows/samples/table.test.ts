/** Each sample's file has a text of its own, so the text that a job reads says whose job it really is. */
import { afterAll, afterEach, beforeAll, beforeEach, expect, it } from 'vitest';
import type { Toolbox } from '../../../../../node/toolbox/tool.js';
import { createJobSampleFinder } from '../../../../../node/workflows/samples/job-samples.js';
import { listFailedJobs, type SampleTable, sumFigures } from '../../../../../node/workflows/samples/table.js';
import { createCollectionToolbox, removeCollectionTools } from '../../../../fixtures/node/api/collection-tools.js';
import { removeJobFixtures } from '../../../../fixtures/node/jobs/job-manager-fixture.js';
import { type Content, TestStudy } from '../../../../fixtures/node/workflows/invocations/study.js';
import {
  buildTestWorkflow,
  buildToolStep,
  buildWorkflowStep,
} from '../../../../fixtures/node/workflows/invocations/workflows.js';

const SAME_NAMES = `<command>true</command>
  <inputs><param name="all" type="data_collection" collection_type="list"/></inputs>
  <outputs><collection name="out" type="list" structured_like="all" format="txt"/></outputs>`;

let toolbox: Toolbox;
let study: TestStudy;
beforeAll(async () => {
  toolbox = await createCollectionToolbox({ bundled: true, wrappers: { same_names: SAME_NAMES } });
});
beforeEach(async () => {
  study = await TestStudy.create(toolbox);
});
afterEach(async () => {
  await study.engine.scheduler.stop();
  await removeJobFixtures();
});
afterAll(removeCollectionTools);

const list = (type = 'list') => buildWorkflowStep('data_collection_input', { state: { collection_type: type } });

/** Returns, for each sample, the step of each job and the text that it has read. */
async function readRows({ rows }: SampleTable): Promise<Record<string, string[]>> {
  const read = ({ jobs }: (typeof rows)[number]) =>
    Promise.all(jobs.map(async ({ step, id }) => `${step} ${await study.readInputs(id)}`));
  return Object.fromEntries(await Promise.all(rows.map(async (row) => [row.name, await read(row)])));
}

const listSharedSteps = ({ steps }: SampleTable) => steps.filter((step) => !step.isPerSample).map(({ key }) => key);

it('follows samples through operations that filter, sort and give them the names of others', async () => {
  const workflow = buildTestWorkflow(
    list(),
    buildWorkflowStep('data_input'),
    buildToolStep('double', { one: [0, 'output'] }),
    buildToolStep('__FILTER_FAILED_DATASETS__', { input: [2, 'out'] }),
    buildToolStep('__SORTLIST__', { input: [3, 'output'] }, { state: { sort_type: { sort_type: 'alpha' } } }),
    buildToolStep(
      '__RELABEL_FROM_FILE__',
      { input: [4, 'output'], 'how|labels': [1, 'output'] },
      { state: { how: { how_select: 'txt' } } },
    ),
    buildToolStep('double', { one: [5, 'output'] }),
    buildToolStep('all_of', { many: [6, 'out'] }),
  );
  const id = await study.start(workflow, await study.add({ c: 'C', b: 'bad', a: 'A' }), await study.add('c\na\n'));
  await study.finish(6);
  const table = await study.untilState(id, 'failed');
  expect(await readRows(table)).toEqual({ c: ['2 C', '6 C'], b: ['2 bad'], a: ['2 A', '6 A'] });
  expect(table.rows.map(({ state }) => state)).toEqual(['ok', 'failed', 'ok']);
  expect(listSharedSteps(table)).toEqual(['3', '4', '5', '7']);
  const findSamples = createJobSampleFinder(await study.fixture.view());
  expect(await findSamples(listFailedJobs(table)[0]?.id ?? '')).toEqual(['b']);
});

it('calls no sample done whose later steps a failure has kept from being planned', async () => {
  const workflow = buildTestWorkflow(
    list(),
    buildToolStep('double', { one: [0, 'output'] }),
    buildToolStep('double', { one: [1, 'out'], label: [1, 'out'] }),
  );
  const id = await study.start(workflow, await study.add({ a: 'A', b: 'bad' }));
  await study.finish(2);
  const { rows } = await study.untilState(id, 'failed');
  expect(rows.map(({ state }) => state)).toEqual(['paused', 'failed']);
});

it('puts the jobs of both reads of a pair in one cell, and gives the steps of a subworkflow columns', async () => {
  const inner = buildTestWorkflow(list('paired'), buildToolStep('join_pair', { pair: [0, 'output'] }));
  const connections = [{ input: '0', inner: 0, from: { step: 1, output: 'out' } }];
  const workflow = buildTestWorkflow(
    list('list:paired'),
    buildToolStep('double', { one: [0, 'output'] }),
    buildWorkflowStep('subworkflow', { subworkflow: inner, connections }),
  );
  const pairs = { s: { forward: 'S1', reverse: 'S2' }, t: { forward: 'T1', reverse: 'T2' } };
  const id = await study.start(workflow, await study.add(pairs, 'list:paired'));
  await study.finish(6);
  expect(await readRows(await study.untilState(id, 'ok'))).toEqual({
    s: ['1 S1', '1 S2', '2.1 S1+S2'],
    t: ['1 T1', '1 T2', '2.1 T1+T2'],
  });
});

it('takes lists that are matched by position for the same samples, and a list that is read whole for none', async () => {
  const workflow = buildTestWorkflow(
    ...[list(), list(), list(), list()],
    buildToolStep('double', { one: [1, 'output'] }),
    buildToolStep('both', { left: [0, 'output'], right: [4, 'out'] }),
    buildToolStep('all_of', { many: [2, 'output'] }),
    buildToolStep('both', { left: [3, 'output'], right: [6, 'out'] }),
  );
  const lists: Content[] = [
    { a_1: 'A1', b_1: 'B1' },
    { a_2: 'A2', b_2: 'B2' },
    { genome: 'G', plasmid: 'P' },
    { control: 'C' },
  ];
  const id = await study.start(workflow, ...(await Array.fromAsync(lists, (one) => study.add(one))));
  await study.finish(6);
  const table = await study.untilState(id, 'ok');
  expect(await readRows(table)).toEqual({ a_1: ['4 A2', '5 A1+A2'], b_1: ['4 B2', '5 B1+B2'], control: ['7 C+G+P'] });
  expect(table.rows[0]?.elements.map(({ identifier }) => identifier)).toEqual(['a_1', 'a_2']);
});

it('goes by names after a tool that reads all samples and writes a result for each', async () => {
  const workflow = buildTestWorkflow(
    list(),
    buildToolStep('same_names', { all: [0, 'output'] }),
    buildToolStep('double', { one: [1, 'out'] }),
  );
  const id = await study.start(workflow, await study.add({ a: 'A', b: 'B' }));
  await study.finish(3);
  const table = await study.untilState(id, 'ok');
  expect(await readRows(table)).toEqual({ a: ['2 A+B'], b: ['2 A+B'] });
  expect(listSharedSteps(table)).toEqual(['1']);
});

it('adds times and bytes, takes the highest peak of memory, and invents no figure', () => {
  const jobs = [
    { figures: { runtimeSeconds: 2, memoryPeakBytes: 70, outputBytes: 5, isReused: false } },
    { figures: { runtimeSeconds: 3, memoryPeakBytes: 40, isReused: true } },
    { figures: undefined },
  ];
  expect(sumFigures(jobs)).toEqual({ runtimeSeconds: 5, memoryPeakBytes: 70, outputBytes: 5, reusedCount: 1 });
});
