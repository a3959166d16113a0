/** Checks how the histories, datasets and collections of a Galaxy server arrive, and who may then read them. */
import { rmSync } from 'node:fs';
import { afterEach, describe, expect, it } from 'vitest';
import { findRowsWithoutAccount } from '../../../../node/import/census.js';
import { readDatasetItems } from '../../../../node/import/records/dataset-rows.js';
import { GalaxyIdCipher } from '../../../../node/import/source/id-cipher.js';
import { createToolParameterDataLookup } from '../../../../node/jobs/submit/tool-context.js';
import { getEffectiveMetadata } from '../../../../node/toolbox/dataset-attributes.js';
import { listSelectableColumns } from '../../../../node/toolbox/parameters/column-choices.js';
import { getToolParameterDefault } from '../../../../node/toolbox/parameters/parameter-value.js';
import type { ToolInputDataset } from '../../../../node/toolbox/tool.js';
import { buildImportedAccountDraft, buildImportedServerDraft } from '../../../../protocol/account/kinds/imported.js';
import { closeTestApis } from '../../../fixtures/node/api/data-api.js';
import {
  HDA,
  HDCA,
  type HistoryServer,
  LDDA,
  openHistoryServer,
} from '../../../fixtures/node/import/history-server.js';
import type { PartRun } from '../../../fixtures/node/import/part-harness.js';
import { type GalaxyServerFixtureOptions, getFixtureUuid } from '../../../support/galaxy-server/fixture.js';

let server: HistoryServer;

async function open(options?: GalaxyServerFixtureOptions) {
  server = await openHistoryServer(options);
  return { ...server, history: await server.galaxy.addHistory(server.ada.id) };
}

afterEach(async () => {
  await closeTestApis();
  await server.galaxy.close();
});

const rulesOf = ({ findings }: PartRun) => findings.map(({ rule }) => rule).sort();
const show = (user: { id: number }, row: number) => server.as(user).get(`/api/datasets/${server.id(HDA, row)}`);
const download = (user: { id: number }, row: number) =>
  server.as(user).get(`/api/datasets/${server.id(HDA, row)}/display`);
const showCollection = (user: { id: number }, row: number) =>
  server.as(user).get(`/api/dataset_collections/${server.id(HDCA, row)}`);

