/**
 * This folder installs tools from Galaxy Tool Sheds. This file installs one repository with its dependencies.
 * Everything is downloaded, extracted and test-loaded in a staging folder, then moved into place, dependencies first.
 * Installed revisions are not queried again, so a list of pinned revisions can be reapplied offline.
 */
import { mkdir, rm } from 'node:fs/promises';
import { join } from 'node:path';
import { writeDurably } from '../../../protocol/runtime/data-folder.js';
import { silentLogger } from '../../../protocol/runtime/logging/logger.js';
import { formatDuration } from '../../../protocol/runtime/text/amounts.js';
import { startDeadline } from '../../../protocol/runtime/waiting/deadline.js';
import type { DataTablesOptions } from '../data-tables/data-tables.js';
import { NOT_INSTALLED_SECTION } from '../requirements/requirement-notice.js';
import { createToolbox, type ToolboxDeps } from '../toolbox.js';
import { shedErrors } from './errors.js';
import {
  getRevisionFilesFolder,
  type InstalledRepository,
  REPOSITORY_RECORD_FILE,
  type RepositoryRecord,
  type RequestedPanelSection,
  ShedFolder,
} from './installed.js';
import type { MercurialDeps } from './mercurial.js';
import {
  formatRepositoryLabel,
  getShedRepositoryKey,
  type Revision,
  type RevisionSelector,
  requireAllowedShed,
} from './names.js';
import { fetchRevisionFiles, type RepositoryFetchOptions } from './repository-files.js';
import { installRepositoryTables } from './repository-tables.js';
import { type RevisionInfo, ShedClient } from './shed-client.js';

export type InstallerDeps = MercurialDeps & Pick<ToolboxDeps, 'datatypes'>;

export interface InstallerOptions {
  /** The folder of installed tools. */
  tools: string;
  tables: Pick<DataTablesOptions, 'folder' | 'adopted'>;
  /** Tool Sheds from which dependencies may be installed, in addition to the repository's own. */
  sheds: readonly string[];
}

export interface RepositoryInstallRequest extends RevisionSelector {
  section?: RequestedPanelSection | undefined;
  withDependencies: boolean;
}

export interface NewRepository extends InstalledRepository {
  /** The full ids of the repository's tools. */
  tools: string[];
  /** Names of the data tables that this installation defined. */
  tables: string[];
  /** Warnings for the operator, such as wrappers that failed to load. */
  notes: string[];
}

export interface RepositoryInstallResult {
  /** The revision that the request resolved to. */
  wanted: Revision;
  /** The newly installed revisions. Empty if all were already installed. */
  added: NewRepository[];
}

interface StagedRevision {
  folder: string;
  record: RepositoryRecord;
  paths: string[];
  tools: string[];
  notes: string[];
}

const REPOSITORIES_MAX = 500;
const INSTALL_TIMEOUT_MS = 60 * 60 * 1000;

export class Installer {
  readonly folder: ShedFolder;
  readonly client: ShedClient;

  constructor(
    private readonly deps: InstallerDeps,
    private readonly options: InstallerOptions,
  ) {
    this.folder = new ShedFolder(options.tools);
    this.client = new ShedClient(deps);
  }

