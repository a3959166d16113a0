/** Tests that whatever reads a deferred dataset gets its content, with the datatype that an upload would have. */
import { gzipSync } from 'node:zlib';
import { afterAll, beforeAll, expect, it } from 'vitest';
import { DatasetCollectionService } from '../../../../node/data/collections/collections.js';
import { getComputedDatasetState, NO_LIVE_JOB_STATES } from '../../../../node/data/datasets/item-info.js';
import { createToolParameterDataLookup } from '../../../../node/jobs/submit/tool-context.js';
import { planToolRun } from '../../../../node/jobs/submit/tool-run.js';
import type { Tool, Toolbox } from '../../../../node/toolbox/tool.js';
import { deriveStepJobId } from '../../../../node/workflows/invocations/progress.js';
import type { JsonObject } from '../../../../protocol/account/entry.js';
import type { DatasetRecord } from '../../../../protocol/account/records.js';
import { systemClock } from '../../../../protocol/runtime/clock.js';
import { createCollectionToolbox, removeCollectionTools } from '../../../fixtures/node/api/collection-tools.js';
import {
  ANNA_ACCOUNT_ID,
  JOB_HISTORY_ID,
  JobManagerFixture,
  nextId,
  removeJobFixtures,
} from '../../../fixtures/node/jobs/job-manager-fixture.js';
import {
  buildDatasetInput,
  buildTestWorkflow,
  buildToolStep,
  buildWorkflowStep,
  startWorkflowEngine,
} from '../../../fixtures/node/workflows/invocations/workflows.js';
import { createHandlerPool } from './real-handlers.js';

const pool = createHandlerPool();
let fixture: JobManagerFixture;
let toolbox: Toolbox;

beforeAll(async () => {
  toolbox = await createCollectionToolbox({ bundled: true });
  fixture = await JobManagerFixture.create();
  fixture.executor = pool;
  fixture.deps = { toolbox };
  await pool.start();
  await fixture.open();
});

afterAll(async () => {
  await fixture.jobs.stop();
  await pool.stop();
  await removeJobFixtures();
  removeCollectionTools();
});

async function defer(name: string, bytes: string | Buffer, extension = 'auto', isDeferred = true) {
  const source = { kind: 'url', url: `base64://${Buffer.from(bytes).toString('base64')}` } as const;
  const options = { genomeBuild: '?', toPosixLines: true, spaceToTab: false, autoDecompress: true, tags: [] };
  const { job, outputs } = await fixture.jobs.submitFetch(ANNA_ACCOUNT_ID, {
    history: JOB_HISTORY_ID,
    tool: '__DATA_FETCH__',
    items: [{ ...options, name, extension, source, isDeferred }],
  });
  await fixture.ended(job);
  return { src: 'hda', id: outputs.output0 ?? '' };
}

async function listOf(datasets: Record<string, { id: string }>) {
  const deps = { ids: { next: nextId }, clock: systemClock, activity: NO_LIVE_JOB_STATES, unwanted: { deleted() {} } };
  const { id } = await new DatasetCollectionService({ ...deps, log: fixture.log }).create(ANNA_ACCOUNT_ID, {
    ...{ history: JOB_HISTORY_ID, name: 'samples', type: 'list', copyElements: false, hideSource: false },
    elements: Object.entries(datasets).map(([identifier, one]) => ({ identifier, dataset: one.id })),
  });
  return { src: 'hdca', id };
}

async function lookUp() {
  const deps = { blobs: fixture.blobs, tables: { table: () => undefined } };
  return createToolParameterDataLookup(await fixture.view(), JOB_HISTORY_ID, deps);
}

async function run(tool: string, inputs: JsonObject) {
  const plan = planToolRun(toolbox, toolbox.tool(tool) as Tool, inputs, await lookUp());
  if ('errors' in plan) throw new Error(JSON.stringify(plan.errors));
  const [submitted] = await fixture.jobs.submit(ANNA_ACCOUNT_ID, plan.submissions);
  expect(await fixture.ended(submitted?.job ?? '')).toMatchObject({ state: 'ok' });
  const list = (await fixture.view()).get('collection', Object.values(submitted?.collections ?? {})[0] ?? '');
  return {
    dataset: Object.values(submitted?.outputs ?? {})[0] ?? '',
    names: list?.elements.map((one) => one.identifier),
  };
}

