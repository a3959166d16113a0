/**
 * This folder installs tools from Galaxy Tool Sheds. This file installs one repository with its dependencies.
 * Everything is downloaded, extracted and test-loaded in a staging folder, then moved into place, dependencies first.
 * As in Galaxy, a correction that the Tool Shed has put in the place of an installed revision replaces it here too.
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
  coversRevision,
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
  shedHost,
  type ToolShedRepository,
  type ToolShedRevision,
  type ToolShedRevisionSelector,
} from './names.js';
import { fetchRevisionFiles, type ToolShedFetchOptions } from './repository-files.js';
import { installShedDataTables } from './repository-tables.js';
import { ToolShedClient, type ToolShedRevisionInfo } from './shed-client.js';
import { SupersededRevisionFinder } from './supersession.js';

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
  /** The revisions, new or not, that have now taken the place of superseded ones. */
  corrected: InstalledShedRepository[];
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
  /** Each has installed revisions, and the one that supersedes them. */
  corrections: { successor: ToolShedRevision; older: InstalledShedRepository[] }[];
  failures: string[];
  /** Adds a failure to `failures` if the revision is a member of a suite, which has no tools that need it. Else throws. */
  tolerate(member: ToolShedRevision, error: unknown): void;
}

const MEMBER_FAILURES = /^shed\/(unreachable|bad-answer|no-revision|no-files|deprecated)$/;
const REPOSITORIES_MAX = 500;
const INSTALL_TIMEOUT_MS = 60 * 60 * 1000;

export class ToolShedInstaller {
  readonly folder: InstalledShedRepositoryStore;
  readonly client: ToolShedClient;
  private readonly superseded: SupersededRevisionFinder;

  constructor(
    private readonly deps: ToolShedInstallerDeps,
    private readonly options: ToolShedInstallerOptions,
  ) {
    this.folder = new InstalledShedRepositoryStore(options.tools);
    this.client = new ToolShedClient(deps);
    this.superseded = new SupersededRevisionFinder({ clock: deps.clock, client: this.client });
  }

