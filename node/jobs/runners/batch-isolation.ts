/**
 * Isolates a batch job. Its machine differs from the node: bubblewrap may not work, hidden paths may be missing or exist
 * only there, and links may lead elsewhere. The node therefore only lists the rules, and shell code on that machine
 * probes bubblewrap, resolves the paths and orders the mounts.
 *
 * As in isolation/mount-plan.ts, the rule for the deepest path wins, and among rules for one path the last. Paths stay
 * in shell variables and never pass through a program's input, so a file name cannot add a rule.
 */

import { quoteForShell } from '../../../protocol/runtime/text/shell.js';
import { ACCELERATOR_DEVICE_PATTERNS } from '../isolation/machine-paths.js';
import { completeUnresolvedRules, type UnresolvedSandboxPathRule } from '../isolation/mount-plan.js';
import { getJobRunStateFilePath, UNISOLATED_RUN_FILE } from '../run-folder/run-state.js';
import { writeFileWithoutFollowingLink } from '../run-folder/work-files.js';
import { type BatchJobIsolationSpec, getJobRunFolderPaths, JOB_PROCESS_MARKER_ENV_VARIABLE } from '../run-spec.js';
import { BATCH_DRIVERS } from './batch-drivers.js';
import { BUBBLEWRAP_FLAGS, BUBBLEWRAP_IGNORED_SIGNALS, BUBBLEWRAP_SEALING_FLAGS } from './bubblewrap.js';
import { createTooManyMountsError, listIsolationRules, MOUNTS_MAX, writeIsolatedEntry } from './isolated-start.js';
import type { JobLaunchCommand, JobScriptLaunchRequest } from './start.js';
import { ENV_COMMAND_RESET_SIGNALS_FLAG, ENV_PROGRAM, quoteShellArguments } from './supervisor.js';

/** Sets `problem` unless bubblewrap works. Root gets no user namespace, for the reason in `probeBubblewrap`. */
const PROBE = `problem= sealed= ignore= reset=
try() { bwrap ${BUBBLEWRAP_FLAGS.join(' ')} "$@" --ro-bind / / --proc /proc --dev /dev /bin/sh -c : 2>&1; }
if ! command -v bwrap >/dev/null; then problem='bubblewrap is not installed'
elif [ "$(id -u)" != 0 ] && try ${BUBBLEWRAP_SEALING_FLAGS.join(' ')} >/dev/null; then sealed='${BUBBLEWRAP_SEALING_FLAGS.join(' ')}'
elif ! said=$(try); then problem="bubblewrap does not work ($said)"
fi
if ${ENV_PROGRAM} --ignore-signal=HUP true 2>/dev/null; then
  ignore='${ENV_PROGRAM} --ignore-signal=${BUBBLEWRAP_IGNORED_SIGNALS}'
  reset='${ENV_PROGRAM} ${ENV_COMMAND_RESET_SIGNALS_FLAG}=${BUBBLEWRAP_IGNORED_SIGNALS}'
fi`;

/**
 * `rule RANK ACCESS PATH SOURCE COVER OPEN` adds a rule if its path exists. A link below the hidden or private folder
 * COVER is created again. A link below OPEN, which jobs can write to, is not followed into a hidden folder.
 */
const FUNCTIONS = `newline='
' count=0 order= hidden=
resolve() { real=$(readlink -f -- "$1" && echo .) || exit 125; real=\${real%??}; }
add() {
  count=$((count + 1))
  eval "kind$count=\\$2 at$count=\\$3 from$count=\\$4"
  order="$order\${#3} $1 $count$newline"
}
rule() {
  [ -e "$3" ] || return 0
  resolve "$3"
  target=$real
  if [ -n "$6" ] && resolve "$6" && [ "\${real%/}/\${3#"\${6%/}"/}" != "$target" ]; then
    for one in $hidden; do eval "at=\\$at$one"; case $target/ in "$at"/*) return 0 ;; esac; done
  fi
  add "$1" "$2" "$target" "\${4:-$target}"
  [ "$2" != hidden ] || hidden="$hidden $count"
  [ -z "$5" ] || { resolve "$5"; at=$real\${3#"$5"}; [ "$at" = "$target" ] || add "$1" link "$at" "$target"; }
}
hide() { rule 0 hidden "$1"; }
need() { [ -e "$1" ] || { echo "$1 does not exist on $(uname -n)" >&2; exit 125; }; }`;

