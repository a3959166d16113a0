/** The cells of a user's page draw charts and visualisations for their reader, but cannot use the reader's rights. */

import { join } from 'node:path';
import type { Page } from 'playwright-core';
import { afterAll, beforeAll, describe, expect, onTestFinished } from 'vitest';
import { getLoopbackAddress } from '../../bin/demo/loopback.js';
import type { SimulatedUser } from '../../bin/demo/simulated-user.js';
import { TestBrowser } from '../support/chromium.js';
import { createXssMarker, formatMarkdownCell, publishPage } from '../support/marked-texts.js';
import { killAllPrograms, scratchFolder } from '../support/processes.js';
import { itWithPrograms } from '../support/programs.js';
import { eventually, getTestPassword, signUpTestUser, startStandaloneTestNode } from '../support/stand-alone.js';

/** An address that only the cells of these tests request. */
const READERS_DATA = '/api/users/current?from=cell';
const WRITE = { method: 'POST', headers: { 'content-type': 'application/json' }, body: '{"name":"planted"}' };
const WRITE_PATH = '/api/histories?from=cell';
const HOSTILE_CHARTS = [
  { data: { url: READERS_DATA }, mark: 'text', encoding: { text: { field: 'email' } } },
  { mark: 'point', usermeta: { embedOptions: { config: WRITE_PATH, loader: { http: WRITE }, defaultStyle: false } } },
];
const it = itWithPrograms('chromium');
const scratch = scratchFolder();
let url: string;
let ada: SimulatedUser;
let grace: SimulatedUser;
let history: string;
let table: string;
let browser: TestBrowser;

beforeAll(async () => {
  ({ url } = await startStandaloneTestNode({ folder: join(scratch.path, 'node'), listen: getLoopbackAddress(3, 60) }));
  await eventually('the web client is there', async () => (await fetch(`${url}/login/start`)).ok);
  ({ visitor: ada, history } = await signUpTestUser(url, 'ada'));
  const reader = await signUpTestUser(url, 'grace');
  grace = reader.visitor;
  await grace.waitForDataset((await grace.paste(reader.history, 'takes space', { ext: 'txt' })).id);
  await eventually('the visualisations are there', async () => (await ada.api<unknown[]>('/api/plugins')).length > 0);
  table = await upload('gene,<img src=x onerror=ran(1)>,length\nnu1,a,545\nA,b,1922\n', 'csv');
  await ada.api(`/api/histories/${history}/publish`, { method: 'PUT', json: {} });
  browser = await TestBrowser.open('page-cells');
  await browser.signIn(url, 'grace', getTestPassword('grace'));
});
afterAll(async () => {
  // Chromium reports a marker's handler even when it is only parsed for sanitising.
  await browser?.close(/^script-src-attr /);
  await killAllPrograms();
  scratch.remove();
});

async function upload(text: string, ext: string): Promise<string> {
  return (await ada.waitForDataset((await ada.paste(history, text, { ext })).id)).id;
}

/** Opens a tab. `requested` collects the addresses that its cells have made it request. */
async function openTab(): Promise<{ page: Page; requested: string[] }> {
  const page = await browser.context.newPage();
  onTestFinished(() => page.close());
  const requested: string[] = [];
  page.on('request', (request) => request.url().endsWith('from=cell') && requested.push(request.url()));
  return { page, requested };
}

async function showPage(page: Page, slug: string, cells: string[]): Promise<void> {
  await page.goto(url + (await publishPage(ada, slug, cells.join(''))));
}

const formatChart = (spec: object) => formatMarkdownCell('vega', spec);

function formatBars(data: object): string {
  const encoding = { y: { field: 'gene', type: 'nominal' }, x: { field: 'length', type: 'quantitative' } };
  return formatChart({ data, mark: 'bar', encoding, title: createXssMarker('chart') });
}

async function expectNothingPlanted(): Promise<void> {
  expect(JSON.stringify(await grace.api('/api/histories'))).not.toContain('planted');
}

