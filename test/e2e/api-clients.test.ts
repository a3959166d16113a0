/**
 * Sends the requests of Planemo 0.75, Ephemeris 0.10, Parsec 1.16 and Nebulizer 0.7, in their order and encodings, and
 * checks the parts of the responses that these programs read.
 */
import { mkdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { DEMO_INSTITUTIONS, DemoNetwork } from '../../bin/demo/network.js';
import { packageRoot } from '../../protocol/runtime/package.js';
import { killAllPrograms, scratchFolder } from '../support/processes.js';
import { CHEAP_HASHING_SETTING, eventually, promoteTestUser } from '../support/stand-alone.js';
import { FakeToolShed, readRepositoryFiles } from '../support/tool-shed.js';
import { UpgradeTestUser } from '../support/upgrade/user.js';

const scratch = scratchFolder('galaxy-clients-');
const network = new DemoNetwork({ folder: scratch.path, logLevel: 'warn', port: 0 });
const serverFile = join(scratch.path, 'runs/reads.tabular');
const TABLE = 'a\t10\nb\t20\n';
const urls = { node: '', network: '' };
const keys = { admin: '', user: '', other: '' };
let shed: FakeToolShed;

interface Item {
  id: string;
  name: string;
  state: string;
}
type Submission = { outputs: [Item, Item]; jobs: [Item] };
type Step = Item & { subworkflow_invocation_id: string | null; workflow_step_label: string; jobs: Item[] };
type Invocation = Item & { steps: Step[]; outputs: Record<string, Item> };

/** A client of the API. Without a key, it sends no header for it. */
class Client {
  constructor(
    private readonly url: string,
    private readonly key?: string,
  ) {}

  send(path: string, body?: object, method = body ? 'POST' : 'GET'): Promise<Response> {
    const isJson = body !== undefined && !(body instanceof FormData || body instanceof URLSearchParams);
    const headers = {
      ...(this.key && { 'x-api-key': this.key }),
      ...(isJson && { 'content-type': 'application/json' }),
    };
    return fetch(`${this.url}/api/${path}`, { method, headers, body: isJson ? JSON.stringify(body) : (body ?? null) });
  }

  async text(...request: Parameters<Client['send']>): Promise<string> {
    const response = await this.send(...request);
    const text = await response.text();
    expect(response.status, `${request[0]}: ${text}`).toBe(200);
    return text;
  }

  async json<T = Item>(...request: Parameters<Client['send']>): Promise<T> {
    return JSON.parse(await this.text(...request));
  }

  waitFor<T extends Item>(path: string, state: string): Promise<T> {
    return eventually(`${path} is ${state}`, async () => {
      const item = await this.json<T>(path);
      return item.state === state && item;
    });
  }

  /** Uploads the table as Galaxy's staging library does, for Planemo and for tool tests. */
  async stage(history: string): Promise<{ src: string; id: string }> {
    const elements = [{ src: 'files', name: 'doses.tabular', ext: 'tabular', dbkey: '?', to_posix_lines: true }];
    const targets = JSON.stringify([{ destination: { type: 'hdas' }, elements, auto_decompress: false }]);
    const { jobs, outputs } = await this.json<Submission>('tools/fetch', buildForm({ history_id: history, targets }));
    await this.waitFor(`jobs/${jobs[0].id}?full=True`, 'ok');
    return { src: 'hda', id: outputs[0].id };
  }
}

function buildForm(fields: Record<string, string>): FormData {
  const form = new FormData();
  for (const [name, value] of Object.entries(fields)) form.set(name, value);
  form.set('files_0|file_data', new Blob([TABLE]), 'doses.tabular');
  return form;
}

/** Builds a form as BioBlend 0.16 and older do, in which every field is JSON. */
function buildJsonForm(fields: Record<string, unknown>): FormData {
  return buildForm(Object.fromEntries(Object.entries(fields).map(([name, value]) => [name, JSON.stringify(value)])));
}

function wrapInWorkflow(step: object, output: string) {
  const outputs = { result: { outputSource: `step/${output}` } };
  return { class: 'GalaxyWorkflow', inputs: { table: 'data' }, outputs, steps: { step } };
}
const nest = (run: object) => wrapInWorkflow({ run, in: { table: 'table' } }, 'result');

async function invoke(client: Client, workflow: object): Promise<{ history: string; stored: string; run: string }> {
  const { id: stored } = await client.json('workflows/upload', { workflow });
  const { id: history } = await client.json('histories', { name: 'CWL Target History' });
  const { id: run } = await client.json(`workflows/${stored}/invocations`, {
    ...{ allow_tool_state_corrections: true, require_exact_tool_versions: true, version: null, use_cached_job: true },
    ...{ instance: false, no_add_to_history: true, inputs_by: 'name', history: `hist_id=${history}` },
    inputs: { table: await client.stage(history) },
  });
  return { history, stored, run };
}

beforeAll(async () => {
  shed = await FakeToolShed.start();
  mkdirSync(join(scratch.path, 'runs'));
  writeFileSync(serverFile, TABLE);
  const sources = JSON.stringify([{ id: 'runs', label: 'Runs', folder: join(scratch.path, 'runs') }]);
  const settings = [CHEAP_HASHING_SETTING, `tools.sheds=["${shed.url}"]`, `uploads.fileSources=${sources}`];
  const flags = settings.flatMap((setting) => ['--set', setting]);
  const [node] = await Promise.all([
    network.startNode('uppsala', DEMO_INSTITUTIONS.uppsala, flags),
    network.startCoordinator(),
  ]);
  await network.join('uppsala');
  Object.assign(urls, { node: node.ready.url, network: network.networkUrl });
  for (const name of ['admin', 'user', 'other'] as const)
    keys[name] = (await UpgradeTestUser.signUp(name, urls.node)).key;
  await promoteTestUser(node.folder, 'admin');
  await eventually('the network serves the user', () => new Client(urls.network, keys.user).json('users/current'));
});

afterAll(async () => {
  await killAllPrograms();
  await shed.stop();
  scratch.remove();
});

describe.each(['node', 'network'] as const)("at the %s's address", (address) => {
  const connect = (user: keyof typeof keys) => new Client(urls[address], keys[user]);

  it('Planemo collects the jobs of nested subworkflows below the outermost invocation', async () => {
    const planemo = connect('user');
    const concatenate = { tool_id: 'cat1', in: { input1: 'table', 'queries_0|input2': 'table' } };
    const { history, run } = await invoke(planemo, nest(nest(wrapInWorkflow(concatenate, 'out_file1'))));
    const { outputs } = await planemo.waitFor<Invocation>(`invocations/${run}`, 'completed');
    await planemo.waitFor(`histories/${history}/contents/${outputs.result?.id}`, 'ok');
    expect(await planemo.json(`invocations/${run}/jobs_summary`)).toMatchObject({ states: { ok: 1 } });

    const jobs: Item[] = [];
    const pending = [run];
    for (const invocation of pending) {
      for (const { id } of (await planemo.json<Invocation>(`invocations/${invocation}`)).steps) {
        const step = await planemo.json<Step>(`invocations/${run}/steps/${id}`);
        if (step.subworkflow_invocation_id) pending.push(step.subworkflow_invocation_id);
        else jobs.push(...step.jobs);
      }
    }
    expect([pending.length, jobs]).toMatchObject([3, [{ state: 'ok', tool_id: 'cat1' }]]);
    const output = `histories/${history}/contents/${outputs.result?.id}`;
    expect(await planemo.text(`${output}/display`)).toBe(TABLE + TABLE);
    expect(await planemo.json(`${output}/extra_files`)).toEqual([]);
  });

  it("a subworkflow's pause is answered below any invocation, but only by its owner", async () => {
    const [owner, other] = [connect('user'), connect('other')];
    const paused = nest(wrapInWorkflow({ type: 'pause', in: { input: 'table' } }, 'output'));
    const [first, second, others] = [
      await invoke(owner, paused),
      await invoke(owner, paused),
      await invoke(other, paused),
    ];
    const { id } = await eventually('the subworkflow has reached its pause', async () => {
      const inner = (await owner.json<Invocation>(`invocations/${first.run}`)).steps[1]?.subworkflow_invocation_id;
      return (await owner.json<Invocation>(`invocations/${inner}`)).steps[1];
    });
    for (const run of [first.run, others.run]) {
      expect((await other.send(`invocations/${run}/steps/${id}`)).status).toBe(404);
      expect((await other.send(`invocations/${run}/steps/${id}`, { action: true }, 'PUT')).status).toBe(404);
    }
    expect(await owner.json(`workflows/${second.stored}/usage/${second.run}/steps/${id}`)).toMatchObject({ id });
    const answer = await owner.json(`invocations/${first.run}/steps/${id}`, { action: true }, 'PUT');
    expect(answer).toMatchObject({ id, action: true });
    await owner.waitFor(`invocations/${first.run}`, 'completed');
  });

  it('an item is served below another history, but only to those who may read the item', async () => {
    const [owner, other] = [connect('user'), connect('other')];
    const create = async (client: Client) => (await client.json('histories', { name: 'items' })).id;
    const [home, elsewhere, others] = [await create(owner), await create(owner), await create(other)];
    const dataset = await owner.stage(home);
    const element_identifiers = [{ name: 'one', ...dataset }];
    const list = await owner.json('dataset_collections', {
      history_id: home,
      collection_type: 'list',
      element_identifiers,
    });
    const requests: [path: string, body?: object][] = [
      [`${dataset.id}/tags`],
      [`datasets/${dataset.id}/jobs_summary`],
      [`datasets/${dataset.id}/prepare_store_download`, {}],
      [`dataset_collections/${list.id}/jobs_summary`],
      [`dataset_collections/${list.id}/download`],
    ];
    for (const [path, body] of requests) {
      await owner.text(`histories/${elsewhere}/contents/${path}`, body);
      expect([403, 404], path).toContain((await other.send(`histories/${others}/contents/${path}`, body)).status);
    }
    const { creating_job: job } = await owner.json<{ creating_job: string }>(`datasets/${dataset.id}`);
    expect(await owner.json(`histories/${elsewhere}/jobs_summary?ids=${job}&types=Job`)).toMatchObject([{ id: job }]);
    expect(await other.json(`histories/${others}/jobs_summary?ids=${job}&types=Job`)).toEqual([]);
  });

  it('Parsec uploads to a history and to a library with fields that are JSON', async () => {
    const parsec = connect('admin');
    const { id: history } = await parsec.json('histories', { name: 'Parsec' });
    const inputs = { file_type: 'auto', dbkey: '?', 'files_0|NAME': '"doses"', 'files_0|type': 'upload_dataset' };
    const form = buildJsonForm({ history_id: history, tool_id: 'upload1', inputs });
    const [{ id }] = (await parsec.json<Submission>('tools', form)).outputs;
    expect(await parsec.waitFor(`datasets/${id}`, 'ok')).toMatchObject({ name: '"doses"', history_id: history });

    const library = await parsec.json<Item & { root_folder_id: string }>('libraries', { name: `Parsec ${address}` });
    const upload = buildJsonForm({
      ...{ folder_id: library.root_folder_id, file_type: 'tabular', dbkey: 'hg38', create_type: 'file' },
      ...{ tag_using_filenames: false, preserve_dirs: false, upload_option: 'upload_file' },
    });
    const [added] = await parsec.json<Item[]>(`libraries/${library.id}/contents`, upload);
    expect(await parsec.waitFor(`libraries/${library.id}/contents/${added?.id}`, 'ok')).toMatchObject({
      ...{ name: 'doses.tabular', file_ext: 'tabular', genome_build: 'hg38', file_size: TABLE.length },
    });
  });

  it('a form that is not JSON keeps the quotes of its text', async () => {
    const form = new FormData();
    form.set('name', '"quoted"');
    expect(await connect('user').json('histories', form)).toMatchObject({ name: '"quoted"' });
  });

  it("a page of a history takes the history's name, and another page needs a title", async () => {
    const client = connect('user');
    const { id } = await client.json('histories', { name: 'Mapping' });
    const page = { content: '# Notes', content_format: 'markdown' };
    expect(await client.json('pages', { ...page, history_id: id })).toMatchObject({ title: 'Mapping' });
    expect((await client.send('pages', page)).status).toBe(400);
  });

  it('a DRS object has the access id that the GA4GH client reads', async () => {
    const client = connect('user');
    const { id } = await client.stage((await client.json('histories', { name: 'DRS' })).id);
    expect(await client.json(`../ga4gh/drs/v1/objects/hda-${id}`)).toMatchObject({
      access_methods: [{ access_id: null }],
    });
  });

  it('a missing folder for FTP uploads is reported with the option that sets it', async () => {
    const response = await connect('user').send('ftp_files');
    expect([response.status, await response.text()]).toEqual([501, expect.stringContaining('uploads.userFolder')]);
  });

  it.each(['/api', '/api/none', '//api/none', '/ga4gh', '/ga4gh/wes/v1/runs', '/ga4gh/drs/v2', '/operator/api/none'])(
    'the unknown path %s is not answered with a page',
    async (path) => {
      for (const accept of ['*/*', 'text/html']) {
        const { status, headers } = await fetch(urls[address] + path, { headers: { accept }, redirect: 'manual' });
        expect([status, headers.get('content-type')], accept).toEqual([404, expect.stringContaining('json')]);
      }
    },
  );
});

it('Ephemeris installs a repository and runs its test, which sets no time limit', async () => {
  const ephemeris = new Client(urls.node, keys.admin);
  const files = readRepositoryFiles(join(packageRoot(), 'test/data/replay-wrapper'));
  const wrapper = files['pick_column.xml']?.replace(' maxseconds="600"', '') ?? '';
  const revision = shed.publish('lab/pick_column', { files: { ...files, 'pick_column.xml': wrapper } });
  const repository = { name: 'pick_column', owner: 'lab', changeset_revision: revision };
  expect(await ephemeris.json('tool_shed_repositories')).toEqual([]);
  await ephemeris.json('tool_shed_repositories/new/install_repository_revision', {
    ...{ ...repository, tool_shed_url: `${shed.url}/`, new_tool_panel_section_label: 'Columns' },
    ...{
      install_tool_dependencies: false,
      install_repository_dependencies: false,
      install_resolver_dependencies: false,
    },
  });

  const tool = `${shed.host}/repos/lab/pick_column/pick_column`;
  expect(await ephemeris.json('tools?in_panel=False')).toContainEqual(
    expect.objectContaining({
      id: `${tool}/1.2+galaxy0`,
      tool_shed_repository: { ...repository, tool_shed: shed.host },
    }),
  );
  const { id: history } = await ephemeris.json('histories', new URLSearchParams({ name: 'test_history' }));
  const tests = await ephemeris.json(`tools/${tool}/test_data?tool_version=1.2%2Bgalaxy0`);
  expect(tests).toMatchObject([{ inputs: { table: ['doses.tabular'], column: ['2'] }, num_outputs: 2, error: false }]);
  expect(tests).not.toHaveProperty('0.maxseconds');
  // The client does not encode the plus sign here.
  const download = `tools/${tool}/test_data_download?filename=doses.tabular&tool_version=1.2+galaxy0`;
  expect(await ephemeris.text(download)).toBe(TABLE);
  const inputs = JSON.stringify({ table: await ephemeris.stage(history), column: '2' });
  const run = { history_id: history, tool_id: `${tool}/1.2+galaxy0`, tool_version: '1.2+galaxy0', inputs };
  const { jobs, outputs } = await ephemeris.json<Submission>('tools', new URLSearchParams(run));
  await ephemeris.waitFor(`jobs/${jobs[0].id}?full=true`, 'ok');
  const output = `histories/${history}/contents/${outputs[0].id}`;
  expect(await ephemeris.text(`${output}/display?raw=true`)).toBe('10\n20\n');
  expect(await ephemeris.json(`${output}/provenance`)).toMatchObject({ stdout: 'Picked column 2.\n' });
});

it("Nebulizer fills a library from the server's files, and is told where its key belongs in an upload", async () => {
  const nebulizer = new Client(urls.node);
  const query = `?key=${keys.admin}`;
  expect(await nebulizer.json(`users/current${query}`)).toMatchObject({ is_admin: true });
  const contents = `libraries/${(await nebulizer.json(`libraries${query}`, { name: 'Nebulizer' })).id}/contents`;
  const [root] = await nebulizer.json<Item[]>(contents + query);
  const creation = { name: 'Reads', folder_id: root?.id, create_type: 'folder' };
  const [folder] = await nebulizer.json<Item[]>(contents + query, creation);
  const upload = { folder_id: folder?.id, file_type: 'auto', dbkey: '?', create_type: 'file', preserve_dirs: false };
  const paths = { upload_option: 'upload_paths', filesystem_paths: serverFile };
  const [added] = await nebulizer.json<Item[]>(contents + query, { ...upload, ...paths });
  const dataset = await nebulizer.waitFor(`datasets/${added?.id}${query}&hda_ldda=ldda`, 'ok');
  expect(dataset).toMatchObject({ name: 'reads.tabular', file_size: TABLE.length });

  const form = buildJsonForm({ ...upload, upload_option: 'upload_file' });
  form.set('key', keys.admin);
  const response = await nebulizer.send(contents, form);
  expect([response.status, await response.text()]).toEqual([403, expect.stringContaining('x-api-key')]);
});
