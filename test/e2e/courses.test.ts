/** A course on a real node: the manual's routing rules, and the pages of participants and trainers in Chromium. */
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { getLoopbackAddress } from '../../bin/demo/loopback.js';
import { SimulatedUser } from '../../bin/demo/simulated-user.js';
import type { CourseDescription } from '../../node/accounts/courses/courses.js';
import { packageRoot } from '../../protocol/runtime/package.js';
import { TestBrowser } from '../support/chromium.js';
import { PROCESS_HANG_MS } from '../support/deadlines.js';
import { findDashboardViewProblems } from '../support/operator-page.js';
import { killAllPrograms, runProgramToExit, scratchFolder } from '../support/processes.js';
import { programPath } from '../support/programs.js';
import { eventually, getTestPassword, signUpTestUser, startStandaloneTestNode } from '../support/stand-alone.js';

const NAME = 'RNA-seq <b>2027</b>';
const scratch = scratchFolder('galaxy-courses-');
const data = join(scratch.path, 'node');

async function runCourseCommand(...words: string[]): Promise<string> {
  const { code, stdout, stderr } = await runProgramToExit('galaxy-node', ['course', ...words, '--data', data]);
  expect(code, stderr).toBe(0);
  return stdout;
}

describe.skipIf(programPath('chromium') === undefined && process.env.CI !== 'true')('a course', () => {
  let browser: TestBrowser;
  let url: string;
  let course: CourseDescription;
  let trainer: Awaited<ReturnType<typeof signUpTestUser>>;
  let participant: SimulatedUser;
  const shows = (text: string | RegExp) => browser.page.getByText(text).first().waitFor();

  beforeAll(async () => {
    const manual = readFileSync(join(packageRoot(), 'docs/operate/courses.md'), 'utf8');
    for (const [, name = '', text = ''] of manual.matchAll(/```yaml\n# (\S+)\n([^`]+)```/g))
      writeFileSync(join(scratch.path, name), text.replace('value: 10', 'value: 1'));
    const more = ['--set', 'jobs.slots=2', '--set', `jobs.conf=${join(scratch.path, 'job_conf.yml')}`];
    ({ url } = await startStandaloneTestNode({ folder: data, listen: getLoopbackAddress(3, 116), more }));
    trainer = await signUpTestUser(url, 'ada');
    const flags = ['--trainer', 'ada@example.org', '--end', '2999-01-01', '--places', '30', '--json'];
    course = JSON.parse(await runCourseCommand('create', NAME, ...flags));
    browser = await TestBrowser.open('courses');
  });

  afterAll(async () => {
    await browser?.close();
    await killAllPrograms();
    scratch.remove();
  });

  it('leads a newcomer through registration and back, and joins only when the button is pressed', async () => {
    const { page } = browser;
    await page.goto(course.join_url);
    await page.getByRole('heading', { name: NAME }).waitFor();
    await page.getByRole('link', { name: 'Sign in or register' }).click();
    await page.locator('#register-toggle').click();
    const password = getTestPassword('nora');
    const form = { email: 'nora@example.org', username: 'nora', password, confirm: password };
    for (const [name, value] of Object.entries(form)) await page.locator(`input[name=${name}]`).fill(value);
    await page.getByRole('button', { name: 'Create', exact: true }).click();
    await shows('your public name, nora');
    expect(await findDashboardViewProblems(browser, 'join')).toEqual([]);
    expect(await trainer.visitor.api('/api/courses')).toMatchObject([{ name: NAME, participant_count: 0 }]);
    await page.getByRole('button', { name: 'Join the course' }).click();
    await shows('You have joined this course.');
    participant = new SimulatedUser(url);
    await participant.signIn('nora', password);
  });

  it("runs a participant's job in a reserved slot, while an earlier job of another user waits", async () => {
    const sleep = async (user: SimulatedUser, history: string, sleepsecs: number, failbool = false) => {
      const { jobs } = await user.runTool(history, 'job_properties', { sleepsecs, thebool: true, failbool });
      return async () => (await user.api<{ state: string }>(`/api/jobs/${jobs[0]?.id}`)).state;
    };
    const first = await sleep(trainer.visitor, trainer.history, 3600);
    await eventually('the only general slot is taken', async () => (await first()) === 'running');
    const second = await sleep(trainer.visitor, trainer.history, 0);
    const { id: history } = await participant.currentHistory();
    await participant.rename(history, 'confidential');
    const reserved = await sleep(participant, history, 0);
    await eventually("the participant's job is done", async () => (await reserved()) === 'ok');
    expect(await second()).toMatch(/^(new|queued)$/);

    const upload = await participant.paste(history, 'confidential\n', { name: 'confidential' });
    await participant.waitForDataset(upload.id, PROCESS_HANG_MS);
    const failing = await sleep(participant, history, 1, true);
    await eventually('a job has failed', async () => (await failing()) === 'error');
    for (const _ of [1, 2]) await sleep(participant, history, 3600);
  });

  it('shows the trainer states and tools, but no names of data and no ids, until it ends', async () => {
    const { page } = browser;
    const path = `/api/courses/${course.id}/jobs`;
    expect((await participant.fetch(path)).status).toBe(404);
    await browser.context.clearCookies();
    await page.goto(course.trainer_url);
    await page.fill('input[name=login]', 'ada');
    await page.fill('input[name=password]', getTestPassword('ada'));
    await page.click('button[name=login]');
    await page.locator('#people-rows tr', { hasText: /nora2 done, 1 failed, 1 running, 1 queued/ }).waitFor();
    await page.locator('#tools-rows tr', { hasText: 'Upload1 done' }).waitFor();
    await page.locator('#recent-rows').scrollIntoViewIfNeeded();
    expect(await findDashboardViewProblems(browser, 'trainer')).toEqual([]);
    expect(JSON.stringify(await trainer.visitor.api(path))).not.toMatch(/confidential|[0-9a-f]{16}|@/);
    expect(await runCourseCommand('show', NAME)).toMatch(/nora +this node +.*1 error/);

    await runCourseCommand('end', course.id);
    await shows('This course ended on');
    expect(await page.locator('#report').isVisible()).toBe(false);
    expect((await participant.open(course.join_url)).body.toString()).toContain('This course ended on');
    expect(await participant.api(`/api/users/${(await participant.whoAmI()).id}/roles`)).toHaveLength(1);
  });
});
