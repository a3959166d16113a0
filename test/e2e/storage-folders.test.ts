/** Real nodes with storage folders on real mounts that fill up, disappear, return and are emptied. */

import { spawnSync } from 'node:child_process';
import { createHash, randomBytes } from 'node:crypto';
import { existsSync, mkdirSync, readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, describe, expect, it } from 'vitest';
import { getLoopbackAddress } from '../../bin/demo/loopback.js';
import { DemoNetwork } from '../../bin/demo/network.js';
import type { SimulatedUser } from '../../bin/demo/simulated-user.js';
import type { StorageCommandResult } from '../../node/commands/storage.js';
import type { UserDataPlacementReport } from '../../node/commands/user-placement.js';
import type { NodeAdminOverviewReport } from '../../node/status/overview.js';
import { sendControlCommand } from '../../protocol/runtime/control.js';
import { PROCESS_HANG_MS } from '../support/deadlines.js';
import { runUserEraseCommand } from '../support/erased-user.js';
import { killAllPrograms, runProgramToExit, scratchFolder } from '../support/processes.js';
import { programPath } from '../support/programs.js';
import {
  CHEAP_HASHING_SETTING,
  eventually,
  promoteTestUser,
  signUpTestUser,
  startStandaloneTestNode,
} from '../support/stand-alone.js';

const MiB = 2 ** 20;
const WRAPPER = `<tool id="script" name="script" version="1" profile="23.0">
  <command><![CDATA[out='$out'; set --
    #for $one in $files
      '$one'
    #end for
    ; . '$file']]></command>
  <configfiles><configfile name="file">$text</configfile></configfiles>
  <inputs>
    <param name="text" type="text"><sanitizer sanitize="false"/></param>
    <param name="files" type="data" format="data" multiple="true"/>
  </inputs>
  <outputs><data name="out" format="data"/></outputs>
</tool>`;

const scratch = scratchFolder('galaxy-storage-');
const at = (path: string) => join(scratch.path, path);
const mounted: string[] = [];
const sha256 = (bytes: Uint8Array | string) => createHash('sha256').update(bytes).digest('hex');
const listBlobs = (folder: string) =>
  readdirSync(folder, { recursive: true, encoding: 'utf8' }).filter((name) => /(^|\/)\w\w\/bafkr4i/.test(name));

function mount(target: string, ...source: string[]): boolean {
  mkdirSync(at(target), { recursive: true });
  mounted.unshift(at(target));
  return spawnSync('mount', [...source, at(target)]).status === 0;
}

const createDisk = (name: string, megabytes: number) => mount(name, '-t', 'tmpfs', '-o', `size=${megabytes}m`, 'tmpfs');
/** The disk keeps its content under a second mount, so that it can return. */
const plugIn = (name: string) => expect(mount(name, '--bind', at(`disk-${name}`))).toBe(true);
const unplug = (name: string) => expect(spawnSync('umount', ['--lazy', at(name)]).status).toBe(0);

const canRun = process.env.CI === 'true' || (createDisk('trial', 1) && programPath('bwrap') !== undefined);

async function upload(visitor: SimulatedUser, history: string, size: number) {
  const bytes = randomBytes(size);
  writeFileSync(at('upload.bin'), bytes);
  const { id } = await visitor.uploadFile(history, at('upload.bin'), 'file', { ext: 'data' });
  expect((await visitor.waitForDataset(id)).state).toBe('ok');
  return { id, bytes };
}

const ask = (folder: string, command: string, args = {}) =>
  sendControlCommand(folder, `storage-${command}`, args) as Promise<StorageCommandResult>;
const rowOf = async (folder: string, name: string) =>
  (await ask(folder, 'list')).folders.find(({ path }) => path === at(name));
const untilState = (folder: string, name: string, state: string) =>
  eventually(`${name} is ${state}`, async () => (await rowOf(folder, name))?.state === state);

afterAll(async () => {
  await killAllPrograms();
  for (const folder of mounted) spawnSync('umount', ['--lazy', folder]);
  scratch.remove();
});

