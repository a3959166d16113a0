import { mkdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, afterEach, beforeAll, describe, expect, it } from 'vitest';
import { createDatatypes } from '../../../../node/formats/datatypes/datatype-registry.js';
import type { Toolbox } from '../../../../node/toolbox/tool.js';
import {
  createCollectionToolbox,
  GENOME_DATA_TABLE_XML,
  removeCollectionTools,
} from '../../../fixtures/node/api/collection-tools.js';
import {
  type ApiResponseBody,
  closeTestApis,
  openTestApi,
  type TestApiResponse,
} from '../../../fixtures/node/api/data-api.js';

let toolbox: Toolbox;

beforeAll(async () => {
  toolbox = await createCollectionToolbox();
});
afterEach(closeTestApis);
afterAll(removeCollectionTools);

async function setUp() {
  const api = await openTestApi({}, createDatatypes(), toolbox);
  const ana = await api.user('ana');
  const history = (await ana.post('/api/histories', { name: 'collections' })).body.id;
  const paste = async (text: string, ext = 'txt') =>
    (await ana.paste(history, text, { file_type: ext })).body.outputs[0].id;
  const make = (type: string, elements: object[], more: object = {}) =>
    ana.post('/api/dataset_collections', {
      name: `a ${type}`,
      collection_type: type,
      history_id: history,
      element_identifiers: elements,
      ...more,
    });
  const run = (tool: string, inputs: object, more: object = {}) =>
    ana.post('/api/tools', { history_id: history, tool_id: tool, inputs, ...more });
  const contents = `/api/histories/${history}/contents`;
  return { ...api, ana, history, paste, make, run, contents };
}

type Fixture = Awaited<ReturnType<typeof setUp>>;

const hda = (name: string, id: string) => ({ name, src: 'hda', id });

async function listOfTwo({ paste, make }: Fixture): Promise<{ list: string; ids: string[] }> {
  const ids = [await paste('first\n'), await paste('second\n')];
  const created = await make('list', [hda('a', ids[0] as string), hda('b', ids[1] as string)]);
  expect(created.status).toBe(200);
  return { list: created.body.id, ids };
}

async function listOfPairs(fixture: Fixture): Promise<string> {
  const { paste, make } = fixture;
  const pair = async (name: string) => ({
    name,
    src: 'new_collection',
    collection_type: 'paired',
    element_identifiers: [
      hda('forward', await paste(`${name} forward\n`)),
      hda('reverse', await paste(`${name} reverse\n`)),
    ],
  });
  const created = await make('list:paired', [await pair('s1'), await pair('s2')]);
  expect(created.status, created.text).toBe(200);
  return created.body.id;
}

/** The fields of a collection element that these tests read. */
interface Element {
  element_identifier: string;
  element_type: string;
  object: { id: string; elements?: Element[]; element_count?: number };
}
const elementsIn = (body: ApiResponseBody) => body.elements as unknown as Element[];
const elementsOf = ({ body }: TestApiResponse) => elementsIn(body);
const names = (elements: readonly Element[] | undefined) => elements?.map((one) => one.element_identifier);