describe('histories', () => {
  it("keep their fields, their next number and only the owner's notes", async () => {
    const { galaxy, ada, ben, history, run, id, as } = await open();
    await galaxy.update('history', history, { name: 'Mice', genome_build: 'mm10', hid_counter: 8, archived: true });
    const note = (kind: string, user: number | null, row: object) =>
      galaxy.insert(`history_${kind}_association`, { history_id: history, user_id: user, ...row });
    await note('tag', ada.id, { user_tname: 'name', value: 'liver', user_value: 'Liver' });
    await note('tag', null, { user_tname: 'passed' });
    await note('tag', ben.id, { user_tname: 'bens' });
    await note('annotation', ben.id, { annotation: 'By Ben' });
    await note('annotation', ada.id, { annotation: '<b>By Ada</b>' });
    const purged = await galaxy.addHistory(ada.id, { deleted: true, purged: true });
    const ownerless = await galaxy.addHistory(null);
    expect(rulesOf(await run())).toEqual(['notes-of-others', 'notes-of-others']);
    expect((await as(ada).get(`/api/histories/${id('history', history)}`)).body).toMatchObject({
      ...{ name: 'Mice', genome_build: 'mm10', hid_counter: 8, archived: true, annotation: '<b>By Ada</b>' },
      ...{ tags: ['name:Liver', 'passed'], create_time: expect.stringMatching(/^2024-01-01T00:00:01/) },
    });
    expect((await as(ada).get(`/api/histories/${id('history', purged)}`)).body).toMatchObject({ purged: true });
    const left: number[] = [];
    for await (const { row } of findRowsWithoutAccount(await galaxy.open())) left.push(row);
    expect(left).toEqual([ownerless]);
  });

  it('list by their old update times until they change, also at a new home', async () => {
    const { galaxy, harness, ada, history, run, id, as } = await open({
      tables: { history_audit: 'history_id update_time' },
    });
    const [second, third] = [await galaxy.addHistory(ada.id), await galaxy.addHistory(ada.id)];
    const item = await galaxy.addDataset(second, { content: null, dataset: { file_size: 2 } });
    for (const day of [9, 5])
      await galaxy.insert('history_audit', { history_id: history, update_time: Date.UTC(2024, 5, day) });
    const list = async () => (await as(ada).get('/api/histories?order=update_time-dsc')).body;
    const order = async () => (await list()).map((one) => one.id);
    await run();
    galaxy.writeDatasetFile(item.dataset, 'a\n');
    await run();
    const { account } = as(ada);
    // A whole run marks the account, but the harness runs only one part.
    const mark = buildImportedAccountDraft(account, '0123456789abcdef', { isReadOnly: false });
    await harness.api.core.log.append(account, () => [mark]);
    await harness.api.core.log.adopted(account);
    expect(await order()).toEqual([history, third, second].map((row) => id('history', row)));
    expect((await list())[0].update_time).toMatch(/^2024-06-09T00:00:00/);
    await as(ada).put(`/api/histories/${id('history', second)}/contents/${id(HDA, item.id)}`, { name: 'Renamed' });
    await as(ada).put(`/api/histories/${id('history', third)}`, { name: 'Renamed' });
    expect(await order()).toEqual([third, second, history].map((row) => id('history', row)));
  });

  it('cost the same number of queries whether there are few or many, and a new dataset changes one unit', async () => {
    const { galaxy, harness, ada, history, run } = await open();
    const countQueries = async () => {
      let count = 0;
      const [database, open] = [await galaxy.open(), galaxy.open];
      const select = database.select.bind(database);
      database.select = (...query) => {
        count += 1;
        return select(...query);
      };
      galaxy.open = async () => database;
      await run();
      galaxy.open = open;
      return count;
    };
    await galaxy.addDataset(history);
    const few = await countQueries();
    await galaxy.batch(async () => {
      for (let more = 0; more < 20; more += 1) await galaxy.addDataset(await galaxy.addHistory(ada.id));
    });
    expect(await countQueries()).toBe(few);
    const discarded = { content: null, dataset: { state: 'discarded' } };
    await galaxy.batch(async () => {
      for (let more = 0; more < 600; more += 1) await galaxy.addDataset(history, discarded);
    });
    await galaxy.update('history', history, { hid_counter: 602 });
    await run();
    await galaxy.addDataset(history);
    expect((await run()).built.filter((key) => key.includes('datasets'))).toEqual([`history/${history}/datasets/2`]);
    expect((await run()).built).toEqual([]);
    expect((await run({ rebuilds: true })).entries).toEqual([]);
    expect((await harness.view(ada.id)).itemIds(server.id('history', history), 'dataset')).toHaveLength(602);
  });
});

