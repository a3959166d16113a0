/** Tests that the names and tags of samples reach collections, results, downloads and the pages that describe jobs. */
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { createDatatypes } from '../../../../node/formats/datatypes/datatype-registry.js';
import type { Toolbox } from '../../../../node/toolbox/tool.js';
import type { JsonObject } from '../../../../protocol/account/entry.js';
import { createCollectionToolbox, removeCollectionTools } from '../../../fixtures/node/api/collection-tools.js';
import { closeTestApis, openTestApi, type TestApi } from '../../../fixtures/node/api/data-api.js';
import { readZipTexts } from '../../../support/zip.js';

const PAIR_OF = `<command>true</command>
  <inputs><param name="one" type="data" format="txt"/></inputs>
  <outputs>
    <collection name="out" type="paired"><data name="forward" format="txt"/><data name="reverse" format="txt"/></collection>
  </outputs>`;

let toolbox: Toolbox;
let api: TestApi;
let users = 0;

beforeAll(async () => {
  toolbox = await createCollectionToolbox({ wrappers: { pair_of: PAIR_OF } });
  api = await openTestApi({}, createDatatypes(), toolbox);
});

afterAll(async () => {
  await closeTestApis();
  removeCollectionTools();
});

async function setUp() {
  const ana = await api.user(`ana${users++}`);
  const history = (await ana.post('/api/histories', { name: 'samples' })).body.id;
  const element = async (name: string, file = name) => {
    const { id } = (await ana.paste(history, `${name}\n`, { 'files_0|NAME': file })).body.outputs[0];
    return { name, src: 'hda', id };
  };
  const pairs = async () => ({
    ...{
      history_id: history,
      name: 'pairs',
      collection_type: 'list:paired',
      copy_elements: true,
      hide_source_items: true,
    },
    element_identifiers: [
      {
        ...{ name: 'liver', src: 'new_collection', collection_type: 'paired' },
        element_identifiers: [await element('forward', 'R1.fastq'), await element('reverse', 'R2.fastq')],
      },
    ],
  });
  const list = async (elements: object[], tags: string[] = []) => {
    const body = { history_id: history, name: 'list', collection_type: 'list', element_identifiers: elements, tags };
    return { src: 'hdca', id: (await ana.post('/api/dataset_collections', body)).body.id };
  };
  const run = async (tool_id: string, inputs: object, more = {}) =>
    (await ana.post('/api/tools', { history_id: history, tool_id, inputs, ...more })).body;
  return { ana, history, element, pairs, list, run };
}

const eachOf = (collection: object) => ({ batch: true, values: [collection] });

const untilInvocationEnds = (api: TestApi) =>
  new Promise<void>((resolve) =>
    api.core.log.onApplied(({ entries }) => entries.some(({ type }) => type === 'invocation.ended') && resolve()),
  );

it.each(['the web client', 'a script'])('keeps the names of the files of a pair built by %s', async (caller) => {
  const names = ['R1.fastq', 'R2.fastq'];
  const { ana, pairs } = await setUp();
  const browser = api.browser();
  browser.cookies.set('galaxysession', api.core.accounts.sessions.issue(ana.account).token);
  const sender = caller === 'a script' ? ana : browser;
  const { body } = await sender.post('/api/dataset_collections', await pairs(), { 'sec-fetch-site': 'same-origin' });
  expect(body).toMatchObject({ elements: [{ object: { elements: names.map((name) => ({ object: { name } })) } }] });
});

it("gives outputs the form's tags and the name tags of collections, but not those of restricted elements", async () => {
  const { ana, history, element, list, run } = await setUp();
  const [open, closed] = [await element('open'), await element('closed')];
  const many = await list([open, closed], ['name:liver', 'name:patient', 'other']);
  const merged = await run('all_of', { many }, { __tags: ['#strict', 'group:a'] });
  expect(merged.outputs[0].tags).toEqual(['name:liver', 'name:patient', 'name:strict', 'group:a']);

  await ana.put(`/api/histories/${history}/contents/${closed.id}`, { tags: ['name:patient'] });
  await ana.put(`/api/datasets/${closed.id}/permissions`, { action: 'make_private' });
  expect(await run('double', { one: eachOf(many) }, { __tags: ['checked'] })).toMatchObject({
    outputs: [{ tags: ['name:liver', 'checked'] }, { tags: ['name:liver', 'name:patient', 'checked'] }],
    implicit_collections: [{ tags: ['name:liver', 'checked'] }],
  });
});

