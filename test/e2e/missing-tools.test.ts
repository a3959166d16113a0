/** Opens the pages of missing tools in Galaxy's web client, and runs the commands that they show. */

import { appendFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect } from 'vitest';
import { getLoopbackAddress } from '../../bin/demo/loopback.js';
import type { SimulatedUser } from '../../bin/demo/simulated-user.js';
import { INTRODUCTION_TOOL_SET } from '../../node/toolbox/shed/sets/tool-sets.js';
import { TestBrowser } from '../support/chromium.js';
import { killAllPrograms, runProgramToExit, scratchFolder } from '../support/processes.js';
import { itWithPrograms } from '../support/programs.js';
import { eventually, getTestPassword, signUpTestUser, startStandaloneTestNode } from '../support/stand-alone.js';
import { buildEchoToolWrapper, FakeToolShed } from '../support/tool-shed.js';

const FASTQC = 'toolshed.g2.bx.psu.edu/repos/devteam/fastqc/fastqc/0.72';
const SORT = 'toolshed.g2.bx.psu.edu/repos/bgruening/text_processing/tp_sort_header_tool/1.1.1';
const scratch = scratchFolder('missing-tools-');
const folder = join(scratch.path, 'node');
const it = itWithPrograms('chromium');
let shed: FakeToolShed;
let url: string;
let browser: TestBrowser;
let ada: { visitor: SimulatedUser; history: string };

const runCommand = (...words: string[]) => runProgramToExit('galaxy-node', [...words, '--data', folder]);

beforeAll(async () => {
  shed = await FakeToolShed.start();
  const repositories = new Map<string, Record<string, string>>();
  for (const { owner, name, id } of INTRODUCTION_TOOL_SET.members) {
    const repository = `${owner}/${name}`;
    repositories.set(repository, { ...repositories.get(repository), [`${id}.xml`]: buildEchoToolWrapper(id, '99') });
  }
  for (const [repository, files] of repositories) shed.publish(repository, { files });
  await runCommand('init');
  appendFileSync(join(folder, 'galaxy-node.yml'), `\ntools:\n  sheds: ["${shed.url}"]\n`);
  ({ url } = await startStandaloneTestNode({ folder, listen: getLoopbackAddress(3, 189) }));
  await eventually('the web client is there', async () => (await fetch(`${url}/login/start`)).ok);
  ada = await signUpTestUser(url, 'ada');
  browser = await TestBrowser.open('missing-tools');
  await browser.signIn(url, 'ada', getTestPassword('ada'));
});

afterAll(async () => {
  await browser?.close();
  await killAllPrograms();
  await shed?.stop();
  scratch.remove();
});

async function readAdvice(path: string, step: string, selector = '.alert-danger'): Promise<string> {
  await browser.page.goto(url + path);
  const text = await browser.page.locator(selector, { hasText: 'Ask the administrator' }).first().textContent();
  await browser.screenshot(step);
  return text ?? '';
}

async function readHomePage(step: string): Promise<string> {
  await browser.page.goto(url);
  const body = browser.page.frameLocator('iframe[src*="welcome"]').locator('body', { hasText: 'Learn Galaxy' });
  const text = await body.textContent();
  await browser.screenshot(step);
  return text ?? '';
}

/** Runs the first command in a page's text. */
async function runShownCommand(text: string): Promise<void> {
  const [, words = ''] = /`galaxy-node (.*?)`/.exec(text) ?? [];
  expect(await runCommand(...words.split(' '))).toMatchObject({ code: 0 });
}

describe('a node without the tools of the tutorials', () => {
  it('says so on the home page, to an administrator only', async () => {
    expect(await readHomePage('home')).not.toContain('introductory');
    await runCommand('user', 'promote', 'ada@example.org');
    expect(await readHomePage('home-admin')).toMatch(/tutorials are not installed.* tool install introduction --data /);
  });

  it('names the repositories that a workflow needs, in the run form and the editor', async () => {
    const steps = [FASTQC, SORT].map((tool_id, id) => ({ id, type: 'tool', tool_id, tool_state: '{}' }));
    const { id } = await ada.visitor.importWorkflow({ name: 'Lesson', steps });
    const both = /devteam\/fastqc\. The bundled tool "FastQC".*bgruening\/text_processing\. The bundled tool "Sort"/s;
    expect(await readAdvice(`/workflows/run?id=${id}`, 'run')).toMatch(both);
    expect(await readAdvice(`/workflows/edit?id=${id}`, 'editor', 'dialog[open]')).toMatch(both);
  });

  it('names the repository of a short id, and keeps the status and code for scripts', async () => {
    expect(await readAdvice('/?tool_id=ggplot2_point', 'short')).toContain('repository iuc/ggplot2_point.');
    const response = await fetch(`${url}/api/tools/${FASTQC}`);
    expect([response.status, await response.json()]).toMatchObject([404, { err_code: 404001 }]);
  });

  it("shows a command that makes a tutorial's link work, and another for the rerun of a removed tool", async () => {
    const path = `/?tool_id=${encodeURIComponent(FASTQC)}`;
    const advice = await readAdvice(path, 'tool');
    expect(advice).toContain('repository devteam/fastqc. The bundled tool "FastQC" under FASTA/FASTQ');
    await runShownCommand(advice);
    await browser.page.goto(url + path);
    await browser.page.locator('#execute').first().waitFor();

    const [job] = (await ada.visitor.runTool(ada.history, FASTQC, {})).jobs;
    await eventually('the job has ended', async () => (await ada.visitor.contents(ada.history))[0]?.state === 'ok');
    await runCommand('tool', 'remove', 'devteam/fastqc');
    await runShownCommand(await readAdvice(`/?job_id=${job?.id}`, 'rerun'));
    await browser.page.reload();
    await browser.page.locator('#execute').first().waitFor();
  });

  it('stops saying so once the set is installed', async () => {
    expect(await runCommand('tool', 'install', 'introduction')).toMatchObject({ code: 0 });
    expect(await readHomePage('home-installed')).not.toContain('introductory');
    expect((await runCommand('doctor')).stdout).toContain("tools for Galaxy's introductory tutorials are installed");
  });

  it('marks the bundled tool that looks like an installed one, in the web client alone', async () => {
    const { page } = browser;
    await page.getByPlaceholder('search tools').fill('fastqc');
    await page.locator('.toolTitle', { hasText: /FastQC.*\(bundled alternative\)/s }).waitFor();
    await browser.screenshot('search');
    expect(await (await fetch(`${url}/api/tools?in_panel=false`)).text()).not.toContain('bundled alternative');
  });
});