describe.skipIf(!canRun)('a standalone node with several disks', () => {
  const data = at('data');
  const node = (...args: string[]) => runProgramToExit('galaxy-node', [...args, '--data', data]);
  const start = (listen: string) =>
    startStandaloneTestNode({
      folder: data,
      listen,
      more: [
        `storage.minFreeBytes=${MiB}`,
        `tools.folders=["${at('tools')}"]`,
        `jobs.readable=["${at('marks')}"]`,
      ].flatMap((setting) => ['--set', setting]),
    });
  let running: Awaited<ReturnType<typeof start>>;
  let visitor: SimulatedUser;
  let history: string;
  const files: { id: string; bytes: Buffer }[] = [];

  const submit = async (text: string, ids: string[]) => {
    const inputs = { text, files: { values: ids.map((id) => ({ src: 'hda', id })) } };
    return (await visitor.runTool(history, 'script', inputs)).outputs[0]?.id ?? '';
  };
  const expectAllFiles = async () => {
    for (const { id, bytes } of files) expect((await visitor.download(id)).sha256).toBe(sha256(bytes));
  };

  it('stores more than its first disk holds', async () => {
    for (const folder of ['tools', 'marks']) mkdirSync(at(folder));
    writeFileSync(at('tools/script.xml'), WRAPPER);
    expect([createDisk('data', 40), createDisk('disk-b', 100), createDisk('disk-c', 100)]).toEqual([true, true, true]);
    plugIn('b');
    running = await start(getLoopbackAddress(1, 226));
    ({ visitor, history } = await signUpTestUser(running.url, 'ada'));
    expect(await node('storage', 'add', at('b'))).toMatchObject({ code: 0, stdout: expect.stringContaining(at('b')) });
    for (let count = 0; count < 12; count++) files.push(await upload(visitor, history, 4 * MiB));
    expect((await rowOf(data, 'b'))?.bytes).toBeGreaterThan(8 * MiB);
    await expectAllFiles();
    await expect(ask(data, 'empty', { folder: at('b') })).rejects.toMatchObject({ code: 'storage/no-room' });
  });

  it('shows a job only its inputs, on every disk', async () => {
    const text = Array.from({ length: 34 }, (_, index) => `line ${index}\n`);
    const elements = text.map((line) => ({ src: 'pasted', paste_content: line, ext: 'txt' }));
    const json = { history_id: history, targets: [{ destination: { type: 'hdas' }, elements }] };
    const request = { method: 'POST', json, headers: { origin: running.url } };
    const { outputs } = await visitor.api<{ outputs: { id: string }[] }>('/api/tools/fetch', request);
    const ids = [...outputs, ...files.slice(0, 1), ...files.slice(-1)].map(({ id }) => id);
    const out = await submit(`cat "$@" >/dev/null && find ${data} ${at('b')} -name 'bafkr4i*' | wc -l >"$out"`, ids);
    expect((await visitor.waitForDataset(out)).state).toBe('ok');
    expect((await visitor.download(out)).sha256).toBe(sha256('36\n'));
    await eventually('the staged inputs are removed', () =>
      [data, at('b')].every((root) => !readdirSync(root, { recursive: true }).join().includes('inputs-')),
    );
  });

  it('reports an unmounted disk, writes nothing under its mount point, and resumes when it returns', async () => {
    const last = files.at(-1) as (typeof files)[number];
    unplug('b');
    const refused = await visitor.fetch(`/api/datasets/${last.id}/display?to_ext=data`);
    expect([refused.status, refused.body.toString()]).toEqual([503, expect.stringContaining('disk that holds it')]);
    const out = await submit('head -c 10 "$1" >"$out"', [last.id]);
    await visitor.waitForDataset((await visitor.paste(history, 'meanwhile\n')).id);
    const { health } = (await sendControlCommand(data, 'overview', {})) as NodeAdminOverviewReport;
    expect(health.concerns[0]).toMatchObject({ level: 'problem', what: expect.stringContaining(at('b')) });
    expect((await node('backup', at('backup'))).code).not.toBe(0);
    expect(readdirSync(at('b'))).toEqual([]);
    plugIn('b');
    expect((await visitor.waitForDataset(out)).state).toBe('ok');
    expect((await visitor.download(out)).sha256).toBe(sha256(last.bytes.subarray(0, 10)));
  });

  it('reads a read-only disk', async () => {
    expect(spawnSync('mount', ['-o', 'remount,bind,ro', at('b')]).status).toBe(0);
    await untilState(data, 'b', 'read-only');
    await expectAllFiles();
    expect(spawnSync('mount', ['-o', 'remount,bind,rw', at('b')]).status).toBe(0);
    await untilState(data, 'b', 'ok');
  });

  it('empties a disk under a running job, although it is killed midway', async () => {
    const last = files.at(-1) as (typeof files)[number];
    const wait = `until [ -e ${at('marks/go')} ]; do sleep 0.2; done; tail -c 10 "$1" >"$out"`;
    const out = await submit(wait, [last.id]);
    await eventually('the job runs', async () =>
      (await visitor.contents(history)).some(({ id, state }) => id === out && state === 'running'),
    );
    plugIn('c');
    await ask(data, 'add', { folder: at('c') });
    expect((await rowOf(data, 'c'))?.state).toBe('waiting');
    expect((await node('storage', 'add', at('c'), '--now')).stdout).toContain('The node stores files');
    await ask(data, 'empty', { folder: at('b'), wait: false });
    while (listBlobs(at('c')).length === 0) await new Promise(setImmediate);
    await running.program.killAlone();
    running = await start(new URL(running.url).host);
    // The job's sandbox hides this folder, so it need not wait when its emptying is cancelled.
    await ask(data, 'add', { folder: at('b') });
    expect((await rowOf(data, 'b'))?.state).toBe('ok');
    await ask(data, 'empty', { folder: at('b'), wait: false });
    await eventually("only the job's input is left", () => listBlobs(at('b')).length === 1);
    expect((await rowOf(data, 'b'))?.state).toBe('emptying');
    writeFileSync(at('marks/go'), '');
    expect((await visitor.waitForDataset(out)).state).toBe('ok');
    expect((await visitor.download(out)).sha256).toBe(sha256(last.bytes.subarray(-10)));
    expect((await node('storage', 'empty', at('b'))).stdout).toContain('may be unplugged');
    await ask(data, 'remove', { folder: at('b') });
    expect(readdirSync(at('b'))).toEqual([]);
    unplug('b');
    await expectAllFiles();
  });

  it('is backed up from all disks, and restored to several', async () => {
    expect((await node('backup', at('backup'))).code).toBe(0);
    const stored = [...listBlobs(data), ...listBlobs(at('c'))].length;
    await running.program.stop();
    expect(createDisk('restored', 30)).toBe(true);
    const args = ['restore', at('backup'), '--data', at('restored'), '--storage-folder', at('disk-b')];
    expect(await runProgramToExit('galaxy-node', args)).toMatchObject({ code: 0 });
    const listed = await runProgramToExit('galaxy-node', ['storage', 'list', '--json', '--data', at('restored')]);
    const { folders, unavailable } = JSON.parse(listed.stdout) as StorageCommandResult;
    expect([folders.reduce((sum, one) => sum + (one.files ?? 0), 0), unavailable.files]).toEqual([stored, 0]);
    // Release 0.3.0 refuses to start while a folder of this list does not exist.
    const [guard] = JSON.parse(readFileSync(at('restored/shared-folder.json'), 'utf8')).folders;
    expect([typeof guard, existsSync(guard)]).toEqual(['string', false]);
  });
});

