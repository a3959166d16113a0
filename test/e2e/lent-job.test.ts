/** What an ordinary user sees in Chromium of a job in a lent slot, and what the coordinator counts for it. */
import { mkdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, expect } from 'vitest';
import { DEMO_INSTITUTIONS, DemoNetwork } from '../../bin/demo/network.js';
import { sendControlCommand } from '../../protocol/runtime/control.js';
import { queryUsageRows } from '../fixtures/protocol/ops/usage/fixture.js';
import { TestBrowser } from '../support/chromium.js';
import { killAllPrograms, runProgramToExit, scratchFolder } from '../support/processes.js';
import { itWithPrograms } from '../support/programs.js';
import { CHEAP_HASHING_SETTING, eventually, getTestPassword, signUpTestUser } from '../support/stand-alone.js';

const scratch = scratchFolder('galaxy-lent-job-');
const tools = join(scratch.path, 'tools');
const set = (...options: string[]) => options.flatMap((option) => ['--set', option]);
const network = new DemoNetwork({
  ...{ folder: scratch.path, logLevel: 'warn', port: 0 },
  nodeArguments: set(CHEAP_HASHING_SETTING, `tools.folders=${JSON.stringify([tools])}`),
});
const { uppsala, freiburg } = DEMO_INSTITUTIONS;
/** The tool runs until a file appears beside its wrapper, which an isolated job can read. */
const TOOL = `<tool id="talk" name="Talk" version="1" profile="22.05">
  <command>echo 'first é'; for n in \\$(seq 3000); do test -e '$__tool_directory__/go' &amp;&amp; break; sleep 0.1; done; echo done > '$out'</command>
  <inputs/><outputs><data name="out" format="txt"/></outputs>
</tool>`;
let browser: TestBrowser | undefined;

afterAll(async () => {
  writeFileSync(join(tools, 'go'), '');
  await browser?.close();
  await killAllPrograms();
  scratch.remove();
});
mkdirSync(tools);

itWithPrograms('chromium')("a job's details show its lender, and its console output while it runs", async () => {
  writeFileSync(join(tools, 'talk.xml'), TOOL);
  const [home] = await Promise.all([
    network.startNode('uppsala', uppsala, set('jobs.slots=1', 'jobs.offload=true')),
    network.startNode('freiburg', freiburg, set('jobs.lend=true')),
    network.startCoordinator(),
  ]);
  const line = await network.invite(uppsala.name, uppsala.at);
  const [joined] = await Promise.all([
    runProgramToExit('galaxy-node', ['join', line, '--data', home.folder]),
    network.join('freiburg'),
  ]);
  expect(joined.stdout).toMatch(/\nThe node is serving\.$/);
  expect(joined.stderr).toContain(`pool on --data ${home.folder}`);

  const { url } = home.ready;
  const { visitor, history } = await signUpTestUser(url, 'ada');
  const [here, there] = [await visitor.runTool(history, 'talk', {}), await visitor.runTool(history, 'talk', {})];
  const placeOf = async ({ jobs }: typeof here) => (await visitor.api(`/api/jobs/${jobs[0]?.id}`)).place;
  const running = `The job is running at ${freiburg.name}, which has lent a job slot.`;
  await eventually('the second job is lent', async () => (await placeOf(there)) === running);
  expect(await placeOf(here)).toBe(`The job is running at ${uppsala.name}.`);

  await eventually('the web client is there', async () => (await fetch(`${url}/login/start`)).ok);
  browser = await TestBrowser.open('lent-job');
  await browser.signIn(url, 'ada', getTestPassword('ada'));
  const { page } = browser;
  await page.goto(`${url}/jobs/${there.jobs[0]?.id}/view`);
  await page.locator('#job-messages', { hasText: running }).waitFor();
  await page.locator('#stdout', { hasText: 'first é' }).waitFor();
  await browser.screenshot('running');

  writeFileSync(join(tools, 'go'), '');
  const ran = `The job ran at ${freiburg.name}, which lent a job slot.`;
  await page.locator('#job-messages', { hasText: ran }).waitFor();
  const explained = await sendControlCommand(home.folder, 'job-explain', { job: there.jobs[0]?.id });
  expect(explained).toMatchObject({ place: ran, text: expect.arrayContaining([ran]) });
  // Scripts get the messages that they got before.
  expect((await visitor.api(`/api/jobs/${there.jobs[0]?.id}?full=true`)).job_messages).toEqual([]);

  const coordinator = network.folderOf('coordinator');
  const rows = await eventually('the coordinator has both jobs', async () => {
    await sendControlCommand(coordinator, 'usage-refresh', {});
    const sql = "SELECT node, institution FROM jobs WHERE state = 'ok' ORDER BY submitted_at";
    const found = await queryUsageRows(join(coordinator, 'usage'), sql);
    return found.length === 2 && found;
  });
  expect(rows).toEqual([
    [uppsala.name, uppsala.name],
    [freiburg.name, uppsala.name],
  ]);
});
