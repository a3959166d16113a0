/** Importing data in Galaxy's client from a folder on the server and from an external data source. */

import { mkdirSync, writeFileSync } from 'node:fs';
import { createServer, type Server } from 'node:http';
import type { AddressInfo } from 'node:net';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect } from 'vitest';
import { getLoopbackAddress } from '../../bin/demo/loopback.js';
import { TestBrowser } from '../support/chromium.js';
import { killAllPrograms, scratchFolder } from '../support/processes.js';
import { itWithPrograms } from '../support/programs.js';
import { eventually, getTestPassword, signUpTestUser, startStandaloneTestNode } from '../support/stand-alone.js';

const SITE = getLoopbackAddress(3, 21);
const it = itWithPrograms('chromium');
const scratch = scratchFolder();
let site: Server;
let url: string;
let browser: TestBrowser;

/**
 * Imitates the UCSC Table Browser: returns a form that posts back to Galaxy, or the data when Galaxy sends that form's
 * values.
 */
function respondAsDataSource(request: string, form: URLSearchParams): { type: string; body: string } {
  const { searchParams: asked } = new URL(request, `http://${SITE}`);
  const back = asked.get('GALAXY_URL')?.replaceAll('&', '&amp;');
  if (back === undefined) {
    return { type: 'text/plain', body: form.get('session') === '7' ? 'chr1\t10\t20\tgene\n' : 'unknown' };
  }
  const formValues = { URL: `${address()}/query`, session: '7', db: 'hg38', org: 'Human', what: 'genes' };
  const fields = Object.entries(formValues).map(
    ([name, value]) => `<input type="hidden" name="${name}" value="${value}">`,
  );
  const body = `<form method="post" action="${back}">${fields.join('')}<button>Send query to Galaxy</button></form>`;
  return { type: 'text/html', body: `<!DOCTYPE html><link rel="icon" href="data:,">${body}` };
}

const address = () => `http://${SITE}:${(site.address() as AddressInfo).port}`;

beforeAll(async () => {
  site = createServer((request, response) => {
    let text = '';
    request.setEncoding('utf8').on('data', (part: string) => {
      text += part;
    });
    request.on('end', () => {
      const { type, body } = respondAsDataSource(request.url ?? '/', new URLSearchParams(text));
      response.writeHead(200, { 'content-type': type }).end(body);
    });
  });
  await new Promise<void>((done) => site.listen(0, SITE, done));
  const [runs, tools] = [join(scratch.path, 'runs'), join(scratch.path, 'tools')];
  mkdirSync(join(runs, 'May'), { recursive: true });
  mkdirSync(tools);
  writeFileSync(join(runs, 'May', 'reads.txt'), 'from the sequencer\n');
  writeFileSync(
    join(tools, 'genes.xml'),
    `<tool id="genes" name="Genes" version="1" tool_type="data_source">
      <inputs action="${address()}/"><param name="GALAXY_URL" type="baseurl" value="/tool_runner"/></inputs>
      <request_param_translation>
        <request_param galaxy_name="URL_method" remote_name="URL_method" missing="post"/>
        <request_param galaxy_name="dbkey" remote_name="db" missing="?"/>
      </request_param_translation>
      <outputs><data name="output" format="auto" label="$what of $org"/></outputs>
    </tool>`,
  );
  const sources = JSON.stringify([{ id: 'runs', label: 'Sequencer runs', folder: runs }]);
  const more = [`uploads.fileSources=${sources}`, `uploads.privateHosts=["${SITE}"]`, `tools.folders=["${tools}"]`];
  ({ url } = await startStandaloneTestNode({
    folder: join(scratch.path, 'node'),
    listen: getLoopbackAddress(3, 20),
    more: more.flatMap((one) => ['--set', one]),
  }));
  await eventually('the web client is there', async () => (await fetch(`${url}/login/start`)).ok);
  await signUpTestUser(url, 'ada');
  browser = await TestBrowser.open('data-in');
});

afterAll(async () => {
  await browser?.close();
  await new Promise((done) => site.close(done));
  await killAllPrograms();
  scratch.remove();
});

describe('the web client', () => {
  it('imports a file from a server folder, and data selected at an external site', async () => {
    const { page } = browser;
    const done = (hid: number) => page.locator(`.content-item[data-hid="${hid}"][data-state="ok"]`);
    await browser.signIn(url, 'ada', getTestPassword('ada'));

    await page.click('#activity-upload');
    await page.locator('#btn-remote-files:visible').first().click();
    const dialog = page.locator('.selection-dialog-modal');
    await dialog.getByText('Sequencer runs').click();
    await dialog.getByText('May', { exact: true }).click();
    await dialog.getByText('reads.txt').click();
    await browser.screenshot('1-folder');
    await dialog.locator('[data-description="selection dialog ok"]').click();
    await page.locator('#btn-start:visible').first().click();
    await done(1).waitFor();
    expect(await done(1).textContent()).toContain('reads.txt');

    await page.goto(`${url}/tool_runner/data_source_redirect?tool_id=genes`);
    await page.getByText('Send query to Galaxy').click();
    await page.waitForURL(`${url}/`);
    await done(2).waitFor();
    await browser.screenshot('2-site');
    expect(await done(2).textContent()).toContain('genes of Human');
    expect(browser.unexpected()).toEqual([]);
  });
});
