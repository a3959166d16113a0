/**
 * Installs and removes Tool Shed repositories for the admin API. Installations run one at a time and continue if the
 * caller disconnects: after a proxy timeout, Ephemeris polls for the status.
 */
import { describeError, isDomainError } from '../../../protocol/runtime/errors.js';
import type { LifecycleService } from '../../../protocol/runtime/lifecycle.js';
import type { Logger } from '../../../protocol/runtime/logging/logger.js';
import { KeyedMutex } from '../../../protocol/runtime/waiting/keyed-mutex.js';
import type { CondaEnvironmentResult } from '../requirements/conda-create.js';
import type { Toolbox } from '../tool.js';
import { toolShedErrors } from './errors.js';
import {
  getFirstInstalledRevision,
  getShedRevisionApiId,
  type InstalledShedRepository,
  listWithDependencies,
} from './installed.js';
import {
  ToolShedInstaller,
  type ToolShedInstallerDeps,
  type ToolShedInstallerOptions,
  type ToolShedInstallRequest,
  type ToolShedInstallResult,
} from './installer.js';
import {
  formatRepositoryLabel,
  getShedRepositoryKey,
  requireAllowedShed,
  shedHost,
  type ToolShedRevision,
} from './names.js';
import type { ToolShedRevisionStatus } from './revision-status.js';

export interface ToolShedInstallStatus extends ToolShedRevision {
  id: string;
  /** The revision that was installed first, if a correction has replaced it. */
  firstRevision?: string;
  number?: number;
  /** What the Tool Shed said at the last check. */
  shedStatus?: ToolShedRevisionStatus | undefined;
  status: 'Installed' | 'Cloning' | 'Error';
  error?: string;
}

export interface ToolShedUpdateCheck {
  /** The corrections and newest revisions that are not installed, as `OWNER/NAME@REVISION`. */
  newer: string[];
  /** A sentence for each repository that could not be checked. */
  failures: string[];
}

const WAITING_MAX = 32;
const FINISHED_MAX = 200;

export class ToolShedInstallService implements LifecycleService {
  private readonly installer: ToolShedInstaller;
  private readonly mutex = new KeyedMutex();
  private readonly stopping = new AbortController();
  private readonly waiting = new Set<ToolShedInstallStatus>();
  /** Results of installations that failed or resolved to another revision, by the id of the requested revision. */
  private readonly finished = new Map<string, ToolShedInstallStatus>();

  constructor(
    private readonly deps: ToolShedInstallerDeps & {
      toolbox: Pick<Toolbox, 'reload'> & Partial<Pick<Toolbox, 'tools'>>;
      log: Logger;
      createPrograms?(tools: readonly string[], signal: AbortSignal): Promise<CondaEnvironmentResult[]>;
    },
    private readonly options: ToolShedInstallerOptions,
  ) {
    this.installer = new ToolShedInstaller(deps, options);
  }

  async stop(): Promise<void> {
    this.stopping.abort(new Error('The node is stopping.'));
    await this.runExclusive(async () => {});
  }

  /** Lists installed and pending repositories. Failed ones are omitted, or Ephemeris would consider them installed. */
  async list(): Promise<ToolShedInstallStatus[]> {
    const all: ToolShedInstallStatus[] = [];
    for (const one of await this.installer.folder.all()) all.push(await this.describe(one));
    all.push(...this.waiting);
    // A pending entry overrides the one on disk: a repository is only installed once the toolbox has loaded it.
    return [...new Map(all.map((one) => [one.id, one])).values()];
  }

  async get(id: string): Promise<ToolShedInstallStatus | undefined> {
    return (await this.list()).find((one) => one.id === id) ?? this.finished.get(id);
  }

  /**
   * Queues an installation and returns the newly installed repositories.
   * @throws a `shed` error
   */
  async install(
    requested: ToolShedInstallRequest & ToolShedRevision,
    { withPrograms = false } = {},
  ): Promise<ToolShedInstallStatus[]> {
    const request = { ...requested, shed: requireAllowedShed(requested.shed, this.options.sheds) };
    if (this.waiting.size >= WAITING_MAX) throw toolShedErrors('busy', { max: WAITING_MAX });
    const { shed, owner, name, revision } = request;
    const state: ToolShedInstallStatus = {
      shed,
      owner,
      name,
      revision,
      id: getShedRevisionApiId(request),
      status: 'Cloning',
    };
    this.waiting.add(state);
    this.finished.delete(state.id);
    try {
      const { wanted, added, failure } = await this.runExclusive(() => this.run(request));
      const resolved = (await this.installer.folder.revisionsOf(wanted)).find(
        (one) => one.revision === wanted.revision,
      );
      if (resolved && getShedRevisionApiId(resolved) !== state.id)
        this.remember(state.id, await this.describe(resolved));
      // Include an already installed revision: an earlier request may have stopped before creating its conda
      // environments.
      const installed = withPrograms ? await this.installer.folder.all() : [];
      const revisions = listWithDependencies(installed, [formatRepositoryLabel(wanted)]);
      const error = withPrograms && (await this.installPrograms(revisions.flatMap((one) => this.toolsOf(one))));
      if (failure) throw failure;
      return await Promise.all(added.map(async (one) => ({ ...(await this.describe(one)), ...(error && { error }) })));
    } catch (error) {
      this.remember(state.id, { ...state, status: 'Error', error: describeError(error) });
      throw error;
    } finally {
      this.waiting.delete(state);
    }
  }

