/**
 * `galaxy-node workflow install`: installs the tools and programs that a workflow needs. The node may be running or
 * stopped.
 */

import {
  environmentsText,
  installPrograms,
  type NodeFolder,
  reportText,
} from '../../../node/commands/tool-admin/shed-offline.js';
import { openToolbox } from '../../../node/commands/tool-admin/toolbox-offline.js';
import {
  installPlanned,
  plannedInstallations,
  readinessOf,
  readinessText,
  toolsOf,
} from '../../../node/commands/tool-admin/workflow-install.js';
import { labelOf, shedHost } from '../../../node/toolbox/shed/names.js';
import type { WorkflowDefinition } from '../../../node/workflows/definition.js';
import { systemClock } from '../../../protocol/runtime/clock.js';
import { printableList } from '../../../protocol/runtime/errors.js';
import { silentLogger } from '../../../protocol/runtime/logging/logger.js';
import { counted } from '../../../protocol/runtime/text/amounts.js';
import { columns } from '../../cli/columns.js';
import { type CommonFlags, printResult } from '../../cli/options.js';
import { confirm } from '../../cli/prompt.js';
import { fetching, open, reload } from '../shed-commands.js';

export interface WorkflowInstallFlags extends CommonFlags {
  yes?: boolean;
  shed?: string;
  programs: boolean;
}

/** Installs a workflow's tools and programs. Returns exit code 1 if any is still missing or an environment failed. */
export async function installWorkflow(
  definition: WorkflowDefinition,
  place: NodeFolder,
  flags: WorkflowInstallFlags,
  signal: AbortSignal,
): Promise<number> {
  const { options, folder } = place;
  const { installer } = await open(place);
  const progress = fetching(signal);
  const { toolbox } = await openToolbox(options, folder, silentLogger);
  const planned = plannedInstallations(definition, toolbox, options['tools.sheds'], flags.shed);
  if (planned.length > 0) {
    const rows = planned.map((one) => [labelOf(one), shedHost(one.shed), `${one.tool?.id} ${one.tool?.version}`]);
    progress.say(`The workflow needs ${counted(planned.length, 'more tool')}:`);
    for (const line of columns([['REPOSITORY', 'TOOL SHED', 'TOOL'], ...rows])) progress.say(`  ${line}`);
    progress.say(`Their repository dependencies${flags.programs ? ' and conda packages' : ''} will be installed too.`);
    if (!flags.yes) await confirm('The code of these tools will run on this machine. Install them?', signal);
  }
  const install = async () => ({
    outcomes: await installPlanned(installer, planned, progress),
    environments: flags.programs
      ? await installPrograms(systemClock, place, (now) => toolsOf(definition, now), progress)
      : [],
  });
  const { outcomes, environments } = await install().finally(() => reload(folder));
  const readiness = await readinessOf(definition, place);
  const isExact = environments.every(({ state }) => state !== 'failed');
  const isInstalled = isExact && readiness.missingTools.length + readiness.missingPrograms.length === 0;
  const ready = isInstalled && readiness.missingData.length === 0;
  const lines = [
    ...reportText({ outcomes, tools: [], lacking: [] }),
    ...environmentsText(environments),
    ...readinessText(readiness, isExact),
  ];
  printResult(flags, { ready, outcomes, environments, ...readiness }, () => lines.map(printableList));
  return isInstalled ? 0 : 1;
}
