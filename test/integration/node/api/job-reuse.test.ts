/** Tests finding earlier jobs by their inputs, reusing their results (the job cache) and replacing failed jobs. */
import { afterAll, afterEach, beforeAll, expect, it, vi } from 'vitest';
import { hasIdenticalInputs } from '../../../../node/data/datasets/same-inputs.js';
import { createDatatypes } from '../../../../node/formats/datatypes/datatype-registry.js';
import type { Toolbox } from '../../../../node/toolbox/tool.js';
import { createCollectionToolbox, removeCollectionTools } from '../../../fixtures/node/api/collection-tools.js';
import { closeTestApis, openTestApi } from '../../../fixtures/node/api/data-api.js';

let toolbox: Toolbox;

beforeAll(async () => {
  toolbox = await createCollectionToolbox();
});
afterEach(closeTestApis);
afterAll(removeCollectionTools);

async function setUp() {
  const api = await openTestApi({}, createDatatypes(), toolbox);
  api.jobs.toolbox = toolbox;
  const ana = await api.user('ana');
  const history = (await ana.post('/api/histories', { name: 'jobs' })).body.id as string;
  const paste = async (text: string) =>
    (await ana.paste(history, text, { file_type: 'txt' })).body.outputs[0].id as string;
  const list = async (name: string, elements: [string, string][], type = 'list') => {
    const element_identifiers = elements.map(([identifier, id]) => ({ name: identifier, src: 'hda', id }));
    const body = { name, collection_type: type, history_id: history, element_identifiers };
    return { src: 'hdca', id: (await ana.post('/api/dataset_collections', body)).body.id as string };
  };
  const run = (tool_id: string, inputs: object) => ana.post('/api/tools', { history_id: history, tool_id, inputs });
  const found = async (tool_id: string, inputs: object) =>
    (await ana.post('/api/jobs/search', { tool_id, inputs })).body.map((job: { id: string }) => job.id).sort();
  const jobsOf = (created: Awaited<ReturnType<typeof run>>): string[] =>
    created.body.jobs.map(({ id }: { id: string }) => id).sort();
  return { ...api, ana, history, paste, list, run, found, jobsOf };
}

const hda = (id: string) => ({ src: 'hda', id });

it('finds a job by its input collection, whether passed whole, as datasets or mapped over', async () => {
  const { ana, paste, list, run, found, jobsOf } = await setUp();
  const [a, b] = [await paste('a\n'), await paste('b\n')];
  const [ab, ba] = [
    await list('ab', [
      ['x', a],
      ['y', b],
    ]),
    await list('ba', [
      ['x', b],
      ['y', a],
    ]),
  ];
  const many = jobsOf(await run('all_of', { many: ab }));
  expect(await found('all_of', { many: ab })).toEqual(many);
  expect(await found('all_of', { many: { values: [ab] } })).toEqual(many);
  expect(await found('all_of', { many: [hda(a), hda(b)] })).toEqual(many);
  expect(await found('all_of', { many: ba })).toEqual([]);
  expect(await found('all_of', { many: hda(a) })).toEqual([]);

  const whole = jobsOf(await run('gather', { parts: ab }));
  expect(await found('gather', { parts: ab })).toEqual(whole);
  expect(await found('gather', { parts: ba })).toEqual([]);
  const copy = await ana.post(`/api/histories/${(await ana.get('/api/histories')).body[0].id}/contents`, {
    type: 'dataset_collection',
    source: 'hdca',
    content: ab.id,
    copy_elements: true,
  });
  expect(copy.status).toBe(200);
  expect(await found('gather', { parts: { src: 'hdca', id: copy.body.id } })).toEqual(whole);

  const batch = { batch: true, values: [ab] };
  const each = jobsOf(await run('double', { one: batch }));
  expect(each).toHaveLength(2);
  expect(await found('double', { one: batch })).toEqual(each);
  expect(await found('double', { one: hda(a) })).toHaveLength(1);
});

it('does not find a job whose output was deleted', async () => {
  const { ana, jobs, paste, run, found, jobsOf } = await setUp();
  const inputs = { one: hda(await paste('a\n')) };
  const created = await run('double', inputs);
  const [job = ''] = jobsOf(created);
  await jobs.finish(ana.account, job, { out: 'aa\n' });
  expect(await found('double', inputs)).toEqual([job]);
  await ana.delete(`/api/datasets/${created.body.outputs[0].id}`);
  expect(await found('double', inputs)).toEqual([]);
});

