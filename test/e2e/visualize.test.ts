/** Each visualisation shows a dataset in Galaxy's client, and can be saved, published and embedded in a page. */

import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import type { FrameLocator } from 'playwright-core';
import { afterAll, beforeAll, describe, expect } from 'vitest';
import { getLoopbackAddress } from '../../bin/demo/loopback.js';
import type { SimulatedUser } from '../../bin/demo/simulated-user.js';
import { VISUALIZATION_ASSETS } from '../../node/remote/assets/visualization-assets.js';
import { packageRoot } from '../../protocol/runtime/package.js';
import { TestBrowser } from '../support/chromium.js';
import { formatMarkdownCell, publishPage } from '../support/marked-texts.js';
import { killAllPrograms, scratchFolder } from '../support/processes.js';
import { itWithPrograms } from '../support/programs.js';
import { eventually, getTestPassword, signUpTestUser, startStandaloneTestNode } from '../support/stand-alone.js';

const TABLE = 'gene,length,note\nnu1,545,<img src=x onerror=document.title="run">\nA,1922,<b>bold</b>\n';
const TREE = '((human:0.1,chimp:0.12):0.08,(mouse:0.4,rat:0.42):0.3);';
const ATOMS = [
  ['N', 'ALA', 1, 11.104, 6.134, -6.504],
  ['CA', 'ALA', 1, 11.639, 6.071, -5.147],
  ['C', 'ALA', 1, 10.712, 5.3, -4.21],
  ['O', 'ALA', 1, 9.5, 5.3, -4.4],
  ['N', 'GLY', 2, 11.29, 4.64, -3.21],
  ['CA', 'GLY', 2, 10.52, 3.86, -2.25],
  ['C', 'GLY', 2, 11.4, 3.2, -1.2],
  ['O', 'GLY', 2, 12.62, 3.2, -1.3],
] as const;
const STRUCTURE = ATOMS.map(([atom, residue, number, ...place], index) => {
  const at = place.map((value) => value.toFixed(3).padStart(8)).join('');
  return `ATOM  ${String(index + 1).padStart(5)}  ${atom.padEnd(3)} ${residue} A${String(number).padStart(4)}    ${at}  1.00  0.00           ${atom[0]}`;
});
/** A red PNG image of 8 × 8 pixels. */
const IMAGE = Buffer.from(
  'iVBORw0KGgoAAAANSUhEUgAAAAgAAAAICAIAAABLbSncAAAAEklEQVR4nGP4z8CAFWEXHbQSACj/P8Fu7N9hAAAAAElFTkSuQmCC',
  'base64',
);
const MATRIX = 'a\tb\tc\n1\t2\t3\n2\t3\t5\n3\t5\t8\n';
const NETWORK = {
  elements: { nodes: [{ data: { id: 'a' } }, { data: { id: 'b' } }], edges: [{ data: { source: 'a', target: 'b' } }] },
};
const DASHBOARD = {
  version: '1.0.16',
  name: 'Cells',
  initStrategy: 'auto',
  datasets: [{ uid: 'none', files: [] }],
  layout: [{ component: 'description', props: { description: 'No cells yet' }, x: 0, y: 0, w: 12, h: 12 }],
};
/** For each visualisation, a dataset and an element that appears when it is drawn. */
const DRAWINGS: Record<string, [dataset: string, selector: string]> = {
  tabulator: ['table', 'text=1922'],
  igv: ['alignments', '.igv-track-label:has-text("one.bam")'],
  plotly: ['matrix', '.main-svg .trace'],
  plotly_box: ['matrix', '.main-svg .trace'],
  plotly_heatmap: ['matrix', '.main-svg .hm'],
  plotly_histogram: ['matrix', '.main-svg .trace'],
  plotly_pie: ['matrix', '.main-svg .slice'],
  plotly_surface: ['matrix', '.gl-container canvas'],
  heatmap: ['matrix', 'svg rect'],
  venn: ['matrix', 'svg path[fill], canvas'],
  phylocanvas: ['tree', 'canvas'],
  cytoscape: ['network', 'canvas'],
  molstar: ['structure', '.msp-sequence-present'],
  ngl: ['structure', 'canvas'],
  openseadragon: ['image', '.openseadragon-canvas canvas'],
  vitessce: ['dashboard', 'text=No cells yet'],
};
const SAVE_BUTTON = '[data-description="sidebutton save"]';
const EXPAND_BUTTON = '[data-description="sidebutton expand"]';
const it = itWithPrograms('chromium');
const scratch = scratchFolder();
const data = join(packageRoot(), 'node/toolbox/tools/test-data');
const ids: Record<string, string> = {};
let url: string;
let browser: TestBrowser;
let ada: SimulatedUser;
let history: string;

