/**
 * Code shared by containers and the sandbox: the entry script and the list of mounts.
 *
 * The environment is passed as a file that the shell sources. Command lines are visible to all local processes, and the
 * engines' own environment files either cannot hold newlines or are interpreted as shell code.
 */

import { quoteForShell } from '../../../protocol/runtime/text/shell.js';
import type { PrivateFolder } from '../isolation/private-folders.js';
import { planInputStaging } from '../isolation/staged-inputs.js';
import {
  getJobRunFolderPaths,
  isConfinedAsUntrusted,
  JOB_PROCESS_MARKER_ENV_VARIABLE,
  type JobRunSpec,
  type SandboxOrContainer,
} from '../run-spec.js';
import { buildUsageFunctions, CONTAINER_SAMPLING_LOOP } from './usage-script.js';

/** Maximum number of read-only mounts. Each repeats its path, and the system limits arguments to about 2 MiB. */
const READS_MAX = 4000;

export interface SandboxedJobLaunchRequest {
  spec: Pick<JobRunSpec, 'job' | 'attempt' | 'folder' | 'cores' | 'memoryMb'> &
    Partial<Pick<JobRunSpec, 'limits' | 'slots'>>;
  purpose: 'tool' | 'version' | 'index';
  cwd: string;
  /** Folders besides the run's own that can be written. */
  writes: readonly string[];
  /** The run's own versions of temporary folders. Unless they include /tmp, that is the run's TMPDIR. */
  privateFolders?: readonly PrivateFolder[];
  /** Path of the entry script that `sh` runs inside the container or sandbox. */
  entry: string;
}

/**
 * Builds the entry script. A shell that is PID 1 ignores SIGTERM, so the script forwards it to all other processes. It
 * does so only as PID 1, because otherwise those processes would not all belong to the tool.
 */
export function buildSandboxEntryScript(options: {
  entered: string;
  environment: string;
  script: string;
  /** Shell code that runs when the script exits as PID 1. */
  onExit?: string | undefined;
  /** The file to which the script writes the tool's usage as PID 1. */
  usage?: string | undefined;
}): string {
  const { entered, environment, script, usage } = options;
  const onExit = [usage && 'totals', options.onExit].filter(Boolean).join('\n');
  return [
    `: >${quoteForShell(entered)} || exit 125`,
    `. ${quoteForShell(environment)} || exit 125`,
    `[ "$$" -eq 1 ] || exec /bin/sh ${quoteForShell(script)}`,
    // The subshell keeps the functions' variables out of the tool's environment.
    ...(usage ? [buildUsageFunctions(usage), '(totals)'] : []),
    ...(onExit ? [`trap ${quoteForShell(onExit)} EXIT`] : []),
    `trap 'trap "" TERM; kill -TERM -1 2>/dev/null' TERM`,
    `/bin/sh ${quoteForShell(script)} &`,
    'tool=$!',
    ...(usage ? [CONTAINER_SAMPLING_LOOP] : []),
    // Loop, because a signal interrupts `wait` while the tool is still running.
    'while :; do wait "$tool"; code=$?; kill -0 "$tool" 2>/dev/null || exit "$code"; done',
    '',
  ].join('\n');
}

const NAME = /^[A-Za-z_][A-Za-z0-9_]*$/;

/** Builds a script that exports all variables except PATH. Throws if a name is not a valid shell variable name. */
export function buildEnvironmentScript(environment: Readonly<Record<string, string>>): string {
  return Object.entries(environment)
    .filter(([name]) => name !== 'PATH')
    .map(([name, value]) => {
      if (!NAME.test(name))
        throw new Error(`the tool's environment variable ${JSON.stringify(name)} has an invalid name`);
      return `export ${name}=${quoteForShell(value)}\n`;
    })
    .join('');
}

/** Returns the run's mounts, parents first, so that later mounts can be nested in earlier ones. */
export function listSandboxMounts(
  run: SandboxedJobLaunchRequest,
  place: SandboxOrContainer,
): { path: string; at: string; writable: boolean }[] {
  const { folder } = run.spec;
  const paths = getJobRunFolderPaths(folder);
  const { groups } = planInputStaging(folder, place.stagedBlobs ?? []);
  const staged = new Set(groups.flatMap(({ blobs }) => blobs));
  const single = [...new Set(place.reads)].filter((path) => !staged.has(path));
  if (single.length > READS_MAX) {
    throw new Error(
      `The job reads ${single.length} linked or reference files, but the limit in a container or sandbox is ${READS_MAX}. Import copies of linked files.`,
    );
  }
  // Keep the run's folder read-only for confined tools, which could otherwise replace the node's files with links.
  const own = isConfinedAsUntrusted(place)
    ? [
        { path: folder, writable: false },
        ...[paths.working, paths.outputs, paths.temporary, paths.home].map((path) => ({ path, writable: true })),
      ]
    : [{ path: folder, writable: true }];
  const reads = single.map((path) => ({ path, writable: false }));
  const writes = run.writes.map((path) => ({ path, writable: true }));
  const all = [...reads, ...writes, ...own].map((one) => ({ ...one, at: one.path }));
  // Only the tool itself reads the inputs, and the version command may run before they are staged.
  for (const { folder: path, blobFolder: at } of run.purpose === 'tool' ? groups : [])
    all.push({ path, at, writable: false });
  all.sort((a, b) => depth(a.at) - depth(b.at));
  const privatePaths = new Map([['/tmp', paths.temporary]]);
  for (const { at, path } of run.privateFolders ?? []) privatePaths.set(at, path);
  return [...Array.from(privatePaths, ([at, path]) => ({ path, at, writable: true })), ...all];
}

/** Returns the environment variable by which the node finds the run's processes, even after a restart. */
export function getJobProcessMarkerEnvVariable({ spec }: SandboxedJobLaunchRequest): readonly [string, string] {
  return [JOB_PROCESS_MARKER_ENV_VARIABLE, spec.folder];
}

function depth(path: string): number {
  return path.split('/').length;
}
