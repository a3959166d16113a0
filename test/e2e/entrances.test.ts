/**
 * The network's host name is served round-robin by the coordinator and two entrances. Uses real processes, BioBlend,
 * curl and Chromium.
 */

import { execFile } from 'node:child_process';
import { once } from 'node:events';
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import type { Readable } from 'node:stream';
import { promisify } from 'node:util';
import { afterAll, beforeAll, expect, it } from 'vitest';
import { getLoopbackAddress } from '../../bin/demo/loopback.js';
import { DEMO_INSTITUTIONS, DemoNetwork, runJsonCommand } from '../../bin/demo/network.js';
import { SimulatedUser } from '../../bin/demo/simulated-user.js';
import { TestBrowser } from '../support/chromium.js';
import { killAllPrograms, scratchFolder } from '../support/processes.js';
import { itWithPrograms } from '../support/programs.js';
import { RoundRobinProxy } from '../support/round-robin.js';
import { CHEAP_HASHING_SETTING, eventually, getTestPassword } from '../support/stand-alone.js';

const READS = 'GATTACA\n'.repeat(250_000);
const TOOLS_URL = 'http://tools.localhost';
const BIOBLEND = `
import sys
from bioblend.galaxy import GalaxyInstance
url, password, history, path = sys.argv[1:]
galaxy = GalaxyInstance(url, email="ada@example.org", password=password)
dataset = galaxy.tools.upload_file(path, history, file_type="txt")["outputs"][0]["id"]
galaxy.datasets.wait_for_dataset(dataset, interval=0.2)
assert galaxy.datasets.download_dataset(dataset) == open(path, "rb").read()
`;
const BIOBLEND_WITH_PAUSE = `
import sys
from bioblend.galaxy import GalaxyInstance
url, key, history, path = sys.argv[1:]
galaxy = GalaxyInstance(url, key=key)
uploader = galaxy.get_tus_uploader(path, chunk_size=700000)
uploader.client.headers["X-Galaxy-Direct"] = "1"
uploader.upload_chunk()
print(uploader.url, flush=True)
sys.stdin.read()
uploader.upload()
dataset = galaxy.tools.post_to_fetch(path, history, uploader.session_id, file_type="txt")["outputs"][0]["id"]
galaxy.datasets.wait_for_dataset(dataset, interval=0.2)
assert galaxy.datasets.download_dataset(dataset) == open(path, "rb").read()
`;

const scratch = scratchFolder('galaxy-entrances-');
const network = new DemoNetwork({
  folder: scratch.path,
  logLevel: 'warn',
  port: 0,
  publicUrls: false,
  nodeArguments: ['--set', CHEAP_HASHING_SETTING, '--set', 'network.directBytesMin=1000000'],
});
const name = new RoundRobinProxy();
const run = promisify(execFile);
const urlOf = (id: string) => network.node(id).ready.url;
const operator = (...args: string[]) =>
  runJsonCommand('galaxy-coordinator', [...args, '--data', network.folderOf('coordinator')]);
const file = join(scratch.path, 'reads.txt');
let browser: TestBrowser | undefined;
let ada: SimulatedUser;
let history = '';
let download = '';
let key = '';

async function atEachMachine(check: () => Promise<void>): Promise<void> {
  const all = name.machines;
  try {
    for (const machine of all) {
      name.machines = [machine];
      await check();
    }
  } finally {
    name.machines = all;
  }
}

async function transferWithBioBlend(): Promise<void> {
  name.bytes = 0;
  await run('/usr/bin/python3', ['-c', BIOBLEND, name.url, getTestPassword('ada'), history, file]);
  expect(Math.round(name.bytes / READS.length)).toBe(1);
}

async function signIn({ page }: TestBrowser): Promise<void> {
  await page.context().clearCookies();
  await page.goto(name.url);
  await page.fill('input[name=login]', 'ada');
  await page.fill('input[name=password]', getTestPassword('ada'));
  await page.click('button[name=login]');
  await page.locator('.content-item', { hasText: 'first reads' }).waitFor();
}

