/**
 * This folder isolates jobs from the node's data and keys with bubblewrap (docs/tools/isolation.md). This file
 * decides whether a job is isolated, and which paths it may read and write.
 */
import { dirname, isAbsolute, resolve } from 'node:path';
import { readBackupTargetPaths } from '../../../protocol/ops/backup/record.js';
import type { Clock } from '../../../protocol/runtime/clock.js';
import type { LifecycleService } from '../../../protocol/runtime/lifecycle.js';
import type { Logger } from '../../../protocol/runtime/logging/logger.js';
import { isInside } from '../../../protocol/runtime/paths.js';
import { quoteForShell } from '../../../protocol/runtime/text/shell.js';
import { waitAtMost } from '../../../protocol/runtime/waiting/deadline.js';
import type { RenderedJobCommand, Tool } from '../../toolbox/tool.js';
import { listToolDigestFiles } from '../../toolbox/tool-digest.js';
import { jobErrors } from '../errors.js';
import type {
  BatchJobIsolationSpec,
  IndexingSandbox,
  JobExecutor,
  JobIsolationPaths,
  JobIsolationProblem,
  JobIsolationSpec,
  JobSandboxPathAccessRule,
} from '../run-spec.js';
import {
  findAdjacentDataFolders,
  findDataFolderSymlinks,
  findDataFoldersOfPeer,
  listAcceleratorDeviceFiles,
} from './machine-paths.js';
import { findPathRule } from './mount-plan.js';
import { findConfiguredFolders, findMentionedEntries, PRIVATE_FOLDERS } from './private-folders.js';
import { ProgramPathFinder } from './program-paths.js';
import {
  type DataTableRowList,
  findReferenceFiles,
  findShortenedReferenceFiles,
  listReferenceFileWithIndexes,
  listReferenceLinks,
} from './reference-files.js';
import {
  type IsolationMode,
  type IsolationProblemReport,
  isSandboxRequired,
  type RefusedJobs,
  selectRefusedJobs,
} from './requirement.js';
import { selectSmallInputsToCopy } from './staged-inputs.js';

type PathsByAccess = Record<JobSandboxPathAccessRule['access'], readonly string[]>;

export interface JobIsolationOptions {
  mode: IsolationMode;
  /** Whether jobs on this machine get no network. */
  isOffline?: boolean;
  dataFolder: string;
  /** Folder of reference data to which data managers may write. */
  managedFolder: string;
  /** Folders of file sources. They are hidden unless a job needs the same folder for another purpose. */
  fileSources: readonly string[];
  /** The absolute folders on the PATH of jobs. */
  searchFolders: readonly string[];
  /** The home folder of the node's user, as it is written and without links. */
  homes: readonly string[];
  /** Folders that stay read-only if they lie in a writable one, because the node runs or serves their files. */
  ownFolders: readonly string[];
  /** The node's own programs, which a job sees if its tool is bundled or names one of them. */
  packageParts: readonly string[];
  defaults: PathsByAccess;
  /**
   * Paths that the administrator has configured as readable, writable or hidden for jobs. They override the defaults.
   */
  added: PathsByAccess;
}

export interface JobIsolationDeps {
  executor: Pick<JobExecutor, 'isolationSupport'>;
  reachability: { readonly isReachable: boolean };
  /** The peer id of this network's coordinator. */
  coordinator(): string | undefined;
  /** The added storage folders, which change while the node runs. */
  storageFolders(): readonly string[];
  /** The folders of another data folder, in which no inputs may be staged. */
  foreignFolders(): readonly string[];
  /** The administrator's files, to which a reload can add. */
  secretFiles(): readonly string[];
  clock: Clock;
  log: Pick<Logger, 'warn'>;
}

export interface JobSandboxAccessNeeds {
  tool: Pick<Tool, 'file' | 'source' | 'dataManager' | 'bundled'>;
  command: RenderedJobCommand;
  blobs: string[];
  linkedFiles: readonly string[];
  /** The data tables that the command's templates asked for. */
  tables: readonly DataTableRowList[];
  /** The variables that the administrator's rules give the job. */
  environment: Readonly<Record<string, string>>;
  /** The shell code that runs before the command: the administrator's, and the activation of the tool's programs. */
  setUp?: string;
  /** The administrator's part of `setUp`. */
  destinationSetUp?: string | undefined;
}

export const ISOLATION_DISABLED_REASON: JobIsolationProblem = {
  cause: 'the option jobs.isolation is "off"',
  remedy: 'Set it to "auto", and restart the node.',
};

const INDEXING_NEEDS: JobSandboxAccessNeeds = {
  tool: { file: '', source: '', bundled: true },
  command: { script: '', configFiles: [], environment: {}, failureRules: [] },
  ...{ blobs: [], linkedFiles: [], tables: [], environment: {} },
};

const SEARCH_INTERVAL_MS = 5000;
/** Time limit for finding folders to hide, so that an unresponsive network share does not block jobs. */
const SEARCH_WAIT_MS = 5000;

