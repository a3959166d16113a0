/** Tests how the API reports tools whose required programs are not installed, and the related admin endpoints. */

import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, expect, it } from 'vitest';
import { ContainerImageTagIndex } from '../../../../node/toolbox/requirements/image-names.js';
import { ToolDependencyResolver } from '../../../../node/toolbox/requirements/requirements.js';
import { closeTestApis } from '../../../fixtures/node/api/data-api.js';
import { createVersionPolicy } from '../../../support/program-versions.js';
import { openToolApi } from './tool-api.js';

let folder: string;

beforeEach(() => {
  folder = mkdtempSync(join(tmpdir(), 'galaxy-missing-'));
});

afterEach(async () => {
  await closeTestApis();
  rmSync(folder, { recursive: true, force: true });
});

const MISSING_REASON = 'galaxy-test-aligner 1.2 is not installed';

it('a tool with a missing program is listed separately with the reason, opens its form, and cannot be run', async () => {
  mkdirSync(join(folder, 'tools'));
  writeFileSync(
    join(folder, 'tools', 'it.xml'),
    `<tool id="it" name="Align" version="1" profile="23.0"><description>reads</description>
    <requirements><requirement type="package" version="1.2">galaxy-test-aligner</requirement></requirements>
    <command>galaxy-test-aligner > '$out'</command><inputs/><outputs><data name="out" format="txt"/></outputs>
    <help>How to align.</help></tool>`,
  );
  const plain = (id: string) =>
    `<tool id="${id}" name="${id}" version="1" profile="23.0"><command>true</command><inputs/><outputs/></tool>`;
  for (const id of ['runs', 'trial']) writeFileSync(join(folder, 'tools', `${id}.xml`), plain(id));
  writeFileSync(
    join(folder, 'tools', 'sections.yml'),
    '- {id: a, name: A, tools: [it, runs]}\n- {id: test, name: Test, tools: [trial], hidden: true}\n',
  );
  const programs = new ToolDependencyResolver(
    { versions: createVersionPolicy({ acceptsAll: true }), clock: { monotonic: () => 0 } },
    { path: folder, environment: null, container: null },
  );
  const api = await openToolApi(join(folder, 'tools'), {}, programs);
  const { jobs, toolbox } = api;
  const submit = jobs.submit.bind(jobs);
  jobs.submit = async (account, submissions) => {
    // Reject tools with missing programs, as the real job manager does.
    for (const { tool } of submissions) {
      const found = toolbox.tool(tool);
      if (found !== undefined) programs.refuse(found);
    }
    return submit(account, submissions);
  };
  const ana = await api.user('ana');
  const { id: history } = (await ana.post('/api/histories', { name: 'runs' })).body;
  const description = `reads (cannot run on this node: ${MISSING_REASON})`;
  const notInstalled = { id: 'not_installed', name: 'Not installed on this node' };
  expect((await ana.get('/api/tools')).body).toMatchObject([
    { id: 'a', elems: [{ id: 'runs' }] },
    { id: 'test', elems: [{ id: 'trial' }] },
    { ...notInstalled, elems: [{ id: 'it', description }] },
  ]);
  expect((await ana.get('/api/tool_panels/default')).body).toMatchObject({
    a: { tools: ['runs'] },
    not_installed: { ...notInstalled, tools: ['it'] },
  });
  // Hidden test tools are available to scripts, but the web client's panel omits them.
  const inClient = await api.anonymous.get('/api/tools', { 'sec-fetch-site': 'same-origin' });
  expect(inClient.body).toMatchObject([{ id: 'a' }, notInstalled]);
  const list = (await ana.get('/api/tools?in_panel=False')).body;
  expect(list).toMatchObject([
    { id: 'it', description, panel_section_id: notInstalled.id },
    { id: 'runs' },
    { id: 'trial' },
  ]);
  const form = (await ana.get(`/api/tools/it/build?history_id=${history}`)).body;
  const message = `This tool cannot run on this node: ${MISSING_REASON}.`;
  expect(form).toMatchObject({ description, message, help: expect.stringContaining(message) });
  const run = await ana.post('/api/tools', { history_id: history, tool_id: 'it', inputs: {} });
  expect(run.status).toBe(400);
  expect(run.body).toEqual({
    err_code: 400008,
    err_msg: expect.stringContaining('The tool it cannot run on this node: galaxy-test-aligner 1.2 is not installed.'),
  });
  expect((await ana.get(`/api/histories/${history}/contents`)).body).toEqual([]);
});

it('an administrator sees which programs tools require, and which are missing', async () => {
  const programs = new ToolDependencyResolver(
    { versions: createVersionPolicy({ acceptsAll: true }), clock: { monotonic: () => 0 } },
    { path: folder, environment: null, container: null },
  );
  writeFileSync(join(folder, 'here'), '', { mode: 0o755 });
  for (const [id, name] of Object.entries({ one: 'here', two: 'here', three: 'absent' })) {
    writeFileSync(
      join(folder, `${id}.xml`),
      `<tool id="${id}" name="${id}" version="1" profile="23.0"><requirements><requirement type="package" version="2">${name}</requirement>
      </requirements><command>true</command><inputs/><outputs/></tool>`,
    );
  }
  const api = await openToolApi(folder, {}, programs);
  const ana = await api.user('ana');
  const root = await api.user('root', { admin: true });
  const path = '/api/dependency_resolvers/toolbox';
  expect((await ana.get(path)).status).toBe(403);
  const getBody = async (query: string) => (await root.get(`${path}${query}`)).body;
  const installed = { status: [{ name: 'here', version: '2', dependency_type: 'path' }] };
  const absent = { status: [{ name: 'absent', version: '2', dependency_type: null }] };
  expect(await getBody('')).toMatchObject([
    { tool_ids: ['one', 'two'], ...installed },
    { tool_ids: ['three'], ...absent },
  ]);
  expect(await getBody('?index_by=tools&tool_ids=two,three')).toMatchObject([
    { tool_ids: ['three'], ...absent },
    { tool_ids: ['two'], ...installed },
  ]);
  expect(await getBody('?index_by=names')).toMatchObject({ err_code: 400008 });
  expect((await ana.get('/api/tools/three/requirements')).body).toMatchObject(absent.status);
});

