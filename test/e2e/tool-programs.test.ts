/**
 * Installs, updates, repairs and removes the programs of tools with real micromamba and a local channel, on a PATH without
 * conda. Each test builds on the previous ones.
 */
import * as fs from 'node:fs';
import { dirname, join } from 'node:path';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { getLoopbackAddress } from '../../bin/demo/loopback.js';
import type { SimulatedUser } from '../../bin/demo/simulated-user.js';
import { addCachedCondaPackages, addCondaPackage } from '../support/conda-channel.js';
import { PROCESS_HANG_MS } from '../support/deadlines.js';
import { killAllPrograms, runProgramToExit, scratchFolder } from '../support/processes.js';
import { programPath } from '../support/programs.js';
import { eventually, signUpTestUser, startStandaloneTestNode } from '../support/stand-alone.js';
import { FakeToolShed } from '../support/tool-shed.js';

const PACKAGES = process.env.GALAXY_TEST_CONDA_PACKAGES ?? '';
const SYSTEM_PROGRAMS = 'sh bash env cat cp ln ls mv rm mkdir chmod head sync sleep uname locale prlimit setsid bwrap';
const scratch = scratchFolder('tool-programs-');
const at = (name: string) => join(scratch.path, name);
const CHANNEL = at('conda-forge');
const environment = { PATH: at('bin'), HOME: at('home') };

function write(name: string, text: string): string {
  fs.mkdirSync(dirname(at(name)), { recursive: true });
  fs.writeFileSync(at(name), text, { mode: 0o755 });
  return at(name);
}

const addProgram = (name: string, version: string, script = `echo ${name} ${version}`) =>
  addCondaPackage(CHANNEL, name, version, { [`bin/${name}`]: `#!/bin/sh\n${script}\n` });

const buildWrapper = (id: string, version: string, inputs = '') =>
  `<tool id="${id}" name="${id}" version="${version}" profile="22.05">
    <requirements><requirement type="package" version="${version}">${id}</requirement></requirements>
    <command>${id} > '$out'</command><inputs>${inputs}</inputs><outputs><data name="out" format="txt"/></outputs>
  </tool>`;

afterAll(async () => {
  await killAllPrograms();
  scratch.remove();
});

