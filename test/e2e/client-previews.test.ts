/** Checks in Chromium that SVG and XML datasets run no script, and that the client can read a tool's references. */
import { join } from 'node:path';
import { afterAll, beforeAll, expect } from 'vitest';
import { getLoopbackAddress } from '../../bin/demo/loopback.js';
import type { SimulatedUser } from '../../bin/demo/simulated-user.js';
import { TestBrowser } from '../support/chromium.js';
import { killAllPrograms, scratchFolder } from '../support/processes.js';
import { itWithPrograms } from '../support/programs.js';
import { eventually, getTestPassword, signUpTestUser, startStandaloneTestNode } from '../support/stand-alone.js';

const RAN = 'the script ran';
const SCRIPT = `console.log('${RAN}')`;
const XHTML = 'http://www.w3.org/1999/xhtml';
const SVG = `<svg xmlns="http://www.w3.org/2000/svg" width="90" height="40" onload="${SCRIPT}">
<script>${SCRIPT}</script><text y="20">plot</text></svg>\n`;
const XML = `<tree><script xmlns="${XHTML}">${SCRIPT}</script></tree>\n`;
/** A document that is its own stylesheet, and becomes a page with a script. */
const XSLT = `<?xml-stylesheet type="text/xsl" href="#self"?>
<!DOCTYPE x:stylesheet [<!ATTLIST x:stylesheet id ID #REQUIRED>]>
<x:stylesheet id="self" version="1.0" xmlns:x="http://www.w3.org/1999/XSL/Transform">
<x:template match="/"><html xmlns="${XHTML}"><script>${SCRIPT}</script></html></x:template></x:stylesheet>\n`;

const scratch = scratchFolder();
const it = itWithPrograms('chromium');
const messages: string[] = [];
let url: string;
let visitor: SimulatedUser;
let history: string;
let browser: TestBrowser;

beforeAll(async () => {
  ({ url } = await startStandaloneTestNode({ folder: join(scratch.path, 'node'), listen: getLoopbackAddress(3, 19) }));
  await eventually('the web client is there', async () => (await fetch(`${url}/login/start`)).ok);
  ({ visitor, history } = await signUpTestUser(url, 'ada'));
  browser = await TestBrowser.open('client-previews');
  browser.context.on('console', (message) => messages.push(message.text()));
  await browser.signIn(url, 'ada', getTestPassword('ada'));
});
afterAll(async () => {
  await browser?.close(/\/display|\/drs_download/);
  await killAllPrograms();
  scratch.remove();
});

async function paste(text: string, ext: string) {
  return visitor.waitForDataset((await visitor.paste(history, text, { ext })).id);
}

it('shows SVG as an image and XML as text, without running their scripts', async () => {
  const { page } = browser;
  const [svg, xml] = [await paste(SVG, 'svg'), await paste(XML, 'phyloxml')];
  await page.locator(`.content-item[data-hid="${svg.hid}"][data-state="ok"] .display-btn`).click();
  await page.waitForFunction(`document.querySelector('.dataset-view img')?.naturalWidth === 90`);
  await page.locator('.dataset-view img').hover();
  await page.locator(`.content-item[data-hid="${xml.hid}"][data-state="ok"] .display-btn`).click();
  await page.frameLocator(`iframe[src*="${xml.id}"]`).getByText('<tree><script').waitFor();
  expect(messages).not.toContain(RAN);
});

it.each([
  ['svg', SVG, 'image/svg+xml'],
  ['html', SVG, 'text/html'],
  ['xml', XML, 'application/xml'],
  ['xml', XSLT, 'application/xml'],
])('runs no script of a %s dataset that is opened directly (%#)', async (ext, body, contentType) => {
  const { id } = await paste(body, ext);
  const tab = await browser.context.newPage();
  const queries = ['', '?preview=True', '?raw=true', '?framed=true', '?to_ext=svg', '?filename='];
  for (const path of [
    ...queries.map((query) => `/datasets/${id}/display/${query}`),
    `/dataset/display?dataset_id=${id}`,
    `/api/datasets/${id}/display`,
    `/api/histories/${history}/contents/${id}/display`,
    `/api/drs_download/hda-${id}`,
  ]) {
    if (path.includes('to_ext'))
      await Promise.all([tab.waitForEvent('download'), tab.goto(url + path).catch(() => {})]);
    else expect((await tab.goto(url + path))?.ok(), path).toBe(true);
    expect(messages, path).not.toContain(RAN);
  }

  // The same file runs its script when it is served without the node's headers.
  await tab.route(`${url}/unprotected`, (route) => route.fulfill({ body, contentType }));
  await tab.goto(`${url}/unprotected`);
  expect(messages.splice(0)).toContain(RAN);
  await tab.close();
});

it("lists a reference that the tool gives as a DOI in the tool's form", async () => {
  await browser.page.goto(`${url}/?tool_id=fastp`);
  await browser.page.locator('a[href="https://doi.org/10.1093/bioinformatics/bty560"]').waitFor();
});