describe('creating collections', () => {
  it.each([true, false])('tags the elements and puts the forward dataset first (copy_elements: %s)', async (copy) => {
    const { paste, make } = await setUp();
    const elements = [hda('reverse', await paste('r\n')), { ...hda('forward', await paste('f\n')), tags: ['#one'] }];
    expect(elementsOf(await make('paired', elements, { copy_elements: copy }))).toMatchObject([
      { element_identifier: 'forward', object: { tags: ['name:one'] } },
      { element_identifier: 'reverse', object: { tags: [] } },
    ]);
  });

  it('creates a list of pairs in one request and shows it as a single history item', async () => {
    const fixture = await setUp();
    const id = await listOfPairs(fixture);
    const { ana, contents } = fixture;
    const shown = await ana.get(`/api/dataset_collections/${id}`);
    expect(shown.body).toMatchObject({
      collection_type: 'list:paired',
      element_count: 2,
      populated: true,
      populated_state: 'ok',
      elements_states: { ok: 4 },
      elements_datatypes: ['txt'],
      job_source_id: null,
      job_state_summary: { all_jobs: 0, ok: 0 },
    });
    const [first] = elementsOf(shown);
    expect(first).toMatchObject({
      element_identifier: 's1',
      element_type: 'dataset_collection',
      object: { model_class: 'DatasetCollection', collection_type: 'paired', element_count: 2, populated: true },
    });
    expect(names(first?.object.elements)).toEqual(['forward', 'reverse']);
    const item = await ana.get(`${contents}/dataset_collections/${id}`);
    expect(item.body).toEqual(shown.body);
    const list = (await ana.get(`${contents}?v=dev`)).body;
    expect(list.filter(({ history_content_type: type }) => type === 'dataset_collection')).toHaveLength(1);
  });

  it('returns a nested collection only through the collection that contains it', async () => {
    const fixture = await setUp();
    const id = await listOfPairs(fixture);
    const { ana } = fixture;
    const outer = (await ana.get(`/api/dataset_collections/${id}/contents/${id}?limit=1&offset=1`)).body;
    expect(outer).toHaveLength(1);
    const one = outer[0] as unknown as Element;
    expect(one).toMatchObject({ element_identifier: 's2', object: { element_count: 2, elements: [] } });
    const inside = (await ana.get(`/api/dataset_collections/${id}/contents/${one.object.id}`)).body;
    expect(names(inside as unknown as Element[])).toEqual(['forward', 'reverse']);
    const element = (await ana.get(`/api/dataset_collection_element/${inside[0].id}`)).body;
    expect(element).toEqual(inside[0]);
    const { list } = await listOfTwo(fixture);
    expect((await ana.get(`/api/dataset_collections/${list}/contents/${one.object.id}`)).status).toBe(404);
    expect((await ana.get(`/api/dataset_collections/${id}?view=collection`)).body.elements).toBeUndefined();
    expect((await ana.get(`/api/dataset_collections/${id}/attributes`)).body).toMatchObject({
      dbkeys: ['?'],
      extensions: ['txt'],
      tags: [],
    });
  });

  it('builds a list of lists from existing collections without changing them', async () => {
    const fixture = await setUp();
    const { list } = await listOfTwo(fixture);
    const { ana, make, contents } = fixture;
    const created = await make('list:list', [{ name: 'outer', src: 'hdca', id: list }]);
    const [only] = elementsOf(created);
    expect(names(only?.object.elements)).toEqual(['a', 'b']);
    expect(only?.object.id).not.toBe(list);
    expect((await ana.get(`${contents}/dataset_collections/${list}`)).body.visible).toBe(true);
  });

  it('rejects elements that do not match the collection type, gives the reason and creates nothing', async () => {
    const fixture = await setUp();
    const { ana, make, paste, contents } = fixture;
    const id = await paste('x\n');
    const inner = (elements: object[], type?: string) => ({
      name: 'inner',
      src: 'new_collection',
      element_identifiers: elements,
      ...(type ? { collection_type: type } : {}),
    });
    const rejected: [string, object[], RegExp][] = [
      ['list:paired', [hda('a', id)], /"a" must be a collection of type paired/],
      ['list', [inner([hda('a', id)])], /"inner" must be a dataset/],
      ['list:paired', [inner([hda('forward', id)])], /exactly the elements "forward" and "reverse"/],
      ['list:paired', [inner([], 'list')], /of type paired, not list/],
      ['paired_or_unpaired', [hda('single', id)], /or the single element "unpaired"/],
      ['list', [hda('a', id), hda('a', id)], /same identifier/],
      ['list', [{ name: 'a', src: 'hda' }], /is missing its id/],
    ];
    for (const [type, elements, reason] of rejected) {
      const response = await make(type, elements);
      expect([response.status, response.body.err_msg]).toEqual([400, expect.stringMatching(reason)]);
    }
    expect((await make('list:list:list:list:list', [])).status).toBe(501);
    let deep: object = hda('end', id);
    for (let depth = 0; depth < 6; depth += 1) deep = inner([deep]);
    expect((await make('list:list', [deep])).status).toBe(400);
    expect((await make('list', [{ name: 'a', src: 'hdca', id: '00000000000000ff' }])).status).toBe(404);
    expect((await ana.get(contents)).body).toHaveLength(1);
  });

  it('stores 1,500 elements in order', async () => {
    const fixture = await setUp();
    const { ana, make, paste } = fixture;
    const id = await paste('x\n');
    const elements = Array.from({ length: 1500 }, (_, index) => hda(`element ${index}`, id));
    const created = await make('list', elements);
    expect(created.body).toMatchObject({ element_count: 1500 });
    const shown = await ana.get(`/api/dataset_collections/${created.body.id}/contents/${created.body.id}?offset=1499`);
    expect(names(shown.body as unknown as Element[])).toEqual(['element 1499']);
  });

  it('copies a collection with its datasets, and deletes it recursively', async () => {
    const fixture = await setUp();
    const id = await listOfPairs(fixture);
    const { ana, contents } = fixture;
    const copied = await ana.post(`${contents}/dataset_collections`, {
      type: 'dataset_collection',
      source: 'hdca',
      content: id,
    });
    expect(copied.body).toMatchObject({ collection_type: 'list:paired', element_count: 2 });
    const datasets = (response: TestApiResponse) =>
      elementsOf(response).flatMap(({ object }) => (object.elements ?? []).map((one) => one.object.id));
    const original = datasets(await ana.get(`/api/dataset_collections/${id}`));
    expect(datasets(copied)).toHaveLength(4);
    expect(datasets(copied).some((one) => original.includes(one))).toBe(false);
    await ana.delete(`${contents}/dataset_collections/${copied.body.id}?recursive=true`);
    for (const one of datasets(copied)) expect((await ana.get(`/api/datasets/${one}`)).body.deleted).toBe(true);
    expect((await ana.get(`/api/datasets/${original[0]}`)).body.deleted).toBe(false);
  });
});