describe.skipIf(PACKAGES === '' && process.env.CI !== 'true')("tools' programs", () => {
  let shed: FakeToolShed;
  let folder = at('node');
  let anna: { visitor: SimulatedUser; history: string };

  const settings = () => ['--set', `tools.sheds=["${shed.url}"]`, '--set', `tools.condaChannels=["${CHANNEL}"]`];
  const command = (...words: string[]) =>
    runProgramToExit('galaxy-node', [...words, '--data', folder, ...settings()], { environment });
  const publish = (id: string, version: string) =>
    shed.publish(`lab/${id}`, { files: { 'tool.xml': buildWrapper(id, version) } });
  const listEnvironments = () => fs.readdirSync(join(folder, 'conda/envs'));

  async function startNode(user: string): Promise<void> {
    const listen = getLoopbackAddress(3, 213);
    anna = await signUpTestUser(
      (await startStandaloneTestNode({ folder, listen, more: settings(), environment })).url,
      user,
    );
  }

  async function finish({ outputs, jobs }: Awaited<ReturnType<SimulatedUser['runTool']>>) {
    const { id, state, misc_info } = await anna.visitor.waitForDataset(outputs[0]?.id ?? '', PROCESS_HANG_MS);
    expect(state, misc_info).toBe('ok');
    const text = (await anna.visitor.fetch(`/api/datasets/${id}/display?to_ext=data`)).body.toString().trim();
    return { text, job: JSON.parse((await anna.visitor.fetch(`/api/jobs/${jobs[0]?.id}`)).body.toString()) };
  }
  const run = async (tool: string) => finish(await anna.visitor.runTool(anna.history, tool, {}));

  beforeAll(async () => {
    addCachedCondaPackages(CHANNEL, PACKAGES);
    fs.mkdirSync(at('bin'));
    fs.mkdirSync(at('home'));
    for (const name of SYSTEM_PROGRAMS.split(' ')) {
      const program = programPath(name);
      if (program !== undefined) fs.symlinkSync(program, at(`bin/${name}`));
    }
    write('bin/mapper', '#!/bin/sh\necho mapper 0.1\n');
    fs.symlinkSync(process.execPath, at('bin/node'));
    shed = await FakeToolShed.start();
    await startNode('anna');
  });

  afterAll(() => shed?.stop());

  it('stops a set before the first download if conda is missing', async () => {
    expect(await command('tool', 'install', 'introduction')).toMatchObject({
      code: 1,
      stderr: expect.stringContaining('Add --install-conda'),
    });
    expect(shed.asked).toEqual([]);
  });

  it('installs only the micromamba that has the pinned hash', async () => {
    addProgram('mapper', '1.0');
    publish('mapper', '1.0');
    const file = join(CHANNEL, 'linux-64/micromamba-2.9.0-0.tar.bz2');
    const genuine = fs.readFileSync(file);
    fs.appendFileSync(file, 'x');
    const install = () => command('tool', 'install', 'lab/mapper', '--programs', '--install-conda');
    expect(await install()).toMatchObject({ code: 1, stderr: expect.stringContaining('expected hash') });
    expect(fs.readdirSync(join(folder, 'conda'), { recursive: true })).toEqual(['bin']);
    fs.writeFileSync(file, genuine);
    expect(await install()).toMatchObject({ code: 0 });
    const { text, job } = await run('mapper');
    expect(text).toBe('mapper 1.0');
    expect(job).not.toHaveProperty('unchecked_programs');
  });

  it("keeps the old version as the default until the update has its programs, and names the machine's", async () => {
    publish('mapper', '2.0');
    const failed = await command('tool', 'update');
    expect(failed).toMatchObject({ code: 1, stdout: expect.stringContaining('Version 1.0 stays the default') });
    expect(failed.stdout).toContain('mapper 0.1 instead of 2.0');
    expect((await command('doctor')).stdout).toMatch(/^warning +program versions .*mapper 0\.1 instead of 2\.0/m);
    expect(await command('tool', 'accept', '--all')).toMatchObject({ code: 0 });
    expect((await run('mapper')).text).toBe('mapper 1.0');
    const named = await run(`${shed.host}/repos/lab/mapper/mapper/2.0`);
    expect(named.text).toBe('mapper 0.1');
    expect(named.job.unchecked_programs).toContain('mapper 0.1 instead of 2.0');

    addProgram('mapper', '2.0');
    expect(await command('tool', 'update')).toMatchObject({ code: 0 });
    expect((await run('mapper')).text).toBe('mapper 2.0');
  });

  it("creates the environment of a suite's member when the installation is repeated", async () => {
    publish('member', '1.0');
    shed.publish('lab/suite', { files: { README: 'A suite.' }, needs: ['lab/member'] });
    expect(await command('tool', 'install', 'lab/suite', '--programs')).toMatchObject({ code: 1 });
    addProgram('member', '1.0');
    expect(await command('tool', 'install', 'lab/suite', '--programs')).toMatchObject({ code: 0 });
    expect((await run('member')).text).toBe('member 1.0');
  });

  it('gives a local wrapper its programs, and its converter any version of theirs', async () => {
    addProgram('sorter', '1.0');
    addProgram('samtools', '9.9');
    const wrapper = write(
      'own/own.xml',
      buildWrapper('sorter', '1.0', '<param name="in" type="data" format="bam" optional="true"/>'),
    );
    const { code, stdout } = await command('tool', 'install', dirname(wrapper), '--programs', '--json');
    expect({ code, ...JSON.parse(stdout) }).toMatchObject({ code: 0, lacking: [] });
    expect((await run('sorter')).text).toBe('sorter 1.0');
    expect((await command('tool', 'show', 'CONVERTER_to_coordinate_sorted_bam')).stdout).toContain('__samtools@_uv_');
  });

  it('removes only its own environments that no tool or unfinished job needs', async () => {
    const release = join(folder, 'tool-data/release');
    fs.mkdirSync(dirname(release), { recursive: true });
    addProgram('waiter', '1.0', `until [ -e '${release}' ]; do sleep 0.1; done; head -n 1 "$CONDA_PREFIX/bin/waiter"`);
    publish('waiter', '1.0');
    await command('tool', 'install', 'lab/waiter', '--programs');
    fs.mkdirSync(join(folder, 'conda/envs/__foreign@1/conda-meta'), { recursive: true });
    const started = await anna.visitor.runTool(anna.history, 'waiter', {});
    await eventually('the job runs', async () =>
      (await command('job', 'list', '--state', 'running')).stdout.includes('waiter'),
    );
    for (const name of ['waiter', 'member']) await command('tool', 'remove', `lab/${name}`);
    const remove = async () =>
      JSON.parse((await command('tool', 'programs', '--remove-unused', '--json')).stdout).removed;
    const unmounted = await command(
      'tool',
      'programs',
      '--remove-unused',
      '--set',
      `tools.folders=["${at('absent')}"]`,
    );
    expect(unmounted).toMatchObject({ code: 1, stderr: expect.stringContaining('nothing was removed') });
    expect(await remove()).toEqual(['__member@1.0']);
    fs.writeFileSync(release, '');
    expect((await finish(started)).text).toBe('#!/bin/sh');
    const creator = join(folder, 'conda/envs/__waiter@1.0/.created-by');
    const own = fs.readFileSync(creator);
    fs.writeFileSync(creator, 'another node');
    expect(await remove()).toEqual([]);
    fs.writeFileSync(creator, own);
    expect(await remove()).toEqual(['__waiter@1.0']);
    expect(listEnvironments()).toEqual([
      '__foreign@1',
      '__mapper@1.0',
      '__mapper@2.0',
      '__samtools@_uv_',
      '__sorter@1.0',
    ]);
  });

  it('rebuilds moved environments with the same packages, and keeps them if that fails', async () => {
    await command('stop');
    fs.renameSync(folder, at('moved'));
    folder = at('moved');
    expect((await command('doctor')).stdout).toMatch(/^warning +conda .*another folder/m);
    const before = listEnvironments();
    fs.renameSync(CHANNEL, at('away'));
    fs.rmSync(join(folder, 'conda/pkgs'), { recursive: true, force: true });
    expect(await command('tool', 'programs', 'sorter')).toMatchObject({ code: 1 });
    expect(listEnvironments()).toEqual(before);
    expect(fs.existsSync(join(folder, 'conda/envs/__sorter@1.0/bin/sorter'))).toBe(true);

    fs.renameSync(at('away'), CHANNEL);
    addProgram('sorter', '1.0.1');
    // This is what a killed rebuild leaves.
    const prefix = join(folder, 'conda/envs/__sorter@1.0');
    fs.renameSync(prefix, `${prefix}.previous`);
    fs.writeFileSync(`${prefix}.unfinished`, '');
    expect(await command('tool', 'programs')).toMatchObject({ code: 0 });
    expect(JSON.parse((await command('tool', 'programs', '--check', '--json')).stdout).moved).toEqual([]);
    await startNode('bea');
    expect((await run('sorter')).text).toBe('sorter 1.0');
  });
});
