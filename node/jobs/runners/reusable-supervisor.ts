/**
 * A reusable bash version of the supervisor (supervisor.ts) for local runs. One process supervises runs in sequence and
 * writes the same marker files.
 *
 * Starting programs dominates the cost of a short job, so this script starts only the tool, and uses bash built-ins for
 * process groups, pipes and delays. It forks only the tool's process for each run, and does so in advance. Its watcher
 * and two loggers serve all runs, and a log's `cat` starts with its first byte.
 *
 * The script prints a line whenever it is ready, and reads each run's folder from stdin. It exits when stdin closes,
 * and after any run that did not end cleanly, so that no state or pipe leaks into the next run.
 */

import { quoteForShell } from '../../../protocol/runtime/text/shell.js';
import { getJobRunStateFolder } from '../run-folder/run-state.js';
import { getJobRunFolderPaths, type JobRunSpec } from '../run-spec.js';
import { ignoreSignalsInShell } from './bubblewrap.js';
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
const LOGGER_START_MS = 10_000;
/** Variables that bash rejects, overwrites or acts on. For example, it evaluates OPTIND and truncates HISTFILE. */
const BASH_VARIABLES =
  /^(BASH\w*|COMP_WORDBREAKS|DIRSTACK|EPOCH\w+|E?UID|FUNCNAME|GROUPS|HIST(CMD|CONTROL|FILE|FILESIZE|IGNORE|SIZE|TIMEFORMAT)|LINENO|OPTIND|PIPESTATUS|POSIXLY_CORRECT|PPID|S?RANDOM|SECONDS|SHELLOPTS|SHLVL)$/;

const STATE = `"$folder"${getJobRunStateFolder('')}`;

/**
 * The reusable supervisor's script.
 *
 * File descriptors: 3 and 4 connect to the handler, 5 writes to the watcher, 6 receives one byte from the watcher and
 * each logger when they finish, 7 and 8 are the pipe that starts the tool, 10 and 11 write to the loggers, and 12 and
 * 13 are the tool's logs.
 *
 * Each run gets new log pipes, because a leftover process could hold the old ones. A logger creates its next pipe as
 * descriptor 9 before it reports that it has finished, and the supervisor opens it through /proc. Since bash 5.1, a
 * here-string is a pipe that costs no fork.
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
    ran=0 asked=0 missed=0 tick=1000 missable=${MISSING_JOB_STATE_GRACE_MS.here / 1000}
    limits() { :; }; finish() { :; }
    cd ${STATE} && . ./run.sh
    reset_samples "$tick"
    until pace; read -r -t "$nap"; do
      heard=$?
      [ ! -e ended ] || break
      [ "$heard" -gt 128 ] && look || { stop signal; signal KILL; finish; exit; }
    done
    cd /proc
    printf . >&6
  done
}
look() {
  measure
  is_tick || return 0
  if [ -e run.json ]; then missed=0; elif [ $((missed += 1)) -ge "$missable" ]; then return 1; fi
  limits
  return 0
}
case $BASH_VERSION in
  [34].* | 5.0.*)
    take() { exec 9<"$1" && eval "exec \${1##*/}<&-"; }
    renew() { take <(echo); } ;;
  *) renew() { exec 9<<<''; } ;;
esac
keep() {
  trap '' TERM
  exec 3<&- 4>&- 5>&- 7<&- 8>&- 10>&-
  while exec >/dev/null && cd /proc && renew && read -r <&9 && printf . >&6 && IFS= read -r folder; do
    if ! exec >"$folder/$1"; then
      cd ${STATE} && stop room
    elif IFS= read -r -d '' -n 1 first; then
      cd ${STATE} && . ./run.sh || exit
      (ulimit -c 0; ulimit -f "$blocks"; if [ -n "$first" ]; then printf %s "$first"; else printf '\\0'; fi && exec cat)
      ${LOG_COPY_EXIT_CHECK}
    fi <&9
  done
}
become() {
  exec >&12 2>&13 3<&- 4>&- 5>&- 6>&- 8>&- 10>&- 11>&- 12>&- 13>&-
  IFS= read -r folder <&7 || exit
  exec 7<&-
  is_tool=yes
  . ${STATE}/run.sh || exit 125
  begin
}
[ /proc/$$ -ef /proc/self ] && exec 6<> <(:) && exec 5> >(watch) && exec 7< <(:) && exec 8>/dev/fd/7 || exit 1
exec 10> >(keep stdout) && output=/proc/$!/fd/9 && exec 11> >(keep stderr) && errors=/proc/$!/fd/9 || exit 1
read -r -t ${LOGGER_START_MS / 1000} -N 2 <&6 || exit 1
while :; do
  [ -p "$output" ] && [ -p "$errors" ] && exec 12>"$output" 13>"$errors" && echo >&4 || exit 1
  set -m
  become &
  tool=$!
  exec 12>&- 13>&-
  IFS= read -r folder <&3 && cd ${STATE} && [ ! -e stopped ] && kill -0 "$tool" && exec 2>said || exit 1
  printf '%s\\n' "$folder" >&10 && printf '%s\\n' "$folder" >&11 || exit 1
  again=yes
  totals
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
  totals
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
done
`;

/**
 * Builds the per-run script that the reusable supervisor and its helpers source. The command comes last, because only
 * the tool's process needs to parse it.
 */
export function buildReusableSupervisorInput(
  spec: JobRunSpec,
  start: JobLaunchCommand,
  hooks: ResourceLimitShellHooks,
): string {
  const tickMs = getSupervisorTickMs(spec);
  const variables = Object.entries(start.environment);
  const environment = Object.fromEntries(variables.filter(([name]) => !BASH_VARIABLES.test(name)));
  const others = variables.filter(([name]) => BASH_VARIABLES.test(name)).map(([name, value]) => `${name}=${value}`);
  const command = ignoreSignalsInShell(start.argv);
  const argv = [...(others.length > 0 ? [ENV_PROGRAM, ...others] : []), ...hooks.before, ...command.argv];
  return `tick=${tickMs} missable=${Math.ceil(MISSING_JOB_STATE_GRACE_MS.here / tickMs)}
blocks=${Math.floor(spec.limits.logBytesMax / BLOCK_BYTES) + 1}
limits() {
${buildJobLimitCheckScript(spec, 'return')}
}
${buildCleanupShellFunction(start)}
after() { ${hooks.after || ':'}
}
last() { ${hooks.last || ':'}; }
[ -n "$is_tool" ] || return 0
begin() {
  ${hooks.enter}
  ulimit -n ${JOB_OPEN_FILES_MAX} 2>/dev/null
  cd ${quoteForShell(getJobRunFolderPaths(spec.folder).working)} || exit 125
  unset OLDPWD
  ${buildShellExports({ environment })} 2>/dev/null
  ${command.trap}
  exec ${quoteShellArguments(argv)}
}
`;
}
