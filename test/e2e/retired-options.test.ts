/** A configuration that still has an option of an earlier release starts, and the operator is told to remove it. */
import { appendFileSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, expect, it } from 'vitest';
import { getLoopbackAddress } from '../../bin/demo/loopback.js';
import { killAllPrograms, runProgramToExit, scratchFolder, spawnProgram } from '../support/processes.js';
import { eventually } from '../support/stand-alone.js';

const scratch = scratchFolder();
afterAll(async () => {
  await killAllPrograms();
  scratch.remove();
});

it('starts with a retired option in the file, the environment and a flag, and warns once', async () => {
  const data = ['--data', join(scratch.path, 'node')];
  const file = join(scratch.path, 'node', 'galaxy-node.yml');
  const command = (...args: string[]) => runProgramToExit('galaxy-node', [...args, ...data]);
  await command('init');
  appendFileSync(file, 'api:\n  strictGalaxy: true\n');
  const flags = ['--json', '--listen', `${getLoopbackAddress(3, 211)}:0`, '--set', 'api.strictGalaxy=false'];
  const environment = { GALAXY_NODE_API_STRICT_GALAXY: 'true' };
  const node = spawnProgram('galaxy-node', ['start', ...data, ...flags], { environment });
  await node.ready;

  const before = readFileSync(file, 'utf8');
  const set = await command('config', 'set', 'api.strictGalaxy', 'false');
  expect(set).toMatchObject({ code: 0, stdout: expect.stringContaining('no longer has any effect') });
  expect(readFileSync(file, 'utf8')).toBe(before);
  const shown = await command('config', 'show');
  expect(shown).toMatchObject({ code: 0, stdout: expect.not.stringContaining('strictGalaxy') });
  expect(await command('config', 'reload')).toMatchObject({ code: 0 });
  await eventually('the reload', () => node.errors.find((line) => line.includes('the configuration was reloaded')));
  expect(node.errors.filter((line) => line.includes('api.strictGalaxy'))).toEqual([
    expect.stringContaining('no longer have any effect'),
  ]);
});
