import { existsSync, readdirSync, readFileSync, truncateSync } from 'node:fs';
import { gunzipSync } from 'node:zlib';
import { beforeEach, describe, expect, it } from 'vitest';
import {
  type FetchWebClientOptions,
  fetchWebClient,
  hasWebClient,
  WEB_CLIENT_PACKAGE,
} from '../../../../node/remote/assets/client-asset.js';
import { listOldWebClients } from '../../../../node/remote/assets/old-clients.js';
import { describeError } from '../../../../protocol/runtime/errors.js';
import { buildSimpleZip } from '../../../fixtures/node/commands/tool-test/archives.js';
import {
  CLIENT_FILES,
  createMachine,
  imitatePip,
  PIN,
  useScratchFolder,
  WHEEL,
  WHEEL_FILES,
  WHEEL_NAME,
  writeFiles,
} from '../../../fixtures/node/remote/wheel.js';

let at: (...parts: string[]) => string;
beforeEach(() => {
  at = useScratchFolder();
  writeFiles(at('index'), { [WHEEL_NAME]: WHEEL });
});

const install = (options: Partial<FetchWebClientOptions>) =>
  fetchWebClient({ folder: at('clients/1.2.3'), pin: PIN, environment: { PATH: at('nothing') }, ...options });
const installWith = (scripts: Record<string, string>, options: Partial<FetchWebClientOptions> = {}) =>
  install({ environment: createMachine(at('bin'), scripts), ...options });
const workingPip = () => imitatePip(`/bin/cp '${at('index', WHEEL_NAME)}' .`);
const isInstalled = () => hasWebClient(at('clients/1.2.3'), PIN);
const listInstalled = () => readdirSync(at('clients/1.2.3/dist'), { recursive: true }).sort();
const INSTALLED = ['analysis.bundled.js', 'analysis.bundled.js.gz', 'assets', 'assets/worker.js', 'base.css'];
const NO_MODULE = 'echo "No module named pip" >&2; exit 1';

describe('downloading the web client', () => {
  it('stores only its static files, with compressed copies of the large ones, and does so once', async () => {
    expect(await installWith({ python3: workingPip() })).toEqual({ version: '1.2.3', fetched: true });
    expect(listInstalled()).toEqual(INSTALLED);
    const zipped = readFileSync(at('clients/1.2.3/dist/analysis.bundled.js.gz'));
    expect(gunzipSync(zipped).toString()).toBe(CLIENT_FILES['analysis.bundled.js']);
    expect(await install({})).toEqual({ version: '1.2.3', fetched: false });
    expect(readdirSync(at('clients'))).toEqual(['1.2.3']);
  });

  it.each(['pip3', 'python', 'pip', 'python3.11'])('uses %s if python3 has no pip', async (name) => {
    await installWith({ python3: NO_MODULE, [name]: workingPip() });
    expect(await isInstalled()).toBe(true);
  });

  it('passes over a pip that is too old, and names its version if there is no other', async () => {
    const old = imitatePip('exit 1', '9.0.3');
    await expect(installWith({ python3: old })).rejects.toMatchObject({
      code: 'client/no-pip',
      message: expect.stringContaining('pip 9 is too old'),
    });
    await installWith({ python3: old, 'python3.12': workingPip() });
    expect(await isInstalled()).toBe(true);
  });

  it('names the package to install and the wheel to supply if no pip exists', async () => {
    await expect(installWith({ python3: NO_MODULE })).rejects.toMatchObject({
      code: 'client/no-pip',
      mend: expect.stringMatching(`python3-pip.*client.folder.*${WHEEL_NAME}`),
    });
  });

  it('checks the hash itself, and stores nothing of another wheel', async () => {
    writeFiles(at('index'), { [WHEEL_NAME]: buildSimpleZip([...Object.entries(WHEEL_FILES), ['more', '']]) });
    await expect(installWith({ pip: workingPip() })).rejects.toMatchObject({ code: 'client/wrong-hash' });
    expect(readdirSync(at('clients'))).toEqual([]);
  });

  it('leaves one complete copy after concurrent downloads, also in place of an unpacked or damaged one', async () => {
    const environment = createMachine(at('bin'), { pip: workingPip() });
    const damages = [
      () => writeFiles(at('clients/1.2.3/dist'), CLIENT_FILES),
      () => truncateSync(at('clients/1.2.3/dist/base.css'), 1),
    ];
    for (const damage of damages) {
      damage();
      expect(await isInstalled()).toBe(false);
      await Promise.all([1, 2, 3].map(() => install({ environment })));
      expect(await isInstalled()).toBe(true);
    }
    expect(readdirSync(at('clients'))).toEqual(['1.2.3']);
  });

  it('ends pip at the deadline', async () => {
    const stalled = installWith({ pip: imitatePip('exec /bin/sleep 600') }, { deadlineMs: 50 });
    await expect(stalled).rejects.toMatchObject({ code: 'client/too-slow' });
  });

  it('reports a folder that cannot be written', async () => {
    const folder = at('index', WHEEL_NAME, '1.2.3');
    await expect(installWith({ pip: workingPip() }, { folder })).rejects.toMatchObject({ code: 'client/unwritable' });
  });

  it.each([
    ['echo "ERROR: odd https://ada:hunter2@mirror.example/hunter2/simple" >&2; exit 2', 'exited with status 2'],
    ['kill -9 $$', 'was killed by SIGKILL'],
    ['exit 0', 'left no readable wheel'],
    ['echo "[SSL: CERTIFICATE_VERIFY_FAILED] /hunter2/"; echo "No matching distribution"; exit 1', 'certificate'],
    ['echo "OSError: [Errno 28] No space left on device" >&2; exit 1', 'space on its disk'],
  ])('explains a failure of pip without quoting it (%s)', async (script, cause) => {
    const text = await installWith({ pip: imitatePip(script) }).catch(describeError);
    expect(text).toContain(cause);
    expect(text).not.toContain('hunter2');
  });
});