  /** Creates the conda environments of tools. Returns the reasons if some could not be created. */
  async installPrograms(tools: readonly string[]): Promise<string | undefined> {
    const outcomes = await this.runExclusive(async () => this.deps.createPrograms?.(tools, this.stopping.signal) ?? []);
    const failed = outcomes.filter(({ state }) => state === 'failed');
    for (const { packages, error } of failed)
      this.deps.log.warn({ packages, error }, 'failed to create a conda environment');
    return (
      failed
        .map(({ packages, error }) => `Could not create an environment for ${packages.join(', ')}: ${error}`)
        .join(' ') || undefined
    );
  }

  remove(one: ToolShedInstallStatus): Promise<void> {
    return this.runExclusive(async () => {
      await this.installer.folder.remove(one);
      for (const [requested, { id }] of this.finished) if (id === one.id) this.finished.delete(requested);
      await this.deps.toolbox.reload();
      this.deps.log.info({ repository: formatRepositoryLabel(one), shed: one.shed }, 'removed a Tool Shed repository');
    });
  }

  /** Asks the Tool Sheds about the given revisions, and stores their statuses. One that fails does not stop the others. */
  async checkForUpdates(revisions: readonly ToolShedRevision[]): Promise<ToolShedUpdateCheck> {
    const outdated = new Map<string, ToolShedRevision>();
    const failures = await this.refreshStatuses(revisions, (one, status) => {
      if (status.revision_update === 'True' || status.revision_upgrade === 'True')
        outdated.set(getShedRepositoryKey(one), one);
    });
    const newer: string[] = [];
    failures.push(
      ...(await this.askAboutEach([...outdated.values()], async (one) => {
        newer.push(...(await this.installer.listUpdates(one, { signal: this.stopping.signal, say: () => {} })));
      })),
    );
    return { newer, failures };
  }

  private refreshStatuses(
    revisions: readonly ToolShedRevision[],
    onStatus: (one: ToolShedRevision, status: ToolShedRevisionStatus) => void = () => {},
  ): Promise<string[]> {
    return this.askAboutEach(revisions, async (one) => {
      const status = await this.installer.client.status(one, this.stopping.signal);
      this.installer.folder.saveStatus(one, status);
      onStatus(one, status);
    });
  }

  /** Returns a sentence for each failure. A Tool Shed that is not allowed or does not respond is reported once. */
  private async askAboutEach(revisions: readonly ToolShedRevision[], ask: (one: ToolShedRevision) => Promise<void>) {
    const failures: string[] = [];
    const skipped = new Set<string>();
    for (const { shed, owner, name, revision } of revisions) {
      if (skipped.has(shed)) continue;
      try {
        await ask({ shed: requireAllowedShed(shed, this.options.sheds), owner, name, revision });
      } catch (error) {
        if (!isDomainError(error)) throw error;
        if (/^shed\/(not-listed|unreachable)$/.test(error.code)) skipped.add(shed);
        failures.push(`${formatRepositoryLabel({ owner, name, revision })} was not checked: ${error.message}`);
      }
    }
    return failures;
  }

  private async describe(one: InstalledShedRepository): Promise<ToolShedInstallStatus> {
    const { shed, owner, name, revision, number } = one;
    return {
      ...{ shed, owner, name, revision, number, id: getShedRevisionApiId(one), status: 'Installed' },
      firstRevision: getFirstInstalledRevision(one),
      shedStatus: await this.installer.folder.readStatus(one),
    };
  }

  private async run(request: ToolShedInstallRequest): Promise<ToolShedInstallResult> {
    const { signal } = this.stopping;
    signal.throwIfAborted();
    // Check again: the Tool Shed may have been removed from `tools.sheds` while the request was queued.
    requireAllowedShed(request.shed, this.options.sheds);
    const done = await this.installer.install(request, {
      signal,
      say: (note) => this.deps.log.info({ note }, 'installing a Tool Shed repository'),
    });
    if (done.added.length + done.corrected.length > 0) await this.deps.toolbox.reload();
    // As in Galaxy, a new installation has a status. It is usable without one, so a failure is left to the next check.
    await this.refreshStatuses(done.added);
    for (const { shed, notes, ...one } of done.added) {
      this.deps.log.info({ repository: formatRepositoryLabel(one), shed, notes }, 'installed a Tool Shed repository');
    }
    return done;
  }

  private toolsOf(wanted: ToolShedRevision): string[] {
    return (this.deps.toolbox.tools?.() ?? [])
      .filter(
        ({ repository }) =>
          repository?.shed === shedHost(wanted.shed) &&
          formatRepositoryLabel(repository) === formatRepositoryLabel(wanted),
      )
      .map(({ id }) => id);
  }

  private runExclusive<T>(work: () => Promise<T>): Promise<T> {
    return this.mutex.take('repositories', work);
  }

  private remember(id: string, state: ToolShedInstallStatus): void {
    this.finished.set(id, state);
    const [oldest] = this.finished.keys();
    if (this.finished.size > FINISHED_MAX && oldest !== undefined) this.finished.delete(oldest);
  }
}
