/** Reads `galaxy.yml`. Galaxy also takes settings from its environment, which an import cannot see. */
import { existsSync, globSync } from 'node:fs';
import { readFile, stat } from 'node:fs/promises';
import { basename, dirname, isAbsolute, join, resolve } from 'node:path';
import { isMap, isScalar, parseDocument } from 'yaml';
import { parseXmlBoolean } from '../../toolbox/wrapper/wrapper-xml.js';
import { parseGalaxyDatabaseUrl } from './database-url.js';
import { galaxySourceErrors } from './errors.js';
import type { GalaxyServerSettings } from './server.js';
import {
  GALAXY_PATH_LISTS,
  GALAXY_PATH_SETTINGS,
  GALAXY_SAMPLED_SETTINGS,
  GALAXY_SETTING_DEFAULTS,
} from './setting-defaults.js';

const FILE_BYTES_MAX = 16 * 2 ** 20;
/** Before paths were relative to these folders, they began with the folder's name. Galaxy still removes it. */
const OLD_PATH_PREFIXES: Record<string, RegExp> = { config_dir: /^config\//, data_dir: /^database\// };

/** What the administrator states because it has changed, or is not in the file. */
export interface GalaxyServerOverrides {
  root?: string | undefined;
  /** The Python environment of a Galaxy that was installed as packages. */
  virtualenv?: string | undefined;
  /** Folders or files that have moved. */
  paths?: readonly (readonly [old: string, moved: string])[] | undefined;
  /** It must not contain a password, because other users can see a command's arguments. */
  databaseUrl?: string | undefined;
  /** Further host names or URLs of the server. */
  hosts?: readonly string[] | undefined;
}

type Section = Readonly<Record<string, unknown>>;

/** @throws `galaxy-source/bad-configuration` or `galaxy-source/bad-database-url` */
export async function readGalaxyServerSettings(
  path: string,
  overrides: GalaxyServerOverrides = {},
): Promise<GalaxyServerSettings> {
  const file = resolve(path);
  const { written, statedRoot, virtualenv, mount } = await readSections(file);
  const relocate = createRelocator(overrides.paths ?? []);
  const root = resolve(overrides.root ?? (statedRoot === undefined ? findRoot(file) : relocate(statedRoot)));
  const candidates = [
    ...(virtualenv === undefined ? [] : [relocate(resolve(root, virtualenv))]),
    ...[root, dirname(file)].flatMap((folder) => [join(folder, '.venv'), join(folder, 'venv')]),
  ];
  const packages =
    overrides.virtualenv === undefined
      ? (hasGalaxySource(root) ? [] : candidates).map(findGalaxyPackages).find(Boolean)
      : findGalaxyPackages(overrides.virtualenv);
  if (overrides.virtualenv !== undefined && packages === undefined)
    throw galaxySourceErrors('no-packages', { folder: overrides.virtualenv });
  const locate = createPathResolver(written, { file, root, packages, exists: (path) => existsSync(relocate(path)) });
  const value = (name: string): unknown => {
    // The folder's original name decides, wherever the folder is now.
    if (name === 'object_store_store_by')
      return written[name] ?? (basename(locate('file_path')[0] ?? '') === 'objects' ? 'uuid' : 'id');
    return written[name] ?? GALAXY_SETTING_DEFAULTS[name];
  };
  const readUrl = (name: string) => (written[name] ? withAbsolutePath(String(written[name]), root) : undefined);
  const ownUrl = readUrl('database_connection') ?? `sqlite:///${locate('data_dir')[0]}/universe.sqlite`;
  const installUrl = readUrl('install_database_connection') ?? ownUrl;
  const databaseUrl = overrides.databaseUrl === undefined ? ownUrl : checkStatedUrl(overrides.databaseUrl);
  const idSecret = String(value('id_secret'));
  if (idSecret === '') throw galaxySourceErrors('bad-configuration', { file, reason: 'its id_secret is empty' });
  return {
    file,
    root,
    code: packages ?? join(root, 'lib/galaxy'),
    written,
    value,
    paths: (name) => locate(name).map(relocate),
    relocate,
    databaseUrl,
    installDatabaseUrl: installUrl === ownUrl ? databaseUrl : installUrl,
    idSecret,
    hosts: listHosts(file, written, overrides.hosts ?? []),
    prefixes: listPrefixes(written, mount, overrides.hosts ?? []),
    // With the last two, a proxy or the machine's own sign-in stood before every page.
    requiresSignIn: isTrue(written.require_login) || isTrue(written.use_remote_user) || Boolean(written.single_user),
  };
}

export const isTrue = (value: unknown) => parseXmlBoolean(String(value), false);
const isSection = (value: unknown): value is Section =>
  typeof value === 'object' && value !== null && !Array.isArray(value);

async function readSections(
  file: string,
): Promise<{ written: Section; statedRoot: string | undefined; virtualenv: string | undefined; mount: unknown }> {
  const fail = (reason: string) => galaxySourceErrors('bad-configuration', { file, reason });
  if (file.endsWith('.ini'))
    throw fail("it is in the INI format, which Galaxy's `make config-convert` turns into YAML");
  let text: string;
  try {
    const stats = await stat(file);
    if (!stats.isFile() || stats.size > FILE_BYTES_MAX) throw new Error('it is not a file of at most 16 MiB');
    text = await readFile(file, 'utf8');
  } catch (error) {
    throw fail((error as Error).message);
  }
  // Galaxy reads YAML 1.1, in which the last of two equal keys counts.
  const document = parseDocument(text, { version: '1.1', uniqueKeys: false, logLevel: 'silent' });
  // The library's messages quote the file, which contains secrets.
  const [error] = document.errors;
  if (error !== undefined) throw fail(`line ${error.linePos?.[0].line} is not valid YAML`);
  let sections: unknown;
  try {
    sections = document.toJS();
  } catch {
    throw fail('its YAML aliases cannot be resolved');
  }
  if (!isSection(sections) || !('galaxy' in sections)) throw fail('it has no section "galaxy"');
  const galaxy = sections.galaxy ?? {};
  if (!isSection(galaxy)) throw fail('its section "galaxy" is not a mapping');
  // A secret that looks like a number must keep its digits. For Galaxy, one like 12e345 is text.
  const mapping = document.get('galaxy');
  const secret = isMap(mapping) && mapping.items.findLast(({ key }) => String(key) === 'id_secret')?.value;
  const isNumeric = isScalar(secret) && typeof secret.value === 'number';
  const { gravity, uwsgi } = sections;
  const stated = galaxy.root_dir ?? (isSection(gravity) ? gravity.galaxy_root : isSection(uwsgi) && uwsgi.chdir);
  return {
    written: isNumeric ? { ...galaxy, id_secret: secret.source } : galaxy,
    statedRoot: typeof stated === 'string' && isAbsolute(stated) ? stated : undefined,
    virtualenv: isSection(gravity) && typeof gravity.virtualenv === 'string' ? gravity.virtualenv : undefined,
    mount: isSection(uwsgi) ? uwsgi.mount : undefined,
  };
}

const hasGalaxySource = (folder: string) => existsSync(join(folder, 'lib/galaxy'));

/** Returns the folder of the Python package `galaxy` in an environment. */
function findGalaxyPackages(environment: string): string | undefined {
  const [samples] = globSync('lib/python*/*-packages/galaxy/config/sample', { cwd: environment }).sort();
  return samples && resolve(environment, samples, '../..');
}

/** Galaxy's root is the folder in which it was started. Its Ansible role puts that beside `config/`, as `server/`. */
function findRoot(file: string): string {
  const folder = dirname(file);
  const parent = dirname(folder);
  const found = [folder, parent, join(parent, 'server')].find(hasGalaxySource);
  return found ?? (basename(folder) === 'config' ? parent : folder);
}

/** The longest matching folder applies. A path that is already in its new place stays, so relocating twice is safe. */
function createRelocator(moves: NonNullable<GalaxyServerOverrides['paths']>): (path: string) => string {
  const asFolder = (path: string) => join(resolve(path), '/');
  const rules = [...moves, ...moves.map(([, moved]) => [moved, moved] as const)]
    .map(([old, moved]) => ({ old: asFolder(old), moved: asFolder(moved) }))
    .sort((a, b) => b.old.length - a.old.length);
  return (path) => {
    if (rules.length === 0 || !isAbsolute(path)) return path;
    const folder = asFolder(path);
    const rule = rules.find(({ old }) => folder.startsWith(old));
    return rule === undefined ? path : resolve(rule.moved + folder.slice(rule.old.length));
  };
}

/** Returns a function that gives a setting's absolute paths before relocation. */
function createPathResolver(
  written: Section,
  {
    file,
    root,
    packages,
    exists,
  }: { file: string; root: string; packages: string | undefined; exists: (path: string) => boolean },
): (name: string) => string[] {
  const stated = (name: string) => (written[name] ? resolve(root, String(written[name])) : undefined);
  const configDir = stated('config_dir') ?? dirname(file);
  // Galaxy has other defaults if it was installed as Python packages. Its code may be on another machine, so the folders
  // that it creates count as a sign too.
  const hasPackagedLayout = () => {
    const data = stated('data_dir');
    if (data !== undefined) return exists(join(data, 'config')) || exists(join(data, 'tool-data'));
    return !exists(join(root, 'database')) && exists(join(configDir, 'data'));
  };
  const isPackaged = packages !== undefined || (!hasGalaxySource(root) && hasPackagedLayout());
  const dataDir = stated('data_dir') ?? (isPackaged ? join(configDir, 'data') : join(root, 'database'));
  const folders = new Map([
    ['root', root],
    ['config_dir', configDir],
    ['data_dir', dataDir],
    ['managed_config_dir', stated('managed_config_dir') ?? (isPackaged ? join(dataDir, 'config') : configDir)],
  ]);

  const locate = (name: string): string[] => {
    const folder = folders.get(name);
    if (folder !== undefined) return [folder];
    const [baseName = 'root', settings] = Object.entries(GALAXY_PATH_SETTINGS).find(([, all]) => name in all) ?? [];
    const [base = root] = locate(baseName);
    const value = written[name];
    if (value === undefined || value === null || value === '') return locateDefault(name, base, settings?.[name] ?? []);
    if (name === 'tool_dependency_dir' && /^none$/i.test(String(value))) return [];
    const listed = Array.isArray(value) ? value : GALAXY_PATH_LISTS.includes(name) ? String(value).split(',') : [value];
    return listed
      .map((item) =>
        String(item)
          .trim()
          .replace(OLD_PATH_PREFIXES[baseName] ?? '', ''),
      )
      .filter((path) => path !== '')
      .map((path) => {
        // Paths used to start at the root, where Galaxy still looks for files of configuration and for datasets.
        const mayBeInRoot = baseName.endsWith('config_dir') || name === 'file_path';
        const isInRoot = mayBeInRoot && !exists(resolve(base, path)) && exists(resolve(root, path));
        return resolve(isInRoot ? root : base, path);
      });
  };

  const locateDefault = (name: string, base: string, names: readonly string[]): string[] => {
    if (name === 'conda_prefix') return locate('tool_dependency_dir').map((folder) => join(folder, '_conda'));
    if (name === 'shed_tool_data_path' || name === 'galaxy_data_manager_data_path') return locate('tool_data_path');
    if (name === 'tool_data_path' && isPackaged) return [join(dataDir, 'tool-data')];
    if (name === 'tool_path' && packages !== undefined) return [join(packages, 'tools/bundled')];
    const candidates = names.map((path) => join(base, path));
    if (GALAXY_SAMPLED_SETTINGS.includes(name))
      candidates.push(join(packages ?? join(root, 'lib/galaxy'), `config/sample/${names[0]}.sample`));
    const found = candidates.find(exists);
    return found === undefined ? candidates.slice(-1) : [found];
  };
  return locate;
}

function withAbsolutePath(url: string, folder: string): string {
  if (!url.startsWith('sqlite')) return url;
  const address = parseGalaxyDatabaseUrl(url);
  return address.system === 'sqlite' ? `sqlite:///${resolve(folder, address.path)}` : url;
}

function checkStatedUrl(url: string): string {
  const address = parseGalaxyDatabaseUrl(url);
  if (address.system === 'postgres' && address.parameters.password !== undefined)
    throw galaxySourceErrors('bad-database-url', { reason: 'other users could see its password in the command' });
  return withAbsolutePath(url, '.');
}

function listHosts(file: string, written: Section, stated: readonly string[]): string[] {
  const hostOf = (text: string) => {
    const url = text.includes('://') ? text : `http://${text}`;
    return URL.canParse(url) ? new URL(url).hostname : '';
  };
  const wrong = stated.find((text) => hostOf(text) === '');
  if (wrong !== undefined)
    throw galaxySourceErrors('bad-configuration', { file, reason: `"${wrong}" is not a host name` });
  const configured = [written.galaxy_external_url, written.galaxy_infrastructure_url]
    .map((url) => (typeof url === 'string' ? hostOf(url) : ''))
    // A loopback name or a variable does not tell this server from another.
    .filter((host) => !/^(?:|localhost|127\..*|0\.0\.0\.0|\[::1?\]|.*\$.*)$/.test(host));
  return [...new Set([...stated.map(hostOf), ...configured])];
}

/** Under uWSGI, the prefix was in its setting `mount`, as `/galaxy=MODULE`. */
function listPrefixes(written: Section, mount: unknown, stated: readonly string[]): string[] {
  const urls = [written.galaxy_external_url, written.galaxy_infrastructure_url, ...stated];
  const paths = [
    written.galaxy_url_prefix,
    /^(\/[^=]*)=/.exec(String(mount))?.[1],
    ...urls.map((url) => /^(?:\w+:\/\/)?[^/]*([^?#]*)/.exec(String(url))?.[1]),
  ];
  const prefixes = paths.map(
    (path) =>
      `/${String(path ?? '')
        .split('/')
        .filter(Boolean)
        .join('/')}`,
  );
  return [...new Set(prefixes)].filter((prefix) => prefix !== '/');
}
