/** Tests `pick_value` steps from upload to result. The expected results follow Galaxy's `PickValueModule`. */
import { gunzipSync } from 'node:zlib';
import { afterAll, beforeAll, describe, expect, it, vi } from 'vitest';
import { createDatatypes } from '../../../../node/formats/datatypes/datatype-registry.js';
import { type AccountView, getDatasetContent } from '../../../../protocol/account/records.js';
import { closeTestApis, openTestApi, type TestApi, type TestUser } from '../../../fixtures/node/api/data-api.js';
import { HANG_MS } from '../../../support/deadlines.js';

let api: TestApi;
let anna: TestUser;
let history: string;
type Reference = { src: string; id: string };
/** Datasets by their content. `-` is a skipped output. */
const data: Record<string, Reference> = {};

const DATA = { type: 'data', optional: true };
const LIST = { type: 'collection', collection_type: 'list' };
const get = async (path: string) => JSON.parse((await anna.get(path)).text);
const add = async (workflow: object) => `/api/workflows/${(await anna.post('/api/workflows', { workflow })).body.id}`;
const wrap = (inputs: object, pick: object, output = 'output') => ({
  class: 'GalaxyWorkflow',
  inputs,
  steps: { pick },
  outputs: { result: `pick/${output}` },
});
/** `input_10` sorts before `input_2` as text. */
const picking = (mode: string, x: object = DATA, y = x, more = {}) =>
  wrap({ x, y }, { type: 'pick_value', state: { mode }, in: { input_10: 'y', input_2: 'x' }, ...more });

async function run(workflow: object, inputs: object) {
  const { body } = await anna.post(`${await add(workflow)}/invocations`, {
    history_id: history,
    inputs,
    inputs_by: 'name',
  });
  expect(body).toMatchObject({ state: 'new' });
  const shown = await vi.waitFor(async () => {
    const now = await get(`/api/invocations/${body.id}`);
    expect(now.state).not.toBe('ready');
    return now;
  }, HANG_MS);
  const id = (shown.outputs.result ?? shown.output_collections.result)?.id;
  const view = await api.core.log.view(anna.account);
  return {
    shown,
    id,
    view,
    result: shown.messages[0]?.reason ?? (id ? outline(view, id) : shown.output_values.result),
  };
}

function outline(view: AccountView, id: string): string {
  const dataset = view.get('dataset', id);
  if (dataset) return getDatasetContent(view, dataset)?.blurb === 'skipped' ? '-' : dataset.name;
  return `[${view
    .get('collection', id)
    ?.elements.map((one) => `${one.identifier}=${outline(view, one.id)}`)
    .join(' ')}]`;
}

const toElements = (names: string) => [...names].map((name, index) => ({ name: `s${index}`, ...data[name] }));
async function addCollection(elements: object[], type = 'list'): Promise<Reference> {
  const sent = {
    history_id: history,
    name: 'samples',
    collection_type: type,
    element_identifiers: elements,
    copy_elements: false,
  };
  return { src: 'hdca', id: (await anna.post('/api/dataset_collections', sent)).body.id };
}
const addList = (names: string) => addCollection(toElements(names));

beforeAll(async () => {
  api = await openTestApi({}, createDatatypes());
  anna = await api.user('anna');
  history = (await anna.post('/api/histories', { name: 'branches' })).body.id;
  for (const name of 'ab')
    data[name] = {
      src: 'hda',
      id: (await anna.paste(history, `${name}\t1\n`, { 'files_0|NAME': name, file_type: 'txt' })).body.outputs[0].id,
    };
  data['-'] = { src: 'hda', id: (await run(picking('first_or_skip'), {})).id };
});
afterAll(closeTestApis);

const FAILS = 'expression_evaluation_failed';