const getFrame = () => browser.page.frameLocator('#galaxy_visualization').frameLocator('iframe');

/** Opens a page with the client's router, which is much faster than a reload. */
async function go(path: string): Promise<void> {
  const { page } = browser;
  await page.evaluate(`void Galaxy.router.push('/about')?.catch(() => {})`);
  await page.locator('.about-galaxy').waitFor();
  await page.evaluate(`void Galaxy.router.push('${path}')`);
}

async function display(name: string): Promise<FrameLocator> {
  const [dataset = '', selector = ''] = DRAWINGS[name] ?? [];
  await go(`/visualizations/display?visualization=${name}&dataset_id=${ids[dataset]}`);
  await getFrame().locator(selector).first().waitFor({ state: 'attached' });
  return getFrame();
}

/** Returns what the visualisation's page has given to its plugin. */
async function readIncoming(): Promise<unknown> {
  return JSON.parse((await getFrame().locator('#app').getAttribute('data-incoming')) ?? '');
}

/** Clicks "Visualize" on a history item, selects the visualisation `title`, and returns its frame. */
async function visualize(hid: number, title: string): Promise<FrameLocator> {
  const { page } = browser;
  await page.goto(`${url}/`);
  const item = page.locator(`.content-item[data-hid="${hid}"][data-state="ok"]`);
  await item.locator('.content-title').click();
  await item.locator('.visualize-btn').click();
  await page.locator('.plugin-item', { hasText: title }).click();
  return getFrame();
}

beforeAll(async () => {
  ({ url } = await startStandaloneTestNode({ folder: join(scratch.path, 'node'), listen: getLoopbackAddress(3, 7) }));
  ({ visitor: ada, history } = await signUpTestUser(url, 'ada'));
  const isOffered = async () => (await ada.api<unknown[]>('/api/plugins')).length > 0;
  await eventually('the web client is there', async () => (await fetch(`${url}/login/start`)).ok);
  await eventually('the visualisations are there', isOffered);
  const paste = async (text: string, name: string, ext: string) => (await ada.paste(history, text, { name, ext })).id;
  const upload = async (folder: string, name: string, ext: string) =>
    (await ada.uploadFile(history, join(folder, name), name, { ext })).id;
  await writeFile(join(scratch.path, 'red.png'), IMAGE);
  ids.table = await paste(TABLE, 'genes.csv', 'csv');
  ids.genome = await upload(data, 'lambda.fa', 'fasta');
  ids.alignments = await upload(data, 'one.bam', 'bam');
  ids.tree = await paste(TREE, 'tree', 'newick');
  ids.structure = await paste(`${STRUCTURE.join('\n')}\nEND\n`, 'peptide', 'pdb');
  ids.image = await upload(scratch.path, 'red.png', 'png');
  ids.matrix = await paste(MATRIX, 'matrix', 'tabular');
  ids.network = await paste(JSON.stringify(NETWORK), 'network', 'cytoscapejson');
  ids.dashboard = await paste(JSON.stringify(DASHBOARD), 'dashboard', 'vitessce.json');
  await eventually('all is uploaded', async () => (await ada.contents(history)).every(({ state }) => state === 'ok'));
  browser = await TestBrowser.open('visualize');
  await browser.signIn(url, 'ada', getTestPassword('ada'));
});

afterAll(async () => {
  await browser?.close();
  await killAllPrograms();
  scratch.remove();
});

