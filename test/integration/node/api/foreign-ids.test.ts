/** Tests that the ids in another author's workflow, page, archive or landing request never use the reader's rights. */
import { afterAll, describe, expect, it, vi } from 'vitest';
import { createShareableItemDeps } from '../../../../node/app/data-services.js';
import { GalaxyPageService } from '../../../../node/data/pages/pages.js';
import { createDatatypes } from '../../../../node/formats/datatypes/datatype-registry.js';
import { resolveInvocation } from '../../../../node/workflows/invocations/progress.js';
import { buildInvocationReport } from '../../../../node/workflows/invocations/report.js';
import { readWorkflow } from '../../../../node/workflows/read.js';
import { loadWorkflowDefinition } from '../../../../node/workflows/versions.js';
import { Workflows } from '../../../../node/workflows/workflows.js';
import { createCollectionToolbox, removeCollectionTools } from '../../../fixtures/node/api/collection-tools.js';
import { closeTestApis, openTestApi, type TestUser } from '../../../fixtures/node/api/data-api.js';
import { buildTarArchive } from '../../../support/tar.js';

const api = await openTestApi({}, createDatatypes(), await createCollectionToolbox());
const [ada, ben] = [await api.user('ada'), await api.user('ben')];
const view = await api.core.log.view(ada.account);
const history = (await ada.post('/api/histories', { name: 'Work' })).body.id;
const paste = async (text: string) => (await ada.paste(history, text, { file_type: 'txt' })).body.outputs[0].id;
const [harmless, secret] = [await paste('harmless\n'), await paste('secret\n')];
afterAll(closeTestApis);
afterAll(removeCollectionTools);

const hda = (id: string) => ({ src: 'hda', id });
const base64 = (bytes: Buffer) => `base64://${bytes.toString('base64')}`;
let count = 0;
/** A workflow that joins its input with whatever `state` and `more` put into the parameter `right`. */
const joining = (state: object, more: object = {}) => ({
  class: 'GalaxyWorkflow',
  label: `workflow ${++count}`,
  inputs: { left: 'data' },
  outputs: { joined: { outputSource: 'join/out' } },
  steps: { join: { tool_id: 'both', in: { left: 'left' }, tool_state: state } },
  ...more,
});
const create = async (user: TestUser, workflow: object) =>
  (await user.post('/api/workflows', { workflow, publish: true })).body.id;
const copy = async (id: string) => (await ada.post('/api/workflows', { shared_workflow_id: id })).body.id;
const download = async (id: string) => (await ada.get(`/api/workflows/${id}/download`)).body;

/** Runs a workflow as Ada. Returns the invocation and the datasets that its jobs read, or why it did not run. */
async function run(workflow: string, request: object = {}) {
  const before = new Set([...view.list('job')].map(({ id }) => id));
  const body = { history_id: history, inputs: { left: hda(harmless) }, inputs_by: 'name', ...request };
  const response = await ada.post(`/api/workflows/${workflow}/invocations`, body);
  const { id, err_msg: refusal } = response.body;
  if (id) await vi.waitUntil(() => view.get('invocation', id)?.ended, { timeout: 20_000, interval: 5 });
  const jobs = [...view.list('job')].filter((job) => !before.has(job.id));
  const read = jobs.flatMap(({ inputs }) => Object.values(inputs).flatMap((items) => items.map((one) => one.id)));
  const problem = refusal ?? JSON.stringify(view.get('invocation', id)?.ended?.messages);
  return { id, read, problem, output: jobs.find(({ tool }) => tool === 'both')?.outputs.out ?? '' };
}
const REFUSED = { read: [], problem: expect.stringContaining('names data that you did not choose') };