describe('a run', () => {
  it.each([
    ['first_non_null', ['a', 'b', 'b', FAILS]],
    ['first_or_skip', ['a', 'b', 'b', '-']],
    ['the_only_non_null', [FAILS, 'b', 'b', FAILS]],
    ['all_non_null', ['[0=a 1=b]', '[0=b]', '[0=b]', '[]']],
  ])('in the mode %s passes over skipped and omitted inputs', async (mode, expected) => {
    const results = [];
    for (const [x = '', y = ''] of ['ab', '-b', ' b', '--'])
      results.push((await run(picking(mode), { x: data[x], y: data[y] })).result);
    expect(results).toEqual(expected);
  });

  it.each([
    ['first_non_null', 'a-', 'bb', '[s0=a s1=b]'],
    ['first_non_null', 'a-', 'b-', FAILS],
    ['first_non_null', '', '', '[]'],
    ['first_non_null', 'a', 'bb', 'unexpected_failure'],
    ['first_or_skip', '--a', 'b-b', '[s0=b s1=- s2=a]'],
    ['the_only_non_null', '-a', 'b-', '[s0=b s1=a]'],
    ['all_non_null', 'a--', 'b-b', '[s0=[0=a 1=b] s1=[] s2=[0=b]]'],
  ])('in the mode %s is mapped over "%s" and "%s"', async (mode, x, y, expected) => {
    expect((await run(picking(mode, LIST), { x: await addList(x), y: await addList(y) })).result).toBe(expected);
  });

  it('preserves nested and empty lists', async () => {
    const inner = ['a-', '', 'b'].map((names, at) => ({
      name: `g${at}`,
      src: 'new_collection',
      collection_type: 'list',
      element_identifiers: toElements(names),
    }));
    const nested = picking('all_non_null', { ...LIST, collection_type: 'list:list' }, DATA);
    const { result, view, id } = await run(nested, { x: await addCollection(inner, 'list:list') });
    expect(result).toBe('[g0=[s0=[0=a] s1=[]] g1=[] g2=[s0=[0=b]]]');
    expect(view.get('collection', id)).toMatchObject({
      collectionType: 'list:list:list',
      name: 'Pick Value - mapped all non-null',
    });
  });

  it('uses a dataset beside a collection only where Galaxy would fail', async () => {
    const inputs = { x: data.a, y: await addList('b-') };
    expect((await run(picking('first_non_null', DATA, LIST), inputs)).result).toBe('[s0=b s1=a]');
    expect((await run(picking('first_or_skip', DATA, LIST), inputs)).result).toBe('[s0=b s1=-]');
  });

  it('picks in a mapped subworkflow, and does not fail in a skipped one', async () => {
    const step = { run: picking('first_non_null'), in: { x: 'x', y: 'y', when: 'go' }, when: '$(inputs.when)' };
    const outer = wrap({ x: LIST, y: LIST, go: 'boolean' }, step, 'result');
    const x = await addList('-a');
    expect((await run(outer, { x, y: await addList('bb'), go: true })).result).toBe('[s0=b s1=a]');
    expect((await run(outer, { x, y: x, go: false })).result).toBe('[s0=- s1=-]');
  });

  it('picks the values of parameters, and defaults', async () => {
    const number = { type: 'int', optional: true };
    expect((await run(picking('first_non_null', number), { x: 0, y: 5 })).result).toBe(0);
    expect((await run(picking('first_non_null', number), { y: 5 })).result).toBe(5);
    expect((await run(picking('all_non_null', number), { y: 5 })).result).toBe('unexpected_failure');
    const orElse = (value: unknown) =>
      picking('first_non_null', DATA, DATA, { in: { input_0: 'x', input_1: { default: value } } });
    expect((await run(orElse(7), { x: data['-'] })).result).toBe(7);
    const file = { class: 'File', basename: 'c', format: 'txt', location: 'base64://YQo=' };
    expect((await run(orElse(file), {})).result).toBe('c');
  });

  it("passes the dataset itself on, but applies actions to a copy with the original's restriction", async () => {
    const acting = (output: object) => run(picking('first_non_null', DATA, DATA, { out: { output } }), { y: data.a });
    const original = String(data.a?.id);
    await anna.put(`/api/datasets/${original}/permissions`, { action: 'make_private' });
    expect((await acting({ hide: true })).id).toBe(original);
    const { id, view } = await acting({ rename: 'best', add_tags: ['final'], change_datatype: 'tabular' });
    expect(await get(`/api/datasets/${id}`)).toMatchObject({
      name: 'best',
      tags: ['final'],
      extension: 'tabular',
      metadata_columns: 2,
    });
    expect(view.get('dataset', id)?.access).toEqual([anna.account]);
    expect(await get(`/api/datasets/${original}`)).toMatchObject({
      name: 'a',
      tags: [],
      extension: 'txt',
      visible: true,
    });
  });

  it.each([
    [picking('best'), 'unknown mode'],
    [picking('', DATA, DATA, { in: { first: 'x' } }), 'input_0, input_1'],
    [picking('', DATA, DATA, { in: { input_0: ['x', 'y'] } }), 'several connections'],
  ])('is rejected with its cause, while the workflow can be downloaded (%#)', async (workflow, cause) => {
    const path = await add(workflow);
    for (const { status, text } of [
      await anna.post(`${path}/invocations`, {}),
      await anna.get(`${path}/download?style=run`),
    ])
      expect([status, text]).toEqual([400, expect.stringContaining(cause)]);
    expect(await get(`${path}/download`)).toHaveProperty('steps.2.type', 'pick_value');
  });
});

describe('a definition', () => {
  const workflow = picking('all_non_null', DATA, DATA, { out: { output: { rename: 'best' } } });
  const exported = {
    type: 'pick_value',
    tool_id: null,
    tool_state: '{"mode":"all_non_null","num_inputs":11}',
    input_connections: { input_2: { id: 0 }, input_10: { id: 1 } },
    post_job_actions: { RenameDatasetActionoutput: { action_arguments: { newname: 'best' } } },
  };

  it.each(['style=ga', 'style=editor', 'style=format2&format=json-download'])(
    'survives a round trip with %s',
    async (query) => {
      const file = await get(`${await add(workflow)}/download?${query}`);
      if (file.class) expect(file.steps.pick).toMatchObject({ type: 'pick_value', state: { mode: 'all_non_null' } });
      expect((await get(`${await add(file)}/download`)).steps[2]).toMatchObject(exported);
    },
  );

  it("follows the editor's form", async () => {
    const sent = { type: 'pick_value', inputs: { mode: 'all_non_null', num_inputs: '3' } };
    expect((await anna.post('/api/workflows/build_module', sent)).body).toMatchObject({
      tool_state: { mode: 'all_non_null', num_inputs: 3 },
      inputs: [0, 1, 2, 3].map((number) => ({ name: `input_${number}` })),
      outputs: [{ name: 'output', collection_type: 'list' }],
    });
  });

  it('is stored with the types of steps that 0.4.0 reads, whose download works here again', async () => {
    await add(wrap({}, { run: workflow }, 'result'));
    const version = [...(await api.core.log.view(anna.account)).list('workflowVersion')].at(-1);
    const stored = JSON.parse(gunzipSync(Buffer.from(version?.definition?.join('') ?? '', 'base64')).toString());
    expect(stored.steps[0].subworkflow.steps[2].type).toBe('tool');
    expect((await get(`${await add(stored)}/download`)).steps[0].subworkflow.steps[2]).toMatchObject(exported);
  });
});
