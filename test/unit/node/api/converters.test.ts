/** Tests listing datatype converters and converting datasets on request. */
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, describe, expect, it, vi } from 'vitest';
import { accountErrors } from '../../../../node/accounts/errors.js';
import { ArchiveOmissions } from '../../../../node/data/exports/omissions.js';
import { planArchiveMembers } from '../../../../node/data/model-store/export.js';
import type { HistoryRecord } from '../../../../protocol/account/records.js';
import { closeTestApis } from '../../../fixtures/node/api/data-api.js';
import { openToolApi } from './tool-api.js';

const CONVERTER = `<tool id="csv_to_tabular" name="CSV to tabular" version="1" profile="23.0"><command>true</command>
    <inputs><param name="input1" type="data" format="csv"/></inputs>
    <outputs><data name="output1" format="tabular"/></outputs></tool>`;

let folder: string;

beforeEach(() => {
  folder = mkdtempSync(join(tmpdir(), 'galaxy-converters-'));
});

afterEach(async () => {
  await closeTestApis();
  rmSync(folder, { recursive: true, force: true });
});

it('lists all converters and those suitable for a collection, and runs one over the collection', async () => {
  writeFileSync(join(folder, 'csv_to_tabular.xml'), CONVERTER);
  const api = await openToolApi(folder);
  const { user } = api;
  const [ana, bob] = [await user('ana'), await user('bob')];
  const known = { source: 'csv', target: 'tabular', tool_id: 'csv_to_tabular' };
  expect((await ana.get('/api/datatypes/converters')).body).toContainEqual(known);

  const history_id = (await ana.post('/api/histories', {})).body.id as string;
  const paste = async (file_type: string) =>
    (await ana.paste(history_id, 'a,b\n1,2\n', { file_type })).body.outputs[0].id as string;
  const list = async (...ids: string[]) => {
    const element_identifiers = ids.map((id) => ({ name: id, src: 'hda', id }));
    const body = { collection_type: 'list', name: 'all', history_id, element_identifiers };
    return (await ana.post('/api/dataset_collections', body)).body.id as string;
  };
  const [one, two, other] = [await paste('csv'), await paste('csv'), await paste('fasta')];
  const getSuitable = async (id: string) => (await ana.get(`/api/dataset_collections/${id}/suitable_converters`)).body;
  const both = await list(one, two);
  expect(await getSuitable(both)).toEqual([
    { tool_id: 'csv_to_tabular', name: 'CSV to tabular', original_type: 'csv', target_type: 'tabular' },
  ]);
  expect(await getSuitable(await list(one, other))).toEqual([]);

  const payload = { src: 'hdca', id: both, source_type: 'csv', target_type: 'tabular', history_id };
  const created = await ana.post('/api/tools/csv_to_tabular/convert', payload);
  expect(created.body).toMatchObject({
    jobs: [{}, {}],
    implicit_collections: [{ element_count: 2 }],
  });
  expect(created.body.implicit_collections[0].name).toBe('all as tabular');
  expect(await bob.post('/api/tools/csv_to_tabular/convert', payload)).toMatchObject({ status: 404 });
  expect(await ana.post('/api/tools/csv_to_tabular/convert', { src: 'hda' })).toMatchObject({ status: 400 });
});

it("offers a CSV file in the run form of a workflow that reads a table, as the tool's own form does", async () => {
  writeFileSync(join(folder, 'csv_to_tabular.xml'), CONVERTER);
  writeFileSync(
    join(folder, 'reader.xml'),
    CONVERTER.replace('csv_to_tabular', 'reader').replace('"csv"', '"tabular"'),
  );
  const ana = await (await openToolApi(folder)).user('ana');
  const history = (await ana.post('/api/histories', {})).body.id;
  const { id, name } = (await ana.paste(history, 'a,b\n1,2\n', { file_type: 'csv' })).body.outputs[0];
  const steps = [{ tool_id: 'reader', in: { input1: 'table' } }];
  const workflow = { class: 'GalaxyWorkflow', inputs: { table: 'data' }, steps };
  const stored = (await ana.post('/api/workflows', { workflow })).body.id;
  const form = (await ana.get(`/api/workflows/${stored}/download?style=run&history_id=${history}`)).body;
  expect(form.steps[0]).toMatchObject({ inputs: [{ options: { hda: [{ id, name: `${name} (as tabular)` }] } }] });
  // When the user types, the client searches the history for these datatypes.
  const searching = (extensions: unknown) => ({ inputs: [{ acceptable_extensions: extensions }] });
  expect(form.steps[0]).toMatchObject(searching(expect.arrayContaining(['tabular', 'bed', 'csv'])));
  expect(form.steps[0]).toMatchObject(searching(expect.not.arrayContaining(['bam'])));
});