  /**
   * Installs a repository revision and, if requested, its dependencies.
   * @throws a `shed` error, or the signal's abort reason
   */
  async install(request: RepositoryInstallRequest, fetching: RepositoryFetchOptions): Promise<RepositoryInstallResult> {
    const { signal, cancel } = startDeadline(this.deps.clock, INSTALL_TIMEOUT_MS, fetching.signal);
    let staging: string | undefined;
    try {
      const { wanted, missing } = await this.plan(request, signal);
      if (missing.length === 0) return { wanted, added: [] };
      staging = await this.folder.aside();
      const staged: StagedRevision[] = [];
      for (const [index, info] of missing.entries()) {
        fetching.say(
          `Fetching ${formatRepositoryLabel(info)}${missing.length > 1 ? ` (${index + 1} of ${missing.length})` : ''}.`,
        );
        staged.push(await this.stage(info, request, join(staging, String(index)), { ...fetching, signal }));
      }
      signal.throwIfAborted();
      const added: NewRepository[] = [];
      for (const one of staged) added.push(...(await this.commit(one)));
      return { wanted, added };
    } catch (cause) {
      if (!signal.aborted || fetching.signal.aborted) throw cause;
      throw shedErrors(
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
  private async plan(
    request: RepositoryInstallRequest,
    signal: AbortSignal,
  ): Promise<{ wanted: Revision; missing: RevisionInfo[] }> {
    const { shed, owner, name } = request;
    const seen = new Set<string>();
    const isNew = (one: Revision) => seen.size < seen.add(`${getShedRepositoryKey(one)}@${one.revision}`).size;
    const missing: RevisionInfo[] = [];
    const visit = async (requested: Revision): Promise<string> => {
      if (!isNew(requested)) return requested.revision;
      if (seen.size > REPOSITORIES_MAX) {
        throw shedErrors('too-many', { repository: formatRepositoryLabel(request), max: REPOSITORIES_MAX });
      }
      const installed = await this.folder.revisionsOf(requested);
      const findInstalled = (revision: string) => installed.find((one) => one.revision === revision);
      const found = findInstalled(requested.revision) ?? (await this.client.info(requested, signal));
      if (found.revision !== requested.revision && !isNew(found)) return found.revision;
      for (const need of request.withDependencies ? found.needs : []) {
        await visit({ ...need, shed: requireAllowedShed(need.shed, [shed, ...this.options.sheds]) });
      }
      if ('tools' in found && findInstalled(found.revision) === undefined) missing.push(found);
      return found.revision;
    };
    const requested = request.revision ?? (await this.client.choose(request, signal));
    return {
      wanted: { shed, owner, name, revision: await visit({ shed, owner, name, revision: requested }) },
      missing,
    };
  }

  private async stage(
    info: RevisionInfo,
    request: RepositoryInstallRequest,
    folder: string,
    fetching: RepositoryFetchOptions,
  ): Promise<StagedRevision> {
    const { shed, owner, name, revision, number, needs } = info;
    await mkdir(folder, { mode: 0o700 });
    const files = getRevisionFilesFolder(folder);
    const { by: fetchedBy, paths } = await fetchRevisionFiles(this.deps, info, files, fetching);
    const section = normalizeSection(request.section) ?? (await this.folder.revisionsOf(info)).at(-1)?.section;
    const installedAt = this.deps.clock.now();
    const record = { shed, owner, name, revision, number, installedAt, fetchedBy, section, needs };
    writeDurably(folder, REPOSITORY_RECORD_FILE, `${JSON.stringify(record, null, 2)}\n`);
    const toolbox = await createToolbox(
      { datatypes: this.deps.datatypes, log: silentLogger },
      { folders: [], bundled: false, repositories: [{ ...record, files }] },
    );
    const tools = toolbox.tools().map(({ id }) => id);
    const problems = toolbox.problems().map(({ message }) => message.replaceAll(`${files}/`, ''));
    // Fail only for the requested repository: one unloadable dependency must not block the rest of a suite.
    if (tools.length === 0 && problems.length > 0 && getShedRepositoryKey(info) === getShedRepositoryKey(request)) {
      throw shedErrors('no-tool-loads', { repository: formatRepositoryLabel(info), reason: problems[0] });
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
  private async commit({ folder, record, paths, tools, notes }: StagedRevision): Promise<NewRepository[]> {
    const created = installRepositoryTables(record, getRevisionFilesFolder(folder), paths, this.options.tables);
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
  return request.id === NOT_INSTALLED_SECTION.id || request.label === NOT_INSTALLED_SECTION.name ? undefined : request;
}
