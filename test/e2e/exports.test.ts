/** Exports and the tool `export_remote` on real nodes, across a crash, drains and an erasure. The tests build on each other. */

import { existsSync, mkdirSync, readdirSync, readFileSync, writeFileSync } from 'node:fs';
import type { ServerResponse } from 'node:http';
import { join } from 'node:path';
import { afterAll, beforeAll, expect } from 'vitest';
import { getLoopbackAddress } from '../../bin/demo/loopback.js';
import { DEMO_INSTITUTIONS, DemoNetwork } from '../../bin/demo/network.js';
import type { SimulatedUser } from '../../bin/demo/simulated-user.js';
import { PROCESS_HANG_MS } from '../support/deadlines.js';
import { type FaultyFront, STUCK_FAULT, startFaultyFront } from '../support/file-servers/faulty-front.js';
import { type FileServer, startWebDavServer } from '../support/file-servers/file-servers.js';
import { killAllPrograms, scratchFolder } from '../support/processes.js';
import { itWithPrograms, programPath } from '../support/programs.js';
import { CHEAP_HASHING_SETTING, eventually, verifyTestUser } from '../support/stand-alone.js';
import { UpgradeTestUser } from '../support/upgrade/user.js';

const it = itWithPrograms('rclone');
const scratch = scratchFolder('galaxy-exports-');
const [served, local, conf] = ['served', 'local', 'sources.yml'].map((name) => join(scratch.path, name)) as [
  string,
  string,
  string,
];
const network = new DemoNetwork({
  folder: scratch.path,
  logLevel: 'warn',
  port: 0,
  nodeArguments: ['--set', CHEAP_HASHING_SETTING, '--set', `uploads.fileSourcesConf=${conf}`],
});
const PLACES = {
  first: DEMO_INSTITUTIONS.uppsala,
  sibling: { ...DEMO_INSTITUTIONS.uppsala, address: getLoopbackAddress(1, 21) },
  foreign: DEMO_INSTITUTIONS.freiburg,
};
const start = (id: keyof typeof PLACES) => network.startNode(id, PLACES[id]);

let server: FileServer<'webdav'> | undefined;
let front: FaultyFront;
let ada: SimulatedUser;
let history: string;
let reads: { src: 'hda'; id: string };

const post = (path: string, json: object) => ada.api<{ id: string }>(path, { method: 'POST', json });
const listFiles = (folder: string) =>
  Object.fromEntries(
    readdirSync(folder, { recursive: true, withFileTypes: true })
      .filter((entry) => entry.isFile())
      .map(({ parentPath, name }) => join(parentPath, name))
      .map((file) => [file.slice(folder.length + 1), readFileSync(file, 'latin1')]),
  );

async function paste(text: string, name: string) {
  const { id } = await ada.paste(history, text, { name, ext: 'txt' });
  await ada.waitForDataset(id, PROCESS_HANG_MS);
  return { src: 'hda', id } as const;
}

async function runExport(inputs: Record<string, unknown>) {
  const { outputs } = await ada.runTool(history, 'export_remote', inputs);
  return ada.waitForDataset(outputs[0]?.id ?? '', PROCESS_HANG_MS);
}

/** Starts an archive and a job, and returns once both are stuck at the server. */
async function startStuckExports(name: string) {
  const held = new Set<ServerResponse>();
  front.fault = (request, response) => {
    if (!STUCK_FAULT(request, response)) return false;
    request.resume();
    held.add(response.on('close', () => held.delete(response)));
    return true;
  };
  // At another institution, the URI must name it.
  const [lab] = await ada.api<[{ uri_root: string }]>('/api/remote_files/plugins');
  const { id: source } = await post('/api/histories', { name, history_id: history });
  const sent = { target_uri: `${lab.uri_root}/${name}/h.tar`, model_store_format: 'tar' };
  const { id: task } = await post(`/api/histories/${source}/write_store`, sent);
  const inputs = { 'export_type|infiles': [reads], d_uri: `${lab.uri_root}/${name}` };
  const { outputs, jobs } = await ada.runTool(history, 'export_remote', inputs);
  await eventually('both exports are writing', () => held.size === 2);
  front.fault = undefined;
  const ended = (path: string, states: RegExp) =>
    eventually('an export has ended', async () => {
      const response = await ada.api<{ state: string }>(path);
      return states.test(response.state) && response;
    });
  const waitForBoth = async () => [
    await ended(`/api/tasks/${task}/result`, /SUCCESS|FAILURE/),
    await ended(`/api/datasets/${outputs[0]?.id}`, /ok|error/),
  ];
  return { waitForBoth, held, job: jobs[0]?.id };
}

