/** Tests user-defined tools through the API, as Galaxy's client and scripts call it. */

import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterEach, describe, expect, it } from 'vitest';
import { createDatatypes } from '../../../../../node/formats/datatypes/datatype-registry.js';
import { prepareJobRun } from '../../../../../node/jobs/dispatch/prepared-run.js';
import { ToolDependencyResolver } from '../../../../../node/toolbox/requirements/requirements.js';
import { createToolbox } from '../../../../../node/toolbox/toolbox.js';
import { systemClock } from '../../../../../protocol/runtime/clock.js';
import { silentLogger } from '../../../../../protocol/runtime/logging/logger.js';
import { closeTestApis, openTestApi } from '../../../../fixtures/node/api/data-api.js';
import { temporaryFolder } from '../../../../fixtures/node/toolbox/run-tool.js';
import { createInThreadIsolate } from '../../../../fixtures/node/toolbox/user-tool/in-thread-isolate.js';
import { createVersionPolicy } from '../../../../support/program-versions.js';

const opened: { remove(): Promise<void> }[] = [];
afterEach(async () => {
  for (const folder of opened.splice(0)) await folder.remove();
  await closeTestApis();
});

const REPRESENTATION = {
  class: 'GalaxyUserTool',
  id: 'count-lines',
  version: '1.0',
  name: 'Count lines',
  container: 'docker.io/library/busybox:1.36',
  shell_command: "wc -l < '$(inputs.text.path)' > out.txt\necho '$(inputs.note)' >> out.txt\n",
  inputs: [
    { name: 'text', type: 'data', format: 'txt' },
    { name: 'note', type: 'text', value: 'none' },
  ],
  outputs: [{ name: 'lines', type: 'data', format: 'txt', from_work_dir: 'out.txt' }],
};

async function open(allowed: 'nobody' | 'admins' | 'everyone') {
  const deps = { datatypes: createDatatypes(), log: silentLogger, isolate: createInThreadIsolate() };
  const toolbox = await createToolbox(deps, { folders: [], bundled: false, userTools: allowed !== 'nobody' });
  const api = await openTestApi({ 'tools.userTools': allowed }, createDatatypes(), toolbox);
  const ana = await api.user('ana');
  const add = (change: object = {}, user = ana) =>
    user.post('/api/unprivileged_tools', { src: 'representation', representation: { ...REPRESENTATION, ...change } });
  return { ...api, toolbox, ana, add };
}

type ToolResponse = Record<string, unknown> & { uuid: string };
const parseTool = (response: { text: string }) => JSON.parse(response.text) as ToolResponse;

