/** Installs the named tool sets with the command line, from a Tool Shed on loopback. */

import { mkdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import type { ToolSetInstallResult } from '../../node/commands/tool-admin/tool-set-install.js';
import { INTRODUCTION_TOOL_SET } from '../../node/toolbox/shed/sets/tool-sets.js';
import { createDeferred } from '../../protocol/runtime/waiting/deferred.js';
import { killAllPrograms, runProgramToExit, scratchFolder, spawnProgram } from '../support/processes.js';
import { buildEchoToolWrapper, FakeToolShed } from '../support/tool-shed.js';

const scratch = scratchFolder('tool-sets-');
const at = (name: string) => join(scratch.path, name);
const repositories = new Map<string, Record<string, string>>();
for (const { owner, name, id } of INTRODUCTION_TOOL_SET.members) {
  const repository = `${owner}/${name}`;
  repositories.set(repository, { ...repositories.get(repository), [`${id}.xml`]: buildEchoToolWrapper(id, '99') });
}

let shed: FakeToolShed;
const buildArguments = (...words: string[]) => [
  ...['tool', 'install', ...words, '--data', at('node')],
  ...['--set', `tools.sheds=["${shed.url}"]`, '--set', `tools.condaChannels=["${at('empty-channel')}"]`],
];
const install = (...words: string[]) => runProgramToExit('galaxy-node', buildArguments(...words));
const listDownloads = () => shed.asked.filter((path) => path.endsWith('.tar.gz'));

beforeAll(async () => {
  await runProgramToExit('galaxy-node', ['init', '--data', at('node')]);
  shed = await FakeToolShed.start();
  shed.publish('devteam/fastqc', { files: { 'fastqc.xml': buildEchoToolWrapper('fastqc', '0.72') } });
  shed.publish('ada/helper', { files: { 'helper.xml': buildEchoToolWrapper('helper', '1') } });
  const changes: Record<string, Record<string, string>> = {
    'devteam/bwa': { 'bwa_mem.xml': '<tool id="bwa_mem" name="BWA-MEM" version="99"><command>' },
    'iuc/fastp': {
      'fastp.xml': buildEchoToolWrapper(
        'fastp',
        '99',
        '<requirements><requirement type="package" version="1">no-such-package</requirement></requirements>',
      ),
    },
  };
  for (const [repository, files] of repositories) {
    if (repository === 'iuc/multiqc') continue;
    const needs = repository === 'devteam/intersect' ? ['ada/helper'] : [];
    shed.publish(repository, { files: { ...files, ...changes[repository] }, needs });
  }
});

afterAll(async () => {
  await killAllPrograms();
  await shed?.stop();
  scratch.remove();
});

describe('galaxy-node tool install introduction', () => {
  it('resumes after a crash, installs what it can, and reports each tool that failed', async () => {
    const reached = createDeferred();
    shed.beforeArchive = () => (listDownloads().length < 4 ? Promise.resolve() : new Promise(() => reached.end()));
    const first = spawnProgram('galaxy-node', buildArguments('introduction'));
    await reached.ended;
    await first.killGroup();
    shed.beforeArchive = async () => {};
    const finished = listDownloads().slice(0, 3);

    const { code, stdout, stderr } = await install('introduction', '--json');
    const { set, tools } = JSON.parse(stdout) as ToolSetInstallResult;
    expect(code).toBe(1);
    expect(listDownloads().filter((path) => finished.includes(path))).toEqual(finished);
    expect(stderr).toMatch(new RegExp(`^\\[1/${repositories.size}\\] devteam/fastqc@\\w+: already installed$`, 'm'));
    expect(set.tools.filter(({ state }) => state === 'failed')).toMatchObject([
      { tool: 'fastp', cause: expect.stringContaining('Could not create the environment for no-such-package=1') },
      { tool: 'multiqc', cause: expect.stringContaining('lists no installable revision of iuc/multiqc') },
      { tool: 'bwa_mem', cause: expect.stringContaining('The wrapper bwa_mem.xml, line 1') },
    ]);
    expect(set.tools.filter(({ tool }) => tool === 'fastqc' || tool === 'tp_cat')).toEqual(
      expect.arrayContaining([
        { repository: 'devteam/fastqc', tool: 'fastqc', version: '99', state: 'installed' },
        { repository: 'devteam/fastqc', tool: 'fastqc', version: '0.72', state: 'installed' },
        expect.objectContaining({ tool: 'tp_cat', version: '0.1.0', state: 'not-offered' }),
      ]),
    );
    expect(tools.map(({ id }) => id)).toContain(`${shed.host}/repos/ada/helper/helper/1`);
  });

  it('names the failed tools again on the next run, and downloads nothing', async () => {
    const before = listDownloads();
    const { code, stdout } = await install('introduction', '--no-programs');
    const total = INTRODUCTION_TOOL_SET.members.length;
    expect({ code, downloads: listDownloads() }).toEqual({ code: 1, downloads: before });
    expect(stdout.match(/^Failed: [^:]+/gm)).toEqual([
      'Failed: multiqc (iuc/multiqc)',
      'Failed: bwa_mem (devteam/bwa)',
    ]);
    expect(stdout).toContain(`${total - 2} of the ${total} tools of the set introduction are installed, and 2 failed.`);
  });

  it('succeeds once the Tool Shed has working revisions', async () => {
    for (const repository of ['iuc/multiqc', 'devteam/bwa', 'iuc/fastp']) {
      shed.publish(repository, { files: repositories.get(repository) ?? {} });
    }
    const { code, stdout } = await install('introduction');
    expect({ code, stdout }).toEqual({ code: 0, stdout: expect.stringMatching(/All \d+ tools of the set/) });
  });

  it('does not count installed tools as failed when the Tool Shed is unreachable', async () => {
    const args = buildArguments('introduction');
    await shed.stop();
    const { code, stdout } = await runProgramToExit('galaxy-node', args);
    shed = await FakeToolShed.start();
    expect(code).toBe(1);
    expect(stdout).toMatch(
      /^Could not get the newest revision of devteam.fastqc: .* did not respond.*^All \d+ tools/ms,
    );
  });

  it('lists the sets for an unknown name', async () => {
    for (const more of [[], ['--shed', shed.url]]) {
      const { code, stderr } = await install('introducton', ...more);
      expect({ code, stderr }).toEqual({ code: 1, stderr: expect.stringContaining('introduction, common, tutorials') });
    }
  });

  it('installs a folder with the name of a set, not the set', async () => {
    mkdirSync(at('common'));
    writeFileSync(at('common/own.xml'), buildEchoToolWrapper('own', '1'));
    const { stdout } = await runProgramToExit('galaxy-node', buildArguments('common', '--json'), { cwd: scratch.path });
    expect(JSON.parse(stdout)).toMatchObject({ tools: [{ id: 'own' }] });
  });
});
