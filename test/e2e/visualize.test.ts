/** "Visualize" in Galaxy's client renders a table, alignments, a tree, a structure and an image. */

import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import type { FrameLocator } from 'playwright-core';
import { afterAll, beforeAll, describe, expect } from 'vitest';
import { getLoopbackAddress } from '../../bin/demo/loopback.js';
import { packageRoot } from '../../protocol/runtime/package.js';
import { TestBrowser } from '../support/chromium.js';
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
const it = itWithPrograms('chromium');
const scratch = scratchFolder();
const data = join(packageRoot(), 'node/toolbox/tools/test-data');
const ids: Record<string, string> = {};
let url: string;
let browser: TestBrowser;

/** Clicks "Visualize" on a history item, selects the visualisation `title`, and returns its frame. */
async function visualize(hid: number, title: string): Promise<FrameLocator> {
  const { page } = browser;
  await page.goto(`${url}/`);
  const item = page.locator(`.content-item[data-hid="${hid}"][data-state="ok"]`);
  await item.locator('.content-title').click();
  await item.locator('.visualize-btn').click();
  await page.locator('.plugin-item', { hasText: title }).click();
  return page.frameLocator('#galaxy_visualization');
}

beforeAll(async () => {
  ({ url } = await startStandaloneTestNode({ folder: join(scratch.path, 'node'), listen: getLoopbackAddress(3, 7) }));
  const { visitor, history } = await signUpTestUser(url, 'ada');
  const isOffered = async () => (await visitor.api<unknown[]>('/api/plugins')).length > 0;
  await eventually('the web client is there', async () => (await fetch(`${url}/login/start`)).ok);
  await eventually('the visualisations are there', isOffered);
  ids.table = (await visitor.paste(history, TABLE, { name: 'genes.csv', ext: 'csv' })).id;
  await visitor.uploadFile(history, join(data, 'lambda.fa'), 'lambda.fa', { ext: 'fasta' });
  await visitor.uploadFile(history, join(data, 'one.bam'), 'one.bam', { ext: 'bam' });
  await visitor.paste(history, TREE, { name: 'tree', ext: 'newick' });
  await visitor.paste(history, `${STRUCTURE.join('\n')}\nEND\n`, { name: 'peptide', ext: 'pdb' });
  await writeFile(join(scratch.path, 'red.png'), IMAGE);
  await visitor.uploadFile(history, join(scratch.path, 'red.png'), 'red.png', { ext: 'png' });
  await eventually('all is uploaded', async () =>
    (await visitor.contents(history)).every(({ state }) => state === 'ok'),
  );
  browser = await TestBrowser.open('visualize');
  await browser.signIn(url, 'ada', getTestPassword('ada'));
});

afterAll(async () => {
  // IGV requests genomes from its own servers, which the Content Security Policy blocks when the history has the
  // sequence.
  await browser?.close(/^connect-src https:.* in .*\/igv\/show/);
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

  it('shows alignments against a sequence from the same history, without contacting another server', async () => {
    const frame = await visualize(3, 'Integrative Genomics Viewer');
    await frame.locator('.igv-track-label', { hasText: 'one.bam' }).waitFor();
    await frame.locator('#viewport canvas').first().waitFor();
    await browser.screenshot('alignments');
  });

  it('shows a tree, a structure and an image', async () => {
    for (const [hid, title, step] of [
      [4, 'Phylogenetic Tree', 'tree'],
      [5, 'NGL Viewer', 'structure'],
      [6, 'OpenSeadragon', 'image'],
    ] as const) {
      const frame = await visualize(hid, title);
      await frame.locator('canvas').first().waitFor();
      await browser.screenshot(step);
    }
  });

  it('saves a chart, and lists it', async () => {
    const { page } = browser;
    await page.goto(`${url}/visualizations/display?visualization=plotly&dataset_id=${ids.table}`);
    const frame = page.frameLocator('#galaxy_visualization');
    const saved = await browser.answerTo(/^\/api\/visualizations$/, 'POST', () =>
      frame
        .locator('[data-description="sidebutton save"] button, button[data-description="sidebutton save"]')
        .first()
        .click(),
    );
    expect(saved.status()).toBe(200);
    await page.goto(`${url}/visualizations/list`);
    await page.locator('#center td', { hasText: 'genes.csv' }).first().waitFor();
    await browser.screenshot('saved');
  });
});
