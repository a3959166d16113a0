/**
 * Environments of a conda installation by the names that Galaxy gives them, and the text that activates them. Pure.
 *
 * Rejected: `conda activate`, which takes a second of Python for each job, differs among conda, mamba and micromamba, and
 * needs the whole installation inside a sandbox. Activating is a PATH, a prefix and the packages' own scripts.
 */
import { createHash } from 'node:crypto';
import { basename } from 'node:path';
import type { Package } from './image-names.js';
import { quoted } from './set-up.js';

/** `__NAME@VERSION` for one package; for several a hash of those names, in the wrapper's order. */
export function environmentName(packages: readonly Package[]): string {
  const names = packages.map(({ name, version }) => `__${name}@${version ?? '_uv_'}`).join('');
  return packages.length === 1 ? names : `mulled-v1-${createHash('sha256').update(names).digest('hex')}`;
}

/**
 * The environment that has all these packages: in their versions, else the one that was made without any. Galaxy before 23.1
 * kept a wrapper's capitals in the name.
 */
export function findEnvironment(packages: readonly Package[], present: ReadonlySet<string>): string | undefined {
  return (
    exactEnvironment(packages, present) ??
    exactEnvironment(
      packages.map(({ name }) => ({ name, version: undefined })),
      present,
    )
  );
}

/** A file with this ending lies beside an environment until it is complete. Conda cannot build one elsewhere and move it. */
export const UNFINISHED = '.unfinished';

export function exactEnvironment(packages: readonly Package[], present: ReadonlySet<string>): string | undefined {
  const names = [environmentName(inLowerCase(packages)), environmentName(packages)];
  return names.find((name) => present.has(name) && !present.has(name + UNFINISHED));
}

export function inLowerCase(packages: readonly Package[]): Package[] {
  return packages.map(({ name, version }) => ({ name: name.toLowerCase(), version }));
}

/** An image of BioContainers is a conda environment in /usr/local. As in Galaxy, the scripts of compilers are left out. */
export const IMAGE_ACTIVATION = `export CONDA_PREFIX=/usr/local
for galaxy_script in "$CONDA_PREFIX"/etc/conda/activate.d/*.sh; do
  case "$galaxy_script" in */activate-*) continue ;; esac
  if [ -f "$galaxy_script" ]; then . "$galaxy_script"; fi
done
unset galaxy_script
`;

/** Set-up text. The last folder comes first on PATH. As with conda, what a package's script returns does not count. */
export function activationText(folders: readonly string[]): string {
  const lines = folders.flatMap((folder) => [
    `export CONDA_PREFIX=${quoted(folder)} CONDA_DEFAULT_ENV=${quoted(basename(folder))}`,
    '[ -d "$CONDA_PREFIX/conda-meta" ] || { echo "$CONDA_PREFIX is no conda environment" >&2; return 1; }',
    'export PATH="$CONDA_PREFIX/bin:$PATH"',
    'for galaxy_script in "$CONDA_PREFIX"/etc/conda/activate.d/*.sh; do',
    '  if [ -f "$galaxy_script" ]; then . "$galaxy_script"; fi',
    'done',
    'unset galaxy_script',
  ]);
  return lines.map((line) => `${line}\n`).join('');
}
