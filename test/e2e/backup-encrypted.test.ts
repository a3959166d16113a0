/** Restores real programs from encrypted backups, and from those of earlier releases, using only their commands. */
import { execFileSync } from 'node:child_process';
import { createHash } from 'node:crypto';
import { mkdirSync, readdirSync, readFileSync, rmSync, watch } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, it } from 'vitest';
import { SimulatedUser } from '../../bin/demo/simulated-user.js';
import { hashSmallBlob } from '../../protocol/blobs/manifest.js';
import { INCREMENTAL_STORE_ROWS_MIN } from '../../protocol/ops/backup/store-copy.js';
import { openStore } from '../../protocol/runtime/store/store.js';
import { killAllPrograms, runProgramToExit, scratchFolder, spawnProgram } from '../support/processes.js';
import {
  buildNodeStartArguments,
  eventually,
  getTestPassword,
  signUpTestUser,
  startStandaloneTestNode,
} from '../support/stand-alone.js';
import { findTextsInDataFolder } from '../support/traces.js';
import { ensureReleaseBuilt } from '../support/upgrade/built-release.js';
import { readAllStoreRows } from '../support/upgrade/stored-folder.js';

const scratch = scratchFolder('galaxy-encrypted-');
const at = (name: string) => join(scratch.path, name);
const KEY = at('key.txt');

beforeAll(() => void execFileSync('age-keygen', ['-o', KEY], { stdio: 'ignore' }));
afterAll(async () => {
  await killAllPrograms();
  scratch.remove();
});

async function run(...[name, args, options]: Parameters<typeof runProgramToExit>) {
  const { code, stdout, stderr } = await runProgramToExit(name, [...args, '--json'], options);
  expect(code, stdout + stderr).toBe(0);
  return JSON.parse(stdout) as { challenge: string; snapshot: { isFull: boolean } };
}
const node = (...args: string[]) => run('galaxy-node', args);

/** Adds rows to a stopped program's store. The default makes its backups incremental. */
async function addRows(folder: string, count = INCREMENTAL_STORE_ROWS_MIN) {
  const store = await openStore(join(folder, 'store'));
  await store.commit(Array.from({ length: count }, (_, key) => ({ ns: 'filler', key: `${key}`, value: `${count}` })));
  await store.close();
}

const PATHS = { program: process.env.PATH ?? '', library: at('no programs') };

