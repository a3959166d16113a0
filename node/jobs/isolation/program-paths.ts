/**
 * Finds what an isolated job must see to run the programs on the PATH, and those that set-up code activates. Nobody has
 * listed these paths, so a guess that would reveal a home folder or a Galaxy server is dropped.
 */
import { readdir, readFile, realpath, stat } from 'node:fs/promises';
import { basename, dirname, join } from 'node:path';
import { LruCache } from '../../../protocol/runtime/lru-cache.js';
import { isInside } from '../../../protocol/runtime/paths.js';
import { hasAny, hasServerInside, isInServerData, isPartOfServer } from './galaxy-servers.js';
import { findNamedPaths, findSourcedFiles, selectProgramStatements } from './named-paths.js';
import { PRIVATE_FOLDERS } from './private-folders.js';
import { SYSTEM_FOLDERS } from './system-paths.js';

/** The folders beside `bin` from which its programs load their libraries and data. */
export const INSTALLATION_PARTS = ['bin', 'lib', 'lib64', 'libexec', 'share'];
/** Matches `/` and folders such as `/data`, in which `share` is more likely to hold people's files. */
export const TOP_FOLDER = /^\/[^/]*$/;
/** The parts of this package that tools use. The package's folder itself may hold a node's data. */
export const PACKAGE_PARTS = ['package.json', 'dist/bundled/program', '.cache/code', 'node/toolbox/tools'];

const PROGRAM_FOLDER = /^(?:s?bin|condabin|shims)$/;
/** Mark a prefix that holds nothing but programs: conda's, Homebrew's or Java's. */
const WHOLE_PREFIX_MARKS = ['conda-meta', 'Cellar', 'lib/jvm.cfg', 'jre/lib'];
const GENERAL_FOLDERS = ['/home', '/root', '/etc', '/opt', '/run', '/srv', '/var/lib', ...PRIVATE_FOLDERS];
const SOURCED_LEVELS_MAX = 3;
const SOURCED_BYTES_MAX = 2 ** 20;
const CACHED_FOLDERS_MAX = 500;

export class ProgramPathFinder {
  private readonly links = new LruCache<string, Promise<string[]>>(CACHED_FOLDERS_MAX);
  private readonly servers = new LruCache<string, Promise<boolean>>(CACHED_FOLDERS_MAX);

  private readonly toolFolders = new LruCache<string, Promise<string[]>>(CACHED_FOLDERS_MAX);

  /** `homes` are the home folder of the node's user, as it is written and without links. */
  constructor(private readonly homes: readonly string[]) {}

  /** Has the next job search its folders for Galaxy servers again. */
  forgetServers(): void {
    this.servers.clear();
    this.toolFolders.clear();
  }

  /** Like `selectNarrow`, for the folder of a wrapper, which all its jobs ask for. */
  selectToolFolder(folder: string): Promise<string[]> {
    return this.toolFolders.getOrMake(folder, () => this.selectNarrow([folder]));
  }

  /** Drops the folders that hold more than programs or reference data. */
  async selectNarrow(paths: readonly string[]): Promise<string[]> {
    const unique = [...new Set(paths)];
    const wide = await Promise.all(unique.map((path) => this.isTooWide(path)));
    return unique.filter((_, index) => !wide[index]);
  }

  /** Lists a folder of programs and the rest of its installation. The paths need not exist on this machine. */
  async listInstallation(folder: string): Promise<string[]> {
    if (!PROGRAM_FOLDER.test(basename(folder))) return this.selectNarrow([folder]);
    const prefix = dirname(folder);
    const isPersonal = basename(prefix) === '.local' || (await this.isTooWide(prefix));
    // A version manager such as pyenv keeps its programs beside the shims.
    if (!isPersonal && (basename(folder) === 'shims' || (await hasAny(prefix, WHOLE_PREFIX_MARKS)))) return [prefix];
    const parts = INSTALLATION_PARTS.filter((name) => name !== 'share' || !(isPersonal || TOP_FOLDER.test(prefix)));
    return this.selectNarrow([folder, ...[...parts, 'pyvenv.cfg'].map((name) => join(prefix, name))]);
  }

  /** Lists a program's file with its installation. In a home folder, a lone program comes without its neighbours. */
  async listProgram(file: string): Promise<string[]> {
    const folder = dirname(await toRealPath(file));
    const isLone =
      !PROGRAM_FOLDER.test(basename(folder)) && [...this.homes, '/home'].some((one) => isInside(folder, one));
    return [file, ...(isLone ? [] : await this.listInstallation(folder))];
  }