export class JobIsolation implements LifecycleService {
  /** Folders to hide. Entries are never removed, so a coordinator's folder stays hidden while it restarts. */
  private readonly foundFolders = new Set<string>();
  private devices: string[] = [];
  private readonly programs: ProgramPathFinder;
  /** The installations of the folders on the PATH, and those that Node.js and the links in these folders belong to. */
  private found: { installations: string[]; linked: string[] } = { installations: [], linked: [] };
  private search: { at: number; coordinator: string | undefined; done: Promise<void> } | undefined;
  private isSearching = false;

  constructor(
    private readonly deps: JobIsolationDeps,
    private readonly options: JobIsolationOptions,
  ) {
    this.programs = new ProgramPathFinder(options.homes);
  }

  get isWanted(): boolean {
    return this.options.mode !== 'off';
  }

  /** Why jobs are not isolated. Undefined if they are, or if the executor starts no local processes. */
  get problem(): IsolationProblemReport | undefined {
    const support = this.isWanted ? this.deps.executor.isolationSupport?.() : ISOLATION_DISABLED_REASON;
    return support && 'cause' in support ? { ...support, refused: this.refused } : undefined;
  }

  private get refused(): RefusedJobs {
    return selectRefusedJobs(this.options.mode, this.deps.reachability.isReachable);
  }

  async start(): Promise<void> {
    if (this.problem) this.deps.log.warn({ ...this.problem }, 'jobs are not isolated');
  }

  /**
   * Returns a job's isolation settings, or undefined to run it unisolated.
   * @throws `jobs/not-isolated`
   */
  async of(job: JobSandboxAccessNeeds): Promise<JobIsolationSpec | undefined> {
    const { mode, isOffline } = this.options;
    const bubblewrap = this.deps.executor.isolationSupport?.();
    if (mode === 'off' || bubblewrap === undefined) return undefined;
    if ('cause' in bubblewrap) {
      if (isSandboxRequired(this.refused, job.tool)) throw jobErrors('not-isolated', { ...bubblewrap });
      return undefined;
    }
    return { bubblewrap: isOffline ? { ...bubblewrap, isOffline } : bubblewrap, ...(await this.pathsOf(job)) };
  }

  /**
   * Returns the isolation settings of a batch job, or undefined to run it unisolated. Only the job's machine can tell
   * whether bubblewrap works. Another node's job (`isLoan`) is isolated regardless of this node's options.
   */
  async ofBatchJob(job: JobSandboxAccessNeeds, isLoan: boolean): Promise<BatchJobIsolationSpec | undefined> {
    const { mode } = this.options;
    if (mode === 'off' && !isLoan) return undefined;
    const support = this.deps.executor.isolationSupport?.();
    const own = support && 'program' in support ? { bubblewrap: support } : {};
    return { ...(await this.pathsOf(job)), ...own, isRequired: isLoan || isSandboxRequired(this.refused, job.tool) };
  }

  /** Returns the sandbox of an indexing program. It goes without one only where every installed tool does. */
  async ofIndexing(): Promise<IndexingSandbox> {
    if (this.problem) return this.refused === 'none' ? 'unisolated' : 'refused';
    return (await this.of(INDEXING_NEEDS)) ?? 'refused';
  }

  private async pathsOf(job: JobSandboxAccessNeeds): Promise<JobIsolationPaths> {
    const { added, defaults, searchFolders } = this.options;
    await this.searchIfDue();
    const listed = await this.listRules(job);
    // What is only inferred must not uncover a hidden path, protect a writable one, or follow a job's link.
    const mayUse = (path: string) => (findPathRule(listed, path)?.access ?? 'read') === 'read';
    const named = await this.programs.listNamed([job.setUp ?? '', ...listAssignments(job)].join('\n'), mayUse);
    const inferred = [...this.found.linked.filter(mayUse), ...named];
    const overridden = rulesFor('read', added.read, added.write, added.hidden).map(({ path }) => path);
    const privateFolders = PRIVATE_FOLDERS.filter((folder) => !overridden.includes(folder));
    for (const folder of privateFolders) {
      if ([...defaults.read, ...searchFolders].some((path) => resolve(path) === folder))
        inferred.push(...(await findMentionedEntries(folder, job.command)));
    }
    const copied = job.tool.bundled ? [] : selectSmallInputsToCopy(job.blobs);
    const foreign = this.deps.foreignFolders();
    const isMounted = (blob: string) => foreign.includes(dirname(dirname(blob))) && !copied.includes(blob);
    return {
      rules: [...rulesFor('read', inferred), ...listed, ...rulesFor('read', job.blobs.filter(isMounted))],
      privateFolders,
      blobs: job.blobs.filter((blob) => !isMounted(blob)),
      copied,
    };
  }