describe('a Vega chart', () => {
  it('is drawn without the origin or the session of the node', async () => {
    const { page } = await openTab();
    await showPage(page, 'charts', [
      formatBars({ values: [{ gene: 'inline', length: 1 }] }),
      formatBars({ url: `/api/datasets/${table}/display`, format: { type: 'csv' } }),
      ...HOSTILE_CHARTS.map(formatChart),
      formatChart({ mark: 'no such mark' }),
    ]);
    await page.locator('.markdown-wrapper .alert-danger').nth(1).waitFor();
    const charts = page.locator('iframe[title=Chart]');
    await eventually('three charts are there', async () => (await charts.count()) === 3);
    const chart = (index: number) => charts.nth(index).contentFrame().locator('svg.marks');
    await chart(0).getByText('inline').waitFor();
    await chart(1).getByText('nu1').waitFor();
    await charts.nth(2).contentFrame().locator('summary').waitFor({ state: 'attached' });
    await browser.screenshot('charts', page);
    expect(await chart(2).textContent()).not.toContain('grace@');
    expect(await chart(0).evaluate('window.origin')).toBe('null');
    await expectNothingPlanted();
  });

  it('is drawn in the sandbox by the editor’s preview', async () => {
    const { page } = await openTab();
    const content = formatBars({ values: [{ gene: 'edited', length: 1 }] });
    const json = { title: 'Draft', slug: 'draft', content, content_format: 'markdown' };
    const { id } = await grace.api<{ id: string }>('/api/pages', { method: 'POST', json });
    await page.goto(`${url}/pages/editor?id=${id}`);
    await page.getByRole('radiogroup').getByText('Editor').click();
    await page.frameLocator('iframe[title=Chart]').locator('svg.marks').getByText('edited').waitFor();
  });

  it('is not drawn and requests nothing if the hook never runs, while the client’s own charts are drawn', async () => {
    const { page, requested } = await openTab();
    await page.addInitScript(
      `Object.defineProperty(window, 'galaxyClientRoot', { get: () => new Promise(() => {}), set() {} })`,
    );
    await showPage(page, 'unhooked', [formatBars({ values: [] }), ...HOSTILE_CHARTS.map(formatChart)]);
    await page.getByText('This chart cannot be shown safely').nth(HOSTILE_CHARTS.length).waitFor();
    expect(await page.locator('svg.marks, iframe[title=Chart]').count()).toBe(0);
    expect(requested).toEqual([]);

    await page.evaluate(`void Galaxy.router.push('/storage/histories')`);
    await page.locator('svg.marks [aria-roledescription=bar]').first().waitFor({ state: 'attached' });
  });
});

it('draws the metrics of a run, whose points link to their jobs', async () => {
  const { page } = await openTab();
  const own = (await grace.currentHistory()).id;
  const [input] = await grace.contents(own);
  const steps = {
    0: { id: 0, type: 'data_input' },
    1: { id: 1, type: 'tool', tool_id: 'cat1', input_connections: { input1: { id: 0, output_name: 'output' } } },
  };
  const workflow = { a_galaxy_workflow: 'true', 'format-version': '0.1', name: 'Copy', steps };
  const { id } = await grace.api<{ id: string }>('/api/workflows', { method: 'POST', json: { workflow } });
  const json = { history_id: own, inputs: { 0: { src: 'hda', id: input?.id } } };
  const run = await grace.api<{ id: string }>(`/api/workflows/${id}/invocations`, { method: 'POST', json });
  const metrics = `/api/invocations/${run.id}/metrics`;
  await eventually('the job has ended', async () => (await grace.api<unknown[]>(metrics)).length > 0);
  await page.goto(`${url}/workflows/invocations/${run.id}/metrics`);
  await page.locator('svg.marks [aria-roledescription=bar]').first().waitFor({ state: 'attached' });
  await page.locator('svg.marks [aria-roledescription=point]').first().dispatchEvent('click');
  await page.waitForURL(/\/jobs\/\w+\/view$/);
});

