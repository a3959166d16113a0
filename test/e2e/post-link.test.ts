/** Creates conda environments with the real micromamba, from a local package whose post-link script can fail. */
import { execFileSync } from 'node:child_process';
import { existsSync, mkdirSync, readdirSync, rmSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { afterAll, beforeAll, expect } from 'vitest';
import { CondaEnvironmentCreator } from '../../node/toolbox/requirements/conda-create.js';
import { systemClock } from '../../protocol/runtime/clock.js';
import { systemRandom } from '../../protocol/runtime/random.js';
import { scratchFolder } from '../support/processes.js';
import { itWithPrograms } from '../support/programs.js';

const scratch = scratchFolder('post-link-');
const at = (name: string) => join(scratch.path, name);
const path = process.env.PATH ?? '';

function write(name: string, text: string): void {
  mkdirSync(dirname(at(name)), { recursive: true });
  writeFileSync(at(name), text);
}

beforeAll(() => {
  const index = { name: 'genome', version: '1', build: '0', build_number: 0, depends: [], subdir: 'noarch' };
  write('package/info/index.json', JSON.stringify(index));
  write('package/info/files', 'bin/.genome-post-link.sh\n');
  // The script has its own trap, and cannot run twice.
  write(
    'package/bin/.genome-post-link.sh',
    `trap : EXIT; [ ! -e '${at('offline')}' ] || { echo 'no route to host' >&2; exit 7; }\nmkdir "$PREFIX/$PKG_NAME-$PKG_VERSION"\n`,
  );
  write('channel/noarch/repodata.json', JSON.stringify({ packages: { 'genome-1-0.tar.bz2': index } }));
  // Micromamba detects the compression, so the archive needs none.
  execFileSync('tar', ['-cf', at('channel/noarch/genome-1-0.tar.bz2'), '-C', at('package'), 'info', 'bin']);
});
afterAll(() => scratch.remove());

async function provide(folder: string, { isOffline }: { isOffline: boolean }) {
  if (isOffline) write('offline', '');
  else rmSync(at('offline'), { force: true });
  const settings = { folder: at(folder), channels: [at('channel')], path, environment: {} };
  const [result] = await new CondaEnvironmentCreator({ clock: systemClock, random: systemRandom }, settings).provide(
    [{ requirements: [{ type: 'package', name: 'genome', version: '1' }] }],
    { signal: new AbortController().signal, say: () => {} },
  );
  const hasData = existsSync(at(`${folder}/envs/__genome@1/genome-1`));
  return { ...result, hasData, folders: readdirSync(at(`${folder}/envs`)) };
}

/** Creates the environment as release 0.3.0 did, without a record of the script's result. */
function createUnchecked(folder: string): void {
  const place = ['--channel', at('channel'), '--prefix', at(`${folder}/envs/__genome@1`)];
  execFileSync('micromamba', ['create', '--yes', '--override-channels', ...place, 'genome=1'], {
    env: { PATH: path, HOME: scratch.path, MAMBA_ROOT_PREFIX: at(folder) },
    stdio: 'ignore',
  });
}

const test = itWithPrograms('micromamba');
const FAILED = { state: 'failed', hasFailedScript: true, error: expect.stringMatching(/genome.*no route to host/) };
const folders = ['__genome@1'];

test('a failed script leaves no environment, and the next installation creates it', async () => {
  expect(await provide('new', { isOffline: true })).toMatchObject({ ...FAILED, folders: [] });
  expect(await provide('new', { isOffline: false })).toMatchObject({ state: 'created', hasData: true, folders });
  expect(await provide('new', { isOffline: true })).toMatchObject({ state: 'present', hasData: true });
});

test('an environment whose script failed unnoticed is reported, and then repaired', async () => {
  write('offline', '');
  createUnchecked('broken');
  expect(await provide('broken', { isOffline: true })).toMatchObject({ ...FAILED, hasData: false });
  expect(await provide('broken', { isOffline: false })).toMatchObject({ state: 'present', hasData: true, folders });
});

test('an unchecked environment that works is kept until another has been built', async () => {
  rmSync(at('offline'), { force: true });
  createUnchecked('sound');
  expect(await provide('sound', { isOffline: true })).toMatchObject({ ...FAILED, hasData: true, folders });
  expect(await provide('sound', { isOffline: false })).toMatchObject({ state: 'created', hasData: true, folders });
});
