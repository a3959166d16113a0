/** A sponsor is upgraded from 0.5.0 while its volunteer stays at that release, with real processes. */
import { mkdirSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, expect } from 'vitest';
import { getLoopbackAddress } from '../../bin/demo/loopback.js';
import type { PoolStatus } from '../../node/commands/pool.js';
import { SUSPECT_TAG } from '../../node/data/provenance/suspect-tag.js';
import { sendControlCommand } from '../../protocol/runtime/control.js';
import { PROCESS_HANG_MS } from '../support/deadlines.js';
import { killAllPrograms, runProgramToExit, scratchFolder, spawnProgram } from '../support/processes.js';
import { itWithPrograms } from '../support/programs.js';
import { buildNodeStartArguments, eventually, signUpTestUser } from '../support/stand-alone.js';
import { ensureReleaseBuilt } from '../support/upgrade/built-release.js';

const it = itWithPrograms('bwrap');
const scratch = scratchFolder('galaxy-upgrade-volunteer-');
const [folder, home] = [join(scratch.path, 'node'), join(scratch.path, 'home')];
const more = ['--set', 'jobs.slots=1', '--set', 'volunteers.checkEvery=1000000'];
const control = (command: string, args = {}) => sendControlCommand(folder, command, args);
const readVolunteer = async () => ((await control('pool-status')) as PoolStatus).volunteers[0];

afterAll(async () => {
  await killAllPrograms();
  scratch.remove();
});

it("a volunteer's suspension and warnings outlast the upgrade, and it runs jobs again once it is reinstated", async () => {
  const old = { packageFolder: ensureReleaseBuilt('0.5.0') };
  const startSponsor = (listen: string, options = {}) =>
    spawnProgram('galaxy-node', buildNodeStartArguments({ folder, listen, more }), options);
  const sponsor = startSponsor(getLoopbackAddress(3, 174), old);
  const { url } = await sponsor.ready;
  const { visitor, history } = await signUpTestUser(url, 'ada');
  const { id: text } = await visitor.paste(history, 'text\n');
  const copy = async (id: string) => {
    const { outputs } = await visitor.runTool(history, 'cat1', { input1: { src: 'hda', id } });
    const output = outputs[0]?.id ?? '';
    await visitor.waitForDataset(output, PROCESS_HANG_MS);
    return output;
  };
  const results: string[] = [];
  /** Submits more jobs than the node has slots, until the volunteer has delivered another unchecked result. */
  const occupyVolunteer = async () => {
    const countUnchecked = async () => {
      const { jobs = 0, checks = 0 } = (await readVolunteer()) ?? {};
      return jobs - checks;
    };
    const before = await countUnchecked();
    await eventually('the volunteer has run a job', async () => {
      results.push(...(await Promise.all([text, text, text, text].map(copy))));
      return (await countUnchecked()) > before;
    });
  };
  const isTagged = async (id: string) =>
    (await visitor.api<{ tags: string[] }>(`/api/datasets/${id}`)).tags.includes(SUSPECT_TAG);

  const { stdout } = await runProgramToExit(
    'galaxy-node',
    ['pool', 'invite', '--url', url, '--json', '--data', folder],
    old,
  );
  mkdirSync(home);
  const flags = ['--json', '--yes', '--name', 'desk', '--cores', '2', '--memory', '4G', '--no-only-on-mains'];
  const input = `${JSON.parse(stdout).invitation}\n`;
  await spawnProgram('galaxy-node', ['volunteer', ...flags], { ...old, input, environment: { HOME: home } }).ready;
  await occupyVolunteer();
  await control('pool-suspend', { name: 'desk' });
  const suspect = await eventually('a result is tagged', async () => {
    const tagged = await Promise.all(results.map(isTagged));
    return results[tagged.indexOf(true)];
  });

  await sponsor.stop();
  await startSponsor(new URL(url).host).ready;
  expect(await readVolunteer()).toMatchObject({ name: 'desk', standing: 'suspended' });
  const derived = await copy(suspect);
  await eventually('the tag has reached a new result', () => isTagged(derived));
  await control('pool-reinstate', { name: 'desk' });
  await occupyVolunteer();
  for (const id of results) expect(String((await visitor.fetch(`/api/datasets/${id}/display`)).body)).toBe('text\n');
});
