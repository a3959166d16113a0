/** No value of a request to run a tool is dropped or ignored. The expected results are those of Galaxy 26.1. */
import { afterAll, beforeAll, expect, it, vi } from 'vitest';
import { computeInputsDigest } from '../../../../node/data/datasets/same-inputs.js';
import { createDatatypes } from '../../../../node/formats/datatypes/datatype-registry.js';
import { createToolParameterDataLookup } from '../../../../node/jobs/submit/tool-context.js';
import { hasUnpairedDataset } from '../../../../node/toolbox/parameters/data-reference.js';
import type { Tool, Toolbox } from '../../../../node/toolbox/tool.js';
import { createCollectionToolbox, removeCollectionTools } from '../../../fixtures/node/api/collection-tools.js';
import { closeTestApis, openTestApi, type TestApi, type TestUser } from '../../../fixtures/node/api/data-api.js';
import { HANG_MS } from '../../../support/deadlines.js';

const OUT = '<outputs><data name="out" format="txt"/></outputs>';
const wrappers = {
  groups: `<command>true</command><inputs>
    <conditional name="how">
      <param name="kind" type="select"><option value="a">A</option><option value="b">B</option></param>
      <when value="a"><param name="reads" type="data" format="txt" optional="true"/></when><when value="b"/>
    </conditional>
    <section name="more" title="More"><param name="n" type="integer" value="1" min="0" max="9"/></section>
    <repeat name="rows" title="Row" min="1"><param name="word" type="text" value="none"/></repeat>
  </inputs>${OUT}`,
  nested: `<command>true</command><inputs><repeat name="a" title="A">
    <repeat name="b" title="B"><param name="c" type="text"/></repeat></repeat></inputs>${OUT}`,
  sample: `<command>echo $reads.element_identifier $reads.collection_type $reads.unpaired.name</command>
    <inputs><param name="reads" type="data_collection" collection_type="paired_or_unpaired" format="txt"/></inputs>
    <outputs><collection name="out" structured_like="reads" format="txt"/></outputs>`,
  samples: `<command>echo #for $one in $reads# $one.element_identifier:$one.has_single_item:$one.single_item.name #end for#</command>
    <inputs><param name="reads" type="data_collection" collection_type="list:paired_or_unpaired"/></inputs>
    <outputs><collection name="out" structured_like="reads" format="txt"/></outputs>`,
  by_build: `<command>true</command><inputs><param name="reads" type="data" format="txt"/>
    <param name="index" type="select"><options>
      <filter type="add_value" value="hg19"/><filter type="data_meta" ref="reads" key="dbkey" column="0"/>
    </options></param></inputs>${OUT}`,
};

let api: TestApi;
let toolbox: Toolbox;
let ada: TestUser;
let history_id: string;
let list: { src: string; id: string };

beforeAll(async () => {
  toolbox = await createCollectionToolbox({ wrappers });
  api = await openTestApi({}, createDatatypes(), toolbox);
  ada = await api.user('ada');
  history_id = (await ada.post('/api/histories', { name: 'inputs' })).body.id;
  const element_identifiers = [];
  for (const name of ['liver', 'lung']) {
    const { id } = (await ada.paste(history_id, 'a\n', { file_type: 'txt' })).body.outputs[0];
    await ada.put(`/api/histories/${history_id}/contents/${id}`, { name: `${name}.txt` });
    element_identifiers.push({ name, src: 'hda', id });
  }
  const request = { history_id, name: 'organs', collection_type: 'list', copy_elements: false, element_identifiers };
  list = { src: 'hdca', id: (await ada.post('/api/dataset_collections', request)).body.id };
});
afterAll(async () => {
  await closeTestApis();
  removeCollectionTools();
});

const run = (tool_id: string, inputs: object) => ada.post('/api/tools', { tool_id, history_id, inputs });

async function render(id: string): Promise<string> {
  const view = await api.core.log.view(ada.account);
  const { tool = '', params: state = {}, inputs = {} } = view.get('job', id) ?? {};
  const context = createToolParameterDataLookup(view, history_id, { ...api.core, tables: { table: () => undefined } });
  const files = { inputPath: () => 'in', outputPath: () => 'out', workFolder: '/job', now: 0 };
  const { commandLine = '' } = toolbox.prepare(toolbox.tool(tool) as Tool, { state, inputs }, context, files);
  return commandLine.replace(/\s+/g, ' ').trim();
}

it.each([
  [{ how: 'b' }, 'how', 'how|kind'],
  [{ how: { batch: true, values: ['a', 'b'] } }, 'how', 'how|kind'],
  [{ more: 5 }, 'more', 'more|n'],
  [{ rows: { word: 'x' } }, 'rows', 'rows_0|word'],
  [{ rows: ['x'] }, 'rows', 'rows_0|word'],
  [{ 'rows_0|word': 'x', 'rows_2|word': 'y' }, 'rows', 'rows_1'],
])('rejects %j instead of running with defaults', async (inputs, path, advice) => {
  expect(await run('groups', inputs)).toMatchObject({
    status: 400,
    body: { err_data: { [path]: expect.stringContaining(advice) } },
  });
});