describe.skipIf(!canRun)('a member that loses a disk', () => {
  const nodeArguments = ['--set', CHEAP_HASHING_SETTING, '--set', `storage.minFreeBytes=${MiB}`];
  const network = new DemoNetwork({ folder: at('network'), logLevel: 'warn', port: 0, nodeArguments });
  const one = network.folderOf('one');
  const isSafe = async (id: string) => (await network.node(id).status()).copies.atRisk.objects === 0;
  const isOnDisk = ({ bytes }: { bytes: Buffer }) =>
    listBlobs(at('disk-d')).some((name) => {
      try {
        return readFileSync(at(`disk-d/${name}`)).equals(bytes);
      } catch {
        return false;
      }
    });
  let ada: Awaited<ReturnType<typeof signUpTestUser>>;
  let foreign: Awaited<ReturnType<typeof upload>>;

  it("fetches its files from other holders, and stops counting as another node's copy", async () => {
    await network.startCoordinator();
    for (const [index, id] of ['one', 'two'].entries()) {
      await network.startNode(id, { name: id, at: '59,17', address: getLoopbackAddress(1, 227 + index) });
      await network.join(id);
    }
    expect(createDisk('disk-d', 100)).toBe(true);
    plugIn('d');
    await ask(one, 'add', { folder: at('d') });
    await ask(one, 'empty', { folder: one, wait: false });
    ada = await signUpTestUser(network.node('one').ready.url, 'ada');
    const bo = await signUpTestUser(network.node('two').ready.url, 'bodil');
    const own = await upload(ada.visitor, ada.history, MiB);
    foreign = await upload(bo.visitor, bo.history, MiB);
    await eventually(
      'both files are safe',
      async () => listBlobs(at('d')).length === 2 && (await isSafe('one')) && isSafe('two'),
    );

    unplug('d');
    // Its file is at risk too briefly for a poll, because it sends a new copy at once.
    await eventually('the other node knows that its copy is gone', () =>
      readFileSync(at('network/logs/two.log'), 'utf8').includes('a holder has lost blobs that it had confirmed'),
    );
    expect((await ada.visitor.download(own.id)).sha256).toBe(sha256(own.bytes));
    expect(readdirSync(at('d'))).toEqual([]);
    plugIn('d');
    await untilState(one, 'd', 'ok');
    expect((await ask(one, 'list')).unavailable.files).toBe(0);
  });

  it('deletes the files of erased and local-only accounts when the disk returns', async () => {
    const cleo = await signUpTestUser(network.node('one').ready.url, 'cleo');
    const erased = await upload(cleo.visitor, cleo.history, MiB);
    await eventually('both files are on the disk', () => isOnDisk(erased) && isOnDisk(foreign) && isSafe('one'));
    unplug('d');
    await untilState(one, 'd', 'missing');
    const { id } = await runUserEraseCommand(one, { login: 'cleo', yes: true });
    const localOnly = async (args = {}) =>
      (await sendControlCommand(network.folderOf('two'), 'user-local-only', {
        login: 'bodil',
        ...args,
      })) as UserDataPlacementReport;
    await localOnly({ localOnly: true });
    await eventually('the erasure is complete', async () => (await runUserEraseCommand(one, { login: id })).complete);
    await expect
      .poll(async () => (await localOnly()).outside, { timeout: PROCESS_HANG_MS, interval: 500 })
      .toMatchObject([{ state: 'erased' }, { state: 'erased' }]);
    expect([isOnDisk(erased), isOnDisk(foreign)]).toEqual([true, true]);
    plugIn('d');
    await eventually('both files are deleted', () => !isOnDisk(erased) && !isOnDisk(foreign));
  });

  it('gets no drain receipt while the only copy of a file is on the missing disk', async () => {
    await promoteTestUser(one, 'ada');
    const json = { option: 'replication.paused', value: true };
    const headers = { origin: network.node('one').ready.url };
    await ada.visitor.api('/api/node/admin/switches', { method: 'PUT', json, headers });
    const only = await upload(ada.visitor, ada.history, MiB);
    expect(isOnDisk(only)).toBe(true);
    unplug('d');
    await untilState(one, 'd', 'missing');
    const drained = network.node('one').command('drain', '--accept-copies', '1');
    await eventually('the drain names the missing folder', async () =>
      /with none\); a storage folder is missing/.test(JSON.stringify((await network.node('one').status()).drain)),
    );
    plugIn('d');
    expect(await drained).toHaveProperty('receipt');
    const held = ['coordinator', 'two'].flatMap((id) =>
      listBlobs(network.folderOf(id)).map((name) => sha256(readFileSync(join(network.folderOf(id), name)))),
    );
    expect(held).toContain(sha256(only.bytes));
  });
});
