/** The peer lists of real nodes without the coordinator, in a network that has a member of 0.6.0. */
import { afterAll, beforeAll, expect, it } from 'vitest';
import type { NodeStatusPeerEntry } from '../../node/status/peer-entries.js';
import { sendControlCommand } from '../../protocol/runtime/control.js';
import { TestBrowser } from '../support/chromium.js';
import { killAllPrograms, scratchFolder } from '../support/processes.js';
import { itWithPrograms } from '../support/programs.js';
import { eventually, getTestPassword } from '../support/stand-alone.js';
import { MixedNetwork } from '../support/upgrade/mixed-network.js';

const scratch = scratchFolder('galaxy-heartbeats-');
const network = new MixedNetwork({
  ...{ folder: scratch.path, nodes: ['uppsala', 'freiburg', 'melbourne'] },
  ...{ release: 'current', releases: { melbourne: '0.6.0' } },
});
const ada = { email: 'ada@example.org', username: 'ada', password: getTestPassword('ada'), admin: true };
let browser: TestBrowser | undefined;

async function getEntry(at: string, about: string): Promise<NodeStatusPeerEntry | undefined> {
  return (await network.statusOf(at)).peers.find(({ name }) => name === network.nameOf(about));
}

beforeAll(async () => {
  await network.found();
  await network.waitUntilServing();
  await sendControlCommand(network.folderOf('uppsala'), 'user-create', ada);
  await network.kill('coordinator');
  for (const id of network.nodes)
    await eventually(`${id} misses the coordinator`, async () => !(await network.statusOf(id)).network?.registered);
});

afterAll(async () => {
  await browser?.close();
  await killAllPrograms();
  scratch.remove();
});

it("`galaxy-node peers` shows a peer's new load, and no heartbeat for the member of 0.6.0", async () => {
  await network.runOwnCommand('freiburg', ['config', 'set', 'jobs.slots', '5']);
  await eventually('the load arrives', async () => (await getEntry('uppsala', 'freiburg'))?.heartbeat?.slots === 5);
  const load = { state: 'serving', slots: 5, freeSlots: 5, running: 0, queued: 0, atRiskBytes: 0 };
  const heartbeat = { ...load, freeBytes: expect.any(Number), ageMs: expect.any(Number) };
  expect(await network.command('uppsala', 'peers')).toMatchObject({
    network: { registered: false },
    peers: [
      { name: network.nameOf('freiburg'), heartbeat },
      { name: network.nameOf('melbourne'), heartbeat: null },
    ],
  });
  const text = await network.text('uppsala', 'peers');
  expect(text).toMatch(/Freiburg +serving +\d+ s ago +0 +0 +5 of 5 /);
  expect(text).toMatch(/Melbourne +serving +none /);
});

itWithPrograms('chromium')("the node's page shows the heartbeats to an administrator", async () => {
  const url = network.urlOf('uppsala');
  browser = await TestBrowser.open('heartbeats');
  const { request } = browser.context;
  const token = /"session_csrf_token":"(\w+)"/.exec(await (await request.get(`${url}/login/start`)).text())?.[1];
  const form = { login: 'ada', password: ada.password, session_csrf_token: token };
  await request.post(`${url}/user/login`, { data: form, headers: { origin: url } });
  await browser.page.goto(`${url}/node`);
  await browser.page.locator('#peers-rows tr', { hasText: /Freiburg.*\d+ s ago.*5 of 5/ }).waitFor();
  await browser.page.locator('#peers-rows tr', { hasText: /Melbourne.*none/ }).scrollIntoViewIfNeeded();
  await browser.screenshot('peers');
});

it('the member of 0.6.0 accepts announcements that carry a heartbeat', async () => {
  const untilSeenAs = (liveness: string) =>
    eventually(`freiburg is ${liveness}`, async () => (await getEntry('melbourne', 'freiburg'))?.liveness === liveness);
  await network.stop('freiburg');
  await untilSeenAs('left');
  await network.launch('freiburg');
  await untilSeenAs('alive');
});

it('that member has a heartbeat once it is upgraded', async () => {
  await network.stop('melbourne');
  await network.launch('melbourne', 'current');
  await eventually('its heartbeat arrives', async () => (await getEntry('uppsala', 'melbourne'))?.heartbeat);
  await eventually('it has those of the others', async () => (await getEntry('melbourne', 'freiburg'))?.heartbeat);
});
