/** An analysis keeps its jobs through copies, imports by a user of another node, and archives. */

import { gunzipSync } from 'node:zlib';
import { afterAll, beforeAll, expect, it } from 'vitest';
import { getLoopbackAddress } from '../../bin/demo/loopback.js';
import { DemoNetwork } from '../../bin/demo/network.js';
import { SimulatedUser } from '../../bin/demo/simulated-user.js';
import { killAllPrograms, scratchFolder } from '../support/processes.js';
import { CHEAP_HASHING_SETTING, eventually, signUpTestUser } from '../support/stand-alone.js';

/** Names of the string fields that these tests read from API responses. */
type StringField =
  | 'id'
  | 'name'
  | 'label'
  | 'state'
  | 'type'
  | 'tool_id'
  | 'step_type'
  | 'output_name'
  | 'creating_job'
  | 'history_content_type'
  | 'storage_request_id'
  | 'external_download_permanent_url';
type ListField = 'jobs' | 'outputs' | 'elements' | 'implicit_collections' | 'output_collections';
interface Json extends Record<StringField, string>, Record<ListField, [Json, ...Json[]]> {
  visible: boolean;
  errors: object;
  steps: Record<string, Json>;
  input_connections: Record<string, Json | Json[]>;
}
interface UserHistory {
  user: SimulatedUser;
  history: string;
}

const scratch = scratchFolder('galaxy-provenance-');
const network = new DemoNetwork({
  folder: scratch.path,
  logLevel: 'warn',
  port: 0,
  nodeArguments: ['--set', CHEAP_HASHING_SETTING],
});
let ana: SimulatedUser;
let bob: SimulatedUser;
let original: UserHistory;

const get = <T = Json>(user: SimulatedUser, path: string) => user.api<T>(`/api/${path}`);
const post = (user: SimulatedUser, path: string, json: object) =>
  user.api<Json>(`/api/${path}`, { method: 'POST', json });
const put = (user: SimulatedUser, path: string, json = {}) => user.api<Json>(`/api/${path}`, { method: 'PUT', json });
const contents = ({ user, history }: UserHistory): Promise<Json[]> =>
  get(user, `histories/${history}/contents?v=dev&view=detailed&order=hid-asc`);
const empty = async (user: SimulatedUser) => ({ user, history: (await post(user, 'histories', { name: 'Study' })).id });
const other = (user: SimulatedUser) => (user === ana ? bob : ana);
const hda = ({ id }: { id: string }) => ({ src: 'hda', id });
const hdca = ({ id }: { id: string }) => ({ src: 'hdca', id });
const over = (list: Json, type?: string) => ({ batch: true, values: [{ ...hdca(list), map_over_type: type }] });

async function byName(place: UserHistory) {
  const named = (await contents(place)).map((one) => [one.name, one]);
  return Object.fromEntries(named) as Record<'a' | 'b' | 'samples' | 'all' | 'result', Json>;
}

async function upload({ user, history }: UserHistory, name: string) {
  return user.waitForDataset((await user.paste(history, `${name}\n`, { name })).id);
}

async function run({ user, history }: UserHistory, tool_id: string, inputs: object) {
  const response = await post(user, 'tools', { history_id: history, tool_id, inputs });
  for (const { id } of response.jobs)
    await eventually(tool_id, async () => (await get(user, `jobs/${id}`)).state === 'ok');
  return response;
}

async function publish({ user, history }: UserHistory) {
  await put(user, `histories/${history}/publish`);
  await eventually('the other node sees the history', () => get(other(user), `histories/${history}`));
}

async function importArchive(user: SimulatedUser, bytes: Buffer): Promise<UserHistory> {
  const store_content_uri = `base64://${bytes.toString('base64')}`;
  return { user, history: (await post(user, 'histories/from_store', { store_content_uri })).id };
}

async function download({ user, history }: UserHistory, reader = user) {
  const link = new URL((await put(user, `histories/${history}/exports`)).external_download_permanent_url);
  return reader.fetch(link.pathname + link.search);
}

async function copyItems(from: UserHistory, user: SimulatedUser): Promise<UserHistory> {
  const to = await empty(user);
  // Copy in reverse order, so that outputs are copied before their inputs.
  for (const { id, visible, history_content_type: type } of (await contents(from)).reverse()) {
    const source = type === 'dataset' ? 'hda' : 'hdca';
    if (visible) await post(user, `histories/${to.history}/contents`, { type, source, content: id });
  }
  return to;
}

