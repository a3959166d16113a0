/** Works out what a workflow needs from Tool Sheds, installs it, and reports what the node still lacks. */

import { isDomainError } from '../../../protocol/runtime/errors.js';
import { silentLogger } from '../../../protocol/runtime/logging/logger.js';
import { createDataTables, type DataTables } from '../../toolbox/data-tables/data-tables.js';
import type { LoadedParameter } from '../../toolbox/loaded.js';
import { isObject } from '../../toolbox/parameters/data-reference.js';
import { within } from '../../toolbox/parameters/scope.js';
import type { Installer, Wish } from '../../toolbox/shed/installer.js';
import { keyOf, listedShed, MAIN_SHED, readToolId, revision, shedHost, shedOf } from '../../toolbox/shed/names.js';
import type { Fetching } from '../../toolbox/shed/repository-files.js';
import type { Tool, Toolbox } from '../../toolbox/tool.js';
import { allSteps, type WorkflowDefinition, type WorkflowStep } from '../../workflows/definition.js';
import { stateBeforeData } from '../../workflows/invocations/step-state.js';
import { lackingVersion } from '../../workflows/missing.js';
import { toolOfStep } from '../../workflows/step-model.js';
import { parameterFinder } from '../../workflows/step-parameters.js';
import { installEach, type NodeFolder, type Outcome, tablesOf } from './shed-offline.js';
import { openToolbox } from './toolbox-offline.js';

export interface WorkflowReadiness {
  /** The ids of the tools that the node lacks, or has only in another version. */
  missingTools: string[];
  missingPrograms: { tool: string; reason: string }[];
  /** Packages that come from PATH, in whatever version is there. */
  fromPath: string[];
  /** `value` is absent where the user chooses when she starts the workflow. */
  missingData: { table: string; value?: string; command: string }[];
}

export function toolsOf(definition: WorkflowDefinition, toolbox: Toolbox): Tool[] {
  return [...new Set(allSteps(definition).flatMap((step) => installedFor(step, toolbox) ?? []))];
}

function installedFor(step: WorkflowStep, toolbox: Toolbox): Tool | undefined {
  return toolOfStep(step, { toolbox, ownTool: () => undefined }).tool;
}

/**
 * One request for each tool version that is not installed. A workflow comes from a stranger, so it cannot choose a Tool Shed:
 * that must be in `listed`, or be the main one if none is listed. `mirror` serves all others. Errors: `shed/not-listed`.
 */
export function plannedInstallations(
  definition: WorkflowDefinition,
  toolbox: Toolbox,
  listed: readonly string[],
  mirror?: string,
): Wish[] {
  const planned = new Map<string, Wish>();
  for (const step of allSteps(definition)) {
    const id = lackingVersion(step, toolbox);
    const named = id === undefined ? undefined : readToolId(id);
    if (id === undefined || named === undefined || planned.get(id)?.revision) continue;
    const isListed = listed.some((one) => shedHost(shedOf(one)) === shedHost(named.shed));
    const shed =
      mirror && !isListed ? shedOf(mirror) : listedShed(named.shed, listed.length > 0 ? listed : [MAIN_SHED]);
    const recorded = step.rest.tool_shed_repository;
    planned.set(id, {
      ...named,
      shed,
      revision: revision.safeParse(isObject(recorded) && recorded.changeset_revision).data,
      withDependencies: true,
    });
  }
  return [...planned.values()];
}

/** A step's revision can be unknown to a mirror, or out of date. The revision with the tool's version is then installed. */
export function installPlanned(installer: Installer, planned: readonly Wish[], fetching: Fetching): Promise<Outcome[]> {
  const hasTool = async (wish: Wish, at: string) => {
    const info = await installer.client.info({ ...wish, revision: at }, fetching.signal).catch((error: unknown) => {
      if (!isDomainError(error, 'shed/no-revision')) throw error;
    });
    return info?.tools.some(({ id, version }) => id === wish.tool?.id && version === wish.tool.version);
  };
  const install = async (wish: Wish) => {
    if (wish.revision === undefined || (await hasTool(wish, wish.revision))) return installer.install(wish, fetching);
    fetching.say(
      `${keyOf(wish)} has no revision ${wish.revision} with ${wish.tool?.id} ${wish.tool?.version}; looking for one that has it.`,
    );
    return installer.install({ ...wish, revision: undefined }, fetching);
  };
  return installEach(
    { install },
    planned.map((wish) => ({ wish })),
    fetching,
  );
}

