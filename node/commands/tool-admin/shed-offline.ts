/** Installs and updates Tool Shed repositories directly in the data folder, whether or not the node is running. */

import { join } from 'node:path';
import type { Clock } from '../../../protocol/runtime/clock.js';
import { describeError, isDomainError } from '../../../protocol/runtime/errors.js';
import { silentLogger } from '../../../protocol/runtime/logging/logger.js';
import { pluralise } from '../../../protocol/runtime/text/amounts.js';
import { createDatatypes } from '../../formats/datatypes/datatype-registry.js';
import type { NodeOptions } from '../../options.js';
import { createDataTables } from '../../toolbox/data-tables/data-tables.js';
import type { CondaEnvironmentResult } from '../../toolbox/requirements/conda-create.js';
import { getJobSearchPath } from '../../toolbox/requirements/job-path.js';
import { hasOwnPrograms } from '../../toolbox/requirements/readiness.js';
import { toolShedErrors } from '../../toolbox/shed/errors.js';
import { type InstalledShedRepository, listWithDependencies } from '../../toolbox/shed/installed.js';
import {
  type NewlyInstalledShedRepository,
  ToolShedInstaller,
  type ToolShedInstallRequest,
  type ToolShedInstallResult,
} from '../../toolbox/shed/installer.js';
import {
  formatRepositoryLabel,
  getShedRepositoryKey,
  parseShedOrigin,
  parseShedRepositoryName,
  shedHost,
} from '../../toolbox/shed/names.js';
import type { ToolShedFetchOptions } from '../../toolbox/shed/repository-files.js';
import type { EphemerisToolListEntry } from '../../toolbox/shed/tool-list-file.js';
import { getVersionlessToolId } from '../../toolbox/shed-tools.js';
import type { Tool, Toolbox } from '../../toolbox/tool.js';
import { TOOL_PATHS_IN_DATA_FOLDER } from '../../toolbox/tool-folders.js';
import {
  buildReadinessReport,
  formatReadinessReport,
  openToolPrograms,
  type ToolReadinessReport,
} from './tool-programs.js';
import { openToolbox } from './toolbox-offline.js';
import { findUnmetRequirements, type UnmetToolRequirement } from './unmet-requirements.js';

export interface NodeOptionsAndDataFolder {
  options: NodeOptions;
  folder: string;
}

export interface ShedRepositoryInstallOutcome {
  /** The repository's name, including the resolved revision if known. */
  repository: string;
  state: 'installed' | 'already-installed' | 'failed';
  added: NewlyInstalledShedRepository[];
  error?: { code: string; message: string };
}

export interface ShedInstallReport extends Partial<ToolReadinessReport> {
  outcomes: ShedRepositoryInstallOutcome[];
  tools: { id: string; section: string }[];
  lacking: UnmetToolRequirement[];
}

/**
 * Consecutive connection failures after which a Tool Shed is skipped. Retrying for every entry of a long list would
 * take hours.
 */
const CONNECTION_FAILURES_MAX = 3;

export function getDataTableLocations({ options, folder }: NodeOptionsAndDataFolder) {
  return { folder: join(folder, TOOL_PATHS_IN_DATA_FOLDER.tables), adopted: options['tools.dataTables'] };
}

export function createOfflineShedInstaller(clock: Clock, node: NodeOptionsAndDataFolder): ToolShedInstaller {
  return new ToolShedInstaller(
    { clock, path: getJobSearchPath(), datatypes: createDatatypes() },
    {
      tools: join(node.folder, TOOL_PATHS_IN_DATA_FOLDER.installed),
      tables: getDataTableLocations(node),
      sheds: node.options['tools.sheds'],
    },
  );
}

/**
 * Installs the entries in sequence, recording failures and continuing. Rejects only if the signal aborts.
 * `describeState` can replace the word for an outcome in the progress.
 */
