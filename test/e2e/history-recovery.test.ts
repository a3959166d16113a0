/** Runs the manual's recipe for getting a history back from a backup, for a standalone node and then for a member. */

import { execFile } from 'node:child_process';
import { existsSync, mkdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { promisify } from 'node:util';
import { afterAll, beforeAll, expect, it } from 'vitest';
import { DEMO_INSTITUTIONS, DemoNetwork } from '../../bin/demo/network.js';
import { PROCESS_HANG_MS } from '../support/deadlines.js';
import { waitForImport } from '../support/history-import.js';
import { killAllPrograms, runProgramToExit, scratchFolder } from '../support/processes.js';
import { CHEAP_HASHING_SETTING, eventually } from '../support/stand-alone.js';
import { UpgradeTestUser } from '../support/upgrade/user.js';

const root = resolve(import.meta.dirname, '../..');
const scratch = scratchFolder('galaxy-recovery-');
const nodeArguments = ['--set', CHEAP_HASHING_SETTING];
const network = new DemoNetwork({ folder: scratch.path, logLevel: 'warn', port: 0, nodeArguments });
const [commands, recovery] = [join(scratch.path, 'bin'), join(scratch.path, 'recovery')];
const section = /^## Get a history back from a backup$(.*?)^## /ms.exec(
  readFileSync(join(root, 'docs/operate/export.md'), 'utf8'),
);
const [recover = '', cleanUp = ''] = Array.from(
  section?.[1]?.matchAll(/```sh\n(.*?)```/gs) ?? [],
  ([, block]) => block,
);
let ada: UpgradeTestUser;

/** Runs a block of the manual, with only its two folders replaced. */
function runBlock(block: string, target: string) {
  const script = block.replaceAll('/backups/galaxy', target).replaceAll('/srv/recovery', recovery);
  const env = { HOME: scratch.path, PATH: `${commands}:${process.env.PATH}` };
  return promisify(execFile)('sh', ['-c', script], { env, timeout: PROCESS_HANG_MS * 2 });
}

beforeAll(async () => {
  mkdirSync(commands);
  const program = `"${process.execPath}" "${join(root, 'dist/bin/galaxy-node.js')}"`;
  writeFileSync(join(commands, 'galaxy-node'), `#!/bin/sh\n${program} "$@"\necho "$1 exited with $?"\n`, {
    mode: 0o755,
  });
  const [node] = await Promise.all([network.startNode('own', DEMO_INSTITUTIONS.uppsala), network.startCoordinator()]);
  ada = await UpgradeTestUser.signUp('ada', node.ready.url);
});

afterAll(async () => {
  await killAllPrograms();
  scratch.remove();
});

it.each([
  ['standalone', 0],
  ['member', 1],
])('gives a user a purged history back: %s', async (kind, exitCode) => {
  const { script } = ada;
  if (kind === 'member') await network.join('own');
  const { id: history } = await eventually('the node serves', () =>
    script.api<{ id: string }>('/api/histories', { method: 'POST', json: { name: `thesis ${kind}` } }),
  );
  const text = `the results of a ${kind}\n`;
  await script.waitForDataset((await script.paste(history, text, { name: 'results', ext: 'txt' })).id, PROCESS_HANG_MS);
  const { storage_request_id: download } = await script.api<{ storage_request_id: string }>(
    `/api/histories/${history}/prepare_store_download`,
    { method: 'POST', json: {} },
  );
  // A clean-up rule deletes a history long before it purges it, so the last snapshots have it as deleted.
  await script.api(`/api/histories/${history}`, { method: 'DELETE' });
  const target = join(scratch.path, `backups-${kind}`);
  expect(await runProgramToExit('galaxy-node', ['backup', target, '--data', network.folderOf('own')])).toMatchObject({
    code: 0,
  });
  await script.api(`/api/histories/${history}?purge=true`, { method: 'DELETE' });
  expect((await script.fetch(`/api/short_term_storage/${download}`)).status).toBe(409);

  const { stdout, stderr } = await runBlock(recover, target);
  expect(stdout, stderr).toMatch(
    new RegExp(`restore exited with 0.*Exported 1 user.*export exited with ${exitCode}`, 's'),
  );
  const archive = stdout.split('\n').find((line) => line.includes(`thesis_${kind}-`)) ?? '';
  const form = new FormData();
  form.set('archive_file', new Blob([readFileSync(archive)]), 'history.tar.gz');
  const upload = new Response(form);
  const { id: job, history_id: imported } = await script.api<{ id: string; history_id: string }>('/api/histories', {
    method: 'POST',
    headers: { 'content-type': upload.headers.get('content-type') ?? '' },
    body: Buffer.from(await upload.arrayBuffer()),
  });
  await waitForImport(script, job);
  expect(await script.api(`/api/histories/${imported}`)).toMatchObject({
    name: `imported from archive: thesis ${kind}`,
    deleted: false,
  });
  const items = await script.api<{ id: string }[]>(`/api/histories/${imported}/contents`);
  expect(items).toMatchObject([{ name: 'results', state: 'ok', deleted: false }]);
  expect(String((await script.fetch(`/api/datasets/${items[0]?.id}/display`)).body)).toBe(text);

  await runBlock(cleanUp, target);
  expect(existsSync(recovery)).toBe(false);
});
