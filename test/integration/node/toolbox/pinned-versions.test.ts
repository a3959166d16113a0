/** Tests the rule for versions with programs on a real PATH. */
import { existsSync, mkdirSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import { describeProgramsUsed } from '../../../../node/jobs/dispatch/run-sandbox.js';
import { checkSameVersions, describeOtherVersions } from '../../../../node/jobs/lending/same-programs.js';
import { AcceptedProgramFile } from '../../../../node/toolbox/requirements/accepted-programs.js';
import { createRequirementResolver } from '../../../../node/toolbox/requirements/programs.js';
import type { Tool } from '../../../../node/toolbox/tool.js';
import { systemClock as clock } from '../../../../protocol/runtime/clock.js';
import { silentLogger as log } from '../../../../protocol/runtime/logging/logger.js';
import { scratchFolder } from '../../../support/processes.js';

let scratch: ReturnType<typeof scratchFolder>;
const at = (path: string) => join(scratch.path, path);

beforeEach(() => {
  scratch = scratchFolder();
});
afterEach(() => scratch.remove());

function write(path: string, text: string): void {
  mkdirSync(dirname(at(path)), { recursive: true });
  writeFileSync(at(path), text, { mode: 0o755 });
}

const install = (code: string, name = 'aligner') => write(`system/bin/${name}`, `#!/bin/sh\n${code}\n`);
const needing = (version: string | undefined, more: Partial<Tool> = {}, name = 'aligner') =>
  ({ id: 'align', requirements: [{ type: 'package', name, version }], ...more }) as Tool;

async function resolverFor(tool: Tool, { environment = null as string | null, mayAskVersions = true } = {}) {
  const machine = { path: at('system/bin'), dataFolder: at('node'), environment: {}, mayAskVersions };
  const options = { 'tools.environment': environment, 'tools.container': null };
  const { programs, stock } = createRequirementResolver({ clock, log }, options, machine);
  await stock.look();
  await programs.learnVersions([tool]);
  return programs;
}

async function accept(tool: Tool) {
  const programs = await resolverFor(tool);
  new AcceptedProgramFile(at('node')).write(programs.listAcceptable(tool).map((one) => ({ tool: tool.id, ...one })));
  return programs;
}

it.each([
  ['echo aligner 2.4.0', '2.4.0', undefined],
  ['echo aligner v2.4.1 >&2', '2.4', undefined],
  ['echo aligner 1.0', undefined, undefined],
  ['echo aligner 2.5.2; echo with zlib 2.4.0', '2.4.0', 'aligner 2.5.2 instead of 2.4.0'],
  ['echo aligner 2.40', '2.4', 'aligner 2.40 instead of 2.4'],
  ['echo aligner 2.4-beta', '2.4', 'aligner 2.4-beta instead of 2.4'],
  ['echo unknown option 2.4; exit 1', '2.4', 'aligner of an unknown version instead of 2.4'],
])('a program that runs `%s` under the pin %s differs by: %s', async (code, version, difference) => {
  install(code);
  const tool = needing(version);
  const remedies = new RegExp(`${difference}.*tool programs align.*tool accept align`);
  expect((await resolverFor(tool)).lacks(tool)).toEqual(difference && expect.stringMatching(remedies));
});

it('a bundled tool takes any version', async () => {
  install('echo 1.0');
  const tool = needing('2.0', { bundled: true });
  expect((await resolverFor(tool)).lacks(tool)).toBeUndefined();
});

it("an interpreter's version is not that of its library", async () => {
  install('echo Python 3.11', 'python3');
  const tool = needing('3.11', {}, 'numpy');
  expect((await resolverFor(tool)).lacks(tool)).toContain('numpy of an unknown version');
});

it("neither a user's tool nor a volunteer starts a program to ask it", async () => {
  install(`: > ${at('asked')}`);
  await resolverFor(needing('2.0', { confine: 'sandbox' }));
  await resolverFor(needing('2.0'), { mayAskVersions: false });
  expect(existsSync(at('asked'))).toBe(false);
});

it('a module is loaded in place of another version on PATH', async () => {
  install('echo 1.0');
  const tool = needing('2.0');
  expect((await resolverFor(tool, { environment: 'load {name}/{version}' })).refuse(tool).setUp).toContain(
    'aligner/2.0',
  );
});

it('an unversioned conda environment must have the pinned version too', async () => {
  write('node/conda/envs/__aligner@_uv_/conda-meta/aligner-1.0-0.json', '{}');
  const programs = await resolverFor(needing('1.0'));
  expect([programs.lacks(needing('1.0')), programs.lacks(needing('2.0'))]).toEqual([
    undefined,
    expect.stringContaining('1.0 instead of 2.0'),
  ]);
});

it('an acceptance holds for one tool and one version, which the job records', async () => {
  install('echo 1.0');
  const tool = needing('2.0');
  const programs = await accept(tool);
  expect(describeProgramsUsed(programs, tool)).toEqual([
    { name: 'aligner', version: '2.0', found: '1.0', by: 'path', exact: false },
  ]);
  expect(describeProgramsUsed(programs, tool, true)?.[0]).not.toHaveProperty('found');
  expect(() => programs.refuse({ ...tool, id: 'other' })).toThrow('1.0 instead of 2.0');
  install('echo 1.10');
  await programs.learnVersions([tool]);
  expect(() => programs.refuse(tool)).toThrow('1.10 instead of 2.0');
});

describe('a job for another machine', () => {
  it('names the accepted version, or else requires the pinned one', async () => {
    install('echo 1.0');
    const tool = needing('2.0');
    expect(describeOtherVersions(await resolverFor(tool), tool)).toEqual({});
    expect(describeOtherVersions(await accept(tool), tool)).toEqual({
      otherVersions: [{ name: 'aligner', found: '1.0' }],
    });
  });

  it('stays if a version is unknown', async () => {
    install('exit 1');
    expect(describeOtherVersions(await accept(needing('2.0')), needing('2.0'))).toHaveProperty('why');
  });

  it.each([
    [undefined, undefined, true],
    ['1.0', '1.0', true],
    [undefined, '1.0', false],
    ['1.0', undefined, false],
    ['1.0', '1.1', false],
  ])('with the other version %s at home and %s there is taken: %s', (atHome, there, isTaken) => {
    const list = (found?: string) => (found ? [{ name: 'aligner', version: '2.0', found }] : []);
    expect(checkSameVersions(list(there), { otherVersions: list(atHome) }) === undefined).toBe(isTaken);
  });
});
