/** In the web client, a user exports a workflow run, changes datatypes, and shares the run with a colleague and a visitor. */

import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { gunzipSync } from 'node:zlib';
import { afterAll, beforeAll, expect } from 'vitest';
import { getLoopbackAddress } from '../../bin/demo/loopback.js';
import type { SimulatedUser } from '../../bin/demo/simulated-user.js';
import { TestBrowser } from '../support/chromium.js';
import { killAllPrograms, scratchFolder } from '../support/processes.js';
import { itWithPrograms } from '../support/programs.js';
import { eventually, getTestPassword, signUpTestUser, startStandaloneTestNode } from '../support/stand-alone.js';
import { readZipTexts } from '../support/zip.js';

const WORKFLOW = {
  class: 'GalaxyWorkflow',
  label: 'Copy samples',
  inputs: { samples: { type: 'collection', collection_type: 'list' }, notes: 'data' },
  outputs: { copies: { outputSource: 'copy/out_file1' }, summary: { outputSource: 'inner/joined' } },
  steps: {
    copy: { tool_id: 'cat1', in: { input1: 'samples' } },
    inner: {
      in: { text: 'notes' },
      run: {
        class: 'GalaxyWorkflow',
        label: 'Join notes',
        inputs: { text: 'data' },
        outputs: { joined: { outputSource: 'join/out_file1' } },
        steps: { join: { tool_id: 'cat1', in: { input1: 'text' } } },
      },
    },
  },
  report: { markdown: '# Copies\n```galaxy\njob_parameters(step="copy")\n```\n```galaxy\ninvocation_outputs()\n```\n' },
};
/** A text that each tab shows once it has loaded. */
const TABS = {
  Steps: 'Step 4',
  Inputs: 'meeting notes',
  Outputs: 'Concatenate',
  Report: 'Input Parameter',
  Metrics: 'Runtime',
};

const scratch = scratchFolder();
const it = itWithPrograms('chromium');
let url: string;
let browser: TestBrowser;
let ada: SimulatedUser;
let history: string;
let ids: Record<'run' | 'list' | 'notes' | 'patients', string>;

beforeAll(async () => {
  ({ url } = await startStandaloneTestNode({ folder: join(scratch.path, 'node'), listen: getLoopbackAddress(3, 105) }));
  await eventually('the web client is there', async () => (await fetch(`${url}/login/start`)).ok);
  ({ visitor: ada, history } = await signUpTestUser(url, 'ada'));
  await signUpTestUser(url, 'bob');
  const paste = async (name: string) =>
    (await ada.waitForDataset((await ada.paste(history, `${name}\t1\n`, { name, ext: 'txt' })).id)).id;
  const [liver, notes, patients] = [await paste('liver'), await paste('meeting notes'), await paste('patients')];
  await ada.api(`/api/datasets/${patients}/permissions`, { method: 'PUT', json: { action: 'make_private' } });
  const { id: list } = await ada.makeList(history, [{ name: 'liver', id: liver }]);
  const { id: workflow } = await ada.importWorkflow(WORKFLOW);
  const inputs = { samples: { src: 'hdca', id: list }, notes: { src: 'hda', id: notes } };
  const { id: run } = await ada.runWorkflow(workflow, history, inputs);
  await eventually('the run has ended', async () => (await ada.api(`/api/invocations/${run}/completion`)) !== null);
  // The run's version is no longer the latest.
  await ada.api(`/api/workflows/${workflow}`, { method: 'PUT', json: { name: 'Copy all samples' } });
  ids = { run, list, notes, patients };
  browser = await TestBrowser.open('share');
  await browser.context.grantPermissions(['clipboard-read', 'clipboard-write']);
  await browser.signIn(url, 'ada', getTestPassword('ada'));
});
afterAll(async () => {
  await browser?.close();
  await killAllPrograms();
  scratch.remove();
});

/** Goes through the wizard of the open Export tab, and returns the downloaded file. */
async function exportRun(type: string): Promise<Buffer> {
  const { page } = browser;
  await page.click(`[data-export-format="${type}"]`);
  for (const _ of ['format', 'destination']) await page.getByRole('button', { name: 'Next' }).click();
  const [download] = await Promise.all([
    page.waitForEvent('download'),
    page.getByRole('button', { name: 'Generate Download Link' }).click(),
  ]);
  return readFileSync(await download.path());
}

async function openTab(title: string): Promise<void> {
  await browser.page.locator('[data-description="workflow invocation state"] .nav').getByText(title).click();
}