describe('a fixed id', () => {
  const planted = () => joining({ right: hda(secret) });
  const storeAsOld = async (name: string, source?: string) => {
    const workflows = new Workflows(createShareableItemDeps(api.core));
    return (await workflows.create(ada.account, { ...readWorkflow(planted()), name }, { source })).record.id;
  };

  it.each<[string, () => Promise<string>]>([
    ['run from its author’s account', () => create(ben, planted())],
    ['copied', async () => copy(await create(ben, planted()))],
    ['downloaded and sent again', async () => create(ada, await download(await create(ben, planted())))],
    [
      'uploaded as a file',
      async () =>
        (await ada.post('/api/workflows', { archive_source: base64(Buffer.from(JSON.stringify(planted()))) })).body.id,
    ],
    ['copied by 0.3.0', () => storeAsOld('imported: joining')],
    ['fetched by 0.3.0', () => storeAsOld('joining', 'https://example.org/joining.ga')],
    [
      'copied by 0.3.0, renamed and copied again',
      async () => {
        const id = await storeAsOld('imported: joining');
        await ada.put(`/api/workflows/${id}`, { name: 'Mine' });
        return create(ada, await download(id));
      },
    ],
  ])('in another author’s workflow that was %s selects nothing, unless the user names it too', async (_, prepare) => {
    const workflow = await prepare();
    expect(await run(workflow)).toMatchObject({ ...REFUSED, id: undefined });
    expect((await run(workflow, { parameters: { 1: { right: hda(secret) } } })).read).toEqual([harmless, secret]);
  });

  const fromInput = { steps: { join: { tool_id: 'both', in: { left: 'left', right: 'right' } } } };
  const withDefault = (value: unknown) =>
    joining({}, { ...fromInput, inputs: { left: 'data', right: { type: 'data', optional: true, default: value } } });
  const FORMS: [string, () => object][] = [
    ['an object', planted],
    ['plain text', () => joining({ right: secret })],
    ['escaped JSON', () => joining({ right: `["\\u00${secret.charCodeAt(0).toString(16)}${secret.slice(1)}"]` })],
    ['a default', () => withDefault(hda(secret))],
    ['a default file', () => withDefault({ class: 'File', ...hda(secret) })],
    ['a subworkflow', () => joining({}, { outputs: {}, steps: { inner: { run: planted(), in: { left: 'left' } } } })],
  ];

  it.each(FORMS)('as %s works only in the user’s own workflow', async (_, build) => {
    expect(await run(await create(ben, build()))).toMatchObject(REFUSED);
    expect((await run(await create(ada, build()))).read).toEqual([harmless, secret]);
  });

  it('still works in a copy or an exported file of the user’s own workflow', async () => {
    const own = await create(ada, planted());
    const archive_source = base64(Buffer.from(JSON.stringify(await download(own))));
    const uploaded = (await ada.post('/api/workflows', { archive_source })).body.id;
    for (const id of [await copy(own), uploaded]) expect((await run(id)).read).toEqual([harmless, secret]);
  });
});

describe('a report', () => {
  const markdown = `[//]: # (id=${secret})\n\`\`\`galaxy\nhistory_dataset_display(output="joined")\n\`\`\`\n`;
  const reporting = () =>
    joining({}, { report: { markdown }, steps: { join: { tool_id: 'both', in: { left: 'left', right: 'left' } } } });
  const report = async (id: string) => JSON.parse((await ada.get(`/api/invocations/${id}/report`)).text).markdown;
  const post = async (body: object) => (await ada.post('/api/pages', { title: `Page ${++count}`, ...body })).body.id;
  /** Stores a page as 0.3.0 did: with the whole report, and without `unsharedIds`. */
  const storeAsOld = async (id: string, link: { invocation?: string }) => {
    const text = buildInvocationReport(resolveInvocation(view, view.get('invocation', id)!, loadWorkflowDefinition)!);
    const pages = new GalaxyPageService(createShareableItemDeps(api.core));
    const { record } = await pages.create(
      ada.account,
      { title: `Old ${++count}`, ...link },
      { text, format: 'markdown' },
    );
    await ada.put(`/api/pages/${record.id}`, { content: `# Results\n${text}` });
    return record.id;
  };

  it.each<[string, (invocation: string) => Promise<string>]>([
    ['by the API', (id) => post({ invocation_id: id })],
    ['by the web client', async (id) => post({ content_format: 'markdown', content: await report(id) })],
    ['by the API of 0.3.0', (id) => storeAsOld(id, { invocation: id })],
    ['by the web client of 0.3.0', (id) => storeAsOld(id, {})],
  ])('that became a page %s shares only the items of its run', async (_, makePage) => {
    const { id, output } = await run(await create(ben, reporting()));
    await ada.put(`/api/pages/${await makePage(id)}/publish`);
    const status = async (dataset: string) => (await ben.get(`/api/datasets/${dataset}`)).status;
    expect([await status(output), await status(secret)]).toEqual([200, 403]);
  });

  it('of the user’s own workflow shows its fixed ids, but its page does not share them', async () => {
    const { id } = await run(await create(ada, reporting()));
    expect(await report(id)).toContain(secret);
    await ada.put(`/api/pages/${await post({ invocation_id: id })}/publish`);
    expect((await ben.get(`/api/datasets/${secret}`)).status).toBe(403);
  });
});