describe('the option client.folder', () => {
  it.each<[string, () => string]>([
    ['the wheel under any name', () => `${writeFiles(at('source'), { 'client.zip': WHEEL })}/client.zip`],
    ['a folder with the wheel', () => at('index')],
    ['the unpacked wheel', () => writeFiles(at('source'), WHEEL_FILES)],
    ['the folder that contains dist/', () => `${writeFiles(at('source'), WHEEL_FILES)}/galaxy/web_client`],
    ['the files themselves', () => writeFiles(at('source'), CLIENT_FILES)],
  ])('takes %s, without pip', async (_, createSource) => {
    await install({ source: createSource() });
    expect(listInstalled()).toEqual(INSTALLED);
  });

  it('does not take over compressed copies, which could have any content', async () => {
    await install({ source: writeFiles(at('source'), { ...CLIENT_FILES, 'base.css.gz': 'x', 'base.css.br': 'x' }) });
    expect(listInstalled()).toEqual(INSTALLED);
  });

  const { 'base.css': style, ...scripts } = CLIENT_FILES;
  it.each<[string, Record<string, string | Buffer>, string]>([
    ['a change that keeps the size', { ...CLIENT_FILES, 'base.css': 'BASE' }, 'another version or modified'],
    ['a renamed file', { ...scripts, 'other.css': style }, 'another version or modified'],
    ['a missing file', scripts, 'another version or modified'],
    ['an added file', { ...CLIENT_FILES, 'more.js': 'x' }, 'another version or modified'],
    ['a truncated wheel', { [WHEEL_NAME]: WHEEL.subarray(0, 100) }, 'damaged'],
    ['no client', { 'thesis.tex': '' }, 'neither its wheel nor'],
    ['nothing', {}, 'does not exist'],
  ])('rejects a path with %s, whatever its name, and even if a copy is installed', async (_, files, reason) => {
    const source = writeFiles(at('source/1.2.3'), files);
    const rejection = { code: 'client/incomplete', message: expect.stringContaining(reason) };
    await expect(install({ source })).rejects.toMatchObject(rejection);
    expect(existsSync(at('clients'))).toBe(false);
    await install({ source: at('index') });
    await expect(install({ source })).rejects.toMatchObject(rejection);
  });
});

it('counts only the downloads of earlier releases as old clients', async () => {
  expect(await listOldWebClients(at('data'))).toEqual([]);
  const names = ['25.1.2', WEB_CLIENT_PACKAGE.version, '99.0.0', 'mine'].map((name) => `${name}/asset.json`);
  writeFiles(at('data/galaxy-client'), Object.fromEntries([...names, '24.2.0/package.json'].map((name) => [name, ''])));
  expect(await listOldWebClients(at('data'))).toEqual([at('data/galaxy-client/25.1.2')]);
});
