/**
 * Galaxy's naming scheme for conda environments, and the shell code that activates them. No I/O.
 * Activation sets PATH and the prefix and sources the packages' scripts. `conda activate` is not used: it costs a
 * second per job, differs between conda, mamba and micromamba, and needs the whole installation inside a sandbox.
 */
import { createHash } from 'node:crypto';
import { basename } from 'node:path';
import type { RequiredToolPackage } from './image-names.js';
import { quoteSetupScriptArgument } from './set-up.js';

/**
 * Returns Galaxy's environment name: `__NAME@VERSION` for one package, or a hash of such names in the wrapper's order.
 */
export function getCondaEnvironmentName(packages: readonly RequiredToolPackage[]): string {
  const names = packages.map(({ name, version }) => `__${name}@${version ?? '_uv_'}`).join('');
  return packages.length === 1 ? names : `mulled-v1-${createHash('sha256').update(names).digest('hex')}`;
}

/**
 * Finds the environment with these exact package versions, or else the unversioned one. Mixed-case names, as created by
 * Galaxy before 23.1, also match.
 */
export function findCondaEnvironment(
  packages: readonly RequiredToolPackage[],
  present: Pick<ReadonlySet<string>, 'has'>,
): string | undefined {
  return (
    findExactCondaEnvironment(packages, present) ??
    findExactCondaEnvironment(
      packages.map(({ name }) => ({ name, version: undefined })),
      present,
    )
  );
}

/**
 * Suffix of the marker file next to an incomplete environment. Conda environments cannot be built elsewhere and moved.
 */
export const INCOMPLETE_CONDA_MARKER_SUFFIX = '.unfinished';

export function findExactCondaEnvironment(
  packages: readonly RequiredToolPackage[],
  present: Pick<ReadonlySet<string>, 'has'>,
): string | undefined {
  const hasOldName = packages.some(({ name }) => PACKAGES_BY_OLD_NAME.has(name));
  const spellings = hasOldName ? [packages.map(renameOldPackage), packages] : [packages];
  const names = spellings.flatMap((one) => [lowerCasePackageNames(one), one]).map(getCondaEnvironmentName);
  return names.find((name) => present.has(name) && !present.has(name + INCOMPLETE_CONDA_MARKER_SUFFIX));
}

/** Requirement names from before conda, with the packages that Galaxy installs for them. */
const PACKAGES_BY_OLD_NAME = new Map([
  ['R', 'r-base'],
  ['blast+', 'blast'],
]);

function renameOldPackage({ name, version }: RequiredToolPackage): RequiredToolPackage {
  return { name: PACKAGES_BY_OLD_NAME.get(name) ?? name, version };
}

/** Returns the packages under the names that conda has for them. Modules and images keep the wrapper's names. */
export function toCondaPackages(packages: readonly RequiredToolPackage[]): RequiredToolPackage[] {
  return lowerCasePackageNames(packages.map(renameOldPackage));
}

export function lowerCasePackageNames(packages: readonly RequiredToolPackage[]): RequiredToolPackage[] {
  return packages.map(({ name, version }) => ({ name: name.toLowerCase(), version }));
}

/**
 * Shell code that activates the conda environment (/usr/local) of a BioContainers image. As in Galaxy, compiler scripts
 * are skipped.
 */
export const CONTAINER_CONDA_ACTIVATE_SCRIPT = `export CONDA_PREFIX=/usr/local
for galaxy_script in "$CONDA_PREFIX"/etc/conda/activate.d/*.sh; do
  case "$galaxy_script" in */activate-*) continue ;; esac
  if [ -f "$galaxy_script" ]; then . "$galaxy_script"; fi
done
unset galaxy_script
`;

/**
 * Returns shell code that activates the environments, with the last folder first on PATH. Like conda, it ignores the
 * exit status of package scripts.
 */
export function buildCondaActivationScript(folders: readonly string[]): string {
  const lines = folders.flatMap((folder) => [
    `export CONDA_PREFIX=${quoteSetupScriptArgument(folder)} CONDA_DEFAULT_ENV=${quoteSetupScriptArgument(basename(folder))}`,
    '[ -d "$CONDA_PREFIX/conda-meta" ] || { echo "$CONDA_PREFIX is not a conda environment" >&2; return 1; }',
    'export PATH="$CONDA_PREFIX/bin:$PATH"',
    'for galaxy_script in "$CONDA_PREFIX"/etc/conda/activate.d/*.sh; do',
    '  if [ -f "$galaxy_script" ]; then . "$galaxy_script"; fi',
    'done',
    'unset galaxy_script',
  ]);
  return lines.map((line) => `${line}\n`).join('');
}
