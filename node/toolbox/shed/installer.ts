/**
 * This folder installs tools from Galaxy Tool Sheds. This file installs one repository with its dependencies.
 * Everything is downloaded, extracted and test-loaded in a staging folder, then moved into place, dependencies first.
 * Installed revisions are not queried again, so a list of pinned revisions can be reapplied offline.
 */
import { mkdir, rm } from 'node:fs/promises';
import { join } from 'node:path';
import { writeDurably } from '../../../protocol/runtime/data-folder.js';
import { isDomainError } from '../../../protocol/runtime/errors.js';
import { silentLogger } from '../../../protocol/runtime/logging/logger.js';
import { formatDuration } from '../../../protocol/runtime/text/amounts.js';
import { startDeadline } from '../../../protocol/runtime/waiting/deadline.js';
import type { DataTablesOptions } from '../data-tables/data-tables.js';
import { NOT_INSTALLED_TOOL_PANEL_SECTION } from '../requirements/requirement-notice.js';
import { createToolbox, type ToolboxDeps } from '../toolbox.js';
import { toolShedErrors } from './errors.js';
import {
  getShedRevisionFilesFolder,
  type InstalledShedRepository,
  InstalledShedRepositoryStore,
  type RequestedPanelSection,
  SHED_INSTALL_RECORD_FILE,
  type ShedInstallRecord,
} from './installed.js';
import type { MercurialDeps } from './mercurial.js';
import {
  formatRepositoryLabel,
  getShedRepositoryKey,
  requireAllowedShed,
  type ToolShedRevision,
  type ToolShedRevisionSelector,
} from './names.js';
import { fetchRevisionFiles, type ToolShedFetchOptions } from './repository-files.js';
import { installShedDataTables } from './repository-tables.js';
import { ToolShedClient, type ToolShedRevisionInfo } from './shed-client.js';

export type ToolShedInstallerDeps = MercurialDeps & Pick<ToolboxDeps, 'datatypes'>;

export interface ToolShedInstallerOptions {
  /** The folder of installed tools. */
  tools: string;
  tables: Pick<DataTablesOptions, 'folder' | 'adopted'>;
  /** Tool Sheds from which dependencies may be installed, in addition to the repository's own. */
  sheds: readonly string[];
}

export interface ToolShedInstallRequest extends ToolShedRevisionSelector {
  section?: RequestedPanelSection | undefined;
  withDependencies: boolean;
}

export interface NewlyInstalledShedRepository extends InstalledShedRepository {
  /** The full ids of the repository's tools. */
  tools: string[];
  /** Names of the data tables that this installation defined. */
  tables: string[];
  /** Warnings for the operator, such as wrappers that failed to load. */
  notes: string[];
}

export interface ToolShedInstallResult {
  /** The revision that the request resolved to. */
  wanted: ToolShedRevision;
  /** The newly installed revisions. Empty if all were already installed. */
  added: NewlyInstalledShedRepository[];
  /** Set if members of a suite could not be installed. The others were, and a repetition tries these again. */
  failure?: Error;
}

interface StagedRevision {
  folder: string;
  record: ShedInstallRecord;
  paths: string[];
  tools: string[];
  notes: string[];
}

interface InstallPlan {
  wanted: ToolShedRevision;
  missing: ToolShedRevisionInfo[];
  failures: string[];
  /** Adds a failure to `failures` if the revision is a member of a suite, which has no tools that need it. Else throws. */
  tolerate(member: ToolShedRevision, error: unknown): void;
}

const MEMBER_FAILURES = new Set(['shed/unreachable', 'shed/bad-answer', 'shed/no-revision', 'shed/no-files']);
const REPOSITORIES_MAX = 500;
const INSTALL_TIMEOUT_MS = 60 * 60 * 1000;

export class ToolShedInstaller {
  readonly folder: InstalledShedRepositoryStore;
  readonly client: ToolShedClient;

  constructor(
    private readonly deps: ToolShedInstallerDeps,
    private readonly options: ToolShedInstallerOptions,
  ) {
    this.folder = new InstalledShedRepositoryStore(options.tools);
    this.client = new ToolShedClient(deps);
  }

  /**
   * Installs a repository revision and, if requested, its dependencies.
   * @throws a `shed` error, or the signal's abort reason
   */
  async install(request: ToolShedInstallRequest, fetching: ToolShedFetchOptions): Promise<ToolShedInstallResult> {
    const { signal, cancel } = startDeadline(this.deps.clock, INSTALL_TIMEOUT_MS, fetching.signal);
    let staging: string | undefined;
    try {
      const { wanted, missing, tolerate, failures } = await this.plan(request, signal);
      const finish = (added: NewlyInstalledShedRepository[]) => {
        const reasons = failures.join(' ');
        const failure = toolShedErrors('incomplete', { repository: formatRepositoryLabel(wanted), reasons });
        return { wanted, added, ...(reasons && { failure }) };
      };
      if (missing.length === 0) return finish([]);
      staging = await this.folder.aside();
      const staged: StagedRevision[] = [];
      for (const [index, info] of missing.entries()) {
        fetching.say(
          `Fetching ${formatRepositoryLabel(info)}${missing.length > 1 ? ` (${index + 1} of ${missing.length})` : ''}.`,
        );
        await this.stage(info, request, join(staging, String(index)), { ...fetching, signal }).then(
          (one) => staged.push(one),
          (error: unknown) => tolerate(info, error),
        );
      }
      signal.throwIfAborted();
      const added: NewlyInstalledShedRepository[] = [];
      for (const one of staged) added.push(...(await this.commit(one)));
      return finish(added);
    } catch (cause) {
      if (!signal.aborted || fetching.signal.aborted) throw cause;
      throw toolShedErrors(
        'too-slow',
        { repository: formatRepositoryLabel(request), time: formatDuration(INSTALL_TIMEOUT_MS) },
        { cause },
      );
    } finally {
      cancel();
      if (staging !== undefined) await rm(staging, { recursive: true, force: true });
    }
  }