describe('datasets', () => {
  it.each([
    [3, [1]],
    [6000, [1, 400]],
  ])('prefer the %i columns that are detected later to their large metadata', async (columns, numerical) => {
    const { galaxy, ada, history, run, harness, id } = await open();
    const types = Object.assign(Array(6000).fill('str'), { 1: 'int', 399: 'int' });
    const names = types.map((_, index) => `sample ${index}`);
    const metadata = JSON.stringify({ columns: 6000, column_types: types, column_names: names });
    const content =
      `${Object.assign(Array(6000).fill('a'), { 0: '1', 399: '2' }).slice(0, columns).join('\t')}\n`.repeat(2);
    const table = id(HDA, (await galaxy.addDataset(history, { extension: 'tabular', metadata, content })).id);
    await run();
    await server.as(ada).put('/dataset/set_edit', { dataset_id: table, operation: 'autodetect' });
    const deps = { blobs: harness.api.core.blobs, tables: { table: () => undefined } };
    const dataset = createToolParameterDataLookup(await harness.view(ada.id), '', deps).dataset(
      table,
    ) as ToolInputDataset;
    expect(listSelectableColumns(dataset, true)).toEqual(numerical);
    expect(getEffectiveMetadata(dataset).column_types).toHaveLength(columns);
    expect(getEffectiveMetadata(dataset).column_names ?? []).toEqual(columns === names.length ? names : []);
  });

  it("give tools their large metadata, and Python's NaN", async () => {
    const { galaxy, ada, history, run, harness, id } = await open();
    const types = ['str', 'int', ...Array(5998).fill('str')];
    const fields = { dbkey: ['hg19'], columns: 6000, column_types: types, note: '\\" NaN' };
    const metadata = JSON.stringify(fields).replace('{', '{"range": [NaN, -Infinity], ');
    const table = id(HDA, (await galaxy.addDataset(history, { extension: 'tabular', metadata })).id);
    expect((await run()).findings).toEqual([]);
    expect((await run({ rebuilds: true })).entries).toEqual([]);
    const deps = { blobs: harness.api.core.blobs, tables: { table: () => undefined } };
    const read = async () =>
      createToolParameterDataLookup(await harness.view(ada.id), '', deps).dataset(table) as ToolInputDataset;
    const dataset = await read();
    expect(dataset.record.genomeBuild).toBe('hg19');
    expect(getEffectiveMetadata(dataset)).toEqual({ ...fields, dbkey: undefined, range: ['nan', '-inf'] });
    expect(listSelectableColumns(dataset, true)).toEqual([2]);
    const column = { type: 'data_column', attributes: { data_ref: 'table', numerical: 'true' } };
    const scope = { find: () => ({ src: 'hda', id: table }) };
    const getDefault = (input: ToolInputDataset) =>
      getToolParameterDefault(column as never, { scope, context: { dataset: () => input } } as never);
    expect(getDefault(dataset)).toBe('2');
    expect(getDefault({ ...dataset, readLargeMetadata: () => undefined })).toBeUndefined();
    expect((await server.as(ada).get(`/api/datasets/${table}`)).body).toMatchObject({ meta_files: [] });
    await server.as(ada).put(`/api/datasets/${table}`, { datatype: 'txt' });
    expect(getEffectiveMetadata(await read()).column_types).toBeUndefined();
  });

  it('keep their fields and bytes, and report what does not fit', async () => {
    const { galaxy, ada, history, run } = await open({ without: ['history.archived'] });
    const metadata = { dbkey: ['hg38'], columns: 2, column_names: ['x'.repeat(34_000_000)], header: { version: 1 } };
    const table = await galaxy.addDataset(history, {
      ...{ name: 'Counts', extension: 'tabular', content: 'a\t1\n', info: 'uploaded', blurb: '1 line', hid: 4 },
      ...{ peek: 'a\t1\n', metadata, visible: false, dataset: { created_from_basename: 'counts.tsv' } },
    });
    await galaxy.insert('dataset_hash', { dataset_id: table.dataset, hash_function: 'MD5', hash_value: 'abc' });
    await galaxy.insert(`${HDA}_annotation_association`, {
      ...{ [`${HDA}_id`]: table.id, user_id: ada.id, annotation: 'é'.repeat(60_000) },
    });
    const pickled = await galaxy.addDataset(history, { metadata: '(ccopy_reg' });
    const rowless = await galaxy.insert(HDA, { history_id: history, hid: 9 });
    expect(rulesOf(await run())).toEqual(['dataset-clipped', 'dataset-damaged', 'dataset-damaged', 'notes-clipped']);
    expect((await show(ada, table.id)).body).toMatchObject({
      ...{ name: 'Counts', hid: 4, state: 'ok', file_ext: 'tabular', genome_build: 'hg38', visible: false },
      ...{ misc_info: 'uploaded', misc_blurb: '1 line', metadata_columns: 2, metadata_header: { version: 1 } },
      ...{ uuid: getFixtureUuid('dataset', table.dataset), created_from_basename: 'counts.tsv', file_size: 4 },
      ...{ hashes: [{ hash_function: 'MD5', hash_value: 'abc' }], annotation: expect.stringMatching(/^é{20000}/) },
    });
    expect([(await download(ada, table.id)).text, (await download(ada, pickled.id)).text]).toEqual([
      'a\t1\n',
      'a line\n',
    ]);
    expect((await show(ada, rowless)).body.state).toBe('discarded');
  });

  it('find their indexes by row number or UUID', async () => {
    const { galaxy, history } = await open();
    const [old, recent] = [await galaxy.addDataset(history), await galaxy.addDataset(history)];
    const addIndex = () => galaxy.insert('metadata_file', { name: 'bam_index', hda_id: old.id });
    const [, second, third] = [await addIndex(), await addIndex(), await addIndex()];
    await galaxy.update(HDA, old.id, { metadata: { bam_index: second, tile_index: 1 } });
    await galaxy.update(HDA, recent.id, { metadata: { bam_index: getFixtureUuid('metadata_file', third) } });
    const database = await galaxy.open();
    const items = await readDatasetItems(database, HDA, await database.select(HDA, {}));
    const found = items.map(({ indexes }) => Object.entries(indexes).map(([name, { id }]) => [name, id]));
    expect(found).toEqual([[['bam_index', second]], [['bam_index', third]]]);
  });

  it('are neither deleted nor fetched again if a file is missing, and keep a file that has arrived', async () => {
    const { galaxy, ada, history, run } = await open();
    const item = await galaxy.addDataset(history, { content: null, deleted: true, dataset: { file_size: 2 } });
    await galaxy.insert('dataset_source', { dataset_id: item.dataset, source_uri: 'https://data.example/a.txt' });
    expect((await run()).findings).toMatchObject([{ rule: 'dataset-file-missing', row: item.id, isTemporary: true }]);
    expect((await show(ada, item.id)).body).toMatchObject({ state: 'discarded', deleted: true, purged: false });
    const path = galaxy.writeDatasetFile(item.dataset, 'a\n');
    await run();
    rmSync(path);
    await galaxy.update(HDA, item.id, { deleted: false });
    await run();
    expect((await download(ada, item.id)).text).toBe('a\n');
    await galaxy.update('dataset', item.dataset, { purged: true });
    await run();
    expect((await show(ada, item.id)).body).toMatchObject({ state: 'ok', deleted: true, purged: true });
  });

  it('stay deferred, unless the URL has a password', async () => {
    const { galaxy, ada, history, run } = await open();
    const states: string[] = [];
    const rows: number[] = [];
    for (const uri of ['https://data.example/a.txt', 'https://ada:secret@data.example/a.txt']) {
      const item = await galaxy.addDataset(history, { content: null, dataset: { state: 'deferred' } });
      await galaxy.insert('dataset_source', { dataset_id: item.dataset, source_uri: uri });
      rows.push(item.id);
    }
    expect(rulesOf(await run())).toEqual(['dataset-source-dropped']);
    for (const row of rows) states.push((await show(ada, row)).body.state);
    expect(states).toEqual(['deferred', 'discarded']);
  });

  it('get new numbers if theirs is missing or repeated, as that of a conversion is', async () => {
    const { galaxy, harness, ada, history, run, id, addCopy } = await open();
    const source = await galaxy.addDataset(history);
    const converted = await galaxy.addDataset(history, { hid: 1, visible: false });
    await galaxy.insert('implicitly_converted_dataset_association', { hda_id: converted.id, hda_parent_id: source.id });
    const unnumbered = await addCopy(history, null, source);
    const numbers = async () => {
      const view = await harness.view(ada.id);
      expect([...view.historiesWithCollisions()]).toEqual([]);
      return [source.id, converted.id, unnumbered].map((row) => view.get('dataset', id(HDA, row))?.hid);
    };
    expect(rulesOf(await run())).toEqual(['item-renumbered', 'item-renumbered']);
    expect(await numbers()).toEqual([1, 2, 3]);
    await galaxy.addDataset(history);
    await run();
    expect(await numbers()).toEqual([1, 3, 4]);
    expect((await harness.view(ada.id)).get('dataset', id(HDA, converted.id))?.derivedFrom).toBe(id(HDA, source.id));
  });
});