it("converts a dataset on its edit page like any job, for the dataset's owner", async () => {
  writeFileSync(join(folder, 'csv_to_tabular.xml'), CONVERTER);
  const api = await openToolApi(folder);
  const { user, jobs } = api;
  const [ana, bob] = [await user('ana'), await user('bob')];
  const history = (await ana.post('/api/histories', {})).body.id;
  const id = (await ana.paste(history, 'a,b\n', { file_type: 'csv' })).body.outputs[0].id;
  await ana.put(`/api/histories/${history}/publish`);
  const form = `/dataset/get_edit?dataset_id=${id}`;
  expect((await ana.get(form)).body).toMatchObject({
    conversion_disable: false,
    conversion_inputs: [{ name: 'target_type', options: [["tabular (using 'CSV to tabular')", 'tabular']] }],
  });
  const convert = (by = ana, target_type = 'tabular') =>
    by.put('/dataset/set_edit', { dataset_id: id, operation: 'conversion', target_type });
  const rejection = (text: string) => ({ status: 'danger', message: expect.stringContaining(text) });
  expect((await convert()).body.status).toBe('success');
  expect((await convert(bob)).status).toBe(404);
  expect((await convert(ana, 'bam')).body).toEqual(rejection('the available conversions are tabular'));
  vi.spyOn(jobs, 'submit').mockRejectedValueOnce(accountErrors('over-quota', { used: '2 GB', limit: '1 GB' }));
  expect((await convert()).body).toEqual(rejection('quota'));
  await ana.put(`/api/histories/${history}/contents/${id}`, { deleted: true });
  expect((await convert()).body).toEqual(rejection('deleted'));
  expect((await ana.get(`/api/histories/${history}/contents`)).body).toMatchObject([
    { extension: 'csv' },
    { extension: 'tabular', visible: true },
  ]);
});

it("gives the pencil's finished conversion the roles that its source gains", async () => {
  writeFileSync(join(folder, 'csv_to_tabular.xml'), CONVERTER);
  const { user, jobs } = await openToolApi(folder);
  const [ana, bob] = [await user('ana'), await user('bob')];
  const history = (await ana.post('/api/histories', {})).body.id;
  const id = (await ana.paste(history, 'a,b\n', { file_type: 'csv' })).body.outputs[0].id;
  await ana.put(`/api/histories/${history}/publish`);
  await ana.put('/dataset/set_edit', { dataset_id: id, operation: 'conversion', target_type: 'tabular' });
  const converted = `/api/datasets/${(await ana.get(`/api/histories/${history}/contents`)).body[1].id}`;
  await jobs.finish(ana.account, (await ana.get(converted)).body.creating_job, { output1: 'a\tb\n' });
  expect((await bob.get(`${converted}/display`)).status).toBe(200);
  await ana.put(`/api/datasets/${id}/permissions`, { action: 'make_private' });
  expect((await bob.get(`${converted}/display`)).status).toBe(403);
});