it.each([
  ['program', 'library'],
  ['library', 'program'],
] as const)(
  "a backup by age's %s shows no name, content or key, and its %s restores it with the key alone",
  async (writer, reader) => {
    const at = (name: string) => join(scratch.path, `${writer}-${name}`);
    const node = (...args: string[]) => run('galaxy-node', args, { environment: { PATH: PATHS[writer] } });
    const [folder, target] = [at('node'), at('encrypted')];
    await node('init', '--data', folder);
    await addRows(folder);
    const original = await startStandaloneTestNode({ folder, listen: '127.0.0.1' });
    const recipient = String(execFileSync('age-keygen', ['-y', KEY])).trim();
    const { challenge } = await node('backup', 'encrypt', '--recipient', recipient, '--data', folder);
    const proof = String(execFileSync('age', ['-d', '-i', KEY], { input: challenge }));
    await node('backup', 'encrypt', '--proof', proof, '--data', folder);
    await node('backup', target, '--data', folder);

    const { visitor, history } = await signUpTestUser(original.url, 'oncologist');
    const content = 'sample 4711 carries BRCA1 c.68_69delAG\n';
    const datasets = new Map<string, string>();
    // Only a file above 1 MiB goes through the program.
    for (const text of [content, content.repeat(30_000)]) {
      const { id } = await visitor.paste(history, text, { ext: 'txt', name: 'variants of the cohort' });
      datasets.set(id, createHash('sha256').update(text).digest('hex'));
      await eventually(
        'the upload is done',
        async () => (await visitor.api<{ state: string }>(`/api/datasets/${id}`)).state === 'ok',
      );
    }
    const killed = spawnProgram('galaxy-node', ['backup', target, '--keep', '1', '--data', folder], {
      environment: { PATH: PATHS[writer] },
    });
    const watcher = watch(join(target, 'pieces'), { recursive: true }, () => killed.child.kill('SIGKILL'));
    await killed.exited.finally(() => watcher.close());
    expect((await node('backup', target, '--keep', '1', '--data', folder)).snapshot.isFull).toBe(false);
    await node('backup', at('plain'), '--unencrypted', '--data', folder);
    await original.program.stop();

    const keys = readdirSync(folder).filter((name) => name.endsWith('.key'));
    const secrets = [
      ...['oncologist', 'variants of the cohort', content.trim(), hashSmallBlob(Buffer.from(content)).blob, 'node.key'],
      ...keys.map((name) => readFileSync(join(folder, name))),
    ];
    expect(await findTextsInDataFolder(target, secrets)).toEqual([]);
    for (const secret of secrets)
      expect(await findTextsInDataFolder(at('plain'), [secret]), String(secret)).not.toEqual([]);
    expect(await findTextsInDataFolder(folder, ['AGE-SECRET-KEY'])).toEqual([]);

    for (const lost of [folder, at('plain')]) rmSync(lost, { recursive: true });
    await node('backup', 'verify', target);
    mkdirSync(at('empty'));
    const environment = { HOME: at('empty'), PATH: PATHS[reader] };
    await run('galaxy-node', ['restore', target, '--identity', KEY, '--data', at('empty')], { environment });
    const user = new SimulatedUser((await startStandaloneTestNode({ folder: at('empty'), listen: '127.0.0.1' })).url);
    await user.open('/');
    await user.signIn('oncologist@example.org', getTestPassword('oncologist'));
    for (const [id, sha256] of datasets) expect((await user.download(id)).sha256).toBe(sha256);
    expect(await node('backup', target, '--data', at('empty'))).toMatchObject({ recipient });
  },
);

it('a coordinator is restored with a key from standard input', async () => {
  const [folder, target, restored] = [at('coordinator'), at('of-coordinator'), at('new-coordinator')];
  const coordinator = (...args: string[]) => run('galaxy-coordinator', args, { input: readFileSync(KEY, 'utf8') });
  await coordinator('init', '--network', 'trial', '--data', folder);
  await addRows(folder);
  await coordinator('backup', 'encrypt', '--identity', '-', '--data', folder);
  const listen = ['lobby', 'network'].flatMap((name) => ['--set', `${name}.listen=["/ip4/127.0.0.1/tcp/0"]`]);
  const server = spawnProgram('galaxy-coordinator', [
    'start',
    '--json',
    '--data',
    folder,
    '--listen',
    '127.0.0.1:0',
    ...listen,
  ]);
  await server.ready;
  await coordinator('backup', target, '--data', folder);
  await coordinator('invite', '--name', 'Uppsala', '--data', folder);
  await server.stop();
  expect((await coordinator('backup', target, '--data', folder)).snapshot.isFull).toBe(false);
  await coordinator('restore', target, '--identity', '-', '--data', restored);
  const rows = Object.entries(await readAllStoreRows(folder)).filter(([key]) => !key.startsWith('store.changes'));
  expect(await readAllStoreRows(restored)).toEqual(Object.fromEntries(rows));
});

it("a coordinator's doctor reports the damage that a verification has found", async () => {
  const [folder, target] = [at('examined'), at('of-examined')];
  await run('galaxy-coordinator', ['init', '--network', 'trial', '--data', folder]);
  await addRows(folder, 1);
  await run('galaxy-coordinator', ['backup', target, '--data', folder]);
  rmSync(join(target, 'pieces'), { recursive: true });
  expect((await runProgramToExit('galaxy-coordinator', ['backup', 'verify', target])).code).toBe(1);
  const { stdout } = await runProgramToExit('galaxy-coordinator', ['doctor', '--data', folder, '--json']);
  expect(stdout).toContain(`${target} has failed a verification`);
});