it("purges the datasets of a purged history, except the elements of the owner's other collections", async () => {
  const { galaxy, ada, history, run, addElements, addCollection } = await open();
  const purged = await galaxy.addHistory(ada.id, { deleted: true, purged: true });
  const [left, needed] = [await galaxy.addDataset(purged), await galaxy.addDataset(purged)];
  await addCollection(purged, 3, await addElements('list', { a: left.id }));
  await addCollection(history, 1, await addElements('list:list', { outer: { inner: { a: needed.id } } }));
  expect((await run()).findings).toMatchObject([{ rule: 'dataset-history-purged', row: left.id }]);
  expect((await show(ada, left.id)).body).toMatchObject({ purged: true });
  expect((await show(ada, needed.id)).body).toMatchObject({ purged: false });
  expect((await server.as(ada).get('/api/users/current')).body).toMatchObject({ total_disk_usage: 0 });
});

describe('access', () => {
  it('is withdrawn before newer datasets are written', async () => {
    const { galaxy, ada, history, run } = await open();
    await galaxy.update('history', history, { importable: true, published: true });
    await galaxy.insert('history_user_share_association', { history_id: history, user_id: server.ben.id });
    await run();
    await galaxy.update('history', history, { importable: false, published: false });
    await galaxy.remove('history_user_share_association', {});
    await galaxy.addDataset(history, { owner: ada.id });
    const { entries } = await run();
    const isSharing = ({ type, payload }: (typeof entries)[number]) =>
      type === 'history.shared' || 'published' in payload;
    const order = entries.filter((one) => isSharing(one) || one.type === 'dataset.created').map(({ type }) => type);
    expect(order).toEqual(['history.updated', 'history.shared', 'dataset.created']);
  });

  it('is not given to managers to whom the history is closed', async () => {
    const { galaxy, harness, ada, ben, cy, history, run, id, permit } = await open();
    const item = await galaxy.addDataset(history);
    for (const { role } of [ada, ben, cy]) await permit(item, role, 'manage permissions');
    await galaxy.insert('history_user_share_association', { history_id: history, user_id: ben.id });
    expect(rulesOf(await run())).toEqual(['permissions-narrowed']);
    const { manage } = (await harness.view(ada.id)).get('dataset', id(HDA, item.id)) ?? {};
    expect([manage, (await show(cy, item.id)).status]).toEqual([[ada, ben].map((one) => server.as(one).account), 403]);
    await galaxy.remove('history_user_share_association', {});
    await run();
    expect((await show(ben, item.id)).status).toBe(403);
  });

  it('is not given by a public dataset, by default roles, or by managing the original of a copy', async () => {
    const { galaxy, harness, ada, ben, cy, history, run, addRole, addCopy, permit } = await open();
    const team = await addRole('sharing', [ada, ben]);
    await galaxy.insert('default_history_permissions', { history_id: history, action: 'access', role_id: team });
    const [plain, restricted] = [await galaxy.addDataset(history, { owner: ada.id }), await galaxy.addDataset(history)];
    const permission = await permit(restricted, team);
    const copy = await addCopy(await galaxy.addHistory(cy.id), 1, plain);
    const statuses = async () => [
      (await show(ben, plain.id)).status,
      (await show(ben, restricted.id)).status,
      (await show(ada, copy)).status,
      (await harness.api.anonymous.get(`/api/datasets/${server.id(HDA, plain.id)}`)).status,
    ];
    await run();
    expect(await statuses()).toEqual([403, 403, 403, 403]);
    await galaxy.remove('dataset_permissions', permission);
    await permit(plain, team);
    await run();
    expect(await statuses()).toEqual([403, 403, 403, 403]);
  });

  it('follows a shared history and all roles of each dataset, until it is withdrawn', async () => {
    const { galaxy, ada, ben, cy, history, run, addRole, permit } = await open();
    const team = await addRole('sharing', [ada, ben]);
    const add = (row = {}) => galaxy.addDataset(history, row);
    const [plain, teams, both, deleted] = [await add(), await add(), await add(), await add({ deleted: true })];
    await permit(teams, team);
    await permit(both, team);
    await permit(both, ada.role);
    for (const { id } of [ben, cy])
      await galaxy.insert('history_user_share_association', { history_id: history, user_id: id });
    const readable = async (user: { id: number }) =>
      Promise.all([plain, teams, both, deleted].map(async ({ id }) => (await download(user, id)).status === 200));
    await run();
    expect(await readable(ben)).toEqual([true, true, false, false]);
    expect(await readable(cy)).toEqual([true, false, false, false]);
    await galaxy.remove('history_user_share_association', { user_id: ben.id });
    await permit(plain, ada.role);
    await run();
    expect([...(await readable(ben)), ...(await readable(cy))]).not.toContain(true);
  });

  it("is denied to the owner of a copy whom Galaxy denies it, and comes with a group's role", async () => {
    const { galaxy, harness, id, ada, ben, history, run, addRole, addCopy, permit } = await open();
    const original = await galaxy.addDataset(history, { content: 'SECRET\n' });
    const role = await addRole('admin', [ada]);
    await permit(original, role);
    const copy = await addCopy(await galaxy.addHistory(ben.id), 1, original, { peek: 'SECRET', info: 'SECRET' });
    expect(rulesOf(await run())).toEqual(['dataset-unreadable']);
    expect((await show(ben, copy)).body.state).toBe('discarded');
    expect((await show(ben, copy)).text + (await download(ben, copy)).text).not.toContain('SECRET');
    await galaxy.insert('user_group_association', { user_id: ben.id, group_id: 1 });
    await galaxy.insert('group_role_association', { role_id: role, group_id: 1 });
    await run();
    // The harness imports no roles.
    const after = {
      id: id('role', role),
      name: 'team',
      description: '',
      type: 'admin',
      deleted: false,
      users: [harness.user(ben.id).account],
    };
    await harness.api.core.accounts.rights.update(() => [{ kind: 'role', id: after.id, after }]);
    expect((await download(ben, copy)).text).toBe('SECRET\n');
    await galaxy.remove('user_group_association', {});
    await run();
    expect((await download(ben, copy)).text).not.toContain('SECRET');
  });

  it('needs consent to be left out if no other copy brings the file', async () => {
    const { galaxy, ada, ben, history, run, addRole, addCopy, permit } = await open();
    const original = await galaxy.addDataset(history);
    const role = await addRole('admin', []);
    await permit(original, role);
    await addCopy(await galaxy.addHistory(ben.id), 1, original);
    const needsConsent = async () => (await run({ rebuilds: true })).findings.map(({ isTemporary }) => !!isTemporary);
    expect(await needsConsent()).toEqual([true, true]);
    await galaxy.insert('user_group_association', { user_id: ada.id, group_id: 1 });
    await galaxy.insert('group_role_association', { role_id: role, group_id: 1 });
    expect(await needsConsent()).toEqual([false]);
    await galaxy.update(HDA, original.id, { purged: true });
    expect(await needsConsent()).toEqual([true]);
    await galaxy.insert(LDDA, {
      dataset_id: original.dataset,
      library_dataset_id: await galaxy.insert('library_dataset'),
    });
    expect(await needsConsent()).toEqual([false]);
  });
});

