/**
 * Tests browsing configured file sources, as the client's "Choose remote files" dialog does, and uploading from them.
 */
import { mkdirSync, mkdtempSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, it } from 'vitest';
import { closeTestApis, openTestApi, type TestApi, type TestUser } from '../../../fixtures/node/api/data-api.js';

let root: string;
let api: TestApi;
let ana: TestUser;

beforeAll(async () => {
  root = mkdtempSync(join(tmpdir(), 'remote-files-'));
  const folder = join(root, 'runs');
  mkdirSync(join(folder, 'May 2026', 'lane 1'), { recursive: true });
  mkdirSync(join(root, 'private'));
  writeFileSync(join(root, 'private', 'secret.txt'), 'secret');
  writeFileSync(join(folder, 'a.fasta'), '>a\nACGT\n');
  writeFileSync(join(folder, 'May 2026', 'b.txt'), 'b');
  writeFileSync(join(folder, 'May 2026', 'lane 1', 'c%20.txt'), 'c');
  symlinkSync(join(root, 'private'), join(folder, 'out'));
  symlinkSync(join(root, 'private', 'secret.txt'), join(folder, 'out.txt'));
  symlinkSync('a.fasta', join(folder, 'z.fasta'));
  const runs = { id: 'runs', label: 'Sequencer', doc: 'What came off it', folder };
  const gone = { id: 'gone', label: 'Not mounted', doc: '', folder: join(root, 'gone') };
  api = await openTestApi({ 'uploads.fileSources': [runs, gone] });
  ana = await api.user('ana');
});
afterAll(async () => {
  await closeTestApis();
  rmSync(root, { recursive: true, force: true });
});

const list = (target: string, more = '') =>
  ana.get(`/api/remote_files?format=uri&target=${encodeURIComponent(target)}${more}`);
const urisOf = async (target: string, more = '') => {
  const { body } = await list(target, more);
  return body.map(({ uri }) => uri);
};

it('lists the file sources and enables them in the client configuration', async () => {
  expect((await ana.get('/api/remote_files/plugins?browsable_only=true')).body).toMatchObject([
    { id: 'runs', uri_root: 'gxfiles://runs', label: 'Sequencer', writable: false, browsable: true },
    { id: 'gone' },
  ]);
  expect((await ana.get('/api/remote_files/plugins?include_kind=rdm')).body).toEqual([]);
  expect((await ana.get('/api/configuration')).body).toMatchObject({ file_sources_configured: true });
  expect((await api.anonymous.get('/api/remote_files/plugins')).status).toBeGreaterThanOrEqual(401);
  expect((await api.anonymous.get('/api/remote_files?target=gxfiles://runs')).status).toBeGreaterThanOrEqual(401);
});

it('lists a folder, with recursion, paging and search', async () => {
  expect((await list('gxfiles://runs')).body).toEqual([
    { class: 'Directory', name: 'May 2026', path: 'May 2026', uri: 'gxfiles://runs/May 2026' },
    {
      ...{ class: 'File', name: 'a.fasta', path: 'a.fasta', uri: 'gxfiles://runs/a.fasta', size: 8 },
      ctime: expect.stringMatching(/^\d\d\/\d\d\/\d{4} \d\d:\d\d:\d\d [AP]M$/),
    },
    expect.objectContaining({ name: 'z.fasta' }),
  ]);
  expect(await urisOf('gxfiles://runs/May 2026/', '&recursive=true')).toEqual([
    'gxfiles://runs/May 2026/b.txt',
    'gxfiles://runs/May 2026/lane 1',
    'gxfiles://runs/May 2026/lane 1/c%20.txt',
  ]);
  expect(await urisOf('gxfiles://runs', '&limit=1&offset=1')).toEqual(['gxfiles://runs/a.fasta']);
  expect(await urisOf('gxfiles://runs', '&query=FASTA')).toHaveLength(2);
});

