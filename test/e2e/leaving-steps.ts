/**
 * A user uploads over a slow link, edits, imports a history and runs a workflow while her home leaves, with real processes, a browser and
 * HTTPS. The coordinator and each node have their own host names, so they share no cookies.
 */
import { execFile } from 'node:child_process';
import { hash, randomBytes } from 'node:crypto';
import { readFileSync, writeFileSync } from 'node:fs';
import { basename, join } from 'node:path';
import { promisify } from 'node:util';
import type { Page } from 'playwright-core';
import { afterAll, beforeAll, expect, onTestFinished } from 'vitest';
import { SimulatedUser } from '../../bin/demo/simulated-user.js';
import { TestBrowser } from '../support/chromium.js';
import { PROCESS_HANG_MS } from '../support/deadlines.js';
import { buildHistoryArchive, startArchiveServer, waitForImport } from '../support/history-import.js';
import { type Departure, NamedNetwork, type NodeId } from '../support/leaving/named-network.js';
import { EDITORS, pressForJson, UPLOADERS } from '../support/leaving/page-work.js';
import { killAllPrograms, scratchFolder } from '../support/processes.js';
import { itWithPrograms } from '../support/programs.js';
import { eventually, getTestPassword } from '../support/stand-alone.js';

export interface LeavingCase {
  departure: Departure;
  uploader: keyof typeof UPLOADERS;
  /** Whether the node leaves during a chunk, with the dialog paused too, or just before the request for datasets. */
  moment: 'chunk' | 'pause' | 'claim';
  editors: (keyof typeof EDITORS)[];
}

/** The default is three chunks of Galaxy's client. */
const LARGE_BYTES = Number(process.env.GALAXY_TEST_UPLOAD_MB ?? 24) * 1e6;
const LINES = 'first\nsecond\nthird\n';
const BIOBLEND = `
import sys
from bioblend.galaxy import GalaxyInstance
url, key, history, path, name = sys.argv[1:]
GalaxyInstance(url, key=key).tools.upload_file(path, history, file_name=name, file_type="txt")
`;
const WORKFLOW = {
  class: 'GalaxyWorkflow',
  label: 'First lines',
  inputs: { text: 'data', lines: 'integer' },
  outputs: { first: { outputSource: 'head/out_file1' } },
  steps: {
    copy: { tool_id: 'slow_copy', in: { input: 'text' } },
    head: { tool_id: 'Show beginning1', in: { input: 'copy/output', lineNum: 'lines' } },
  },
};

const sha256 = (content: string | Buffer) => hash('sha256', content);