const copy = async (from: UserHistory, user = from.user) => ({
  user,
  history: (await post(user, 'histories', { history_id: from.history })).id,
});
const transfers: Record<string, (from: UserHistory) => Promise<UserHistory>> = {
  copy,
  items: (from) => copyItems(from, from.user),
  archive: async (from) => importArchive(from.user, (await download(from)).body),
  share: (from) => publish(from).then(() => copy(from, other(from.user))),
  'shared items': (from) => publish(from).then(() => copyItems(from, other(from.user))),
  async link(from) {
    await publish(from);
    return importArchive(
      other(from.user),
      (await download(from, new SimulatedUser(network.node('south').ready.url))).body,
    );
  },
};

/** Extracts every step, and returns the workflow with its connections. */
async function extract({ user, history }: UserHistory) {
  const rows: Json[] = (await get(user, `histories/${history}/extraction_summary`)).jobs;
  const of = (type: string) => rows.filter(({ step_type }) => step_type === type);
  const { id } = await post(user, 'workflows/extract', {
    workflow_name: 'Extracted',
    job_ids: of('tool').map((row) => row.id),
    hda_ids: of('input_dataset').map(({ outputs }) => outputs[0].id),
    hdca_ids: of('input_collection').map(({ outputs }) => outputs[0].id),
  });
  const { steps } = await get(user, `workflows/${id}/download`);
  const source = (from: Json) => steps[from.id]?.label ?? `${steps[from.id]?.tool_id}/${from.output_name}`;
  const tools = Object.values<Json>(steps).filter(({ type }) => type === 'tool');
  const connections = tools.map(
    (step) => `${step.tool_id} < ${Object.values(step.input_connections).flat().map(source).sort()}`,
  );
  return { id, connections: connections.sort() };
}

const CONNECTIONS = [
  '__FLATTEN__ < __ZIP_COLLECTION__/output',
  '__UNZIP_COLLECTION__ < __ZIP_COLLECTION__/output',
  '__ZIP_COLLECTION__ < cat1/out_file1,samples',
  'addValue < cat_list/out_file1',
  'cat1 < a,samples',
  'cat_list < __FLATTEN__/output',
];

beforeAll(async () => {
  await network.startCoordinator();
  for (const [id, address] of [
    ['north', getLoopbackAddress(1, 171)],
    ['south', getLoopbackAddress(1, 172)],
  ] as const) {
    await network.startNode(id, { name: id, at: '59,17', address });
    await network.join(id);
  }
  ana = (await signUpTestUser(network.node('north').ready.url, 'ana')).visitor;
  bob = (await signUpTestUser(network.node('south').ready.url, 'bob')).visitor;
  original = await empty(ana);
  const [a, b] = [await upload(original, 'a'), await upload(original, 'b')];
  const sheet = await post(ana, 'dataset_collections', {
    history_id: original.history,
    name: 'samples',
    collection_type: 'sample_sheet',
    element_identifiers: [
      { name: 'x', ...hda(a) },
      { name: 'y', ...hda(b) },
    ],
    column_definitions: [{ name: 'condition', type: 'string', optional: false }],
    rows: { x: ['wt'], y: ['ko'] },
  });
  const [joined] = (await run(original, 'cat1', { input1: over(sheet), 'queries_0|input2': hda(a) }))
    .implicit_collections;
  const [pairs] = (
    await run(original, '__ZIP_COLLECTION__', { input_forward: over(sheet), input_reverse: over(joined) })
  ).implicit_collections;
  await run(original, '__UNZIP_COLLECTION__', { input: over(pairs, 'paired') });
  const [flat] = (await run(original, '__FLATTEN__', { input: hdca(pairs) })).output_collections;
  const [all] = (await run(original, 'cat_list', { input1: hdca(flat) })).outputs;
  const [result] = (await run(original, 'addValue', { input: hda(all), exp: '1.10' })).outputs;
  await put(ana, `histories/${original.history}/contents/${all.id}`, { name: 'all' });
  await put(ana, `histories/${original.history}/contents/${result.id}`, { name: 'result' });
});

afterAll(async () => {
  await killAllPrograms();
  scratch.remove();
});

it.each([
  // The first chains must run while the original history is still private.
  'copy, share',
  'copy, link',
  'items, share, archive',
  'archive, copy, archive',
  'copy',
  'items',
  'share',
  'shared items',
  'shared items, share',
  'share, copy, link',
])('jobs, steps and sample sheets survive: %s', async (chain) => {
  let place = original;
  for (const transfer of chain.split(', ')) place = await transfers[transfer]!(place);
  const { user, history } = place;
  expect((await extract(place)).connections).toEqual(CONNECTIONS);
  const { samples, all, result } = await byName(place);
  expect((await get(user, `dataset_collections/${samples.id}`)).elements).toMatchObject([
    { columns: ['wt'] },
    { columns: ['ko'] },
  ]);
  expect(await get(user, `histories/${history}/contents/${result.id}/provenance?follow=true`)).toMatchObject({
    job_id: result.creating_job,
    parameters: { input: { tool_id: 'cat_list' } },
  });
  await user.fetch(`/history/set_as_current?id=${history}`);
  expect(await get(user, `jobs/${result.creating_job}/build_for_rerun`)).toMatchObject({
    history_id: history,
    state_inputs: { exp: '1.10', input: { values: [{ id: all.id }] } },
  });
});