async function drain(id: string, ...flags: string[]) {
  expect(await network.node(id).command('drain', '--accept-copies', '1', ...flags)).toHaveProperty('receipt');
  await network.node(id).program.exited;
}

beforeAll(async () => {
  if (programPath('rclone') === undefined) return;
  for (const folder of [served, local]) mkdirSync(folder);
  server = await startWebDavServer(served);
  front = await startFaultyFront(server.connection.url);
  const { user: login, password } = server.connection;
  const sources = [
    { type: 'webdav', id: 'lab', label: 'Lab', url: front.url, login, password, writable: true },
    { type: 'posix', id: 'disk', label: 'Disk', root: local, writable: true },
  ];
  writeFileSync(conf, JSON.stringify(sources));
  await Promise.all([network.startCoordinator(), start('first'), start('sibling')]);
  await network.join('first');
  ada = (await UpgradeTestUser.signUp('ada', network.node('first').ready.url, network.networkUrl)).script;
  history = (await eventually('the user is served', () => post('/api/histories', { name: 'work' }))).id;
  await verifyTestUser(network.folderOf('first'), 'ada');
  reads = await paste('ACGT\n', 'reads');
});

afterAll(async () => {
  await killAllPrograms();
  await front?.stop();
  await server?.stop();
  scratch.remove();
});

it("names the tool's files as Galaxy does, and fails unless all have arrived", async () => {
  const odd = await paste('odd\n', '.a/b');
  const list = await ada.makeList(history, [{ name: 'one', id: reads.id }]);
  const choose = (type: string) => ({ 'export_type|export_type_selector': type });
  for (const inputs of [
    { 'export_type|infiles': [reads, odd], d_uri: 'gxfiles://disk/auto/' },
    { 'export_type|infiles': [odd], invalid_chars: '', d_uri: 'gxfiles://disk/slashes' },
    {
      ...choose('collection_auto'),
      'export_type|incollection': { src: 'hdca', id: list.id },
      'export_type|include_collection_name': true,
      d_uri: 'gxfiles://disk',
    },
    {
      ...choose('datasets_named'),
      'export_type|datasets_0|infile': reads,
      'export_type|datasets_0|name': "named/é's.fa",
      d_uri: 'gxfiles://disk',
    },
  ])
    expect(await runExport(inputs)).toMatchObject({ state: 'ok', name: 'Export logs' });
  const written = {
    ...{ 'auto/reads.txt': 'ACGT\n', 'auto/a_b.txt': 'odd\n', 'slashes/a/b.txt': 'odd\n' },
    ...{ 'all/one.txt': 'ACGT\n', "named/é's.fa": 'ACGT\n' },
  };
  expect(listFiles(local)).toEqual(written);
  const [other, escaping] = [await paste('TTTT\n', 'reads'), await paste('x\n', 'a/../../b')];
  for (const [infiles, d_uri, cause] of [
    [[reads, other], 'gxfiles://disk/twins', 'another file has the same name'],
    [[other], 'gxfiles://disk/auto', 'already exists'],
    [[escaping], 'gxfiles://disk/auto', 'consists of dots'],
    [[reads], 'gxfiles://unknown/a', 'no file source'],
  ] as const) {
    const ended = await runExport({ 'export_type|infiles': infiles, invalid_chars: '', d_uri });
    expect(ended).toMatchObject({ state: 'error', misc_info: expect.stringContaining(cause) });
  }
  expect(listFiles(local)).toEqual(written);
});

it('runs the tool in a workflow, and exports the run when it ends', async () => {
  const workflow = await ada.importWorkflow({
    class: 'GalaxyWorkflow',
    label: 'sending',
    inputs: { reads: 'data', target: { type: 'directory_uri' } },
    steps: {
      twice: { tool_id: 'cat1', in: { input1: 'reads' }, out: { out_file1: { rename: 'result' } } },
      send: {
        tool_id: 'export_remote',
        state: { export_type: { export_type_selector: 'datasets_auto' } },
        in: { 'export_type|infiles': 'twice/out_file1', d_uri: 'target' },
      },
    },
  });
  await post(`/api/workflows/${workflow.id}/invocations`, {
    ...{ history_id: history, inputs_by: 'name', inputs: { reads, target: 'gxfiles://disk/run' } },
    on_complete: [{ export_to_file_source: { target_uri: 'gxfiles://disk/run/run.zip' } }],
  });
  await eventually('the run is exported', async () => (await ada.api<{ ready: boolean }[]>('/api/exports'))[0]?.ready);
  expect(listFiles(join(local, 'run'))).toEqual({
    'result.txt': 'ACGT\n',
    'run.zip': expect.stringContaining('Exported 1 file.'),
  });
});

