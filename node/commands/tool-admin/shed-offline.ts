/** Installs and updates Tool Shed repositories directly in the data folder, whether or not the node is running. */

import { join } from 'node:path';
import type { Clock } from '../../../protocol/runtime/clock.js';
import { describeError, isDomainError } from '../../../protocol/runtime/errors.js';
import { silentLogger } from '../../../protocol/runtime/logging/logger.js';
import { systemRandom } from '../../../protocol/runtime/random.js';
import { pluralise } from '../../../protocol/runtime/text/amounts.js';
import { createDatatypes } from '../../formats/datatypes/datatype-registry.js';
import type { NodeOptions } from '../../options.js';
import { createDataTables } from '../../toolbox/data-tables/data-tables.js';
import {
  CondaEnvironmentCreator,
  type CondaEnvironmentResult,
  needsCondaEnvironment,
} from '../../toolbox/requirements/conda-create.js';
import { getJobSearchPath } from '../../toolbox/requirements/job-path.js';
import { condaFolder } from '../../toolbox/requirements/programs.js';
import { toolShedErrors } from '../../toolbox/shed/errors.js';
import type { InstalledShedRepository } from '../../toolbox/shed/installed.js';
import {
  type NewlyInstalledShedRepository,
  ToolShedInstaller,
  type ToolShedInstallRequest,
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
import type { Tool, Toolbox } from '../../toolbox/tool.js';
import { TOOL_PATHS_IN_DATA_FOLDER } from '../../toolbox/tool-folders.js';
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

export interface ShedInstallReport {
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
      const { wanted, added } = await installer.install(request, fetching);
      return {
        repository: formatRepositoryLabel(wanted),
        state: added.length > 0 ? 'installed' : 'already-installed',
        added,
      };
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

function failed(repository: string, error: unknown): ShedRepositoryInstallOutcome {
  const code = isDomainError(error) ? error.code : 'internal';
  return { repository, state: 'failed', added: [], error: { code, message: describeError(error) } };
}

/** Creates conda environments for the chosen tools that need one. */
export async function installToolCondaEnvironments(
  clock: Clock,
  node: NodeOptionsAndDataFolder,
  choose: (toolbox: Toolbox) => Tool[],
  fetching: ToolShedFetchOptions,
): Promise<CondaEnvironmentResult[]> {
  const { options, folder } = node;
  const { toolbox, resolver } = await openToolbox(options, folder, silentLogger);
  const tools = choose(toolbox).filter((tool) => needsCondaEnvironment(tool, resolver));
  const settings = { folder: condaFolder(options, folder), channels: options['tools.condaChannels'] };
  return new CondaEnvironmentCreator(
    { clock, random: systemRandom },
    { ...settings, path: getJobSearchPath(), environment: process.env },
  ).provide(tools, fetching);
}

export function formatCondaOutcomes(environments: readonly CondaEnvironmentResult[]): string[] {
  return environments.flatMap(({ state, packages, error }) => {
    if (state === 'present') return [];
    return state === 'created'
      ? `Created the environment for ${packages.join(', ')}.`
      : `Could not create the environment for ${packages.join(', ')}: ${error}`;
  });
}

/** Reports the tool panel sections and unmet requirements of the newly installed tools. */
export async function buildShedInstallReport(
  outcomes: ShedRepositoryInstallOutcome[],
  node: NodeOptionsAndDataFolder,
): Promise<ShedInstallReport> {
  const ids = new Set(outcomes.flatMap(({ added }) => added.flatMap(({ tools }) => tools)));
  if (ids.size === 0) return { outcomes, tools: [], lacking: [] };
  const { toolbox, resolver } = await openToolbox(node.options, node.folder, silentLogger);
  const tools = toolbox.tools().filter(({ id }) => ids.has(id));
  const lacking = findUnmetRequirements(tools, {
    programs: resolver,
    tables: createDataTables(getDataTableLocations(node)),
  });
  return { outcomes, lacking, tools: tools.map(({ id, section }) => ({ id, section: section.name })) };
}

export function formatShedInstallReport({ outcomes, tools, lacking }: ShedInstallReport): string[] {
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
