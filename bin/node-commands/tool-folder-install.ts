/** `galaxy-node tool install PATH`: copies local wrappers into the node, which may be running or stopped. */
import { existsSync } from 'node:fs';
import { join, resolve } from 'node:path';
import type { NodeOptionsAndDataFolder } from '../../node/commands/tool-admin/shed-offline.js';
import { findToolSet, TOOL_SET_NAMES } from '../../node/toolbox/shed/sets/tool-sets.js';
import { TOOL_PATHS_IN_DATA_FOLDER } from '../../node/toolbox/tool-folders.js';
import { systemClock } from '../../protocol/runtime/clock.js';
import { DataFolder } from '../../protocol/runtime/data-folder.js';
import { silentLogger } from '../../protocol/runtime/logging/logger.js';
import { printResult } from '../cli/options.js';
import {
  createShedDownloadProgressPrinter,
  describeReload,
  reloadToolsIfRunning,
  type ToolInstallFlags,
} from './shed-commands.js';
import { ensurePrerequisites } from './tool-prerequisites.js';
import { allowToolReports, formatReportConsent } from './tool-reports.js';

export async function installFromFolder(
  path: string,
  place: NodeOptionsAndDataFolder,
  flags: ToolInstallFlags,
  signal: AbortSignal,
): Promise<number> {
  const { openToolPrograms, buildReadinessReport, formatCondaOutcomes, formatReadinessReport } = await import(
    '../../node/commands/tool-admin/tool-programs.js'
  );
  const installed = await copyWrappers(path, place, flags);
  const opened = await openToolPrograms(systemClock, place);
  const { toolbox, resolver, installer } = opened;
  const tools = toolbox.tools().filter(({ file }) => resolve(file).startsWith(`${resolve(installed.folder)}/`));
  const installPrograms = async () => {
    const needs = { needsMercurial: false, environments: installer.countMissing(tools), needsPackages: false };
    await ensurePrerequisites(place, needs, flags, signal);
    return installer.install(tools, createShedDownloadProgressPrinter(signal));
  };
  const environments = flags.programs ? await installPrograms() : [];
  const reloaded = await reloadToolsIfRunning(place.folder);
  const stillLacking = new Set(tools.flatMap((tool) => (resolver.lacks(tool) ? tool.id : [])));
  const lacking = installed.lacking.filter(
    (one) => one.kind !== 'programs' || one.tools.some((id) => stillLacking.has(id)),
  );
  const readiness = buildReadinessReport(tools, opened);
  const reports = await allowToolReports({ place, flags, signal }, () => tools, { asks: false });
  printResult(flags, { ...installed, lacking, ...readiness, environments, reports, reloaded }, () => [
    ...installed.tools.map(
      ({ id, version, section }) => `${id} ${version} is in the section "${section}" of the tool panel.`,
    ),
    installed.replaced
      ? `Replaced the previous installation in ${installed.folder}.`
      : `Installed in ${installed.folder}.`,
    describeReload(reloaded),
    ...installed.tables.map((table) => `Added the data table ${table}.`),
    ...installed.refused.map(({ message }) => `Skipped: ${message}`),
    ...formatCondaOutcomes(environments),
    ...lacking.map(({ message, tools: ids }) => `Still missing for ${ids.join(', ')}: ${message}`),
    ...formatReadinessReport(readiness),
    ...formatReportConsent(reports),
  ]);
  return environments.some(({ state }) => state === 'failed') ? 1 : 0;
}

async function copyWrappers(path: string, { options, folder }: NodeOptionsAndDataFolder, flags: ToolInstallFlags) {
  DataFolder.open(folder, 'node');
  if (findToolSet(path)) {
    process.stderr.write(`Installing ./${path}. For the tool set ${path}, run the command in another folder.\n`);
  } else if (/^[\w-]+$/.test(path) && !existsSync(path)) {
    const reason = `there is no such file or folder, and the tool sets are ${TOOL_SET_NAMES.join(', ')}`;
    throw (await import('../../node/toolbox/errors.js')).toolErrors('install', { path, reason });
  }
  const { installLocalWrappers } = await import('../../node/commands/tool-admin/toolbox-offline.js');
  const { InvalidWrappersError } = await import('../../node/toolbox/wrapper/install.js');
  const tools = join(folder, TOOL_PATHS_IN_DATA_FOLDER.installed);
  const toolData = join(folder, TOOL_PATHS_IN_DATA_FOLDER.tables);
  return installLocalWrappers(path, tools, flags.section, silentLogger, { options, toolData }).catch(
    (error: unknown) => {
      const cause = error instanceof Error ? error.cause : undefined;
      if (cause instanceof InvalidWrappersError) process.stderr.write(`${cause.message}\n`);
      throw error;
    },
  );
}
