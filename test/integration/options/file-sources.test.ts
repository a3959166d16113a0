/** Tests file_sources_conf.yml and the folder of each user at a real node whose options change. */
import { existsSync, mkdirSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { gzipSync } from 'node:zlib';
import { afterAll, beforeAll, expect, it } from 'vitest';
import { SimulatedUser } from '../../../bin/demo/simulated-user.js';
import { compressBgzfBlock } from '../../../node/formats/datatypes/bgzf-reader.js';
import type { NodeOptions } from '../../../node/options.js';
import { sendControlCommand } from '../../../protocol/runtime/control.js';
import { PROCESS_HANG_MS } from '../../support/deadlines.js';
import { killAllPrograms, runProgramToExit, scratchFolder } from '../../support/processes.js';
import {
  eventually,
  type StandaloneTestNode,
  signUpTestUser,
  startStandaloneTestNode,
} from '../../support/stand-alone.js';

type User = { visitor: SimulatedUser; history: string };

const scratch = scratchFolder();
const at = (path: string) => join(scratch.path, path);
let node: StandaloneTestNode;
let ada: User;
let admin: User;

const command = (name: string, args: Record<string, unknown>) => sendControlCommand(at('node'), name, args);
const set = (name: keyof NodeOptions, value: unknown) => command('option', { name, value });
const post = ({ visitor }: User, path: string, json: object) => visitor.fetch(path, { method: 'POST', json });
const listPaths = async ({ visitor }: User, path: string) =>
  (await visitor.api<{ path: string }[]>(path)).map((entry) => entry.path);
const fetchInto = (user: User, element: object, destination: object = { type: 'hdas' }) =>
  post(user, '/api/tools/fetch', {
    history_id: user.history,
    targets: [{ destination, elements: [{ ext: 'txt', ...element }] }],
  });

function write(path: string, text: string | Buffer): string {
  mkdirSync(dirname(at(path)), { recursive: true });
  writeFileSync(at(path), text);
  return at(path);
}

async function readNewest({ visitor, history }: User): Promise<string> {
  const { id } = await eventually('the upload ends', async () => {
    const dataset = (await visitor.contents(history)).at(-1);
    return /^(ok|error)$/.test(dataset?.state ?? '') && dataset;
  });
  return (await visitor.fetch(`/api/datasets/${id}/display`)).body.toString();
}

beforeAll(async () => {
  node = await startStandaloneTestNode({
    folder: at('node'),
    listen: '127.0.0.1',
  });
  [ada, admin] = [await signUpTestUser(node.url, 'ada'), await signUpTestUser(node.url, 'root')];
  await command('user-promote', { login: 'root@example.org', admin: true });
  write('runs/a.txt', 'run\n');
  write('library/batch/b.txt', 'library\n');
  write('mine/ada/c.txt', 'mine\n');
  write('incoming/ada@example.org/sub/d.txt', 'of ada\n');
  write('incoming/root@example.org/sub/d.txt', 'of root\n');
  const conf = write(
    'config/sources.yml',
    [
      '- {type: posix, id: runs, root: ../runs, writable: true}',
      '- {type: posix, id: drop, root: ../runs, browsable: false}',
      '- {type: ssh, id: lab, host: 127.0.0.1, user: u, passwd: hunter2, requires_groups: lab, timeout: 1}',
      '- {type: zenodo, id: zenodo, token: hunter2}',
      '- {type: gximport, root: ../library}',
      '- {type: gxuserimport, root: ../mine/$user.username}',
    ].join('\n'),
  );
  expect((await fetchInto(ada, { src: 'ftp_import', ftp_path: 'sub/d.txt' })).status).toBe(501);
  await set('uploads.fileSourcesConf', conf);
  await set('uploads.userFolder', at('incoming'));
  await set('uploads.userFolderSite', 'ftp.example.org');
});

afterAll(async () => {
  await killAllPrograms();
  scratch.remove();
});

it('offers the sources, creates folders in writable ones, and shows no secret', async () => {
  expect(await ada.visitor.api('/api/remote_files/plugins')).toMatchObject([
    { uri_root: 'gxftp://', type: 'gxftp', writable: true },
    { uri_root: 'gxfiles://runs', writable: true },
    { uri_root: 'gximport://', writable: false },
    { uri_root: 'gxuserimport://' },
  ]);
  expect((await ada.visitor.fetch('/api/remote_files?target=gxfiles://drop')).status).toBe(403);
  expect((await post(ada, '/api/remote_files', { target: 'gxfiles://runs', name: 'new' })).json()).toMatchObject({
    uri: 'gxfiles://runs/new',
  });
  expect(await listPaths(ada, '/api/remote_files?target=gxfiles://runs&write_intent=true')).toEqual(['a.txt', 'new']);
  expect((await post(ada, '/api/remote_files', { target: 'gxfiles://runs', name: '..' })).status).toBe(400);
  expect((await post(ada, '/api/remote_files', { target: 'gximport://', name: 'new' })).status).toBe(403);

  const conf = `uploads.fileSourcesConf=${at('config/sources.yml')}`;
  const { stdout } = await runProgramToExit('galaxy-node', [
    'config',
    'validate',
    '--json',
    '--data',
    at('node'),
    '--set',
    conf,
  ]);
  const report = JSON.parse(stdout);
  expect(report).toMatchObject({ valid: true, entries: { 'file sources': 5 } });
  expect(report.problems).toContainEqual(expect.objectContaining({ entity: 'file source "zenodo"', line: 4 }));
  const shown = [report, await command('options', {}), await admin.visitor.api('/api/remote_files/plugins')];
  expect(JSON.stringify(shown)).not.toContain('hunter2');
  await expect(set('uploads.fileSourcesConf', at('missing.yml'))).rejects.toThrow('does not exist');
  await expect(set('uploads.userFolder', at('node/incoming'))).rejects.toThrow('own data');
});

it("serves Galaxy's FTP upload from the user's folder, and leaves the file there", async () => {
  expect(await ada.visitor.api('/api/configuration')).toMatchObject({ ftp_upload_site: 'ftp.example.org' });
  expect(await listPaths(ada, '/api/ftp_files')).toEqual(['sub/d.txt']);
  await fetchInto(ada, { src: 'ftp_import', ftp_path: 'sub/d.txt' });
  expect(await readNewest(ada)).toBe('of ada\n');
  await post(admin, '/api/tools', {
    history_id: admin.history,
    tool_id: 'upload1',
    inputs: { 'files_0|ftp_files': 'sub/d.txt' },
  });
  expect(await readNewest(admin)).toBe('of root\n');
  expect(existsSync(at('incoming/ada@example.org/sub/d.txt'))).toBe(true);
  for (const more of [{ deferred: true }, { link_data_only: true }, { url: 'gxftp://../root@example.org/sub/d.txt' }])
    expect((await fetchInto(ada, { src: 'url', url: 'gxftp://sub/d.txt', ...more })).status).toBe(400);
});

it('links a file of a shared folder', async () => {
  await fetchInto(ada, { src: 'url', url: 'gxfiles://runs/a.txt', link_data_only: true });
  expect(await readNewest(ada)).toBe('run\n');
  const { id } = (await ada.visitor.contents(ada.history)).at(-1) ?? {};
  await post(ada, '/api/tools', { history_id: ada.history, tool_id: 'cat1', inputs: { input1: { src: 'hda', id } } });
  expect(await readNewest(ada)).toBe('run\n');
});

it.each([
  ['bam', compressBgzfBlock(Buffer.from('BAM\u0001\0\0\0\0\0\0\0\0')), 'BAM file is truncated'],
  ['fastqsanger.gz', gzipSync('@r\nACGT\n+\nIIII\n'.repeat(999)).subarray(0, -9), 'gzip file is incomplete'],
])('neither copies, links nor later fetches a truncated %s file', async (ext, bytes, cause) => {
  write(`runs/cut.${ext}`, bytes);
  for (const how of [{}, { link_data_only: true }, { deferred: true }]) {
    const fetched = await fetchInto(ada, { src: 'url', url: `gxfiles://runs/cut.${ext}`, ext, ...how });
    const getOutput = (response: typeof fetched) => response.json<{ outputs: [{ id: string }] }>().outputs[0].id;
    const inputs = { input1: { src: 'hda', id: getOutput(fetched) } };
    const request = {
      history_id: ada.history,
      tool_id: 'secure_hash_message_digest',
      inputs: { ...inputs, algorithms: ['md5'] },
    };
    const reader = 'deferred' in how ? await post(ada, '/api/tools', request) : fetched;
    expect(await ada.visitor.waitForDataset(getOutput(reader), PROCESS_HANG_MS)).toMatchObject({
      state: 'error',
      misc_info: expect.stringContaining(cause),
    });
  }
});

it("fetches an archive's deferred file for a user, but not for a visitor", async () => {
  const visitor = new SimulatedUser(node.url);
  const stranger = { visitor, history: (await visitor.currentHistory()).id };
  const file_metadata = { sources: [{ source_uri: 'gxfiles://runs/a.txt' }] };
  const datasets = [{ encoded_id: 'a', hid: 1, name: 'a', extension: 'txt', state: 'deferred', file_metadata }];
  const states: unknown[] = [];
  for (const user of [ada, stranger]) {
    const imported = await post(user, `/api/histories/${user.history}/contents_from_store`, {
      store_dict: { datasets },
    });
    const input1 = { src: 'hda', id: imported.json<{ id: string }[]>()[0]?.id };
    const started = await post(user, '/api/tools', { history_id: user.history, tool_id: 'cat1', inputs: { input1 } });
    const path = `/api/datasets/${started.json<{ outputs: { id: string }[] }>().outputs[0]?.id}`;
    const hasEnded = async () => /^(?:ok|error)$/.exec((await user.visitor.api<{ state: string }>(path)).state)?.[0];
    states.push(await eventually('the job ends', hasEnded));
  }
  expect(states).toEqual(['ok', 'error']);
});

it("fills a library from the import folders, and from the uploader's own folder", async () => {
  const library = (await post(admin, '/api/libraries', { name: 'Shared' })).json<{
    id: string;
    root_folder_id: string;
  }>();
  const { id: role } = await ada.visitor.whoAmI();
  await post(admin, `/api/folders/${library.root_folder_id}/permissions`, {
    action: 'set_permissions',
    'add_ids[]': [role],
  });
  expect(await admin.visitor.api('/api/remote_files?target=importdir&format=jstree')).toMatchObject([
    { text: 'batch', state: { disabled: true }, children: [{ type: 'file', li_attr: { full_path: 'batch/b.txt' } }] },
  ]);
  const add = (user: User, source: string, path: string) =>
    post(user, '/api/libraries/datasets', { encoded_folder_id: library.root_folder_id, source, path });
  const responses = [
    await add(admin, 'importdir_folder', 'batch'),
    await add(ada, 'userdir_file', 'c.txt'),
    await fetchInto(
      ada,
      { src: 'ftp_import', ftp_path: 'sub/d.txt' },
      { type: 'library_folder', library_folder_id: library.root_folder_id },
    ),
  ];
  expect(responses.map(({ status }) => status)).toEqual([200, 200, 200]);
  expect((await add(ada, 'importdir_file', 'c.txt')).status).toBe(403);
  const items = await admin.visitor.api<{ id: string; type: string }[]>(`/api/libraries/${library.id}/contents`);
  const read = (id: string) =>
    eventually('the upload ends', async () => {
      const { state, peek } = await admin.visitor.api<{ state: string; peek: string }>(`/api/libraries/datasets/${id}`);
      return /^(ok|error)$/.test(state) && `${peek}`;
    });
  const peeks = await Promise.all(items.filter(({ type }) => type === 'file').map(({ id }) => read(id)));
  expect(peeks).toEqual(['library', 'mine', 'of ada'].map((text) => expect.stringContaining(text)));
});

it('keeps the folder of a former address from a newcomer, even if it was never opened', async () => {
  const bob = await signUpTestUser(node.url, 'bob');
  write('incoming/bob@example.org/e.txt', 'of bob\n');
  await bob.visitor.api('/api/users/current/information/inputs', {
    method: 'PUT',
    json: { email: 'robert@example.org', username: 'robert' },
  });
  const newcomer = await signUpTestUser(node.url, 'bob');
  expect((await newcomer.visitor.fetch('/api/ftp_files')).json()).toMatchObject({
    err_msg: expect.stringContaining('another account'),
  });
  expect(await listPaths(bob, '/api/ftp_files')).toEqual(['e.txt']);
  await command('user-assign-folders', { login: 'robert' });
  expect(await listPaths(bob, '/api/ftp_files')).toEqual([]);
  expect(existsSync(at('incoming/robert@example.org'))).toBe(true);
});