describe('bulk operations', () => {
  it('change either all datasets of a collection or none', async () => {
    const fixture = await setUp();
    const { list, ids } = await listOfTwo(fixture);
    const { ana, contents } = fixture;
    const change = (operation: string, params: object) =>
      ana.put(`${contents}/bulk`, {
        operation,
        params,
        items: [{ id: list, history_content_type: 'dataset_collection' }],
      });
    expect((await change('change_dbkey', { dbkey: 'hg38' })).body).toMatchObject({ success_count: 1, errors: [] });
    expect((await change('change_datatype', { datatype: 'bed' })).body).toMatchObject({ success_count: 1 });
    expect((await ana.get(`/api/dataset_collections/${list}/attributes`)).body).toMatchObject({
      dbkey: 'hg38',
      extension: 'bed',
    });
    await ana.delete(`/api/datasets/${ids[0]}`, { purge: true });
    const rejected = (await change('change_dbkey', { dbkey: 'mm10' })).body;
    expect(rejected).toMatchObject({ success_count: 0, errors: [{ error: /purged/ }] });
    expect((await ana.get(`/api/datasets/${ids[1]}`)).body.genome_build).toBe('hg38');
  });
});

describe('a history copy', () => {
  it('includes nested collections that refer to the copied datasets', async () => {
    const fixture = await setUp();
    const id = await listOfPairs(fixture);
    const { ana, history } = fixture;
    const copy = (await ana.post('/api/histories', { history_id: history, name: 'copied' })).body.id;
    const [created] = (await ana.get(`/api/histories/${copy}/contents/dataset_collections`)).body;
    const shown = await ana.get(`/api/dataset_collections/${created?.id}`);
    expect(shown.body).toMatchObject({ history_id: copy, element_count: 2, elements_states: { ok: 4 } });
    const forward = (response: TestApiResponse) => elementsOf(response)[0]?.object.elements?.[0];
    const original = await ana.get(`/api/dataset_collections/${id}`);
    expect(forward(shown)?.element_identifier).toBe('forward');
    expect(forward(shown)?.object.id).not.toBe(forward(original)?.object.id);
  });
});