it("0.4.0's backup is restored and continued, and 0.4.0 rejects only the incremental snapshots", async () => {
  const [folder, target] = [at('old'), at('of-old')];
  const old = { packageFolder: ensureReleaseBuilt('0.4.0') };
  await run('galaxy-node', ['init', '--data', folder], old);
  await addRows(folder);
  await run('galaxy-node', ['backup', target, '--data', folder], old);
  await node('backup', target, '--data', folder);
  await addRows(folder, 1);
  await node('backup', target, '--data', folder);
  for (const args of [
    ['restore', target, '--data', at('old-3')],
    ['backup', 'prune', target, '--keep', '1'],
    ['backup', target, '--keep', '2', '--data', folder],
  ])
    expect((await runProgramToExit('galaxy-node', args, old)).stderr).toMatch(/snapshot 3/);
  await node('backup', 'verify', target);
  await node('restore', target, '--snapshot', '1', '--data', at('old-1'));
  await run('galaxy-node', ['restore', target, '--snapshot', '2', '--data', at('old-2')], old);
  const rows = await readAllStoreRows(at('old-1'));
  expect(Object.keys(rows).length).toBeGreaterThan(INCREMENTAL_STORE_ROWS_MIN);
  expect(await readAllStoreRows(at('old-2'))).toEqual(rows);
});

it('a running node of 0.4.0 is backed up, encrypted, before its upgrade', async () => {
  const [folder, target, restored] = [at('running'), at('of-running'), at('upgraded')];
  const old = spawnProgram('galaxy-node', buildNodeStartArguments({ folder, listen: '127.0.0.1' }), {
    packageFolder: ensureReleaseBuilt('0.4.0'),
  });
  await signUpTestUser((await old.ready).url, 'oncologist');
  await node('backup', 'encrypt', '--identity', KEY, '--data', folder);
  await node('backup', target, '--data', folder);
  await old.stop();
  await node('restore', target, '--identity', KEY, '--data', restored);
  expect(await findTextsInDataFolder(restored, ['oncologist'])).not.toEqual([]);
});

it("0.5.0's encrypted, incremental backup is restored, and continued with its stored key", async () => {
  const [folder, target] = [at('050'), at('of-050')];
  const old = { packageFolder: ensureReleaseBuilt('0.5.0') };
  const oldNode = (...args: string[]) => run('galaxy-node', [...args, '--data', folder], old);
  await oldNode('init');
  await addRows(folder);
  const program = spawnProgram('galaxy-node', buildNodeStartArguments({ folder, listen: '127.0.0.1' }), old);
  const { visitor, history } = await signUpTestUser((await program.ready).url, 'ada');
  const upload = async (text: string) => {
    const { id } = await visitor.paste(history, text);
    await eventually('the upload is done', async () => (await visitor.dataset(id)).state === 'ok');
    return { id, text };
  };
  await oldNode('backup', 'encrypt', '--identity', KEY);
  await oldNode('backup', target);
  const saved = await upload('in the second snapshot\n');
  expect((await oldNode('backup', target)).snapshot.isFull).toBe(false);
  const pending = await upload('changed since the last backup of 0.5.0\n');
  await program.stop();

  expect((await node('backup', target, '--data', folder)).snapshot.isFull).toBe(false);
  for (const [snapshot, datasets] of Object.entries({ 2: [saved], 3: [saved, pending] })) {
    const restored = at(`050-${snapshot}`);
    await node('restore', target, '--snapshot', snapshot, '--identity', KEY, '--data', restored);
    const reader = new SimulatedUser((await startStandaloneTestNode({ folder: restored, listen: '127.0.0.1' })).url);
    await reader.signIn('ada', getTestPassword('ada'));
    for (const { id, text } of datasets)
      expect(String((await reader.fetch(`/api/datasets/${id}/display`)).body)).toBe(text);
  }
  // The first of these is a trial of an older snapshot, and the second replaces the original.
  const backUp = (data: string) => node('backup', target, '--keep', '1', '--data', at(data));
  expect(await backUp('050-2')).toMatchObject({ pruned: { removed: [1, 2], kept: [3, 4] } });
  expect(await backUp('050-3')).toMatchObject({ pruned: { removed: [3], kept: [4, 5] } });
  await node('backup', 'verify', target, '--identity', KEY);
});
