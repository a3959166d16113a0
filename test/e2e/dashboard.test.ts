/**
 * The operator dashboard in Chromium: first with a real coordinator and three nodes, then with many simulated nodes and
 * fake reports on a separate listener behind nginx. A Content Security Policy violation fails the test as a console
 * error.
 */
import { spawn } from 'node:child_process';
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import type { Page } from 'playwright-core';
import { afterAll, beforeAll, describe, expect, onTestFinished } from 'vitest';
import {
  DEMO_INSTITUTIONS,
  DEMO_STOCKHOLM_CLIENT_SUBNET,
  DemoNetwork,
  runJsonCommand,
} from '../../bin/demo/network.js';
import { SimulatedUser } from '../../bin/demo/simulated-user.js';
import type { UsageReportRunner } from '../../protocol/ops/usage/report.js';
import { TestBrowser } from '../support/chromium.js';
import { findDashboardViewProblems, openDashboardView } from '../support/operator-page.js';
import { takeOwnPort } from '../support/own-port.js';
import { killAllPrograms, scratchFolder, spawnProgram } from '../support/processes.js';
import { itWithPrograms, programPath } from '../support/programs.js';
import { SimulatedNetwork } from '../support/simulated-network.js';
import { CHEAP_HASHING_SETTING, eventually } from '../support/stand-alone.js';
import { startStandby } from '../support/standby-process.js';

const MARKUP = '<img src=x onerror=alert(1)> & Co';
const set = (...options: string[]) => options.flatMap((option) => ['--set', option]);

let browser: TestBrowser;
let page: Page;
const requested: string[] = [];
const shows = (text: string | RegExp) => page.getByText(text).first().waitFor();
const press = (name: string) => page.getByRole('button', { name }).press('Enter');
const row = (name: string) => page.locator('tbody tr', { hasText: name });
const origins = () => [...new Set(requested.splice(0).map((url) => new URL(url).origin))];

beforeAll(async () => {
  if (programPath('chromium') === undefined) return;
  browser = await TestBrowser.open('dashboard');
  page = browser.page;
  browser.context.on('request', (request) => requested.push(request.url()));
});
afterAll(() => browser?.close());

