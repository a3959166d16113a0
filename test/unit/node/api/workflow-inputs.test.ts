/** Tests workflow inputs: options in the run form, values accepted in requests, and changes made by refactoring. */

import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, it, vi } from 'vitest';
import { closeTestApis, type TestApi, type TestUser } from '../../../fixtures/node/api/data-api.js';
import { HANG_MS } from '../../../support/deadlines.js';
import { openToolApi } from './tool-api.js';

const select = (name: string, values: string[]) =>
  `<param name="${name}" type="select">${values.map((value) => `<option value="${value}">${value.toUpperCase()}</option>`).join('')}</param>`;
const TOOL = `<tool id="map" name="Map" version="2" profile="23.0"><command>true</command><inputs>
  <param name="reads" type="data" format="txt" optional="true"/><param name="seed" type="integer" value="5"/>
  <conditional name="how">${select('kind', ['fast', 'exact'])}
    <when value="fast">${select('genome', ['hg', 'mm', 'dm'])}</when>
    <when value="exact">${select('genome', ['dm', 'mm', 'ce'])}</when></conditional>
</inputs><outputs><data name="out" format="txt"/></outputs></tool>`;

let folder: string;
let api: TestApi;
let anna: TestUser;

beforeAll(async () => {
  folder = mkdtempSync(join(tmpdir(), 'galaxy-workflow-inputs-'));
  writeFileSync(join(folder, 'map.xml'), TOOL);
  api = await openToolApi(folder);
  anna = await api.user('anna');
});
afterAll(async () => {
  await closeTestApis();
  rmSync(folder, { recursive: true, force: true });
});

const workflow = (inputs: object, steps: object, more = {}) => ({ class: 'GalaxyWorkflow', inputs, steps, ...more });
const add = async (given: object) =>
  `/api/workflows/${(await anna.post('/api/workflows', { workflow: given })).body.id}`;
const file = (name: string) => ({ class: 'File', basename: name, format: 'txt', location: 'base64://YQo=' });

async function run(path: string, request = {}): Promise<string> {
  const { body } = await anna.post(`${path}/invocations`, request);
  expect(body).toMatchObject({ state: 'new' });
  await vi.waitFor(
    async () => expect((await anna.get(`/api/invocations/${body.id}`)).body.state).not.toBe('ready'),
    HANG_MS,
  );
  return body.id;
}

it('offers the options common to all connected selects, following conditionals and subworkflows', async () => {
  const map = (kind: string) => ({
    tool_id: 'map',
    state: { how: { kind } },
    in: { 'how|genome': 'genome' },
    runtime_inputs: ['seed'],
  });
  const restricted = { type: 'text', restrictOnConnections: true };
  const path = await add(
    workflow({ genome: { ...restricted, default: 'dm' }, free: { ...restricted, suggestions: ['x'] } }, [
      map('fast'),
      { run: workflow({ genome: 'text' }, [map('exact')]), in: { genome: 'genome' } },
    ]),
  );
  expect((await anna.get(`${path}/download?style=run`)).body.steps).toMatchObject([
    {
      inputs: [
        {
          type: 'select',
          value: 'dm',
          options: [
            ['MM', 'mm', false],
            ['DM', 'dm', true],
          ],
        },
      ],
    },
    { inputs: [{ type: 'text', datalist: [{ value: 'x' }] }] },
    {},
    { inputs: [{ name: '1|seed', value: '5' }] },
  ]);
});

it('enforces input validators, including those of a subworkflow', async () => {
  const name = {
    type: 'text',
    optional: true,
    validators: [{ type: 'regex', expression: '[a-z]+$', message: 'Letters only' }],
  };
  const inner = workflow({ count: { type: 'int', max: 5 } }, []);
  const path = await add(
    workflow({ name, count: { type: 'int', min: 1, default: 1 } }, [{ run: inner, in: { count: 'count' } }]),
  );
  const getError = async (inputs: object) => (await anna.post(`${path}/invocations`, { inputs })).body.err_msg;
  expect(await getError({ 0: 'a1' })).toBe('name: Letters only');
  expect(await getError({ 1: 0 })).toContain('"count" is "0"');
  const getFinalState = async (inputs: object) =>
    (await anna.get(`/api/invocations/${await run(path, { inputs })}`)).body.state;
  expect([await getFinalState({ 0: 'ab', 1: 5 }), await getFinalState({ 1: 6 })]).toEqual(['completed', 'failed']);
});

