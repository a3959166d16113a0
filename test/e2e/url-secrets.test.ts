/**
 * The secrets of URLs reach no database or log in clear, and still work after a join, at another home, and after their
 * first node has crashed. Those that version 0.3.0 stored are reported. The tests build on each other.
 */
import { once } from 'node:events';
import { readdirSync, readFileSync } from 'node:fs';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { getLoopbackAddress } from '../../bin/demo/loopback.js';
import { DEMO_INSTITUTIONS, DemoNetwork } from '../../bin/demo/network.js';
import { sendControlCommand } from '../../protocol/runtime/control.js';
import { createDeferred } from '../../protocol/runtime/waiting/deferred.js';
import { PROCESS_HANG_MS } from '../support/deadlines.js';
import { killAllPrograms, scratchFolder } from '../support/processes.js';
import { CHEAP_HASHING_SETTING, eventually } from '../support/stand-alone.js';
import { ensureReleaseBuilt, hasRelease } from '../support/upgrade/built-release.js';
import { readAllStoreRows } from '../support/upgrade/stored-folder.js';
import { UpgradeTestUser } from '../support/upgrade/user.js';

const SECRET = 'S3cr3tOfAda';
const HOST = getLoopbackAddress(1, 21);
const CONTENT = 'the right file\n';
const scratch = scratchFolder('galaxy-url-secrets-');
let slowFile = createDeferred();
/** Like many real sites, this one sends a sign-in page with status 200 to a request without the secret. */
const site = createServer(async ({ url = '', headers: { authorization = '' } }, response) => {
  if (url.startsWith('/slow')) await slowFile.ended;
  const given = [url, authorization, Buffer.from(authorization.slice('Basic '.length), 'base64')].join();
  response.end(given.includes(SECRET) ? CONTENT : 'please sign in\n');
});
const old = new Set(['freiburg']);
const network = new DemoNetwork({
  folder: scratch.path,
  logLevel: 'debug',
  port: 0,
  nodeArguments: ['--set', CHEAP_HASHING_SETTING, '--set', `uploads.privateHosts=["${HOST}"]`],
  packageOf: (id) => (old.has(id) ? ensureReleaseBuilt('0.3.0') : undefined),
});

afterAll(async () => {
  await killAllPrograms();
  site.close().closeAllConnections();
  scratch.remove();
});

type Item = { id: string; name: string; state: string; sources: { source_uri: string }[] };
type Reply = Item & { uuid: string; outputs: Item[]; request_state: { request_json: object } };

