/** Finds out which of a node's conda environments are needed, have moved, or can be removed. */
import { existsSync, readdirSync, statSync } from 'node:fs';
import { basename, join } from 'node:path';
import type { AccountLog } from '../../../protocol/log/account-log.js';
import { DataFolder } from '../../../protocol/runtime/data-folder.js';
import type { JobManager } from '../../jobs/manager.js';
import { findJobTool } from '../../jobs/submit/conversions.js';
import { findExactCondaEnvironment, INCOMPLETE_CONDA_MARKER_SUFFIX } from '../../toolbox/requirements/conda.js';
import { PREVIOUS_SUFFIX } from '../../toolbox/requirements/conda-builder.js';
import {
  isBuiltByNode,
  isEnvironmentMoved,
  readEnvironmentCreator,
} from '../../toolbox/requirements/environment-records.js';
import { condaFolder } from '../../toolbox/requirements/programs.js';
import { getRequiredPackages, listCondaPrefixes } from '../../toolbox/requirements/requirements.js';
import { SHED_INSTALL_RECORD_FILE } from '../../toolbox/shed/installed.js';
import type { Toolbox } from '../../toolbox/tool.js';
import type { NodeOptionsAndDataFolder } from './shed-offline.js';
import type { ReadOnlyCliToolbox } from './toolbox-offline.js';

export interface EnvironmentUse {
  name: string;
  /** The number of installed tool versions that need it. */
  tools: number;
  isUsedByJob: boolean;
  /** Whether this node created it. Only such an environment is ever removed. */
  isOwn: boolean;
  hasMoved: boolean;
}

export function listEnvironmentUse(
  { options, folder }: NodeOptionsAndDataFolder,
  { toolbox, resolver }: Pick<ReadOnlyCliToolbox, 'toolbox' | 'resolver'>,
  ofJobs: readonly string[],
): EnvironmentUse[] {
  const environments = join(condaFolder(options, folder), 'envs');
  const names = new Set(existsSync(environments) ? readdirSync(environments).sort() : []);
  const toolCounts = new Map<string, number>();
  for (const tool of toolbox.tools()) {
    const used = listCondaPrefixes(resolver.resolve(tool).packages).map((prefix) => basename(prefix));
    // A tool that runs in an image today falls back to its environment.
    const exact = findExactCondaEnvironment(getRequiredPackages(tool), names) ?? [];
    for (const name of new Set(used.concat(exact))) toolCounts.set(name, (toolCounts.get(name) ?? 0) + 1);
  }
  const { peerId } = DataFolder.open(folder, 'node').info;
  const isOwn = (prefix: string) => {
    const creator = readEnvironmentCreator(prefix);
    // Releases up to 0.5.0 recorded no creator. In the node's own folder, their manner of building identifies them.
    return creator === '' ? options['tools.conda'] === null && isBuiltByNode(prefix) : creator === peerId;
  };
  return [...names]
    .filter((name) => !name.endsWith(PREVIOUS_SUFFIX) && !names.has(name + INCOMPLETE_CONDA_MARKER_SUFFIX))
    .filter((name) => existsSync(join(environments, name, 'conda-meta')))
    .map((name) => ({
      name,
      tools: toolCounts.get(name) ?? 0,
      isUsedByJob: ofJobs.includes(name),
      isOwn: isOwn(join(environments, name)),
      hasMoved: isEnvironmentMoved(join(environments, name)),
    }));
}

/**
 * Returns a folder or wrapper that did not load, and whose environments would look unused. A Tool Shed revision does not
 * change, so its unusable wrappers never had any.
 */
export function findUnloadedTools({ options }: NodeOptionsAndDataFolder, toolbox: Toolbox): string | undefined {
  const isLasting = (file: string) => file.includes('/.shed/') && basename(file) !== SHED_INSTALL_RECORD_FILE;
  // An unmounted disk leaves an empty folder behind.
  return (
    options['tools.folders'].find((one) => !existsSync(one) || isEmptyFolder(one)) ??
    toolbox.problems().find(({ file }) => !isLasting(file))?.file
  );
}

function isEmptyFolder(path: string): boolean {
  return statSync(path).isDirectory() && readdirSync(path).length === 0;
}

export function isEnvironmentRemovable({ tools, isUsedByJob, isOwn }: EnvironmentUse): boolean {
  return isOwn && tools === 0 && !isUsedByJob;
}

/** Lists the environments of a running node's unfinished jobs, whose tools may be users' own or no longer installed. */
export async function listJobEnvironments(deps: {
  jobs: Pick<JobManager, 'watched' | 'listRuns'>;
  log: Pick<AccountLog, 'view'>;
  toolbox: Toolbox;
}): Promise<string[]> {
  const { jobs, log, toolbox } = deps;
  const names = new Set<string>();
  for (const { account, job } of [...jobs.watched.keeper.all()]) {
    const view = await log.view(account);
    const record = view.get('job', job);
    const tool = record && findJobTool(deps, view, record);
    for (const prefix of listCondaPrefixes((tool && toolbox.packages?.(tool)) ?? [])) names.add(basename(prefix));
  }
  for (const { spec } of jobs.listRuns()) {
    const setUp = spec?.work.kind === 'command' ? (spec.work.setUp ?? '') : '';
    for (const [, name = ''] of setUp.matchAll(/ CONDA_DEFAULT_ENV='?([^'\n]+)/g)) names.add(name);
  }
  return [...names];
}