export async function readinessOf(definition: WorkflowDefinition, place: NodeFolder): Promise<WorkflowReadiness> {
  const { toolbox, resolver } = await openToolbox(place.options, place.folder, silentLogger);
  const tables = createDataTables(tablesOf(place));
  const [steps, tools] = [allSteps(definition), toolsOf(definition, toolbox)];
  const packages = tools.flatMap((tool) => (tool.bundled ? [] : resolver.resolve(tool).packages));
  const data = steps.flatMap((step) => missingData(step, toolbox, tables));
  return {
    missingTools: [...new Set(steps.flatMap((step) => lackingVersion(step, toolbox) ?? []))],
    missingPrograms: tools.flatMap((tool) => {
      const reason = resolver.lacks(tool);
      return reason === undefined ? [] : [{ tool: tool.id, reason }];
    }),
    fromPath: [
      ...new Set(packages.flatMap(({ by, name, version }) => (by === 'path' && version ? `${name} ${version}` : []))),
    ],
    missingData: [...new Map(data.map((one) => [`${one.table}\n${one.value}`, one])).values()],
  };
}

/** Only the cases that the step chooses count: a genome from the history needs no table. */
function missingData(step: WorkflowStep, toolbox: Toolbox, tables: DataTables): WorkflowReadiness['missingData'] {
  const tool = installedFor(step, toolbox);
  if (tool === undefined) return [];
  const state = stateBeforeData(step.state, {}, new Map(step.connections.map(({ input }) => [input, []])), tool.inputs);
  const context = { dataset: () => undefined, collection: () => undefined, choices: () => [], historyId: '', tables };
  const finder = parameterFinder(tool.inputs, state);
  return Object.keys(toolbox.expand(tool, state, context).errors).flatMap((path) => {
    const source = (finder(path)[0] as LoadedParameter | undefined)?.dynamic?.source;
    if (source?.kind !== 'table') return [];
    const { rows = [], columns = new Map([['value', 0]]) } = tables.table(source.table) ?? {};
    const values = [state[path] ?? within(state, path.split('|'))]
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
      // The administrator copies the command into a shell, so it holds only plain words of the workflow.
      const cells = [...columns.keys()].map(
        (name) => `--column ${name}=${name === 'value' && /^[\w.+-]+$/.test(value ?? '') ? value : '…'}`,
      );
      return {
        table: source.table,
        ...(value && { value }),
        command: `galaxy-node data add ${source.table} ${cells.join(' ')}`,
      };
    });
  });
}

export function missingText(missing: Partial<WorkflowReadiness>): string[] {
  const { missingTools = [], missingPrograms = [], missingData: data = [] } = missing;
  return [
    ...missingTools.map((id) => `Still missing: the tool ${id}`),
    ...missingPrograms.map(({ tool, reason }) => `Still missing for ${tool}: ${reason}.`),
    ...(missingPrograms.length > 0
      ? [
          '  `galaxy-node workflow install FILE` installs programs from tools.condaChannels; docs/TOOLS.md has other ways.',
        ]
      : []),
    ...data.flatMap(({ table, value, command }) => [
      `Reference data is still missing: ${value ? `"${value}" in the table ${table}` : `the table ${table} is empty`}. Run a data manager, or:`,
      `  ${command}`,
    ]),
  ];
}

/** `isExact` is false if an environment could not be created, so that another version of a program would run. */
export function readinessText(readiness: WorkflowReadiness, isExact: boolean): string[] {
  const { fromPath } = readiness;
  const problems = missingText(readiness);
  const verdict = isExact
    ? 'The workflow is ready to run.'
    : 'The workflow can run, but its exact programs were not installed. --no-programs accepts those that are here.';
  return [
    ...(fromPath.length > 0 ? [`These come from PATH, where their version may differ: ${fromPath.join(', ')}.`] : []),
    ...(problems.length > 0 ? problems : [verdict]),
  ];
}
