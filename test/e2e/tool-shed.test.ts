/** Installing tools from a fake Tool Shed on a real node, with the CLI and with BioBlend as Ephemeris uses it. */

import { execFile } from 'node:child_process';
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { afterAll, beforeAll, expect, it } from 'vitest';
import { getLoopbackAddress } from '../../bin/demo/loopback.js';
import { sendControlCommand } from '../../protocol/runtime/control.js';
import { PROCESS_HANG_MS } from '../support/deadlines.js';
import { killAllPrograms, runProgramToExit, scratchFolder } from '../support/processes.js';
import { itWithPrograms } from '../support/programs.js';
import { eventually, type StandaloneTestNode, startStandaloneTestNode } from '../support/stand-alone.js';
import { buildEchoToolWrapper, FakeToolShed, getFakeRevisionHash, readRepositoryFiles } from '../support/tool-shed.js';

const DATA = join(import.meta.dirname, '../data/shed');
const MASTER_KEY = 'the-master-key-of-this-test';
const scratch = scratchFolder('shed-');
const folder = join(scratch.path, 'node');
const keys = { admin: '', user: '' };
let shed: FakeToolShed;
let node: StandaloneTestNode;

const filesOf = (name: string) => readRepositoryFiles(join(DATA, name));

async function api<T>(key: string, path: string, body?: object): Promise<T> {
  const headers = { 'x-api-key': key, 'content-type': 'application/json' };
  const sent = body && { method: 'POST', body: JSON.stringify(body) };
  return (await (await fetch(`${node.url}/api/${path}`, { headers, ...sent })).json()) as T;
}

/** Runs `galaxy-node tool` with the fake Tool Shed as the default one. */
const tool = (...words: string[]) =>
  runProgramToExit('galaxy-node', ['tool', ...words, '--data', folder, '--set', `tools.sheds=["${shed.url}"]`]);

const workflowOf = (id: string, version: string) => ({
  workflow: {
    name: 'One step',
    steps: [{ id: 0, type: 'tool', tool_id: id, tool_version: version, tool_state: '{}' }],
  },
});

beforeAll(async () => {
  shed = await FakeToolShed.start();
  const environment = { GALAXY_NODE_MASTER_API_KEY: MASTER_KEY, GALAXY_NODE_TOOLS_SHEDS: `["${shed.url}"]` };
  node = await startStandaloneTestNode({ folder, listen: getLoopbackAddress(3, 81), environment });
  for (const username of ['admin', 'user'] as const) {
    const user = { email: `${username}@example.org`, username, admin: username === 'admin', password: 'a password' };
    const { id } = (await sendControlCommand(folder, 'user-create', user)) as { id: string };
    keys[username] = await api<string>(MASTER_KEY, `users/${id}/api_key`, {});
  }
});
afterAll(async () => {
  await killAllPrograms();
  await shed.stop();
  scratch.remove();
});