it.each([
  ['the node', false],
  ['the user', true],
])('a conversion of a deleted dataset that %s has hidden is a loss for an archive: %s', async (_, isByUser) => {
  writeFileSync(join(folder, 'csv_to_tabular.xml'), CONVERTER);
  const { user, jobs, core, datasets } = await openToolApi(folder);
  const ana = await user('ana');
  const history = (await ana.post('/api/histories', {})).body.id;
  const contents = `/api/histories/${history}/contents`;
  const id = (await ana.paste(history, 'a,b\n', { file_type: 'csv' })).body.outputs[0].id;
  if (isByUser) await ana.put('/dataset/set_edit', { dataset_id: id, operation: 'conversion', target_type: 'tabular' });
  else await ana.get(`/api/datasets/${id}/converted/tabular`);
  const converted = (await ana.get(contents)).body[1].id;
  await jobs.finish(ana.account, (await ana.get(`${contents}/${converted}`)).body.creating_job, { output1: 'a\tb\n' });
  if (isByUser) await ana.put(`${contents}/${converted}`, { visible: false });
  await ana.delete(`${contents}/${id}`);
  const view = await core.log.view(ana.account);
  const facts = (one: string) => datasets.get(view, one);
  const omissions = new ArchiveOmissions({ ignoresErrors: false });
  const options = { includeFiles: true, includeDeleted: false, includeHidden: false, omissions, places: undefined };
  await planArchiveMembers(
    datasets,
    view,
    view.get('history', history) as HistoryRecord,
    [id, converted].map(facts),
    facts,
    options,
  );
  expect(omissions.isLossy).toBe(isByUser);
});

it('converts a dataset to another datatype once, and again after an edit', async () => {
  writeFileSync(join(folder, 'csv_to_tabular.xml'), CONVERTER);
  const { user, jobs } = await openToolApi(folder);
  const [ana, bob] = [await user('ana'), await user('bob')];
  const history = (await ana.post('/api/histories', {})).body.id;
  const id = (await ana.paste(history, 'a,b\n', { file_type: 'csv' })).body.outputs[0].id;
  const url = `/api/datasets/${id}/converted`;
  await ana.put(`/api/histories/${history}/publish`);
  expect((await ana.get(url)).body).toEqual({});
  expect((await bob.get(`${url}/tabular`)).status).toBe(403);
  const [converted, concurrent] = await Promise.all([ana.get(`${url}/tabular`), ana.get(`${url}/tabular`)]);
  expect(concurrent.body.id).toBe(converted.body.id);
  expect(converted).toMatchObject({ status: 200, body: { extension: 'tabular', visible: false, state: 'new' } });
  expect((await ana.get(`${url}/tabular?keys=id`)).body).toEqual({ id: converted.body.id });
  expect((await ana.get(url)).body).toEqual({ tabular: converted.body.id });
  expect((await bob.get(`${url}/tabular`)).body.id).toBe(converted.body.id);
  const job = (await ana.get(`/api/datasets/${converted.body.id}`)).body.creating_job;
  await jobs.finish(ana.account, job, {}, { message: 'It is no table.' });
  expect((await ana.get(`${url}/tabular`)).body.id).not.toBe(converted.body.id);
  const getId = async () => (await ana.get(`${url}/tabular`)).body.id;
  const before = await getId();
  await ana.put(`/api/histories/${history}/contents/${id}`, { metadata: { comment_lines: 3 } });
  expect((await ana.get(url)).body).toEqual({});
  const edited = await getId();
  expect(edited).not.toBe(before);
  await ana.put(`/api/histories/${history}/contents/${id}`, { name: 'renamed' });
  expect(await getId()).toBe(edited);
  expect(await ana.get(`${url}/bam`)).toMatchObject({
    status: 400,
    body: { err_msg: expect.stringContaining('the available conversions are tabular') },
  });
});

