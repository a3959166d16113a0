/**
 * `galaxy-node workflow install`: installs the tools and programs that a workflow needs. The node may be running or
 * stopped.
 */

import {
  formatShedInstallReport,
  installToolCondaEnvironments,
  type NodeOptionsAndDataFolder,
} from '../../../node/commands/tool-admin/shed-offline.js';
import { formatCondaOutcomes, openToolPrograms } from '../../../node/commands/tool-admin/tool-programs.js';
import {
  findMissingWorkflowDependencies,
  formatMissingDependencies,
  formatWorkflowReadiness,
  getInstalledWorkflowTools,
  installWorkflowTools,
  planWorkflowToolInstalls,
} from '../../../node/commands/tool-admin/workflow-install.js';
import { formatCondaChannels } from '../../../node/toolbox/requirements/conda-create.js';
import { formatRepositoryLabel, MAIN_TOOL_SHED_URL, shedHost } from '../../../node/toolbox/shed/names.js';
import type { WorkflowDefinition } from '../../../node/workflows/definition.js';
import { systemClock } from '../../../protocol/runtime/clock.js';
import { sanitiseListForDisplay } from '../../../protocol/runtime/errors.js';
import { pluralise } from '../../../protocol/runtime/text/amounts.js';
import { formatColumns } from '../../cli/columns.js';
import { type CommonCliFlags, printResult } from '../../cli/options.js';
import { promptConfirmation } from '../../cli/prompt.js';
import { createShedDownloadProgressPrinter, openShedInstaller, reloadToolsIfRunning } from '../shed-commands.js';
import { ensurePrerequisites, type PrerequisiteFlags } from '../tool-prerequisites.js';

export interface WorkflowToolsInstallFlags extends CommonCliFlags, PrerequisiteFlags {
  yes?: boolean;
  shed?: string;
  programs: boolean;
}

/** Installs a workflow's tools and programs. Returns exit code 1 if any is still missing or an environment failed. */
export async function runWorkflowToolsInstallCommand(
  definition: WorkflowDefinition,
  place: NodeOptionsAndDataFolder,
  flags: WorkflowToolsInstallFlags,
  signal: AbortSignal,
): Promise<number> {
  const { options, folder } = place;
  const { installer } = await openShedInstaller(place);
  const progress = createShedDownloadProgressPrinter(signal);
  const { toolbox, installer: programs } = await openToolPrograms(systemClock, place);
  const planned = planWorkflowToolInstalls(definition, toolbox, options['tools.sheds'], flags.shed);
  if (planned.length > 0) {
    const rows = planned.map((one) => [
      formatRepositoryLabel(one),
      shedHost(one.shed),
      `${one.tool?.id} ${one.tool?.version}`,
    ]);
    progress.say(`The workflow needs ${pluralise(planned.length, 'more tool')}:`);
    for (const line of formatColumns([['REPOSITORY', 'TOOL SHED', 'TOOL'], ...rows])) progress.say(`  ${line}`);
    progress.say('Their repository dependencies will be installed too.');
    if (flags.programs) {
      const channels = formatCondaChannels(options['tools.condaChannels']);
      progress.say(`Their programs will come from these conda channels (tools.condaChannels): ${channels}.`);
    }
    if (!flags.yes) await promptConfirmation('The code of these tools will run on this machine. Install them?', signal);
  }
  const missing = flags.programs
    ? planned.length + programs.countMissing(getInstalledWorkflowTools(definition, toolbox))
    : 0;
  const needs = {
    needsMercurial: planned.some(({ shed }) => shed === MAIN_TOOL_SHED_URL),
    environments: missing,
    needsPackages: false,
  };
  await ensurePrerequisites(place, needs, flags, signal);
  const install = async () => ({
    outcomes: await installWorkflowTools(installer, planned, progress),
    environments: flags.programs
      ? await installToolCondaEnvironments(
          systemClock,
          place,
          (now) => getInstalledWorkflowTools(definition, now),
          progress,
        )
      : [],
  });
  const { outcomes, environments } = await install().finally(() => reloadToolsIfRunning(folder));
  const readiness = await findMissingWorkflowDependencies(definition, place);
  const isExact = environments.every(({ state }) => state !== 'failed');
  const isInstalled = isExact && readiness.missingTools.length + readiness.missingPrograms.length === 0;
  const ready = isInstalled && readiness.missingData.length === 0;
  const lines = [
    ...formatShedInstallReport({ outcomes, tools: [], lacking: [] }),
    ...formatCondaOutcomes(environments),
    ...(environments.some(({ hasFailedScript }) => hasFailedScript)
      ? [...formatMissingDependencies(readiness), 'The workflow cannot run until all its environments are complete.']
      : formatWorkflowReadiness(readiness, isExact)),
  ];
  printResult(flags, { ready, outcomes, environments, ...readiness }, () => lines.map(sanitiseListForDisplay));
  return isInstalled ? 0 : 1;
}