it.each([{ 'rows_1|word': 'y' }, { rows: [{}], 'rows_1|word': 'y' }])('keeps every entry of %j', async (inputs) => {
  const { jobs } = (await run('groups', inputs)).body;
  const rows = (await api.core.log.view(ada.account)).get('job', jobs[0].id)?.params.rows;
  expect(rows).toMatchObject([{ word: 'none' }, { word: 'y' }]);
});

it('tells the editor of a case that the tool lacks, and keeps the inputs of the default case', async () => {
  const request = { type: 'tool', content_id: 'groups', inputs: { 'how|kind': 'removed' } };
  expect((await ada.post('/api/workflows/build_module', request)).body).toMatchObject({
    errors: { 'how|kind': expect.stringContaining('not a valid option') },
    tool_state: { how: { kind: 'removed', reads: { __class__: 'RuntimeValue' } } },
  });
});

it('maps a paired_or_unpaired input over the single datasets of a list, in a request and in a workflow', async () => {
  const [field] = (await ada.get(`/api/tools/sample/build?history_id=${history_id}`)).body.inputs;
  expect(field).toMatchObject({ options: { hdca: [{ id: list.id, map_over_type: 'single_datasets' }] } });
  const { body } = await run('sample', {
    reads: { batch: true, values: [{ ...list, map_over_type: 'single_datasets' }] },
  });
  expect(body.implicit_collections).toMatchObject([{ collection_type: 'list:paired_or_unpaired' }]);
  const commands = ['echo liver paired_or_unpaired liver.txt', 'echo lung paired_or_unpaired lung.txt'];
  expect(await Promise.all(body.jobs.map(({ id }) => render(id)))).toEqual(commands);

  const steps = { one: { tool_id: 'sample', in: { reads: 'all' } } };
  const workflow = { class: 'GalaxyWorkflow', inputs: { all: { type: 'collection' } }, steps };
  const stored = (await ada.post('/api/workflows', { workflow })).body.id;
  const { id } = (await ada.post(`/api/workflows/${stored}/invocations`, { history_id, inputs: { 0: list } })).body;
  const show = async () => (await ada.get(`/api/invocations/${id}?step_details=true`)).body;
  await vi.waitFor(async () => expect(await show()).toMatchObject({ state: 'scheduled' }), HANG_MS);
  expect(await Promise.all((await show()).steps[1]?.jobs.map((job) => render(job.id)) ?? [])).toEqual(commands);
});

it('gives a whole list to an input for a list of paired or unpaired samples', async () => {
  const { jobs, output_collections: outputs } = (await run('samples', { reads: list })).body;
  expect(outputs).toMatchObject([{ collection_type: 'list:paired_or_unpaired' }]);
  const view = await api.core.log.view(ada.account);
  expect(hasUnpairedDataset(view.get('job', jobs[0].id)?.params ?? null)).toBe(true);
  expect(await Promise.all(jobs.map(({ id }) => render(id)))).toEqual(['echo liver:True:liver.txt lung:True:lung.txt']);
});

it("offers a workflow's input the options that a dataset's metadata will filter", async () => {
  const inputs = { index: { type: 'text', restrictOnConnections: true } };
  const workflow = { class: 'GalaxyWorkflow', inputs, steps: { map: { tool_id: 'by_build', in: { index: 'index' } } } };
  const { id } = (await ada.post('/api/workflows', { workflow })).body;
  const { steps } = (await ada.get(`/api/workflows/${id}/download?style=run`)).body;
  expect(steps[0]).toMatchObject({ inputs: [{ type: 'select', options: [['hg19', 'hg19', false]] }] });
});

it('POST /api/jobs rejects unknown names and quoted numbers, unless it is told not to be strict', async () => {
  const inputs = { more: { n: '5' }, rows: [{ wort: 'x' }] };
  const send = (more: object) => ada.post('/api/jobs', { tool_id: 'groups', history_id, inputs, ...more });
  expect((await send({})).body).toMatchObject({
    err_data: { 'more|n': expect.stringContaining('without quotes'), 'rows_0|wort': 'The tool has no such parameter.' },
  });
  const { tool_request_id: id } = (await send({ strict: false, tags: ['name:run'] })).body;
  const { jobs } = (await ada.get(`/api/tool_requests/${id}`)).body;
  const view = await api.core.log.view(ada.account);
  expect(view.get('dataset', view.get('job', jobs[0].id)?.outputs.out ?? '')?.tags).toEqual(['name:run']);
});

it('fetches an input that is given by URL, and keeps the URL out of the stored request', async () => {
  const url = `base64://${Buffer.from('ACGT'.repeat(2000)).toString('base64')}`;
  const inputs = { one: { src: 'url', url, ext: 'txt' } };
  const { tool_request_id: id } = (await ada.post('/api/jobs', { tool_id: 'double', history_id, inputs })).body;
  expect(api.jobs.fetched.at(-1)?.items).toMatchObject([{ extension: 'txt' }]);
  expect((await ada.get(`/api/tool_requests/${id}`)).body).toMatchObject({
    request: { inputs: { one: { src: 'hda' } } },
  });
});