it.each([
  ['tools', []],
  ['a workflow that removes another tag', [{ remove_tags: ['other'] }]],
])('gives no sample the name tag of its sibling in a chain of mapped steps, run by %s', async (_, actions) => {
  const { ana, history, element, list, run } = await setUp();
  const [liver, heart] = [await element('liver'), await element('heart')];
  await ana.put(`/api/histories/${history}/contents/${liver.id}`, { tags: ['name:control'] });
  await ana.put(`/api/histories/${history}/contents/${heart.id}`, { tags: ['name:treated'] });
  let samples = await list([liver, heart], ['name:study']);
  for (let step = 0; step < 3; step++) {
    if (actions.length === 0) await run('double', { one: eachOf(samples) });
    else {
      const steps = { copy: { tool_id: 'double', in: { one: 'samples' }, out: { out: actions[0] } } };
      const workflow = { class: 'GalaxyWorkflow', inputs: { samples: { type: 'collection' } }, steps };
      const stored = (await ana.post('/api/workflows', { workflow })).body.id;
      const scheduled = untilInvocationEnds(api);
      await ana.post(`/api/workflows/${stored}/invocations`, { history_id: history, inputs: { 0: samples } });
      await scheduled;
    }
    const made = (await ana.get(`/api/histories/${history}/contents?types=dataset_collection`)).body.at(-1);
    samples = { src: 'hdca', id: made?.id ?? '' };
    expect((await ana.get(`/api/dataset_collections/${samples.id}`)).body).toMatchObject({
      tags: ['name:study'],
      elements: [
        { object: { tags: ['name:study', 'name:control'] } },
        { object: { tags: ['name:study', 'name:treated'] } },
      ],
    });
  }
});

