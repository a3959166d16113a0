/** An imported server's prefix, archives, datatypes and linked files, at a real node whose options change. */
import { renameSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { afterAll, beforeAll, expect, it } from 'vitest';
import type { ImportResult } from '../../../node/import/run.js';
import { sendControlCommand } from '../../../protocol/runtime/control.js';
import { fillSmallServer, OLD_API_KEYS, PAPER_CONTENT } from '../../fixtures/node/import/small-server.js';
import { createGalaxyServerFixture } from '../../support/galaxy-server/fixture.js';
import { killAllPrograms, scratchFolder } from '../../support/processes.js';
import { eventually, startStandaloneTestNode } from '../../support/stand-alone.js';

const TAPE = 'gxfiles://tape/ada/2023.rocrate.zip';
const PLATE = 'a\t1\nb\t2\n';
const scratch = scratchFolder();
const folder = join(scratch.path, 'node');
const galaxy = await createGalaxyServerFixture({
  tables: { store_export_association: 'create_time object_type object_id export_metadata:json' },
});
const rows = await fillSmallServer(galaxy);
const lane = galaxy.writeFile('runs/lane 1?.txt', PLATE);
const linked = await galaxy.addDataset(rows.draft, {
  ...{ extension: 'plate', metadata: { columns: 2, column_types: ['str', 'int'] } },
  dataset: { external_filename: lane, file_size: 0 },
});
let url: string;
let result: ImportResult;

const id = (row: number) => galaxy.cipher.encode(row);
const set = (name: string, value: unknown) => sendControlCommand(folder, 'option', { name, value });
const run = (request: object) =>
  sendControlCommand(folder, 'import-galaxy', {
    file: galaxy.file,
    mode: 'import',
    ...request,
  }) as Promise<ImportResult>;
const call = (path: string, body?: object, method = body ? 'POST' : 'GET', key = OLD_API_KEYS.ada) =>
  fetch(`${url}/galaxy${path}`, {
    ...{ method, redirect: 'manual', body: body ? JSON.stringify(body) : null },
    headers: { 'x-api-key': key, 'content-type': 'application/json' },
  });
const read = async (...args: Parameters<typeof call>) => JSON.parse(await (await call(...args)).text());

beforeAll(async () => {
  galaxy.writeSettings({ galaxy_url_prefix: '/galaxy/' });
  galaxy.writeFile(
    'config/datatypes_conf.xml',
    `<datatypes><registration>
      <datatype extension="plate" type="galaxy.datatypes.tabular:Tabular" subclass="true" display_in_upload="true"/>
      <datatype extension="coded" type="galaxy.datatypes.lab:Coded"/>
    </registration></datatypes>`,
  );
  const archived = await galaxy.addHistory(rows.ada.id, { purged: true, archived: true, archive_export_id: 1 });
  const metadata = { request_data: { payload: { target_uri: TAPE } }, result_data: { success: true } };
  await galaxy.insert('store_export_association', {
    ...{ object_type: 'history', object_id: archived },
    export_metadata: JSON.stringify(JSON.stringify(metadata)),
  });
  ({ url } = await startStandaloneTestNode({ folder, listen: '127.0.0.1' }));
  await expect(run({ keepLinked: [galaxy.root] })).rejects.toMatchObject({ code: 'import-files/bad-folder' });
  await run({});
  await run({ keepLinked: [dirname(lane)] });
  renameSync(lane, `${lane}.away`);
  expect(await run({})).toMatchObject({ isMatched: false });
  renameSync(`${lane}.away`, lane);
  expect(await (await call(`/api/datasets/${id(linked.id)}/display`)).text()).toBe(PLATE);
  result = await run({ finish: true, accept: { 'datatype-left-out': 1 } });
});
afterAll(async () => {
  await Promise.all([killAllPrograms(), galaxy.close()]);
  scratch.remove();
});

it('reports what has no copy here', () => {
  const findings = { 'linked-file-kept': 1, 'history-in-archive': 1, 'datatype-left-out': 1 };
  expect(result).toMatchObject({ isFinished: true, findings });
  expect(result.warnings).toContainEqual(expect.stringContaining('have no copies'));
});

it('serves scripts below the prefix with the usual checks, and redirects browsers', async () => {
  expect(await (await call(`/datasets/${id(rows.figure.id)}/display`)).text()).toBe(PAPER_CONTENT);
  expect(await read(`/api/histories/${id(rows.draft)}`, { name: 'New' }, 'PUT')).toMatchObject({ name: 'New' });
  expect((await call(`/api/histories/${id(rows.own)}`, {}, 'DELETE')).status).toBe(403);
  expect((await call(`/datasets/${id(rows.reads.id)}/display`)).status).toBe(403);
  const open = async (path: string) => new URL((await fetch(url + path, { headers: { accept: 'text/html' } })).url);
  expect((await open('/galaxy/u/ada/h/paper')).pathname).toBe('/published/history');
  expect((await open('/galaxy/history/list_published')).pathname).toBe('/histories/list_published');
});

it("tells only the owner where a history's archive is", async () => {
  expect(await read('/api/histories/archived')).toMatchObject([{ export_record_data: { target_uri: TAPE } }]);
  expect(await read('/api/histories/archived', undefined, 'GET', OLD_API_KEYS.bob)).toEqual([]);
});

it("runs a tool for tables on a linked file of the site's datatype", async () => {
  const inputs = { input: { src: 'hda', id: id(linked.id) }, cond: 'c2>1' };
  const { outputs } = await read('/api/tools', { tool_id: 'Filter1', history_id: id(rows.draft), inputs });
  const path = `/api/datasets/${outputs[0].id}`;
  await eventually('the job ends', async () => /ok|error/.test((await read(path)).state));
  expect(await read(path)).toMatchObject({ extension: 'plate', metadata_columns: 2, metadata_data_lines: 1 });
  await expect(set('tools.datatypesConf', [lane])).rejects.toThrow(/cannot be read/);
  await set('tools.datatypesConf', []);
  expect(await read('/api/datatypes')).not.toContain('plate');
});

it('offers the folder of linked files to nobody, and follows it when it moves', async () => {
  const path = `/api/datasets/${id(linked.id)}`;
  const [root, source] = /gxfiles:\/\/([\w-]+)/.exec((await read(`${path}/storage`)).description) ?? [];
  expect((await call(`/api/remote_files?target=${root}`)).status).toBe(404);
  const targets = [{ destination: { type: 'hdas' }, elements: [{ src: 'url', url: `${root}/lane 1?.txt` }] }];
  expect((await call('/api/tools/fetch', { history_id: id(rows.draft), targets })).status).toBe(404);
  renameSync(dirname(lane), `${dirname(lane)}-moved`);
  expect((await call(`${path}/display`)).status).toBe(409);
  await set('uploads.linkedFolders', [{ id: source, folder: `${dirname(lane)}-moved` }]);
  expect(await (await call(`${path}/display`)).text()).toBe(PLATE);
});
