/** From a workflow file to its results: wrappers from a real `hg serve`, and conda-forge's programs through real micromamba. */
import { copyFileSync, existsSync, mkdirSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import type { Visitor } from '../../bin/demo/visitor.js';
import { endAllPrograms, runToEnd, scratchFolder } from '../support/processes.js';
import { newVisitor, startStandAlone } from '../support/stand-alone.js';
import { ToolShed } from '../support/tool-shed.js';

const PACKAGES = process.env.GALAXY_TEST_CONDA_PACKAGES ?? '';
const scratch = scratchFolder('workflow-install-');
const at = (name: string) => join(scratch.path, name);
const ENVS = at('node/conda/envs');

/** A channel is a folder of packages with an index, whose entries micromamba keeps beside each unpacked package. */
function buildChannel(): void {
  const indexes: Record<string, Record<string, Record<string, object>>> = { noarch: {} };
  for (const path of readdirSync(PACKAGES, { recursive: true, encoding: 'utf8' })) {
    if (!path.endsWith('/info/repodata_record.json')) continue;
    const { url: _, channel: __, ...record } = JSON.parse(readFileSync(join(PACKAGES, path), 'utf8'));
    const { subdir, fn } = record as { subdir: string; fn: string };
    const kind = fn.endsWith('.conda') ? 'packages.conda' : 'packages';
    indexes[subdir] = { ...indexes[subdir], [kind]: { ...indexes[subdir]?.[kind], [fn]: record } };
    mkdirSync(at(`channel/${subdir}`), { recursive: true });
    copyFileSync(join(PACKAGES, path, '../../..', fn), at(`channel/${subdir}/${fn}`));
  }
  mkdirSync(at('channel/noarch'), { recursive: true });
  for (const [subdir, index] of Object.entries(indexes))
    writeFileSync(at(`channel/${subdir}/repodata.json`), JSON.stringify(index));
}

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
  'absent.xml': wrapper('absent', { 'no-such-package': '1' }),
  'tool_data_table_conf.xml.sample':
    '<tables><table name="genomes"><columns>value, name</columns><file path="tool-data/genomes.loc"/></table></tables>',
};

afterAll(async () => {
  await endAllPrograms();
  scratch.remove();
});

describe.skipIf(PACKAGES === '' && process.env.CI !== 'true')('galaxy-node workflow install', () => {
  let shed: ToolShed;
  let revision: string;
  let anna: Visitor;

  const command = (...words: string[]) =>
    runToEnd('galaxy-node', [
      ...words,
      '--data',
      at('node'),
      '--set',
      `tools.sheds=["${shed.url}"]`,
      '--set',
      `tools.condaChannels=["${at('channel')}"]`,
    ]);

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
    buildChannel();
    shed = await ToolShed.start();
    revision = await shed.publishByMercurial('ada/text', FILES, at('repository'));
    // A later revision with the same versions must not be chosen.
    shed.publish('ada/text', { files: FILES });
    const node = await startStandAlone({ folder: at('node'), listen: '127.0.3.132' });
    ({ visitor: anna } = await newVisitor(node.url, 'anna'));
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
      stderr: expect.stringContaining('does not install from the Tool Shed localhost'),
    });
    const unconfirmed = await command('workflow', 'install', workflowFile(['one']));
    expect(unconfirmed).toMatchObject({
      code: 1,
      stderr: expect.stringMatching(`(?:.|\n)*ada/text@${revision}(?:.|\n)*--yes`),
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
      stdout: expect.stringContaining('No environment for no-such-package=1'),
    });
    expect(existsSync(join(ENVS, '__no-such-package@1'))).toBe(false);
  });
});