describe('a rerun form that is sent back as the web client sends it', () => {
  type Setup = Awaited<ReturnType<typeof setUp>>;
  const samples = async ({ element, list }: Setup, ...names: string[]) =>
    list(await Promise.all(names.map((name) => element(name, 'reads.fastq'))));
  const nested = async ({ ana, history, element }: Setup) => {
    const inner = { src: 'new_collection', collection_type: 'list' };
    const elements = [
      { ...inner, name: 'mouse', element_identifiers: [await element('liver', 'x'), await element('heart', 'y')] },
    ];
    const body = { history_id: history, name: 'mice', collection_type: 'list:list', element_identifiers: elements };
    return { src: 'hdca', id: (await ana.post('/api/dataset_collections', body)).body.id };
  };
  const listsOfJobs = async (setup: Setup) => {
    const { implicit_collections: made } = await setup.run('pair_of', { one: eachOf(await samples(setup, 'liver')) });
    return { src: 'hdca', id: made[0].id, map_over_type: 'paired' };
  };

  /** Reruns the job in a history, and returns the form's selection and the new job's record. */
  async function rerun({ ana, run }: Setup, job: string, history: string) {
    const form = JSON.parse((await ana.get(`/api/jobs/${job}/build_for_rerun?history_id=${history}`)).text);
    const { name, value, options } = form.inputs[0];
    const values = value.values.map(({ id, src }: JsonObject) => ({ id, src, map_over_type: null }));
    for (const { id, src } of values) expect(options[src]).toContainEqual(expect.objectContaining({ id }));
    const { jobs } = await run(form.id, { [name]: { batch: false, product: false, values } }, { history_id: history });
    const { params } = (await api.core.log.view(ana.account)).get('job', jobs[0].id) ?? {};
    return { form, sources: values.map(({ src }: JsonObject) => src), params };
  }

  it.each<[string, string, (setup: Setup) => Promise<object>, string[]]>([
    ['a list', 'all_of', async (setup) => ({ many: await samples(setup, 'liver', 'heart') }), ['hdca']],
    [
      'two lists',
      'all_of',
      async (setup) => ({ many: [await samples(setup, 'a'), await samples(setup, 'b', 'c')] }),
      ['hdca', 'hdca'],
    ],
    [
      'a list and a dataset',
      'all_of',
      async (setup) => ({ many: [await samples(setup, 'a'), await setup.element('b')] }),
      ['dce', 'hda'],
    ],
    ['an inner list', 'all_of', async (setup) => ({ many: eachOf(await nested(setup)) }), ['dce']],
    ['an element', 'double', async (setup) => ({ one: eachOf(await samples(setup, 'liver')) }), ['dce']],
    ['a pair that a job made', 'join_pair', async (setup) => ({ pair: eachOf(await listsOfJobs(setup)) }), ['dce']],
  ])('gives the same job for %s', async (_, tool, createInputs, sources) => {
    const setup = await setUp();
    const [{ id }] = (await setup.run(tool, await createInputs(setup))).jobs;
    const { params } = (await api.core.log.view(setup.ana.account)).get('job', id) ?? {};
    expect(JSON.stringify(params)).toContain('element_identifier');
    expect(await rerun(setup, id, setup.history)).toMatchObject({ sources, params, form: { message: '' } });
  });

  it('names the samples in a copy of the history, and still gives scripts the datasets', async () => {
    const setup = await setUp();
    const { jobs } = await setup.run('all_of', { many: await samples(setup, 'liver', 'heart') });
    await api.jobs.finish(setup.ana.account, jobs[0].id, { out: 'table\n' });
    const copy = (await setup.ana.post('/api/histories', { history_id: setup.history })).body.id;
    const named = ['liver', 'heart'].map((name) => ({ src: 'hda', element_identifier: name }));
    expect(await rerun(setup, jobs[0].id, copy)).toMatchObject({
      sources: ['hdca'],
      params: { many: named },
      form: { state_inputs: { many: { values: named } } },
    });
  });

  it('warns if no collection has the identifiers', async () => {
    const setup = await setUp();
    const { jobs } = await setup.run('double', { one: { ...(await setup.element('a')), element_identifier: 'liver' } });
    expect((await rerun(setup, jobs[0].id, setup.history)).form.message).toContain('"liver"');
  });
});

it('shows the pair of a mapped job as an item, and extracts only the hidden items that a step needs', async () => {
  const { ana, history, element, pairs, run } = await setUp();
  const { id } = (await ana.post('/api/dataset_collections', await pairs())).body;
  const { jobs } = await run('join_pair', { pair: eachOf({ src: 'hdca', id, map_over_type: 'paired' }) });
  const { body } = await ana.get(`/api/jobs/${jobs[0].id}/parameters_display`);
  const [pair] = (await ana.get(`/api/dataset_collections/${id}`)).body.elements;
  expect(body).toMatchObject({ parameters: [{ value: [{ src: 'dce', id: pair?.id, name: 'liver' }] }] });

  const used = await element('used');
  await run('double', { one: used });
  await ana.put(`/api/histories/${history}/contents/${used.id}`, { visible: false });
  expect((await ana.get(`/api/histories/${history}/extraction_summary`)).body.jobs).toMatchObject([
    { outputs: [{ name: 'pairs' }] },
    { tool_id: 'join_pair' },
    { outputs: [{ name: 'used' }] },
    { tool_id: 'double' },
  ]);
});

