/** Galaxy's own test runner, which Planemo and Ephemeris use too, runs tools' tests on a node. */
import { execFile } from 'node:child_process';
import { cpSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { getLoopbackAddress } from '../../bin/demo/loopback.js';
import { sendControlCommand } from '../../protocol/runtime/control.js';
import { packageRoot } from '../../protocol/runtime/package.js';
import { PROCESS_HANG_MS } from '../support/deadlines.js';
import { killAllPrograms, scratchFolder } from '../support/processes.js';
import { programPath } from '../support/programs.js';
import { startStandaloneTestNode } from '../support/stand-alone.js';
import { UpgradeTestUser } from '../support/upgrade/user.js';

const RUNNER = process.env.GALAXY_TEST_TOOL_RUNNER ?? programPath('galaxy-tool-test');
const scratch = scratchFolder('galaxy-tool-test-');

afterAll(async () => {
  await killAllPrograms();
  scratch.remove();
});

/** Writes a tool whose test sets no time limit, and a copy whose test expects a wrong result. */
function writeTools(folder: string): void {
  cpSync(join(packageRoot(), 'test/data/replay-wrapper'), folder, { recursive: true });
  const wrapper = readFileSync(join(folder, 'pick_column.xml'), 'utf8').replace(' maxseconds="600"', '');
  writeFileSync(join(folder, 'pick_column.xml'), wrapper);
  writeFileSync(
    join(folder, 'wrong.xml'),
    wrapper.replace('"pick_column"', '"wrong"').replace('line="20"', 'line="21"'),
  );
}

describe.skipIf(RUNNER === undefined && process.env.CI !== 'true')('galaxy-tool-test', () => {
  const folder = scratch.path;
  let admin: UpgradeTestUser;

  /** Returns the status of each of the tool's tests. */
  async function runTests(tool: string): Promise<string[]> {
    const report = join(folder, `${tool}.json`);
    const args = ['--galaxy-url', admin.url, '--key', admin.key, '--admin-key', admin.key, '--tool-id', tool];
    const options = { cwd: folder, timeout: PROCESS_HANG_MS, env: { PATH: process.env.PATH } };
    const problem = await new Promise((resolve) => {
      execFile(RUNNER ?? 'galaxy-tool-test', [...args, '--output-json', report], options, resolve);
    });
    expect(() => readFileSync(report), String(problem)).not.toThrow();
    const { tests } = JSON.parse(readFileSync(report, 'utf8')) as { tests: { data: { status: string } }[] };
    return tests.map(({ data }) => data.status);
  }

  beforeAll(async () => {
    writeTools(join(folder, 'tools'));
    const more = ['--set', `tools.folders=["${join(folder, 'tools')}"]`];
    const { url } = await startStandaloneTestNode({
      folder: join(folder, 'node'),
      listen: getLoopbackAddress(3, 73),
      more,
    });
    admin = await UpgradeTestUser.signUp('admin', url);
    await sendControlCommand(join(folder, 'node'), 'user-promote', { login: 'admin', admin: true });
  });

  it.each(['pick_column', 'cat1', '__SAMPLE_SHEET_TO_TABULAR__'])('passes the tests of %s', async (tool) => {
    expect(new Set(await runTests(tool))).toEqual(new Set(['success']));
  });

  it('fails a test whose expectation is wrong', async () => {
    expect(await runTests('wrong')).toEqual(['failure']);
  });

  it('finds no time limit in a test that sets none', async () => {
    const [test] = await admin.script.api<{ maxseconds?: number }[]>('/api/tools/pick_column/test_data');
    expect(test).toHaveProperty('inputs');
    expect(test).not.toHaveProperty('maxseconds');
  });
});