describe('the operator of a real network', () => {
  const it = itWithPrograms('chromium');
  const scratch = scratchFolder('galaxy-dashboard-');
  const network = new DemoNetwork({
    ...{ folder: scratch.path, logLevel: 'debug', port: 0, publicUrls: false },
    nodeArguments: set(CHEAP_HASHING_SETTING, 'replication.graceMinutes=0'),
    // A high `liveness.silentMs` gives a busy machine time to detect the injected fault.
    coordinatorArguments: set(
      'dashboard.gameDay=true',
      'liveness.silentMs=60000',
      'liveness.deadMs=1000',
      'liveness.startGraceMs=10',
    ),
  });
  const command = (...more: string[]) =>
    runJsonCommand('galaxy-coordinator', [...more, '--data', network.folderOf('coordinator')]);
  const grades = () => page.locator('.grades .mark').allInnerTexts();
  const { uppsala, freiburg, melbourne } = DEMO_INSTITUTIONS;
  let link = '';

  async function beginGame(name: string, fault: 'Disconnect the node' | 'Kill the node'): Promise<void> {
    await page.getByLabel(/^\s*Node/).selectOption({ label: name });
    await page.getByLabel('Fault').selectOption({ label: fault });
    // The disconnection must outlast the failover and the audit of copies, or they would be graded as not tested.
    if (fault === 'Disconnect the node') await page.getByLabel('Seconds').fill('20');
    await press('Begin');
    await press(fault);
  }

  beforeAll(async () => {
    if (browser === undefined) return;
    await Promise.all([
      network.startCoordinator(),
      network.startNode('uppsala', uppsala, set('network.gameDay=true')),
      network.startNode('freiburg', freiburg, set('network.gameDay=true')),
      network.startNode('melbourne', melbourne),
    ]);
    await Promise.all([...network.nodes.keys()].map((id) => network.join(id)));
    await eventually('all serve', async () => (await network.peers()).every(({ state }) => state === 'serving'));
    const ada = new SimulatedUser(network.networkUrl, { from: DEMO_STOCKHOLM_CLIENT_SUBNET.address });
    await ada.signUp('ada@example.org', 'ada', 'difference engine');
    await ada.waitForDataset((await ada.paste((await ada.currentHistory()).id, 'a line\n')).id);
  });
  afterAll(async () => {
    await killAllPrograms();
    scratch.remove();
  });

  it('finds the command at /peers, signs in with its link, and sees nodes and traffic flows', async () => {
    await page.goto(`${network.networkUrl}/peers`);
    await shows('galaxy-coordinator dashboard');
    await page.goto(`${network.networkUrl}/operator/`);
    await shows('Sign in as the operator');
    expect(await findDashboardViewProblems(browser, 'sign-in')).toEqual([]);
    link = String((await command('dashboard')).url);
    await page.goto(link);
    await shows('All is well');
    expect(page.url()).toBe(`${network.networkUrl}/operator/#/`);
    expect(await page.locator('.nodes tbody tr').count()).toBe(3);
    await page.getByText('Where visitors came from').press('Enter');
    await shows(`About 1 visitor from around 57.5° N, 17.5° E went to ${uppsala.name}`);
  });

  it('cannot be impersonated by another page of the same origin', async () => {
    const other = await browser.context.newPage();
    await other.goto(`${network.networkUrl}/api/network/status`);
    const tried = await other.evaluate(`(async () => [
      (await fetch('/operator/api/invitations', { headers: { 'x-operator-key': 'guess' } })).status,
      JSON.stringify([{ ...sessionStorage }, { ...localStorage }, document.cookie]).includes('operator-key'),
    ])()`);
    expect(tried).toEqual([401, false]);
    const [opened] = await Promise.all([
      browser.context.waitForEvent('page'),
      other.evaluate("void (window.child = open('/operator/'))"),
    ]);
    await opened.getByText('Sign in as the operator').waitFor();
    expect(await other.evaluate('child.closed')).toBe(true);
    await Promise.all([opened.close(), other.close()]);
  });

  it('gets an explanation of routing decisions', async () => {
    await openDashboardView(page, 'Routing');
    await page.getByLabel('IP address').fill('nowhere');
    await press('Explain');
    await shows('"nowhere" is neither an IP address nor a LAT,LON pair');
    await page.getByLabel('IP address').fill('-33.9,151.2');
    await press('Explain');
    await shows(`The visitor goes to ${melbourne.name}`);
    await page.getByLabel('IP address').fill(DEMO_STOCKHOLM_CLIENT_SUBNET.address);
    await press('Explain');
    await shows(`the locations table has ${DEMO_STOCKHOLM_CLIENT_SUBNET.network}`);
    expect(await findDashboardViewProblems(browser, 'routing')).toEqual([]);
  });

  it('creates and withdraws an invitation, whose name is HTML-escaped', async () => {
    await openDashboardView(page, 'Invitations');
    await page.getByLabel('Institution').fill(MARKUP);
    await page.keyboard.press('Enter');
    await shows(/galaxy-node join '\S{100,}'/);
    await row(MARKUP).waitFor();
    expect(await findDashboardViewProblems(browser, 'invitations')).toEqual([]);
    await press(`Withdraw the invitation for ${MARKUP}`);
    await row(MARKUP).waitFor({ state: 'detached' });
    await openDashboardView(page, 'Events');
    await shows(`An invitation for ${MARKUP} was withdrawn`);
    expect(await page.locator('main img').count()).toBe(0);
  });

  it('disconnects a node and sees every guarantee met; a node that has not opted in refuses', async () => {
    await eventually('her data is safe', async () => {
      const { accepted, atRisk, logEntriesAtRisk } = (await network.node('uppsala').status()).copies;
      return accepted.objects > 0 && atRisk.objects + logEntriesAtRisk === 0;
    });
    await openDashboardView(page, 'Game day');
    await beginGame(melbourne.name, 'Kill the node');
    await shows(`${melbourne.name} does not take part in game days`);
    await page.keyboard.press('Escape');
    await beginGame(uppsala.name, 'Disconnect the node');
    await shows('This game day is over');
    expect(await grades(), String(await page.locator('.grades').textContent())).toEqual(Array(5).fill('Kept'));
    expect(await findDashboardViewProblems(browser, 'game-day')).toEqual([]);
  });

  it('reads on the timeline what happened and why', async () => {
    await openDashboardView(page, 'Overview');
    await row(uppsala.name).getByRole('link').press('Enter');
    await page.locator('.events li', { hasText: 'is considered dead' }).getByText('Its connection closed').waitFor();
    await shows(`1 account moved from ${uppsala.name} to`);
    await shows(`${uppsala.name} is responding again`);
  });

  it('downloads and verifies the receipt of a drained node', async () => {
    await spawnProgram('galaxy-node', ['drain', '--data', network.folderOf('uppsala'), '--json']).exited;
    await openDashboardView(page, 'Receipts');
    const [download] = await Promise.all([page.waitForEvent('download'), press('Download receipt 1')]);
    const file = await download.path();
    await page.getByLabel('Choose its file').setInputFiles(file);
    await shows(/Valid\. .* Uppsala University was drained/);
    expect(await findDashboardViewProblems(browser, 'receipts')).toEqual([]);
    await page.getByLabel('Or paste its text').fill(readFileSync(file, 'utf8').slice(0, -20));
    await page.getByText('Valid.').waitFor({ state: 'detached' });
    await press('Verify');
    await page.getByRole('alert').waitFor();
    expect(await page.getByText('Valid.').count()).toBe(0);
  });

  it('kills a node, and revokes it after typing its name', async () => {
    await openDashboardView(page, 'Game day');
    await beginGame(freiburg.name, 'Kill the node');
    expect((await network.node('freiburg').program.exited).signal).toBe('SIGKILL');
    await shows('The node is down. Start it again.');
    await press('Stop watching');
    await openDashboardView(page, 'Overview');
    await shows('1 node is not responding');
    await row(freiburg.name).getByRole('link').click();
    await press('Revoke…');
    await page.getByLabel('Reason').fill(MARKUP);
    await page.getByLabel("Type the node's name").fill('another');
    await shows('so it is unknown what data only it has now');
    await page.getByLabel('Revoke it although data may be lost').check();
    await press('Revoke permanently');
    await shows('is not the name of this node');
    await page.getByLabel("Type the node's name").fill(freiburg.name);
    await press('Revoke permanently');
    await page.locator('.events li', { hasText: 'was revoked' }).getByText(MARKUP).waitFor();
  });

  it('sees the standby and its lag, and is warned when it is gone', async () => {
    const standby = await startStandby(network);
    await openDashboardView(page, 'Overview');
    await shows('The standby at Basel: directory up to date, repository up to date.');
    expect(await findDashboardViewProblems(browser, 'standby')).toEqual([]);
    await standby.stop();
    await shows('The standby is not responding.');
    await page.locator('code', { hasText: 'galaxy-coordinator standby remove' }).waitFor();
    await shows('The standby at Basel is not responding');
  });

  it('stays signed in over a restart of the coordinator, finds the events again, and signs out', async () => {
    const { errors } = network.coordinator ?? { errors: [] };
    await openDashboardView(page, 'Overview');
    await network.coordinator?.stop();
    await shows('The state of the network is not known');
    await network.startCoordinator();
    await openDashboardView(page, 'Events');
    await shows('The coordinator stopped');
    await shows(`${freiburg.name} was revoked`);
    expect(await findDashboardViewProblems(browser, 'events')).toEqual([]);
    await page.getByLabel('Search events').fill('drained');
    await page.getByText('The coordinator stopped').waitFor({ state: 'detached' });
    await press('Sign out');
    await shows('Sign in as the operator');
    await page.goto(link);
    await shows('This sign-in link has already been used');
    expect(errors.join('\n')).not.toContain(link.split('=')[1]);
  });

  it('saw no unexpected errors and no requests to other origins', () => {
    expect(origins()).toEqual([network.networkUrl]);
    const refused =
      /response: (400 POST \S+(routing|verify|revoke)|401 \w+ \S+(session|invitations|feed)|409 POST \S+game-day)$/;
    expect(
      browser.unexpected([
        { matches: refused, because: 'the tests provoke these errors' },
        { matches: /failed request: net::ERR_\w+ GET \S+\/operator\/api\//, because: 'the coordinator was stopped' },
        { matches: /favicon\.ico/, because: 'pages outside the dashboard have no icon' },
      ]),
    ).toEqual([]);
  });
});

const CITIES =
  `Uppsala 59.9 17.6, Freiburg 48 7.9, Melbourne -37.8 145, Oslo 59.9 10.8, Barcelona 41.4 2.2, Ghent 51.1 3.7, Bari 41.1 16.9,
  Brno 49.2 16.6, Baltimore 39.3 -76.6, Austin 30.3 -97.7, Portland 45.5 -122.7, Montréal 45.5 -73.6, São Paulo -23.6 -46.6, Santiago -33.4 -70.7,
  Cape Town -33.9 18.4, Nairobi -1.3 36.8, Accra 5.6 -0.2, Pune 18.5 73.9, Singapore 1.3 103.8, Kyoto 35 135.8, Brisbane -27.5 153,
  Auckland -36.8 174.8, Tartu 58.4 26.7, Rennes 48.1 -1.7, Athens 38 23.7, Bogotá 4.7 -74.1, Seoul 37.6 127`
    .split(',')
    .map((city) => city.trim().split(/ (?=[-\d])/))
    .map(([name, lat, lon]) => ({ name: `University of ${name}`, lat: Number(lat), lon: Number(lon) }));

const COVERED_LABELS = `[...document.querySelectorAll('.marker .label')].filter((label) =>
  [...document.querySelectorAll('.marker text, .marker circle, .map-tools')].some((other) => {
    const [a, b] = [label, other].map((one) => one.getBoundingClientRect());
    const shared = (from, to) => Math.min(a[to], b[to]) - Math.max(a[from], b[from]);
    return other !== label && shared('left', 'right') > 2 && shared('top', 'bottom') > 2;
  })).map((label) => label.textContent)`;

const REPORTS: UsageReportRunner = {
  list: () => [
    {
      name: 'tools',
      title: 'Tools',
      about: 'Which tools are run most?',
      plot: { kind: 'bars', x: 'tool', y: ['jobs', 'failed'], unit: 'count' },
    },
    {
      name: 'wait',
      title: 'Wait',
      about: 'How long do jobs wait?',
      plot: { kind: 'lines', x: 'day', y: ['median', 'longest'], unit: 'seconds' },
    },
    { name: 'pooling', title: '', about: '', plot: { kind: 'bars', x: '', y: [], unit: 'count' } },
  ],
  run: async (name, days) => {
    if (name === 'pooling') {
      const rows = [
        ['University of Oslo', 1250.5, 80, 610, 2300],
        ['University of Accra', 40, 980.25, 0, 310],
        [MARKUP, 0, 230.25, 95, 120],
      ];
      return { columns: [], rows, isCut: false };
    }
    const tools = ['bowtie2', 'fastqc', 'toolshed.example.org/repos/iuc/samtools_sort/samtools_sort/2.0.5', MARKUP];
    if (name === 'tools')
      return {
        columns: ['tool', 'jobs', 'failed'],
        rows: tools.map((tool, at) => [tool, 4800 / (at + 1), at * 90]),
        isCut: true,
      };
    const rows = Array.from({ length: days ?? 0 }, (_, at) => [
      `2026-03-${String(at + 1).padStart(2, '0')}`,
      4 + (at % 5),
      20 + ((at * 7) % 23),
    ]);
    return { columns: ['day', 'median', 'longest'], rows, isCut: false };
  },
};

describe('the operator of a large network, on a separate listener behind nginx', () => {
  itWithPrograms('chromium', 'nginx')(
    'sees changes live, searches, sorts, follows a drain and reads reports',
    async () => {
      browser.problems.length = 0;
      const network = await SimulatedNetwork.start({
        options: { 'dashboard.listen': '127.0.0.1:0' },
        reports: REPORTS,
      });
      onTestFinished(network.stop);
      const peers = await network.add(CITIES);
      const [, , , , , , , , , , portland = '', , , , capeTown = ''] = peers;
      for (const [at, peer] of peers.entries()) {
        network.digest(peer, { running: (at * 23) % 65, queued: at % 4 === 0 ? at : 0, freeBytes: 1e12 + at * 3e11 });
        const { lat = 0, lon = 0 } = CITIES[at] ?? {};
        for (let visitor = 0; visitor < at; visitor++)
          network.doors.page.ways.add(`192.0.2.${visitor}`, { lat: lat + 9, lon: lon - Math.sign(lon) * 9 }, peer);
      }
      const link = new URL(network.doors.page.link().url);
      const proxy = await startNginx(link.origin);
      await page.goto(`${proxy}${link.pathname}${link.hash}`);
      await shows('All is well');
      network.lose(portland);
      network.digest(capeTown, { state: 'draining', atRiskBytes: 9e9 });
      await row('Portland').getByText('Dead').waitFor();
      await shows('is considered dead');
      expect(await page.title()).toBe('(1) Overview · galaxy-test');
      expect(await findDashboardViewProblems(browser, 'overview')).toEqual([]);
      const labels = await page.locator('.marker .label').allTextContents();
      for (const city of ['Portland', 'Cape Town', 'Nairobi']) expect(labels.join()).toContain(city);
      expect(await page.evaluate(COVERED_LABELS)).toEqual([]);
      await page.getByLabel('Colours').selectOption('dark');
      await browser.screenshot('overview-dark');
      await page.getByLabel('Colours').selectOption('system');

      const names = () => page.locator('.nodes tbody th a').allInnerTexts();
      expect((await names()).slice(0, 2)).toEqual(['University of Portland', 'University of Cape Town']);
      await press('Name');
      expect((await names())[0]).toBe('University of Accra');
      await press('Next');
      expect(await names()).toEqual(['University of Tartu', 'University of Uppsala']);
      await page.getByLabel('Search nodes').fill('draining');
      expect(await names()).toEqual(['University of Cape Town']);
      await page.locator('.marker', { hasText: 'Cape Town: Draining' }).click();
      await shows('9.0 GB left');
      network.digest(capeTown, { state: 'draining', atRiskBytes: 8e9 });
      await shows(/About \d+ (s|min) remaining/);
      expect(await findDashboardViewProblems(browser, 'node')).toEqual([]);

      await openDashboardView(page, 'Reports');
      await row(MARKUP).waitFor();
      expect(await page.locator('[role=img] rect').count()).toBe(8);
      expect(await findDashboardViewProblems(browser, 'bars')).toEqual([]);
      await press('Wait');
      await page.getByLabel('Period').selectOption('7');
      await eventually('a week is shown', async () => (await row('2026-03').count()) === 7);
      expect((await page.locator('[role=img] .line').first().getAttribute('d'))?.match(/[ML]/g)).toHaveLength(7);
      expect(await findDashboardViewProblems(browser, 'lines')).toEqual([]);
      await page.getByLabel('Period').selectOption('1');
      await page.locator('[role=img] .bar').first().waitFor();
      expect((await page.locator('.plot [role=img] text').allTextContents()).join()).toMatch(
        /^Median,4\S* s,Longest,20\S* s$/,
      );
      expect(await findDashboardViewProblems(browser, 'one-day')).toEqual([]);

      await openDashboardView(page, 'Pooling');
      await shows('No volunteer is connected.');
      network.digest(peers[3] ?? '', { volunteers: { connected: 7, cores: 56, running: 41 } });
      network.digest(peers[4] ?? '', { volunteers: { connected: 1, cores: 8, running: 0 } });
      await shows('8 volunteers are connected, with 64 cores and 41 running jobs.');
      expect((await row('Oslo').locator('td').allInnerTexts()).slice(1)).toEqual(['1,250.5', '80', '610', '2,300']);
      expect(await findDashboardViewProblems(browser, 'pooling')).toEqual([]);
      network.digest(peers[3] ?? '');
      await shows('1 volunteer is connected');
      await openDashboardView(page, 'Game day');
      await shows('Game days are disabled');

      const tab = await browser.context.newPage();
      await tab.goto(`${proxy}/operator/`);
      await tab.getByText('1 node is not responding').waitFor();
      expect(origins()).toEqual([proxy]);
      expect(browser.unexpected()).toEqual([]);
    },
  );
});

/**
 * Starts nginx as a reverse proxy and returns its URL. Only `proxy_pass` is set, so nginx buffers responses unless the
 * coordinator disables buffering.
 */
async function startNginx(upstream: string): Promise<string> {
  const scratch = scratchFolder('galaxy-nginx-');
  const port = takeOwnPort();
  const paths = ['client_body', 'proxy', 'fastcgi', 'uwsgi', 'scgi']
    .map((kind) => `${kind}_temp_path ${kind};`)
    .join(' ');
  const server = `server { listen 127.0.0.1:${port}; location / { proxy_pass ${upstream}; } }`;
  const config = join(scratch.path, 'nginx.conf');
  writeFileSync(
    config,
    `daemon off; master_process off; pid pid; events {} http { access_log off; ${paths} ${server} }`,
  );
  const nginx = spawn('nginx', ['-p', scratch.path, '-c', config, '-e', 'stderr'], { stdio: 'ignore' });
  onTestFinished(() => {
    nginx.kill('SIGKILL');
    scratch.remove();
  });
  const url = `http://127.0.0.1:${port}`;
  await eventually('nginx answers', async () => (await fetch(`${url}/operator/`)).ok);
  return url;
}
