/**
 * `npm run screenshots` takes every picture in docs/screenshots. It plays the chapters of the demo that the pictures
 * need, and follows the user guide in Chromium between them.
 */
import { join } from 'node:path';
import type { Page } from 'playwright-core';
import { nodeDrainDemoChapter } from '../../bin/demo/chapters/drain.js';
import { joinChapter } from '../../bin/demo/chapters/join.js';
import { uploadAndRunToolsDemoChapter } from '../../bin/demo/chapters/work.js';
import { DEMO_ACCOUNT, type DemoChapter, DemoContext } from '../../bin/demo/context.js';
import { TerseDemoReporter } from '../../bin/demo/narrator.js';
import { DemoNetwork, runJsonCommand } from '../../bin/demo/network.js';
import { DemoReport } from '../../bin/demo/report.js';
import { runDemoChapters } from '../../bin/demo/story.js';
import { eventually } from '../../bin/demo/waits.js';
import { sendControlCommand } from '../../protocol/runtime/control.js';
import { packageRoot } from '../../protocol/runtime/package.js';
import { PAGE_WAIT_MS, TestBrowser } from './chromium.js';
import { killAllPrograms, runProgramToExit, scratchFolder } from './processes.js';
import { buildStudyCommand, writeStudyReads } from './sample-study.js';

const ADMIN = { email: 'grace@example.org', username: 'grace', password: DEMO_ACCOUNT.password, admin: true };
const WINDOW = { width: 1280, height: 760 };
/** Sets each element's own style, because the Content-Security-Policy of some pages forbids adding a style sheet. */
const HIDE_TOOLTIPS = `for (const one of document.querySelectorAll('.tooltip, .g-tooltip, .b-toast')) one.style.visibility = 'hidden'`;

/** Saves the window, without the tooltip of the last click. */
async function savePicture(page: Page, name: string): Promise<void> {
  const path = join(packageRoot(), 'docs', 'screenshots', `${name}.png`);
  await page.evaluate(HIDE_TOOLTIPS);
  await page.screenshot({ path, animations: 'disabled', caret: 'initial' });
  process.stderr.write(`Saved ${path}\n`);
}

const historyItem = (page: Page, hid: number) => page.locator(`.content-item[data-hid="${hid}"][data-state="ok"]`);

/** Waits for text in the client's centre, which is a frame, and for a report a frame within that. */
function waitForFramedText(page: Page, text: string): Promise<void> {
  return eventually(`a frame shows "${text}"`, PAGE_WAIT_MS, async () => {
    const frames = page.frames().filter((frame) => frame !== page.mainFrame());
    // A frame may be replaced while it is searched.
    const counts = await Promise.all(
      frames.map((frame) =>
        frame
          .getByText(text)
          .count()
          .catch(() => 0),
      ),
    );
    return counts.some((count) => count > 0);
  });
}

async function play(scene: DemoContext, ...chapters: DemoChapter[]): Promise<void> {
  await runDemoChapters(scene, chapters);
  if (scene.report.failed > 0) throw new Error(`The demo failed:\n${scene.report.table().join('\n')}`);
}

/** Follows "Run a first analysis" of the user guide in a new history. */
async function photographGuide(scene: DemoContext, page: Page): Promise<void> {
  const { visitor } = scene;
  const { id } = await visitor.api<{ id: string }>('/history/create_new_current');
  await visitor.rename(id, 'First analysis');
  await page.goto(visitor.base);

  await page.click('#activity-upload');
  const [chooser] = await Promise.all([
    page.waitForEvent('filechooser'),
    page.locator('button:visible', { hasText: 'Choose local file' }).first().click(),
  ]);
  await chooser.setFiles(join(packageRoot(), 'test', 'data', 'reads_1.fq.gz'));
  await page.locator('#btn-start:visible').first().click();
  await page.getByText('100%').first().waitFor();
  await historyItem(page, 1).waitFor();
  await savePicture(page, 'guide-upload');
  await page.locator('#btn-close:visible').first().click();

  await page.fill('input[placeholder="search tools"]', 'FastQC');
  await page.locator('a[href*="tool_id=fastqc"]').first().click();
  await page.getByText('1: reads_1.fq.gz').first().waitFor();
  await savePicture(page, 'guide-tool');
  await page.getByRole('button', { name: 'Run Tool' }).first().click();

  await historyItem(page, 2).locator('.display-btn').click();
  // Close the tool panel, so that the report has room.
  await page.click('#activity-tools');
  await waitForFramedText(page, 'Total Sequences');
  await savePicture(page, 'guide-result');

  await scene.untilSafe('uppsala');
  await page.click('#masthead #node-status');
  await waitForFramedText(page, 'All of it is safe');
  await historyItem(page, 3).waitFor();
  await savePicture(page, 'guide-home');
  await visitor.api(`/history/set_as_current?id=${scene.history}`);
}