describe('a user-defined tool', () => {
  it('has a runtime model of its inputs for autocompletion in the editor', async () => {
    const { ana, user } = await open('admins');
    const body = { src: 'representation', representation: REPRESENTATION };
    expect((await ana.post('/api/unprivileged_tools/runtime_model', body)).status).toBe(403);
    const root = await user('root', { admin: true });
    const { status, text } = await root.post('/api/unprivileged_tools/runtime_model', body);
    expect(status).toBe(200);
    const { components } = JSON.parse(text) as { components: { schemas: Record<string, object> } };
    expect(components.schemas.inputs).toMatchObject({
      properties: { text: { $ref: '#/components/schemas/File' }, note: { type: 'string' } },
      required: ['text', 'note'],
    });
    expect(components.schemas.File).toMatchObject({ properties: { path: { type: 'string' } } });
    const wrong = { ...body, representation: { ...REPRESENTATION, inputs: 1 } };
    expect((await root.post('/api/unprivileged_tools/runtime_model', wrong)).status).toBe(400);
  });

  it("is added, listed, shown and deactivated with Galaxy's response formats", async () => {
    const { ana, add } = await open('everyone');
    const added = await add();
    expect(added.status).toBe(200);
    const { uuid } = parseTool(added);
    expect(parseTool(added)).toMatchObject({
      id: expect.stringMatching(/^[0-9a-f]{16}$/),
      uuid: expect.stringMatching(/^[0-9a-f-]{36}$/),
      active: true,
      hidden: false,
      tool_id: 'count-lines',
      tool_format: 'GalaxyUserTool',
      representation: REPRESENTATION,
      representation_status: 'ok',
    });
    expect((await ana.get('/api/unprivileged_tools')).body.map((one) => (one as unknown as ToolResponse).uuid)).toEqual(
      [uuid],
    );
    expect(parseTool(await ana.get(`/api/unprivileged_tools/${uuid}`))).toEqual(parseTool(added));
    expect((await ana.delete(`/api/unprivileged_tools/${uuid}`)).status).toBe(200);
    expect((await ana.get('/api/unprivileged_tools')).body).toEqual([]);
    expect((await ana.get('/api/unprivileged_tools?active=false')).body).toHaveLength(1);
    const history_id = (await ana.post('/api/histories', {})).body.id;
    expect((await ana.post('/api/tools', { history_id, tool_uuid: uuid, inputs: {} })).status).toBe(404);
  });

  it('cannot be listed, shown, run or deactivated by another user', async () => {
    const { add, user } = await open('everyone');
    const { uuid } = parseTool(await add());
    const ben = await user('ben', { admin: true });
    expect((await ben.get('/api/unprivileged_tools')).body).toEqual([]);
    expect((await ben.get(`/api/unprivileged_tools/${uuid}`)).status).toBe(404);
    expect((await ben.delete(`/api/unprivileged_tools/${uuid}`)).status).toBe(404);
    expect((await ben.get(`/api/tools/${uuid}/build`)).status).toBe(404);
    const history_id = (await ben.post('/api/histories', {})).body.id;
    expect((await ben.post('/api/tools', { history_id, tool_uuid: uuid, inputs: {} })).status).toBe(404);
    expect((await ben.get('/api/tools?in_panel=false')).body).toEqual([]);
  });

  it('has a form and can be submitted, but its job is prepared only if a sandbox is available', async () => {
    const { ana, add, toolbox, core } = await open('everyone');
    const { uuid } = parseTool(await add());
    const history = (await ana.post('/api/histories', { name: 'mine' })).body.id;
    const input = (await ana.paste(history, 'a\nb\n')).body.outputs[0].id;
    const form = await ana.post(`/api/tools/${uuid}/build`, { tool_uuid: uuid, history_id: history, inputs: {} });
    expect(form.body).toMatchObject({ id: uuid, name: 'Count lines', inputs: [{ name: 'text' }, { name: 'note' }] });
    const note = `it's $(id)`;
    const run = await ana.post('/api/tools', {
      history_id: history,
      tool_uuid: uuid,
      inputs: { text: { src: 'hda', id: input }, note },
    });
    expect(run).toMatchObject({
      status: 200,
      body: { outputs: [{ output_name: 'lines', name: 'Count lines on data 1' }] },
    });
    const view = await core.log.view(ana.account);
    const job = view.get('job', run.body.jobs[0].id);
    if (!job) throw new Error('there is no job');
    expect(job.tool).toBe(uuid);
    const prepared = (path: string) => {
      const resolver = new ToolDependencyResolver(
        { versions: createVersionPolicy(), clock: systemClock },
        { path, environment: null, container: null },
      );
      const tables = { table: () => undefined };
      const limits = { walltimeMs: null, logBytesMax: 1, killGraceMs: 1, fetchBytesMax: 1 };
      const folder = '/data/jobs/1';
      return prepareJobRun(
        {
          isolation: undefined,
          confinement: undefined,
          dataManagers: undefined,
          toolbox,
          blobs: core.blobs,
          tables,
          programs: resolver,
          links: { path: () => Promise.reject(new Error()) },
        },
        { job, view, fetch: undefined, sharedHome: '/x', run: { attempt: 1, folder, limits, cores: 2, memoryMb: 1 } },
      );
    };
    const programs = await temporaryFolder();
    opened.push(programs);
    writeFileSync(join(programs.path, 'bwrap'), '#!/bin/sh\n', { mode: 0o755 });
    await expect(prepared('/nowhere')).rejects.toMatchObject({ code: 'toolbox/unconfined' });
    const { spec, commandLine } = await prepared(programs.path);
    const { work } = spec;
    if (work.kind !== 'command') throw new Error('expected a command job');
    expect(work.place).toMatchObject({ kind: 'sandbox' });
    expect(work.command.confine).toBe('sandbox');
    expect(work.command.script).toContain(`galaxy_value_1='it'\\''s $(id)'\n`);
    expect(commandLine).toContain(`echo 'it'\\''s $(id)' >> out.txt`);
  });

  it('can be previewed as a form before it is saved', async () => {
    const { ana } = await open('everyone');
    const built = await ana.post('/api/unprivileged_tools/build', { representation: REPRESENTATION });
    expect(built.body).toMatchObject({ name: 'Count lines', inputs: [{ name: 'text' }, { name: 'note' }] });
    expect((await ana.get('/api/unprivileged_tools')).body).toEqual([]);
  });

  it.each<[string, object, number, string]>([
    ['an unknown field', { comand: 'x' }, 400, '"comand"'],
    ['no container', { container: undefined }, 400, 'has no container'],
    ['an expression that is not JavaScript', { shell_command: 'echo $(1 +)' }, 400, 'SyntaxError'],
    ['an unclosed expression', { shell_command: 'echo $(1' }, 400, 'is not closed'],
    ['another class', { class: 'GalaxyTool' }, 400, 'class'],
    ['more than an entry can hold', { help: 'x'.repeat(70_000) }, 413, 'bytes'],
  ])('is rejected for %s', async (_, change, status, words) => {
    const { ana, add } = await open('everyone');
    const rejected = await add(change);
    expect(rejected.status).toBe(status);
    expect(rejected.body.err_msg).toContain(words);
    expect((await ana.get('/api/unprivileged_tools')).body).toEqual([]);
  });

  it('is restricted to administrators or disabled by tools.userTools', async () => {
    const admins = await open('admins');
    expect((await admins.add()).status).toBe(403);
    const boss = await admins.user('boss', { admin: true });
    expect((await admins.add({}, boss)).status).toBe(200);
    const nobody = await open('nobody');
    expect((await nobody.add({}, await nobody.user('boss', { admin: true }))).status).toBe(403);
  });
});
