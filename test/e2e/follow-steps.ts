/**
 * An open page of Galaxy's client keeps working without user action when its node drains or crashes. Runs with real
 * processes and a browser, records the page's messages, and fails if a sign-in form or an error ever appears.
 */
import type { Locator, Page } from 'playwright-core';
import { afterAll, beforeAll, expect } from 'vitest';
import { DEMO_INSTITUTIONS, DemoNetwork, type RunningDemoNode } from '../../bin/demo/network.js';
import { type ExpectedPageProblem, TestBrowser } from '../support/chromium.js';
import { killAllPrograms, type SpawnedProgram, scratchFolder, spawnProgram } from '../support/processes.js';
import { itWithPrograms } from '../support/programs.js';
import { CHEAP_HASHING_SETTING, eventually } from '../support/stand-alone.js';

const USER = { email: 'ada@example.org', username: 'ada', password: 'difference engine' };
/** Guaranteed time for a page to reach the new home node. Tests multiply it by `TIMEOUT_FACTOR` for busy machines. */
const FOLLOWS_WITHIN_MS = 15_000;
const TIMEOUT_FACTOR = 4;
const SAFE_WITHIN_MS = 60_000;
/** Content of the uploaded datasets, by name. */
const DATA = {
  'phage genes': 'gene\tstart\tend\nnu1\t191\t736\nA\t711\t2636\n',
  'from the second node': '>probe\nGGGCGGCGACCTCGCGGGTTTTCGCTATTTATGAAAATTTTCCGG\n',
  'while copying was paused': 'only the node that dies has this\n',
  'from the third node': 'life goes on\n',
};
type DataName = keyof typeof DATA;
const AFTER_THE_CRASH: readonly DataName[] = ['phage genes', 'from the second node', 'from the third node'];
/** Maps the browser's IP address to a location near the first node. */
const BROWSER_LOCATION = { '127.0.0.0/24': '59.33,18.07' };

/** Script injected into every page to record banners, error messages and sign-in forms in `shown`. */
const WATCH_PAGE = `
  if (window.top === window) {
    const last = new Map();
    const look = (kind, selector, textOf) => {
      for (const part of document.querySelectorAll(selector)) {
        const text = textOf(part).replace(/\\s+/g, ' ').trim().slice(0, 300);
        if (text === '' || last.get(part) === text) continue;
        last.set(part, text);
        window.galaxyShown(kind + ': ' + text);
      }
    };
    new MutationObserver(() => {
      look('banner', '#galaxy-follow', (part) => part.textContent);
      // A dataset whose job runs has the colour of a warning.
      look('message', '.toast, .alert-danger, .alert-warning:not(.content-item)', (part) => part.textContent);
      look('sign-in', 'input[name=login]', () => location.href);
    }).observe(document, { subtree: true, childList: true, characterData: true });
  }
`;

const withBrowser = itWithPrograms('chromium');

interface NetworkSetup {
  name: string;
  publicUrls: boolean;
  /** The failed requests that are expected while a node drains or is down. */
  expected: ExpectedPageProblem[];
}

