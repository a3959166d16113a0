/** `galaxy-node tool programs`: installs and repairs the programs of tools, and removes unused conda environments. */
import { basename } from 'node:path';
import type { Command } from 'commander';
import type { EnvironmentUse } from '../../node/commands/tool-admin/environment-use.js';
import type { NodeOptionsAndDataFolder } from '../../node/commands/tool-admin/shed-offline.js';
import type { NodeOptions } from '../../node/options.js';
import { programErrors } from '../../node/toolbox/requirements/errors.js';
import type { ResolvedToolRequirement, Tool, Toolbox } from '../../node/toolbox/tool.js';
import { systemClock } from '../../protocol/runtime/clock.js';
import { sendControlCommand } from '../../protocol/runtime/control.js';
import { DataFolder } from '../../protocol/runtime/data-folder.js';
import { pluralise } from '../../protocol/runtime/text/amounts.js';
import { withoutControlCharacters } from '../../protocol/runtime/text/text.js';
import { addCommonFlags, type CommonCliFlags, type OptionsResolver, printResult } from '../cli/options.js';
import { runInterruptible } from '../cli/run.js';
import { importNodeServerLazily } from './load-node.js';
import {
  createShedDownloadProgressPrinter,
  reloadToolsIfRunning,
  TOOL_INSTALL_INTERRUPTED_MESSAGE,
} from './shed-commands.js';
import { ensurePrerequisites, INSTALL_CONDA_FLAG, type PrerequisiteFlags } from './tool-prerequisites.js';

interface ProgramFlags extends CommonCliFlags, PrerequisiteFlags {
  check?: boolean;
  rebuild?: boolean;
  removeUnused?: boolean;
}

const loadPrograms = () => import('../../node/commands/tool-admin/tool-programs.js');
const loadUse = () => import('../../node/commands/tool-admin/environment-use.js');

export function addToolProgramsCommand(
  tool: Command,
  optionsOf: OptionsResolver<NodeOptions>,
  missingToolError: (id: string) => Error,
): void {
  addCommonFlags(tool.command('programs'))
    .description('Install the missing programs of tools, repair moved conda environments, and list unused ones.')
    .argument('[tools...]', 'ids as `tool list` prints them; by default all tools that are not bundled')
    .option('--check', 'only report, and change nothing')
    .option('--rebuild', 'build the environments of the named tools again, although they look sound')
    .option('--remove-unused', 'only remove the environments that this node created and no longer needs')
    .option(...INSTALL_CONDA_FLAG)
    .addHelpText('after', '\nExample:\n  $ galaxy-node tool programs\n  $ galaxy-node tool programs --remove-unused\n')
    .action((ids: string[], flags: ProgramFlags, command: Command) => {
      if ([flags.check, flags.rebuild, flags.removeUnused].filter(Boolean).length > 1)
        command.error('error: give only one of --check, --rebuild and --remove-unused.');
      if (flags.rebuild && ids.length === 0) command.error('error: --rebuild needs the ids of tools.');
      if (flags.removeUnused && ids.length > 0) command.error('error: --remove-unused takes no ids.');
      const choose = (toolbox: Toolbox) =>
        ids.length === 0 ? undefined : ids.flatMap((id) => findVersions(toolbox, id, missingToolError));
      return runInterruptible(
        (signal) =>
          flags.removeUnused
            ? removeUnused(optionsOf(flags), flags, signal)
            : installPrograms(optionsOf(flags), choose, flags, signal),
        { ...flags, interrupted: TOOL_INSTALL_INTERRUPTED_MESSAGE },
      );
    });
}

/** An id without a version names the newest version too, because that may be waiting for its programs. */
export function findVersions(toolbox: Toolbox, id: string, missingToolError: (id: string) => Error): Tool[] {
  const usual = toolbox.tool(id);
  if (usual === undefined) throw missingToolError(id);
  if (usual.repository === undefined || usual.id === id) return [usual];
  const lineage = usual.id.slice(0, -usual.version.length);
  return [...new Set([toolbox.tools().find((one) => one.id.startsWith(lineage)) ?? usual, usual])];
}