it.each([
  { parameters: { 9: { seed: 1 } } },
  { parameters: { 0: 7 } },
  { parameters: { 1: { seed: 1 } } },
  { inputs: { 0: 7 } },
])('rejects %j, which matches no step input', async (request) => {
  const path = await add(workflow({}, [{ tool_id: 'map' }, { type: 'pause' }]));
  expect((await anna.post(`${path}/invocations`, request)).status).toBe(400);
});

it('fetches the default files of inputs, steps and subworkflows, and can repeat the request', async () => {
  const step = (reads: unknown) => ({ tool_id: 'map', in: { reads } });
  const path = await add(
    workflow({ given: { default: file('input') }, omitted: 'data?' }, [
      step({ source: 'given', default: file('unused') }),
      step({ default: file('step') }),
      step({ source: 'omitted', default: file('fallback') }),
      { run: workflow({ own: { default: file('inner') } }, [step('own')]) },
    ]),
  );
  const id = await run(path);
  const request = (await anna.get(`/api/invocations/${id}/request`)).body;
  const view = await api.core.log.view(anna.account);
  const read = [...view.list('job')]
    .filter(({ history }) => history === view.get('invocation', id)?.history)
    .flatMap(({ inputs }) => inputs.reads ?? []);
  expect(read.map((one) => view.get('dataset', one.id)?.name).sort()).toEqual(['fallback', 'inner', 'input', 'step']);
  await run(path, request);
});

it('fails an invocation whose input cannot be fetched', async () => {
  api.jobs.endsUploads = false;
  const path = await add(workflow({ reads: 'data' }, [{ tool_id: 'map', in: { reads: 'reads' } }]));
  const { id } = (await anna.post(`${path}/invocations`, { inputs: { 0: file('lost') } })).body;
  api.jobs.endsUploads = true;
  const upload = [...(await api.core.log.view(anna.account)).openJobs()].find(({ tool }) => tool === '__DATA_FETCH__');
  await api.jobs.finish(anna.account, upload?.id ?? '', { output0: '' }, { message: 'Not found' });
  await vi.waitFor(
    async () =>
      expect((await anna.get(`/api/invocations/${id}`)).body).toMatchObject({
        messages: [{ reason: 'dataset_failed' }],
      }),
    HANG_MS,
  );
});