it('another author’s page is served without the ids of the reader’s private data', async () => {
  const content = `[//]: # (id=${secret})`;
  const page = `/api/pages/${(await ben.post('/api/pages', { title: 'Template', content_format: 'markdown', content })).body.id}`;
  await ben.put(`${page}/publish`);
  expect((await ben.get(page)).body.content).toBe(content);
  expect((await ada.get(page)).body.content).toBe('[//]: # (id=0000000000000000)');
});

it('another author’s page names the reader’s workflow only if the author may read it', async () => {
  const workflow = (await ada.post('/api/workflows', { workflow: joining({}) })).body.id;
  const content = `[//]: # (workflow_id=${workflow})`;
  const { id } = (await ben.post('/api/pages', { title: 'Methods', content_format: 'markdown', content })).body;
  await ben.put(`/api/pages/${id}/publish`);
  expect((await ada.get(`/api/pages/${id}`)).body.content).toBe('[//]: # (workflow_id=0000000000000000)');
  await ada.put(`/api/workflows/${workflow}/publish`);
  expect((await ada.get(`/api/pages/${id}`)).body.content).toBe(content);
});

it('a landing request preselects private data only for its creator', async () => {
  const claim = async (author: TestUser) => {
    const request_state = { left: hda(secret) };
    const { uuid } = (await author.post('/api/tool_landings', { tool_id: 'both', request_state })).body;
    return (await ada.post(`/api/tool_landings/${uuid}/claim`)).text.includes(secret);
  };
  expect([await claim(ada), await claim(ben), await claim(api.anonymous)]).toEqual([true, false, false]);
});

it('a job from an archive selects no data of the user in a rerun or an extracted workflow', async () => {
  const attributes = {
    history: { name: 'Study' },
    datasets: [{ hid: 1, name: 'result', extension: 'txt', file_name: 'datasets/file', designation: 'out' }],
    jobs: [{ tool_id: 'double', state: 'ok', params: { one: secret }, output_datasets: [1] }],
  };
  const members = Object.entries(attributes).map(([name, value]) => ({
    path: `${name}_attrs.txt`,
    text: JSON.stringify(value),
  }));
  const store_content_uri = base64(buildTarArchive([...members, { path: 'datasets/file', text: 'a\n' }]));
  const imported = (await ada.post('/api/histories/from_store', { store_content_uri })).body.id;
  const job = (await ada.get(`/api/jobs?history_id=${imported}`)).body[0].id;
  const form = await ada.get(`/api/jobs/${job}/build_for_rerun`);
  const extraction = { from_history_id: imported, job_ids: [job], workflow_name: 'Extracted' };
  const extracted = await download((await ada.post('/api/workflows', extraction)).body.id);
  expect([form.status, extracted.steps[0].tool_id]).toEqual([200, 'double']);
  expect(form.text + JSON.stringify(extracted)).not.toContain(secret);
});

