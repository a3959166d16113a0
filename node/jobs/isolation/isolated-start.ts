/**
 * Starts a script of a run in isolation. The run's folder is one writable mount, because tools rename files from `working` to
 * `outputs`, which fails between mounts. The node therefore trusts no name in that folder once the tool has started.
 */
import { replaceFile } from '../outputs/work-files.js';
import { type Isolation, type PathRule, RUN_MARKER, runPaths } from '../run-spec.js';
import { quoted } from '../runners/enclosed.js';
import type { Start, ToStart } from '../runners/start.js';
import { exportsOf, words } from '../runners/supervisor.js';
import { bubblewrapCommand, withDefaultSignals } from './bubblewrap.js';
import { javaCountersFolder } from './machine-paths.js';
import { mountPlan, type ResolvedRule } from './mount-plan.js';
import { pathResolver } from './path-resolver.js';
import { copyOfInput, stagingOf } from './staged-inputs.js';

/** Maximum number of read-only mounts. bubblewrap accepts 9,000 arguments, and its start-up time is quadratic. */
const MOUNTS_MAX = 2000;

export function isolatedStart(folder: string, isolation: Isolation, start: ToStart): Start {
  const { bubblewrap } = isolation;
  const paths = runPaths(folder);
  const isTool = start.purpose === 'tool';
  if (isTool) for (const log of [paths.stdout, paths.stderr]) replaceFile(log, '');
  // Set the tool's variables inside the sandbox, so that LD_PRELOAD and the like do not affect bubblewrap itself.
  replaceFile(
    paths.entry,
    `cd ${quoted(start.cwd)} || exit 125
unset OLDPWD
exec 3>&2 2>${quoted(isTool ? paths.shellLog : '/dev/null')}
(
  command ${exportsOf(start)} 2>/dev/null
  exec ${words(withDefaultSignals(bubblewrap, ['/bin/sh', start.script]))} 2>&3 3>&-
)
exit $?
`,
  );
  const mounts = mountPlan(resolvedRules(folder, isTool ? isolation : { ...isolation, blobs: [] }));
  if (mounts.filter((word) => word === '--ro-bind').length > MOUNTS_MAX) {
    throw new Error(
      `it reads more than ${MOUNTS_MAX} linked files, which is the limit for an isolated job. ` +
        'Import copies of them, or ask the administrator to add their folder to jobs.readable.',
    );
  }
  return {
    argv: bubblewrapCommand(bubblewrap, mounts, ['/bin/sh', paths.entry]),
    environment: { [RUN_MARKER]: folder },
  };
}

function resolvedRules(folder: string, isolation: Isolation): ResolvedRule[] {
  const { stdout, stderr } = runPaths(folder);
  const staging = stagingOf(folder, isolation.blobs);
  const inputs = staging
    ? [{ path: staging.blobFolder, source: staging.folder }]
    : isolation.blobs.map((path) =>
        isolation.copied?.includes(path) ? { path, source: copyOfInput(folder, path) } : { path },
      );
  const counters = javaCountersFolder();
  const rules: PathRule[] = [
    ...(counters ? [{ path: counters, access: 'hidden' as const }] : []),
    ...isolation.rules,
    ...inputs.map((input) => ({ ...input, access: 'read' as const })),
    { path: folder, access: 'write' },
    // Mount the logs read-only, because the supervisor writes them from outside and would follow a planted link.
    { path: stdout, access: 'read' },
    { path: stderr, access: 'read' },
  ];
  const resolve = pathResolver();
  return rules.flatMap(({ path, ...rule }) => {
    const resolved = resolve(path);
    return resolved ? [{ ...rule, ...resolved }] : [];
  });
}