describe('"Visualize"', () => {
  it('shows a table as a table, and HTML in it as text', async () => {
    const frame = await visualize(1, 'Tabulator');
    await frame.getByText('<b>bold</b>').waitFor();
    await browser.screenshot('table');
    expect(await frame.locator('title').textContent()).toBe('genes.csv');
  });

  it('has a drawing to check for every visualisation', () => {
    expect(Object.keys(DRAWINGS).sort()).toEqual(VISUALIZATION_ASSETS.map(({ id }) => id).sort());
  });

  for (const name of Object.keys(DRAWINGS)) {
    it(`draws with ${name}`, async () => {
      browser.problems.length = 0;
      await display(name);
      await browser.screenshot(name);
      expect(browser.unexpected().filter((problem) => /may not request|failed response/.test(problem))).toEqual([]);
    });
  }

  it('shows a sequence with one of NCBI’s older names in IGV, without an error', async () => {
    const name = 'gi|9626243|ref|NC_001416.1|';
    const { id } = await ada.paste(history, `>${name}\n${'ACGT'.repeat(50)}\n`, { name: 'old', ext: 'fasta' });
    await ada.waitForDataset(id);
    browser.problems.length = 0;
    await go(`/visualizations/display?visualization=igv&dataset_id=${id}`);
    const locus = getFrame().locator('input.igv-search-input');
    await eventually('IGV shows the sequence', async () => (await locus.inputValue()).startsWith(name));
    await ada.api(`/api/datasets/${id}`, { method: 'DELETE' });
    expect(browser.unexpected()).toEqual([]);
  });

  it('lays out a network without positions, and offers no clustering of a heatmap', async () => {
    await display('cytoscape');
    expect(await readIncoming()).toMatchObject({ visualization_config: { settings: { layout_name: 'cose' } } });
    const button = (await display('heatmap')).getByText('Cluster Data');
    await button.waitFor({ state: 'attached' });
    expect(await button.isVisible()).toBe(false);
  });

  it('saves a chart, and saves it again under the same id after it is opened from the list', async () => {
    const save = async () => getFrame().locator(SAVE_BUTTON).first().click();
    await display('plotly');
    const { id } = await (await browser.answerTo(/^\/api\/visualizations$/, 'POST', save)).json();
    await go('/visualizations/list');
    await browser.page.locator('#center td', { hasText: 'matrix' }).first().waitFor();
    await go(`/visualizations/display?visualization=plotly&visualization_id=${id}`);
    await getFrame().locator(EXPAND_BUTTON).click();
    expect((await browser.answerTo(new RegExp(`^/api/visualizations/${id}$`), 'PUT', save)).status()).toBe(200);
  });

  it('hands a cell’s changes to the page’s editor', async () => {
    const content = formatMarkdownCell('visualization', { visualization_name: 'plotly', dataset_id: ids.matrix });
    const json = { title: 'Draft', slug: 'draft', content, content_format: 'markdown' };
    await go(`/pages/editor?id=${(await ada.api<{ id: string }>('/api/pages', { method: 'POST', json })).id}`);
    await browser.page.getByRole('radiogroup').getByText('Editor').click();
    await getFrame().getByText('Add New Track').click();
    await browser.page.locator('[data-description="page unsaved indicator"]').waitFor();
    await browser.page.locator('[data-description="page save button"]').click();
    await browser.page.locator('[data-description="page unsaved indicator"]').waitFor({ state: 'detached' });
  });

  it('shows a visitor published and embedded alignments on the history’s genome, and asks no other server', async () => {
    const { page, context } = browser;
    const outside: string[] = [];
    await context.route(
      ({ origin, protocol }) => protocol.startsWith('http') && origin !== url,
      (route) => {
        if (route.request().frame() !== page.mainFrame()) outside.push(route.request().url());
        return route.abort();
      },
    );
    const frame = await display('igv');
    await frame.locator(EXPAND_BUTTON).click();
    const saved = await browser.answerTo(/^\/api\/visualizations$/, 'POST', () =>
      frame.locator(SAVE_BUTTON).first().click(),
    );
    const { id } = await saved.json();
    const cell = formatMarkdownCell('visualization', {
      visualization_name: 'igv',
      ...saved.request().postDataJSON().config,
    });
    const paths = [`/published/visualization?id=${id}`, await publishPage(ada, 'genome', cell)];
    for (const item of [`histories/${history}`, `visualizations/${id}`])
      await ada.api(`/api/${item}/publish`, { method: 'PUT', json: {} });
    await context.clearCookies();
    for (const [index, path] of paths.entries()) {
      await page.goto(url + path);
      await getFrame().locator('.igv-track-label', { hasText: 'one.bam' }).waitFor();
      await browser.screenshot(`visitor-${index}`);
      expect(await readIncoming()).toMatchObject({
        visualization_config: { settings: { source: { genome: { id: ids.genome } } } },
      });
    }
    expect(outside).toEqual([]);
  });
});