export async function installShedRepositories(
  installer: Pick<ToolShedInstaller, 'install'>,
  entries: readonly EphemerisToolListEntry[],
  fetching: ToolShedFetchOptions,
  describeState?: (outcome: ShedRepositoryInstallOutcome, index: number) => string,
): Promise<ShedRepositoryInstallOutcome[]> {
  const outcomes: ShedRepositoryInstallOutcome[] = [];
  const failuresByShed = new Map<string, { count: number; error: unknown }>();
  const one = async (request: ToolShedInstallRequest): Promise<ShedRepositoryInstallOutcome> => {
    const failures = failuresByShed.get(request.shed) ?? { count: 0, error: undefined };
    if (failures.count >= CONNECTION_FAILURES_MAX) return failed(formatRepositoryLabel(request), failures.error);
    failuresByShed.delete(request.shed);
    try {
      return toInstallOutcome(await installer.install(request, fetching));
    } catch (error) {
      fetching.signal.throwIfAborted();
      if (isDomainError(error, 'shed/unreachable'))
        failuresByShed.set(request.shed, { count: failures.count + 1, error });
      return failed(formatRepositoryLabel(request), error);
    }
  };
  for (const [index, entry] of entries.entries()) {
    fetching.signal.throwIfAborted();
    const outcome = 'wish' in entry ? await one(entry.wish) : failed(entry.label, entry.error);
    outcomes.push(outcome);
    const state = describeState?.(outcome, index) ?? outcome.state.replace('-', ' ');
    if (entries.length > 1) fetching.say(`[${index + 1}/${entries.length}] ${outcome.repository}: ${state}`);
  }
  return outcomes;
}

export function toInstallOutcome({ wanted, added, failure }: ToolShedInstallResult): ShedRepositoryInstallOutcome {
  const repository = formatRepositoryLabel(wanted);
  if (failure) return { ...failed(repository, failure), added };
  return { repository, state: added.length > 0 ? 'installed' : 'already-installed', added };
}

function failed(repository: string, error: unknown): ShedRepositoryInstallOutcome {
  const code = isDomainError(error) ? error.code : 'internal';
  return { repository, state: 'failed', added: [], error: { code, message: describeError(error) } };
}

/** Gives the chosen tools their programs. */
export async function installToolCondaEnvironments(
  clock: Clock,
  node: NodeOptionsAndDataFolder,
  choose: (toolbox: Toolbox) => Tool[],
  fetching: ToolShedFetchOptions,
): Promise<CondaEnvironmentResult[]> {
  const { toolbox, installer } = await openToolPrograms(clock, node);
  return installer.install(choose(toolbox), fetching);
}

/** Returns a function that finds the tools of the installed or requested revisions, and of their dependencies. */
export async function createOutcomeToolFinder(
  installer: Pick<ToolShedInstaller, 'folder'>,
  outcomes: readonly ShedRepositoryInstallOutcome[],
): Promise<(toolbox: Toolbox) => Tool[]> {
  const labels = outcomes.flatMap(({ repository, added }) => [repository, ...added.map(formatRepositoryLabel)]);
  const chosen = new Set(listWithDependencies(await installer.folder.all(), labels).map(formatRepositoryLabel));
  return (toolbox) =>
    toolbox.tools().filter(({ repository }) => repository && chosen.has(formatRepositoryLabel(repository)));
}

/** Lists the versionless ids of the Tool Shed tools that have an environment or image, which an update must match. */
export async function listToolsWithOwnPrograms({ options, folder }: NodeOptionsAndDataFolder): Promise<Set<string>> {
  const { toolbox, resolver } = await openToolbox(options, folder, silentLogger);
  const tools = toolbox.tools().filter((tool) => tool.repository && hasOwnPrograms(tool, resolver));
  return new Set(tools.map(getVersionlessToolId));
}

