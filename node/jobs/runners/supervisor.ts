/**
 * Builds the supervisor script for batch jobs, and for local jobs if the reusable supervisor is unavailable. It starts
 * the tool, captures its logs, enforces its limits, measures it and writes the marker files of run-state.ts. It is independent of
 * the node, so runs continue while the node is down. A Node.js supervisor would cost 40 MB and 40 ms per run.
 *
 * Logs pass through `cat` under a file size limit, which caps them without buffering. If the tool wrote to the files
 * directly, every `> /dev/stderr` would truncate them.
 */

import { quoteForShell } from '../../../protocol/runtime/text/shell.js';
import { buildFileSizesScript } from '../run-folder/file-sizes.js';
import { getJobRunStateFolder, PAUSED_RUN_FILE, USAGE_RUN_FILE, WANTED_RUN_FILE } from '../run-folder/run-state.js';
import { getJobRunFolderPaths, type JobRunSpec } from '../run-spec.js';
import type { ResourceLimitShellHooks } from './resource-limits.js';
import type { JobLaunchCommand } from './start.js';
import { buildUsageFunctions } from './usage-script.js';

export const ENV_PROGRAM = '/usr/bin/env';
export const ENV_COMMAND_RESET_SIGNALS_FLAG = '--default-signal';
const TICK_MS = 1000;
/**
 * How long a run's state may be missing before the supervisor kills the run. Longer for shared disks, which can stall.
 */
export const MISSING_JOB_STATE_GRACE_MS = { here: 2000, remote: 600_000 };
/** How long to keep reading logs after the tool exits, in case a child still holds the pipe open. */
export const TOOL_STDIO_FLUSH_TIMEOUT_MS = 2000;
const BLOCK_BYTES = 512;
export const JOB_OPEN_FILES_MAX = 65_536;
const NAME = /^[A-Za-z_][A-Za-z0-9_]*$/;

export const SYNC_OUTPUTS_COMMAND = 'sync -f . && true >synced';
export const JOB_SUPERVISOR_SHELL_HELPERS = `stop() { [ -e stopped ] || { true >"stopped.$1"; true >stopped; }; }
signal() { kill -"$1" -"$tool" || kill -"$1" "$tool"; } 2>/dev/null
${buildUsageFunctions(USAGE_RUN_FILE)}`;
/**
 * Stops the run unless the `cat` of the log `$1` succeeded. 153 is the signal for its size limit. Any other signal, as
 * in an eviction, says nothing about the disk.
 */
export const LOG_COPY_EXIT_CHECK =
  'case $? in 0) ;; 153) stop "$1" ;; 129 | 1[3-9]?) stop signal ;; *) stop room ;; esac';

export interface JobSupervisorScriptOptions {
  start: JobLaunchCommand;
  fence: ResourceLimitShellHooks;
  /** Shell code that runs first on the machine. */
  prologue?: string | undefined;
  /** Shell code that adjusts the tool's environment on the machine where it runs. */
  afterExports?: string | undefined;
  /** Whether the run is on another machine. Its files are then listed and synced before it reports completion. */
  isRemote: boolean;
  /** Whether the machine's `env` can reset signal handlers. If undefined, the script detects it. */
  resetsSignals?: boolean;
}

export function buildSupervisorScript(spec: JobRunSpec, supervision: JobSupervisorScriptOptions): string {
  const { start, fence, isRemote, prologue } = supervision;
  // The pipes exist after one start, so a batch system that starts the script again cannot run the tool over its files.
  return `#!/bin/sh
exec </dev/null${prologue ? `\n${prologue}` : ''}
cd ${quoteForShell(getJobRunStateFolder(spec.folder))} && [ ! -e stopped ] && mkfifo stdout stderr || exit 1
exec 3>said
${JOB_SUPERVISOR_SHELL_HELPERS}
${buildCleanupShellFunction(start)}
keep() {
  trap '' TERM
  (ulimit -c 0; ulimit -f ${Math.floor(spec.limits.logBytesMax / BLOCK_BYTES) + 1}; exec cat >${quoteForShell(spec.folder)}/"$1")
  ${LOG_COPY_EXIT_CHECK}
} 2>/dev/null
totals
${toolText(spec, supervision)} >stdout 2>stderr 3>&- &
tool=$!
keep stdout <stdout &
logs=$!
keep stderr <stderr &
logs="$logs $!"
trap 'stop signal' TERM HUP
trap : USR1
true >"started.$tool"
${watchText(spec, isRemote)} &
watch=$!
while wait "$tool" 2>&3; code=$?; kill -0 "$tool" 2>/dev/null; do :; done
[ "$code" -ne 0 ] || trap : TERM HUP
kill -KILL -"$tool" 2>/dev/null
totals
[ ! -e stopped ] || { finish & logs="$logs $!"; }
${fence.after}
true >"exit.$code"
true >ended
wait $logs
kill -USR2 "$watch"
wait "$watch" 2>/dev/null
${isRemote ? `${buildFileSizesScript(quoteForShell(spec.folder))}\n${SYNC_OUTPUTS_COMMAND}` : ''}
true >done
${fence.last}
${isRemote ? '' : `kill -0 "$PPID" 2>/dev/null || { ${SYNC_OUTPUTS_COMMAND}; }`}
exit "$code"
`;
}