it('reuses a job’s outputs only with use_cached_job and identical inputs', async () => {
  const { ana, history, jobs, paste, run, jobsOf } = await setUp();
  const inputs = { one: hda(await paste('a\n')) };
  const [first = ''] = jobsOf(await run('double', inputs));
  await jobs.finish(ana.account, first, { out: 'aa\n' });
  const submit = vi.spyOn(jobs, 'submit');
  const getReusedJob = async (given: object, options: object) => {
    const created = await ana.post('/api/tools', { history_id: history, tool_id: 'double', inputs: given, ...options });
    const { body } = await ana.get(`/api/jobs/${created.body.jobs[0].id}`);
    return (body as { copied_from_job_id?: string | null }).copied_from_job_id;
  };
  expect(await getReusedJob(inputs, { use_cached_job: true })).toBe(first);
  expect(submit.mock.lastCall?.[1]).toMatchObject([{ known: { state: 'ok', outputs: { out: { state: 'ok' } } } }]);
  expect(await getReusedJob(inputs, {})).toBeNull();
  expect(await getReusedJob({ one: hda(await paste('b\n')) }, { use_cached_job: true })).toBeNull();
  const nothing = { get: () => undefined } as never;
  const [none, some] = [{ more: [] }, { more: [{ text: 'x' }] }];
  expect([
    hasIdenticalInputs(nothing, { params: some }, none),
    hasIdenticalInputs(nothing, { params: none }, some),
  ]).toEqual([false, false]);
  expect(hasIdenticalInputs(nothing, { params: some }, some)).toBe(true);
});

it('the rerun form reports whether a failed job can be replaced, and the rerun passes on the job’s id', async () => {
  const { ana, jobs, paste, run, jobsOf } = await setUp();
  const created = await run('double', { one: hda(await paste('a\n')) });
  const [job = ''] = jobsOf(created);
  const form = async () => (await ana.get(`/api/jobs/${job}/build_for_rerun`)).body;
  await jobs.finish(ana.account, job, { out: '' }, { message: 'It failed.' });
  expect(await form()).toMatchObject({ job_remap: false });
  const { state_inputs: again } = await form();
  await run('double', { ...again, rerun_remap_job_id: job });
  expect(jobs.replaced).toEqual([undefined, job]);
  expect((await run('double', { ...again, rerun_remap_job_id: 'this one' })).status).toBe(400);
});

async function afterOneRun({ hasDigests = true } = {}) {
  const fixture = await setUp();
  const { ana, history, jobs, paste, run, jobsOf } = fixture;
  if (!hasDigests) jobs.toolbox = undefined;
  const one = hda(await paste('a\n'));
  const [job = ''] = jobsOf(await run('double', { one }));
  await jobs.finish(ana.account, job, { out: 'aa\n' });
  const submit = vi.spyOn(jobs, 'submit');
  const reused = async (given: object) => {
    const body = { history_id: history, tool_id: 'double', inputs: { one: given }, use_cached_job: true };
    expect((await ana.post('/api/tools', body)).status).toBe(200);
    return submit.mock.lastCall?.[1][0]?.copiedFrom;
  };
  const change = (fields: object) => ana.put(`/api/histories/${history}/contents/${one.id}`, fields);
  return { ...fixture, one, job, reused, change };
}

it.each([{ name: 'sample_B' }, { genome_build: 'hg38' }, { datatype: 'tabular' }, { tags: ['group:treated'] }])(
  'neither finds nor reuses a job after its input is updated with %j',
  async (fields) => {
    const { one, job, found, reused, change } = await afterOneRun();
    expect(await found('double', { one })).toEqual([job]);
    await change(fields);
    expect(await found('double', { one })).toEqual([]);
    expect(await reused(one)).toBeUndefined();
  },
);

it('compares the element identifier, and finds no job for a deleted input', async () => {
  const { one, job, list, found, reused, change } = await afterOneRun();
  const batch = { batch: true, values: [await list('samples', [['tumour', one.id]])] };
  expect(await found('double', { one: batch })).toEqual([]);
  expect(await reused(batch)).toBeUndefined();
  await change({ visible: false });
  expect(await reused(one)).toBe(job);
  await change({ deleted: true });
  expect(await found('double', { one })).toEqual([]);
});

it('finds a job of an earlier release, but does not reuse it', async () => {
  const { one, job, found, reused } = await afterOneRun({ hasDigests: false });
  expect(await found('double', { one })).toEqual([job]);
  expect(await reused(one)).toBeUndefined();
});
