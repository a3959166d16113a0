/**
 * A reusable bash version of the supervisor (supervisor.ts) for local runs. One process supervises runs in sequence and
 * writes the same marker files.
 *
 * Starting programs dominates the cost of a short job, so this script starts only the tool, and uses bash built-ins for
 * process groups, pipes and delays. It forks the tool's process and one per log in advance. A log's `cat` starts with
 * its first byte.
 *
 * The script prints a line whenever it is ready, and reads each run's folder from stdin. It exits when stdin closes,
 * and after any run that did not end cleanly, so that no state or pipe leaks into the next run.
 */

import { getJobRunStateFolder } from '../run-folder/run-state.js';
import { getJobRunFolderPaths, type JobRunSpec } from '../run-spec.js';
import { quoteForShell } from './enclosed.js';
import type { ResourceLimitShellHooks } from './resource-limits.js';
import type { JobLaunchCommand } from './start.js';
import {
  buildCleanupShellFunction,
  buildJobLimitCheckScript,
  buildShellExports,
  ENV_PROGRAM,
  getSupervisorTickMs,
  JOB_OPEN_FILES_MAX,
  JOB_SUPERVISOR_SHELL_HELPERS,
  LOG_COPY_EXIT_CHECK,
  MISSING_JOB_STATE_GRACE_MS,
  quoteShellArguments,
  SYNC_OUTPUTS_COMMAND,
  TOOL_STDIO_FLUSH_TIMEOUT_MS,
} from './supervisor.js';

/** Block size used by bash's `ulimit -f`. */
const BLOCK_BYTES = 1024;
/** Number of runs after which the supervisor exits, because bash retains memory for each child process. */
const RUNS_MAX = 1000;
/** Variables that bash rejects, overwrites or acts on. For example, it evaluates OPTIND and truncates HISTFILE. */
const BASH_VARIABLES =
  /^(BASH\w*|COMP_WORDBREAKS|DIRSTACK|EPOCH\w+|E?UID|FUNCNAME|GROUPS|HIST(CMD|CONTROL|FILE|FILESIZE|IGNORE|SIZE|TIMEFORMAT)|LINENO|OPTIND|PIPESTATUS|POSIXLY_CORRECT|PPID|S?RANDOM|SECONDS|SHELLOPTS|SHLVL)$/;

const STATE = `"$folder"${getJobRunStateFolder('')}`;

/**
 * The reusable supervisor's script.
 *
 * File descriptors: 3 and 4 connect to the handler, 5 writes to the watcher, 6 receives one byte from the watcher and
 * each logger when they finish, 7 and 8 are the pipe that starts the tool, and 10 and 11 are its logs.
 *
 * An empty line tells the watcher that the tool has exited. A `read` that times out can lose it, so the `ended` marker
 * counts too. Job control gives the tool a process group without ignoring SIGINT, and makes the shell report fatal
 * signals. Markers are created in the current folder, which is the unwritable /proc between runs.
 */