it('reports missing or invalid targets without revealing anything outside the folder', async () => {
  for (const [target, status] of [
    ['gxfiles://other', 404],
    ['gxfiles://gone', 404],
    ['gxfiles://runs/none', 404],
    ['gxfiles://runs/a.fasta', 404],
    ['gxfiles://runs/out', 404],
    ['gxfiles://runs/../private', 400],
    ['gxfiles://runs/\0', 400],
    ['other://runs', 400],
    ['ftpdir', 501],
  ] as const) {
    const { status: got, body } = await list(target);
    expect([target, got, typeof body.err_msg]).toEqual([target, status, 'string']);
    expect(body.err_msg).not.toContain(root);
  }
});

it('uploads a file from a source, and rejects other paths before creating a job', async () => {
  const history = (await ana.post('/api/histories', { name: 'work' })).body.id;
  const fetch = (url: string) =>
    ana.post('/api/tools/fetch', {
      history_id: history,
      targets: [{ destination: { type: 'hdas' }, elements: [{ src: 'url', url, ext: 'auto' }] }],
    });
  expect((await fetch('gxfiles://runs/May 2026/lane 1/c%20.txt')).body.outputs[0]).toMatchObject({ name: 'c%20.txt' });
  expect(api.jobs.fetched.at(-1)?.items[0]?.source).toEqual({
    kind: 'url',
    url: 'gxfiles://runs/May 2026/lane 1/c%20.txt',
  });
  const before = api.jobs.fetched.length;
  expect((await fetch('gxfiles://other/a')).status).toBe(404);
  expect((await fetch('gxfiles://runs/../private/secret.txt')).status).toBe(400);
  expect(api.jobs.fetched).toHaveLength(before);
});

it('uploads a folder as a nested collection, and allows server paths only for administrators', async () => {
  const fetch = (caller: TestUser, target: object) => {
    const targets = [{ destination: { type: 'hdca' }, name: 'runs', ...target }];
    return caller.post('/api/tools/fetch', { targets });
  };
  mkdirSync(join(root, 'runs', 'flat', 'x'), { recursive: true });
  writeFileSync(join(root, 'runs', 'flat', 'x', '1.txt'), '1');
  writeFileSync(join(root, 'runs', 'flat', 'x', '2.txt'), '2');
  const nested = { collection_type: 'list:list', elements_from: 'directory' };
  const response = await fetch(ana, { ...nested, src: 'url', url: 'gxfiles://runs/flat' });
  expect([response.status, response.body.output_collections?.length], response.text).toEqual([200, 1]);
  expect(api.jobs.fetched.at(-1)?.items).toMatchObject([
    { source: { url: 'gxfiles://runs/flat/x/1.txt' }, place: { identifiers: ['x', '1.txt'] } },
    { source: { url: 'gxfiles://runs/flat/x/2.txt' }, place: { identifiers: ['x', '2.txt'] } },
  ]);
  expect(
    (await fetch(ana, { ...nested, collection_type: 'list', src: 'url', url: 'gxfiles://runs/flat' })).status,
  ).toBe(400);
  const byPath = { ...nested, src: 'path', path: join(root, 'runs', 'flat') };
  expect((await fetch(ana, byPath)).status).toBe(403);
  const admin = await api.user('keeper', { admin: true });
  expect((await fetch(admin, byPath)).status).toBe(200);
  expect((await fetch(admin, { ...byPath, path: join(root, 'private') })).status).toBeGreaterThanOrEqual(400);
  expect((await fetch(ana, { ...nested, src: 'server_dir', server_dir: 'runs/none' })).status).toBe(404);
});

it.each(['gxftp', 'gximport', 'gxuserimport', 'gxuserfiles'])(
  'stores a pasted list of %s:// names as text, since no source serves them',
  async (scheme) => {
    const paste = (text: string) =>
      ana.post('/api/tools', { tool_id: 'upload1', inputs: { 'files_0|url_paste': text } });
    const text = `${scheme}://a.txt\n${scheme}://b.txt\n`;
    expect((await paste(text)).status).toBe(200);
    expect(api.jobs.fetched.at(-1)?.items).toMatchObject([{ source: { kind: 'text', text } }]);
    // In a list of files to import, such a line is not skipped.
    expect((await paste(`gxfiles://runs/a.fasta\n${text}`)).status).toBeGreaterThanOrEqual(400);
  },
);