/** Defines the steps of the scenario for one set-up of the network. */
export function defineFollowSteps({ name, publicUrls, expected }: NetworkSetup): void {
  const scratch = scratchFolder('galaxy-follow-');
  /**
   * Whether to create a change that only the killed node has. Needs a page that reloads at the new node, and so shows
   * only that node's data.
   */
  const hasUnreplicatedChange = publicUrls;
  let network: DemoNetwork;
  let browser: TestBrowser;
  /** The banners, toasts and sign-in forms that the page has shown, in order. */
  const shown: string[] = [];
  let drain: SpawnedProgram;
  let history = '';
  let failed: string | undefined;

  /** Defines one step of the scenario. Once a step has failed, the later steps fail immediately. */
  function it(step: string, work: () => unknown): void {
    withBrowser(step, async () => {
      if (failed !== undefined) throw new Error(`skipped, because the step "${failed}" failed`);
      failed = step;
      try {
        await work();
        failed = undefined;
      } finally {
        if (failed !== undefined) {
          await browser.screenshot('failed').catch(() => {});
          process.stderr.write(`${[...shown, ...browser.unexpected(expected)].join('\n')}\n`);
        }
      }
    });
  }

  const item = (what: DataName): Locator =>
    browser.page.locator('.content-item[data-state="ok"]', { hasText: new RegExp(`\\d+:\\s*${what}`) });
  const pendingDataBanner = () =>
    browser.page.locator('#galaxy-follow', { hasText: `unavailable until ${DEMO_INSTITUTIONS.freiburg.name} is back` });
  const origin = () => new URL(browser.page.url()).origin;

  /** Returns the name of the node that serves the page, from the `x-galaxy-node` header. */
  async function getServingNode(): Promise<string> {
    const header = await browser.page.evaluate<string | null>(
      "fetch('/api/version').then((answer) => answer.headers.get('x-galaxy-node'))",
    );
    return (header ?? '').replace(/ \(.*/, '');
  }

  const nodeNamed = (title: string): RunningDemoNode => {
    const found = [...network.nodes.values()].find(({ place }) => place.name === title);
    if (found === undefined) throw new Error(`no node is called "${title}"`);
    return found;
  };

  const idOf = (node: RunningDemoNode) => [...network.nodes].find(([, one]) => one === node)?.[0];

  const addressOf = (node: RunningDemoNode) => (publicUrls ? node.ready.url : network.networkUrl);

  async function upload(what: DataName): Promise<void> {
    const { page } = browser;
    await page.click('#activity-upload');
    await page.locator('#btn-new:visible').first().click();
    await page.locator('input.upload-title:visible').last().fill(what);
    await page.locator('textarea.upload-text-content:visible').last().fill(DATA[what]);
    await page.locator('#btn-start:visible').first().click();
    await item(what).waitFor();
    await page.locator('#btn-close:visible').first().click();
    await page.locator('#btn-close:visible').waitFor({ state: 'detached' });
  }

  async function untilSafe(node: RunningDemoNode): Promise<void> {
    await eventually(
      'everything is safe',
      async () => {
        const { copies } = (await node.command('status')) as {
          copies: { accepted: { objects: number }; atRisk: { objects: number }; logEntriesAtRisk: number };
        };
        if (copies.accepted.objects > 0 && copies.atRisk.objects === 0 && copies.logEntriesAtRisk === 0) return true;
        throw new Error(JSON.stringify(copies));
      },
      SAFE_WITHIN_MS * TIMEOUT_FACTOR,
    );
  }

  /** Waits, without interacting with the page, until another node serves it, and returns that node. */
  async function waitForMove(from: RunningDemoNode, ...datasets: DataName[]): Promise<RunningDemoNode> {
    const { page } = browser;
    const timeout = FOLLOWS_WITHIN_MS * TIMEOUT_FACTOR;
    let isMoving = true;
    // The screenshot is best effort: the page may navigate away before the banner is drawn.
    const bannerShown = page.locator('#galaxy-follow').waitFor({ timeout });
    const drawn = bannerShown.then(async () =>
      isMoving ? browser.screenshot(`moving-from-${idOf(from)}`) : undefined,
    );
    drawn.catch(() => {});
    if (publicUrls) {
      await page.waitForURL((url) => url.origin !== from.ready.url && url.pathname === '/', { timeout });
    } else {
      await page.waitForResponse(
        (response) => {
          const by = response.headers()['x-galaxy-node'] ?? '';
          const isPolling = new URL(response.url()).pathname.startsWith('/api/histories/');
          return isPolling && response.ok() && !decodeURI(by).startsWith(from.place.name);
        },
        { timeout },
      );
    }
    await page.locator('#user', { hasText: USER.username }).waitFor({ timeout });
    for (const what of datasets) await item(what).waitFor({ timeout });
    isMoving = false;
    return nodeNamed(await getServingNode());
  }

  /** Expects exactly these datasets in the API and on the page, with unique numbers and the right content. */
  async function expectEverything(...datasets: DataName[]): Promise<void> {
    const { page } = browser;
    const current = await page.evaluate<{ id: string }>(
      "fetch('/history/current_history_json').then((answer) => answer.json())",
    );
    expect(current.id).toBe(history);
    const items = await page.evaluate<{ id: string; hid: number; name: DataName; state: string }[]>(
      `fetch('/api/histories/${history}/contents?v=dev&order=hid-asc').then((answer) => answer.json())`,
    );
    expect(items.map((one) => `${one.name}: ${one.state}`).sort()).toEqual(
      datasets.map((what) => `${what}: ok`).sort(),
    );
    expect(items.map(({ hid }) => hid)).toEqual(items.map((_, index) => index + 1));
    for (const { id, name } of items) {
      const text = await page.evaluate<string>(`fetch('/api/datasets/${id}/display').then((answer) => answer.text())`);
      expect(text).toBe(DATA[name]);
      await item(name).waitFor();
    }
    expect(await page.locator('.content-item').count()).toBe(datasets.length);
  }

  /** Opens `url` in a second tab, waits for an element and takes a screenshot. */
  async function captureInNewTab(url: string, step: string, shows: (page: Page) => Locator): Promise<void> {
    const page = await browser.context.newPage();
    await page.goto(url);
    await shows(page).first().waitFor();
    await browser.screenshot(step, page);
    await page.close();
  }

  /** Expects that the page was not reloaded if it is proxied, and was reloaded if nodes have public URLs. */
  async function expectSamePage(): Promise<void> {
    const mark = await browser.page.evaluate<number | undefined>('window.galaxyMark');
    expect(mark).toBe(publicUrls ? undefined : 1);
  }

  beforeAll(async () => {
    network = new DemoNetwork({
      folder: scratch.path,
      logLevel: 'warn',
      port: 0,
      publicUrls,
      nodeArguments: ['--set', CHEAP_HASHING_SETTING],
    });
    await network.startCoordinator(['--set', `locations=${JSON.stringify(BROWSER_LOCATION)}`]);
    await Promise.all(Object.entries(DEMO_INSTITUTIONS).map(([id, place]) => network.startNode(id, place)));
    for (const id of network.nodes.keys()) await network.join(id);
    await eventually('three nodes serve', async () => {
      const peers = await network.peers();
      return peers.filter(({ state, presence }) => state === 'serving' && presence === 'alive').length === 3;
    });
    const { ready } = network.node('uppsala');
    // In a fresh checkout, the node first has to download the web client.
    await eventually('the web client is there', async () => (await fetch(`${ready.url}/login/start`)).ok);
    browser = await TestBrowser.open(name);
    await browser.context.exposeBinding('galaxyShown', (_source, what: string) => {
      shown.push(what);
    });
    await browser.context.addInitScript(WATCH_PAGE);
  });

  afterAll(async () => {
    await browser?.close();
    await killAllPrograms();
    scratch.remove();
  });

  it("the network's address leads to the nearest node's sign-in page, and its form signs a user up", async () => {
    const { page } = browser;
    await page.goto(`${network.networkUrl}/`);
    await page.click('#register-toggle');
    expect(await getServingNode()).toBe(DEMO_INSTITUTIONS.uppsala.name);
    expect(origin()).toBe(addressOf(network.node('uppsala')));
    for (const [field, value] of Object.entries({ ...USER, confirm: USER.password })) {
      await page.fill(`input[name=${field}]`, value);
    }
    await page.click('button[name=create]');
    await page.locator('#user', { hasText: USER.username }).waitFor();
    await page.getByText('This history is empty.').waitFor();
    expect(await getServingNode()).toBe(DEMO_INSTITUTIONS.uppsala.name);
    expect(origin()).toBe(addressOf(network.node('uppsala')));
    const cookies = await browser.context.cookies(network.networkUrl);
    expect(cookies.map((cookie) => cookie.name)).toContain('galaxy_network');
    // From this point on, no page may show a sign-in form.
    shown.length = 0;
  });

  it('a pasted dataset becomes ok, and safe', async () => {
    await upload('phage genes');
    await browser.screenshot('1-uploaded');
    ({ id: history } = await browser.page.evaluate<{ id: string }>(
      "fetch('/history/current_history_json').then((answer) => answer.json())",
    ));
    await untilSafe(network.node('uppsala'));
  });

  it('moves to another node by itself when its node drains, keeping the session and history', async () => {
    const uppsala = network.node('uppsala');
    await browser.page.evaluate('void (window.galaxyMark = 1)');
    const began = performance.now();
    drain = spawnProgram('galaxy-node', ['drain', '--json', '--data', uppsala.folder]);
    const node = await waitForMove(uppsala, 'phage genes');
    print(`${name}: ${seconds(began)} s from the drain's begin to the page at ${node.place.name}`);
    await browser.screenshot('2-drained');
    expect(node.place.name).toBe(DEMO_INSTITUTIONS.freiburg.name);
    expect(origin()).toBe(addressOf(node));
    await expectEverything('phage genes');
    await upload('from the second node');
    await expectEverything('phage genes', 'from the second node');
    await expectSamePage();
    await browser.screenshot('3-uploaded-there');
  });

  it('the drained node exits by itself', async () => {
    expect((await drain.exited).code, drain.errors.slice(-3).join('\n')).toBe(0);
    expect(await network.node('uppsala').program.exited).toEqual({ code: 0, signal: null });
  });

  it('moves to the third node within the guaranteed time when its node is killed', async () => {
    const freiburg = network.node('freiburg');
    await untilSafe(freiburg);
    if (hasUnreplicatedChange) {
      await freiburg.command('config', 'set', 'replication.paused', 'true');
      await upload('while copying was paused');
    }
    const began = performance.now();
    await freiburg.program.killGroup();
    const node = await waitForMove(freiburg, 'phage genes', 'from the second node');
    const took = performance.now() - began;
    print(`${name}: ${seconds(began)} s from the kill to the page at ${node.place.name} (promised: 15 s)`);
    expect(took).toBeLessThan(FOLLOWS_WITHIN_MS * TIMEOUT_FACTOR);
    if (hasUnreplicatedChange) await pendingDataBanner().waitFor();
    await browser.screenshot('4-killed');
    expect(node.place.name).toBe(DEMO_INSTITUTIONS.melbourne.name);
    expect(origin()).toBe(addressOf(node));
    await expectEverything('phage genes', 'from the second node');
    await upload('from the third node');
    await expectEverything(...AFTER_THE_CRASH);
    await expectSamePage();
    await browser.screenshot('5-uploaded-at-the-third');
    await captureInNewTab(`${network.networkUrl}/peers`, 'peers', (peers) =>
      peers.getByText(DEMO_INSTITUTIONS.freiburg.name),
    );
  });

  it("stays when the killed node restarts, and shows that node's unreplicated data, which becomes safe", async () => {
    await network.startNode('freiburg', DEMO_INSTITUTIONS.freiburg, ['--set', 'replication.paused=false']);
    await eventually('it serves', async () => {
      const peer = (await network.peers()).find((one) => one.name === DEMO_INSTITUTIONS.freiburg.name);
      return peer?.state === 'serving' && peer.presence === 'alive';
    });
    if (hasUnreplicatedChange) {
      await item('while copying was paused').waitFor({ timeout: SAFE_WITHIN_MS * TIMEOUT_FACTOR });
      await pendingDataBanner().waitFor({ state: 'detached', timeout: SAFE_WITHIN_MS });
      await browser.screenshot('6-it-came-with-its-node');
    }
    await untilSafe(network.node('melbourne'));
    await captureInNewTab(`${origin()}/node`, 'node', (own) => own.getByText(DEMO_INSTITUTIONS.uppsala.name));
    expect(await getServingNode()).toBe(DEMO_INSTITUTIONS.melbourne.name);
    await expectEverything(
      ...AFTER_THE_CRASH,
      ...(hasUnreplicatedChange ? (['while copying was paused'] as const) : []),
    );
  });

  it('showed no sign-in form or error message, and only requests to departed nodes failed', () => {
    print([...new Set(shown)].map((line) => `${name}: the page said: ${line}`).join('\n'));
    expect(shown.filter((line) => !line.startsWith('banner'))).toEqual([]);
    expect(browser.unexpected(expected)).toEqual([]);
  });
}

function print(text: string): void {
  process.stderr.write(`${text}\n`);
}

function seconds(since: number): string {
  return ((performance.now() - since) / 1000).toFixed(1);
}