it("exports to another author's target only if the user chooses it", async () => {
  const preset = 'gxfiles://disk/preset';
  const send = (target: object) => ({
    tool_id: 'export_remote',
    state: { export_type: { export_type_selector: 'datasets_auto' } },
    in: { 'export_type|infiles': 'reads', ...target },
  });
  const fixed = {
    inputs: { reads: 'data' },
    steps: { send: { ...send({}), state: { ...send({}).state, d_uri: preset } } },
  };
  const byDefault = {
    inputs: { reads: 'data', target: { type: 'text', default: preset } },
    steps: { send: send({ d_uri: 'target' }) },
  };
  const nested = {
    inputs: fixed.inputs,
    steps: { in: { run: { class: 'GalaxyWorkflow', ...fixed }, in: { reads: 'reads' } } },
  };
  const create = async (workflow: object) =>
    (await ada.importWorkflow({ class: 'GalaxyWorkflow', label: 'preset', ...workflow })).id;
  const run = (id: string, more: object = {}) =>
    post(`/api/workflows/${id}/invocations`, { history_id: history, inputs_by: 'name', inputs: { reads }, ...more });
  const arrival = (folder: string) =>
    eventually('the file has arrived', () => existsSync(join(local, folder, 'reads.txt')));
  // A download from another account has this mark.
  const mark = { has_foreign_ids: true };
  const foreign = [await create({ ...byDefault, ...mark }), await create({ ...fixed, ...mark })] as const;
  for (const id of foreign) {
    await expect(run(id)).rejects.toThrow('which you did not choose');
    const form = await ada.api(`/api/workflows/${id}/download?style=run&history_id=${history}`);
    expect(JSON.stringify(form)).not.toContain(preset);
  }
  const { id } = await run(await create({ ...nested, ...mark }));
  await eventually('the run has failed', async () => (await ada.invocation(id)).state === 'failed');
  expect(existsSync(join(local, 'preset'))).toBe(false);
  await run(foreign[1], { parameters: { 1: { d_uri: 'gxfiles://disk/chosen' } } });
  await arrival('chosen');
  // The same subworkflow would be recognised as the other author's.
  await run(await create(JSON.parse(JSON.stringify(nested).replace(preset, 'gxfiles://disk/own'))));
  await arrival('own');
});

const arrived = { 'h.tar': expect.stringContaining('ACGT\n'), 'reads.txt': 'ACGT\n' };

it('finishes exports after a crash', async () => {
  const { waitForBoth } = await startStuckExports('crash');
  await network.node('first').program.killGroup();
  await start('first');
  expect(await waitForBoth()).toMatchObject([{ state: 'SUCCESS' }, { state: 'ok' }]);
  expect(listFiles(join(served, 'crash'))).toEqual(arrived);
});

it('continues them at another node of the institution after a drain', async () => {
  await network.join('sibling');
  const { waitForBoth } = await startStuckExports('drain');
  await drain('first');
  expect(await waitForBoth()).toMatchObject([{ state: 'SUCCESS' }, { state: 'ok' }]);
  expect(listFiles(join(served, 'drain'))).toEqual(arrived);
});

it('fails them at another institution, although that has a source with the same id', async () => {
  await start('foreign');
  await network.join('foreign');
  const { waitForBoth } = await startStuckExports('abroad');
  await drain('sibling', '--accept', 'exports');
  const cause = expect.stringContaining('moved to another institution');
  expect(await waitForBoth()).toMatchObject([
    { state: 'FAILURE', result: cause },
    { state: 'error', misc_info: cause },
  ]);
  expect(Object.keys(listFiles(served)).filter((name) => name.startsWith('abroad'))).toEqual([]);
});

it('stops the transfer of a cancelled job, and those of an erased account', async () => {
  const { job, held } = await startStuckExports('erased');
  await ada.api(`/api/jobs/${job}`, { method: 'DELETE' });
  await eventually('the job has stopped writing', () => held.size === 1);
  await network.node('foreign').command('user', 'erase', 'ada@example.org', '--yes');
  await eventually('the archive has stopped writing', () => held.size === 0);
  expect(Object.keys(listFiles(served)).filter((name) => name.startsWith('erased'))).toEqual([]);
});