async function datatypeOf(id: string) {
  const view = await fixture.view();
  return getComputedDatasetState(view, view.get('dataset', id) as DatasetRecord, NO_LIVE_JOB_STATES).extension;
}

async function downloadsOf({ id }: { id: string }) {
  const { datasets } = (await fixture.view()).items(JOB_HISTORY_ID);
  return Promise.all(datasets.filter((one) => one.derivedFrom === id).map((one) => datatypeOf(one.id)));
}

it('a collection operation downloads the deferred datasets that it reads, and no others', async () => {
  const [good, blank] = [await defer('good', 'reads\n'), await defer('blank', gzipSync(''), 'fastqsanger.gz')];
  const input = await listOf({ good, blank });
  const names = await defer('exclude.txt', 'good\n', 'txt');
  const how = { how_filter: 'remove_if_present', filter_source: names };
  expect((await run('__FILTER_FROM_FILE__', { input, how })).names).toEqual(['blank']);
  expect(await downloadsOf(good)).toEqual([]);
  expect((await run('__FILTER_EMPTY_DATASETS__', { input })).names).toEqual(['good']);
});

it.each([true, false])('a collection operation reads a CSV file as a table (deferred: %s)', async (isDeferred) => {
  const input = await listOf({ run1: await defer('reads', 'reads\n') });
  const labels = await defer('names.csv', `old,new\nrun1,"liver, ${isDeferred}"\n`, 'csv', isDeferred);
  const { names } = await run('__RELABEL_FROM_FILE__', { input, how: { how_select: 'tabular', labels } });
  expect(names).toEqual([`liver, ${isDeferred}`]);
});

it('the download gets the detected datatype, unless the user has set one', async () => {
  const genome = await defer('genome.fa.gz', gzipSync('>chrA\nACGT\n'));
  const peaks = await defer('peaks.gz', gzipSync('chr1\t2\t9\tpeak\t0\t+\n'));
  const retyped = await defer('regions', 'chr1\t2\t9\n', 'txt');
  await fixture.log.append(ANNA_ACCOUNT_ID, () => [
    { type: 'dataset.updated', payload: { id: retyped.id, extension: 'interval' } },
  ]);
  expect(await datatypeOf(genome.id)).toBe('fasta.gz');
  await run('__FILTER_EMPTY_DATASETS__', { input: await listOf({ genome, peaks, retyped }) });
  expect(await Promise.all([genome, peaks, retyped].map(downloadsOf))).toEqual([['fasta.gz'], ['bed'], ['interval']]);
  expect(await datatypeOf((await run('cat1', { input1: peaks })).dataset)).toBe('bed');
});

it('options are unknown, not empty, and a workflow reads a value from the download', async () => {
  const [lines, label] = [await defer('lines', 'a\n', 'txt'), await defer('label', 'liver\n', 'txt')];
  expect((await lookUp()).lines?.(label.id)).toBeUndefined();
  const engine = await startWorkflowEngine(fixture, toolbox);
  const inputs = [buildWorkflowStep('data_input'), buildWorkflowStep('data_input')];
  const workflow = buildTestWorkflow(...inputs, buildToolStep('double', { one: [0, 'output'], label: [1, 'output'] }));
  const id = await engine.run(workflow, { inputs: { 0: buildDatasetInput(lines.id), 1: buildDatasetInput(label.id) } });
  expect(await engine.ended(id)).toMatchObject({ state: 'scheduled' });
  await engine.scheduler.stop();
  const job = deriveStepJobId(id, 2, 0);
  await fixture.ended(job);
  const output = (await fixture.view()).get('job', job)?.outputs.out ?? '';
  expect((await fixture.bytes(output)).toString()).toBe('a\na\nliver\n');
});