export function defineLeavingSteps(name: string, hasPublicUrls: boolean, cases: LeavingCase[]): void {
  const scratch = scratchFolder('galaxy-leaving-');
  let network: NamedNetwork;
  let browser: TestBrowser;
  let user: SimulatedUser;
  let key: string;
  let history: string;
  let workflow: string;
  let input: string;

  const findHome = async () => network.findNode((await user.fetch('/api/whoami')).headers['x-galaxy-node']) as NodeId;
  const isSamePage = (page: Page) => page.evaluate<boolean>('window.galaxyMark === true');

  function writeText(file: string, bytes: number): string {
    const text = randomBytes(bytes / 2).toString('hex');
    writeFileSync(join(scratch.path, file), text.replace(/(.{99})./g, '$1\n'));
    return join(scratch.path, file);
  }

  async function expectDataset(path: string, datasetName = basename(path)): Promise<void> {
    const list = async () => (await user.contents(history)).filter((one) => one.name === datasetName);
    await expect.poll(list, { timeout: PROCESS_HANG_MS }).toMatchObject([{ state: 'ok' }]);
    expect((await user.download(String((await list())[0]?.id))).sha256).toBe(sha256(readFileSync(path)));
  }

  /** Returns the function that checks the result. */
  async function startWorkflow(): Promise<() => Promise<void>> {
    const { id } = await user.runWorkflow(workflow, history, { text: { src: 'hda', id: input }, lines: 2 });
    const listJobs = async () => (await user.invocation(id)).steps.flatMap(({ jobs }) => jobs);
    await eventually('a job has started', async () => (await listJobs()).some(({ state }) => /running|ok/.test(state)));
    return async () => {
      await expect.poll(listJobs, { timeout: PROCESS_HANG_MS }).toMatchObject([{ state: 'ok' }, { state: 'ok' }]);
      const { outputs } = await user.api<{ outputs: { first: { id: string } } }>(`/api/invocations/${id}`);
      expect((await user.download(outputs.first.id)).sha256).toBe(sha256('first\nsecond\n'));
    };
  }

  /** Imports a history whose archive stops halfway. Returns the function that sends the rest, and checks the history. */
  async function startImport(page: Page, origin: string, historyName: string): Promise<() => Promise<void>> {
    const text = `${randomBytes(50_000).toString('hex')}\n`;
    const server = await startArchiveServer(buildHistoryArchive(historyName, [text]), network.names.address);
    onTestFinished(() => server.close());
    server.isHolding = true;
    await page.goto(`${origin}/histories/import`);
    await page.fill('input[type=url]', `${server.url}/history.tar`);
    const { id } = await pressForJson<{ id: string }>(page, '.import-button', /\/api\/histories$/);
    await eventually('the download has begun', async () => server.countConnected() > 0);
    return async () => {
      server.release();
      const job = await waitForImport(user, id);
      expect(job.state, job.stderr).toBe('ok');
      const [dataset, ...others] = await user.contents(job.history_id);
      expect([(await user.download(String(dataset?.id))).sha256, others]).toEqual([sha256(text), []]);
    };
  }

  /** Returns the function that waits for the script, and checks its dataset. */
  async function startScript(path: string, datasetName: string): Promise<() => Promise<void>> {
    const stalled = network.scriptLink.stallAt(LARGE_BYTES / 2);
    const args = ['-c', BIOBLEND, network.scriptFront.url, key, history, path, datasetName];
    const script = promisify(execFile)('/usr/bin/python3', args);
    // The script may fail while the test still waits for something else.
    script.catch(() => {});
    await Promise.race([stalled, script]);
    return async () => {
      await script;
      expect(network.scriptLink.uploads.size).toBe(1);
      await expectDataset(path, datasetName);
    };
  }

  async function untilSafe(home: NodeId): Promise<void> {
    await eventually('the earlier work is safe', async () => {
      const { atRisk, logEntriesAtRisk } = (await network.demo.node(home).status()).copies;
      return atRisk.objects === 0 && logEntriesAtRisk === 0;
    });
  }

  async function play({ departure, uploader, moment, editors }: LeavingCase): Promise<void> {
    const link = network.browserLink;
    const isPlanned = departure === 'drain' || departure === 'away';
    const home = await findHome();
    const origin = network.originOf(home);
    await untilSafe(home);
    const page = await browser.context.newPage();
    await page.goto(network.front.url);
    await page.locator('#user', { hasText: 'ada' }).waitFor();
    expect(new URL(page.url()).origin).toBe(origin);

    const checks = [await startImport(page, origin, departure)];
    const small = writeText(`${departure}-small.txt`, 1000);
    const large = writeText(`${departure}-large.txt`, LARGE_BYTES);
    // The dialog has a file yet to start, and the panel one that has arrived but is no dataset yet.
    const files = uploader === 'dialog' ? [large, small] : [small, large];
    const stalled = link.stallAt(moment === 'claim' ? moment : LARGE_BYTES / 2);
    const saves = [];
    for (const editor of editors) {
      const tab = await browser.context.newPage();
      saves.push({ tab, save: await EDITORS[editor]({ page: tab, origin, user, workflow, word: departure }) });
      await tab.evaluate('void (window.galaxyMark = true)');
    }
    await UPLOADERS[uploader](page, origin, files);
    await page.evaluate('void (window.galaxyMark = true)');
    await stalled;
    if (moment === 'pause') await page.locator('#btn-stop:visible').click();
    if (isPlanned) checks.push(await startScript(large, `${departure}-script`));
    checks.push(await startWorkflow());

    await network.remove(home, departure);
    await eventually('the account has moved', async () => ![home, undefined].includes(await findHome()));
    expect(await isSamePage(page)).toBe(true);
    await browser.screenshot(`${departure}-upload`, page);
    link.resume();
    network.scriptLink.resume();

    // The request goes to a dead node only at that node's own address. The page cannot know whether it had an effect.
    if (hasPublicUrls && departure === 'kill' && moment === 'claim') {
      await page.locator('#galaxy-uploads', { hasText: `confirmed ${basename(large)}. Upload again` }).waitFor();
      await browser.screenshot(`${departure}-told`, page);
      await page.click('#galaxy-uploads button');
    } else await expectDataset(large);
    if (moment === 'pause') await page.locator('#btn-start:visible').first().click();
    await expectDataset(small);
    await page.locator('.content-item[data-state="ok"]', { hasText: basename(small) }).waitFor();
    if (isPlanned) expect([link.uploads.size, link.offsets.filter((offset) => offset === 0).length]).toEqual([2, 2]);

    for (const [index, { tab, save }] of saves.entries()) {
      expect(await isSamePage(tab)).toBe(true);
      await browser.screenshot(`${departure}-editor-${index}`, tab);
      await save();
      await tab.close();
    }
    if (uploader === 'dialog') await page.locator('#btn-close:visible').first().click();
    // A page follows once its work is done. At the network's address, it needs to only for a new session.
    if (hasPublicUrls || departure === 'revoke') {
      await eventually('the page has followed', async () => !(await isSamePage(page)));
      await page.locator('#user', { hasText: 'ada' }).waitFor();
    }
    expect(new URL(page.url()).origin).toBe(network.originOf(await findHome()));
    await page.close();

    // A job of a silent node restarts elsewhere only after minutes.
    if (!isPlanned && departure !== 'revoke') await network.bringBack(home);
    for (const check of checks) await check();
    if (isPlanned) await network.bringBack(home);
  }

  beforeAll(async () => {
    network = new NamedNetwork(scratch.path, hasPublicUrls);
    await network.start();
    browser = await TestBrowser.open(name, { testNamesAt: network.names.address });
    const { page } = browser;
    await page.goto(network.front.url);
    await page.click('#register-toggle');
    const password = getTestPassword('ada');
    const form = { email: 'ada@example.org', username: 'ada', password, confirm: password };
    for (const [field, value] of Object.entries(form)) await page.fill(`input[name=${field}]`, value);
    await page.click('button[name=create]');
    await page.getByText('This history is empty.').waitFor();
    const read = <T>(path: string) => page.evaluate<T>(`fetch('${path}').then((answer) => answer.json())`);
    key = await read(`/api/users/${(await read<{ id: string }>('/api/whoami')).id}/api_key`);
    ({ id: history } = await read<{ id: string }>('/history/current_history_json'));
    await page.goto('about:blank');
    user = new SimulatedUser(network.scriptFront.url);
    user.apiKey = key;
    ({ id: workflow } = await user.importWorkflow(WORKFLOW));
    ({ id: input } = await user.paste(history, LINES, { name: 'lines', ext: 'tabular' }));
    await eventually('the input is ok', async () => (await user.contents(history))[0]?.state === 'ok');
  });

  afterAll(async () => {
    await browser?.close();
    network?.stop();
    await killAllPrograms();
    scratch.remove();
  });

  for (const one of cases) {
    const title = `keeps the work in the upload ${one.uploader} and the ${one.editors.join(', ')} through "${one.departure}"`;
    itWithPrograms(
      'chromium',
      'openssl',
      'python3',
    )(title, async () => {
      await play(one).catch(async (error: unknown) => {
        for (const [index, tab] of browser.context.pages().entries())
          await browser.screenshot(`${one.departure}-failed-${index}`, tab).catch(() => {});
        process.stderr.write(`${browser.unexpected().join('\n')}\n`);
        throw error;
      });
    });
  }
}
