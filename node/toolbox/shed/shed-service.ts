/**
 * Installs and removes Tool Shed repositories for the admin API. Installations run one at a time and continue if the
 * caller disconnects: after a proxy timeout, Ephemeris polls for the status.
 */
import { describeError } from '../../../protocol/runtime/errors.js';
import type { LifecycleService } from '../../../protocol/runtime/lifecycle.js';
import type { Logger } from '../../../protocol/runtime/logging/logger.js';
import { KeyedMutex } from '../../../protocol/runtime/waiting/keyed-mutex.js';
import type { CondaEnvironmentResult } from '../requirements/conda-create.js';
import type { Toolbox } from '../tool.js';
import { toolShedErrors } from './errors.js';
import { getShedRevisionApiId, type InstalledShedRepository, listWithDependencies } from './installed.js';
import {
  ToolShedInstaller,
  type ToolShedInstallerDeps,
  type ToolShedInstallerOptions,
  type ToolShedInstallRequest,
  type ToolShedInstallResult,
} from './installer.js';
import { formatRepositoryLabel, requireAllowedShed, shedHost, type ToolShedRevision } from './names.js';

export interface ToolShedInstallStatus extends ToolShedRevision {
  id: string;
  number?: number;
  status: 'Installed' | 'Cloning' | 'Error';
  error?: string;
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
    const all = [...(await this.installer.folder.all()).map(stateOf), ...this.waiting];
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
      if (wanted.revision !== revision)
        this.remember(state.id, { ...wanted, id: getShedRevisionApiId(wanted), status: 'Installed' });
      // Include an already installed revision: an earlier request may have stopped before creating its conda
      // environments.
      const installed = withPrograms ? await this.installer.folder.all() : [];
      const revisions = listWithDependencies(installed, [formatRepositoryLabel(wanted)]);
      const error = withPrograms && (await this.installPrograms(revisions.flatMap((one) => this.toolsOf(one))));
      if (failure) throw failure;
      return added.map((one) => ({ ...stateOf(one), ...(error && { error }) }));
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

  remove(one: ToolShedRevision): Promise<void> {
    return this.runExclusive(async () => {
      await this.installer.folder.remove(one);
      for (const [requested, { id }] of this.finished)
        if (id === getShedRevisionApiId(one)) this.finished.delete(requested);
      await this.deps.toolbox.reload();
      this.deps.log.info({ repository: formatRepositoryLabel(one), shed: one.shed }, 'removed a Tool Shed repository');
    });
  }

  /**
   * Queries the Tool Shed for a repository's newest revision.
   * @throws a `shed` error
   */
  newest({ shed, owner, name }: ToolShedRevision): Promise<string> {
    const listed = requireAllowedShed(shed, this.options.sheds);
    return this.installer.client.choose({ shed: listed, owner, name }, this.stopping.signal);
  }

  private async run(request: ToolShedInstallRequest): Promise<ToolShedInstallResult> {
    const { signal } = this.stopping;
    signal.throwIfAborted();
    // Check again: the Tool Shed may have been removed from `tools.sheds` while the request was queued.
    requireAllowedShed(request.shed, this.options.sheds);
    const done = await this.installer.install(request, { signal, say: () => {} });
    if (done.added.length > 0) await this.deps.toolbox.reload();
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

function stateOf({ shed, owner, name, revision, number }: InstalledShedRepository): ToolShedInstallStatus {
  return {
    shed,
    owner,
    name,
    revision,
    number,
    id: getShedRevisionApiId({ shed, owner, name, revision }),
    status: 'Installed',
  };
}