beforeAll(async () => {
  writeFileSync(file, READS);
  await name.start(getLoopbackAddress(1, 2));
  const { url } = await network.startCoordinator(['--set', `publicUrl=${name.url}`]);
  // Melbourne has no public URL, so its users' pages stay under the network's name.
  await Promise.all([
    network.startNode('uppsala', DEMO_INSTITUTIONS.uppsala, ['--public-url', 'listen']),
    network.startNode('freiburg', DEMO_INSTITUTIONS.freiburg, [
      '--public-url',
      'listen',
      '--set',
      `interactive.publicUrl=${TOOLS_URL}`,
    ]),
    network.startNode('melbourne', DEMO_INSTITUTIONS.melbourne),
  ]);
  for (const id of network.nodes.keys()) await network.join(id);
  for (const place of [DEMO_INSTITUTIONS.freiburg, DEMO_INSTITUTIONS.melbourne])
    await operator('entrance', 'approve', place.name);
  name.machines = [url, urlOf('freiburg'), urlOf('melbourne')];
  ada = new SimulatedUser(urlOf('uppsala'));
  await ada.signUp('ada@example.org', 'ada', getTestPassword('ada'));
  history = (await ada.currentHistory()).id;
  key = await ada.api<string>(`/api/users/${(await ada.whoAmI()).id}/api_key`, { method: 'POST' });
  download = `/api/datasets/${(await ada.paste(history, READS, { name: 'first reads' })).id}/display`;
  await eventually('the upload is ok', async () => (await ada.contents(history))[0]?.state === 'ok');
});

afterAll(async () => {
  await browser?.close();
  name.stop();
  await killAllPrograms();
  scratch.remove();
});

it('accepts sign-ups, sign-ins, sharing links and anonymous requests at each machine', async () => {
  const shared = await ada.api<{ username_and_slug: string }>(`/api/histories/${history}/enable_link_access`, {
    method: 'PUT',
  });
  let users = 0;
  const visit = async () => {
    const user = `user${users++}`;
    await new SimulatedUser(name.url).signUp(`${user}@example.org`, user, getTestPassword(user));
    const visitor = new SimulatedUser(name.url);
    await visitor.signIn(user, getTestPassword(user));
    expect(await visitor.whoAmI()).toMatchObject({ username: user });
    await visitor.open(`${name.url}/${shared.username_and_slug}`);
    expect(await visitor.contents(history)).toMatchObject([{ name: 'first reads' }]);
    for (const path of ['/api/version', '/api/network/status', '/peers', '/readyz']) {
      expect((await fetch(name.url + path)).status, path).toBe(200);
    }
  };
  await atEachMachine(visit);
  await visit();
});

itWithPrograms('python3')('lets BioBlend upload through the shared name, and download directly at the home', () =>
  atEachMachine(transferWithBioBlend),
);

itWithPrograms('python3')(
  'lets BioBlend finish a direct upload after the account leaves a node that is not an entrance',
  async () => {
    const bea = new SimulatedUser(urlOf('freiburg'));
    await bea.signUp('bea@example.org', 'bea', getTestPassword('bea'));
    const { id } = await bea.currentHistory();
    const beaKey = await bea.api<string>(`/api/users/${(await bea.whoAmI()).id}/api_key`, { method: 'POST' });
    const statusAtUppsala = async () =>
      (await fetch(`${urlOf('uppsala')}/api/histories`, { headers: { 'x-api-key': beaKey } })).status;
    await operator('rehome', 'bea', '--to', DEMO_INSTITUTIONS.uppsala.name);
    await eventually('the account has arrived', async () => (await statusAtUppsala()) === 200);
    const script = run('/usr/bin/python3', ['-c', BIOBLEND_WITH_PAUSE, name.url, beaKey, id, file]);
    try {
      const location = await Promise.race([once(script.child.stdout as Readable, 'data'), script]);
      expect(String(location)).toContain(urlOf('uppsala'));
      await operator('rehome', 'bea', '--to', DEMO_INSTITUTIONS.freiburg.name);
      await eventually('the account has left', async () => (await statusAtUppsala()) === 410);
    } finally {
      script.child.stdin?.end();
    }
    await script;
  },
);

itWithPrograms('curl')('redirects curl only on request, and never with a key in the URL', () =>
  atEachMachine(async () => {
    const saved = join(scratch.path, 'saved');
    const lastUrl = async (...args: string[]) => {
      const { stdout } = await run('curl', ['-sf', '-o', saved, '-w', '%{url_effective}', ...args]);
      expect(readFileSync(saved, 'utf8') === READS).toBe(true);
      return stdout;
    };
    const url = name.url + download;
    const direct = ['-L', '-H', 'X-Galaxy-Direct: 1'];
    expect(await lastUrl('-H', `x-api-key: ${key}`, url)).toBe(url);
    expect(await lastUrl(...direct, '-H', `x-api-key: ${key}`, url)).toBe(urlOf('uppsala') + download);
    expect(await lastUrl(...direct, `${url}?key=${key}`)).toBe(`${url}?key=${key}`);
  }),
);

it('keeps an event stream open through each machine, and passes its events on at once', async () => {
  await atEachMachine(async () => {
    const response = await fetch(`${name.url}/api/events/stream`, { headers: { 'x-api-key': key } });
    let text = '';
    let added: string | undefined;
    for await (const part of response.body!.pipeThrough(new TextDecoderStream())) {
      text += part;
      added ??= (await ada.api<{ id: string }>('/api/histories', { method: 'POST', json: { name: 'new' } })).id;
      if (text.includes(added)) break;
    }
    expect(text).toContain(added);
  });
});