it('an administrator sees which container a tool would run in', async () => {
  const wrapper = (id: string, requirements: string) =>
    writeFileSync(
      join(folder, `${id}.xml`),
      `<tool id="${id}" name="${id}" version="1" profile="23.0"><requirements>${requirements}</requirements>
      <command>true</command><inputs/><outputs/></tool>`,
    );
  wrapper('named', '<requirement type="package">absent</requirement><container type="docker">quay.io/it:2</container>');
  wrapper('bare', '<requirement type="package">absent</requirement>');
  const api = await openToolApi(folder);
  const [ana, root] = [await api.user('ana'), await api.user('root', { admin: true })];
  const path = '/api/container_resolvers';
  expect((await ana.get(path)).status).toBe(403);
  expect((await ana.get(`${path}/toolbox`)).status).toBe(403);
  const explicit = { model_class: 'ExplicitContainerResolver', resolver_type: 'explicit', builds_on_resolution: false };
  expect((await root.get(path)).body[0]).toMatchObject(explicit);
  expect((await root.get(`${path}/0`)).body).toMatchObject(explicit);
  expect((await root.get(`${path}/99`)).status).toBe(404);

  const requirements = [{ name: 'absent', type: 'package' }];
  const getBody = async (query: string) => (await root.get(`${path}/${query}`)).body;
  expect(await getBody('resolve?tool_id=named')).toMatchObject({
    tool_id: 'named',
    requirements,
    status: {
      dependency_type: 'docker',
      container_description: { identifier: 'quay.io/it:2', type: 'docker' },
      container_resolver: explicit,
    },
  });
  const unresolved = { status: { model_class: 'NullDependency', dependency_type: null } };
  expect(await getBody('resolve?tool_id=bare')).toMatchObject(unresolved);
  expect(await getBody('resolve?tool_id=named&requirements_only=True')).toMatchObject(unresolved);
  expect(await getBody('resolve?tool_id=named&container_type=singularity')).toMatchObject({
    status: { container_description: { identifier: 'docker://quay.io/it:2' } },
  });
  expect(await getBody('toolbox?resolver_type=mulled')).toMatchObject([unresolved, unresolved]);
  expect(await getBody('toolbox?tool_ids=bare')).toHaveLength(1);
  expect(await getBody('resolve')).toMatchObject({ err_code: 400008 });
  expect(await getBody('resolve?tool_id=other')).toMatchObject({ err_code: 404001 });
});

it('an administrator sees the cached image that matches a tool’s packages', async () => {
  writeFileSync(
    join(folder, 'it.xml'),
    `<tool id="it" name="it" version="1" profile="23.0"><requirements><requirement type="package" version="2">absent</requirement>
    </requirements><command>true</command><inputs/><outputs/></tool>`,
  );
  const inFolder = new ContainerImageTagIndex();
  inFolder.add('absent:2--0');
  const programs = new ToolDependencyResolver(
    {
      versions: createVersionPolicy({ acceptsAll: true }),
      clock: { monotonic: () => 0 },
      stock: { inFolder, inEngine: undefined, environments: undefined, problems: [] },
    },
    {
      path: folder,
      environment: null,
      container: { engine: 'apptainer', folder: '/all', images: {}, readable: [], network: false, limits: true },
    },
  );
  const root = await (await openToolApi(folder, {}, programs)).user('root', { admin: true });
  expect(
    (await root.get('/api/container_resolvers/resolve?tool_id=it&requirements_only=true')).body.status,
  ).toMatchObject({
    container_description: { identifier: '/all/absent:2--0', type: 'singularity' },
    container_resolver: { resolver_type: 'cached_mulled_singularity' },
  });
});

it('only an administrator can reload a changed tool wrapper', async () => {
  const wrapper = (name: string) =>
    writeFileSync(
      join(folder, 'it.xml'),
      `<tool id="it" name="${name}" version="1" profile="23.0"><command>true</command><inputs/><outputs/></tool>`,
    );
  wrapper('Before');
  const api = await openToolApi(folder);
  const [ana, root] = [await api.user('ana'), await api.user('root', { admin: true })];
  wrapper('Changed');
  expect((await ana.put('/api/tools/it/reload', {})).status).toBe(403);
  expect((await ana.get('/api/tools/it')).body.name).toBe('Before');
  const message = { id: 'it', name: 'Changed', version: '1' };
  expect((await root.put('/api/tools/it/reload', {})).body).toEqual({ message });
  expect((await ana.get('/api/tools/it')).body.name).toBe('Changed');
  expect((await root.put('/api/tools/other/reload', {})).status).toBe(404);
});