it('a workflow from a colleague’s copy repeats the result after the original is purged, and survives as an RO-Crate', async () => {
  const source = await transfers.archive!(original);
  const place = await transfers.share!(source);
  await ana.api(`/api/histories/${source.history}?purge=true`, { method: 'DELETE' });
  const { a, b, samples } = await byName(place);
  const target = await empty(bob);
  const { id } = await post(bob, `workflows/${(await extract(place)).id}/invocations`, {
    history_id: target.history,
    inputs_by: 'name',
    inputs: { a: hda(a), b: hda(b), samples: hdca(samples) },
  });
  await eventually('the run', async () => (await get(bob, `invocations/${id}`)).state === 'completed');
  const [job] = await get<[Json]>(bob, `jobs?history_id=${target.history}&tool_id=addValue`);
  const result = await bob.waitForDataset(
    (await get<[{ dataset: Json }]>(bob, `jobs/${job.id}/outputs`))[0].dataset.id,
  );
  expect(String((await bob.fetch(`/api/datasets/${result.id}/display`)).body)).toBe(
    [...'aaabba'].map((line) => `${line}\t1.10\n`).join(''),
  );

  const prepared = await post(bob, `invocations/${id}/prepare_store_download`, { model_store_format: 'rocrate.zip' });
  const crate = (await bob.fetch(`/api/short_term_storage/${prepared.storage_request_id}`)).body;
  const imported = await empty(ana);
  await post(ana, 'invocations/from_store', {
    history_id: imported.history,
    store_content_uri: `base64://${crate.toString('base64')}`,
  });
  expect((await extract(imported)).connections).toEqual(CONNECTIONS);
});

it('a job that read one element is not connected to the whole collection', async () => {
  const place = await copy(original);
  const element = (await contents(place)).find(({ visible }) => !visible);
  await run(place, 'wc_gnu', { input1: hda(element!) });
  expect((await extract(place)).connections).toEqual([...CONNECTIONS, 'wc_gnu < ']);
});

it('a hidden intermediate result keeps its step in an archive, without its content', async () => {
  const place = await copy(original);
  const all = async (where: UserHistory) => (await byName(where)).all;
  await put(ana, `histories/${place.history}/contents/${(await all(place)).id}`, { visible: false });
  const imported = await transfers.archive!(place);
  expect((await extract(imported)).connections).toEqual(CONNECTIONS);
  expect(await all(imported)).toMatchObject({ state: 'discarded', visible: false });
});

it('a reader learns nothing of a private input', async () => {
  const secret = await upload(await empty(ana), 'patient7');
  const place = await empty(ana);
  const open = await upload(place, 'open');
  const { jobs, outputs } = await run(place, 'wc_gnu', { input1: { ...hda(secret), element_identifier: 'patient7' } });
  const imported = await transfers.share!(place);
  const copied = (await contents(imported)).at(-1);
  const responses = [await get(bob, `histories/${place.history}/contents/${outputs[0].id}/provenance?follow=true`)];
  for (const job of [jobs[0].id, copied?.creating_job]) {
    for (const path of ['?full=true', '/inputs', '/parameters_display', '/build_for_rerun'])
      responses.push(await get(bob, `jobs/${job}${path}`));
    expect(responses.at(-1)?.errors).toHaveProperty('input1');
  }
  const everything = JSON.stringify(responses) + gunzipSync((await download(place, bob)).body);
  expect(everything).toContain(open.id);
  expect(everything).not.toMatch(new RegExp(`patient7|${secret.id}|"command_line":"[^"]`));
});

it('an export has no console output of a deleted result', async () => {
  const place = await empty(ana);
  const { outputs } = await run(place, 'random_lines1', { input: hda(await upload(place, 'a')), num_lines: 1 });
  const exported = async () => String(gunzipSync((await download(place)).body));
  expect(await exported()).toContain('Kept 1 of 1');
  await put(ana, `histories/${place.history}/contents/${outputs[0].id}`, { deleted: true });
  expect(await exported()).not.toContain('Kept 1 of 1');
});