/** Sets the positional parameters to bubblewrap's mount arguments. A parent's path is shorter, so it is mounted first. */
const MOUNTS = `order=$(printf %s "$order" | sort -k1,1n -k2,2nr | cut -d' ' -f3)
[ -n "$order" ] || exit 125
seen=$newline empty=
set -- --ro-bind / /
for one in $order; do
  eval "kind=\\$kind$one at=\\$at$one from=\\$from$one"
  case $seen in *"$newline$at$newline"*) continue ;; esac
  seen=$seen$at$newline
  case $kind in
    hidden) if [ -d "$at" ]; then set -- "$@" --tmpfs "$at"; empty="$empty $one"; else set -- "$@" --ro-bind /dev/null "$at"; fi ;;
    read) set -- "$@" --ro-bind "$from" "$at" ;;
    write | private) set -- "$@" --dev-bind "$from" "$at" ;;
    link) set -- "$@" --symlink "$from" "$at" ;;
    *) set -- "$@" "--$kind" "$at" ;;
  esac
done
for one in $empty; do eval "at=\\$at$one"; set -- "$@" --remount-ro "$at"; done`;

/** A machine can belong to several batch systems, so the paths of all are hidden. */
const BATCH_PRIVATE_PATHS = Object.values(BATCH_DRIVERS)
  .map(({ privatePathsScript }) => privatePathsScript)
  .join('\n');

/** Shared memory is a tmpfs that counts towards the job's memory, since the run's folder is on a network file system. */
const SHARED_MEMORY = '/dev/shm';

export function buildIsolatedBatchCommand(
  folder: string,
  isolation: BatchJobIsolationSpec,
  start: JobScriptLaunchRequest,
): JobLaunchCommand {
  const { entry, environment } = getJobRunFolderPaths(folder);
  // The supervisor adds the job's allocation to this file.
  writeFileWithoutFollowingLink(environment, '');
  writeIsolatedEntry(
    folder,
    start,
    `. ${quoteForShell(environment)}; exec "$@" /bin/sh ${quoteForShell(start.script)}`,
  );
  const argumentsScript = `${PROBE}
if [ -n "$problem" ]; then
  echo "on $(uname -n), $problem" >${quoteForShell(getJobRunStateFilePath(folder, UNISOLATED_RUN_FILE))}
  ${isolation.isRequired ? 'exit 125' : `set -- /bin/sh ${quoteForShell(entry)}`}
else
${FUNCTIONS}
add 0 proc /proc
add 0 dev /dev
home=$(getent passwd "$(id -u)" 2>/dev/null | cut -d: -f6)
[ -z "$home" ] || hide "$home/.ssh"
${BATCH_PRIVATE_PATHS}
for device in ${ACCELERATOR_DEVICE_PATTERNS.join(' ')}; do rule 0 write "$device"; done
${buildRuleCalls(folder, isolation).join('\n')}
${MOUNTS}
set -- $ignore bwrap ${BUBBLEWRAP_FLAGS.join(' ')} $sealed "$@" /bin/sh ${quoteForShell(entry)} $reset
fi`;
  return { argv: [], argumentsScript, environment: { [JOB_PROCESS_MARKER_ENV_VARIABLE]: folder } };
}

function buildRuleCalls(folder: string, isolation: BatchJobIsolationSpec): string[] {
  const { privateFolders = [], configured, blobs } = isolation;
  const onDisk = privateFolders.filter((path) => path !== SHARED_MEMORY);
  const given: UnresolvedSandboxPathRule[] = listIsolationRules(folder, { ...isolation, privateFolders: onDisk });
  if (onDisk.length < privateFolders.length) given.push({ path: SHARED_MEMORY, access: 'private' });
  let rules = completeUnresolvedRules(given, configured);
  const isTooMany = () => rules.filter(({ access }) => access === 'read').length > MOUNTS_MAX;
  // A rule inside a readable folder matters only if its path is a link.
  if (isTooMany()) rules = rules.filter(({ access, around }) => access !== 'read' || around !== 'read');
  if (isTooMany()) throw createTooManyMountsError();
  const inputs = new Set(blobs);
  const calls = rules.map(({ access, path, source = '', cover = '', open = '' }, index) => {
    const kind = access === 'private' && source === '' ? 'tmpfs' : access;
    const call = `rule ${quoteShellArguments([String(index + 1), kind, path, source, cover, open])}`;
    // A missing input must not go unnoticed, as it would in the first command of a pipeline.
    const isInput = inputs.has(path) || (access === 'read' && source !== '');
    return { access, text: isInput ? `need ${quoteForShell(path)}; ${call}` : call };
  });
  // Hidden folders come first, because the other rules are checked against them.
  return calls.sort((a, b) => Number(b.access === 'hidden') - Number(a.access === 'hidden')).map(({ text }) => text);
}
