/**
 * Builds the bubblewrap command line for a sandboxed job. System programs and the job's inputs are read-only, and only
 * the job's own folders are writable. The job has no network or capabilities, and sees no other processes.
 *
 * The temporary folders are folders of the run on disk, because a tmpfs would let a tool use unlimited memory.
 */
import type { SandboxSpec } from '../run-spec.js';
import { getJobProcessMarkerEnvVariable, listSandboxMounts, type SandboxedJobLaunchRequest } from './enclosed.js';
import { ENV_PROGRAM } from './supervisor.js';

/** A system folder that programs need. `link` is its target if it is a symbolic link. */
export interface SandboxSystemFolder {
  path: string;
  link?: string;
}

/** Builds the sandbox command. `sealed` disables nested user namespaces, which expose much of the kernel. */
export function buildSandboxCommand(
  run: SandboxedJobLaunchRequest,
  place: SandboxSpec,
  system: readonly SandboxSystemFolder[],
  searchPath: string,
  sealed: boolean,
): string[] {
  const { folder } = run.spec;
  for (const { path: root, link } of system) {
    if (link === undefined && folder.startsWith(`${root}/`)) {
      throw new Error(
        `The data folder is inside ${root}, which sandboxed tools can read. Move the data folder to another location.`,
      );
    }
  }
  const [variable, value] = getJobProcessMarkerEnvVariable(run);
  return [
    // bubblewrap's own option for an empty environment is missing before version 0.5.
    ...[ENV_PROGRAM, '-i', `PATH=${searchPath}`, `${variable}=${value}`, 'bwrap'],
    ...system.flatMap(({ path: one, link }) =>
      link === undefined ? ['--ro-bind', one, one] : ['--symlink', link, one],
    ),
    ...['--proc', '/proc', '--dev', '/dev'],
    ...listSandboxMounts(run, place).flatMap((mount) => [
      mount.writable ? '--bind' : '--ro-bind',
      mount.path,
      mount.at,
    ]),
    ...Object.entries(place.substitutes ?? {}).flatMap(([at, path]) => ['--ro-bind', path, at]),
    ...['--chdir', run.cwd, '--unshare-all', '--die-with-parent', '--new-session', '--cap-drop', 'ALL'],
    ...(sealed ? ['--unshare-user', '--disable-userns'] : []),
    ...['/bin/sh', run.entry],
  ];
}