describe('running a tool over collections', () => {
  it('creates one job per list element and collects the outputs in an implicit list', async () => {
    const fixture = await setUp();
    const { list } = await listOfTwo(fixture);
    const { ana, run, contents, jobs } = fixture;
    const response = await run('double', {
      one: { batch: true, product: false, values: [{ id: list, src: 'hdca', map_over_type: null }] },
      label: 'x',
    });
    expect(response.status, response.text).toBe(200);
    expect(response.body.jobs).toHaveLength(2);
    expect(response.body.outputs).toMatchObject([
      { output_name: 'out', visible: false },
      { output_name: 'out', visible: false },
    ]);
    expect(response.body.output_collections).toEqual([]);
    expect(response.body.implicit_collections).toMatchObject([
      {
        output_name: 'out',
        collection_type: 'list',
        name: 'double on collection 3',
        populated_state: 'ok',
        populated: true,
        visible: true,
        job_source_type: 'ImplicitCollectionJobs',
        job_state_summary: { all_jobs: 2, new: 2, ok: 0 },
        elements: [{ element_identifier: 'a' }, { element_identifier: 'b' }],
      },
    ]);
    const { id } = response.body.implicit_collections[0];
    const shown = (await ana.get(`${contents}?v=dev&q=visible&qv=true`)).body;
    expect(shown.map(({ id: one }) => one)).toContain(id);
    expect(shown.map(({ id: one }) => one)).not.toContain(response.body.outputs[0].id);
    for (const { id: job } of response.body.jobs) await jobs.finish(ana.account, job, { out: 'doubled\n' });
    expect((await ana.get(`/api/dataset_collections/${id}`)).body).toMatchObject({
      populated: true,
      state: 'ok',
      elements_states: { ok: 2 },
      job_state_summary: { all_jobs: 2, ok: 2, new: 0 },
    });
    const together = (await ana.get(`/api/jobs?implicit_collection_jobs_id=${id}`)).body;
    expect(together.map((job) => job.id).sort()).toEqual(response.body.jobs.map((job) => job.id).sort());
    expect((await ana.get(`/api/jobs?implicit_collection_jobs_id=${list}`)).body).toEqual([]);
  });

  it('treats the nested 21.01 input format like the flat format', async () => {
    const fixture = await setUp();
    const { list } = await listOfTwo(fixture);
    const { run } = fixture;
    const batch = { __class__: 'Batch', values: [{ id: list, src: 'hdca' }] };
    const response = await run('double', { one: batch, label: 'x' }, { input_format: '21.01' });
    expect(response.body.jobs).toHaveLength(2);
    expect(response.body.implicit_collections).toMatchObject([{ output_name: 'out', collection_type: 'list' }]);
  });

  it('pairs up the elements of linked lists, and runs the cross product of unlinked lists', async () => {
    const fixture = await setUp();
    const { list, ids } = await listOfTwo(fixture);
    const { run } = fixture;
    const values = [{ id: list, src: 'hdca' }];
    const linked = await run('both', { left: { batch: true, values }, right: { batch: true, values } });
    expect(linked.body.jobs).toHaveLength(2);
    expect(linked.body.implicit_collections).toMatchObject([{ collection_type: 'list', element_count: 2 }]);
    const each = await run('both', {
      left: { batch: true, product: true, values },
      right: { batch: true, product: true, values },
    });
    expect(each.body.jobs).toHaveLength(4);
    const [created] = each.body.implicit_collections;
    expect(created).toMatchObject({ collection_type: 'list:list', element_count: 2, elements_states: { new: 4 } });
    const separate = await run('double', {
      one: { batch: true, values: ids.map((id) => ({ id, src: 'hda' })) },
      label: 'x',
    });
    expect(separate.body.jobs).toHaveLength(2);
    expect(separate.body.implicit_collections).toEqual([]);
    expect(separate.body.outputs).toMatchObject([{ visible: true }, { visible: true }]);
  });

  it('maps over a list of pairs with one job per pair or one job per dataset', async () => {
    const fixture = await setUp();
    const id = await listOfPairs(fixture);
    const { run } = fixture;
    const pairs = await run('join_pair', {
      pair: { batch: true, values: [{ id, src: 'hdca', map_over_type: 'paired' }] },
    });
    expect(pairs.body.jobs).toHaveLength(2);
    expect(pairs.body.implicit_collections).toMatchObject([
      { collection_type: 'list', elements: [{ element_identifier: 's1' }, { element_identifier: 's2' }] },
    ]);
    const files = await run('double', { one: { batch: true, values: [{ id, src: 'hdca' }] }, label: 'x' });
    expect(files.body.jobs).toHaveLength(4);
    const created = files.body.implicit_collections[0];
    expect(created).toMatchObject({ collection_type: 'list:paired', element_count: 2 });
    const [first] = elementsIn(created);
    expect(names(first?.object.elements)).toEqual(['forward', 'reverse']);
    const whole = await run('all_of', { many: { values: [{ id, src: 'hdca' }] } });
    expect(whole.body.jobs).toHaveLength(1);
  });

  it('creates empty output lists and no jobs for an empty list', async () => {
    const { run, make } = await setUp();
    const { body: empty } = await make('list', []);
    const response = await run('double', { one: { batch: true, values: [{ id: empty.id, src: 'hdca' }] }, label: 'x' });
    expect(response.status, response.text).toBe(200);
    expect(response.body).toMatchObject({ jobs: [], outputs: [] });
    expect(response.body.implicit_collections).toMatchObject([
      {
        output_name: 'out',
        name: 'double on collection 1',
        collection_type: 'list',
        element_count: 0,
        populated: true,
      },
    ]);
    expect((await run('double', { one: { batch: true, values: [] }, label: 'x' })).status).toBe(400);
  });

  it('a sample sheet stores a row per element, and tools treat it as a list', async () => {
    const { ana, history, paste, make, run } = await setUp();
    const elements = [hda('a', await paste('1')), hda('b', await paste('2'))];
    const column_definitions = [
      { name: 'dose', type: 'int', optional: false },
      { name: 'control', type: 'element_identifier', optional: true },
    ];
    const rows = { a: [1, null], b: [2, 'a'] };
    const created = await make('sample_sheet', elements, { column_definitions, rows });
    expect(created.status, created.text).toBe(200);
    const { body } = await ana.get(`/api/dataset_collections/${created.body.id}`);
    expect(body).toMatchObject({
      ...{ collection_type: 'sample_sheet', column_definitions },
      elements: [{ columns: [1, null] }, { columns: [2, 'a'] }],
    });
    for (const wrong of [
      { a: [1, null] },
      { ...rows, a: ['1', null] },
      { ...rows, a: [1, 'c'] },
      { ...rows, a: [1] },
    ]) {
      expect((await make('sample_sheet', elements, { column_definitions, rows: wrong })).status).toBe(400);
    }
    const response = await run('double', { one: { batch: true, values: [{ id: body.id, src: 'hdca' }] }, label: 'x' });
    expect(response.body.implicit_collections, response.text).toMatchObject([
      { collection_type: 'sample_sheet', element_count: 2 },
    ]);

    const sources = ['a', 'b'].map((name) => ({ name, src: 'pasted', paste_content: name, row: [1, null] }));
    const target = {
      destination: { type: 'hdca' },
      collection_type: 'sample_sheet',
      name: 'sheet',
      column_definitions,
    };
    const fetched = await ana.post('/api/tools/fetch', {
      history_id: history,
      targets: [{ ...target, elements: sources }],
    });
    expect(fetched.body.output_collections, fetched.text).toMatchObject([{ column_definitions }]);
  });

  it('a sample sheet of 10,000 samples retains its rows, including in copies', async () => {
    const { ana, history, paste, make } = await setUp();
    const dataset = await paste('1');
    const names = Array.from({ length: 10_000 }, (_, n) => `sample_${n}`);
    const column_definitions = [
      { name: 'dose', type: 'int', optional: false },
      { name: 'barcode', type: 'string', optional: false, validators: [{ type: 'regex', expression: '^[ACGT]+$' }] },
      { name: 'note', type: 'string', optional: false },
    ];
    const rows = Object.fromEntries(names.map((name, n) => [name, [n, 'GATTACAGATTACA', name.repeat(10)]]));
    const rowsOf = async (id: string) =>
      (await ana.get(`/api/dataset_collections/${id}`)).body.elements.map((one: ApiResponseBody) => one.columns);
    const elements = names.map((name) => hda(name, dataset));
    const created = await make('sample_sheet', elements, { column_definitions, rows, copy_elements: false });
    expect(created.status, created.text.slice(0, 500)).toBe(200);
    const other = (await ana.post('/api/histories', { history_id: history })).body.id;
    const contents = (await ana.get(`/api/histories/${other}/contents`)).body;
    const source = { type: 'dataset_collection', source: 'hdca', content: created.body.id, copy_elements: false };
    const copy = await ana.post(`/api/histories/${history}/contents`, source);
    for (const { id } of [created.body, contents[1], copy.body]) expect(await rowsOf(id)).toEqual(Object.values(rows));

    const wide = Object.fromEntries(names.map((name) => [name, [1, 'A', 'x'.repeat(500)]]));
    const rejected = await make('sample_sheet', elements, { column_definitions, rows: wide });
    expect(rejected).toMatchObject({ status: 400, text: expect.stringContaining('the limit is 4194304') });
  });

  it('an uploaded sample sheet stores nearly 4 MiB of rows', async () => {
    const { ana, core, history } = await setUp();
    const column_definitions = Array.from({ length: 10 }, (_, n) => ({
      name: `c${n}`,
      type: 'string',
      optional: false,
    }));
    const rows = Array.from({ length: 100 }, (_, n) => column_definitions.map(() => String(n).padEnd(4000, 'x')));
    const elements = rows.map((row, n) => ({ name: `s${n}`, src: 'pasted', paste_content: 'a', row }));
    const target = { destination: { type: 'hdca' }, collection_type: 'sample_sheet', column_definitions, elements };
    const fetched = await ana.post('/api/tools/fetch', { history_id: history, targets: [target] });
    expect(fetched.status, fetched.text.slice(0, 500)).toBe(200);
    // This fixture runs no upload job, so the collection has no elements yet that would show the rows.
    const view = await core.log.view((await ana.get('/api/users/current')).body.id);
    const record = view?.get('collection', fetched.body.output_collections[0].id);
    expect(Object.values(record?.sheet?.rows ?? {})).toEqual(rows);
  });

  it('rejects a sample sheet with invalid column definitions or values that fail validation', async () => {
    const { paste, make } = await setUp();
    const elements = [hda('a', await paste('1'))];
    const createSheet = (column: object, value: unknown) =>
      make('sample_sheet', elements, {
        column_definitions: [{ name: 'x', type: 'string', optional: false, ...column }],
        rows: { a: [value] },
      });
    const regex = { type: 'regex', expression: '^[ACGT]+$' };
    const range = { type: 'in_range', min: 0, max: 1, exclude_max: true };
    const length = { type: 'length', min: 2, max: 3, negate: true };
    for (const [column, value] of [
      [{ validators: [regex] }, 'GATTACA'],
      [{ type: 'float', validators: [range] }, 0],
      [{ validators: [length] }, 'long enough'],
      [{ type: 'int', optional: true, default_value: 3, validators: [range] }, null],
    ] as const) {
      const created = await createSheet(column, value);
      expect(created.status, created.text).toBe(200);
    }
    for (const [column, value, reason] of [
      [{ validators: [regex] }, 'GATTACX', /"x" of "a" is invalid: The value must match/],
      [{ validators: [{ ...regex, message: 'no DNA' }] }, 'GATTACX', /is invalid: no DNA/],
      [{ type: 'float', validators: [range] }, 1, /is invalid/],
      [{ validators: [length] }, 'abc', /is invalid/],
      [{ validators: [{ type: 'regex', expression: '(' }] }, 'a', /is not a supported regular expression/],
      [
        { validators: [{ type: 'regex', expression: '^(a+)+$' }] },
        `${'a'.repeat(40)}b`,
        /Checking this value took too long/,
      ],
      [{ validators: [{ type: 'expression', expression: 'value == 1' }] }, 'a', /validators/],
      [{ type: 'int', default_value: 'one' }, 1, /default_value must be of the column's type, int/],
      [{ name: 'a/b' }, 'a', /name/],
      [{ type: 'date' }, 'a', /type/],
      [{ surprise: 1 }, 'a', /surprise/],
    ] as const) {
      const rejected = await createSheet(column, value);
      expect(rejected.status, rejected.text).toBe(400);
      expect(rejected.text.replaceAll('\\"', '"')).toMatch(reason);
    }
  });

  it('converts all datasets of a list in one request', async () => {
    const fixture = await setUp();
    const { list } = await listOfTwo(fixture);
    const response = await fixture.ana.post('/api/tools/converter/convert', {
      src: 'hdca',
      id: list,
      target_type: 'tabular',
    });
    expect(response.status, response.text).toBe(200);
    expect(response.body.implicit_collections).toMatchObject([{ output_name: 'output1', element_count: 2 }]);
    expect((await fixture.ana.get(`/api/dataset_collections/${list}/suitable_converters`)).body).toEqual([]);
  });

  it('selects one pair of a list by its element id', async () => {
    const fixture = await setUp();
    const id = await listOfPairs(fixture);
    const { ana, run } = fixture;
    const elements = (await ana.get(`/api/dataset_collections/${id}/contents/${id}`)).body;
    const response = await run('join_pair', { pair: { values: [{ id: elements[1].id, src: 'dce' }] } });
    expect(response.status, response.text).toBe(200);
    expect(response.body.jobs).toHaveLength(1);
    const job = (await ana.get(`/api/jobs/${response.body.jobs[0].id}`)).body as unknown as { inputs: object };
    const inner = (elements[1] as unknown as Element).object.id;
    expect(job.inputs).toMatchObject({ pair: { id: inner } });
  });

  it('reports a collection as unpopulated until its job has discovered the elements', async () => {
    const fixture = await setUp();
    const { ana, run, paste, contents, jobs } = fixture;
    const one = await paste('1\n2\n');
    const response = await run('pieces', { one: { src: 'hda', id: one } });
    expect(response.body.outputs).toEqual([]);
    expect(response.body.implicit_collections).toEqual([]);
    expect(response.body.output_collections).toMatchObject([
      { output_name: 'parts', collection_type: 'list', element_count: 0, populated_state: 'new', populated: false },
    ]);
    const { id } = response.body.output_collections[0];
    const job = response.body.jobs[0].id;
    expect((await ana.get(`/api/jobs/${job}`)).body).toMatchObject({ output_collections: { parts: { id } } });
    expect((await ana.get(`/api/jobs/${job}/outputs`)).body).toEqual([
      { name: 'parts', dataset_collection_instance: { src: 'hdca', id } },
    ]);
    const form = (await ana.get(`/api/tools/all_of/build?history_id=${fixture.history}`)).body;
    expect(form).toMatchObject({ inputs: [{ options: { hdca: [] } }] });
    await jobs.finish(ana.account, job, {}, { message: 'no space left' });
    expect((await ana.get(`${contents}/dataset_collections/${id}`)).body).toMatchObject({
      populated_state: 'failed',
      populated_state_message: 'no space left',
      job_source_type: 'Job',
      job_state_summary: { all_jobs: 1, error: 1 },
    });
  });
});

describe('the tool form', () => {
  it('lists options for collection, data table, column, drill-down, genome build and group tag parameters', async () => {
    const fixture = await setUp();
    const { ana, paste, make, history, folder, contents } = fixture;
    const tables = join(folder, 'tool-data');
    mkdirSync(tables, { recursive: true });
    writeFileSync(join(tables, 'tool_data_table_conf.xml'), GENOME_DATA_TABLE_XML);
    const build = async (inputs: object = {}) =>
      (await ana.post('/api/tools/choose/build', { history_id: history, inputs })).body as unknown as {
        inputs: { name: string; options: unknown; value: unknown }[];
        errors: Record<string, string>;
      };
    const findInput = (form: Awaited<ReturnType<typeof build>>, name: string) =>
      form.inputs.find((one) => one.name === name) ?? { options: undefined };
    expect((await build()).errors.genome).toMatch(/my_genomes/);

    writeFileSync(join(tables, 'my_genomes.loc'), 'phage\tlambda\tPhage lambda\t/srv/lambda.fa\n');
    writeFileSync(join(tables, '__dbkeys__.loc'), 'lambda\tPhage lambda\t/srv/lambda.len\n');
    const table = await paste('a\t1\t2.5\nb\t2\t3.5\n', 'tabular');
    await fixture.datasets.detectMetadata(ana.account, table);
    const { list, ids } = await listOfTwo(fixture);
    await ana.put(`${contents}/${ids[0]}`, { tags: ['group:treated'] });
    const hidden = await make('list', [hda('x', ids[0] as string)]);
    await ana.put(`${contents}/dataset_collections/${hidden.body.id}`, { visible: false });
    const form = await build({
      table: { values: [{ src: 'hda', id: table }] },
      samples: { values: [{ src: 'hdca', id: list }] },
    });
    expect(findInput(form, 'genome').options).toEqual([['Phage lambda', 'phage', expect.any(Boolean)]]);
    expect(findInput(form, 'column').options).toEqual([
      ['Column: 2', '2', false],
      ['Column: 3', '3', false],
    ]);
    expect(findInput(form, 'leaves').options).toMatchObject([
      { name: 'Plants', value: 'plants', options: [{ name: 'Rice', value: 'rice' }] },
    ]);
    expect(findInput(form, 'build').options).toContainEqual([
      'Escherichia coli K12 (eschColi_K12)',
      'eschColi_K12',
      false,
    ]);
    expect((findInput(form, 'build').options as unknown[]).slice(0, 2)).toEqual([
      ['unspecified (?)', '?', expect.any(Boolean)],
      ['Phage lambda', 'lambda', expect.any(Boolean)],
    ]);
    expect(findInput(form, 'samples').options).toMatchObject({
      hdca: [{ id: hidden.body.id }, { id: list, name: 'a list', src: 'hdca' }],
    });
    expect(findInput(form, 'group').options).toMatchObject([['treated', 'treated', expect.any(Boolean)]]);
    expect(form.errors).toEqual({});
  });
});