describe.skipIf(!hasRelease('0.3.0') && process.env.CI !== 'true')(
  'secrets in URLs (needs the commit of 0.3.0)',
  () => {
    let [ada, bea] = [] as unknown as [UpgradeTestUser, UpgradeTestUser];
    let [base, signed, history, deferred, landing, workflow, invocation] = ['', '', '', '', '', '', ''];

    const get = <T = Reply>(path: string) => ada.script.api<T>(path);
    const post = (path: string, json: object, user = ada) => user.script.api<Reply>(path, { method: 'POST', json });
    const toTargets = (element: object) => [{ destination: { type: 'hdas' }, elements: [{ src: 'url', ...element }] }];
    const fetchUrl = async (element: object) =>
      (await post('/api/tools/fetch', { history_id: history, targets: toTargets(element) })).outputs[0]?.id ?? '';
    const select = (id: string) => ({ input: { src: 'hda', id }, invert: '-v', pattern: signed });
    const finish = (id = '') => ada.script.waitForDataset(id, PROCESS_HANG_MS);
    const read = async (id = '') => {
      expect(await finish(id)).toMatchObject({ state: 'ok' });
      return (await ada.script.fetch(`/api/datasets/${id}/display`)).body.toString();
    };
    const concatenate = async (id: string) =>
      (await ada.script.runTool(history, 'cat1', { input1: { src: 'hda', id } })).outputs[0]?.id;
    const getStep = async (index: number) =>
      (await ada.script.invocation(invocation)).steps.find(({ order_index }) => order_index === index);
    const listNotices = async ({ script }: UpgradeTestUser) =>
      (await script.api<{ source: string }[]>('/api/notifications')).filter(
        ({ source }) => source === 'galaxy_url_secrets',
      );
    const start = (id: 'uppsala' | 'freiburg') => network.startNode(id, DEMO_INSTITUTIONS[id]);

    beforeAll(async () => {
      await once(site.listen(0, HOST), 'listening');
      base = `http://${HOST}:${(site.address() as AddressInfo).port}`;
      signed = `${base}/reads.txt?X-Amz-Signature=${SECRET}`;
      await Promise.all([network.startCoordinator(), start('uppsala'), start('freiburg')]);
      ada = await UpgradeTestUser.signUp('ada', network.node('uppsala').ready.url);
      bea = await UpgradeTestUser.signUp('bea', network.node('freiburg').ready.url);
      history = (await post('/api/histories', { name: 'links' })).id;
    });

    it('work on a standalone node, where their owner sees them, but not in names', async () => {
      deferred = await fetchUrl({ url: signed, ext: 'txt', deferred: true });
      expect(await read(await fetchUrl({ url: `${base.replace('//', `//ada:${SECRET}@`)}/a.txt` }))).toBe(CONTENT);
      const pasted = await ada.script.runTool(history, 'upload1', { 'files_0|url_paste': signed });
      expect(await read(pasted.outputs[0]?.id)).toBe(CONTENT);
      expect(await get(`/api/datasets/${pasted.outputs[0]?.id}`)).toMatchObject({
        name: `${base}/reads.txt`,
        sources: [{ source_uri: signed }],
      });
      const elements = [{ src: 'url', url: signed, name: 'element', deferred: true }];
      const list = { destination: { type: 'hdca' }, collection_type: 'list', elements };
      await post('/api/tools/fetch', { history_id: history, targets: [list] });
      const targets = toTargets({ url: `${base}/b.txt`, headers: { Authorization: SECRET } });
      landing = (await post('/api/data_landings', { request_state: { targets } })).uuid;
      await post(`/api/tool_landings/${landing}/claim`, {});
      const { id } = await ada.script.importWorkflow({
        class: 'GalaxyWorkflow',
        inputs: { text: { type: 'data', default: { class: 'File', location: signed } }, pattern: 'string' },
        steps: {
          wait: { type: 'pause', in: { input: 'text' } },
          select: { tool_id: 'Grep1', in: { input: 'wait/output', pattern: 'pattern' }, state: { invert: '-v' } },
        },
      });
      workflow = id;
      invocation = (await ada.script.runWorkflow(workflow, history, { pattern: signed })).id;
      await eventually('the uploads have ended', async () =>
        (await get<Item[]>('/api/jobs')).every(({ state }) => state === 'ok'),
      );
    });

    it('outlive a crash during a download', async () => {
      const asked = once(site, 'request');
      const id = await fetchUrl({ url: `${base}/slow.txt`, headers: { Authorization: SECRET } });
      await asked;
      await network.node('uppsala').program.killGroup();
      slowFile.end();
      await start('uppsala');
      expect(await read(id)).toBe(CONTENT);
      slowFile = createDeferred();
    });

    it('are reported to their owner if version 0.3.0 stored them', async () => {
      const { id } = await post('/api/histories', { name: 'in clear' }, bea);
      const targets = toTargets({ url: `${base}/c.txt?token=OfBea` });
      const { outputs } = await post('/api/tools/fetch', { history_id: id, targets }, bea);
      await bea.script.waitForDataset(outputs[0]?.id ?? '', PROCESS_HANG_MS);
      await network.node('freiburg').program.stop();
      old.clear();
      bea = new UpgradeTestUser('bea', bea.key, (await start('freiburg')).ready.url);
      await eventually('Bea is told', async () => (await listNotices(bea)).length === 1);
      expect(JSON.stringify(await listNotices(bea))).toContain(HOST);
      expect(JSON.stringify(await listNotices(bea))).not.toContain('OfBea');
    });

    it('move to another home during a download', async () => {
      await network.join('freiburg');
      await network.join('uppsala');
      const slow = await fetchUrl({ url: signed.replace('reads', 'slow'), ext: 'txt' });
      const waiting = (await ada.script.runTool(history, 'Grep1', select(slow))).outputs[0]?.id;
      ada = new UpgradeTestUser('ada', ada.key, network.networkUrl);
      const move = { login: 'ada', from: null, to: DEMO_INSTITUTIONS.freiburg.name };
      await eventually('Ada is moved', () => sendControlCommand(network.folderOf('coordinator'), 'rehome', move));
      const atFreiburg = new UpgradeTestUser('ada', ada.key, network.node('freiburg').ready.url);
      await eventually('Ada is served', () => atFreiburg.script.api(`/api/datasets/${deferred}`));
      slowFile.end();
      expect(await read(slow)).toBe(CONTENT);
      expect(await read(waiting)).toBe(CONTENT);
    });

    it('work at that home without the node that sealed them', async () => {
      await eventually(
        "Ada's files are safe",
        async () => (await network.node('uppsala').status()).copies.atRisk.objects === 0,
      );
      await network.node('uppsala').program.killGroup();
      await eventually('Ada is served', () => get(`/api/datasets/${deferred}`));
      const element = (await ada.script.contents(history)).find(({ name }) => name === 'element')?.id ?? '';
      for (const id of [deferred, element]) {
        expect(await get(`/api/datasets/${id}`)).toMatchObject({ sources: [{ source_uri: signed }] });
        expect(await read(await concatenate(id))).toBe(CONTENT);
      }
      const { request_json } = (await get(`/api/tool_landings/${landing}`)).request_state;
      const claimed = await post('/api/tools/fetch', { ...request_json, history_id: history });
      expect(await read(claimed.outputs[0]?.id)).toBe(CONTENT);
      await ada.script.answerPause(invocation, (await getStep(2))?.id ?? '');
      const job = await eventually('the step has a job', async () => (await getStep(3))?.jobs[0]?.id);
      expect(JSON.stringify(await get(`/api/jobs/${job}`))).toContain(signed);
      // A running job has its parameters in its folder.
      await eventually('the job has ended', async () =>
        /"state":"(ok|error)"/.test(JSON.stringify(await get(`/api/jobs/${job}`))),
      );
      const jobs = join(network.folderOf('freiburg'), 'jobs');
      await eventually('its folder is gone', () => !readdirSync(jobs).some((name) => name.startsWith(job)));
      expect(await get(`/api/workflows/${workflow}/download`).then(JSON.stringify)).toContain(signed);
      expect(await listNotices(ada)).toEqual([]);
    });

    it('are in no database, file or log', async () => {
      await network.node('freiburg').program.stop();
      await network.coordinator?.stop();
      for (const id of ['uppsala', 'freiburg', 'coordinator']) {
        const rows = Object.entries(await readAllStoreRows(network.folderOf(id)));
        const having = (text: string) => rows.filter(([, row]) => Buffer.from(row, 'base64').includes(text));
        expect(having('secret.sealed'), id).not.toEqual([]);
        expect(having(SECRET).map(([key]) => `${id} ${key}`)).toEqual([]);
      }
      const files = readdirSync(scratch.path, { recursive: true, withFileTypes: true }).filter((one) => one.isFile());
      const paths = files.map(({ parentPath, name }) => join(parentPath, name));
      expect(paths.filter((path) => readFileSync(path).includes(SECRET))).toEqual([]);
    });
  },
);
