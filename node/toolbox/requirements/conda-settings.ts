/**
 * Keeps the owner's conda settings from deciding which packages are found. Only those that say how to reach a channel
 * are passed on: proxies, mirrors and certificates. The list names what is kept, so a new setting of conda is dropped.
 */
import { existsSync } from 'node:fs';
import { mkdtemp, readdir, realpath, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { basename, dirname, join } from 'node:path';
import { z } from 'zod';
import { getErrorMessage } from '../../../protocol/runtime/errors.js';
import type { EnvironmentVariables } from '../../../protocol/runtime/outgoing/proxy-settings.js';
import { AdminFiles, parseAdminYaml } from '../../formats/admin-files.js';
import { readLeadingFileBytes } from '../../formats/datatypes/prefix.js';

const CONNECTION_SETTINGS = new Set([
  'proxy_servers',
  ...['channel_alias', 'custom_channels', 'default_channels', 'mirrored_channels'],
  ...['ssl_verify', 'ssl_no_revoke', 'cacert_path', 'client_ssl_cert', 'client_ssl_cert_key'],
]);
/** Conda rejects a file that has both names of a setting. */
const SETTING_ALIASES = new Map([
  ['verify_ssl', 'ssl_verify'],
  ['client_cert', 'client_ssl_cert'],
  ['client_cert_key', 'client_ssl_cert_key'],
]);
/** Conda always reads the files of the system and of its installation, so its defaults are stated to override them. */
const CONDA_DEFAULTS = {
  CONDA_CHANNEL_PRIORITY: 'flexible',
  CONDA_OVERRIDE_CHANNELS_ENABLED: 'true',
  CONDA_USE_LOCAL: 'false',
  CONDA_SUBDIR: '',
  CONDA_FORCE_32BIT: 'false',
  CONDA_OFFLINE: 'false',
  CONDA_USE_INDEX_CACHE: 'false',
  CONDA_LOCAL_REPODATA_TTL: '1',
  CONDA_USE_ONLY_TAR_BZ2: 'false',
  CONDA_ADD_PIP_AS_PYTHON_DEPENDENCY: 'true',
  CONDA_DEPS_MODIFIER: 'not_set',
};
const SETTINGS_BYTES_MAX = 2 ** 20;
const mappingSchema = z.record(z.string(), z.unknown());

type Settings = z.infer<typeof mappingSchema>;

/** What a `create` command needs in order to ignore the owner's files. */
export interface CondaOverrides {
  args: string[];
  env: Record<string, string>;
}

/** Whether one of the owner's environment variables may reach conda and the packages' scripts. */
export function isVariablePassedToConda(name: string): boolean {
  const setting = /^(?:CONDA|MAMBA)(?:_(.*)|RC)$/.exec(name);
  return setting === null ? !name.startsWith('GALAXY_') : toConnectionSetting(setting[1] ?? '') !== undefined;
}

/** Lists the files and folders in which conda or mamba look for settings. Later ones take precedence. */
export async function listCondaSettingsPaths(
  program: string,
  folder: string,
  { HOME, XDG_CONFIG_HOME, CONDARC, MAMBARC }: EnvironmentVariables,
): Promise<string[]> {
  const installation = dirname(dirname(await realpath(program)));
  const inFolder = (one: string) => ['.condarc', 'condarc', 'condarc.d', '.mambarc'].map((name) => join(one, name));
  const inMambaFolder = (one: string) => ['.mambarc', 'mambarc', 'mambarc.d'].map((name) => join(one, name));
  const configs = [XDG_CONFIG_HOME, HOME && join(HOME, '.config')].flatMap((one) => one || []);
  const homes = HOME ? [HOME] : [];
  return [
    ...['/etc/conda', '/var/lib/conda'].flatMap(inFolder),
    ...(existsSync(join(installation, 'conda-meta')) ? inFolder(installation) : []),
    ...inFolder(folder),
    ...configs.flatMap((one) => inFolder(join(one, 'conda'))),
    ...homes.flatMap((one) => [...inFolder(join(one, '.conda')), join(one, '.condarc')]),
    ...configs.flatMap((one) => inMambaFolder(join(one, 'mamba'))),
    ...homes.flatMap((one) => [...inMambaFolder(join(one, '.mamba')), join(one, '.mambarc')]),
    ...[CONDARC, MAMBARC].flatMap((one) => one || []),
  ];
}

/** Merges the connection settings of these files and folders. As conda does, it skips an unusable file with a warning. */
export async function readConnectionSettings(paths: readonly string[], say: (line: string) => void): Promise<Settings> {
  const merged: Settings = {};
  for (const path of new Set(paths.filter((one) => existsSync(one)))) {
    for (const file of await listSettingsFiles(path)) {
      const settings = await readSettingsFile(file).catch((error: unknown) => {
        say(`  The conda settings in ${file} are ignored: ${getErrorMessage(error)}.`);
        return {};
      });
      for (const [given, value] of Object.entries(settings)) {
        const name = toConnectionSetting(given);
        if (name === undefined || value === null) continue;
        const [earlier, later] = [merged[name], value].map((one) => mappingSchema.safeParse(one).data);
        merged[name] = earlier && later ? { ...earlier, ...later } : value;
      }
    }
  }
  return merged;
}

/** Returns the overrides for a sandbox, which hides the owner's home and gets none of the owner's settings. */
export async function getConfinedOverrides(program: string): Promise<CondaOverrides> {
  return (await canIgnoreSettingsFiles(program))
    ? { args: ['--no-rc'], env: {} }
    : { args: ['--no-pin', '--no-default-packages'], env: CONDA_DEFAULTS };
}

/** Calls `work` with the overrides that make the program read `settings` in place of the owner's files. */
export async function withCondaSettings(
  program: string,
  settings: Settings,
  { CONDA_CHANNEL_ALIAS, HOME, NETRC = HOME && join(HOME, '.netrc') }: EnvironmentVariables,
  work: (overrides: CondaOverrides) => Promise<void>,
): Promise<void> {
  // The settings may have a proxy's password, so they stay out of the conda folder, which jobs can read.
  const home = await mkdtemp(join(tmpdir(), 'galaxy-conda-'));
  try {
    const file = join(home, '.condarc');
    // Micromamba ignores this variable, although the node downloads micromamba itself from that mirror.
    const stated = { ...settings, ...(CONDA_CHANNEL_ALIAS && { channel_alias: CONDA_CHANNEL_ALIAS }) };
    await writeFile(file, JSON.stringify(stated, null, 2), { mode: 0o600 });
    if (await canIgnoreSettingsFiles(program)) return await work({ args: ['--rc-file', file], env: {} });
    const { args, env } = await getConfinedOverrides(program);
    // A mirror's password may be in .netrc.
    await work({ args, env: { ...env, HOME: home, XDG_CONFIG_HOME: home, ...(NETRC && { NETRC }) } });
  } finally {
    await rm(home, { recursive: true, force: true });
  }
}

/** Whether the program is micromamba, or mamba 2 or later. Mamba 1 is a Python script that takes conda's arguments. */
async function canIgnoreSettingsFiles(program: string): Promise<boolean> {
  if (basename(program) !== 'mamba') return basename(program) === 'micromamba';
  return (await readLeadingFileBytes(program, 2)).bytes.toString('latin1', 0, 2) !== '#!';
}

function toConnectionSetting(given: string): string | undefined {
  const name = SETTING_ALIASES.get(given.toLowerCase()) ?? given.toLowerCase();
  return CONNECTION_SETTINGS.has(name) ? name : undefined;
}

async function listSettingsFiles(path: string): Promise<string[]> {
  const names = await readdir(path).catch(() => undefined);
  if (names === undefined) return [path];
  return names
    .filter((name) => /\.ya?ml$/.test(name))
    .sort()
    .map((name) => join(path, name));
}

async function readSettingsFile(file: string): Promise<Settings> {
  const text = await new AdminFiles().readText(file, SETTINGS_BYTES_MAX);
  const settings = mappingSchema.safeParse(parseAdminYaml(text, 'json', (reason) => new Error(reason)).data ?? {});
  if (!settings.success) throw new Error('it is not a mapping');
  return settings.data;
}