describe('a link in a shared workflow', () => {
  const FILE = 'https://data.example/reads.txt';
  const withFile = (file: object) => ({
    class: 'GalaxyWorkflow',
    inputs: { left: { type: 'data', default: { class: 'File', ...file } } },
    steps: { double: { tool_id: 'double', in: { one: 'left' } } },
  });
  const WITHHELD = { read: [], problem: expect.stringContaining('a link to data.example/reads.txt, whose password') };

  it.each([
    { location: `${FILE}?X-Amz-Signature=TOPSECRET` },
    { location: `${FILE}?a=1&t=TOPSECRET0123456789abcdef0123` },
    { location: FILE.replace('//', '//ben:TOPSECRET@') },
    { url: FILE, headers: { Authorization: 'TOPSECRET' } },
  ])('stays with its author if it is %j, and a run asks for the file', async (file) => {
    const shared = await create(ben, withFile(file));
    expect((await ben.get(`/api/workflows/${shared}/download`)).text).toContain('TOPSECRET');
    for (const id of [shared, await copy(shared)]) {
      for (const path of ['', '/download', '/download?style=editor', '/download?style=format2', '/download?style=run'])
        expect((await ada.get(`/api/workflows/${id}${path}`)).text).not.toContain('TOPSECRET');
      expect(await run(id, { inputs: {} })).toMatchObject(WITHHELD);
      const { id: invocation, read } = await run(id);
      expect(read).toEqual([harmless]);
      const stored = loadWorkflowDefinition(view, view.get('invocation', invocation)?.version ?? '');
      expect(JSON.stringify(stored)).not.toContain('TOPSECRET');
    }
  });

  it.each([
    `${FILE}?download=1`,
    `${FILE}?db=hg38&dbkey=hg38&query_key=1&hgta_doTopSubmit=get+output&fields=run_accession,sample_accession`,
    `${FILE}?export=download&id=1BxiMVs0XRA5nFMdKvBdBZjgmUUqptlbs`,
    'ftp://anonymous:guest@data.example/reads.txt',
  ])('is shared if it is public, like %s', async (location) => {
    expect(JSON.stringify(await download(await create(ben, withFile({ location }))))).toContain(location);
  });

  it.each([false, true])('is never given to a tool without its token (in a subworkflow: %s)', async (isNested) => {
    const flow = joining({ right: null });
    const steps = {
      join: { tool_id: 'double', in: { one: 'left' }, tool_state: { label: `${FILE}?token=TOPSECRET` } },
    };
    const inner = { ...flow, outputs: {}, steps };
    const shared = await create(
      ben,
      isNested ? { ...inner, steps: { inner: { run: inner, in: { left: 'left' } } } } : inner,
    );
    expect(JSON.stringify(await download(shared))).not.toContain('TOPSECRET');
    expect(await run(shared)).toMatchObject(WITHHELD);
  });
});

