/**
 * Confines every job on a volunteer like an untrusted tool: it sees only the system folders, its programs, its
 * reference data, its inputs and its own folder, and has no network. Wrappers and data tables come from the sponsor, so
 * a path that they name is shown only if it leads into the volunteer's own folders for them.
 */
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { homedir, hostname, tmpdir } from 'node:os';
import { dirname, isAbsolute, join, resolve } from 'node:path';
import { packageRoot } from '../../protocol/runtime/package.js';
import { isInside } from '../../protocol/runtime/paths.js';
import type { ConfinedJobNeeds, JobConfinement } from '../jobs/dispatch/run-sandbox.js';
import { PRIVATE_FOLDERS } from '../jobs/isolation/private-folders.js';
import { PACKAGE_PARTS } from '../jobs/isolation/program-paths.js';
import { findReferenceFiles, listReferenceFileWithIndexes } from '../jobs/isolation/reference-files.js';
import { expandSystemPaths, PROGRAM_SETTINGS } from '../jobs/isolation/system-paths.js';
import { getJobRunFolderPaths, type SandboxOrContainer, type SandboxSpec } from '../jobs/run-spec.js';
import { findAppArmorRemedy } from '../jobs/runners/bubblewrap.js';
import { createCommandExecutor } from '../jobs/runners/local.js';
import { buildSandboxCommand } from '../jobs/runners/sandbox.js';
import { canDisableUserNamespaces } from '../jobs/runners/sandbox-program.js';
import { listSandboxSystemFolders } from '../jobs/runners/start.js';
import type { DataTables } from '../toolbox/data-tables/data-tables.js';
import { getJobSearchPath } from '../toolbox/requirements/job-path.js';
import { listCondaPrefixes, SANDBOX_PROGRAM } from '../toolbox/requirements/requirements.js';
import { listToolDigestFiles } from '../toolbox/tool-digest.js';
import { TOOL_PATHS_IN_DATA_FOLDER } from '../toolbox/tool-folders.js';
import { volunteerMachineErrors } from './errors.js';
import { findRealPath, listProgramFiles, listSharedProgramFolders, type ProgramLocations } from './visible-paths.js';

/** The programs that index outputs (jobs/outputs/index-files.ts). */
const INDEXING_PROGRAMS = ['samtools', 'bcftools', 'tabix'];

export interface VolunteerSandboxOptions {
  folder: string;
  /** The owner's folders of wrappers. */
  toolFolders: readonly string[];
  /** The paths that the owner lets every job read. */
  readable: readonly string[];
  searchPath?: string;
  home?: string;
}

export class VolunteerSandbox implements JobConfinement {
  private readonly locations: ProgramLocations;
  /** The folders that wrappers and data tables may refer to. */
  private readonly roots: string[];
  /** Folders that must not be visible as a whole, even if they are on the PATH or hold a wrapper. */
  private readonly covered: string[];
  private readonly system = listSandboxSystemFolders().map(({ path }) => path);
  private readonly common: string[];

  constructor(private readonly options: VolunteerSandboxOptions) {
    const { folder, toolFolders, readable, searchPath = getJobSearchPath(), home = homedir() } = options;
    const toReal = (path: string) => findRealPath(path) ?? resolve(path);
    // A user without a home folder has `/` as HOME.
    const homes = [home, '/home', '/root'].map(toReal).filter((path) => path !== '/');
    const { installed, tables, conda } = TOOL_PATHS_IN_DATA_FOLDER;
    this.locations = { searchFolders: searchPath.split(':').filter(isAbsolute), homes };
    this.roots = [installed, tables, conda].map((name) => join(folder, name));
    this.roots.push(...[...toolFolders, ...readable].map(toReal));
    this.covered = [folder, ...homes, ...PRIVATE_FOLDERS, '/etc', '/run'];
    this.common = [...expandSystemPaths(PROGRAM_SETTINGS), ...listSharedProgramFolders(this.locations), ...readable];
  }

  /**
   * Writes the sandbox's own list of users and hosts, and runs a command in it.
   * @throws `volunteer-machine/no-sandbox`
   */
  async start(): Promise<void> {
    const { folder } = this.options;
    const fail = (cause: string, remedy: string) => volunteerMachineErrors('no-sandbox', { cause, remedy });
    if (listProgramFiles(SANDBOX_PROGRAM, this.locations).length === 0)
      throw fail('bubblewrap is not installed', 'Install it (apt install bubblewrap). A volunteer needs Linux.');
    const exposed = [folder, ...this.locations.homes].find((path) => this.system.some((root) => isInside(path, root)));
    if (exposed !== undefined)
      throw fail(`${exposed} is inside a system folder, which jobs can read`, 'Move it to another location.');
    const [uid, gid] = [process.getuid?.() ?? 0, process.getgid?.() ?? 0];
    const texts = {
      passwd: `galaxy:x:${uid}:${gid}::/tmp:/bin/sh\n`,
      group: `galaxy:x:${gid}:\n`,
      hosts: `127.0.0.1 localhost ${hostname()}\n`,
    };
    mkdirSync(join(folder, 'etc'), { recursive: true, mode: 0o700 });
    for (const [name, text] of Object.entries(texts)) writeFileSync(join(folder, 'etc', name), text);
    const { exitCode, said } = await this.runTrial();
    if (exitCode === 0) return;
    throw fail(
      `bubblewrap does not work on this machine (${said})`,
      findAppArmorRemedy() ?? 'Allow user namespaces for this user, as docs/tools/isolation.md describes.',
    );
  }