it("the totals on the Metrics tab are the sums of the run's jobs", async () => {
  const metrics = await ada.api<{ name: string; raw_value: string }[]>(`/api/invocations/${ids.run}/metrics`);
  const seconds = metrics.flatMap(({ name, raw_value: raw }) => (name === 'runtime_seconds' ? Number(raw) : []));
  expect(seconds).toHaveLength(2);
  await browser.page.goto(`${url}/workflows/invocations/${ids.run}/metrics`);
  // Each job has one core.
  for (const title of ['Runtime', 'Allocated Core Time']) {
    const bar = browser.page.locator(`[aria-roledescription="bar"][aria-label^="${title} (in Seconds)"]`);
    const [, total] = /: ([\d.]+)/.exec((await bar.getAttribute('aria-label')) ?? '') ?? [];
    expect(Number(total)).toBeCloseTo(
      seconds.reduce((sum, one) => sum + one),
      4,
    );
  }
  await browser.screenshot('metrics');
});

it('the owner downloads a run in each format', async () => {
  await browser.page.goto(`${url}/workflows/invocations/${ids.run}/export`);
  const crate = await readZipTexts(await exportRun('rocrate.zip'));
  await browser.screenshot('export');
  expect(Object.keys(crate)).toEqual(expect.arrayContaining(['ro-crate-metadata.json', 'workflows/Copy samples.ga']));
  expect(Object.values(crate)).toContain('liver\t1\n');
  expect(JSON.parse(String(await exportRun('bco.json')))).toMatchObject({
    description_domain: { platform: ['Galaxy'] },
  });
  expect(String(gunzipSync(await exportRun('tgz')))).toContain('invocation_attrs.txt');
  expect(browser.unexpected()).toEqual([]);
});

it('the owner changes the datatype of a selection and of a collection', async () => {
  const { page } = browser;
  const hasType = (id: string, type: string) =>
    eventually(type, async () => (await ada.api<{ extension: string }>(`/api/datasets/${id}`)).extension === type);
  const choose = async (within: string, type: string) => {
    await page.locator(`${within} .multiselect`).filter({ visible: true }).click();
    await page.keyboard.type(type);
    await page
      .locator(`${within} .multiselect__option`)
      .getByText(type, { exact: true })
      .filter({ visible: true })
      .click();
  };
  await page.goto(`${url}/collection/${ids.list}/edit`);
  await page.click('.collection-edit-change-datatype-nav');
  await choose('#center', 'tabular');
  await page.locator('#center').getByRole('button', { name: 'Save' }).filter({ visible: true }).click();
  await page.getByText('Datatype changed successfully.').waitFor();
  const { elements } = await ada.api<{ elements: { object: { id: string } }[] }>(
    `/api/dataset_collections/${ids.list}`,
  );
  await hasType(elements[0]?.object.id ?? '', 'tabular');
  await browser.screenshot('collection-datatype');

  await page.click('.show-history-content-selectors-btn');
  await page.locator('.content-item[data-hid="2"] .selector').click();
  await page.click('[data-description="selected content menu"]');
  await page.click('[data-description="change data type"]');
  await choose('dialog[open]', 'tsv');
  await browser.screenshot('selection-datatype');
  await page.locator('dialog[open]').getByRole('button', { name: 'Ok' }).click();
  await hasType(ids.notes, 'tsv');
  expect(browser.unexpected()).toEqual([]);
});

it('a visitor and a colleague read every tab of a shared run, but not its restricted datasets', async () => {
  const { page, context } = browser;
  await page.goto(`${url}/workflows/invocations/${ids.run}`);
  await page.click('[data-button-share]');
  await page.locator('[data-description="share invocation modal"]').getByRole('button', { name: 'Share' }).click();
  await page.getByText('has been copied to your clipboard').waitFor();
  await browser.screenshot('shared');
  const link = await page.evaluate<string>('navigator.clipboard.readText()');
  expect(link).toMatch(new RegExp(`^${url}/workflows/invocations/${ids.run}/link/[0-9a-f]{32}$`));

  for (const reader of ['visitor', 'bob']) {
    await page.goto('about:blank');
    await context.clearCookies();
    if (reader === 'bob') await browser.signIn(url, reader, getTestPassword(reader));
    await page.goto(link);
    await page.locator('.workflow-node', { hasText: 'copy' }).getByText('1 job successful').waitFor();
    await browser.screenshot(`${reader}-overview`);
    expect(await page.locator('[data-button-rerun]').isVisible()).toBe(false);
    for (const [tab, text] of Object.entries(TABS)) {
      await openTab(tab);
      await page.locator('#center').getByText(text).first().waitFor();
      await browser.screenshot(`${reader}-${tab.toLowerCase()}`);
    }
    await openTab('Export');
    expect(Object.values(await readZipTexts(await exportRun('rocrate.zip')))).toContain('liver\t1\n');
    const { steps } = await ada.api<{ steps: { subworkflow_invocation_id: string }[] }>(`/api/invocations/${ids.run}`);
    await page.goto(`${url}/workflows/invocations/${steps.at(-1)?.subworkflow_invocation_id}`);
    await page.locator('.workflow-node', { hasText: 'join' }).getByText('1 job successful').waitFor();
    expect((await context.request.get(`${url}/api/datasets/${ids.patients}/display`)).status()).toBe(403);
    expect(browser.unexpected()).toEqual([]);
  }
});
