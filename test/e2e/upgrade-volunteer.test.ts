/** A sponsor is upgraded from 0.6.0 before its volunteers, with real processes. */
import { mkdirSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, afterEach, expect } from 'vitest';
import { getLoopbackAddress } from '../../bin/demo/loopback.js';
import type { PoolInvitation, PoolStatus } from '../../node/commands/pool.js';
import { SUSPECT_TAG } from '../../node/data/provenance/suspect-tag.js';
import { sendControlCommand } from '../../protocol/runtime/control.js';
import { packageVersion } from '../../protocol/runtime/package.js';
import { PROCESS_HANG_MS } from '../support/deadlines.js';
import { killAllPrograms, runProgramToExit, scratchFolder, spawnProgram } from '../support/processes.js';
import { itWithPrograms } from '../support/programs.js';
import { buildNodeStartArguments, eventually, signUpTestUser } from '../support/stand-alone.js';
import { type EarlierReleaseVersion, ensureReleaseBuilt } from '../support/upgrade/built-release.js';

const it = itWithPrograms('bwrap');
const scratch = scratchFolder('galaxy-upgrade-volunteer-');
const ENROLMENT_FLAGS = ['--yes', '--cores', '2', '--memory', '4G', '--no-only-on-mains'];

afterEach(killAllPrograms);
afterAll(() => scratch.remove());

/** Returns the options that run an earlier release, or this one. */
const running = (release?: EarlierReleaseVersion) => (release ? { packageFolder: ensureReleaseBuilt(release) } : {});

/** Starts a sponsor of 0.6.0 with one slot and one user. */
async function startSponsor(name: string) {
  const folder = join(scratch.path, name);
  const more = ['--set', 'jobs.slots=1', '--set', 'volunteers.checkEvery=1000000'];
  const start = (listen: string, release?: EarlierReleaseVersion) =>
    spawnProgram('galaxy-node', buildNodeStartArguments({ folder, listen, more }), running(release));
  const old = start(getLoopbackAddress(3, 174), '0.6.0');
  const { url } = await old.ready;
  const { visitor, history } = await signUpTestUser(url, 'ada');
  const { id: text } = await visitor.paste(history, 'text\n');
  const control = (command: string, args = {}) => sendControlCommand(folder, command, args);
  const listVolunteers = async () => ((await control('pool-status')) as PoolStatus).volunteers;
  const results: string[] = [];

  const copy = async (id: string, seconds = 0) => {
    const inputs = { input1: { src: 'hda', id }, sleep_time: seconds };
    const output = (await visitor.runTool(history, 'cat_data_and_sleep', inputs)).outputs[0]?.id ?? '';
    await visitor.waitForDataset(output, PROCESS_HANG_MS);
    return output;
  };
  /** A job is sent only if it would wait for longer than `VOLUNTEER_OVERHEAD_MS`, so these must not end at once. */
  const runBurst = async () => results.push(...(await Promise.all([1, 2, 3, 4].map(() => copy(text, 1)))));
  const countUnchecked = async () => (await listVolunteers()).reduce((sum, one) => sum + one.jobs - one.checks, 0);

  return {
    ...{ folder, visitor, control, listVolunteers, results, copy, runBurst },
    async invite() {
      return ((await control('pool-invite', { machines: 1, validMs: 3_600_000, url })) as PoolInvitation).invitation;
    },
    async upgrade() {
      await old.stop();
      await start(new URL(url).host).ready;
    },
    /** Submits jobs until a volunteer has delivered another unchecked result. */
    async occupyVolunteer() {
      const before = await countUnchecked();
      await eventually('the volunteer has run a job', async () => {
        await runBurst();
        return (await countUnchecked()) > before;
      });
    },
    async expectCorrectResults() {
      for (const id of results)
        expect(String((await visitor.fetch(`/api/datasets/${id}/display`)).body)).toBe('text\n');
    },
  };
}