  /**
   * Installs a repository revision and, if requested, its dependencies.
   * @throws a `shed` error, or the signal's abort reason
   */
  async install(request: ToolShedInstallRequest, fetching: ToolShedFetchOptions): Promise<ToolShedInstallResult> {
    const { signal, cancel } = startDeadline(this.deps.clock, INSTALL_TIMEOUT_MS, fetching.signal);
    let staging: string | undefined;
    try {
      const { wanted, missing, corrections, tolerate, failures } = await this.plan(request, { ...fetching, signal });
      const finish = async (committed: NewlyInstalledShedRepository[]) => {
        const corrected = await this.replaceSuperseded(corrections, fetching);
        const added = committed.map((one) => ({ ...one, ...corrected.find(({ files }) => files === one.files) }));
        const reasons = failures.join(' ');
        const failure = toolShedErrors('incomplete', { repository: formatRepositoryLabel(wanted), reasons });
        return { wanted, added, corrected, ...(reasons && { failure }) };
      };
      if (missing.length === 0) return await finish([]);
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
      return await finish(added);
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

  /** Lists the corrections that supersede installed revisions of a repository, whether or not they are installed. */
  async listCorrections(repository: ToolShedRepository, fetching: ToolShedFetchOptions): Promise<string[]> {
    const successors = await this.superseded.find(repository, await this.folder.revisionsOf(repository), fetching);
    return [...new Set(successors.values())];
  }

  /**
   * Lists what an update would fetch, as `OWNER/NAME@REVISION`: the corrections of installed revisions, and the newest.
   * @throws a `shed` error
   */
  async listUpdates({ shed, owner, name }: ToolShedRepository, fetching: ToolShedFetchOptions): Promise<string[]> {
    const repository = { shed, owner, name };
    const newest = await this.client.choose(repository, fetching.signal);
    const offered = new Set([...(await this.listCorrections(repository, fetching)), newest]);
    for (const { revision } of await this.folder.revisionsOf(repository)) offered.delete(revision);
    return Array.from(offered, (revision) => formatRepositoryLabel({ owner, name, revision }));
  }

  /**
   * Lists the revisions that are not yet installed, dependencies first. Each revision is visited once, so cycles end.
   */
  private async plan(request: ToolShedInstallRequest, fetching: ToolShedFetchOptions): Promise<InstallPlan> {
    const { signal } = fetching;
    const { shed, owner, name } = request;
    const seen = new Set<string>();
    const isNew = (one: ToolShedRevision) => seen.size < seen.add(`${getShedRepositoryKey(one)}@${one.revision}`).size;
    const missing: ToolShedRevisionInfo[] = [];
    const corrections: InstallPlan['corrections'] = [];
    const failures: string[] = [];
    // An installed repository stays, so its missing dependencies cannot make anything worse.
    let isSuite: boolean | undefined;
    const tolerate = (member: ToolShedRevision, error: unknown) => {
      const isOwn = getShedRepositoryKey(member) === getShedRepositoryKey(request);
      if (!isSuite || isOwn || !isDomainError(error) || !MEMBER_FAILURES.test(error.code)) throw error;
      failures.push(`${formatRepositoryLabel(member)}: ${error.message}`);
    };
    const visit = async (requested: ToolShedRevision): Promise<string> => {
      if (!isNew(requested)) return requested.revision;
      if (seen.size > REPOSITORIES_MAX) {
        throw toolShedErrors('too-many', { repository: formatRepositoryLabel(request), max: REPOSITORIES_MAX });
      }
      const installed = await this.folder.revisionsOf(requested);
      const successors = await this.superseded.find(requested, installed, fetching);
      const findInstalled = (revision: string) => installed.find((one) => coversRevision(one, revision));
      const held = findInstalled(requested.revision);
      const revision = (held && successors.get(held)) ?? requested.revision;
      const found = findInstalled(revision) ?? (await this.client.info({ ...requested, revision }, signal));
      isSuite ??= !('tools' in found) || found.tools.length === 0;
      if (found.revision !== requested.revision && !isNew(found)) return found.revision;
      const isMissing = 'tools' in found && findInstalled(found.revision) === undefined;
      if (isMissing && found.isDeprecated) {
        const repository = formatRepositoryLabel({ owner: found.owner, name: found.name });
        throw toolShedErrors('deprecated', { shed: shedHost(found.shed), repository });
      }
      for (const need of request.withDependencies ? found.needs : []) {
        const member = { ...need, shed: requireAllowedShed(need.shed, [shed, ...this.options.sheds]) };
        await visit(member).catch((error: unknown) => tolerate(member, error));
      }
      if (isMissing) missing.push(found);
      const older = installed.filter((one) => successors.get(one) === found.revision);
      if (older.length > 0) corrections.push({ successor: found, older });
      return found.revision;
    };
    const requested = request.revision ?? (await this.client.choose(request, signal));
    return {
      wanted: { shed, owner, name, revision: await visit({ shed, owner, name, revision: requested }) },
      missing,
      corrections,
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
    const toolbox = await this.loadRevision({ ...record, files });
    const tools = toolbox.tools().map(({ id }) => id);
    const problems = toolbox.problems().map(({ message }) => message.replaceAll(`${files}/`, ''));
    // Fail only for the requested repository: one unloadable dependency must not block the rest of a suite.
    if (tools.length === 0 && problems.length > 0 && getShedRepositoryKey(info) === getShedRepositoryKey(request)) {
      throw toolShedErrors('no-tool-loads', { repository: formatRepositoryLabel(info), reason: problems[0] });
    }
    return { folder, record, paths, tools, notes: problems.map((message) => `Skipped: ${message}`) };
  }

  private loadRevision(one: InstalledShedRepository) {
    const deps = { datatypes: this.deps.datatypes, log: silentLogger };
    return createToolbox(deps, { folders: [], bundled: false, repositories: [one] });
  }

  /**
   * Lets each installed correction replace the revisions that it supersedes. Until then both are listed, and the
   * correction's wrappers already take precedence. A revision stays if workflows could need a tool that only it has.
   */
  private async replaceSuperseded(
    corrections: InstallPlan['corrections'],
    { say }: ToolShedFetchOptions,
  ): Promise<InstalledShedRepository[]> {
    const listToolIds = async (one: InstalledShedRepository) =>
      new Set((await this.loadRevision(one)).tools().map(({ id }) => id));
    const corrected: InstalledShedRepository[] = [];
    for (const { successor, older } of corrections) {
      const installed = (await this.folder.revisionsOf(successor)).find((one) => one.revision === successor.revision);
      if (installed === undefined) continue;
      const offered = await listToolIds(installed);
      const replaced: InstalledShedRepository[] = [];
      for (const one of older) {
        const [label, [lost]] = [formatRepositoryLabel(one), (await listToolIds(one)).difference(offered)];
        if (lost === undefined) replaced.push(one);
        say(
          lost === undefined
            ? `The revision ${installed.revision} replaces ${label}.`
            : `${label} stays installed, because its correction lacks ${lost}. To remove it, run \`galaxy-node tool remove ${label}\`.`,
        );
      }
      if (replaced.length > 0) corrected.push(this.folder.replace(replaced, installed));
    }
    return corrected;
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