it('creates a page from the report, and lists steps with their job states', async () => {
  const id = await run(
    await add(workflow({}, { map: { tool_id: 'map' } }, { label: 'Mapping', outputs: { mapped: 'map/out' } })),
  );
  const page = { title: 'Report', slug: 'report', invocation_id: id };
  expect((await anna.post('/api/pages', page)).body).toMatchObject({
    content_format: 'markdown',
    content: expect.stringMatching(/Mapping.*#### mapped.*history_dataset_id=/s),
  });
  expect((await (await api.user('bert')).post('/api/pages', page)).status).toBe(404);
  expect((await anna.get(`/api/invocations/${id}?legacy_job_state=true`)).body.steps).toMatchObject([{ state: 'new' }]);
});

it('shows the collection type of a mapped subworkflow output, and saves what the editor does not show', async () => {
  const inner = workflow(
    { pairs: { type: 'collection', collection_type: 'list:paired' } },
    { map: { tool_id: 'map', in: { reads: 'pairs' } } },
    { outputs: { mapped: 'map/out' } },
  );
  const preserved = { in: { reads: { default: file('a') } }, tool_shed_repository: { changeset_revision: 'abc' } };
  const path = await add(workflow({}, [{ run: inner }, { tool_id: 'map', ...preserved }], { release: '1.2' }));
  const { body } = await anna.get(`${path}/download?style=editor`);
  expect(body.steps).toMatchObject({ 0: { outputs: [{ collection_type: 'list:paired' }] } });
  await anna.put(path, { workflow: body });
  expect((await anna.get(`${path}/download`)).body).toMatchObject({
    version: 1,
    release: '1.2',
    steps: { 1: preserved },
  });
});

it('reports every change that an upgrade makes', async () => {
  const old = { tool_id: 'map', tool_version: '1', state: { gone: 3, how: { kind: 'slow' } }, in: { mates: 'reads' } };
  const path = await add(workflow({ reads: 'data' }, { old }, { outputs: { log: 'old/log' } }));
  const adjusted = ['how|kind', 'seed', 'how|genome', 'gone'].map((name) => ({
    message_type: 'tool_state_adjustment',
    input_name: name,
  }));
  const dropped = [
    { message_type: 'connection_drop_forced', input_name: 'mates', from_step_label: 'reads' },
    { message_type: 'workflow_output_drop_forced', output_label: 'log' },
  ];
  const { body } = await anna.put(`${path}/refactor`, { actions: [{ action_type: 'upgrade_all_steps' }] });
  expect(body).toMatchObject({ action_executions: [{ messages: [...adjusted, ...dropped] }] });
});

it('extracts inputs from parameters', async () => {
  const path = await add(
    workflow({}, { map: { tool_id: 'map', state: { seed: `\${n}` }, out: { out: { rename: `Seed \${n}` } } } }),
  );
  const actions = [
    { action_type: 'extract_untyped_parameter', name: 'n', label: 'Seed' },
    { action_type: 'extract_input', input: { label: 'map', input_name: 'reads' }, label: 'Reads' },
  ];
  expect((await anna.put(`${path}/refactor`, { actions, style: 'editor' })).body).toMatchObject({
    workflow: {
      steps: {
        0: { label: 'Seed', tool_state: { parameter_type: 'integer' } },
        1: { label: 'Reads', type: 'data_input' },
        2: {
          input_connections: { seed: [{ id: 0 }], reads: [{ id: 1 }] },
          post_job_actions: { RenameDatasetActionout: { action_arguments: { newname: `Seed \${Seed}` } } },
        },
      },
    },
  });
});

it.each([
  ['fastqsanger', '@a\nACGT\n+\n!!I~', 'ok'],
  ['fastqillumina', '@a\nACGT\n+\n!!II\n', 'invalid'],
  ['fastqcssanger', '@a\nACGT\n+\nIIII\n', 'invalid'],
  ['fastqcssanger', '@a\nT012\n+\nIII\n', 'ok'],
  ['fastqsanger', '@a\nACGT\n+\nIII\n', 'invalid'],
  ['fastqsanger', '@a\nACGT\n+\nIIII\n@b\nAC\n', 'invalid'],
  ['vcf', '##fileformat=VCFv4.2\nchr1\t5\n', 'invalid'],
  ['bam', 'text\n', 'invalid'],
  ['txt', 'text\n', 'unknown'],
])('validates the %s %j as %s, until its datatype changes', async (datatype, text, state) => {
  const history = (await anna.post('/api/histories', {})).body.id;
  const { id } = (await anna.paste(history, text)).body.outputs[0];
  const path = `/api/histories/${history}/contents/${id}`;
  await api.datasets.update(anna.account, id, { extension: datatype });
  await anna.put(`${path}/validate`);
  expect((await anna.get(path)).body).toMatchObject({ validated_state: state });
  await api.datasets.update(anna.account, id, { extension: 'tabular' });
  expect((await anna.get(path)).body).toMatchObject({ validated_state: 'unknown' });
});

it('links a skipped job to an equal earlier one, if the job cache is on', async () => {
  const step = { tool_id: 'map', in: { seed: 'seed', when: 'go' }, when: '$(inputs.when)' };
  const path = await add(workflow({ seed: 'int', go: 'boolean' }, [step]));
  const skip = async (seed: number, use_cached_job: boolean) => {
    const id = await run(path, { inputs: { 0: seed, 1: false }, use_cached_job });
    const { steps } = JSON.parse((await anna.get(`/api/invocations/${id}`)).text);
    return (await anna.get(`/api/jobs/${steps[2].job_id}`)).body;
  };
  const first = await skip(1, true);
  expect([first, await skip(1, true), await skip(2, true), await skip(1, false)]).toMatchObject(
    [null, first.id, null, null].map((copied_from_job_id) => ({ state: 'skipped', copied_from_job_id })),
  );
});

it('lists an optional input that was given as null, but not one that was omitted', async () => {
  const optional = { type: 'int', optional: true };
  const id = await run(await add(workflow({ cleared: optional, omitted: optional }, [])), { inputs: { 0: null } });
  const { input_step_parameters: listed } = JSON.parse((await anna.get(`/api/invocations/${id}`)).text);
  expect(Object.keys(listed)).toEqual(['cleared']);
});