  /** Lists the folders outside the system's own from which the dynamic linker loads libraries. */
  async listLibraryFolders(settings = '/etc/ld.so.conf'): Promise<string[]> {
    const names = await readdir(`${settings}.d`).catch(() => []);
    const files = [
      settings,
      ...names.filter((name) => name.endsWith('.conf')).map((name) => join(`${settings}.d`, name)),
    ];
    const folders = (await Promise.all(files.map(readScript))).join('\n').match(/^\/[^\s#]+/gm) ?? [];
    return this.selectNarrow(folders.filter((folder) => !SYSTEM_FOLDERS.some((one) => isInside(folder, one))));
  }

  /** Lists the programs elsewhere to which the links in `folder` lead, with their installations. */
  async listLinkedPrograms(folder: string): Promise<string[]> {
    const found = await stat(folder).catch(() => undefined);
    if (!found?.isDirectory() || (await this.isTooWide(folder))) return [];
    return this.links.getOrMake(`${found.ino} ${found.mtimeMs} ${folder}`, () => this.followLinks(folder));
  }

  /**
   * Lists the paths that shell code names, with the installations that they belong to. `mayUse` rejects the paths whose
   * access is already decided, above all those in which a job could have left a link or a script.
   */
  async listNamed(code: string, mayUse: (path: string) => boolean, level = 0): Promise<string[]> {
    const mentioned = await this.selectNarrow(
      findNamedPaths(code).filter((path) => mayUse(path) && !TOP_FOLDER.test(path)),
    );
    const revealsServer = await Promise.all(mentioned.map((path) => this.revealsServer(path)));
    const named = mentioned.filter((_, index) => !revealsServer[index]);
    const found = await Promise.all(named.map((path) => this.listAround(path)));
    for (const file of level < SOURCED_LEVELS_MAX ? findSourcedFiles(code).filter(mayUse) : []) {
      // The `env.sh` of one of Galaxy's packages names the `bin` beside it through a variable.
      const beside = (await hasAny(dirname(file), ['bin'])) && basename(file) === 'env.sh';
      if (beside) found.push(await this.listAround(join(dirname(file), 'bin')));
      found.push(await this.listNamed(selectProgramStatements(await readScript(file)), mayUse, level + 1));
    }
    return [...new Set([...named, ...found.flat()])].filter(mayUse);
  }

  private revealsServer(path: string): Promise<boolean> {
    return this.servers.getOrMake(path, async () => {
      // A prefix of programs may have Galaxy's code, and a file named `galaxy.yml` in any of its packages.
      if (await hasAny(path, WHOLE_PREFIX_MARKS)) return false;
      return (await isInServerData(path)) || hasServerInside(path);
    });
  }

  private async listAround(path: string): Promise<string[]> {
    const conda = await findCondaPrefix(path);
    const candidates = [path, dirname(path), ...(conda ? [join(conda, 'bin')] : [])];
    const folder = candidates.find((one) => PROGRAM_FOLDER.test(basename(one)));
    if (folder === undefined) return [];
    return [...(await this.listInstallation(folder)), ...(await this.listLinkedPrograms(folder))];
  }

  private async followLinks(folder: string): Promise<string[]> {
    const shown = [...SYSTEM_FOLDERS, ...(await Promise.all((await this.listInstallation(folder)).map(toRealPath)))];
    const entries = await readdir(folder, { withFileTypes: true }).catch(() => []);
    const programs = await Promise.all(
      entries.map(async (entry) => {
        if (!entry.isSymbolicLink()) return [];
        const link = join(folder, entry.name);
        const real = await toRealPath(link);
        if (shown.some((one) => isInside(real, one))) return [];
        return (await stat(real).catch(() => undefined))?.isFile() ? this.listProgram(link) : [];
      }),
    );
    return [...new Set(programs.flat())];
  }

  private async isTooWide(path: string): Promise<boolean> {
    const isGeneral = (one: string) =>
      dirname(one) === '/home' || [...this.homes, ...GENERAL_FOLDERS].some((folder) => isInside(folder, one));
    return isGeneral(path) || isGeneral(await toRealPath(path)) || isPartOfServer(path);
  }
}

function toRealPath(path: string): Promise<string> {
  return realpath(path).catch(() => path);
}

async function findCondaPrefix(path: string): Promise<string | undefined> {
  if (path === '/') return undefined;
  return (await hasAny(path, ['conda-meta'])) ? path : findCondaPrefix(dirname(path));
}

async function readScript(file: string): Promise<string> {
  const found = await stat(file).catch(() => undefined);
  return found?.isFile() && found.size <= SOURCED_BYTES_MAX ? readFile(file, 'utf8').catch(() => '') : '';
}
