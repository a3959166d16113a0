/** What the screens and commands say in a real network, when a node dies with the only copy of a file and is revoked. */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { globSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, expect } from 'vitest';
import { DEMO_INSTITUTIONS, DemoNetwork, runJsonCommand } from '../../bin/demo/network.js';
import { SimulatedUser } from '../../bin/demo/simulated-user.js';
import { sendControlCommand } from '../../protocol/runtime/control.js';
import { packageRoot } from '../../protocol/runtime/package.js';
import { TestBrowser } from '../support/chromium.js';
import { PROCESS_HANG_MS } from '../support/deadlines.js';
import { findDashboardViewProblems } from '../support/operator-page.js';
import { killAllPrograms, scratchFolder } from '../support/processes.js';
import { itWithPrograms } from '../support/programs.js';
import { CHEAP_HASHING_SETTING, eventually, getTestPassword, signUpTestUser } from '../support/stand-alone.js';

const { uppsala, freiburg } = DEMO_INSTITUTIONS;
const scratch = scratchFolder('galaxy-risk-');
const network = new DemoNetwork({
  ...{ folder: scratch.path, logLevel: 'warn', port: 0, publicUrls: false },
  nodeArguments: ['--set', CHEAP_HASHING_SETTING, '--set', 'replication.copies=1'],
  coordinatorArguments: ['--set', 'liveness.deadMs=1000', '--set', 'liveness.startGraceMs=10'],
});
const data = ['--data', network.folderOf('coordinator')];
const command = (...words: string[]) => runJsonCommand('galaxy-coordinator', [...words, ...data]);
let browser: TestBrowser | undefined;

afterAll(async () => {
  await browser?.close();
  await killAllPrograms();
  scratch.remove();
});

/** Runs `revoke` in a terminal, and answers its question. */
async function revokeInTerminal(answer: string): Promise<{ code: number; screen: string }> {
  const program = join(packageRoot(), 'dist/bin/galaxy-coordinator.js');
  const words = [process.execPath, program, 'revoke', uppsala.name, '--reason', 'disk lost', ...data];
  const terminal = spawn('script', ['-qefc', words.map((word) => `'${word}'`).join(' '), '/dev/null']);
  let screen = '';
  terminal.stdout.on('data', (text) => {
    screen += text;
    if (screen.endsWith('[y/N] ')) terminal.stdin.write(`${answer}\n`);
  });
  const [code] = await once(terminal, 'close');
  return { code, screen };
}

itWithPrograms('chromium', 'script')(
  'a file on a dead node is shown as unavailable, and as lost after a confirmed revocation',
  async () => {
    const [, former] = await Promise.all([
      network.startCoordinator(),
      network.startNode('uppsala', uppsala, ['--set', 'replication.maxBytesPerSecond=100000']),
      network.startNode('freiburg', freiburg),
    ]);
    await Promise.all([...network.nodes.keys()].map((id) => network.join(id)));
    const { visitor, history } = await signUpTestUser(former.ready.url, 'ada');
    const reads = 'ACGT\n'.repeat(1_200_000);
    const { id } = await visitor.paste(history, reads, { name: '<b>reads' });
    await visitor.waitForDataset(id, PROCESS_HANG_MS);
    await eventually('only the file has no copy', async () => {
      const preview = await sendControlCommand(network.folderOf('coordinator'), 'revoke-preview', {
        who: uppsala.name,
      });
      return JSON.stringify(preview).includes(`Only ${uppsala.name} has 1 file, 6.0 MB.`);
    });
    await former.program.killGroup();
    await command('rehome', 'ada', '--to', freiburg.name);

    const chromium = await TestBrowser.open('risk');
    browser = chromium;
    const { page } = chromium;
    const dashboard = await chromium.context.newPage();
    const shows = (selector: string, text: string | RegExp, on = page) =>
      on.locator(selector, { hasText: text }).first().waitFor();
    const home = network.node('freiburg').ready.url;
    await eventually('she has her new home', async () => {
      await chromium.signIn(home, 'ada', getTestPassword('ada'));
      return true;
    });
    await page.goto(home);
    const unavailable = `Unavailable until ${uppsala.name} is back`;
    await shows('#galaxy-follow', `${unavailable}: "<b>reads" (1 file, 6.0 MB).`);
    await page.locator('.content-item .content-title').first().click();
    await shows('.content-item', unavailable);
    await chromium.screenshot('unavailable');
    const nodePage = await chromium.context.newPage();
    await nodePage.goto(`${home}/node`);
    await shows('#findings', `${unavailable}: 1 file, 6.0 MB.`, nodePage);
    await shows('#mine-rows', new RegExp(`unavailable.*${uppsala.name} only`), nodePage);
    await chromium.screenshot('node', nodePage);
    await nodePage.close();
    expect(await network.node('freiburg').command('can-stop')).toMatchObject({ may: true });
    await dashboard.goto(String((await command('dashboard')).url));
    await shows('[data-figure="At risk"]', /6\.0 MB\s+1 file/, dashboard);
    await chromium.screenshot('dashboard', dashboard);
    await dashboard.getByRole('link', { name: uppsala.name, exact: true }).last().click();
    await dashboard.getByRole('button', { name: 'Revoke…' }).click();
    await dashboard.getByLabel('Revoke it although data may be lost').waitFor();
    await chromium.screenshot('revoke', dashboard);
    await dashboard.getByRole('button', { name: 'Cancel' }).click();
    await dashboard.goBack();

    await expect(command('revoke', uppsala.name, '--reason', 'disk lost')).rejects.toMatchObject({
      code: 'coordinator/loss-not-accepted',
      message: expect.stringMatching(
        /has 1 file, 6.0 MB, by its last report.* so it is unknown what data only it has now/,
      ),
    });
    expect(await revokeInTerminal('n')).toMatchObject({ code: 1, screen: expect.stringContaining('1 file, 6.0 MB') });
    expect(await revokeInTerminal('y')).toMatchObject({
      code: 0,
      screen: expect.stringContaining('no longer belongs'),
    });
    await shows('#galaxy-follow', 'Lost, because no node has an intact copy');
    await page.reload();
    await shows('#galaxy-follow', 'Upload the same content again');
    await shows('.content-item[data-state="error"]', 'reads');
    await page.frameLocator('iframe:visible').getByText('Lost, because no node has an intact copy').waitFor();
    await chromium.screenshot('lost');

    await network.coordinator?.stop();
    await network.startCoordinator();
    await page.goto(String((await command('dashboard')).url));
    await shows('h1', 'Data was lost with a revoked node');
    await shows('[data-figure="Lost"]', '6.0 MB');
    expect(await findDashboardViewProblems(chromium, 'dashboard-lost')).toEqual([]);

    // The remedy that the screens name.
    const exported = join(scratch.path, 'recovered');
    await former.command('export', exported, '--user', 'ada@example.org', '--include-unconfirmed');
    expect(globSync('users/*/*.tar.gz', { cwd: exported }).join()).toMatch(/^[^,]*\/unconfirmed_[^,]*$/);
    await command('dismiss-loss', uppsala.name);

    // Her home still lacks the file, until she uploads it again.
    await shows('h1', 'Some files are lost');
    await shows('[data-figure="Lost"]', '6.0 MB');
    const ada = new SimulatedUser(home);
    await ada.signIn('ada', getTestPassword('ada'));
    await ada.paste(history, reads);
    await page.locator('[data-figure="Lost"]').waitFor({ state: 'detached' });
  },
);
