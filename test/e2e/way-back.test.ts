/** `galaxy-node export` on real nodes, standalone and in a network. The tests build on each other. */
import { createHash, randomBytes } from 'node:crypto';
import { on } from 'node:events';
import { existsSync, readdirSync, readFileSync, rmSync, statSync, watch, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { gunzipSync } from 'node:zlib';
import { afterAll, beforeAll, expect, it } from 'vitest';
import { getLoopbackAddress } from '../../bin/demo/loopback.js';
import { DEMO_INSTITUTIONS, DemoNetwork } from '../../bin/demo/network.js';
import type { SimulatedUser } from '../../bin/demo/simulated-user.js';
import type { ManifestLine } from '../../node/commands/export/manifest.js';
import type { UserExportResult } from '../../node/commands/export/request.js';
import { readBackupTargetPaths } from '../../protocol/ops/backup/record.js';
import { sendControlCommand } from '../../protocol/runtime/control.js';
import { PROCESS_HANG_MS } from '../support/deadlines.js';
import { killAllPrograms, runProgramToExit, scratchFolder } from '../support/processes.js';
import { CHEAP_HASHING_SETTING, eventually, getTestPassword } from '../support/stand-alone.js';
import { UpgradeTestUser } from '../support/upgrade/user.js';

const scratch = scratchFolder('galaxy-way-back-');
const nodeArguments = ['--set', CHEAP_HASHING_SETTING];
const network = new DemoNetwork({ folder: scratch.path, logLevel: 'warn', port: 0, nodeArguments });
const PLACES = {
  own: DEMO_INSTITUTIONS.uppsala,
  sibling: { ...DEMO_INSTITUTIONS.uppsala, address: getLoopbackAddress(1, 21) },
  foreign: DEMO_INSTITUTIONS.freiburg,
};
type Place = keyof typeof PLACES;
type User = Awaited<ReturnType<typeof signUp>>;
let ada: User;
let bea: User;

const start = (id: Place) => network.startNode(id, PLACES[id]);
const command = (id: string, name: string, args: Record<string, unknown>) =>
  sendControlCommand(network.folderOf(id), name, args);
const send = <T = { id: string }>(user: SimulatedUser, method: 'POST' | 'PUT', path: string, json: object) =>
  user.api<T>(`/api/${path}`, { method, json });

async function paste(script: SimulatedUser, history: string, text: string, name: string) {
  const { id } = await script.paste(history, text, { name, ext: 'txt' });
  await script.waitForDataset(id, PROCESS_HANG_MS);
  return id;
}

async function signUp(name: string, place: Place) {
  const { script, key } = await UpgradeTestUser.signUp(name, network.node(place).ready.url);
  const { id: history } = await send(script, 'POST', 'histories', { name: `../${name}'s work` });
  const dataset = await paste(script, history, `the data of ${name}\n`, 'reads');
  return { script, key, history, dataset, id: (await script.whoAmI()).id };
}

function listFiles(folder: string) {
  return readdirSync(folder, { recursive: true, encoding: 'utf8' }).map((name) => join(folder, name));
}

async function runExport(place: Place, name: string, more = {}) {
  const folder = join(scratch.path, name);
  const result = (await command(place, 'export', { folder, ...more })) as UserExportResult;
  return { ...result, ...readExport(folder) };
}

function readExport(folder: string) {
  const lines = readFileSync(join(folder, 'manifest.jsonl'), 'utf8')
    .trim()
    .split('\n')
    .map((line): ManifestLine => JSON.parse(line));
  const content = listFiles(folder)
    .filter((file) => statSync(file).isFile())
    .map((file) => String(file.endsWith('.gz') ? gunzipSync(readFileSync(file)) : readFileSync(file)))
    .join('\n');
  const of = (type: ManifestLine['type']) => lines.filter((line) => line.type === type);
  return {
    folder,
    lines,
    content,
    of,
    users: of('user')
      .map(({ username }) => username)
      .sort(),
  };
}

const runProgram = (name: string, ...flags: string[]) =>
  runProgramToExit('galaxy-node', ['export', join(scratch.path, name), '--data', network.folderOf('own'), ...flags]);

beforeAll(async () => {
  await Promise.all([network.startCoordinator(), start('own'), start('sibling'), start('foreign')]);
  [ada, bea] = await Promise.all([signUp('ada', 'own'), signUp('bea', 'own')]);
  await network.node('own').command('user', 'promote', 'bea@example.org');
});

afterAll(async () => {
  await killAllPrograms();
  scratch.remove();
});

it('writes private files without secrets, lists sharing and what is omitted, and is audited', async () => {
  const { script, history } = ada;
  const url = 'https://data.invalid/a.txt?token=hush-url';
  const elements = [{ src: 'url', url, ext: 'txt', deferred: true }];
  const fetching = { history_id: history, targets: [{ destination: { type: 'hdas' }, elements }] };
  const { outputs } = await send<{ outputs: [{ id: string }] }>(script, 'POST', 'tools/fetch', fetching);
  const { id: deferred } = outputs[0];
  await eventually(
    'the URL is recorded',
    async () => (await script.api<{ state: string }>(`/api/datasets/${deferred}`)).state === 'deferred',
  );
  await script.makeList(history, [{ name: url, id: ada.dataset }]);
  const step = {
    id: 0,
    type: 'tool',
    tool_id: 'submit',
    tool_state: JSON.stringify({ url, api_key: 'hush-key', n: '7' }),
  };
  await script.importWorkflow({ a_galaxy_workflow: 'true', 'format-version': '0.1', name: 'flow', steps: { 0: step } });
  await send(script, 'POST', 'pages', { title: 'Notes', slug: 'notes', content_format: 'markdown', content: '# Hi' });
  await send(script, 'PUT', `histories/${history}/share_with_users`, { user_ids: [bea.id] });
  await send(script, 'PUT', `datasets/${ada.dataset}/permissions`, { action: 'make_private' });

  const { folder, content, of, isComplete } = await runExport('own', 'all');
  expect(isComplete).toBe(true);
  expect(content).toContain('the data of ada\n');
  for (const secret of ['hush-', ada.key, getTestPassword('ada'), 'argon2']) expect(content).not.toContain(secret);
  expect([folder, ...listFiles(folder)].filter((file) => statSync(file).mode & 0o077)).toEqual([]);
  expect(readBackupTargetPaths(network.folderOf('own'))).toEqual([folder]);
  const listed = of('history').find(({ id }) => id === history);
  const sha256 = createHash('sha256')
    .update(readFileSync(join(folder, listed?.file ?? '')))
    .digest('hex');
  expect(listed).toMatchObject({ owner: 'ada@example.org', sha256, sharing: { users: ['bea@example.org'] } });
  expect(of('restriction').find(({ id }) => id === ada.dataset)).toMatchObject({
    parent: history,
    hid: 1,
    access: [{ users: ['ada@example.org'] }],
  });
  expect(of('omitted').map(({ kind }) => kind)).toEqual(
    expect.arrayContaining(['dataset', 'page', 'key', 'workflowSecret']),
  );
  expect(of('omitted').find(({ kind }) => kind === 'workflowSecret')?.parameters).toEqual([
    { step: '1', name: 'url' },
    { step: '1', name: 'api_key' },
  ]);
  expect(await command('own', 'audit', { limit: 5, type: ['admin'], user: 'ada' })).toMatchObject({
    events: [{ action: 'exported' }],
  });
});

it('writes only what is missing or has changed, and selects by date', async () => {
  const first = await runExport('own', 'all');
  const files = first.counts.archives + first.counts.workflows;
  expect(first.reused).toBe(files);
  writeFileSync(join(first.folder, first.of('workflow')[0]?.file ?? ''), '{');
  const since = Date.now();
  await bea.script.rename(bea.history, 'renamed');
  const second = await runExport('own', 'all');
  expect(second.reused).toBe(files - 2);
  expect(listFiles(first.folder).filter((file) => /\.(gz|ga)$/.test(file))).toHaveLength(files);
  const changed = await runExport('own', 'new', { since });
  expect(changed.lines.filter(({ file }) => file)).toMatchObject([{ name: 'renamed' }]);
  await expect(runExport('own', 'all', { since })).rejects.toMatchObject({ code: 'user-export/other-export' });
});

it("exports a restricted library with its roles, but not the content of a user's copy", async () => {
  const { script } = bea;
  const { id: role } = await send(script, 'POST', 'roles', {
    name: 'study',
    description: 'd',
    user_ids: [ada.id, bea.id],
  });
  const library = await send<{ id: string; root_folder_id: string }>(script, 'POST', 'libraries', { name: 'Cohort' });
  const source = await paste(script, bea.history, 'the patients\n', 'patients');
  const { id } = await send(script, 'POST', `folders/${library.root_folder_id}/contents`, { from_hda_id: source });
  await send(script, 'POST', `libraries/datasets/${id}/permissions`, {
    action: 'set_permissions',
    'access_ids[]': [role],
    'manage_ids[]': [bea.id],
  });
  const copy = await send(ada.script, 'POST', `histories/${ada.history}/contents`, { source: 'library', content: id });
  const { of } = await runExport('own', 'all');
  expect(of('role')).toMatchObject([{ name: 'study', users: expect.arrayContaining(['ada@example.org']) }]);
  expect(of('folder')).toMatchObject([{ name: 'Cohort', restrictions: 1, file: expect.any(String) }]);
  expect(of('restriction').find((line) => line.id === id)).toMatchObject({ access: [{ name: 'study' }] });
  expect(of('restriction').find((line) => line.id === copy.id)).toMatchObject({
    control: { original: id, access: [{ name: 'study' }] },
  });
  expect((await runExport('own', 'ada', { users: ['ada'] })).content).not.toContain('the patients');
  expect(of('problem')).toEqual([]);
  await script.api(`/api/libraries/datasets/${id}`, { method: 'DELETE' });
  expect((await runExport('own', 'ada', { users: ['ada'] })).of('problem')).toMatchObject([{ id: copy.id }]);
  await script.api(`/api/libraries/datasets/${id}?undelete=true`, { method: 'DELETE' });
});

it('works on a stopped node, and exports the rest of a history that has lost a file', async () => {
  const before = await runExport('own', 'bea', { users: ['bea'] });
  const whole = join(before.folder, before.of('history').find(({ id }) => id === bea.history)?.file ?? '');
  await bea.script.rename(bea.history, 'renamed!');
  await network.stopNode('own');
  const blobs = listFiles(join(network.folderOf('own'), 'blobs'));
  const blob =
    blobs.find((file) => statSync(file).isFile() && readFileSync(file, 'utf8') === 'the data of bea\n') ?? '';
  rmSync(blob);
  const { code, stdout } = await runProgram('bea', '--user', 'bea');
  expect([code, stdout]).toEqual([1, expect.stringContaining('bea@example.org, dataset, reads:')]);
  const archive = listFiles(join(scratch.path, 'bea')).find((file) => /incomplete.*gz$/.test(file)) ?? '';
  expect(String(gunzipSync(readFileSync(archive)))).toMatch(/NOT_INCLUDED.*the patients/s);
  expect(String(gunzipSync(readFileSync(whole)))).toContain('the data of bea\n');
  writeFileSync(blob, 'the data of bea\n');
  const again = new UpgradeTestUser('bea', bea.key, (await start('own')).ready.url);
  await paste(again.script, bea.history, 'the data of bea\n', 'again');
  expect((await runProgram('bea', '--user', 'bea')).code).toBe(0);
  expect(existsSync(archive)).toBe(false);
  expect(String(gunzipSync(readFileSync(whole)))).not.toContain('NOT_INCLUDED');
});

it('continues after the node was killed in the middle of an archive', async () => {
  const { folder } = await runExport('own', 'killed', { users: ['bea'] });
  const { script } = new UpgradeTestUser('bea', bea.key, network.node('own').ready.url);
  const text = `${randomBytes(3 << 20).toString('hex')}\n`;
  const large = await paste(script, bea.history, text, 'large');
  const watcher = watch(join(folder, 'users', bea.id));
  const changes = on(watcher, 'change');
  const ended = Promise.allSettled([runExport('own', 'killed', { users: ['bea'] })]);
  for await (const [, name] of changes) if (name.endsWith('.part')) break;
  await network.node('own').program.killGroup();
  watcher.close();
  await ended;
  const again = new UpgradeTestUser('bea', bea.key, (await start('own')).ready.url);
  const { isComplete, content } = await runExport('own', 'killed', { users: ['bea'] });
  expect([isComplete, content.includes(text)]).toEqual([true, true]);
  expect(listFiles(folder).filter((file) => file.endsWith('.part'))).toEqual([]);
  await send(again.script, 'PUT', `histories/${bea.history}/contents/${large}`, { deleted: true });
});

it("exports the institution's users at any home, and nobody else", async () => {
  await Promise.all([signUp('lia', 'sibling'), signUp('gus', 'foreign'), signUp('hal', 'foreign')]);
  for (const id of Object.keys(PLACES)) await network.join(id);
  await eventually('the account is local-only', () =>
    command('sibling', 'user-local-only', { login: 'lia', localOnly: true }),
  );
  await command('coordinator', 'rehome', { login: 'ada', from: null, to: PLACES.foreign.name });
  await command('coordinator', 'rehome', { login: 'gus', from: null, to: network.node('own').ready.peerId });
  const moved = new UpgradeTestUser('ada', ada.key, network.networkUrl).script;
  await eventually('the new home serves', () => paste(moved, ada.history, 'written abroad\n', 'late'));

  // While the network confirms everything, the flag changes nothing.
  const own = await runExport('own', 'all', { includeUnconfirmed: true });
  expect([own.of('problem'), own.users, own.of('library').length]).toEqual([[], ['ada', 'bea', 'lia'], 1]);
  expect(own.of('user').filter(({ localOnly }) => localOnly)).toMatchObject([{ username: 'lia' }]);
  for (const text of ['written abroad', 'the data of lia']) expect(own.content).toContain(text);
  expect(own.content).not.toMatch(/of gus|of hal|gus@|hal@/);
  const foreign = await runExport('foreign', 'theirs');
  expect([foreign.of('problem'), foreign.users]).toEqual([[], ['gus', 'hal']]);
  expect(foreign.content).not.toMatch(/of ada|of bea|of lia|abroad|patients/);
  await expect(runExport('own', 'guest', { users: ['gus'] })).rejects.toMatchObject({
    code: 'user-export/not-own-user',
  });
});

it('loses nothing of a user whose home drains during the export', async () => {
  const [during] = await Promise.all([runExport('own', 'drained'), network.node('foreign').command('drain')]);
  if (during.isComplete) expect(during.content).toContain('written abroad');
  const after = await runExport('own', 'drained');
  expect([after.of('problem'), after.users]).toEqual([[], ['ada', 'bea', 'lia']]);
  expect(after.content).toContain('written abroad');
  expect(after.content).not.toMatch(/of gus|of hal|gus@|hal@/);
});

it('honours a controlled copy in a restored backup', async () => {
  const [target, restored, folder] = ['backups', 'restored', 'recovered'].map((name) => join(scratch.path, name)) as [
    string,
    string,
    string,
  ];
  await runProgramToExit('galaxy-node', ['backup', target, '--data', network.folderOf('own')]);
  await runProgramToExit('galaxy-node', ['restore', target, '--data', restored]);
  await runProgramToExit('galaxy-node', [
    'export',
    folder,
    '--data',
    restored,
    '--user',
    'ada',
    '--include-unconfirmed',
  ]);
  const { content, of } = readExport(folder);
  expect([content.includes('the data of ada'), content.includes('the patients')]).toEqual([true, false]);
  expect(of('omitted').filter(({ reason }) => String(reason).includes('copy of restricted data'))).toHaveLength(1);
});

it('removes an erased user from the folder, and is incomplete while other homes cannot be asked', async () => {
  await command('own', 'user-erase', { login: 'ada', yes: true });
  await eventually('the user is gone', async () => !(await runExport('own', 'all')).users.includes('ada'));
  expect(existsSync(join(scratch.path, 'all', 'users', ada.id))).toBe(false);
  await Promise.all([network.coordinator?.killGroup(), network.node('sibling').program.killGroup()]);
  const { isComplete, users, content } = await runExport('own', 'all');
  expect([isComplete, users.includes('bea'), content.includes('the data of lia')]).toEqual([false, true, true]);
  await network.node('own').program.killGroup();
  expect((await runProgram('all')).stderr).toMatch(/may be at other nodes.*--include-unconfirmed/);
});

it.each(['stopped', 'running'])('exports and marks its own unconfirmed users on request, while %s', async (state) => {
  if (state === 'running') {
    await start('own');
    const refused = await runProgram('refused');
    expect([refused.code, refused.stdout]).toEqual([
      1,
      expect.stringMatching(/Exported 0 users.*--include-unconfirmed/s),
    ]);
  }
  const folder = join(scratch.path, 'all');
  const confirmed = listFiles(folder).filter((file) => /\/(?!unconfirmed_)[^/]+gz$/.test(file));
  const { code, stdout } = await runProgram('all', '--include-unconfirmed');
  expect([code, stdout]).toEqual([1, expect.stringContaining('If the network is gone')]);
  expect(stdout).not.toContain('Run the command again');
  const { users, content, of } = readExport(folder);
  expect([users, of('folder').length]).toEqual([['bea', 'lia'], 1]);
  expect(content).not.toMatch(/of ada|of gus|of hal|gus@|hal@/);
  for (const line of [...of('history'), ...of('folder')])
    expect(line).toMatchObject({ unconfirmed: true, file: expect.stringContaining('/unconfirmed_') });
  const archive = join(folder, of('history').find(({ id }) => id === bea.history)?.file ?? '');
  expect(String(gunzipSync(readFileSync(archive)))).toMatch(/may be outdated.*the data of bea/s);
  expect(of('problem').find(({ id }) => id === bea.id)?.reason).toMatch(/Later changes are unknown.*erasure/);
  expect(listFiles(folder)).toEqual(expect.arrayContaining(confirmed));
});
