/**
 * Datasets of every origin show their peeks at any node, and leave no content on any disk after a purge and its grace
 * period. The tests use real processes, and build on each other.
 */

import { mkdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { gzipSync } from 'node:zlib';
import { afterAll, beforeAll, expect, it } from 'vitest';
import { DEMO_COORDINATOR_ADDRESS, DEMO_INSTITUTIONS, DemoNetwork } from '../../bin/demo/network.js';
import type { SimulatedUser } from '../../bin/demo/simulated-user.js';
import { DAY_MS } from '../../protocol/deletion/decision.js';
import type { BlobGarbageCollectionStatus } from '../../protocol/deletion/deletion.js';
import { sendControlCommand } from '../../protocol/runtime/control.js';
import { createErasureTestUser, type ErasureTestUser, uploadTextAndWait } from '../support/erased-user.js';
import { killAllPrograms, scratchFolder } from '../support/processes.js';
import { CHEAP_HASHING_SETTING, eventually, verifyTestUser } from '../support/stand-alone.js';
import { buildTarArchive } from '../support/tar.js';
import { findTextsInDataFolder, findTextsInFiles } from '../support/traces.js';
import { createDatasetFromUpload, tusCreate, tusSend } from '../support/tus.js';

const CONTENT = 'XQJVKZPW';
const LARGE_ONLY = 'WZKPVQXJ';
const UNPURGED = 'BVKWQJZX';
/** One sequence whose name is `CONTENT`. */
const BZIP2_FASTA = Buffer.from(
  'QlpoOTFBWSZTWYtfz+cAAAFOAAAQAAEomGXQIAAxAAAKaYmGmlD3GewTYOHRdyRThQkItfz+cA==',
  'base64',
);
const HOLDERS = ['coordinator', 'uppsala', 'freiburg'];

const TOOL = `<tool id="split" name="Split" version="1" profile="22.05">
  <command>mkdir parts; sed 's/^/$tag /' '$input' | tee parts/one > '$out'; test '$tag' != failing</command>
  <inputs><param name="input" type="data" format="txt"/><param name="tag" type="text"/></inputs>
  <outputs>
    <data name="out" format="txt"/>
    <collection name="parts" type="list"><discover_datasets pattern="__name__" directory="parts" format="txt"/></collection>
  </outputs>
</tool>`;

/**
 * Returns a script that advances a program's clock, and shortens the minutes between the steps of a sweep. A sweep that
 * a member delays is repeated after multiples of 64 minutes from its fifth retry on, which a busy machine reaches.
 */
const buildClockScript = (days: number) => `const [now, after] = [Date.now, setTimeout];
Date.now = () => now() + ${days * DAY_MS};
const shorten = (ms) => (ms <= 29000 ? ms : ms < 3600000 ? 3000 : ms % 3840000 === 0 ? 20000 : ms);
globalThis.setTimeout = (run, ms, ...rest) => after(run, shorten(ms), ...rest);`;

const scratch = scratchFolder('galaxy-purge-');
const [tools, runs] = [join(scratch.path, 'tools'), join(scratch.path, 'runs')];
const set = (...options: string[]) => options.flatMap((option) => ['--set', option]);
let launcher: string[] = [];
const network = new DemoNetwork({
  ...{ folder: scratch.path, logLevel: 'debug', port: 0 },
  nodeArguments: set(CHEAP_HASHING_SETTING, `tools.folders=${JSON.stringify([tools])}`),
  machines: { address: DEMO_COORDINATOR_ADDRESS, launcher: () => launcher },
});
const SETTINGS = {
  uppsala: set('jobs.slots=1', 'jobs.offload=true', `uploads.fileSources=[{id: runs, label: Runs, folder: ${runs}}]`),
  // This node has no space for a replica of the large file.
  freiburg: set('jobs.lend=true', 'storage.capacityBytes=1000000'),
};
const start = (id: keyof typeof SETTINGS) => network.startNode(id, DEMO_INSTITUTIONS[id], SETTINGS[id]);
const startAll = () => Promise.all([network.startCoordinator(), start('uppsala'), start('freiburg')]);

let ada: ErasureTestUser;
let ben: ErasureTestUser;
let large: string;

async function createHistory(name: string): Promise<string> {
  const { id } = await ada.send('POST', '/api/histories', { name });
  await ada.send('PUT', `/api/histories/${id}/publish`);
  return id;
}

function listFinished(user: SimulatedUser, history: string, count: number) {
  return eventually(`${count} datasets are finished`, async () => {
    const path = `/api/histories/${history}/contents/datasets?v=dev&keys=peek`;
    const datasets = await user.api<{ id: string; name: string; state: string; peek: string }[]>(path);
    expect(datasets.map(({ state }) => state)).toEqual(Array(count).fill('ok'));
    return datasets;
  });
}

async function expectPeeks(user: SimulatedUser, history: string, count: number): Promise<void> {
  for (const { name, peek } of await listFinished(user, history, count)) expect(peek, name).toContain(CONTENT);
}

/** Starts all programs some days after the purge, and waits until each reports a sweep that no member delayed. */
async function sweepAfter(days: number): Promise<void> {
  const preload = join(scratch.path, 'clock.cjs');
  writeFileSync(preload, buildClockScript(days));
  launcher = ['env', `NODE_OPTIONS=--require=${preload}`];
  await startAll();
  for (const id of HOLDERS) {
    await eventually(`${id} has swept its files`, async () => {
      const status = await sendControlCommand(network.folderOf(id), 'status', {});
      const { deletion } = status as { deletion: BlobGarbageCollectionStatus };
      expect(deletion, JSON.stringify(deletion)).toMatchObject({
        heldUp: { objects: 0 },
        lookedAt: expect.any(Number),
        problem: null,
      });
      return true;
    });
  }
}

beforeAll(async () => {
  for (const folder of [tools, runs]) mkdirSync(folder);
  writeFileSync(join(tools, 'split.xml'), TOOL);
  writeFileSync(join(runs, 'linked.txt'), `${CONTENT} linked\n`);
  writeFileSync(join(runs, 'reads.fasta.gz'), gzipSync(`>${CONTENT}\nACGT\n`));
  writeFileSync(join(runs, 'reads.fasta.bz2'), BZIP2_FASTA);
  await startAll();
  await Promise.all([network.join('uppsala'), network.join('freiburg')]);
  ada = await createErasureTestUser(network.node('uppsala').ready.url, 'ada');
  await verifyTestUser(network.folderOf('uppsala'), 'ada');
  ben = await createErasureTestUser(network.node('freiburg').ready.url, 'ben');
  await uploadTextAndWait(ben, 'notes', UNPURGED);
});

afterAll(async () => {
  await killAllPrograms();
  scratch.remove();
});

it('shows the peeks of uploads, outputs, lent jobs, collection operations, copies and edits', async () => {
  const { visitor, history, send } = ada;
  const input = { src: 'hda', id: await uploadTextAndWait(ada, 'small', `1\t${CONTENT}\n`) };
  large = await uploadTextAndWait(ada, 'large', `${CONTENT}\n`.repeat(150_000) + LARGE_ONLY);
  const elements = [
    { src: 'url', url: 'gxfiles://runs/linked.txt', ext: 'txt', link_data_only: true },
    { src: 'url', url: 'gxfiles://runs/reads.fasta.gz', ext: 'fasta.gz' },
    { src: 'url', url: 'gxfiles://runs/reads.fasta.bz2', ext: 'fasta.bz2' },
  ];
  await send('POST', '/api/tools/fetch', {
    history_id: history,
    targets: [{ destination: { type: 'hdas' }, elements }],
  });
  await visitor.runTool(history, 'split', { input, tag: 'home' });
  await visitor.runTool(history, '__BUILD_LIST__', { 'datasets_0|input': input });
  const copy = await send('POST', `/api/histories/${history}/contents`, { source: 'hda', content: input.id });
  await send('PUT', `/api/histories/${history}/contents/${copy.id}`, { datatype: 'tabular' });
  await listFinished(visitor, history, 9);

  const sleep = { input1: input, sleep_time: 600 };
  const busy = await visitor.runTool(await createHistory('busy'), 'cat_data_and_sleep', sleep);
  const lent = await visitor.runTool(history, 'split', { input, tag: 'lent' });
  await expectPeeks(visitor, history, 11);
  expect((await visitor.api(`/api/jobs/${lent.jobs[0]?.id}`)).place).toContain('lent a job slot');
  await send('DELETE', `/api/jobs/${busy.jobs[0]?.id}`);
});

it('shows those of a resumable upload, an implicit conversion, a failed job and a library dataset', async () => {
  const { visitor, send } = ada;
  const history = await createHistory('more');
  const bytes = gzipSync(`>${CONTENT} resumed\nACGT\n`);
  const upload = await tusCreate(visitor, bytes.length);
  await tusSend(visitor, upload, 0, bytes);
  const id = await createDatasetFromUpload(visitor, history, upload);
  await listFinished(visitor, history, 1);
  const converted = await visitor.api<{ id: string }>(`/api/datasets/${id}/converted/fasta`);
  await expectPeeks(visitor, history, 2);

  const { outputs } = await visitor.runTool(history, 'split', {
    input: { src: 'hda', id: converted.id },
    tag: 'failing',
  });
  const showOutput = () => visitor.api(`/api/datasets/${outputs[0]?.id}`);
  await eventually('the job has failed', async () => (await showOutput()).state === 'error');
  expect((await showOutput()).peek).toContain(CONTENT);

  const { email } = await visitor.api('/api/users/current');
  await sendControlCommand(network.folderOf('uppsala'), 'user-promote', { login: email, admin: true });
  const library = await send<{ id: string; root_folder_id: string }>('POST', '/api/libraries', { name: 'Reads' });
  const added = await send('POST', `/api/folders/${library.root_folder_id}/contents`, { from_hda_id: converted.id });
  const edited = await send<{ peek: string }>('PATCH', `/api/libraries/datasets/${added.id}`, { file_ext: 'txt' });
  expect(edited.peek).toContain(CONTENT);
  await send('DELETE', `/api/libraries/${library.id}/contents/${added.id}`, { purge: true });
});

it('takes the peek of an imported dataset from its file, and writes it to an exported archive', async () => {
  const attributes = { hid: 1, name: 'one', extension: 'txt', file_name: 'datasets/one.txt', peek: CONTENT };
  const archive = buildTarArchive([
    { path: 'history_attrs.txt', text: JSON.stringify({ name: 'archive' }) },
    { path: 'datasets_attrs.txt', text: JSON.stringify([attributes]) },
    { path: attributes.file_name, text: `${CONTENT}\n` },
  ]);
  const store = { store_content_uri: `base64://${archive.toString('base64')}`, model_store_format: 'tar' };
  const { id } = await ada.send('POST', '/api/histories/from_store', store);
  await expectPeeks(ada.visitor, id, 1);
  const prepared = await ada.send<{ storage_request_id: string }>(
    'POST',
    `/api/histories/${id}/prepare_store_download`,
    { model_store_format: 'tar' },
  );
  const { body } = await ada.visitor.fetch(`/api/short_term_storage/${prepared.storage_request_id}`);
  expect(String(body)).toContain(`"peek":"${CONTENT}"`);
});

it('shows them to a reader at another node, which does not fetch the large file', async () => {
  await ada.send('PUT', `/api/histories/${ada.history}/publish`);
  await expectPeeks(ben.visitor, ada.history, 11);
  expect(findTextsInFiles(join(network.folderOf('freiburg'), 'blobs'), [LARGE_ONLY])).toEqual([]);
});

it('shows the peek of a file that only the repository can supply', async () => {
  const history = await createHistory('copies');
  await ada.send('POST', `/api/histories/${history}/contents`, { source: 'hda', content: large });
  await eventually(
    'the reader has the history',
    async () => (await ben.visitor.api(`/api/histories/${history}`)).count === 1,
  );
  await network.node('uppsala').program.stop();
  await expectPeeks(ben.visitor, history, 1);
  await start('uppsala');
});

it('shows them after a move', async () => {
  // A restart empties the cache.
  await network.node('freiburg').program.stop();
  await start('freiburg');
  const move = { login: 'ada', from: null, to: DEMO_INSTITUTIONS.freiburg.name };
  await eventually('the account has moved', async () => {
    await sendControlCommand(network.folderOf('coordinator'), 'rehome', move);
    await ada.visitor.followHome(network.networkUrl, ada.id);
    return String((await ada.visitor.fetch('/api/users/current')).headers['x-galaxy-node']).includes(move.to);
  });
  await expectPeeks(ada.visitor, ada.history, 11);
});

it('leaves the content in no file and no row after a purge and its grace period', async () => {
  for (const { id } of await ada.visitor.api<{ id: string }[]>('/api/histories'))
    await ada.send('DELETE', `/api/histories/${id}`, { purge: true });
  expect((await ada.visitor.api(`/api/datasets/${large}`)).peek).not.toContain(CONTENT);
  await network.stop(60_000);
  for (const id of HOLDERS) expect(await findTextsInDataFolder(network.folderOf(id), [CONTENT]), id).not.toEqual([]);

  // Until its next daily sweep, a home node still confirms the copies, which restarts their grace period.
  await sweepAfter(1);
  await network.stop(60_000);
  await sweepAfter(32);
  await killAllPrograms();
  for (const id of [...HOLDERS, 'logs'])
    expect.soft(await findTextsInDataFolder(network.folderOf(id), [CONTENT]), id).toEqual([]);
  expect(await findTextsInDataFolder(network.folderOf('coordinator'), [UNPURGED])).not.toEqual([]);
});