export const REUSABLE_JOB_SUPERVISOR_SCRIPT = `exec 3<&0 4>&1 </dev/null >/dev/null
cd /proc
unset SHLVL OLDPWD
${JOB_SUPERVISOR_SHELL_HELPERS}
watch() {
  trap '' TERM HUP PIPE
  exec 3<&- 4>&-
  while read -r tool; do
    [ -n "$tool" ] && IFS= read -r folder || continue
    ran=0 asked=0 missed=0 tick=1 missable=${MISSING_JOB_STATE_GRACE_MS.here / 1000}
    limits() { :; }; finish() { :; }
    cd ${STATE} && . ./run.sh
    until read -r -t "$tick"; do
      heard=$?
      [ ! -e ended ] || break
      [ "$heard" -gt 128 ] && look || { stop signal; signal KILL; finish; exit; }
    done
    cd /proc
    printf . >&6
  done
}
look() {
  if [ -e run.json ]; then missed=0; elif [ $((missed += 1)) -ge "$missable" ]; then return 1; fi
  limits
  return 0
}
keep() {
  trap '' TERM
  exec 3<&- 4>&- 5>&- 7<&- 8>&- 10>&-
  IFS= read -r folder || exit
  if ! exec >"$folder/$1"; then
    cd ${STATE} && stop room
  elif IFS= read -r -d '' -n 1 first; then
    cd ${STATE} && . ./run.sh || exit
    (ulimit -c 0; ulimit -f "$blocks"; if [ -n "$first" ]; then printf %s "$first"; else printf '\\0'; fi && exec cat)
    ${LOG_COPY_EXIT_CHECK}
  fi
  printf . >&6
}
become() {
  exec >&10 2>&11 3<&- 4>&- 5>&- 6>&- 8>&- 10>&- 11>&-
  IFS= read -r folder <&7 || exit
  exec 7<&-
  printf '%s\\n' "$folder"
  printf '%s\\n' "$folder" >&2
  . ${STATE}/run.sh || exit 125
  begin
}
exec 6<> <(:) && exec 5> >(watch) && exec 7< <(:) && exec 8>/dev/fd/7 && echo >&4 || exit 1
while :; do
  exec 10> >(keep stdout) && exec 11> >(keep stderr) || exit 1
  set -m
  become &
  tool=$!
  exec 10>&- 11>&-
  IFS= read -r folder <&3 && cd ${STATE} && [ ! -e stopped ] && kill -0 "$tool" && exec 2>said || exit 1
  again=yes
  trap 'again=; stop signal' TERM HUP
  printf '%s\\n' "$tool" "$folder" >&5
  printf '%s\\n' "$folder" >&8
  true >"started.$tool"
  . ./run.sh
  while wait "$tool"; code=$?; kill -0 "$tool" 2>/dev/null; do sleep 0.05; done
  exec 2>/dev/null
  set +m
  [ "$code" -ne 0 ] || trap again= TERM HUP
  trap again= PIPE
  kill -KILL -"$tool"
  [ "$code" -le 128 ] || { read -r said <said; case $said in *' Exit '*) true >said ;; esac; }
  through=3
  [ ! -e stopped ] || { again= through=4; { finish; printf . >&6; } & }
  after
  true >"exit.$code"
  true >ended
  echo >&5
  read -r -t ${TOOL_STDIO_FLUSH_TIMEOUT_MS / 1000} -N "$through" <&6 || again=
  true >done || again=
  last
  kill -0 "$PPID" || { again=; ${SYNC_OUTPUTS_COMMAND}; }
  cd /proc
  [ -n "$again" ] && [ ! -e ${STATE}/stopped ] && [ $((runs += 1)) -lt ${RUNS_MAX} ] || exit "$code"
  trap - TERM HUP PIPE
  echo >&4
done
`;

/** Builds the per-run script that the reusable supervisor and its helpers source. */
export function buildReusableSupervisorInput(
  spec: JobRunSpec,
  start: JobLaunchCommand,
  hooks: ResourceLimitShellHooks,
): string {
  const tickMs = getSupervisorTickMs(spec);
  const variables = Object.entries(start.environment);
  const environment = Object.fromEntries(variables.filter(([name]) => !BASH_VARIABLES.test(name)));
  const others = variables.filter(([name]) => BASH_VARIABLES.test(name)).map(([name, value]) => `${name}=${value}`);
  const argv = [...(others.length > 0 ? [ENV_PROGRAM, ...others] : []), ...hooks.before, ...start.argv];
  return `tick=${tickMs / 1000} missable=${Math.ceil(MISSING_JOB_STATE_GRACE_MS.here / tickMs)}
blocks=${Math.floor(spec.limits.logBytesMax / BLOCK_BYTES) + 1}
begin() {
  ${hooks.enter}
  ulimit -n ${JOB_OPEN_FILES_MAX} 2>/dev/null
  cd ${quoteForShell(getJobRunFolderPaths(spec.folder).working)} || exit 125
  unset OLDPWD
  ${buildShellExports({ environment })} 2>/dev/null
  exec ${quoteShellArguments(argv)}
}
limits() {
${buildJobLimitCheckScript(spec, 'return')}
}
${buildCleanupShellFunction(start)}
after() { ${hooks.after || ':'}
}
last() { ${hooks.last || ':'}; }
`;
}