describe('a visualisation', () => {
  const getFrame = (page: Page, index = 0) =>
    page.frameLocator('#galaxy_visualization').nth(index).frameLocator('iframe');

  it('is drawn from a cell and from a directive, with the markup of its dataset removed', async () => {
    const { page } = await openTab();
    await showPage(page, 'tables', [
      formatMarkdownCell('visualization', { visualization_name: 'tabulator', dataset_id: table }),
      formatMarkdownCell('galaxy', `visualization(visualization_id=tabulator, history_dataset_id=${table})`),
    ]);
    for (const frame of [getFrame(page), getFrame(page, 1)]) {
      await frame.getByText('1922').waitFor();
      expect(await frame.locator('[onerror]').count()).toBe(0);
    }
    await browser.screenshot('tables', page);
  });

  it('sends no request that a Vitessce cell describes, except for datasets', async () => {
    const { page, requested } = await openTab();
    const cells = await upload('obs,x,y\none,1,2\ntwo,3,1\n', 'csv');
    const files = [{ url: WRITE_PATH, requestInit: WRITE }, { url: READERS_DATA }, { __gx_dataset_id: cells }];
    const format = {
      fileType: 'obsEmbedding.csv',
      options: { obsIndex: 'obs', obsEmbedding: ['x', 'y'] },
      coordinationValues: { obsType: 'cell', embeddingType: 'PCA' },
    };
    const plots = files.map((file, index) => ({
      uid: `plot${index}`,
      file,
      place: { x: 4 * index, y: 0, w: 4, h: 12 },
    }));
    const dashboard = {
      version: '1.0.16',
      name: 'Cells',
      initStrategy: 'auto',
      datasets: plots.map(({ uid, file }) => ({ uid, files: [{ ...file, ...format }] })),
      coordinationSpace: {
        dataset: Object.fromEntries(plots.map(({ uid }) => [uid, uid])),
        embeddingType: { A: 'PCA' },
      },
      layout: plots.map(({ uid, place }) => ({
        component: 'scatterplot',
        coordinationScopes: { dataset: uid, embeddingType: 'A' },
        ...place,
      })),
    };
    await showPage(page, 'vitessce', [formatMarkdownCell('vitessce', dashboard)]);
    await getFrame(page).getByText('2 cells').waitFor({ state: 'attached' });
    await browser.screenshot('vitessce', page);
    expect(requested).toEqual([]);
    await expectNothingPlanted();
  });

  it('cannot name a dataset as its plugin', async () => {
    const { page, requested } = await openTab();
    const plugin = await upload(
      JSON.stringify({ href: '/static', entry_point: { attr: { src: '?from=cell' } } }),
      'json',
    );
    const names = ['..', '%2e%2E', '.\t.'].map((parent) => `${parent}/datasets/${plugin}/display`);
    const cells = names.map((name) => formatMarkdownCell('visualization', { visualization_name: name }));
    await showPage(page, 'plugins', cells);
    await page
      .getByText('is not valid')
      .nth(names.length - 1)
      .waitFor();
    expect(requested).toEqual([]);
  });
});

it('shows, edits and previews a page in HTML, which stays in HTML', async () => {
  const { page } = await openTab();
  const json = { title: 'Old', slug: 'old', content: '<h2>Methods</h2>', content_format: 'html' };
  const { id } = await grace.api<{ id: string }>('/api/pages', { method: 'POST', json });
  await page.goto(`${url}/published/page?id=${id}`);
  await page.locator('.html-page h2', { hasText: 'Methods' }).waitFor();
  await page.goto(`${url}/pages/editor?id=${id}`);
  await page.getByText('This page is written in HTML.').waitFor();
  expect(await page.getByRole('radiogroup').isVisible()).toBe(false);
  await page.locator('.markdown-textarea').fill('<h2>Results</h2>');
  await page.locator('[data-description="page unsaved indicator"]').waitFor();
  await browser.screenshot('html-editor', page);
  await page.locator('[data-description="page save button"]').click();
  await page.locator('[data-description="page unsaved indicator"]').waitFor({ state: 'detached' });
  expect(await grace.api(`/api/pages/${id}`)).toMatchObject({ content: '<h2>Results</h2>', content_format: 'html' });
  await page.locator('[data-description="page preview button"]').click();
  await page.locator('.html-page h2', { hasText: 'Results' }).waitFor();
});