it('makes the collection that an adapter describes, and spares its datasets if the request is rejected', async () => {
  const { id } = (await ada.paste(history_id, 'a\n', { file_type: 'txt' })).body.outputs[0];
  await ada.put(`/api/histories/${history_id}/contents/${id}`, { name: 'skin' });
  const adapter = {
    src: 'CollectionAdapter',
    adapter_type: 'PromoteDatasetToCollection',
    adapting: { src: 'hda', id },
  };
  expect((await run('join_pair', { pair: { ...adapter, collection_type: 'list' } })).status).toBe(400);
  const { jobs } = (await run('sample', { reads: { ...adapter, collection_type: 'paired_or_unpaired' } })).body;
  expect(await render(jobs[0].id)).toBe('echo skin paired_or_unpaired skin');
});

it("gives a number's limits in the request schema", async () => {
  expect((await ada.get('/api/tools/groups/parameter_request_schema')).body).toMatchObject({
    properties: { more: { properties: { n: { gx_min: 0, gx_max: 9 } } } },
  });
});

it('the job cache tells empty lists apart by their names', async () => {
  const digestOf = async (name: string, inner?: string) => {
    const element = { name: inner, src: 'new_collection', collection_type: 'list', element_identifiers: [] };
    const request = { history_id, name, collection_type: 'list:list', element_identifiers: inner ? [element] : [] };
    const { id } = (await ada.post('/api/dataset_collections', request)).body;
    return computeInputsDigest(await api.core.log.view(ada.account), { reads: { src: 'hdca', id } });
  };
  const digests = [await digestOf('x'), await digestOf('y'), await digestOf('x', 'a'), await digestOf('x', 'b')];
  expect(new Set(digests).size).toBe(4);
  expect(await digestOf('x', 'a')).toBe(digests[2]);
});

it.each([
  [{ a_0: { b: [{ c: 'x' }] } }, 'a_0'],
  [{ a: [{ 'b_0|c': 'x' }] }, 'a_0|b_0|c'],
  [{ 'a_0|b_0': { c: 'x' } }, 'a_0|b_0'],
])('POST /api/jobs rejects %j, which a run would not read', async (inputs, path) => {
  expect(await ada.post('/api/jobs', { tool_id: 'nested', history_id, inputs })).toMatchObject({
    status: 400,
    body: { err_data: { [path]: expect.stringContaining('Nest each group') } },
  });
});

it('limits the blank entries that a form shows for skipped numbers', async () => {
  const build = async (inputs: object) => (await ada.post('/api/tools/nested/build', { history_id, inputs })).status;
  expect(await build({ 'a_2|b_2|c': 'x' })).toBe(200);
  expect(await build({ 'a_0|b_999|c': 'x', 'a_1|b_999|c': 'x' })).toBe(400);
});

it('rejects a mistyped row of a sample sheet without column definitions', async () => {
  const { id } = (await ada.paste(history_id, 'a\n', { file_type: 'txt' })).body.outputs[0];
  const element_identifiers = ['liver', 'lung'].map((name) => ({ name, src: 'hda', id }));
  const sheet = { history_id, name: 's', collection_type: 'sample_sheet', element_identifiers };
  const create = (rows: object) => ada.post('/api/dataset_collections', { ...sheet, rows });
  expect((await create({ liver: [1] })).status).toBe(200);
  expect((await create({ liver: [1], lnug: [2] })).body).toMatchObject({ err_msg: expect.stringContaining('"lnug"') });
});

it('offers a hidden collection only to an input that takes it whole, and does not select it', async () => {
  const history = (await ada.post('/api/histories', { name: 'hidden' })).body.id;
  const copy = { source: 'hdca', type: 'dataset_collection', content: list.id };
  const { id } = (await ada.post(`/api/histories/${history}/contents`, copy)).body;
  await ada.put(`/api/dataset_collections/${id}`, { visible: false });
  const build = async (tool: string) => (await ada.get(`/api/tools/${tool}/build?history_id=${history}`)).body;
  expect(await build('samples')).toMatchObject({ inputs: [{ value: null, options: { hdca: [{ id }] } }] });
  expect(await build('sample')).toMatchObject({ inputs: [{ options: { hdca: [] } }] });
});

it('selects a visible collection that hidden ones have pushed off the first page', async () => {
  const history = (await ada.post('/api/histories', { name: 'crowded' })).body.id;
  const copy = { source: 'hdca', type: 'dataset_collection', content: list.id };
  const add = async () => (await ada.post(`/api/histories/${history}/contents`, copy)).body.id;
  const visible = await add();
  await ada.put(`/api/dataset_collections/${await add()}`, { visible: false });
  const request = { history_id: history, options_pagination: { reads: { hdca: { limit: 1 } } } };
  const { body } = await ada.post('/api/tools/samples/build', request);
  const selected = [{ id: visible }];
  expect(body).toMatchObject({
    inputs: [{ value: { values: selected }, pinned: { hdca: selected }, options: { hdca: [{}] } }],
  });
});