itWithPrograms('python3')(
  'BioBlend installs, lists, fills a table and removes as Ephemeris does, for admins only',
  async () => {
    shed.publish('ada/genomes', { files: filesOf('genomes') });
    const revision = shed.publish('ada/chooser', { files: filesOf('chooser'), needs: ['ada/genomes'] });
    const script = [join(DATA, 'as_ephemeris.py'), node.url, keys.admin, keys.user, shed.url];
    const { stdout } = await promisify(execFile)('/usr/bin/python3', script, { env: {}, timeout: PROCESS_HANG_MS });
    const seen = JSON.parse(stdout) as Record<string, object>;
    const chooser = `${shed.host}/repos/ada/chooser/show_genome/1.0`;
    const manager = `${shed.host}/repos/ada/genomes/make_genome/1.0`;
    const repository = { name: 'chooser', owner: 'ada', changeset_revision: revision, tool_shed: shed.host };
    const forAdmins = [403, expect.stringContaining('administrator')];
    expect(seen).toMatchObject({
      is_admin: true,
      ...{ user_installs: forAdmins, user_lists: forAdmins, user_removes: forAdmins, user_manages: forAdmins },
      other_shed: [403, expect.stringContaining('tools.sheds')],
      installed: [{ name: 'genomes' }, repository],
      again: { status: 'ok' },
      listed: [{ ...repository, deleted: false }, { name: 'genomes' }],
      shown: { ...repository, status: 'Installed' },
      panel: { [chooser]: { model_class: 'Tool', panel_section_name: 'Genomes', tool_shed_repository: repository } },
      tools_of_admin: { [manager]: { model_class: 'DataManagerTool' } },
      table_before: { columns: ['value', 'name', 'path'], fields: [] },
      runs: ['ok', 'ok'],
      escape: expect.stringContaining('outside the folder for reference data'),
      table: { fields: [['toy1', 'Genome toy1', join(folder, 'tool-data/managed/toy1/seq/linked.fa')]] },
      chosen: 'GATTACA\n',
      job_tool: chooser,
      tools_left: [],
    });
    expect([Object.keys(seen.panel ?? {}), Object.keys(seen.tools_of_user ?? {})]).toEqual([[chooser], [chooser]]);
    expect(readFileSync(join(folder, 'tool-data/toy_genomes.loc'), 'utf8')).toMatch(/^# One genome.*\ntoy1\t.*\n$/);

    const { id } = await api<{ id: string }>(keys.user, 'workflows', workflowOf(manager, '1.0'));
    const run = await api<{ id: string }>(keys.user, `workflows/${id}/invocations`, {});
    const failed = await eventually('the workflow of a user fails at the data manager', async () => {
      const invocation = await api<{ state: string }>(keys.user, `invocations/${run.id}`);
      return invocation.state === 'failed' && invocation;
    });
    expect(JSON.stringify(failed)).toContain('only an administrator');
  },
);

it('a workflow with a missing tool names the install command, and then runs the installed version', async () => {
  shed.publish('ada/greet', { files: { 'greet.xml': buildEchoToolWrapper('greet', '1.0') } });
  shed.publish('ada/greet', { files: { 'greet.xml': buildEchoToolWrapper('greet', '2.0') } });
  const old = `${shed.host}/repos/ada/greet/greet/1.0`;
  const { id } = await api<{ id: string }>(keys.user, 'workflows', workflowOf(old, '1.0'));
  const refused = await api<{ err_msg: string }>(keys.user, `workflows/${id}/invocations`, {});
  expect(refused.err_msg).toContain(`\`galaxy-node tool install ${old}\``);

  const installed = await tool('install', old, '--section', 'Statistics');
  expect(installed).toMatchObject({
    code: 0,
    stdout: expect.stringContaining(`${old} is in the section "Statistics"`),
  });
  expect((await tool('update', 'ada/greet')).stdout).toContain('greet/2.0 is in the section "Statistics"');
  const { history_id: history } = await api<{ history_id: string }>(keys.user, `workflows/${id}/invocations`, {});
  const [output] = await eventually('the output', async () => {
    const contents = await api<{ id: string; state: string }[]>(keys.user, `histories/${history}/contents`);
    return contents[0]?.state === 'ok' && contents;
  });
  expect(await api(keys.user, `datasets/${output?.id}`)).toMatchObject({ peek: expect.stringContaining('greet 1.0') });

  expect(await tool('remove', 'ada/greet')).toMatchObject({ code: 1, stderr: expect.stringContaining('--all') });
  expect((await tool('remove', `ada/greet@${getFakeRevisionHash('ada/greet')}`)).code).toBe(0);
  expect(await api(keys.user, 'tools?tool_id=greet')).toMatchObject([{ version: '2.0' }]);
});

it('installing a tool list continues after a failure and reports it, also on a stopped node', async () => {
  await node.program.killGroup();
  shed.publish('ada/last', { files: { 'last.xml': buildEchoToolWrapper('last', '1') } });
  const list = join(scratch.path, 'tool_list.yaml');
  writeFileSync(list, `tools:\n${['gone', 'greet', 'last'].map((name) => `- {owner: ada, name: ${name}}\n`).join('')}`);
  const { code, stdout, stderr } = await tool('install', '--list', list, '--shed', shed.url);
  expect(code).toBe(1);
  expect(stderr).toContain('[1/3] ada/gone: failed');
  expect(stdout).toMatch(/Failed: ada\/gone: .*\n1 installed, 1 already installed, 1 failed\.\n.*next start/);
  expect((await tool('repositories')).stdout).toContain(`ada/last@${getFakeRevisionHash('ada/last')}`);
});
