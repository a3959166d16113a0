/** Works out what a workflow needs from Tool Sheds, installs it, and reports what the node still lacks. */

import { isDomainError } from '../../../protocol/runtime/errors.js';
import { silentLogger } from '../../../protocol/runtime/logging/logger.js';
import { createDataTables, type DataTables } from '../../toolbox/data-tables/data-tables.js';
import { formatGenomeInstall, isGenomeTable } from '../../toolbox/data-tables/genome-managers.js';
import type { LoadedToolParameter } from '../../toolbox/loaded.js';
import { isObject } from '../../toolbox/parameters/data-reference.js';
import { createParameterFinder } from '../../toolbox/parameters/finder.js';
import { followToolStatePath } from '../../toolbox/parameters/scope.js';
import { listUnpinnedPrograms } from '../../toolbox/requirements/pinned-versions.js';
import type { ToolShedInstaller, ToolShedInstallRequest } from '../../toolbox/shed/installer.js';
import {
  changesetRevisionSchema,
  getShedRepositoryKey,
  MAIN_TOOL_SHED_URL,
  parseShedOrigin,
  requireAllowedShed,
  shedHost,
  toolIdToRevisionSelector,
} from '../../toolbox/shed/names.js';
import type { ToolShedFetchOptions } from '../../toolbox/shed/repository-files.js';
import type { Tool, Toolbox } from '../../toolbox/tool.js';
import { flattenWorkflowSteps, type WorkflowDefinition, type WorkflowStep } from '../../workflows/definition.js';
import { buildStepStateWithoutDatasets } from '../../workflows/invocations/step-state.js';
import { getStepToolIdIfNotInstalled } from '../../workflows/missing.js';
import { resolveStepTool } from '../../workflows/step-model.js';
import {
  getDataTableLocations,
  installShedRepositories,
  type NodeOptionsAndDataFolder,
  type ShedRepositoryInstallOutcome,
} from './shed-offline.js';
import { openToolbox } from './toolbox-offline.js';

export interface MissingWorkflowDependencies {
  /** The ids of the tools that the node lacks, or has only in another version. */
  missingTools: string[];
  missingPrograms: { tool: string; reason: string }[];
  /** Packages that come from PATH, in whatever version is there. */
  fromPath: string[];
  /**
   * Missing reference data. `value` is absent if the user chooses it when starting the workflow. `isUndefined` means that
   * `command` works only after the table has been defined.
   */
  missingData: { table: string; value?: string; command: string; isUndefined?: true }[];
}

export function getInstalledWorkflowTools(definition: WorkflowDefinition, toolbox: Toolbox): Tool[] {
  return [...new Set(flattenWorkflowSteps(definition).flatMap((step) => installedFor(step, toolbox) ?? []))];
}

function installedFor(step: WorkflowStep, toolbox: Toolbox): Tool | undefined {
  return resolveStepTool(step, { toolbox, ownTool: () => undefined }).tool;
}

/**
 * Returns an install request for each missing tool version. Workflows are untrusted, so a tool's Tool Shed must be in
 * `listed` (or be the main one if that is empty). `mirror`, if given, replaces unlisted ones.
 * @throws `shed/not-listed`
 */
export function planWorkflowToolInstalls(
  definition: WorkflowDefinition,
  toolbox: Toolbox,
  listed: readonly string[],
  mirror?: string,
): ToolShedInstallRequest[] {
  const planned = new Map<string, ToolShedInstallRequest>();
  for (const step of flattenWorkflowSteps(definition)) {
    const id = getStepToolIdIfNotInstalled(step, toolbox);
    const named = id === undefined ? undefined : toolIdToRevisionSelector(id);
    if (id === undefined || named === undefined || planned.get(id)?.revision) continue;
    const isListed = listed.some((one) => shedHost(parseShedOrigin(one)) === shedHost(named.shed));
    const shed =
      mirror && !isListed
        ? parseShedOrigin(mirror)
        : requireAllowedShed(named.shed, listed.length > 0 ? listed : [MAIN_TOOL_SHED_URL]);
    const recorded = step.rest.tool_shed_repository;
    planned.set(id, {
      ...named,
      shed,
      revision: changesetRevisionSchema.safeParse(isObject(recorded) && recorded.changeset_revision).data,
      withDependencies: true,
    });
  }
  return [...planned.values()];
}

/**
 * Installs the planned repositories. If a step's revision is unknown or outdated, uses the revision that has the tool
 * version.
 */
export function installWorkflowTools(
  installer: ToolShedInstaller,
  planned: readonly ToolShedInstallRequest[],
  fetching: ToolShedFetchOptions,
): Promise<ShedRepositoryInstallOutcome[]> {
  const hasTool = async (request: ToolShedInstallRequest, at: string) => {
    const info = await installer.client.info({ ...request, revision: at }, fetching.signal).catch((error: unknown) => {
      if (!isDomainError(error, 'shed/no-revision')) throw error;
    });
    return info?.tools.some(({ id, version }) => id === request.tool?.id && version === request.tool.version);
  };
  const install = async (request: ToolShedInstallRequest) => {
    if (request.revision === undefined || (await hasTool(request, request.revision)))
      return installer.install(request, fetching);
    fetching.say(
      `${getShedRepositoryKey(request)} has no revision ${request.revision} with ${request.tool?.id} ${request.tool?.version}; looking for one that has it.`,
    );
    return installer.install({ ...request, revision: undefined }, fetching);
  };
  return installShedRepositories(
    { install },
    planned.map((request) => ({ wish: request })),
    fetching,
  );
}