describe("a hidden conversion at its source's purge", () => {
  async function convert() {
    writeFileSync(join(folder, 'csv_to_tabular.xml'), CONVERTER);
    const { core, user, jobs } = await openToolApi(folder);
    const ana = await user('ana');
    const [history, other] = [
      (await ana.post('/api/histories', {})).body.id,
      (await ana.post('/api/histories', {})).body.id,
    ];
    const contents = `/api/histories/${history}/contents`;
    const id = (await ana.paste(history, 'a,b\n', { file_type: 'csv' })).body.outputs[0].id;
    // An earlier purge has scanned the history before the conversion exists.
    await ana.delete(`${contents}/${(await ana.paste(history, 'c\n')).body.outputs[0].id}?purge=true`);
    const { id: conversion, creating_job: job } = (await ana.get(`/api/datasets/${id}/converted/tabular`)).body;
    await jobs.finish(ana.account, job, { output1: 'a\tb\n' });
    const collect = async (element: string) => {
      const element_identifiers = [{ name: 'a', src: 'hda', id: element }];
      const list = {
        collection_type: 'list',
        name: 'all',
        history_id: history,
        copy_elements: false,
        element_identifiers,
      };
      return (await ana.post('/api/dataset_collections', list)).body.id;
    };
    const isPurged = async () => ((await ana.get(`/api/datasets/${conversion}`)).body as { purged?: boolean }).purged;
    return { ana, core, jobs, history, other, contents, id, conversion, collect, isPurged };
  }
  type Converted = Awaited<ReturnType<typeof convert>>;

  it.each<[string, (converted: Converted) => Promise<unknown>]>([
    ['alone', ({ ana, contents, id }) => ana.delete(`${contents}/${id}?purge=true`)],
    [
      'in a selection',
      ({ ana, contents, id }) =>
        ana.put(`${contents}/bulk`, { operation: 'purge', items: [{ id, history_content_type: 'dataset' }] }),
    ],
    ['in a batch', ({ ana, id }) => ana.delete('/api/datasets', { purge: true, datasets: [{ id, src: 'hda' }] })],
    [
      'with a collection',
      async ({ ana, contents, id, collect }) =>
        ana.delete(`${contents}/dataset_collections/${await collect(id)}?purge=true`),
    ],
  ])('goes if the source is purged %s', async (_how, purge) => {
    const converted = await convert();
    await converted.ana.delete(`${converted.contents}/${converted.id}`);
    expect(await converted.isPurged()).toBe(false);
    await converted.ana.put(`${converted.contents}/${converted.id}`, { deleted: false });
    await purge(converted);
    expect(await converted.isPurged()).toBe(true);
  });

  it.each<[string, (converted: Converted) => Promise<unknown>]>([
    ['is in a collection', ({ collect, conversion }) => collect(conversion)],
    [
      'was ever shown',
      async ({ ana, contents, conversion }) => {
        for (const visible of [true, false]) await ana.put(`${contents}/${conversion}`, { visible });
      },
    ],
    [
      'is in a visualisation',
      ({ ana, conversion }) =>
        ana.post('/api/visualizations', { title: 'a', type: 'chart', config: { dataset_id: conversion } }),
    ],
  ])('stays if it %s', async (_how, use) => {
    const converted = await convert();
    await use(converted);
    expect((await converted.ana.delete(`${converted.contents}/${converted.id}?purge=true`)).body).toMatchObject({
      purged: true,
    });
    expect(await converted.isPurged()).toBe(false);
  });

  it("is not the converter's result that a workflow step hides", async () => {
    const { ana, jobs, history, contents, id, isPurged } = await convert();
    const step = {
      ...{ tool: 'csv_to_tabular', toolVersion: '1', history, state: { input1: { src: 'hda', id } } },
      inputs: { input1: [{ kind: 'dataset' as const, id }] },
      outputs: [{ name: 'output1', label: 'table', extension: 'tabular', hidden: true }],
    };
    await jobs.finish(ana.account, (await jobs.submit(ana.account, [step]))[0]?.job ?? '', { output1: 'a\tb\n' });
    await ana.delete(`${contents}/${id}?purge=true`);
    expect(await isPurged()).toBe(true);
    expect((await ana.get(`${contents}?v=dev&q=purged&qv=false`)).body).toMatchObject([{ name: 'table' }]);
  });

  it('is looked for once when the storage dashboard purges many datasets', async () => {
    const { ana, core, history, id, isPurged } = await convert();
    const item_ids = [id];
    for (const text of ['d\n', 'e\n']) item_ids.push((await ana.paste(history, text)).body.outputs[0].id);
    for (const one of item_ids) await ana.delete(`/api/datasets/${one}`);
    const append = vi.spyOn(core.log, 'append');
    expect((await ana.delete('/api/storage/datasets', { item_ids })).body).toMatchObject({ success_item_count: 3 });
    expect(append).toHaveBeenCalledOnce();
    expect(await isPurged()).toBe(true);
  });

  it('stays for a copy of the source, and goes with the last one', async () => {
    const { ana, other, contents, id, isPurged } = await convert();
    await ana.post(`/api/histories/${other}/contents`, { source: 'hda', content: id });
    await ana.delete(`${contents}/${id}?purge=true`);
    expect(await isPurged()).toBe(false);
    await ana.delete(`/api/histories/${other}?purge=true`);
    expect(await isPurged()).toBe(true);
  });
});
