/** A new node on a machine that reports 64 cores, with real jobs that wait until the test ends. */
import { appendFileSync, mkdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, expect, it } from 'vitest';
import { getLoopbackAddress } from '../../bin/demo/loopback.js';
import { PROCESS_HANG_MS } from '../support/deadlines.js';
import { buildPretendedMachine } from '../support/pretended-machine.js';
import { killAllPrograms, runProgramToExit, scratchFolder } from '../support/processes.js';
import { eventually, signUpTestUser, startStandaloneTestNode } from '../support/stand-alone.js';

const scratch = scratchFolder('machine-size-');
const at = (name: string) => join(scratch.path, name);
const environment = { NODE_OPTIONS: `--require ${at('machine.cjs')}` };
const command = (folder: string, ...words: string[]) =>
  runProgramToExit('galaxy-node', [...words, '--data', at(folder)], { environment });
const buildWrapper = (id: string, text: string) =>
  `<tool id="${id}" name="${id}" version="1"><command>${text} > '$out'</command><outputs><data name="out" format="txt"/></outputs></tool>`;

writeFileSync(at('machine.cjs'), buildPretendedMachine(64, 256));
writeFileSync(at('small.cjs'), buildPretendedMachine(8, 256));

afterAll(async () => {
  await killAllPrograms();
  scratch.remove();
});

it("fills the machine with threaded jobs, and still takes another user's upload", async () => {
  expect((await command('new', 'init')).stdout).toContain(
    'Jobs have 62 slots (jobs.slots), and tools that can use threads get 4.',
  );
  mkdirSync(at('new/tools'));
  writeFileSync(at('new/tools/threads.xml'), buildWrapper('threads', 'echo \\$GALAXY_SLOTS'));
  writeFileSync(at('new/tools/heap.xml'), buildWrapper('heap', 'echo \\$GALAXY_MEMORY_MB'));
  writeFileSync(at('new/tools/aligner.xml'), buildWrapper('aligner', 'sleep 600; echo \\$GALAXY_SLOTS'));
  writeFileSync(at('new/tools/sleeper.xml'), buildWrapper('sleeper', 'sleep 600'));
  const { url } = await startStandaloneTestNode({ folder: at('new'), listen: getLoopbackAddress(3, 214), environment });
  const [busy, student] = [await signUpTestUser(url, 'busy'), await signUpTestUser(url, 'student')];
  const readOutput = async (tool: string) => {
    const { outputs } = await busy.visitor.runTool(busy.history, tool, {});
    const { id } = await busy.visitor.waitForDataset(outputs[0]?.id ?? '', PROCESS_HANG_MS);
    return (await busy.visitor.fetch(`/api/datasets/${id}/display?to_ext=data`)).body.toString();
  };
  expect([await readOutput('threads'), await readOutput('heap')]).toEqual(['4\n', '8192\n']);

  for (const tool of ['sleeper', 'sleeper', ...Array(98).fill('aligner')])
    await busy.visitor.runTool(busy.history, tool, {});
  const listRunning = async () =>
    JSON.parse((await command('new', 'job', 'list', '--state', 'running', '--json')).stdout).jobs;
  // Two jobs of one slot and fifteen of four take all 62.
  await eventually('all slots are taken', async () => (await listRunning()).length === 17);
  const upload = await student.visitor.paste(student.history, 'a\n');
  expect(await student.visitor.waitForDataset(upload.id, PROCESS_HANG_MS)).toMatchObject({ state: 'ok' });
  expect(await listRunning()).toHaveLength(17);
  expect(await command('new', 'job', 'cancel', '--user', 'busy', '--yes')).toMatchObject({ code: 0 });
  await eventually('the jobs have ended', async () => (await listRunning()).length === 0);
});

it('lets a script append its own slots, and leaves an older folder as it is', async () => {
  const readDoctor = async () => (await command('old', 'doctor')).stdout;
  await command('old', 'init');
  const { defaults: _, ...earlier } = JSON.parse(readFileSync(at('old/folder.json'), 'utf8'));
  writeFileSync(at('old/folder.json'), JSON.stringify(earlier));
  expect(await readDoctor()).toMatch(
    /^warning +job slots +Jobs have 2 slots.* get 1\..*\n.*config set --data \S+ jobs.slots 62 && .*jobs.threads 4$/m,
  );
  await command('appended', 'init');
  const { stdout } = await runProgramToExit('galaxy-node', ['doctor', '--data', at('appended')], {
    environment: { NODE_OPTIONS: `--require ${at('small.cjs')}` },
  });
  expect(stdout).toMatch(/^warning +job slots .*\n.*config set --data \S+ jobs.slots 6$/m);
  appendFileSync(at('appended/galaxy-node.yml'), '\njobs.slots: 5\n');
  expect((await command('appended', 'doctor')).stdout).toMatch(/^ok +job slots +Jobs have 5 slots.* get 4\./m);
});