export async function findMissingWorkflowDependencies(
  definition: WorkflowDefinition,
  place: NodeOptionsAndDataFolder,
): Promise<MissingWorkflowDependencies> {
  const { toolbox, resolver } = await openToolbox(place.options, place.folder, silentLogger);
  const tables = createDataTables(getDataTableLocations(place));
  const [steps, tools] = [flattenWorkflowSteps(definition), getInstalledWorkflowTools(definition, toolbox)];
  const unpinned = tools.flatMap((tool) => listUnpinnedPrograms(tool, resolver.resolve(tool)));
  const data = steps.flatMap((step) => missingData(step, toolbox, tables));
  return {
    missingTools: [...new Set(steps.flatMap((step) => getStepToolIdIfNotInstalled(step, toolbox) ?? []))],
    missingPrograms: tools.flatMap((tool) => {
      const reason = resolver.lacks(tool);
      return reason === undefined ? [] : [{ tool: tool.id, reason }];
    }),
    fromPath: [...new Set(unpinned.flatMap(({ name, version }) => (version ? `${name} ${version}` : [])))],
    missingData: [...new Map(data.map((one) => [`${one.table}\n${one.value}`, one])).values()],
  };
}

/**
 * Finds the reference data that a step lacks. Only selected conditional cases count: a genome from the history needs no
 * table.
 */
function missingData(
  step: WorkflowStep,
  toolbox: Toolbox,
  tables: DataTables,
): MissingWorkflowDependencies['missingData'] {
  const tool = installedFor(step, toolbox);
  if (tool === undefined) return [];
  const state = buildStepStateWithoutDatasets(
    step.state,
    {},
    new Map(step.connections.map(({ input }) => [input, []])),
    tool.inputs,
  );
  const context = { dataset: () => undefined, collection: () => undefined, choices: () => [], historyId: '', tables };
  const finder = createParameterFinder(tool.inputs, state);
  return Object.keys(toolbox.expand(tool, state, context).errors).flatMap((path) => {
    const source = (finder(path)[0] as LoadedToolParameter | undefined)?.dynamic?.source;
    if (source?.kind !== 'table') return [];
    const { rows = [], columns = new Map([['value', 0]]) } = tables.table(source.table) ?? {};
    const values = [state[path] ?? followToolStatePath(state, path.split('|'))]
      .flat()
      .filter((one) => typeof one === 'string' && one !== '')
      .map(String);
    const missing =
      values.length > 0
        ? values.filter((value) => !rows.some((row) => row.includes(value)))
        : rows.length === 0
          ? [undefined]
          : [];
    return missing.map((value) => {
      // The administrator pastes this command into a shell, so include the workflow's value only if it is shell-safe.
      const cells = [...columns.keys()].map(
        (name) => `--column ${name}=${name === 'value' && /^[\w.+-]+$/.test(value ?? '') ? value : '…'}`,
      );
      return {
        table: source.table,
        ...(value && { value }),
        ...(tables.table(source.table) === undefined && { isUndefined: true as const }),
        command: `galaxy-node data add ${source.table} ${cells.join(' ')}`,
      };
    });
  });
}

export function formatMissingDependencies(missing: Partial<MissingWorkflowDependencies>): string[] {
  const { missingTools = [], missingPrograms = [], missingData: data = [] } = missing;
  return [
    ...missingTools.map((id) => `Still missing: the tool ${id}`),
    ...missingPrograms.map(({ tool, reason }) => `Still missing for ${tool}: ${reason}.`),
    ...(missingPrograms.length > 0
      ? [
          '  `galaxy-node workflow install FILE` installs programs from tools.condaChannels; docs/tools/dependencies.md has other ways.',
        ]
      : []),
    ...data.flatMap(({ table, value, command, isUndefined }) => [
      isUndefined
        ? `Reference data is still missing: there is no data table ${table}. Define it in tool-data/tool_data_table_conf.xml in the data folder. Then give each of its columns:`
        : `Reference data is still missing: ${value ? `"${value}" in the table ${table}` : `the table ${table} is empty`}. Run ${isGenomeTable(table) ? `\`${formatGenomeInstall(value)}\`` : 'a data manager'}, or:`,
      `  ${command}`,
    ]),
  ];
}

/**
 * Formats a workflow's readiness. `isExact` is false if an environment failed, so other program versions would be used.
 */
export function formatWorkflowReadiness(readiness: MissingWorkflowDependencies, isExact: boolean): string[] {
  const { fromPath } = readiness;
  const problems = formatMissingDependencies(readiness);
  const summary = isExact
    ? 'The workflow is ready to run.'
    : 'The workflow can run, but the exact program versions could not be installed. Its tools will use the versions on this machine.';
  return [
    ...(fromPath.length > 0
      ? [`This machine has other or unknown versions of these required packages: ${fromPath.join(', ')}.`]
      : []),
    ...(problems.length > 0 ? problems : [summary]),
  ];
}