/** Starts the volunteer that has this name. With an invitation, it enrols first. */
function startVolunteer(name: string, release?: EarlierReleaseVersion, invitation?: string) {
  const home = join(scratch.path, name);
  mkdirSync(home, { recursive: true });
  const flags = invitation === undefined ? [] : ['--name', name, ...ENROLMENT_FLAGS];
  return spawnProgram('galaxy-node', ['volunteer', '--json', ...flags], {
    ...running(release),
    ...(invitation !== undefined && { input: `${invitation}\n` }),
    environment: { HOME: home },
  });
}

it("a volunteer's suspension and warnings outlast the upgrade, and it runs jobs again once it is reinstated", async () => {
  const sponsor = await startSponsor('suspending');
  const isTagged = async (id: string) =>
    (await sponsor.visitor.api<{ tags: string[] }>(`/api/datasets/${id}`)).tags.includes(SUSPECT_TAG);
  await startVolunteer('desk', '0.6.0', await sponsor.invite()).ready;
  await sponsor.occupyVolunteer();
  await sponsor.control('pool-suspend', { name: 'desk' });
  const suspect = await eventually('a result is tagged', async () => {
    const tagged = await Promise.all(sponsor.results.map(isTagged));
    return sponsor.results[tagged.indexOf(true)];
  });

  await sponsor.upgrade();
  expect(await sponsor.listVolunteers()).toMatchObject([{ name: 'desk', standing: 'suspended' }]);
  const derived = await sponsor.copy(suspect);
  await eventually('the tag has reached a new result', () => isTagged(derived));
  await sponsor.control('pool-reinstate', { name: 'desk' });
  await sponsor.occupyVolunteer();
  await sponsor.expectCorrectResults();
});

it('a volunteer of 0.5.0 is refused and told how to upgrade, and is admitted with its enrolment once it has', async () => {
  const sponsor = await startSponsor('refusing');
  const old = startVolunteer('laptop', '0.5.0', await sponsor.invite());
  await old.ready;
  await sponsor.occupyVolunteer();

  await sponsor.upgrade();
  const remedy = `upgrade it to 0.6.0, or directly to ${packageVersion()}`;
  await eventually('the volunteer shows the remedy', () => old.errors.some((line) => line.includes(remedy)));
  const { stdout } = await runProgramToExit('galaxy-node', ['pool', 'status', '--data', sponsor.folder]);
  expect(stdout).toMatch(/^laptop +outdated /m);
  expect(stdout).toContain(remedy);
  const [refused] = await sponsor.listVolunteers();
  expect(refused).toMatchObject({ release: '0.5.0', standing: 'active', isConnected: true });
  await sponsor.runBurst();
  expect(await sponsor.listVolunteers()).toMatchObject([{ jobs: refused?.jobs }]);

  await old.stop();
  await startVolunteer('laptop').ready;
  await sponsor.occupyVolunteer();
  expect(await sponsor.listVolunteers()).toMatchObject([
    { peer: refused?.peer, name: 'laptop', release: packageVersion(), isOutdated: false },
  ]);
  await sponsor.expectCorrectResults();
});

it('a machine of 0.5.0 cannot enrol, and its invitation is still valid after its upgrade to 0.6.0', async () => {
  const sponsor = await startSponsor('inviting');
  await sponsor.upgrade();
  const invitation = await sponsor.invite();
  const old = startVolunteer('tower', '0.5.0', invitation);
  await expect(old.ready).rejects.toThrow();
  await old.exited;
  expect([...old.output, ...old.errors].join('\n')).toContain(
    `Upgrade it to 0.6.0, or directly to ${packageVersion()}`,
  );
  expect(await sponsor.listVolunteers()).toEqual([]);

  await startVolunteer('tower', '0.6.0', invitation).ready;
  await sponsor.occupyVolunteer();
  expect(await sponsor.listVolunteers()).toMatchObject([{ name: 'tower', release: '0.6.0', isOutdated: false }]);
});
