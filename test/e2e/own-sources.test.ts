/** Users' own file sources on one node, against real servers. The tests build on each other. */
import { mkdirSync, readdirSync, readFileSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import type { ServerResponse } from 'node:http';
import { join } from 'node:path';
import { afterAll, beforeAll, expect } from 'vitest';
import { getLoopbackAddress } from '../../bin/demo/loopback.js';
import { runProgramToExit } from '../../bin/demo/processes.js';
import { SimulatedUser } from '../../bin/demo/simulated-user.js';
import { sendControlCommand } from '../../protocol/runtime/control.js';
import { FULL_FAULT, startFaultyFront } from '../support/file-servers/faulty-front.js';
import {
  FILE_SERVER_LOGIN,
  type FileServer,
  startFtpServer,
  startOpenSshServer,
  startWebDavServer,
} from '../support/file-servers/file-servers.js';
import { killAllPrograms, scratchFolder, spawnProgram } from '../support/processes.js';
import { itWithPrograms } from '../support/programs.js';
import { S3_TEST_CREDENTIALS, startS3 } from '../support/s3-server.js';
import { WEBDAV_TEMPLATE, writeTemplates } from '../support/source-templates.js';
import { buildNodeStartArguments, eventually, getTestPassword } from '../support/stand-alone.js';
import { UpgradeTestUser } from '../support/upgrade/user.js';

const PATH = '/api/file_source_instances';
const MASTER_KEY = 'the-master-key-of-this-test';
const { user: login, password } = FILE_SERVER_LOGIN;
const it = itWithPrograms('rclone');
const scratch = scratchFolder('galaxy-own-sources-');
const inScratch = (...names: string[]) => join(scratch.path, ...names);
const folder = inScratch('node');
const servers: Pick<FileServer, 'stop'>[] = [];
const responses: string[] = [];
let node: ReturnType<typeof spawnProgram>;
let url: string;
let ada: UpgradeTestUser;
let cloud: Reply;

type Reply = {
  uuid: string;
  uri_root: string;
  id: string;
  err_msg: string;
  status: number;
  variables: { url: string };
};

const ADDRESS = { host: { type: 'string' }, port: { type: 'integer' }, user: { type: 'string' } };
const FROM_ADDRESS = { host: '{{ variables.host }}', port: '{{ variables.port }}', user: '{{ variables.user }}' };
const TEMPLATES = [
  WEBDAV_TEMPLATE,
  {
    ...WEBDAV_TEMPLATE,
    version: 1,
    variables: { ...WEBDAV_TEMPLATE.variables, folder: { type: 'path_component' } },
    configuration: { ...WEBDAV_TEMPLATE.configuration, root: '{{ variables.root }}/{{ variables.folder }}' },
  },
  {
    id: 'ftp',
    variables: ADDRESS,
    secrets: { password: {} },
    configuration: { type: 'ftp', ...FROM_ADDRESS, passwd: '{{ secrets.password }}' },
  },
  {
    id: 'ssh',
    variables: ADDRESS,
    secrets: { key: {} },
    configuration: { type: 'ssh', ...FROM_ADDRESS, pkey: '{{ secrets.key }}' },
  },
  {
    id: 'project',
    variables: { name: { type: 'string' } },
    configuration: { type: 'posix', root: `${inScratch('projects')}/{{ user.username }}/{{ variables.name }}` },
  },
  {
    id: 's3',
    variables: { url: { type: 'string' } },
    secrets: { id: {}, key: {} },
    configuration: {
      ...{ type: 's3fs', endpoint_url: '{{ variables.url }}', bucket: 'galaxy', writable: true },
      ...{ key: '{{ secrets.id }}', secret: '{{ secrets.key }}' },
    },
  },
  { id: 'box', configuration: { type: 'dropbox' } },
];

async function startNode(): Promise<void> {
  const more = ['--log-level', 'debug'];
  node = spawnProgram('galaxy-node', buildNodeStartArguments({ folder, listen: getLoopbackAddress(1, 31), more }), {
    logFile: inScratch('node.log'),
    environment: { GALAXY_NODE_MASTER_API_KEY: MASTER_KEY },
  });
  url = (await node.ready).url;
}

async function send(method: string, path: string, body?: object, headers: object = { 'x-api-key': ada.key }) {
  const response = await fetch(url + path, {
    method,
    headers: { ...headers, ...(body && { 'content-type': 'application/json' }) },
    ...(body && { body: JSON.stringify(body) }),
  });
  const text = await response.text();
  responses.push(text);
  return Object.assign(JSON.parse(text || '{}'), response.ok ? {} : { status: response.status }) as Reply;
}

const setOption = (name: string, value: unknown) => sendControlCommand(folder, 'option', { name, value, how: 'write' });
const describeNew = (template_id: string, variables: object, secrets: object = {}) => ({
  ...{ name: template_id, template_id, template_version: 0, variables, secrets },
});
const list = ({ uri_root }: Reply, headers?: object) =>
  send('GET', `/api/remote_files?target=${uri_root}`, undefined, headers);
const failed = (reason: RegExp) => ({ state: 'not_ok', message: expect.stringMatching(reason) });
const failure = (reason: RegExp) => ({ err_msg: expect.stringMatching(reason) });

async function exportHistory({ uri_root }: Reply) {
  const history = await send('POST', '/api/histories', { name: 'Empty' });
  const { id } = await send('POST', `/api/histories/${history.id}/write_store`, { target_uri: `${uri_root}/h.tar.gz` });
  return eventually('the export has ended', async () => {
    const result = JSON.stringify(await send('GET', `/api/tasks/${id}/result`));
    return /SUCCESS|FAILURE/.test(result) && result;
  });
}

function putFile(...names: string[]): void {
  mkdirSync(inScratch(...names.slice(0, -1)), { recursive: true });
  writeFileSync(inScratch(...names), 'text\n');
}

beforeAll(async () => {
  await startNode();
  await setOption('uploads.fileSourceTemplates', writeTemplates(scratch.path, ...TEMPLATES));
  ada = await UpgradeTestUser.signUp('ada', url);
  putFile('files', 'runs', 'reads.txt');
});

afterAll(async () => {
  await Promise.all([killAllPrograms(), ...servers.map((server) => server.stop())]);
  scratch.remove();
});

it('`config validate` names the template that is not offered', async () => {
  const { code, stdout, stderr } = await runProgramToExit('galaxy-node', ['config', 'validate', '--data', folder]);
  expect([code, stdout + stderr]).toEqual([0, expect.stringMatching(/template "box".*dropbox/)]);
  const offered = (await send('GET', '/api/file_source_templates')) as unknown as Reply[];
  expect(offered.map(({ id }) => id)).toEqual(['webdav', 'webdav', 'ftp', 'ssh', 'project', 's3']);
  expect(offered[0]).toMatchObject({
    variables: expect.arrayContaining([expect.objectContaining({ name: 'root', optional: true })]),
  });
  expect(JSON.stringify(offered)).not.toMatch(/configuration|follow_account/);
});

it('a test names a private host, a rejected password and a server that is down', async () => {
  const server = await startWebDavServer(inScratch('files'));
  const test = (secret: string) =>
    send('POST', `${PATH}/test`, describeNew('webdav', { url: server.connection.url, login }, { password: secret }));
  servers.push(server);
  expect(await test(password)).toMatchObject({ connection: failed(/uploads.privateHosts/) });
  await setOption('uploads.privateHosts', ['127.0.0.1']);
  expect(await test('a wrong password')).toMatchObject({ connection: failed(/password|credentials/) });
  expect(await test(password)).toMatchObject({ connection: { state: 'ok' } });
  await server.stop();
  expect(await test(password)).toMatchObject({ connection: failed(/reach|refused|respond/) });
  expect(await send('POST', `${PATH}/test`, describeNew('box', {}))).toMatchObject({
    template_definition: failed(/box/),
  });
  expect(await send('GET', PATH)).toEqual([]);
});

it('a source gets a new secret, is upgraded, and survives a crash', async () => {
  const server = await startWebDavServer(inScratch('files'));
  servers.push(server);
  cloud = await send(
    'POST',
    PATH,
    describeNew('webdav', { url: server.connection.url, login }, { password: 'the old one' }),
  );
  expect(cloud).toMatchObject({ uri_root: `gxuserfiles://${cloud.uuid}`, secrets: ['password'], type: 'webdav' });
  const put = (body: object) => send('PUT', `${PATH}/${cloud.uuid}`, body);
  expect(await list(cloud)).toMatchObject(failure(/password|credentials/));
  await put({ secret_name: 'password', secret_value: password });
  expect(await list(cloud)).toMatchObject([{ name: 'runs' }]);
  expect(await put({ name: 'Renamed', template_version: 1, variables: {}, secrets: {} })).toMatchObject(
    failure(/required/),
  );
  expect(await put({ template_version: 1, variables: { folder: 'runs' }, secrets: {} })).toMatchObject({
    name: 'webdav',
    template_version: 1,
  });
  await node.killGroup();
  await startNode();
  expect(await list(cloud)).toMatchObject([{ uri: `${cloud.uri_root}/reads.txt` }]);
});

it('another user cannot use it, and an administrator cannot redirect its secret', async () => {
  const bob = { 'x-api-key': (await UpgradeTestUser.signUp('bob', url)).key };
  expect(await list(cloud, bob)).toMatchObject({ status: 404 });
  const acting = { 'x-api-key': MASTER_KEY, 'run-as': (await send('GET', '/api/users/current')).id };
  expect(await send('GET', `${PATH}/${cloud.uuid}`, undefined, acting)).toMatchObject({ uuid: cloud.uuid });
  for (const [method, suffix] of [
    ['PUT', ''],
    ['POST', '/test'],
  ] as const) {
    const change = { variables: { url: 'http://127.0.0.1:1' } };
    expect(await send(method, `${PATH}/${cloud.uuid}${suffix}`, change, acting)).toMatchObject({ status: 403 });
  }
});

it('a new address does not get the stored password, and a full server fails an export', async () => {
  const { url: first } = (await send('GET', `${PATH}/${cloud.uuid}`)).variables;
  const front = await startFaultyFront(first);
  servers.push(front);
  const source = await send('POST', PATH, describeNew('webdav', { url: first, login, writable: true }, { password }));
  const [path, variables] = [`${PATH}/${source.uuid}`, { url: front.url }];
  await send('PUT', path, { variables: { root: '/' } });
  expect(await list(source)).toMatchObject([{ name: 'runs' }]);
  expect(await send('POST', `${path}/test`, { variables })).toMatchObject({
    template_settings: failed(/deletes them/),
  });
  expect(await send('PUT', path, { variables })).toMatchObject({ secrets: ['password'] });
  expect(await list(source)).toMatchObject(failure(/has to be entered/));
  expect(front.requests).toEqual([]);
  await send('PUT', path, { secret_name: 'password', secret_value: password });
  front.fault = FULL_FAULT;
  expect(await exportHistory(source)).toMatch(/FAILURE.*(full|space)/);
});

it('transfers wait for a slow server and recover, and a silent server gives the cause', async () => {
  putFile('slow', 'reads.txt');
  const server = await startWebDavServer(inScratch('slow'));
  const front = await startFaultyFront(server.connection.url);
  servers.push(server, front);
  const variables = { url: front.url, login, writable: true };
  const source = await send('POST', PATH, describeNew('webdav', variables, { password }));
  const held = new Map<string, ServerResponse>();
  front.fault = ({ method = '', url: path }, response) => {
    if (path?.includes('silent')) return true;
    if (!['GET', 'PUT'].includes(method) || held.has(method)) return false;
    held.set(method, response);
    return true;
  };
  const silent = list({ ...source, uri_root: `${source.uri_root}/silent` });
  const exported = exportHistory(source);
  const { id: history_id } = await send('POST', '/api/histories', { name: 'Slow' });
  const elements = [{ src: 'url', url: `${source.uri_root}/reads.txt`, ext: 'txt' }];
  await send('POST', '/api/tools/fetch', { history_id, targets: [{ destination: { type: 'hdas' }, elements }] });
  await eventually('both transfers have reached the server', () => held.size === 2);
  const { script } = new UpgradeTestUser('ada', ada.key, url);
  const [dataset] = await script.contents(history_id);
  expect(dataset?.state).toMatch(/queued|running/);
  expect(readdirSync(inScratch('slow'))).toEqual(['reads.txt']);

  for (const response of held.values()) response.destroy();
  expect(await exported).toContain('SUCCESS');
  expect(readdirSync(inScratch('slow')).sort()).toEqual(['h.tar.gz', 'reads.txt']);
  expect(await script.waitForDataset(dataset?.id ?? '')).toMatchObject({ state: 'ok', file_size: 5 });
  expect(await silent).toMatchObject(failure(/no progress for 60 seconds/));
});

itWithPrograms('rclone', 'weed')('a bucket takes an export after its two secrets were entered singly', async () => {
  const server = await startS3(inScratch('s3'));
  servers.push(server);
  const secrets = { id: S3_TEST_CREDENTIALS.AWS_ACCESS_KEY_ID, key: S3_TEST_CREDENTIALS.AWS_SECRET_ACCESS_KEY };
  const source = await send('POST', PATH, describeNew('s3', { url: `${server.endpoint}/mistyped` }, secrets));
  const put = (body: object) => send('PUT', `${PATH}/${source.uuid}`, body);
  await put({ variables: { url: server.endpoint } });
  for (const [secret_name, secret_value] of Object.entries(secrets)) await put({ secret_name, secret_value });
  expect(await exportHistory(source)).toContain('SUCCESS');
  expect(await list(source)).toMatchObject([{ name: 'h.tar.gz' }]);
  await server.stop();
});

itWithPrograms('rclone', 'ssh-keygen')('FTP and SFTP work, and a changed host key is refused at any node', async () => {
  const [ftp, ssh] = [
    await startFtpServer(inScratch('files')),
    await startOpenSshServer(inScratch('files'), inScratch('keys')),
  ];
  servers.push(ftp, ssh);
  const toAddress = ({ connection: { host, port, user } }: typeof ftp | typeof ssh) => ({ host, port, user });
  const byFtp = await send('POST', PATH, describeNew('ftp', toAddress(ftp), { password }));
  const key = ssh.connection.privateKey?.replaceAll('\n', ' ');
  const bySsh = await send('POST', PATH, describeNew('ssh', toAddress(ssh), { key }));
  for (const source of [byFtp, bySsh]) expect(await list(source)).toMatchObject([{ name: 'runs' }]);
  const listPermits = () => readdirSync(join(folder, 'file-sources', 'connections'));
  const before = listPermits().length;
  await send('PUT', `${PATH}/${bySsh.uuid}`, { secret_name: 'key', secret_value: key });
  expect(listPermits().length, 'a new secret ends the connection').toBeLessThan(before);
  await ssh.stop();
  for (const name of readdirSync(inScratch('keys'))) if (name.startsWith('host-')) rmSync(inScratch('keys', name));
  // A new home has not remembered any key.
  rmSync(join(folder, 'file-sources', 'host-keys'), { recursive: true, force: true });
  servers.push(await startOpenSshServer(inScratch('files'), inScratch('keys'), { port: ssh.port }));
  expect(await list(bySsh)).toMatchObject(failure(/host key/));
});

it('a folder stays inside what the template has fixed', async () => {
  putFile('projects', 'ada', 'one', 'own.txt');
  putFile('projects', 'bob', 'private.txt');
  symlinkSync(inScratch('projects', 'bob'), inScratch('projects', 'ada', 'link'));
  const add = (name: string) => send('POST', PATH, describeNew('project', { name }));
  expect(await list(await add('one'))).toMatchObject([{ name: 'own.txt' }]);
  expect(await add('../bob')).toMatchObject({ status: 400 });
  expect(await list(await add('link'))).toMatchObject(failure(/outside what the template offers/));
});

it('a hidden source leaves the dialogs, and an inactive or purged one stops working', async () => {
  const path = `${PATH}/${cloud.uuid}`;
  const offered = async () => JSON.stringify(await send('GET', '/api/remote_files/plugins'));
  expect(await offered()).toContain(cloud.uri_root);
  await send('PUT', path, { hidden: true });
  expect(await offered()).not.toContain(cloud.uri_root);
  expect(await list(cloud)).toHaveLength(1);
  await send('PUT', path, { active: false });
  expect(await list(cloud)).toMatchObject(failure(/deactivated/));
  await send('DELETE', path);
  expect(await send('GET', path)).toMatchObject({ purged: true, active: false, secrets: [] });
  expect(await send('PUT', path, { active: true })).toMatchObject(failure(/purged/));
  expect(await list(cloud)).toMatchObject({ status: 404 });
});

it('the web client\'s "Remove instance" deletes the secrets', async () => {
  const { uuid } = await send('POST', PATH, describeNew('webdav', { url: 'http://127.0.0.1' }, { password }));
  const browser = new SimulatedUser(url);
  await browser.signIn('ada', getTestPassword('ada'));
  const removed = await browser.api(`${PATH}/${uuid}`, { method: 'PUT', json: { hidden: true } });
  expect(removed).toMatchObject({ purged: true, secrets: [] });
});

it('no response, log line or file of the node has the password', async () => {
  await node.stop();
  const files = readdirSync(folder, { recursive: true, withFileTypes: true }).filter((entry) => entry.isFile());
  const paths = [inScratch('node.log'), ...files.map(({ parentPath, name }) => join(parentPath, name))];
  const fragment = 'p@ss w0rd';
  expect(password).toContain(fragment);
  expect(paths.filter((path) => readFileSync(path).includes(fragment))).toEqual([]);
  expect(readFileSync(inScratch('node.log'), 'utf8')).not.toContain('TypeError');
  expect(responses.join()).not.toContain(fragment);
});