  /** Lists the rules that follow from the options and the job. If several have the same path, the last one wins. */
  private async listRules(job: JobSandboxAccessNeeds): Promise<JobSandboxPathAccessRule[]> {
    const { dataFolder, managedFolder, fileSources, searchFolders, ownFolders, defaults, added } = this.options;
    const { tool, tables, command } = job;
    const { installations } = this.found;
    const scratch = ['TMPDIR', 'TMP', 'TEMP'].flatMap((name) => job.environment[name] ?? []).filter(isAbsolute);
    const isWritable = (path: string) => [...added.write, ...scratch].some((one) => isInside(path, resolve(one)));
    const references = await this.programs.selectNarrow(findReferenceFiles(tables, command));
    const shortened = await this.programs.selectNarrow(findShortenedReferenceFiles(tables, command));
    const referenceFiles = await Promise.all([
      ...[...references, ...shortened].map(listReferenceFileWithIndexes),
      ...references.filter((path) => !isWritable(path)).map(listReferenceLinks),
    ]);
    const hasWrapper = isAbsolute(tool.file) && !tool.bundled;
    const wrapper = hasWrapper ? await this.programs.selectToolFolder(dirname(tool.file)) : [];
    const programFolders = searchFolders.filter((folder) => installations.some((one) => isInside(folder, one)));
    const rules = [
      // These readable paths are only guessed from names. They come first, so that the rule hiding a file source wins
      // if it has the same path.
      rulesFor('read', referenceFiles.flat(), installations, hasWrapper ? listToolDigestFiles(tool) : []),
      rulesFor('hidden', fileSources),
      rulesFor('read', this.selectPackageParts(job), defaults.read, ownFolders.filter(isWritable), programFolders),
      rulesFor('read', wrapper, references, job.linkedFiles),
      rulesFor('write', defaults.write, this.devices, scratch, tool.dataManager ? [managedFolder] : []),
      rulesFor('hidden', defaults.hidden, [...this.foundFolders], readBackupTargetPaths(dataFolder)),
      rulesFor('hidden', this.deps.secretFiles()),
      rulesFor('read', added.read),
      rulesFor('write', added.write),
      rulesFor('hidden', added.hidden, [dataFolder], this.deps.storageFolders()),
    ].flat();
    const isProtected = (folder: string) =>
      ownFolders.some((one) => isInside(folder, one)) ||
      rules.some(({ path, access }) => access !== 'write' && isInside(folder, path));
    const temporary = await findConfiguredFolders([job.destinationSetUp ?? '', ...listAssignments(job)]);
    const shared = temporary.filter((folder) => !isProtected(folder));
    const enclosed = ownFolders.filter((own) => shared.some((folder) => isInside(own, folder)));
    return [...rulesFor('write', shared), ...rulesFor('read', enclosed), ...rules];
  }

  private selectPackageParts({ tool, command }: JobSandboxAccessNeeds): readonly string[] {
    const { packageParts } = this.options;
    const texts = [command.script, command.versionScript ?? '', ...command.configFiles.map(({ text }) => text)];
    const isNamed = (part: string) => {
      const quoted = quoteForShell(part).slice(1, -1);
      return [...texts, ...Object.values(command.environment)].some(
        (one) => one.includes(part) || one.includes(quoted),
      );
    };
    return tool.bundled || packageParts.some(isNamed) ? packageParts : [];
  }

  private searchIfDue(): Promise<void> {
    const { clock } = this.deps;
    const at = clock.monotonic();
    const coordinator = this.deps.coordinator();
    const last = this.search;
    if (last && (this.isSearching || (at - last.at < SEARCH_INTERVAL_MS && coordinator === last.coordinator))) {
      return last.done;
    }
    this.search = { at, coordinator, done: waitAtMost(clock, SEARCH_WAIT_MS, this.searchMachine(coordinator)) };
    return this.search.done;
  }

  private async searchMachine(coordinator: string | undefined): Promise<void> {
    const { dataFolder } = this.options;
    const hide = (folders: string[]) => {
      for (const folder of folders) this.foundFolders.add(folder);
    };
    this.isSearching = true;
    this.programs.forgetServers();
    const programs = this.findPrograms().then((found) => {
      this.found = found;
    });
    try {
      hide(await findDataFolderSymlinks(dataFolder));
      this.devices = await listAcceleratorDeviceFiles();
      if (coordinator !== undefined) hide(await findDataFoldersOfPeer(coordinator));
      hide(await findAdjacentDataFolders(dataFolder));
    } finally {
      await programs;
      this.isSearching = false;
    }
  }

  private async findPrograms(): Promise<JobIsolation['found']> {
    const { programs } = this;
    const { searchFolders } = this.options;
    const installations = await Promise.all(searchFolders.map((folder) => programs.listInstallation(folder)));
    const linked = await Promise.all([
      programs.listProgram(process.execPath),
      programs.listLibraryFolders(),
      ...searchFolders.map((folder) => programs.listLinkedPrograms(folder)),
    ]);
    return { installations: installations.flat(), linked: linked.flat() };
  }
}

function listAssignments({ environment }: JobSandboxAccessNeeds): string[] {
  return Object.entries(environment).map(([name, value]) => `${name}=${value}`);
}

function rulesFor(
  access: JobSandboxPathAccessRule['access'],
  ...paths: (readonly string[])[]
): JobSandboxPathAccessRule[] {
  return [...new Set(paths.flat())].map((path) => ({ path: resolve(path), access }));
}