it('accepts the old ids of elements and inner collections, and the DRS ids of a published history', async () => {
  const { galaxy, harness, ada, ben, history, run, id, as, addElements, addCollection } = await open();
  const { server: imported, settings, encodeId } = harness.context;
  await harness.api.core.institutions.append(() => [buildImportedServerDraft(imported, [])]);
  await galaxy.update('history', history, { importable: true, published: true });
  const [forward, reverse] = [await galaxy.addDataset(history, { content: 'a\n' }), await galaxy.addDataset(history)];
  const pair = await addElements('paired', { forward: forward.id, reverse: reverse.id });
  const list = await addElements('list:paired', { sample: { row: { child_collection_id: pair } } });
  const item = await addCollection(history, 3, list);
  await run();
  const contents = await as(ben).get(`/api/dataset_collections/${encodeId(item)}/contents/${encodeId(pair)}`);
  expect(contents.body).toMatchObject([{ element_identifier: 'forward' }, { element_identifier: 'reverse' }]);
  const [row] = await harness.context.database.select('dataset_collection_element', { hda_id: reverse.id });
  const element = await as(ada).get(`/api/dataset_collection_element/${encodeId(row?.id ?? 0)}`);
  expect(element.body).toMatchObject({ id: contents.body[1].id, object: { id: id(HDA, reverse.id) } });
  const drs = new GalaxyIdCipher(settings.idSecret, 'drs').encode(forward.id);
  expect((await harness.api.anonymous.get(`/api/drs_download/hda-${drs}`)).text).toBe('a\n');
  expect((await run({ rebuilds: true })).entries).toEqual([]);
});