/**
 * Builds the shell code that starts the tool in its own process group, so that its signals cannot kill the supervisor.
 * Background processes ignore SIGINT, which only `env` can reset.
 */
function toolText(
  spec: JobRunSpec,
  { start, fence, afterExports = '', resetsSignals }: JobSupervisorScriptOptions,
): string {
  const reset = `${ENV_PROGRAM} ${ENV_COMMAND_RESET_SIGNALS_FLAG}=INT,QUIT`;
  const canReset = resetsSignals === undefined ? `${reset} true 2>/dev/null` : String(resetsSignals);
  return `apart=
for file in /usr/bin/setsid /bin/setsid; do [ ! -x $file ] || apart=$file; done
if [ -z "$apart" ]; then set -m; elif ${canReset}; then apart="${reset} $apart"; fi
(
  ${fence.enter}
  ulimit -n ${JOB_OPEN_FILES_MAX} 2>/dev/null
  cd ${quoteForShell(getJobRunFolderPaths(spec.folder).working)} || exit 125
  unset OLDPWD
  ${buildShellExports(start)}
  ${afterExports}
  ${start.argumentsScript ?? ''}
  exec $apart ${quoteShellArguments([...fence.before, ...start.argv])}${start.argumentsScript ? ' "$@"' : ''}
)`;
}

/**
 * Builds the watchdog loop. It counts ticks, so clock changes and suspension do not kill jobs. It kills and reaps its
 * own `sleep`, because a container may have no init process to reap orphans.
 */
function watchText(spec: JobRunSpec, isRemote: boolean): string {
  const tickMs = getSupervisorTickMs(spec);
  const ticks = (ms: number) => Math.ceil(ms / tickMs);
  return `(
  trap '' TERM HUP
  ran=0 asked=0 over=0 missed=0 before=$!
  trap '[ "$!" = "$before" ] || kill -KILL $!; wait; exit' USR2
  reset_samples ${tickMs}
  while pace; sleep "$nap" & wait $!; kill -0 $$; do
    [ -e ended ] || measure
    is_tick || continue
    if [ -e ${spec.localPath === undefined ? 'run.json' : WANTED_RUN_FILE} ]; then missed=0; elif [ $((missed += 1)) -ge ${ticks(MISSING_JOB_STATE_GRACE_MS[isRemote ? 'remote' : 'here'])} ]; then break; fi
    if [ -e ended ]; then
      [ $((over += 1)) -lt ${ticks(TOOL_STDIO_FLUSH_TIMEOUT_MS)} ] || kill -USR1 $$
      continue
    fi
${buildJobLimitCheckScript(spec, 'continue')}
  done
  [ -e ended ] || { stop signal; signal KILL; finish; }
  kill -USR1 $$
) 2>/dev/null 3>&-`;
}

export function getSupervisorTickMs({ limits }: JobRunSpec): number {
  return Math.ceil(Math.max(10, Math.min(TICK_MS, limits.killGraceMs, limits.walltimeMs ?? TICK_MS)));
}

/** Builds the shell code that checks the run's limits on each tick. `leave` is the keyword that ends the tick early. */
export function buildJobLimitCheckScript(spec: JobRunSpec, leave: 'continue' | 'return'): string {
  const { walltimeMs, killGraceMs, outputBytesMax } = spec.limits;
  const ticks = (ms: number) => Math.ceil(ms / getSupervisorTickMs(spec));
  const tooLarge = `find ${quoteForShell(getJobRunFolderPaths(spec.folder).outputs)} -type f -size +${outputBytesMax}c`;
  const orphanCheck = spec.isOnVolunteer ? 'kill -0 "$PPID" 2>/dev/null || stop signal; ' : '';
  const unlessPaused = spec.isOnVolunteer ? `[ -e ${PAUSED_RUN_FILE} ] || ` : '';
  return `    ${orphanCheck}${walltimeMs === null ? '' : `${unlessPaused}[ $((ran += 1)) -lt ${ticks(walltimeMs)} ] || stop walltime`}
    ${outputBytesMax === undefined ? '' : `[ -z "$(${tooLarge})" ] || stop output`}
    [ -e stopped ] || ${leave}
    [ "$asked" -gt 0 ] || signal TERM
    [ $((asked += 1)) -le ${ticks(killGraceMs)} ] || signal KILL`;
}

export function buildCleanupShellFunction(start: JobLaunchCommand): string {
  return `finish() { ${start.end === undefined ? ':' : `(${buildShellExports(start)}; exec ${quoteShellArguments(start.end)}) >/dev/null 2>&1`}; }`;
}

/** Builds an `export` statement. Skips invalid variable names, which the tool's shell would drop anyway. */
export function buildShellExports({ environment }: Pick<JobLaunchCommand, 'environment'>): string {
  const named = Object.entries(environment).filter(([name]) => NAME.test(name));
  return `export ${named.map(([name, value]) => `${name}=${quoteForShell(value)}`).join(' ')}`;
}

export function quoteShellArguments(argv: readonly string[]): string {
  return argv.map(quoteForShell).join(' ');
}
