/**
 * Jobs on a real node as users and administrators see them: routing rules, queue positions, live logs and a full disk.
 */

import { spawnSync } from 'node:child_process';
import { mkdirSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, it } from 'vitest';
import { getLoopbackAddress } from '../../bin/demo/loopback.js';
import type { SimulatedUser } from '../../bin/demo/simulated-user.js';
import { killAllPrograms, runProgramToExit, scratchFolder } from '../support/processes.js';
import { eventually, signUpTestUser, startStandaloneTestNode } from '../support/stand-alone.js';

const scratch = scratchFolder();
const at = (name: string) => join(scratch.path, name);
const folder = at('data');
let hasSmallDisk = false;
let visitor: SimulatedUser;
let history: string;

const until = (name: string) => `for n in \\$(seq 1200); do test -e ${at(name)} &amp;&amp; break; sleep 0.05; done`;
const TOOLS = {
  talk: `echo "first é"; ${until('go')}; echo second; echo \\$GALAXY_MEMORY_MB \\$SITE > $out`,
  beside: `${until('filled')}; echo fine > $out`,
  // Its first run fails without a message once the disk has been full.
  mute: `test -e ${at('filled')} || { echo waiting; ${until('filled')}; exit 1; }; echo fine > $out`,
  fill: 'echo filling; cat /dev/zero > large',
};

beforeAll(async () => {
  for (const name of ['tools', 'data']) mkdirSync(at(name));
  hasSmallDisk = spawnSync('mount', ['-t', 'tmpfs', '-o', 'size=128m', 'tmpfs', folder]).status === 0;
  for (const [id, command] of Object.entries(TOOLS)) {
    const body = `<command>${command}</command><inputs/><outputs><data name="out" format="txt"/></outputs>`;
    writeFileSync(at(`tools/${id}.xml`), `<tool id="${id}" name="${id}" version="1" profile="22.05">${body}</tool>`);
  }
  const rules = {
    tools: { talk: { cores: 2, mem: 'cores * 0.25', env: { SITE: 'with {cores} cores' } } },
    destinations: { here: { runner: 'local' } },
  };
  writeFileSync(at('tpv.yml'), JSON.stringify(rules));
  const options = {
    'tools.folders': [at('tools')],
    'jobs.readable': [scratch.path],
    'jobs.tpv': [at('tpv.yml')],
    'storage.minFreeBytes': 2 ** 20,
  };
  const more = Object.entries(options).flatMap(([name, value]) => ['--set', `${name}=${JSON.stringify(value)}`]);
  ({ visitor, history } = await signUpTestUser(
    (await startStandaloneTestNode({ folder, listen: getLoopbackAddress(3, 61), more })).url,
    'ada',
  ));
});

afterAll(async () => {
  await killAllPrograms();
  if (hasSmallDisk) spawnSync('umount', ['--lazy', folder]);
  scratch.remove();
});

async function run(tool: keyof typeof TOOLS) {
  const { jobs, outputs } = await visitor.runTool(history, tool, {});
  return { job: jobs[0]?.id as string, output: outputs[0]?.id as string };
}

it('a job follows its routing rules and shows live output, and the next job shows its queue position', async () => {
  const [first, second] = [await run('talk'), await run('talk')];
  const readConsole = (position: number) =>
    visitor.api(
      `/api/jobs/${first.job}/console_output?stdout_position=${position}&stdout_length=100&stderr_position=0&stderr_length=100`,
    );
  await eventually('its first line', async () => (await readConsole(0)).stdout === 'first é\n');
  expect(await visitor.api(`/api/jobs/${second.job}`)).toMatchObject({
    state: 'queued',
    waiting: { position: 1, expected_start_seconds: null, reason: expect.stringContaining('first in the queue') },
  });
  const explained = await runProgramToExit('galaxy-node', ['job', 'explain', second.job, '--data', folder]);
  expect(explained.stdout).toMatch(
    /queued \(first in the queue[\s\S]*tpv\.yml[\s\S]*Environment here, runner local: 2 cores, 512 MB\./,
  );
  writeFileSync(at('go'), '');
  expect((await visitor.waitForDataset(second.output)).state).toBe('ok');
  expect(await readConsole('first é\n'.length)).toEqual({ state: 'ok', stdout: 'second\n', stderr: '' });
  expect((await visitor.fetch(`/api/datasets/${first.output}/display`)).body.toString()).toBe('512 with 2 cores\n');
  expect(await visitor.api(`/api/jobs/${first.job}/metrics`)).toContainEqual(
    expect.objectContaining({ title: 'Environment', value: 'here' }),
  );
  expect((await runProgramToExit('galaxy-node', ['status', '--data', folder])).stdout).toMatch(
    /Job resource limits: (cgroup v[12]|prlimit)/,
  );
  expect(await runProgramToExit('galaxy-node', ['job', 'explain', 'f'.repeat(16), '--data', folder])).toMatchObject({
    code: 1,
    stderr: expect.stringContaining(`Job ${'f'.repeat(16)} was not found`),
  });
});

it('a job that fills the disk fails without affecting other jobs', async ({ skip }) => {
  skip(!hasSmallDisk && process.env.CI !== 'true');
  expect(hasSmallDisk).toBe(true);
  const [beside, fill] = [await run('beside'), await run('fill')];
  expect(await visitor.waitForDataset(fill.output)).toMatchObject({
    state: 'error',
    misc_info: expect.stringContaining('filled the disk'),
  });
  expect((await visitor.api(`/api/jobs/${fill.job}?full=true`)).tool_stdout).toBe('filling\n');
  writeFileSync(at('filled'), '');
  expect((await visitor.waitForDataset(beside.output)).state).toBe('ok');
});

it('a job that fails without a message after another has filled the disk runs again', async ({ skip }) => {
  skip(!hasSmallDisk && process.env.CI !== 'true');
  rmSync(at('filled'), { force: true });
  const mute = await run('mute');
  const path = `/api/jobs/${mute.job}/console_output?stdout_position=0&stdout_length=99&stderr_position=0&stderr_length=0`;
  await eventually('the job runs', async () => (await visitor.api(path)).stdout === 'waiting\n');
  expect((await visitor.waitForDataset((await run('fill')).output)).state).toBe('error');
  writeFileSync(at('filled'), '');
  expect((await visitor.waitForDataset(mute.output)).state).toBe('ok');
});