it("a collection's zip has the BAM indexes, and names the deferred datasets that it lacks", async () => {
  const { ana, history, element, list, run } = await setUp();
  const index = await element('index');
  const { blob } = api.datasets.get(await api.core.log.view(ana.account), index.id).content?.files[0] ?? { blob: '' };
  const { jobs, outputs } = await run('double', { one: index });
  const files = ['primary', 'metadata'].map((role) => ({
    role,
    path: role === 'primary' ? '' : 'bam_index',
    blob,
    size: 6,
  }));
  await api.jobs.finish(ana.account, jobs[0].id, { out: 'index\n' }, undefined, { out: { files } });
  const bam = { name: 'liver', src: 'hda', id: outputs[0].id };
  await api.core.log.append(ana.account, () => [
    { type: 'dataset.updated', payload: { id: bam.id, extension: 'bam' } },
  ]);
  const elements = [{ src: 'url', url: 'https://data.example.org/brain', ext: 'bam', deferred: true }];
  const targets = [{ destination: { type: 'hdas' }, elements }];
  const [brain] = (await ana.post('/api/tools/fetch', { history_id: history, targets })).body.outputs;
  const { id } = await list([bam, { name: 'brain', src: 'hda', id: brain?.id }]);
  const get = (url: string) => api.server.app.inject({ method: 'GET', url, headers: { 'x-api-key': ana.key } });
  expect(await readZipTexts((await get(`/api/dataset_collections/${id}/download`)).rawPayload)).toEqual({
    'list/liver.bam': 'index\n',
    'list/liver.bam.bai': 'index\n',
    'NOT_INCLUDED.txt': expect.stringMatching(/deferred.*\n\nlist\/brain\.bam\n$/),
  });
  const { headers } = await get(`/api/datasets/${bam.id}/metadata_file?metadata_file=bam_index`);
  expect(headers['content-disposition']).toContain('].bai"');
});

it('a report covers all jobs of a mapped step, and the text for a page shares only the first', async () => {
  const { ana, history, element, list } = await setUp();
  const workflow = {
    class: 'GalaxyWorkflow',
    inputs: { samples: { type: 'collection', collection_type: 'list' } },
    steps: { copy: { tool_id: 'double', in: { one: 'samples' } } },
    report: { markdown: '```galaxy\njob_parameters(step=copy)\n```\n' },
  };
  const stored = (await ana.post('/api/workflows', { workflow })).body.id;
  const inputs = { 0: await list([await element('a'), await element('b')]) };
  const scheduled = untilInvocationEnds(api);
  const { id } = (await ana.post(`/api/workflows/${stored}/invocations`, { history_id: history, inputs })).body;
  await scheduled;
  const report = JSON.parse((await ana.get(`/api/invocations/${id}/report`)).text);
  const [, argument] = /\((implicit_collection_jobs_id=\w+)\)/.exec(report.markdown) ?? [];
  expect((await ana.get(`/api/jobs?${argument}&history_id=${history}`)).body).toHaveLength(2);
  expect([argument, report.invocation_markdown]).toEqual([expect.any(String), expect.stringContaining('(job_id=')]);

  const browser = api.browser();
  browser.cookies.set('galaxysession', api.core.accounts.sessions.issue(ana.account).token);
  const shown = await browser.get(`/api/invocations/${id}/report`, { 'sec-fetch-site': 'same-origin' });
  const sections = JSON.parse(shown.text).markdown.matchAll(
    /\*\*(.*)\*\*\s+```galaxy\njob_parameters\(job_id=(\w+)\)/g,
  );
  const [first, second] = [...sections].map(([, title, job]) => ({ title, job }));
  expect([first?.title, second?.title, first?.job === second?.job]).toEqual(['Job 1 of 2: a', 'Job 2 of 2: b', false]);
});

it('an extracted step leaves space for the optional inputs that its job left empty', async () => {
  const { ana, element, run } = await setUp();
  const one = await element('a');
  const topOfNext = async (tool: string) => {
    const job_ids = [(await run(tool, { one })).jobs[0].id, (await run('double', { one })).jobs[0].id];
    const { id } = (await ana.post('/api/workflows/extract', { workflow_name: 'x', job_ids, hda_ids: [one.id] })).body;
    return JSON.parse((await ana.get(`/api/workflows/${id}/download`)).text).steps[2].position.top;
  };
  expect(await topOfNext('with_option')).toBeGreaterThan(await topOfNext('double'));
});
