/**
 * The supervisor of supervisor.ts for this machine, where it has bash: one process that supervises one run after the other, and
 * leaves the same marks. Pure.
 *
 * Starting a program costs more than all else that a short job needs, and this one starts none but the tool: bash makes process
 * groups, pipes and pauses by itself. It forks the process that is to become the tool, and one for each log, before the run
 * comes. A log gets its `cat` with its first byte.
 *
 * It writes a line when it is ready and when a run is done, and reads the folder of each run. It ends when nobody is left to name
 * one, and after any run that did not end in peace, so that nothing of one run meets the next: no pipe serves two of them.
 */

import { stateFolder } from '../handler/run-state.js';
import { type RunSpec, runPaths } from '../run-spec.js';
import type { Fence } from './bounds.js';
import { quoted } from './enclosed.js';
import type { Start } from './start.js';
import {
  DRAIN_MS,
  ENV_PROGRAM,
  exportsOf,
  FILES_OPEN_MAX,
  finishText,
  HELPERS,
  limitsText,
  ORPHAN_MS,
  SYNC,
  tickMsOf,
  words,
} from './supervisor.js';

/** `ulimit` of bash counts in these. */
const BLOCK_BYTES = 1024;
/** bash remembers something of each child. */
const RUNS_MAX = 1000;
/** Variables that bash refuses, gives values of its own, or acts on: it computes OPTIND, and cuts the file of its history. */
const OF_BASH =
  /^(BASH\w*|COMP_WORDBREAKS|DIRSTACK|EPOCH\w+|E?UID|FUNCNAME|GROUPS|HIST\w+|LINENO|OPTIND|PIPESTATUS|POSIXLY_CORRECT|PPID|S?RANDOM|SECONDS|SHELLOPTS|SHLVL)$/;

const STATE = `"$folder"${stateFolder('')}`;

/**
 * Descriptors: 3 and 4 are the handler's, 5 leads to the watch, 6 brings a byte from the watch and each log when they are
 * through, 7 and 8 are the ends of the tool's word to begin, 10 and 11 are its logs.
 *
 * An empty line tells the watch that the tool has ended. A `read` whose time runs out may swallow it, so the mark counts too.
 *
 * Job control gives the tool a process group without making it deaf to SIGINT, and has the shell say how it died. Marks are
 * made in the current folder, which between two runs is one where none can be made.
 */
export const STANDING_SUPERVISOR = `exec 3<&0 4>&1 </dev/null >/dev/null
cd /proc
unset SHLVL OLDPWD
${HELPERS}
watch() {
  trap '' TERM HUP PIPE
  exec 3<&- 4>&-
  while read -r tool; do
    [ -n "$tool" ] && IFS= read -r folder || continue
    ran=0 asked=0 missed=0 tick=1 missable=${ORPHAN_MS.here / 1000}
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
    case $? in 0) ;; 153) stop "$1" ;; *) stop room ;; esac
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
  read -r -t ${DRAIN_MS / 1000} -N "$through" <&6 || again=
  true >done || again=
  last
  kill -0 "$PPID" || { again=; ${SYNC}; }
  cd /proc
  [ -n "$again" ] && [ ! -e ${STATE}/stopped ] && [ $((runs += 1)) -lt ${RUNS_MAX} ] || exit "$code"
  trap - TERM HUP PIPE
  echo >&4
done
`;

/** What the standing supervisor and its helpers read about one run. */
export function standingRunScript(spec: RunSpec, start: Start, fence: Fence): string {
  const tickMs = tickMsOf(spec);
  const variables = Object.entries(start.environment);
  const environment = Object.fromEntries(variables.filter(([name]) => !OF_BASH.test(name)));
  const others = variables.filter(([name]) => OF_BASH.test(name)).map(([name, value]) => `${name}=${value}`);
  const argv = [...(others.length > 0 ? [ENV_PROGRAM, ...others] : []), ...fence.before, ...start.argv];
  return `tick=${tickMs / 1000} missable=${Math.ceil(ORPHAN_MS.here / tickMs)}
blocks=${Math.floor(spec.limits.logBytesMax / BLOCK_BYTES) + 1}
begin() {
  ${fence.enter}
  ulimit -n ${FILES_OPEN_MAX} 2>/dev/null
  cd ${quoted(runPaths(spec.folder).working)} || exit 125
  unset OLDPWD
  ${exportsOf({ environment })} 2>/dev/null
  exec ${words(argv)}
}
limits() {
${limitsText(spec, 'return')}
}
${finishText(start)}
after() { ${fence.after || ':'}
}
last() { ${fence.last || ':'}; }
`;
}