/** Shows a study in which one sample has failed. */
async function photographStudy({ network, visitor }: DemoContext, page: Page): Promise<void> {
  const reads = writeStudyReads(join(scratch.path, 'study'), { P01: 9, P02: 10, P03: 11, P04: 12, P05: 13 }, ['P02']);
  const owner = ['--user', DEMO_ACCOUNT.email, '--data', network.node('uppsala').folder];
  const { stdout } = await runProgramToExit('galaxy-node', [...buildStudyCommand(reads), ...owner, '--json']);
  await page.goto(`${visitor.base}/workflows/invocations/${JSON.parse(stdout).invocation}/samples`);
  await page.locator('[data-run-state="blocked"]').waitFor();
  await savePicture(page, 'guide-samples');
}

async function photographDashboard({ network }: DemoContext, page: Page): Promise<void> {
  const folder = network.folderOf('coordinator');
  // Otherwise the dashboard begins with a reminder.
  await runJsonCommand('galaxy-coordinator', ['backup', `${folder}-backups`, '--data', folder]);
  const { url } = await runJsonCommand('galaxy-coordinator', ['dashboard', '--data', folder]);
  // In a narrower window, the map has one marker for Uppsala and Freiburg.
  await page.setViewportSize({ width: 1700, height: 1040 });
  await page.goto(String(url));
  await page.getByText('All is well').waitFor();
  await page.locator('[data-figure="At risk"]', { hasText: '0 B' }).waitFor();
  await page.getByText('Where visitors came from').waitFor();
  await savePicture(page, 'dashboard');
}

async function photographNodePage({ network }: DemoContext, browser: TestBrowser): Promise<void> {
  const { page } = browser;
  const { ready } = network.node('uppsala');
  await browser.context.clearCookies();
  await browser.signIn(ready.url, ADMIN.username, ADMIN.password);
  await page.goto(`${ready.url}/node`);
  await page.getByText('The node is healthy.').waitFor();
  await page.getByText('Everything is safe').waitFor();
  await page.locator('#missing .if-empty').waitFor();
  await page.setViewportSize({ width: 1100, height: 1470 });
  await savePicture(page, 'node-page');
}

/** Keeps the user's page open while the home node leaves the network. */
async function photographDrain(scene: DemoContext, browser: TestBrowser): Promise<void> {
  const { page } = browser;
  await browser.context.clearCookies();
  await page.setViewportSize(WINDOW);
  await browser.signIn(scene.network.networkUrl, DEMO_ACCOUNT.username, DEMO_ACCOUNT.password);
  const formerHome = scene.visitor.base;
  const result = page.locator('.content-item[data-state="ok"]:visible').first();
  await page.goto(formerHome);
  await result.waitFor();
  await play(scene, nodeDrainDemoChapter);
  await page.waitForURL((url) => url.origin !== formerHome);
  await result.waitFor();
  await waitForFramedText(page, 'You are at University of');
  await savePicture(page, 'after-a-drain');
}

const scratch = scratchFolder('galaxy-screenshots-');
const narrator = new TerseDemoReporter(process.stderr);
const network = new DemoNetwork({ folder: scratch.path, logLevel: 'warn', port: 0 });
const scene = new DemoContext(network, new DemoReport(narrator), narrator, scratch.path);
const browser = await TestBrowser.open('manual');
try {
  await play(scene, joinChapter, uploadAndRunToolsDemoChapter);
  // Without an administrator, the home page shows a command with the paths of the machine that takes the pictures.
  await sendControlCommand(network.node('uppsala').folder, 'user-create', ADMIN);
  await browser.page.setViewportSize(WINDOW);
  await browser.signIn(network.networkUrl, DEMO_ACCOUNT.username, DEMO_ACCOUNT.password);
  await photographGuide(scene, browser.page);
  await photographDashboard(scene, browser.page);
  await photographStudy(scene, browser.page);
  await photographNodePage(scene, browser);
  await photographDrain(scene, browser);
} catch (error) {
  process.stderr.write(`The page at the time of the failure: ${await browser.screenshot('failure')}\n`);
  throw error;
} finally {
  await browser.close();
  await killAllPrograms();
  scratch.remove();
}
