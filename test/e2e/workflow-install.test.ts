/**
 * Installs and runs a workflow from its file, with wrappers from a real `hg serve` and conda-forge packages through
 * micromamba.
 */

import { once } from 'node:events';
import { existsSync, mkdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { getLoopbackAddress } from '../../bin/demo/loopback.js';
import type { SimulatedUser } from '../../bin/demo/simulated-user.js';
import { addCachedCondaPackages } from '../support/conda-channel.js';
import { killAllPrograms, runProgramToExit, scratchFolder, spawnProgram } from '../support/processes.js';
import {
  eventually,
  getTestPassword,
  promoteTestUser,
  signUpTestUser,
  startStandaloneTestNode,
} from '../support/stand-alone.js';
import { buildEchoToolWrapper, FakeToolShed } from '../support/tool-shed.js';

const PACKAGES = process.env.GALAXY_TEST_CONDA_PACKAGES ?? '';
const MASTER_KEY = 'the-master-key-of-this-test';
const scratch = scratchFolder('workflow-install-');
const at = (name: string) => join(scratch.path, name);
const ENVS = at('node/conda/envs');

function wrapper(id: string, packages: Record<string, string>, inputs = ''): string {
  const requirements = Object.entries(packages).map(
    ([name, version]) => `<requirement type="package" version="${version}">${name}</requirement>`,
  );
  const command = Object.keys(packages).map((name) => `${name} --version | head -n 1 >> '$out'`);
  return `<tool id="${id}" name="${id}" version="1" profile="22.05"><requirements>${requirements.join('')}</requirements>
    <command>${command.join('; ')}</command><inputs>${inputs}</inputs><outputs><data name="out" format="txt"/></outputs></tool>`;
}

const FILES = {
  'one.xml': wrapper(
    'one',
    { sed: '4.8' },
    '<param name="genome" type="select"><options from_data_table="genomes"/></param>',
  ),
  'several.xml': wrapper('several', { gawk: '5.3.1', grep: '3.11', datamash: '1.9' }),
  'unknown-version.xml': wrapper('unknown-version', { sed: '0.1' }),
  'absent.xml': wrapper('absent', { 'no-such-package': '1' }),
  'tool_data_table_conf.xml.sample':
    '<tables><table name="genomes"><columns>value, name</columns><file path="tool-data/genomes.loc"/></table></tables>',
};

afterAll(async () => {
  await killAllPrograms();
  scratch.remove();
});

describe.skipIf(PACKAGES === '' && process.env.CI !== 'true')('galaxy-node workflow install', () => {
  let shed: FakeToolShed;
  let revision: string;
  let url: string;
  let anna: SimulatedUser;

  const settings = () => ['--set', `tools.sheds=["${shed.url}"]`, '--set', `tools.condaChannels=["${at('channel')}"]`];
  const command = (...words: string[]) =>
    runProgramToExit('galaxy-node', [...words, '--data', at('node'), ...settings()]);
  const toolId = (tool: string) => `${shed.host}/repos/ada/text/${tool}/1`;

  async function postAsAdmin(path: string, json: object): Promise<unknown> {
    const headers = { 'x-api-key': MASTER_KEY, 'content-type': 'application/json' };
    return (await fetch(`${url}/api/${path}`, { method: 'POST', headers, body: JSON.stringify(json) })).json();
  }

  function workflowFile(tools: string[], host = shed.host, changeset_revision = revision): string {
    const steps = tools.map((tool, id) => ({
      id,
      type: 'tool',
      tool_id: `${host}/repos/ada/text/${tool}/1`,
      tool_version: '1',
      tool_state: JSON.stringify(tool === 'one' ? { genome: 'hg38' } : {}),
      tool_shed_repository: { changeset_revision },
      workflow_outputs: [{ output_name: 'out', label: tool }],
    }));
    writeFileSync(at('workflow.ga'), JSON.stringify({ name: 'Versions', steps }));
    return at('workflow.ga');
  }

  beforeAll(async () => {
    addCachedCondaPackages(at('channel'), PACKAGES);
    shed = await FakeToolShed.start();
    revision = await shed.publishByMercurial('ada/text', FILES, at('repository'));
    // A later revision that also has these versions must not be chosen. Without a new tool, it would be a correction.
    shed.publish('ada/text', { files: { ...FILES, 'added.xml': wrapper('added', { sed: '4.8' }) } });
    // Like the system service's user, this node has no writable home folder.
    const environment = { HOME: '/dev/null', GALAXY_NODE_MASTER_API_KEY: MASTER_KEY };
    const node = await startStandaloneTestNode({
      folder: at('node'),
      listen: getLoopbackAddress(3, 132),
      more: settings(),
      environment,
    });
    url = node.url;
    ({ visitor: anna } = await signUpTestUser(node.url, 'anna'));
  });

  afterAll(() => shed?.stop());

  it('contacts no Tool Shed without trust and confirmation', async () => {
    const untrusted = await command(
      'workflow',
      'install',
      workflowFile(['one'], shed.host.replace('127.0.0.1', 'localhost')),
      '--yes',
    );
    expect(untrusted).toMatchObject({
      code: 1,
      stderr: expect.stringMatching(/Installing from the Tool Shed localhost\S* is not allowed/),
    });
    const unconfirmed = await command('workflow', 'install', workflowFile(['one']));
    expect(unconfirmed).toMatchObject({
      code: 1,
      stderr: expect.stringMatching(
        `(?:.|\n)*ada/text@${revision}(?:.|\n)*conda channels.*${at('channel')}(?:.|\n)*--yes`,
      ),
    });
    expect(shed.asked).toEqual([]);
  });

  it("lists the tools that the users' workflows lack", async () => {
    await anna.api('/api/workflows', {
      method: 'POST',
      json: { workflow: JSON.parse(readFileSync(workflowFile(['one']), 'utf8')) },
    });
    const { tools } = JSON.parse((await command('workflow', 'missing', '--json')).stdout);
    expect(tools).toEqual([{ id: `${shed.host}/repos/ada/text/one/1`, users: 1, workflows: 1 }]);
  });

  it('installs the exact revision and programs, and names the missing genome', async () => {
    const { code, stdout } = await command('workflow', 'install', workflowFile(['one', 'several']), '--yes', '--json');
    expect({ code, ...JSON.parse(stdout) }).toMatchObject({
      code: 0,
      ready: false,
      outcomes: [{ added: [{ revision, fetchedBy: 'hg' }] }, { state: 'already-installed' }],
      environments: [
        { name: '__sed@4.8', state: 'created' },
        { name: expect.stringMatching(/^mulled-v1-/), state: 'created' },
      ],
      missingData: [{ table: 'genomes', value: 'hg38' }],
    });
    expect((await command('workflow', 'run', at('workflow.ga'))).stderr).toContain('hg38');
    expect((await command('workflow', 'check', at('workflow.ga'))).stdout).toMatch(
      /data add --data \S+ genomes --column value=hg38/,
    );
    expect(await anna.api('/api/jobs')).toEqual([]);
  });

  it('builds an interrupted environment again, and keeps the others', async () => {
    rmSync(join(ENVS, '__sed@4.8/bin'), { recursive: true });
    writeFileSync(join(ENVS, '__sed@4.8.unfinished'), '');
    await command('data', 'add', 'genomes', '--column', 'value=hg38', '--column', 'name=Human');
    const { stdout } = await command('workflow', 'install', at('workflow.ga'), '--yes', '--json');
    expect(JSON.parse(stdout)).toMatchObject({
      ready: true,
      outcomes: [],
      environments: [{ state: 'created' }, { state: 'present' }],
    });
  });

  it('runs the versions that the wrappers name instead of those on PATH, and records that', async () => {
    expect(await command('workflow', 'run', at('workflow.ga'), '--output', at('results'))).toMatchObject({ code: 0 });
    expect(readFileSync(at('results/one.txt'), 'utf8')).toBe('sed (GNU sed) 4.8\n');
    expect(readFileSync(at('results/several.txt'), 'utf8')).toMatch(/Awk 5\.3\.1.*grep\) 3\.11.*datamash\) 1\.9/s);
    const job = (await anna.api<{ id: string; tool_id: string }[]>('/api/jobs')).find(({ tool_id }) =>
      tool_id.includes('/one/'),
    );
    expect(await anna.api(`/api/jobs/${job?.id}?full=true`)).toMatchObject({
      dependencies: [
        { name: 'sed', version: '4.8', dependency_type: 'conda', environment_path: '__sed@4.8', exact: true },
      ],
    });
  });

  it('fails for a package that no channel has, and leaves no environment', async () => {
    const { code, stdout } = await command('workflow', 'install', workflowFile(['absent']), '--yes');
    expect({ code, stdout }).toEqual({
      code: 1,
      stdout: expect.stringMatching(/Could not create the environment for no-such-package=1: .*does not exist/),
    });
    expect(existsSync(join(ENVS, '__no-such-package@1'))).toBe(false);
    for (const action of ['check', 'run']) {
      const result = await command('workflow', action, at('workflow.ga'));
      expect(result.stdout + result.stderr).toContain('no-such-package 1');
    }
  });

  it('does not call a workflow ready when only another version of a program is on PATH', async () => {
    const { code, stdout } = await command('workflow', 'install', workflowFile(['unknown-version']), '--yes', '--json');
    expect({ code, ...JSON.parse(stdout) }).toMatchObject({ code: 1, ready: false, fromPath: ['sed 0.1'] });
  });

  it('waits for the conda of a killed command, and two commands then build the environment once', async () => {
    rmSync(join(ENVS, '__sed@4.8'), { recursive: true });
    // This script holds the real micromamba back, so that the kill always comes during the creation.
    const script = `#!/bin/sh\ntouch ../started; while [ -e ../hold ]; do sleep 0.1; done; exec micromamba "$@"\n`;
    mkdirSync(at('node/conda/bin'));
    writeFileSync(at('node/conda/bin/micromamba'), script, { mode: 0o755 });
    writeFileSync(at('node/hold'), '');
    const words = [
      'workflow',
      'install',
      workflowFile(['one']),
      '--yes',
      '--json',
      '--data',
      at('node'),
      ...settings(),
    ];
    const killed = spawnProgram('galaxy-node', words);
    await eventually(
      'conda has started',
      () => existsSync(at('node/started')) && readFileSync(join(ENVS, '__sed@4.8.unfinished')).length > 0,
    );
    await killed.killAlone();
    const both = [spawnProgram('galaxy-node', words), spawnProgram('galaxy-node', words)];
    await eventually('both wait', () => both.every(({ errors }) => errors.join().includes('Waiting for process')));
    rmSync(at('node/hold'));
    expect(await Promise.all(both.map(({ exited }) => exited))).toMatchObject([{ code: 0 }, { code: 0 }]);
    expect(both.map(({ output }) => JSON.parse(output.join('')).environments[0].state).sort()).toEqual([
      'created',
      'present',
    ]);
  });

  it('creates the environments of an installed revision through the API, and reports why one fails', async () => {
    rmSync(join(ENVS, '__sed@4.8'), { recursive: true });
    // After a reboot, the pid in a marker file may belong to an unrelated process.
    writeFileSync(join(ENVS, '__sed@4.8.unfinished'), `${process.pid} 1`);
    await postAsAdmin('tool_shed_repositories/install_repository_revision', {
      tool_shed_url: shed.url,
      owner: 'ada',
      name: 'text',
      changeset_revision: revision,
      install_resolver_dependencies: true,
    });
    expect(existsSync(join(ENVS, '__sed@4.8/bin/sed'))).toBe(true);
    const path = 'dependency_resolvers/toolbox/install';
    const json = { tool_ids: [toolId('one')] };
    expect(await postAsAdmin(path, json)).toMatchObject([{ status: [{ dependency_type: 'conda', exact: true }] }]);
    await expect(anna.api(`/api/${path}`, { method: 'POST', json })).rejects.toThrow('403');
    const reason = expect.stringContaining('Could not create an environment for no-such-package=1');
    expect(await postAsAdmin(path, { tool_ids: [toolId('absent')] })).toMatchObject({ err_msg: reason });
    expect(await postAsAdmin(`tools/${toolId('absent')}/install_dependencies`, {})).toMatchObject([
      { error_message: reason },
    ]);
  });

  it("installs the recorded revisions for an administrator's import_tools, and names them in exports", async () => {
    const changeset_revision = shed.publish('ada/echo', { files: { 'echo.xml': buildEchoToolWrapper('echo', '1') } });
    const [listed, unlisted] = [shed.host, `${getLoopbackAddress(3, 132)}:1`].map(
      (host) => `${host}/repos/ada/echo/echo/1`,
    );
    const steps = [unlisted, listed].map((tool_id) => ({ tool_id, tool_shed_repository: { changeset_revision } }));
    const request = { method: 'POST', json: { workflow: { steps }, import_tools: true } };
    await expect(anna.api('/api/workflows', request)).rejects.toThrow('403');
    const { visitor: admin } = await signUpTestUser(url, 'admin');
    await promoteTestUser(at('node'), 'admin');
    await admin.signIn('admin', getTestPassword('admin'));
    const { tool_install_errors: errors } = await admin.api<{ tool_install_errors: object }>('/api/workflows', request);
    expect(Object.entries(errors)).toEqual([[unlisted, expect.stringContaining('tools.sheds')]]);
    const json = { workflow: { steps: [{ tool_id: listed }] } };
    const { id } = await anna.api<{ id: string }>('/api/workflows', { method: 'POST', json });
    expect(await anna.api(`/api/workflows/${id}/download`)).toMatchObject({
      steps: { 0: { tool_shed_repository: { changeset_revision, name: 'echo', owner: 'ada', tool_shed: shed.host } } },
    });
  });

  it('installs a Format 2 workflow from a URL, and finds the revision for a subworkflow step that records none', async () => {
    const [wanted] = ['1', '2'].map((version) =>
      shed.publish('ada/inner', { files: { 'inner.xml': buildEchoToolWrapper('inner', version) } }),
    );
    const inner = `{class: GalaxyWorkflow, steps: {a: {tool_id: "${shed.host}/repos/ada/inner/inner/1"}}}`;
    const server = createServer((_, response) =>
      response.end(`class: GalaxyWorkflow\nsteps:\n  nested:\n    run: ${inner}\n`),
    );
    await once(server.listen(0, '127.0.0.1'), 'listening');
    const address = `http://127.0.0.1:${(server.address() as AddressInfo).port}/nested.yml`;
    const { stdout } = await command('workflow', 'install', address, '--yes', '--json').finally(() => server.close());
    expect(JSON.parse(stdout)).toMatchObject({ ready: true, outcomes: [{ repository: `ada/inner@${wanted}` }] });
  });

  it('installs the list for the tutorials with its programs', async () => {
    for (const name of [
      'devteam/fastqc',
      'devteam/fastq_quality_filter',
      'iuc/bedtools',
      'iuc/datamash_ops',
      'bgruening/text_processing',
    ]) {
      shed.publish(name, { files: { 'tool.xml': wrapper('tool', { sed: '4.8' }) } });
    }
    const { code, stdout } = await command('tool', 'install', 'tutorials', '--json');
    expect({ code, ...JSON.parse(stdout) }).toMatchObject({
      code: 0,
      tools: { length: 5 },
      environments: [{ name: '__sed@4.8' }],
    });
  });
});