/** Reports the tool panel sections of the new tools, and what they or the other tools that `choose` finds lack. */
export async function buildShedInstallReport(
  outcomes: ShedRepositoryInstallOutcome[],
  node: NodeOptionsAndDataFolder,
  choose: (toolbox: Toolbox) => Tool[] = () => [],
): Promise<ShedInstallReport> {
  const ids = new Set(outcomes.flatMap(({ added }) => added.flatMap(({ tools }) => tools)));
  if (outcomes.every(({ state }) => state === 'failed') && ids.size === 0) return { outcomes, tools: [], lacking: [] };
  const offline = await openToolbox(node.options, node.folder, silentLogger);
  const added = offline.toolbox.tools().filter(({ id }) => ids.has(id));
  const all = [...new Set([...added, ...choose(offline.toolbox)])];
  const lacking = findUnmetRequirements(all, {
    programs: offline.resolver,
    tables: createDataTables(getDataTableLocations(node)),
  }).filter(({ kind, tools }) => kind === 'programs' || tools.some((id) => ids.has(id)));
  const tools = added.map(({ id, section }) => ({ id, section: section.name }));
  return { outcomes, lacking, tools, ...buildReadinessReport(all, offline) };
}

export function formatShedInstallReport(report: ShedInstallReport): string[] {
  const { outcomes, tools, lacking } = report;
  const sections = new Map(tools.map(({ id, section }) => [id, section]));
  const count = (state: ShedRepositoryInstallOutcome['state']) => outcomes.filter((one) => one.state === state).length;
  const [only] = outcomes;
  return [
    ...outcomes
      .flatMap(({ added }) => added)
      .flatMap((one) => [
        `Installed ${formatRepositoryLabel(one)} from ${shedHost(one.shed)}, with ${pluralise(one.tools.length, 'tool')}.`,
        ...one.tools.filter((id) => sections.has(id)).map((id) => `  ${id} is in the section "${sections.get(id)}".`),
        ...one.tables.map((table) => `  The data table ${table} is new.`),
        ...one.notes.map((note) => `  ${note}`),
      ]),
    ...lacking.map(({ message, tools: ids }) => `Still missing for ${ids.join(', ')}: ${message}`),
    ...formatReadinessReport(report),
    ...outcomes.flatMap(({ repository, error }) => (error ? [`Failed: ${repository}: ${error.message}`] : [])),
    ...(outcomes.length > 1
      ? [`${count('installed')} installed, ${count('already-installed')} already installed, ${count('failed')} failed.`]
      : []),
    ...(outcomes.length === 1 && only?.state === 'already-installed'
      ? [`${only.repository} is already installed.`]
      : []),
  ];
}

/**
 * Returns the installed revisions that match `OWNER/NAME[@REVISION]`.
 * @throws `shed/bad-name`, `shed/not-installed`
 */
export function findInstalledRevisions(
  all: readonly InstalledShedRepository[],
  text: string,
  shed: string | undefined,
): InstalledShedRepository[] {
  const named = parseShedRepositoryName(text);
  if (named === undefined) throw toolShedErrors('bad-name', { text, sets: '' });
  const found = all
    .filter(({ owner, name }) => owner === named.owner && name === named.name)
    .filter(({ revision }) => named.revision === undefined || revision === named.revision)
    .filter((one) => shed === undefined || shedHost(one.shed) === shedHost(parseShedOrigin(shed)));
  if (found.length === 0) throw toolShedErrors('not-installed', { repository: text });
  return found;
}

/** Builds an install request for the newest revision of each repository. */
export function buildShedUpdateRequests(
  installed: readonly InstalledShedRepository[],
  withDependencies: boolean,
): ToolShedInstallRequest[] {
  const newest = new Map(installed.map((one) => [getShedRepositoryKey(one), one]));
  return Array.from(newest.values(), ({ shed, owner, name, section }) => {
    return { shed, owner, name, section, withDependencies };
  });
}

/** Adds a request for each correction of an older version, which a request for the newest revision does not bring. */
export async function addCorrections(
  installer: Pick<ToolShedInstaller, 'listCorrections' | 'client'>,
  requests: readonly ToolShedInstallRequest[],
  fetching: ToolShedFetchOptions,
): Promise<ToolShedInstallRequest[]> {
  const all: ToolShedInstallRequest[] = [];
  for (const request of requests) {
    const corrections = await installer.listCorrections(request, fetching);
    // A failure is reported when the newest revision is requested.
    const newest = corrections.length > 0 && (await installer.client.choose(request, fetching.signal).catch(() => {}));
    for (const revision of corrections) if (revision !== newest) all.push({ ...request, revision });
    all.push(request);
  }
  return all;
}
