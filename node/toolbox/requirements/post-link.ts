/**
 * Tracks the post-link scripts of a conda environment, in which packages download their data or finish their set-up.
 * Micromamba and mamba ignore a script's exit code, so it is recorded in the environment.
 */
import {
  existsSync,
  lstatSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  realpathSync,
  rmSync,
  statSync,
  writeFileSync,
} from 'node:fs';
import { join } from 'node:path';
import { buildCondaActivationScript } from './conda.js';

const RESULTS_FOLDER = '.post-link';

/**
 * Shell code for BASH_ENV, which bash reads before any script. If the script is a package's, this code runs it in a
 * child process, so that its own traps and `exec` cannot hide the exit code.
 */
export const POST_LINK_RECORDER_SCRIPT = `if [ -n "$PKG_NAME" ] && [ -d "$PREFIX" ] && [ -z "$BASH_EXECUTION_STRING" ] && [ -f "$0" ]; then
  unset BASH_ENV
  galaxy_result="$PREFIX/${RESULTS_FOLDER}/$PKG_NAME"
  mkdir -p "$PREFIX/${RESULTS_FOLDER}"
  "$BASH" "$0" "$@" >"$galaxy_result.log" 2>&1
  galaxy_code=$?
  echo "$galaxy_code" >"$galaxy_result.code"
  cat "$galaxy_result.log" >&2
  exit "$galaxy_code"
fi
`;

export interface PostLinkScript {
  package: string;
  /** The script's output if it is known to have failed. Undefined if no result was recorded. */
  failure: string | undefined;
}

export class PostLinkError extends Error {
  constructor(name: string, output: string) {
    super(
      `The post-link script of the package ${name} failed${output ? `: ${output.replace(/\.$/, '')}` : ''}. ` +
        'Such scripts often download data from further hosts. Remove the cause, and install again.',
    );
  }
}

/** Lists the scripts that are not known to have succeeded. Conda itself undoes an installation if a script fails. */
export function listDoubtfulScripts(prefix: string): PostLinkScript[] {
  const isByMamba = /^# cmd: .*mamba(?:\s|$)/m.test(readOwnFile(prefix, join(prefix, 'conda-meta', 'history')) ?? '');
  return listIfPresent(join(prefix, 'bin')).flatMap((file): PostLinkScript[] => {
    const name = /^\.(.+)-post-link\.sh$/.exec(file)?.[1];
    if (name === undefined) return [];
    const result = join(prefix, RESULTS_FOLDER, name);
    const code = readOwnFile(prefix, `${result}.code`)?.trim();
    if (code) return code === '0' ? [] : [{ package: name, failure: readOwnFile(prefix, `${result}.log`) ?? '' }];
    return isByMamba && !hasBioconductorData(prefix, name) ? [{ package: name, failure: undefined }] : [];
  });
}

/** Whether the R library that a Bioconductor package's script downloads is there. */
function hasBioconductorData(prefix: string, name: string): boolean {
  const library = join(prefix, 'lib', 'R', 'library');
  const folder = listIfPresent(library).find((one) => `bioconductor-${one.toLowerCase()}` === name);
  return folder !== undefined && existsSync(join(library, folder, 'Meta', 'package.rds'));
}

/** Returns the arguments and variables with which bash runs a package's script as conda does. */
export function buildPostLinkCommand(prefix: string, name: string): { args: string[]; env: Record<string, string> } {
  const records = join(prefix, 'conda-meta');
  const record = listIfPresent(records).find((file) => file.replace(/-[^-]+-[^-]+\.json$/, '') === name);
  const { version = '', build_number: build = 0 } = JSON.parse(
    (record && readOwnFile(prefix, join(records, record))) ?? '{}',
  );
  const script = `galaxy_activate() {\n${buildCondaActivationScript([prefix])}}\ngalaxy_activate && cd "$PREFIX/bin" && . "$0"`;
  return {
    args: ['--norc', '-c', script, join(prefix, 'bin', `.${name}-post-link.sh`)],
    env: { PREFIX: prefix, PKG_NAME: name, PKG_VERSION: String(version), PKG_BUILDNUM: String(build) },
  };
}

export function recordPostLinkSuccess(prefix: string, name: string): void {
  const [folder, file] = [join(prefix, RESULTS_FOLDER), join(prefix, RESULTS_FOLDER, `${name}.code`)];
  // A confined script must not make this process write through a link.
  if (!lstatSync(folder, { throwIfNoEntry: false })?.isDirectory()) rmSync(folder, { force: true });
  mkdirSync(folder, { recursive: true });
  rmSync(file, { force: true });
  writeFileSync(file, '0\n');
}

/** Reads a regular file of the environment. A link that leaves it would put another file's text into an error message. */
function readOwnFile(prefix: string, file: string): string | undefined {
  const isOwn =
    existsSync(file) && realpathSync(file).startsWith(`${realpathSync(prefix)}/`) && statSync(file).isFile();
  return isOwn ? readFileSync(file, 'utf8') : undefined;
}

function listIfPresent(folder: string): string[] {
  return existsSync(folder) ? readdirSync(folder).sort() : [];
}
