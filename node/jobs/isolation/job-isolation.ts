/**
 * This folder isolates jobs from the node's data and keys with bubblewrap (docs/tools/isolation.md). This file
 * decides whether a job is isolated, and which paths it may read and write.
 */
import { dirname, isAbsolute, resolve } from 'node:path';
import { readBackupTargetPaths } from '../../../protocol/ops/backup/record.js';
import type { Clock } from '../../../protocol/runtime/clock.js';
import type { LifecycleService } from '../../../protocol/runtime/lifecycle.js';
import type { Logger } from '../../../protocol/runtime/logging/logger.js';
import { waitAtMost } from '../../../protocol/runtime/waiting/deadline.js';
import type { RenderedJobCommand, Tool } from '../../toolbox/tool.js';
import type {
  BatchJobIsolationSpec,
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
import {
  findConfiguredEntries,
  findConfiguredFolders,
  findMentionedEntries,
  PRIVATE_FOLDERS,
} from './private-folders.js';
import { type DataTableRowList, findReferenceFiles, listReferenceFileWithIndexes } from './reference-files.js';
import { selectSmallInputsToCopy } from './staged-inputs.js';

type PathsByAccess = Record<JobSandboxPathAccessRule['access'], readonly string[]>;

export interface JobIsolationOptions {
  mode: 'auto' | 'required' | 'off';
  /** Whether jobs on this machine get no network. */
  isOffline?: boolean;
  dataFolder: string;
  /** Folder of reference data to which data managers may write. */
  managedFolder: string;
  /** Folders of file sources. They are hidden unless a job needs the same folder for another purpose. */
  fileSources: readonly string[];
  /** The folders from which programs on the PATH probably load their libraries and data. */
  libraryFolders: readonly string[];
  defaults: PathsByAccess;
  /**
   * Paths that the administrator has configured as readable, writable or hidden for jobs. They override the defaults.
   */
  added: PathsByAccess;
}

export interface JobIsolationDeps {
  executor: Pick<JobExecutor, 'isolationSupport'>;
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
  tool: Pick<Tool, 'file' | 'dataManager'> & Partial<Pick<Tool, 'bundled'>>;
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

const SEARCH_INTERVAL_MS = 5000;
/** Time limit for finding folders to hide, so that an unresponsive network share does not block jobs. */
const SEARCH_WAIT_MS = 5000;

/** Formats the warning shown at startup, by `doctor` and on the node's page when jobs are not isolated. */
export function formatIsolationWarning({ cause }: JobIsolationProblem): string {
  return `Jobs are not isolated from the node's data and keys, because ${cause}. They also share /tmp and shared memory.`;
}

export class JobIsolation implements LifecycleService {
  /** Folders to hide. Entries are never removed, so a coordinator's folder stays hidden while it restarts. */
  private readonly foundFolders = new Set<string>();
  private devices: string[] = [];
  private search: { at: number; coordinator: string | undefined; done: Promise<void> } | undefined;
  private isSearching = false;

  constructor(
    private readonly deps: JobIsolationDeps,
    private readonly options: JobIsolationOptions,
  ) {}

  get isWanted(): boolean {
    return this.options.mode !== 'off';
  }

  /** Why jobs are not isolated. Undefined if they are, or if the executor starts no local processes. */
  get problem(): JobIsolationProblem | undefined {
    if (!this.isWanted) return ISOLATION_DISABLED_REASON;
    const support = this.deps.executor.isolationSupport?.();
    return support && 'cause' in support ? support : undefined;
  }

  async start(): Promise<void> {
    if (this.problem) this.deps.log.warn({ ...this.problem }, 'jobs are not isolated');
  }

  /**
   * Returns a job's isolation settings, or undefined to run it unisolated. Throws if required isolation is unavailable.
   */
  async of(job: JobSandboxAccessNeeds): Promise<JobIsolationSpec | undefined> {
    const { mode, isOffline } = this.options;
    const bubblewrap = this.deps.executor.isolationSupport?.();
    if (mode === 'off' || bubblewrap === undefined) return undefined;
    if ('cause' in bubblewrap) {
      if (mode === 'auto') return undefined;
      throw new Error(`This node runs only isolated jobs, but ${bubblewrap.cause}. Tell its administrator.`);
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
    return { ...(await this.pathsOf(job)), ...own, isRequired: isLoan || mode === 'required' };
  }

  private async pathsOf(job: JobSandboxAccessNeeds): Promise<JobIsolationPaths> {
    const { dataFolder, managedFolder, fileSources, libraryFolders, defaults, added } = this.options;
    await this.searchIfDue();
    const references = findReferenceFiles(job.tables, job.command);
    const indexFiles = (await Promise.all(references.map(listReferenceFileWithIndexes))).flat();
    const scratch = ['TMPDIR', 'TMP', 'TEMP'].flatMap((name) => job.environment[name] ?? []).filter(isAbsolute);
    const toolFolder = isAbsolute(job.tool.file) ? [dirname(job.tool.file)] : [];
    const variables = Object.entries(job.environment).map(([name, value]) => `${name}=${value}`);
    // If several rules have the same path, the last one wins.
    const rules = [
      // These readable paths are only guessed from names. They come first, so that the rule hiding a file source wins
      // if it has the same path.
      rulesFor('read', indexFiles, libraryFolders),
      rulesFor('hidden', fileSources),
      rulesFor('read', defaults.read, toolFolder, references, job.linkedFiles),
      rulesFor('write', defaults.write, this.devices, scratch, job.tool.dataManager ? [managedFolder] : []),
      rulesFor('hidden', defaults.hidden, [...this.foundFolders], readBackupTargetPaths(dataFolder)),
      rulesFor('hidden', this.deps.secretFiles()),
      rulesFor('read', added.read),
      rulesFor('write', added.write),
      rulesFor('hidden', added.hidden, [dataFolder], this.deps.storageFolders()),
    ].flat();
    const isProtected = (folder: string) =>
      rules.some(({ path, access }) => access !== 'write' && `${folder}/`.startsWith(`${path}/`));
    const named = await findConfiguredFolders([job.destinationSetUp ?? '', ...variables]);
    rules.unshift(
      ...rulesFor(
        'write',
        named.filter((folder) => !isProtected(folder)),
      ),
    );
    const copied = job.tool.bundled ? [] : await selectSmallInputsToCopy(job.blobs);
    const overridden = rulesFor('read', added.read, added.write, added.hidden).map(({ path }) => path);
    const privateFolders = PRIVATE_FOLDERS.filter((folder) => !overridden.includes(folder));
    const configured = findConfiguredEntries([job.setUp ?? '', ...variables]);
    for (const folder of privateFolders) {
      if (rules.some(({ path, access }) => path === folder && access === 'read'))
        configured.push(...(await findMentionedEntries(folder, job.command)));
    }
    const foreign = this.deps.foreignFolders();
    const isMounted = (blob: string) => foreign.includes(dirname(dirname(blob))) && !copied.includes(blob);
    const blobs = job.blobs.filter((blob) => !isMounted(blob));
    return {
      rules: rules.concat(rulesFor('read', job.blobs.filter(isMounted))),
      privateFolders,
      configured,
      blobs,
      copied,
    };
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
    try {
      hide(await findDataFolderSymlinks(dataFolder));
      this.devices = await listAcceleratorDeviceFiles();
      if (coordinator !== undefined) hide(await findDataFoldersOfPeer(coordinator));
      hide(await findAdjacentDataFolders(dataFolder));
    } finally {
      this.isSearching = false;
    }
  }
}

function rulesFor(
  access: JobSandboxPathAccessRule['access'],
  ...paths: (readonly string[])[]
): JobSandboxPathAccessRule[] {
  return [...new Set(paths.flat())].map((path) => ({ path: resolve(path), access }));
}