describe('collections', () => {
  it('keep their nesting and order, also if two items share the rows', async () => {
    const { galaxy, ada, history, run, id, addElements, addCollection } = await open();
    const other = await galaxy.addHistory(ada.id);
    const [forward, reverse] = [await galaxy.addDataset(history), await galaxy.addDataset(other)];
    const pair = { inner: { forward: forward.id, reverse: reverse.id } };
    const rows = await addElements('list:paired', { zebra: pair, ant: pair });
    const items = [await addCollection(history, 2, rows), await addCollection(other, 2, rows, { deleted: true })];
    expect(rulesOf(await run())).toEqual([]);
    const inner = {
      collection_type: 'paired',
      elements: [forward, reverse].map((one) => ({ object: { id: id(HDA, one.id) } })),
    };
    for (const [index, item] of items.entries()) {
      expect((await showCollection(ada, item)).body).toMatchObject({
        ...{ name: 'Samples', hid: 2, populated_state: 'ok', deleted: index === 1 },
        elements: ['zebra', 'ant'].map((name) => ({ element_identifier: name, object: inner })),
      });
    }
  });

  it("get hidden copies of other users' and libraries' datasets, with content only if the owner may read it", async () => {
    const { galaxy, ada, ben, history, run, as, permit, addElements, addCollection } = await open();
    const bens = await galaxy.addHistory(ben.id);
    const [plain, closed] = [await galaxy.addDataset(bens), await galaxy.addDataset(bens, { content: 'SECRET' })];
    await permit(closed, ben.role);
    const inLibrary = { row: { ldda_id: await galaxy.insert(LDDA, { dataset_id: plain.dataset }) } };
    const item = await addCollection(
      history,
      1,
      await addElements('list', { a: plain.id, b: closed.id, c: inLibrary }),
    );
    expect(rulesOf(await run())).toEqual(['dataset-unreadable', 'element-copied', 'element-copied', 'element-copied']);
    const elements = (await showCollection(ada, item)).body.elements.map(({ object }) => object);
    expect(elements.map(({ state, hid, visible }) => [state, hid, visible])).toEqual([
      ['ok', 2, false],
      ['discarded', 3, false],
      ['ok', 4, false],
    ]);
    expect((await as(ada).get(`/api/datasets/${elements[2]?.id}/display`)).text).toBe('a line\n');
  });

  it('fail while they are incomplete, and get their elements in a later run', async () => {
    const { galaxy, ada, history, run, addElements, addCollection } = await open();
    const { id: first } = await galaxy.addDataset(history);
    const rows = await addElements('list', { a: first }, { populated_state: 'new' });
    const item = await addCollection(history, 5, rows);
    const holed = await addCollection(history, 6, await addElements('list', { a: first, b: { row: {} } }));
    const cyclic = await addElements('list:list', {});
    await galaxy.insert('dataset_collection_element', {
      dataset_collection_id: cyclic,
      child_collection_id: cyclic,
      element_identifier: 'a',
    });
    await addCollection(history, 7, cyclic);
    expect(rulesOf(await run())).toEqual(Array(3).fill('collection-incomplete'));
    for (const row of [item, holed])
      expect((await showCollection(ada, row)).body).toMatchObject({ populated_state: 'failed' });
    await galaxy.update('dataset_collection', rows, { populated_state: 'ok' });
    const element = { dataset_collection_id: rows, hda_id: first, element_index: 1, element_identifier: 'a' };
    await galaxy.insert('dataset_collection_element', element);
    await run();
    expect((await showCollection(ada, item)).body).toMatchObject({
      populated_state: 'ok',
      elements: [{ element_identifier: 'a' }, { element_identifier: 'a (2)' }],
    });
  });

  it('keep a sample sheet, and more elements than one entry holds', async () => {
    const tables = { dataset_collection: 'column_definitions:json', dataset_collection_element: 'columns:json' };
    const { galaxy, harness, ada, history, run, id, addElements, addCollection } = await open({ tables });
    const { id: dataset } = await galaxy.addDataset(history);
    const columns = [{ name: 'replicate', type: 'int', optional: false }];
    const names = Array.from({ length: 2500 }, (_, index) => `sample ${index}`);
    const elements = Object.fromEntries(
      names.map((name, index) => [name, { row: { hda_id: dataset, columns: [index] } }]),
    );
    const rows = await galaxy.batch(() => addElements('sample_sheet', elements, { column_definitions: columns }));
    const item = await addCollection(history, 2, rows);
    expect(rulesOf(await run())).toEqual([]);
    const record = (await harness.view(ada.id)).get('collection', id(HDCA, item));
    expect(record?.elements.map(({ identifier }) => identifier)).toEqual(names);
    expect(record?.sheet).toMatchObject({ columns, rows: { 'sample 2499': [2499] } });
    expect((await run({ rebuilds: true })).entries).toEqual([]);
  });
});
