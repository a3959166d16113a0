/** Derives the options of the temporary node that runs a data manager from those of the real node. */
import { existsSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { checkConfigFiles } from '../../../node/app/config-files.js';
import { getJobIsolationOptions } from '../../../node/app/isolation-options.js';
import { findAdjacentDataFolders, findDataFolderSymlinks } from '../../../node/jobs/isolation/machine-paths.js';
import { getDefaultMemoryLimitMb } from '../../../node/jobs/rules/machine-shares.js';
import { NODE_OPTIONS, type NodeOptions } from '../../../node/options.js';
import { condaFolder } from '../../../node/toolbox/requirements/programs.js';
import type { Tool } from '../../../node/toolbox/tool.js';
import { shortToolId } from '../../../node/toolbox/tool-address.js';
import { TOOL_PATHS_IN_DATA_FOLDER } from '../../../node/toolbox/tool-folders.js';
import { listBlobFolders } from '../../../protocol/blobs/shared-folder.js';
import { readBackupTargetPaths } from '../../../protocol/ops/backup/record.js';
import { systemClock } from '../../../protocol/runtime/clock.js';
import { loadConfig } from '../../../protocol/runtime/config/config.js';
import { EMPTY_CONFIG_SOURCES } from '../../../protocol/runtime/config/live-options.js';
import { DataFolder } from '../../../protocol/runtime/data-folder.js';
import { readMachineSize } from '../../../protocol/runtime/machine-size.js';
import type { GenomeSite } from './commands.js';

export const MANAGER_WALLTIME_MINUTES = 48 * 60;
/** The indexers gain little from more threads. */
const CORES_MAX = 16;

export async function getWorkNodeOptions(site: GenomeSite, tool: Tool, genomeFolder: string): Promise<NodeOptions> {
  const { options, folder } = site;
  const machine = readMachineSize();
  const cores = Math.min(options['jobs.slots'], machine.cores, CORES_MAX);
  const conda = condaFolder(options, folder);
  const container = options['tools.container'];
  const references = [join(folder, TOOL_PATHS_IN_DATA_FOLDER.tables), options['tools.dataManagerFolder'] ?? []].flat();
  return {
    ...loadConfig(NODE_OPTIONS, EMPTY_CONFIG_SOURCES),
    ...(await getIsolationOptions(site)),
    name: 'Genome installation',
    logLevel: 'silent',
    passwordHashing: { memoryKiB: 64, iterations: 1, parallelism: 1 },
    // The command checks the space itself. A node that is short of it would let the job wait.
    'storage.minFreeBytes': 0,
    'uploads.sizeMaxBytes': Number.MAX_SAFE_INTEGER,
    'jobs.slots': cores,
    'jobs.cores': cores,
    'jobs.memoryMb': getDefaultMemoryLimitMb(machine.memoryBytes / 2 ** 20),
    'jobs.walltimeMinutes': MANAGER_WALLTIME_MINUTES,
    'jobs.bounds': options['jobs.bounds'],
    'tools.folders': [findManagerFolder(tool.file)],
    'tools.dataManagerFolder': genomeFolder,
    'tools.environment': options['tools.environment'],
    'tools.conda': existsSync(conda) ? conda : null,
    'tools.condaReadOnly': options['tools.condaReadOnly'],
    'tools.container': container && {
      ...container,
      readable: [...container.readable, ...references.filter((one) => existsSync(one))],
      networkFor: tool.dataManager?.tables.some(({ name }) => name === 'all_fasta') ? [shortToolId(tool.id)] : [],
    },
  };
}

/** Hides from the data manager what the real node hides from its own jobs. */
async function getIsolationOptions({ options, folder, configFile }: GenomeSite) {
  const sources = { ...EMPTY_CONFIG_SOURCES, ...(configFile && { file: configFile }) };
  const real = { options, folder: DataFolder.open(folder, 'node'), runtime: { sources } };
  const { mode, defaults, added, fileSources } = getJobIsolationOptions(real);
  const read = [...defaults.read, ...added.read];
  const hidden = [
    folder,
    added.hidden,
    [...defaults.hidden, ...fileSources].filter((path) => !added.read.includes(path) && !added.write.includes(path)),
    (await checkConfigFiles(options, systemClock)).flatMap(({ files }) => files),
    await listBlobFolders(folder),
    await findDataFolderSymlinks(folder),
    await findAdjacentDataFolders(folder),
    readBackupTargetPaths(folder),
  ].flat();
  return { 'jobs.isolation': mode, 'jobs.readable': read, 'jobs.writable': [...added.write], 'jobs.hidden': hidden };
}

/** Returns the closest folder with a `data_manager_conf.xml`, which a loaded data manager always has. */
function findManagerFolder(path: string): string {
  const parent = dirname(path);
  return parent === path || existsSync(join(parent, 'data_manager_conf.xml')) ? parent : findManagerFolder(parent);
}