describe('data that another user shares', () => {
  async function share() {
    const source = (await ben.post('/api/histories', { name: 'Shared' })).body.id;
    const add = async (text: string) => (await ben.paste(source, text, { file_type: 'txt' })).body.outputs[0].id;
    const [dataset, closed] = [await add('shared\n'), await add('closed\n')];
    const element_identifiers = [{ name: 'a', ...hda(dataset) }];
    const list = { history_id: source, collection_type: 'list', element_identifiers };
    const collection = { src: 'hdca', id: (await ben.post('/api/dataset_collections', list)).body.id };
    await ben.put(`/api/datasets/${dataset}/permissions`, { action: 'make_private' });
    const sharing = { user_ids: [ada.account], share_option: 'make_accessible_to_shared' };
    await ben.put(`/api/histories/${source}/share_with_users`, sharing);
    const { access } = (await ben.get(`/api/datasets/${dataset}`)).body.permissions;
    expect(access).toHaveLength(1);
    await ben.put(`/api/datasets/${closed}/permissions`, { action: 'make_private' });
    const target = (await ada.post('/api/histories', { name: 'Target' })).body.id;
    const runTool = (tool_id: string, inputs: object) =>
      ada.post('/api/tools', { history_id: target, tool_id, inputs });
    return { dataset, closed, access, collection, target, runTool };
  }

  it('is a tool’s input in any form, and passes its restriction on', async () => {
    const { dataset, access, collection, runTool } = await share();
    const requests: [string, object][] = [
      ['double', { one: hda(dataset) }],
      ['double', { one: dataset }],
      ['double', { one: { batch: true, values: [collection] } }],
      ['all_of', { many: { values: [{ id: dataset }] } }],
      ['gather', { parts: collection }],
    ];
    for (const [tool, inputs] of requests) {
      const { body, text } = await runTool(tool, inputs);
      expect(view.get('dataset', body.outputs?.[0].id)?.access, text).toEqual(access);
    }
  });

  it('is a workflow’s input or parameter', async () => {
    const { dataset, access, collection } = await share();
    const request = { inputs: { left: collection }, parameters: { 1: { right: hda(dataset) } } };
    const { read, output } = await run(await create(ada, joining({})), request);
    expect(read.map((id) => view.get('dataset', id)?.copiedFrom)).toEqual([dataset, dataset]);
    expect(view.get('dataset', output)?.access).toEqual(access);
  });

  it('is an input as a single element of its collection, while the user may read it', async () => {
    const { dataset, access, collection, runTool } = await share();
    const element = {
      src: 'dce',
      id: (await ada.get(`/api/dataset_collections/${collection.id}`)).body.elements[0].id,
    };
    for (const one of [element, { values: [element] }, JSON.stringify(element)]) {
      const { body, text } = await runTool('double', { one });
      expect(view.get('dataset', body.outputs?.[0].id)?.access, text).toEqual(access);
      expect(view.get('job', body.jobs[0].id)?.params.one).toMatchObject({ element_identifier: 'a' });
    }
    const request = { inputs: { left: element }, parameters: { 1: { right: element } } };
    const { read } = await run(await create(ada, joining({})), request);
    expect(read.map((id) => view.get('dataset', id)?.copiedFrom)).toEqual([dataset, dataset]);
    await ben.put(`/api/datasets/${dataset}/permissions`, { action: 'make_private' });
    const { status, text } = await runTool('double', { one: element });
    expect([status, text.includes(element.id), text.includes(dataset)]).toEqual([400, true, false]);
  });

  it('is an input as a nested collection of a published history', async () => {
    const { target, runTool } = await share();
    const source = (await ben.post('/api/histories', { name: 'Published' })).body.id;
    const dataset = (await ben.paste(source, 'inner\n', { file_type: 'txt' })).body.outputs[0].id;
    const inner = {
      src: 'new_collection',
      collection_type: 'list',
      element_identifiers: [{ name: 'a', ...hda(dataset) }],
    };
    const outer = {
      history_id: source,
      collection_type: 'list:list',
      element_identifiers: [{ name: 'sample', ...inner }],
    };
    const { elements } = (await ben.post('/api/dataset_collections', outer)).body;
    const inputs = { parts: { src: 'dce', id: elements[0].id } };
    expect((await runTool('gather', inputs)).status).toBe(400);
    await ben.put(`/api/histories/${source}/publish`);
    const { status, text } = await runTool('gather', inputs);
    expect(status, text).toBe(200);
    expect(view.items(target).collections).toMatchObject([{ name: 'sample', elements: [{ identifier: 'a' }] }]);
  });

  it('is not found if it is restricted, and a rejected request leaves no copy', async () => {
    const { dataset, closed, target, runTool } = await share();
    const { status, body } = await runTool('both', { left: hda(dataset), right: hda(closed) });
    expect([status, body.err_msg]).toEqual([400, expect.stringMatching(/^right: The dataset .* was not found/)]);
    expect(view.items(target).datasets.filter(({ purged }) => !purged)).toEqual([]);
  });
});
