/** Tests that the methods paragraph and every export of a run name the versions that ran, and not the required ones. */
import { afterAll, beforeAll, expect, it } from 'vitest';
import { serializeGaWorkflow } from '../../../../node/workflows/ga.js';
import { createDraftEntry } from '../../../../protocol/account/entries.js';
import {
  closeTestApis,
  fakeTool,
  fakeToolbox,
  openTestApi,
  type TestApi,
  type TestUser,
} from '../../../fixtures/node/api/data-api.js';
import {
  buildTestWorkflow,
  buildToolStep,
  buildWorkflowStep,
} from '../../../fixtures/node/workflows/invocations/workflows.js';
import { eventually } from '../../../support/stand-alone.js';
import { readZipTexts } from '../../../support/zip.js';

const CITATIONS = [
  { type: 'doi', content: '10.1000/align' },
  {
    type: 'bibtex',
    content:
      '@misc{k, author = {M{\\"u}ller, A.}, title = {{DNA} \\& more}, year = 2020, url = {https://example.org/a}}',
  },
];
const tool = { id: 'cat1', version: '1.0.0' };
const outputs = [{ output: 'out_file1', label: 'aligned', uuid: '' }];
const inner = buildTestWorkflow(
  buildWorkflowStep('data_input', { label: 'text' }),
  buildToolStep('cat1', { input1: [0, 'output'] }, { tool, label: 'again' }),
);
const definition = buildTestWorkflow(
  buildWorkflowStep('data_input', { label: 'reads' }),
  buildToolStep('cat1', { input1: [0, 'output'] }, { tool, outputs, label: 'map `x`' }),
  buildWorkflowStep('subworkflow', {
    subworkflow: inner,
    connections: [{ input: 'text', inner: 0, from: { step: 0, output: 'output' } }],
  }),
);

let api: TestApi;
let anna: TestUser;
let history: string;
let run: string;
let unfinishedMethods: string;

beforeAll(async () => {
  api = await openTestApi({}, undefined, fakeToolbox([fakeTool('cat1', { name: 'Align', citations: CITATIONS })]));
  anna = await api.user('anna');
  history = (await anna.post('/api/histories', { name: 'study' })).body.id;
  const reads = { src: 'hda', id: (await anna.paste(history, 'a\n')).body.outputs[0].id };
  const saved = await anna.post('/api/workflows', { workflow: serializeGaWorkflow(definition) });
  const sent = { history_id: history, inputs: { reads }, inputs_by: 'name' };
  run = (await anna.post(`/api/workflows/${saved.body.id}/invocations`, sent)).body.id;
  await eventually(
    'the run is scheduled',
    async () => (await anna.get(`/api/invocations/${run}`)).body.state === 'scheduled',
  );
  unfinishedMethods = (await anna.get(`/api/invocations/${run}/methods`)).text;
  for (const { id, tool: name } of [...(await api.core.log.view(anna.account)).list('job')]) {
    if (name !== 'cat1') continue;
    await api.jobs.finish(anna.account, id, { out_file1: 'aligned\n' });
    await api.core.log.append(anna.account, (view) => {
      const outcome = view.get('job', id)?.outcome;
      const programs = [
        { name: 'aligner', version: '1.9', found: '1.14', by: 'path', exact: false },
        { name: 'sorter', version: '1.9', by: 'path', exact: false },
      ];
      return outcome
        ? [createDraftEntry('job.outcome', { ...outcome, id, epoch: 1, programs, toolVersion: 'v7.7.7' })]
        : [];
    });
  }
});

afterAll(closeTestApis);

async function downloadCrate(path: string): Promise<Record<string, string>> {
  const { body } = await anna.post(`/api/${path}/prepare_store_download`, { model_store_format: 'rocrate.zip' });
  const url = `/api/short_term_storage/${body.storage_request_id}`;
  return readZipTexts((await api.server.app.inject({ url, headers: { 'x-api-key': anna.key } })).rawPayload);
}

const RAN =
  'aligner 1.14 (installed on the machine), sorter of unknown version (installed on the machine), whose version command printed "v7.7.7"';

it('writes a methods paragraph with each reference once', async () => {
  const { text } = await anna.get(`/api/invocations/${run}/methods`);
  const used = `used the Galaxy tool Align (wrapper version 1.0.0) with ${RAN} [1, 2].`;
  expect(text.replace(/\d{4}-\d\d-\d\d/, 'DAY').split('\n')).toEqual([
    `The data were analysed with the Galaxy workflow "test", started on DAY. The step "map \`x\`" ${used} The step "again" ${used}`,
    ...[
      '',
      'References',
      '[1] https://doi.org/10.1000/align',
      '[2] Müller, A. DNA & more. 2020. https://example.org/a',
      '',
    ],
  ]);
  expect(unfinishedMethods).toContain('It has 2 failed or unfinished jobs.');
});

it('names the programs in the report and the BioCompute Object', async () => {
  expect(JSON.parse((await anna.get(`/api/invocations/${run}/report`)).text).markdown).toContain(
    `- **map &#96;x&#96;**: ${RAN}\n`,
  );
  const { execution_domain: domain } = JSON.parse((await anna.get(`/api/invocations/${run}/biocompute`)).text);
  expect(domain.software_prerequisites).toMatchObject(
    ['1.0.0', '1.14', 'unknown', 'v7.7.7'].map((version) => ({ version })),
  );
});

it.each(['run', 'history'])('names them in the RO-Crate and the jobs of a %s', async (kind) => {
  const texts = await downloadCrate(kind === 'run' ? `invocations/${run}` : `histories/${history}`);
  const graph: Record<string, unknown>[] = JSON.parse(texts['ro-crate-metadata.json'] ?? '')['@graph'];
  const versions = graph.flatMap((one) => (one['@id'] === '#engine' ? [] : (one.softwareVersion ?? [])));
  expect(versions).toEqual(['1.14', 'unknown', 'v7.7.7']);
  expect(graph.find(({ identifier }) => identifier === 'cat1')).toMatchObject({
    version: '1.0.0',
    softwareRequirements: [{}, {}, {}],
  });
  expect(graph.filter((one) => one.disambiguatingDescription === `Ran ${RAN}.`)).toHaveLength(2);
  expect(JSON.parse(texts['jobs_attrs.txt'] ?? '').at(-1).software).toMatchObject({ reported: 'v7.7.7' });
});

it("numbers a subworkflow's steps in the metrics as Galaxy does", async () => {
  const metrics: { name: string; step_index: unknown }[] = JSON.parse(
    (await anna.get(`/api/invocations/${run}/metrics`)).text,
  );
  expect(metrics.filter(({ name }) => name === 'runtime_seconds').map((one) => one.step_index)).toEqual([1, '2.1']);
});