it('accepts the chunks of one resumable upload at different machines', async () => {
  const headers = { 'x-api-key': key, 'tus-resumable': '1.0.0' };
  const created = await fetch(`${name.url}/api/upload/resumable_upload`, {
    method: 'POST',
    headers: { ...headers, 'upload-length': String(3 * READS.length) },
  });
  for (let offset = 0; offset < 3 * READS.length; offset += READS.length) {
    const sent = await fetch(name.url + created.headers.get('location'), {
      method: 'PATCH',
      headers: { ...headers, 'upload-offset': String(offset), 'content-type': 'application/offset+octet-stream' },
      body: READS,
    });
    expect(sent.headers.get('upload-offset')).toBe(String(offset + READS.length));
  }
});

it("serves no interactive tool under the network's name or an entrance's own", async () => {
  const path = `/interactivetool/ep/${'0'.repeat(16)}/0/`;
  const statusAt = async (url: string) => (await fetch(url + path, { headers: { 'x-api-key': key } })).status;
  await atEachMachine(async () => expect(await statusAt(name.url)).toBe(403));
  expect([await statusAt(urlOf('freiburg')), await statusAt(urlOf('uppsala'))]).toEqual([403, 404]);
  const open = (url: string, headers = {}) =>
    fetch(url + path, { headers: { accept: 'text/html', ...headers }, redirect: 'manual' });
  expect((await open(urlOf('melbourne'))).status).toBe(403);
  expect((await open(urlOf('freiburg'))).headers.get('location')).toBe(TOOLS_URL + path);
  const atToolsName = await open(urlOf('freiburg'), { 'x-forwarded-host': new URL(TOOLS_URL).host });
  expect(atToolsName.headers.get('location')).toBe(`/login/start?redirect=${encodeURIComponent(path)}`);
});

itWithPrograms('chromium')(
  'routes a browser to its home node, even one without a URL, and streams dashboard events',
  async () => {
    browser = await TestBrowser.open('entrances');
    const { page } = browser;
    await signIn(browser);
    expect(new URL(page.url()).origin).toBe(urlOf('uppsala'));
    await operator('rehome', 'ada', '--to', DEMO_INSTITUTIONS.melbourne.name);
    await page.waitForURL(({ origin }) => origin === name.url);
    await page.locator('.content-item', { hasText: 'first reads' }).waitFor();
    await browser.screenshot('1-under-the-name');
    const coordinator = name.machines.shift() as string;
    await page.goto(String((await operator('dashboard')).url));
    await page.getByText(DEMO_INSTITUTIONS.uppsala.name).locator('visible=true').first().waitFor();
    await browser.screenshot('2-operator');
    await page.goto('about:blank');
    name.machines.unshift(coordinator);
    await operator('rehome', 'ada', '--to', DEMO_INSTITUTIONS.uppsala.name);
  },
);

it("responds with 410 and the home node's URL once an entrance's approval is withdrawn", async () => {
  await operator('entrance', 'withdraw', DEMO_INSTITUTIONS.freiburg.name);
  expect(await operator('entrance', 'list')).toMatchObject({ entrances: [{ name: DEMO_INSTITUTIONS.melbourne.name }] });
  const listHistories = () => fetch(`${urlOf('freiburg')}/api/histories`, { headers: { 'x-api-key': key } });
  await eventually('Freiburg stops proxying', async () => (await listHistories()).status === 410);
  expect(await (await listHistories()).json()).toMatchObject({
    moved: { url: `${name.url}/network/go`, network: name.url, home: urlOf('uppsala') },
  });
  await operator('entrance', 'approve', DEMO_INSTITUTIONS.freiburg.name);
  await eventually('Freiburg proxies again', async () => (await listHistories()).ok);
});

itWithPrograms('chromium', 'python3')(
  'works while the coordinator is down, and sessions from the outage stay valid',
  async () => {
    await network.coordinator?.killGroup();
    name.machines.shift();
    await transferWithBioBlend();
    await signIn(browser as TestBrowser);
    await browser?.screenshot('3-without-the-coordinator');
    const visitor = new SimulatedUser(name.url);
    await visitor.signIn('ada', getTestPassword('ada'));
    name.machines.push((await network.startCoordinator(['--set', `publicUrl=${name.url}`])).url);
    await eventually(
      'the home node is registered',
      async () => (await network.node('uppsala').status()).network?.registered,
    );
    await atEachMachine(async () => expect(await visitor.whoAmI()).toMatchObject({ username: 'ada' }));
  },
);