async function installPrograms(
  place: NodeOptionsAndDataFolder,
  choose: (toolbox: Toolbox) => Tool[] | undefined,
  flags: ProgramFlags,
  signal: AbortSignal,
): Promise<number> {
  const { openToolPrograms, buildReadinessReport, formatReadinessReport, formatCondaOutcomes } = await loadPrograms();
  const { isEnvironmentRemovable, listEnvironmentUse } = await loadUse();
  const opened = await openToolPrograms(systemClock, place);
  const { toolbox, resolver, installer } = opened;
  // A bundled tool that has an environment is included, because that may have moved.
  const hasEnvironment = (tool: Tool) =>
    resolver.lacks(tool) === undefined && resolver.resolve(tool).packages.some(({ by }) => by === 'conda');
  const named = choose(toolbox);
  const tools = named ?? toolbox.tools().filter((tool) => !tool.bundled || hasEnvironment(tool));
  const install = async () => {
    const environments = installer.countMissing(tools, { rebuilds: flags.rebuild });
    await ensurePrerequisites(place, { needsMercurial: false, environments, needsPackages: true }, flags, signal);
    const progress = createShedDownloadProgressPrinter(signal);
    const results = await installer.install(tools, progress, { rebuilds: flags.rebuild });
    await reloadToolsIfRunning(place.folder);
    return results;
  };
  const environments = flags.check ? [] : await install();
  const readiness = buildReadinessReport(tools, opened);
  const missing = tools.flatMap((tool) => {
    const reason = resolver.lacks(tool);
    return reason === undefined ? [] : { tool: tool.id, reason };
  });
  const use = listEnvironmentUse(
    place,
    opened,
    DataFolder.running(place.folder) ? await askJobEnvironments(place) : [],
  );
  const moved = listNames(use.filter((one) => one.hasMoved && one.tools > 0));
  const unused = listNames(use.filter(isEnvironmentRemovable));
  const unready = new Set([...missing, ...readiness.unchecked].map(({ tool }) => tool));
  const hasMoved = ({ prefix = '' }: ResolvedToolRequirement) => moved.includes(basename(prefix));
  const ready = tools.filter((tool) => !unready.has(tool.id) && !resolver.resolve(tool).packages.some(hasMoved));
  printResult(flags, { environments, missing, ...readiness, moved, unused }, () =>
    [
      ...formatCondaOutcomes(environments),
      ...missing.map(({ tool, reason }) => `${tool} cannot run: ${reason}.`),
      ...formatReadinessReport(readiness),
      ...moved.map((name) => `The environment ${name} was built in another folder, so its programs may fail.`),
      ...unused.map((name) => `No tool needs the environment ${name}.`),
      ...(unused.length > 0 ? ['`galaxy-node tool programs --remove-unused` removes such environments.'] : []),
      `Ready: ${ready.length} of ${pluralise(tools.length, 'tool')}${named && ready.length > 0 ? ` (${ready.map(({ id }) => id).join(', ')})` : ''}.`,
    ].map(withoutControlCharacters),
  );
  const hasFailed = environments.some(({ state }) => state === 'failed') || (flags.check && moved.length > 0);
  return hasFailed || missing.length > 0 ? 1 : 0;
}

async function removeUnused(
  place: NodeOptionsAndDataFolder,
  flags: ProgramFlags,
  signal: AbortSignal,
): Promise<number> {
  const { openToolPrograms } = await loadPrograms();
  const { findUnloadedTools, isEnvironmentRemovable, listEnvironmentUse } = await loadUse();
  const { conda } = await openToolPrograms(systemClock, place);
  const progress = createShedDownloadProgressPrinter(signal);
  // The tools are read again under conda's lock, because another command may just have installed one.
  const removed = await conda.remove(async () => {
    const ofJobs = await askJobEnvironments(place);
    const opened = await openToolPrograms(systemClock, place);
    const path = findUnloadedTools(place, opened.toolbox);
    if (path !== undefined) throw programErrors('tools-unknown', { path });
    return listNames(listEnvironmentUse(place, opened, ofJobs).filter(isEnvironmentRemovable));
  }, progress);
  // Other programs may use the cache of an installation that tools.conda names.
  if (removed.length > 0 && place.options['tools.conda'] === null) await conda.cleanCache(progress);
  await reloadToolsIfRunning(place.folder);
  printResult(flags, { removed }, () =>
    removed.length === 0
      ? ['This node has no unused environment.']
      : removed.map((name) => withoutControlCharacters(`Removed the environment ${name}.`)),
  );
  return 0;
}

/** @throws `programs/jobs-unknown` */
async function askJobEnvironments({ options, folder }: NodeOptionsAndDataFolder): Promise<string[]> {
  if (DataFolder.running(folder)) return (await sendControlCommand(folder, 'job-environments', {})) as string[];
  const core = await (await importNodeServerLazily()).openCore(options, DataFolder.open(folder, 'node'));
  if (await core.hasUnfinishedJobs().finally(() => core.close())) throw programErrors('jobs-unknown');
  return [];
}

function listNames(environments: readonly EnvironmentUse[]): string[] {
  return environments.map(({ name }) => name);
}
