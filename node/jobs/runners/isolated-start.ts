/**
 * Starts a script of a run in isolation. The run's folder is one writable mount, because tools rename files from
 * `working` to `outputs`, which fails between mounts. The node therefore trusts no name in that folder once the tool
 * has started.
 */

import { dirname } from 'node:path';
import { quoteForShell } from '../../../protocol/runtime/text/shell.js';
import { ensureJavaPerfDataFolder } from '../isolation/machine-paths.js';
import { buildBubblewrapMountArguments, type UnresolvedSandboxPathRule } from '../isolation/mount-plan.js';
import { createPathResolver } from '../isolation/path-resolver.js';
import { createPrivateFolders } from '../isolation/private-folders.js';
import { getStagedJobInputPath, planInputStaging } from '../isolation/staged-inputs.js';
import { resolveSystemRules } from '../isolation/system-view.js';
import { writeFileWithoutFollowingLink } from '../run-folder/work-files.js';
import {
  getJobRunFolderPaths,
  JOB_PROCESS_MARKER_ENV_VARIABLE,
  type JobIsolationPaths,
  type JobIsolationSpec,
} from '../run-spec.js';
import { bubblewrapCommand, withDefaultSignals } from './bubblewrap.js';
import type { JobLaunchCommand, JobScriptLaunchRequest } from './start.js';
import { buildShellExports, quoteShellArguments } from './supervisor.js';

/** Maximum number of read-only mounts. bubblewrap accepts 9,000 arguments, and its start-up time is quadratic. */
export const MOUNTS_MAX = 2000;

/** `exec` is as for `writeIsolatedEntry`, and must give the script its default signal handlers back. */
export function buildIsolatedCommand(
  folder: string,
  isolation: JobIsolationSpec,
  start: JobScriptLaunchRequest,
  exec = `exec ${quoteShellArguments(withDefaultSignals(isolation.bubblewrap, ['/bin/sh', start.script]))}`,
): JobLaunchCommand {
  const { bubblewrap } = isolation;
  const paths = getJobRunFolderPaths(folder);
  const isTool = start.purpose === 'tool';
  writeIsolatedEntry(folder, start, exec);
  const resolve = createPathResolver();
  const rules = listIsolationRules(folder, isTool ? isolation : { ...isolation, blobs: [] }, isTool).flatMap(
    ({ path, ...rule }) => {
      const resolved = resolve(path);
      return resolved ? [{ ...rule, ...resolved }] : [];
    },
  );
  const { system } = start;
  const mounts = buildBubblewrapMountArguments(
    [...(system?.listRules() ?? resolveSystemRules()), ...rules],
    system && ((planned) => system.shorten(dirname(folder), planned)),
  );
  if (mounts.filter((word) => word === '--ro-bind').length > MOUNTS_MAX) throw createTooManyMountsError();
  return {
    argv: bubblewrapCommand(bubblewrap, mounts, ['/bin/sh', paths.entry]),
    environment: { [JOB_PROCESS_MARKER_ENV_VARIABLE]: folder },
  };
}

/** Writes the script that the sandbox starts. `exec` is the shell code that ends by executing the run's script. */
export function writeIsolatedEntry(folder: string, start: JobScriptLaunchRequest, exec: string): void {
  const paths = getJobRunFolderPaths(folder);
  const isTool = start.purpose === 'tool';
  if (isTool) for (const log of [paths.stdout, paths.stderr]) writeFileWithoutFollowingLink(log, '');
  // Set the tool's variables inside the sandbox, so that LD_PRELOAD and the like do not affect bubblewrap itself.
  writeFileWithoutFollowingLink(
    paths.entry,
    `cd ${quoteForShell(start.cwd)} || exit 125
unset OLDPWD
exec 3>&2 2>${quoteForShell(isTool ? paths.shellLog : '/dev/null')}
(
  command ${buildShellExports(start)} 2>/dev/null
  exec 2>&3 3>&-
  ${exec}
)
exit $?
`,
  );
}

export function createTooManyMountsError(): Error {
  return new Error(
    `it reads more than ${MOUNTS_MAX} linked files, which is the limit for an isolated job. ` +
      'Import copies of them, or ask the administrator to add their folder to jobs.readable.',
  );
}

export function listIsolationRules(
  folder: string,
  isolation: JobIsolationPaths,
  isFirstStart = false,
): UnresolvedSandboxPathRule[] {
  const { stdout, stderr } = getJobRunFolderPaths(folder);
  const { groups, single } = planInputStaging(folder, isolation.blobs);
  const inputs = [
    ...groups.map((group) => ({ path: group.blobFolder, source: group.folder })),
    ...single.map((path) =>
      isolation.copied?.includes(path) ? { path, source: getStagedJobInputPath(folder, path) } : { path },
    ),
  ];
  const privateFolders = createPrivateFolders(folder, isolation.privateFolders ?? [], isFirstStart);
  const counters = isolation.privateFolders?.includes('/tmp') ? undefined : ensureJavaPerfDataFolder();
  return [
    ...(counters ? [{ path: counters, access: 'hidden' as const }] : []),
    ...isolation.rules,
    ...privateFolders.map(({ at, path }) => ({ path: at, source: path, access: 'private' as const })),
    ...inputs.map((input) => ({ ...input, access: 'read' as const })),
    { path: folder, access: 'write' },
    // Mount the logs read-only, because the supervisor writes them from outside and would follow a planted link.
    { path: stdout, access: 'read' },
    { path: stderr, access: 'read' },
  ];
}