  async enclose({ tool, command, inputs, tables, packages, place }: ConfinedJobNeeds): Promise<SandboxOrContainer> {
    const references = await Promise.all(findReferenceFiles(tables, command).map(listReferenceFileWithIndexes));
    const wrapper = tool.bundled ? [] : [dirname(tool.file), ...listToolDigestFiles(tool)];
    const named = [...wrapper, ...references.flat(), ...listCondaPrefixes(packages)];
    const own = [
      ...named.filter((path) => this.isInRoots(path)),
      ...(tool.bundled ? PACKAGE_PARTS.map((part) => join(packageRoot(), part)) : []),
    ];
    if (place?.kind === 'container') {
      const reads = [...inputs, ...this.selectMounts([...own, ...this.options.readable], [])];
      return { ...place, reads, network: false, confined: true, arguments: undefined, searchPath: this.searchPath };
    }
    const required = packages.flatMap(({ by, programs }) => (by === 'path' ? programs : []));
    // A requirement's name comes from the wrapper, and must not lead out of the folders on the PATH.
    const names = [...required.filter((name) => /^\w[^/]*$/.test(name)), ...INDEXING_PROGRAMS];
    const programs = [...names, ...(tool.bundled ? [process.execPath] : [])];
    return this.describe(inputs, [...own, ...programs.flatMap((one) => listProgramFiles(one, this.locations))]);
  }

  /** Hides the data tables whose configuration names other files than the volunteer's, since templates can read rows. */
  confineTables(tables: DataTables): Pick<DataTables, 'table' | 'file' | 'untilCurrent'> {
    const isOwn = (file: string) => findRealPath(file) === undefined || this.isInRoots(file);
    const folder = join(this.options.folder, TOOL_PATHS_IN_DATA_FOLDER.tables);
    return {
      table: (name) => (tables.definition(name)?.files.every(isOwn) ? tables.table(name) : undefined),
      file: (name, separator) => (isOwn(join(folder, name)) ? tables.file(name, separator) : undefined),
      untilCurrent: async (names) => (await tables.untilCurrent?.(names)) ?? true,
    };
  }

  private get searchPath(): string {
    return this.locations.searchFolders.join(':');
  }

  private isInRoots(path: string): boolean {
    const real = findRealPath(path);
    return real !== undefined && this.roots.some((root) => isInside(real, root));
  }

  private describe(inputs: readonly string[], paths: readonly string[]): SandboxSpec {
    const names = ['passwd', 'group', 'hosts'];
    return {
      kind: 'sandbox',
      reads: [...inputs, ...this.selectMounts([...this.common, ...paths], this.system)],
      substitutes: Object.fromEntries(names.map((name) => [`/etc/${name}`, join(this.options.folder, 'etc', name)])),
      searchPath: this.searchPath,
    };
  }

  /**
   * Returns the paths that exist and that no other mount contains. Each comes with its real path, because a link in a
   * mounted folder may lead to it.
   */
  private selectMounts(paths: readonly string[], mounted: readonly string[]): string[] {
    const existing = [...new Set(paths)].flatMap((path) => {
      const real = findRealPath(path);
      return real === undefined || this.covered.some((one) => isInside(one, real)) ? [] : [resolve(path), real];
    });
    const mounts: string[] = [];
    for (const path of existing.sort((a, b) => a.length - b.length))
      if (![...mounted, ...mounts].some((folder) => isInside(path, folder))) mounts.push(path);
    return mounts;
  }

  private async runTrial() {
    const folder = mkdtempSync(join(tmpdir(), 'galaxy-sandbox-'));
    try {
      const { working, outputs, temporary, home, entry } = getJobRunFolderPaths(folder);
      for (const path of [working, outputs, temporary, home]) mkdirSync(path);
      writeFileSync(entry, ':\n');
      const spec = { job: 'trial', attempt: 1, folder, cores: 1, memoryMb: 0 };
      const run = { spec, purpose: 'tool' as const, cwd: working, writes: [], entry };
      const PATH = this.searchPath;
      const isSealed = canDisableUserNamespaces(PATH);
      const argv = buildSandboxCommand(run, this.describe([], []), listSandboxSystemFolders(), PATH, isSealed);
      return await createCommandExecutor({ PATH })(argv);
    } finally {
      rmSync(folder, { recursive: true, force: true });
    }
  }
}
