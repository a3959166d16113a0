/** Real micromamba, mamba and conda on local channels, for an owner who has settings. Only micromamba is required. */
import { execFileSync } from 'node:child_process';
import { mkdirSync, readdirSync, readFileSync, symlinkSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { CondaEnvironmentCreator } from '../../../../node/toolbox/requirements/conda-create.js';
import { readConnectionSettings } from '../../../../node/toolbox/requirements/conda-settings.js';
import { listExactPackages } from '../../../../node/toolbox/requirements/environment-records.js';
import { systemClock as clock } from '../../../../protocol/runtime/clock.js';
import { systemRandom as random } from '../../../../protocol/runtime/random.js';
import { addCondaPackage } from '../../../support/conda-channel.js';
import { scratchFolder } from '../../../support/processes.js';
import { itWithPrograms, programPath } from '../../../support/programs.js';

const scratch = scratchFolder('conda-settings-');
const at = (name: string) => join(scratch.path, name);
const CHOOSING_SETTINGS = `channel_priority: strict
pinned_packages: [tablemath=1.9]
create_default_packages: [extra]
disallowed_packages: [tablemath]
override_channels_enabled: false
channels: [${at('mirror/stray')}]
`;

function write(name: string, text: string): string {
  mkdirSync(dirname(at(name)), { recursive: true });
  writeFileSync(at(name), text);
  return at(name);
}

beforeAll(() => {
  const add = (channel: string, name: string, version: string) => {
    addCondaPackage(at(`mirror/${channel}`), name, version, { [`bin/${name}`]: version });
    // Unlike mamba, conda insists on the compression that the file's name states.
    const file = at(`mirror/${channel}/noarch/${name}-${version}-0.tar.bz2`);
    if (programPath('conda')) writeFileSync(file, execFileSync('bzip2', { input: readFileSync(file) }));
  };
  add('first', 'tablemath', '1.9');
  add('first', 'extra', '1');
  add('second', 'tablemath', '1.1.0');
  add('stray', 'tablemath', '1.1.0.1');
});
afterAll(() => scratch.remove());

describe.each(['micromamba', ...['mamba', 'conda'].filter(programPath)])('%s', (program) => {
  /** Installs a version that only the second channel has, and lists the environment's packages. */
  async function install(name: string, files: Record<string, string>, variables = {}, channels?: string[]) {
    const home = `${program}-${name}`;
    for (const [path, text] of Object.entries(files)) write(`${home}/${path}`, text);
    const folder = at(`${home}/node`);
    mkdirSync(join(folder, 'bin'), { recursive: true });
    symlinkSync(programPath(program) ?? '', join(folder, 'bin', program));
    const settings = {
      folder,
      channels: channels ?? ['first', 'second'].map((one) => `file://${at('mirror')}/${one}`),
      path: '/usr/bin:/bin',
      // A channel's name must not lead to the internet if a mirror is lost.
      environment: { HOME: at(home), HTTPS_PROXY: 'http://127.0.0.1:9', ...variables },
    };
    const [result] = await new CondaEnvironmentCreator({ clock, random }, settings).provide(
      [{ requirements: [{ type: 'package', name: 'tablemath', version: '1.1.0' }] }],
      { signal: new AbortController().signal, say: () => {} },
    );
    return result?.error ?? listExactPackages(join(folder, 'envs', '__tablemath@1.1.0'));
  }
  const itWithConda = itWithPrograms(program);

  itWithConda("finds the same packages whatever the owner's files and variables say", async () => {
    const paths = ['.condarc', '.mambarc', '.config/conda/condarc.d/own.yml', 'node/.condarc'];
    const files = Object.fromEntries(paths.map((path) => [path, CHOOSING_SETTINGS]));
    const variables = {
      CONDARC: write('named/.condarc', CHOOSING_SETTINGS),
      MAMBARC: at('named/.condarc'),
      ...{ CONDA_CHANNEL_PRIORITY: 'strict', MAMBA_CHANNEL_PRIORITY: 'strict' },
      ...{ CONDA_PINNED_PACKAGES: 'tablemath=1.9', CONDA_DRY_RUN: 'true', MAMBA_DRY_RUN: 'true' },
    };
    expect(await install('choosy', files, variables)).toEqual(['tablemath=1.1.0=0']);
  });

  itWithConda("uses the owner's mirrors from a file or a variable", async () => {
    const mirror = `file://${at('mirror')}`;
    const files = { '.condarc': `${CHOOSING_SETTINGS}channel_alias: ${mirror}\nssl_verify: false\n` };
    expect(await install('file', files, {}, ['second'])).toEqual(['tablemath=1.1.0=0']);
    expect(await install('variable', {}, { CONDA_CHANNEL_ALIAS: mirror }, ['second'])).toEqual(['tablemath=1.1.0=0']);
  });

  itWithConda("leaves no proxy's password in the conda folder", async () => {
    const files = { '.condarc': 'proxy_servers: {https: "http://owner:proxy-secret@127.0.0.1:9"}' };
    expect(await install('proxy', files)).toEqual(['tablemath=1.1.0=0']);
    const entries = readdirSync(at(`${program}-proxy/node`), { recursive: true, withFileTypes: true });
    const written = entries.filter((one) => one.isFile()).map((one) => join(one.parentPath, one.name));
    expect(written.filter((file) => readFileSync(file).includes('proxy-secret'))).toEqual([]);
  });
});

it('merges the connection settings of several files, and names a file that is unusable', async () => {
  write('merge/folder/own.yml', 'proxy_servers: {https: b}\nverify_ssl: /own.pem\noffline: true');
  const paths = [
    write('merge/system', 'proxy_servers: {http: a, https: a}\nssl_verify: false\nchannel_alias: ~'),
    at('merge/absent'),
    write('merge/empty', ''),
    write('merge/broken', 'proxy_servers: {https: secret'),
    at('merge/folder'),
  ];
  const lines: string[] = [];
  expect(await readConnectionSettings(paths, (line) => lines.push(line))).toEqual({
    proxy_servers: { http: 'a', https: 'b' },
    ssl_verify: '/own.pem',
  });
  expect(lines).toEqual([expect.stringMatching(/merge\/broken are ignored: line 1 is not valid YAML/)]);
});
