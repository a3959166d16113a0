/** Sealed URLs work after a restore from backup, after a drain, and in a local-only account. The tests build on each other. */
import { once } from 'node:events';
import { rmSync } from 'node:fs';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { afterAll, beforeAll, expect, it } from 'vitest';
import { getLoopbackAddress } from '../../bin/demo/loopback.js';
import { DEMO_INSTITUTIONS, DemoNetwork, runJsonCommand } from '../../bin/demo/network.js';
import { sendControlCommand } from '../../protocol/runtime/control.js';
import { PROCESS_HANG_MS } from '../support/deadlines.js';
import { killAllPrograms, scratchFolder } from '../support/processes.js';
import { CHEAP_HASHING_SETTING, eventually } from '../support/stand-alone.js';
import { UpgradeTestUser } from '../support/upgrade/user.js';

const SECRET = 'S3cr3tOfAda';
const HOST = getLoopbackAddress(1, 21);
const CONTENT = 'the right file\n';
const scratch = scratchFolder('galaxy-url-secrets-moves-');
const site = createServer(({ url = '', headers: { authorization = '' } }, response) =>
  response.end(`${url} ${authorization}`.includes(SECRET) ? CONTENT : 'please sign in\n'),
);
const network = new DemoNetwork({
  folder: scratch.path,
  logLevel: 'warn',
  port: 0,
  nodeArguments: ['--set', CHEAP_HASHING_SETTING, '--set', `uploads.privateHosts=["${HOST}"]`],
});
const start = (id: 'uppsala' | 'freiburg') => network.startNode(id, DEMO_INSTITUTIONS[id]);

type Reply = { id: string; uuid: string; outputs: { id: string }[]; request_state: { request_json: object } };
type Links = { history: string; deferred: string; landing: string };
const post = ({ script }: UpgradeTestUser, path: string, json: object) =>
  script.api<Reply>(path, { method: 'POST', json });

/** Stores a deferred dataset with a signed URL, and a claimed data landing with a header. */
async function storeLinks(user: UpgradeTestUser): Promise<Links> {
  const base = `http://${HOST}:${(site.address() as AddressInfo).port}`;
  const toTargets = (element: object) => [{ destination: { type: 'hdas' }, elements: [{ src: 'url', ...element }] }];
  const { id: history } = await post(user, '/api/histories', { name: 'links' });
  const signed = toTargets({ url: `${base}/a.txt?sig=${SECRET}`, ext: 'txt', deferred: true });
  const deferred =
    (await post(user, '/api/tools/fetch', { history_id: history, targets: signed })).outputs[0]?.id ?? '';
  const targets = toTargets({ url: `${base}/b.txt`, headers: { Authorization: SECRET } });
  const { uuid: landing } = await post(user, '/api/data_landings', { request_state: { targets } });
  await post(user, `/api/tool_landings/${landing}/claim`, {});
  await eventually('the upload has ended', async () =>
    (await user.script.api<{ state: string }[]>('/api/jobs')).every(({ state }) => state === 'ok'),
  );
  return { history, deferred, landing };
}

async function expectWorking(user: UpgradeTestUser, { history, deferred, landing }: Links): Promise<void> {
  const { script } = user;
  const { request_state } = await eventually('the user is served', () =>
    script.api<Reply>(`/api/tool_landings/${landing}`),
  );
  const { outputs } = await post(user, '/api/tools/fetch', { ...request_state.request_json, history_id: history });
  const job = await post(user, `/api/histories/${history}/materialize`, { source: 'hda', content: deferred });
  const made = await script.api<{ outputs: Record<string, { id: string }> }>(`/api/jobs/${job.id}`);
  for (const id of [outputs[0]?.id ?? '', made.outputs.output0?.id ?? '']) {
    expect(await script.waitForDataset(id, PROCESS_HANG_MS)).toMatchObject({ state: 'ok' });
    expect((await script.fetch(`/api/datasets/${id}/display`)).body.toString()).toBe(CONTENT);
  }
}

let ada: UpgradeTestUser;
let standalone: Links;

beforeAll(async () => {
  await once(site.listen(0, HOST), 'listening');
  await Promise.all([network.startCoordinator(), start('uppsala'), start('freiburg')]);
  ada = await UpgradeTestUser.signUp('ada', network.node('uppsala').ready.url);
  standalone = await storeLinks(ada);
});

afterAll(async () => {
  await killAllPrograms();
  site.close().closeAllConnections();
  scratch.remove();
});

it('work on a standalone node that is restored from its backup', async () => {
  const { folder, program } = network.node('uppsala');
  await network.node('uppsala').command('backup', `${folder}.backups`);
  await program.stop();
  rmSync(folder, { recursive: true, maxRetries: 5 });
  await runJsonCommand('galaxy-node', ['restore', `${folder}.backups`, '--data', folder]);
  await start('uppsala');
  await expectWorking(ada, standalone);
});

it('work in a local-only account, before and after its node joins', async () => {
  const lea = await UpgradeTestUser.signUp('lea', network.node('freiburg').ready.url);
  await sendControlCommand(network.folderOf('freiburg'), 'user-local-only', { login: 'lea', localOnly: true });
  const before = await storeLinks(lea);
  await network.join('freiburg');
  for (const links of [before, await storeLinks(lea)]) await expectWorking(lea, links);
});

it('work at another node after a drain, whichever key sealed them', async () => {
  await network.join('uppsala');
  const member = await storeLinks(ada);
  expect(await network.node('uppsala').command('drain', '--accept-copies', '1')).toHaveProperty('receipt');
  await network.node('uppsala').program.exited;
  for (const links of [standalone, member])
    await expectWorking(new UpgradeTestUser('ada', ada.key, network.networkUrl), links);
});