  /**
   * Lists the revisions that are not yet installed, dependencies first. Each revision is visited once, so cycles end.
   */
  private async plan(request: ToolShedInstallRequest, signal: AbortSignal): Promise<InstallPlan> {
    const { shed, owner, name } = request;
    const seen = new Set<string>();
    const isNew = (one: ToolShedRevision) => seen.size < seen.add(`${getShedRepositoryKey(one)}@${one.revision}`).size;
    const missing: ToolShedRevisionInfo[] = [];
    const failures: string[] = [];
    // An installed repository stays, so its missing dependencies cannot make anything worse.
    let isSuite: boolean | undefined;
    const tolerate = (member: ToolShedRevision, error: unknown) => {
      const isOwn = getShedRepositoryKey(member) === getShedRepositoryKey(request);
      if (!isSuite || isOwn || !isDomainError(error) || !MEMBER_FAILURES.has(error.code)) throw error;
      failures.push(`${formatRepositoryLabel(member)}: ${error.message}`);
    };
    const visit = async (requested: ToolShedRevision): Promise<string> => {
      if (!isNew(requested)) return requested.revision;
      if (seen.size > REPOSITORIES_MAX) {
        throw toolShedErrors('too-many', { repository: formatRepositoryLabel(request), max: REPOSITORIES_MAX });
      }
      const installed = await this.folder.revisionsOf(requested);
      const findInstalled = (revision: string) => installed.find((one) => one.revision === revision);
      const found = findInstalled(requested.revision) ?? (await this.client.info(requested, signal));
      isSuite ??= !('tools' in found) || found.tools.length === 0;
      if (found.revision !== requested.revision && !isNew(found)) return found.revision;
      for (const need of request.withDependencies ? found.needs : []) {
        const member = { ...need, shed: requireAllowedShed(need.shed, [shed, ...this.options.sheds]) };
        await visit(member).catch((error: unknown) => tolerate(member, error));
      }
      if ('tools' in found && findInstalled(found.revision) === undefined) missing.push(found);
      return found.revision;
    };
    const requested = request.revision ?? (await this.client.choose(request, signal));
    return {
      wanted: { shed, owner, name, revision: await visit({ shed, owner, name, revision: requested }) },
      missing,
      failures,
      tolerate,
    };
  }

  private async stage(
    info: ToolShedRevisionInfo,
    request: ToolShedInstallRequest,
    folder: string,
    fetching: ToolShedFetchOptions,
  ): Promise<StagedRevision> {
    const { shed, owner, name, revision, number, needs } = info;
    await mkdir(folder, { mode: 0o700 });
    const files = getShedRevisionFilesFolder(folder);
    const { by: fetchedBy, paths } = await fetchRevisionFiles(this.deps, info, files, fetching);
    const earlier = await this.folder.revisionsOf(info);
    const section = normalizeSection(request.section) ?? earlier.at(-1)?.section;
    const installed = { installedAt: this.deps.clock.now(), fetchedBy, ...(earlier.length > 0 && { isUpdate: true }) };
    const record = { shed, owner, name, revision, number, ...installed, section, needs };
    writeDurably(folder, SHED_INSTALL_RECORD_FILE, `${JSON.stringify(record, null, 2)}\n`);
    const toolbox = await createToolbox(
      { datatypes: this.deps.datatypes, log: silentLogger },
      { folders: [], bundled: false, repositories: [{ ...record, files }] },
    );
    const tools = toolbox.tools().map(({ id }) => id);
    const problems = toolbox.problems().map(({ message }) => message.replaceAll(`${files}/`, ''));
    // Fail only for the requested repository: one unloadable dependency must not block the rest of a suite.
    if (tools.length === 0 && problems.length > 0 && getShedRepositoryKey(info) === getShedRepositoryKey(request)) {
      throw toolShedErrors('no-tool-loads', { repository: formatRepositoryLabel(info), reason: problems[0] });
    }
    const notes = [
      ...(info.isDeprecated ? ["The repository's owner has marked it as deprecated."] : []),
      ...problems.map((message) => `Skipped: ${message}`),
    ];
    return { folder, record, paths, tools, notes };
  }

  /**
   * Moves a staged revision into place. Its data tables are defined first, so a crash never leaves a tool without them.
   */
  private async commit({
    folder,
    record,
    paths,
    tools,
    notes,
  }: StagedRevision): Promise<NewlyInstalledShedRepository[]> {
    const created = installShedDataTables(record, getShedRevisionFilesFolder(folder), paths, this.options.tables);
    const installed = await this.folder.put(folder, record);
    return installed ? [{ ...installed, tools, tables: created.tables, notes: [...notes, ...created.notes] }] : [];
  }
}

/**
 * Returns the requested section, unless it is empty or the "not installed" pseudo-section, which Ephemeris may echo
 * back.
 */
function normalizeSection(request: RequestedPanelSection | undefined): RequestedPanelSection | undefined {
  if (!request?.id && !request?.label) return undefined;
  return request.id === NOT_INSTALLED_TOOL_PANEL_SECTION.id || request.label === NOT_INSTALLED_TOOL_PANEL_SECTION.name
    ? undefined
    : request;
}
