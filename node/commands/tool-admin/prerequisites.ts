/** Checks what an installation of tools needs from this machine, before anything is downloaded. */
import { existsSync, readdirSync, statfsSync } from 'node:fs';
import { delimiter, dirname, join } from 'node:path';
import { formatBytes, pluralise } from '../../../protocol/runtime/text/amounts.js';
import { findCondaProgram } from '../../toolbox/requirements/conda-create.js';
import { isWritableFolder } from '../../toolbox/requirements/conda-runner.js';
import { getJobSearchPath } from '../../toolbox/requirements/job-path.js';
import { isProgram } from '../../toolbox/requirements/path-lookup.js';
import { condaFolder } from '../../toolbox/requirements/programs.js';
import type { NodeOptionsAndDataFolder } from './shed-offline.js';

export interface InstallationNeeds {
  /** Whether files will come from the main Tool Shed, which serves them only to Mercurial. */
  needsMercurial: boolean;
  /** The estimated number of conda environments. */
  environments: number;
  /** Whether the tools are known to require packages. Before a wrapper is downloaded, this is known only for a set. */
  needsPackages: boolean;
}

export interface MachineFacts {
  hasMercurial: boolean;
  hasBubblewrap: boolean;
  hasConda: boolean;
  /** Whether images, modules or existing environments may provide the programs without conda. */
  hasOtherSource: boolean;
  /** The conda folder, or the closest existing folder above it. */
  folder: string;
  isWritable: boolean;
  /** The space that may be used, without `storage.minFreeBytes`. */
  spareBytes: number;
}

export interface PrerequisiteVerdict {
  /** What would make the installation fail. */
  problems: string[];
  warnings: string[];
}

/** With the package cache. Environments share files, and their sizes range from megabytes to gigabytes. */
const ENVIRONMENT_BYTES = { least: 50e6, usual: 600e6 };
const CONDA_REMEDY = 'Add --install-conda to download micromamba, or put micromamba, mamba or conda on PATH.';

export function readMachineFacts({ options, folder: dataFolder }: NodeOptionsAndDataFolder): MachineFacts {
  const path = getJobSearchPath();
  const has = (program: string) => path.split(delimiter).some((one) => isProgram(join(one, program)));
  const conda = condaFolder(options, dataFolder);
  const folder = findExistingFolder(conda);
  const { bavail, bsize } = statfsSync(folder);
  const environments = join(conda, 'envs');
  return {
    hasMercurial: has('hg'),
    hasBubblewrap: has('bwrap') || options['jobs.isolation'] === 'off',
    hasConda: findCondaProgram({ folder: conda, path }) !== undefined,
    hasOtherSource:
      options['tools.container'] !== null ||
      options['tools.environment'] !== null ||
      options['tools.condaReadOnly'].length > 0 ||
      (existsSync(environments) && readdirSync(environments).length > 0),
    folder,
    isWritable: isWritableFolder(folder),
    spareBytes: Math.max(0, bavail * bsize - options['storage.minFreeBytes']),
  };
}

export function assessPrerequisites(needs: InstallationNeeds, machine: MachineFacts): PrerequisiteVerdict {
  const { folder, spareBytes } = machine;
  const verdict: PrerequisiteVerdict = { problems: [], warnings: [] };
  if (needs.needsMercurial && !machine.hasMercurial)
    verdict.problems.push('The main Tool Shed needs Mercurial. Install it: apt install mercurial.');
  if (needs.environments === 0) return verdict;
  // An installation that may need no new environment goes on, and reports each one that fails.
  const findings = needs.needsPackages && !machine.hasOtherSource ? verdict.problems : verdict.warnings;
  if (!machine.hasConda) findings.push(`Conda is missing, so no environment can be created. ${CONDA_REMEDY}`);
  if (!machine.isWritable) findings.push(`This user cannot write to ${folder}. Change its owner, or set tools.conda.`);
  const usualBytes = needs.environments * ENVIRONMENT_BYTES.usual;
  if (spareBytes < usualBytes) {
    (spareBytes < needs.environments * ENVIRONMENT_BYTES.least ? findings : verdict.warnings).push(
      `${pluralise(needs.environments, 'environment')} may need ${formatBytes(usualBytes)}, but ${folder} has only ${formatBytes(spareBytes)} to spare. Free some space, or set tools.conda to a folder on a larger disk.`,
    );
  }
  if (!machine.hasBubblewrap)
    verdict.warnings.push(
      'Bubblewrap is missing, so these tools will run only while no other machine can reach the node. Install it: apt install bubblewrap.',
    );
  return verdict;
}

export function findExistingFolder(path: string): string {
  return existsSync(path) ? path : findExistingFolder(dirname(path));
}
