/** An administrator meets a wrapper whose program is on PATH in another version, with real processes. */
import { mkdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, expect, it } from 'vitest';
import { getLoopbackAddress } from '../../bin/demo/loopback.js';
import { PROCESS_HANG_MS } from '../support/deadlines.js';
import { killAllPrograms, runProgramToExit, scratchFolder } from '../support/processes.js';
import { signUpTestUser, startStandaloneTestNode } from '../support/stand-alone.js';

const scratch = scratchFolder('pinned-programs-');
const at = (name: string) => join(scratch.path, name);
const environment = { PATH: `${at('bin')}:${process.env.PATH}` };
const settings = ['--set', `tools.folders=["${at('tools')}"]`];
const run = (...words: string[]) => runProgramToExit('galaxy-node', words, { environment });
const command = (...words: string[]) => run(...words, '--data', at('node'), ...settings);

afterAll(async () => {
  await killAllPrograms();
  scratch.remove();
});

it('a tool runs with another version only while that is accepted, and `tool test` reports it', async () => {
  for (const folder of ['bin', 'tools']) mkdirSync(at(folder));
  writeFileSync(at('bin/seqfilter'), '#!/bin/sh\necho seqfilter 1.0\n', { mode: 0o755 });
  writeFileSync(
    at('tools/filter.xml'),
    `<tool id="pinned" name="pinned" version="1" profile="22.05">
      <requirements><requirement type="package" version="2.0">seqfilter</requirement></requirements>
      <command>seqfilter > '$out'</command><outputs><data name="out" format="txt"/></outputs>
      <tests><test><output name="out"><assert_contents><has_text text="seqfilter"/></assert_contents></output></test></tests>
    </tool>`,
  );
  const listen = getLoopbackAddress(3, 213);
  const { url } = await startStandaloneTestNode({ folder: at('node'), listen, more: settings, environment });
  const { visitor, history } = await signUpTestUser(url, 'anna');
  const submit = () => visitor.runTool(history, 'pinned', {});
  const rejection = /seqfilter 1\.0 instead of 2\.0.*tool programs pinned.*tool accept pinned/;
  await expect(submit()).rejects.toThrow(rejection);
  expect((await command('tool', 'list')).stdout).toMatch(rejection);
  expect((await command('doctor')).stdout).toMatch(/^warning +program versions .*1\.0 instead of 2\.0.*tool accept/ms);

  const accepted = [{ tool: 'pinned', name: 'seqfilter', version: '2.0', found: '1.0' }];
  expect(JSON.parse((await command('tool', 'accept', 'pinned', '--json')).stdout)).toEqual({ accepted });
  expect(JSON.parse((await command('tool', 'accept', '--list', '--json')).stdout)).toEqual({ accepted });
  const { outputs, jobs } = await submit();
  expect(await visitor.waitForDataset(outputs[0]?.id ?? '', PROCESS_HANG_MS)).toMatchObject({ state: 'ok' });
  expect(await visitor.api(`/api/jobs/${jobs[0]?.id}?full=true`)).toMatchObject({
    dependencies: [{ name: 'seqfilter', version: '1.0', exact: false }],
    unchecked_programs: 'This job took seqfilter 1.0 instead of 2.0.',
  });

  await command('tool', 'accept', '--revoke', 'pinned');
  await expect(submit()).rejects.toThrow(rejection);
  expect(await run('tool', 'test', at('tools'))).toMatchObject({
    code: 0,
    stdout: expect.stringContaining('pinned takes seqfilter 1.0 instead of 2.0'),
  });
});
