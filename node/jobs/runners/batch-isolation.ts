/**
 * Isolates a batch job. Its machine differs from the node: bubblewrap may not work, hidden paths may be missing or exist
 * only there, and links may lead elsewhere. The node therefore only lists the rules, and shell code on that machine
 * probes bubblewrap, resolves the paths and orders the mounts.
 *
 * As in isolation/mount-plan.ts, the rule for the deepest path wins, and among rules for one path the last. Paths stay
 * in shell variables and never pass through a program's input, so a file name cannot add a rule.
 */

import { quoteForShell } from '../../../protocol/runtime/text/shell.js';
import { buildInputCopyScript } from '../isolation/input-copies.js';
import { ACCELERATOR_DEVICE_PATTERNS } from '../isolation/machine-paths.js';
import { completeUnresolvedRules, type UnresolvedSandboxPathRule } from '../isolation/mount-plan.js';
import { ISOLATED_JOB_SYSTEM_PATHS } from '../isolation/system-paths.js';
import { getJobRunStateFilePath, UNISOLATED_RUN_FILE } from '../run-folder/run-state.js';
import { writeFileWithoutFollowingLink } from '../run-folder/work-files.js';
import { type BatchJobIsolationSpec, getJobRunFolderPaths, JOB_PROCESS_MARKER_ENV_VARIABLE } from '../run-spec.js';
import { BATCH_DRIVERS } from './batch-drivers.js';
import { BUBBLEWRAP_FLAGS, BUBBLEWRAP_IGNORED_SIGNALS, BUBBLEWRAP_SEALING_FLAGS, TRIAL_MOUNTS } from './bubblewrap.js';
import { createTooManyMountsError, listIsolationRules, MOUNTS_MAX, writeIsolatedEntry } from './isolated-start.js';
import type { JobLaunchCommand, JobScriptLaunchRequest } from './start.js';
import { ENV_COMMAND_RESET_SIGNALS_FLAG, ENV_PROGRAM, quoteShellArguments } from './supervisor.js';

/** Sets `problem` unless bubblewrap works. Root gets no user namespace, for the reason in `probeBubblewrap`. */
const PROBE = `problem= sealed= ignore= reset=
try() { bwrap ${BUBBLEWRAP_FLAGS.join(' ')} "$@" ${TRIAL_MOUNTS.join(' ')} /bin/sh -c : 2>&1; }
if ! command -v bwrap >/dev/null; then problem='bubblewrap is not installed'
elif [ "$(id -u)" != 0 ] && try ${BUBBLEWRAP_SEALING_FLAGS.join(' ')} >/dev/null; then sealed='${BUBBLEWRAP_SEALING_FLAGS.join(' ')}'
elif ! said=$(try); then problem="bubblewrap does not work ($said)"
fi
if ${ENV_PROGRAM} --ignore-signal=HUP true 2>/dev/null; then
  ignore='${ENV_PROGRAM} --ignore-signal=${BUBBLEWRAP_IGNORED_SIGNALS}'
  reset='${ENV_PROGRAM} ${ENV_COMMAND_RESET_SIGNALS_FLAG}=${BUBBLEWRAP_IGNORED_SIGNALS}'
fi`;

/**
 * `rule RANK ACCESS PATH SOURCE OPEN OPEN_ACCESS` adds a rule if its path exists, with the links that lead to it. A link
 * below OPEN is not followed out of that folder if jobs can write to it, and otherwise not into a hidden folder.
 *
 * `resolve PATH RANK` sets `real`, and adds the links on the way if it gets a rank.
 */
const FUNCTIONS = `newline='
' count=0 order= hidden=
resolve() {
  real= remaining=$1 hops=0
  while [ -n "$remaining" ]; do
    part=\${remaining%%/*}
    case $remaining in */*) remaining=\${remaining#*/} ;; *) remaining= ;; esac
    case $part in '' | .) continue ;; ..) real=\${real%/*}; continue ;; esac
    [ -L "$real/$part" ] || { real=$real/$part; continue; }
    pointer=$(readlink -- "$real/$part" && echo .) && [ $((hops += 1)) -le 40 ] || exit 125
    pointer=\${pointer%??}
    [ -z "$2" ] || add "$2" link "$real/$part" "$pointer"
    case $pointer in /*) real= ;; esac
    remaining=$pointer/$remaining
  done
  real=\${real:-/}
}
add() {
  count=$((count + 1))
  eval "kind$count=\\$2 at$count=\\$3 from$count=\\$4"
  order="$order\${#3} $1 $count$newline"
}
rule() {
  [ -e "$3" ] || return 0
  if [ -n "$5" ]; then
    resolve "$3"
    target=$real
    resolve "$5"
    if [ "\${real%/}/\${3#"\${5%/}"/}" != "$target" ]; then
      case $6$target in write"\${real%/}"/* | private*) ;; *) return 0 ;; esac
      for one in $hidden; do eval "at=\\$at$one"; case $target/ in "$at"/*) return 0 ;; esac; done
    fi
  fi
  if [ "$2" = hidden ]; then resolve "$3"; else resolve "$3" "$1"; fi
  add "$1" "$2" "$real" "\${4:-$real}"
  [ "$2" != hidden ] || hidden="$hidden $count"
}
hide() { rule 0 hidden "$1"; }
need() { [ -e "$1" ] || { echo "$1 does not exist on $(uname -n)" >&2; exit 125; }; }`;

/**
 * Sets the positional parameters to bubblewrap's mount arguments. A parent's path is shorter, so it is mounted first.
 * `around` finds out whether the closest mount above `at` shows the machine's files, covers them, or does not exist.
 */
const MOUNTS = `order=$(printf %s "$order" | sort -k1,1n -k2,2nr | cut -d' ' -f3)
[ -n "$order" ] || exit 125
seen=$newline covers=$newline links=$newline empty=
around() {
  above=$at
  while [ -n "$above" ]; do
    above=\${above%/*}
    case $covers in *"$newline\${above:-/}$newline"*) above=covered; return ;; esac
    case $seen in *"$newline\${above:-/}$newline"*) above=shown; return ;; esac
  done
}
set --
for one in $order; do
  eval "kind=\\$kind$one at=\\$at$one from=\\$from$one"
  case $seen$links in *"$newline$at$newline"*) continue ;; esac
  case $kind in
    link) links=$links$at$newline; around; [ "$above" = shown ] || set -- "$@" --symlink "$from" "$at"; continue ;;
    hidden)
      around
      if [ -z "$above" ]; then :
      elif [ -d "$at" ]; then set -- "$@" --tmpfs "$at"; empty="$empty $one"
      else set -- "$@" --ro-bind /dev/null "$at"; fi ;;
    read) set -- "$@" --ro-bind "$from" "$at" ;;
    write | private) set -- "$@" --dev-bind "$from" "$at" ;;
    *) set -- "$@" "--$kind" "$at" ;;
  esac
  seen=$seen$at$newline
  case $kind in hidden | private | tmpfs | dev) covers=$covers$at$newline ;; esac
done
for one in $empty; do eval "at=\\$at$one"; set -- "$@" --remount-ro "$at"; done
case $seen in *"$newline/$newline"*) ;; *) set -- "$@" --remount-ro / ;; esac`;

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
  copiesInputs: boolean,
): JobLaunchCommand {
  const { entry, environment } = getJobRunFolderPaths(folder);
  // The supervisor adds the job's allocation to this file.
  writeFileWithoutFollowingLink(environment, '');
  writeIsolatedEntry(
    folder,
    start,
    `. ${quoteForShell(environment)}; exec "$@" /bin/sh ${quoteForShell(start.script)}`,
  );
  const copy = copiesInputs ? `{ ${buildInputCopyScript(folder)}; } || exit 125\n  ` : '';
  const argumentsScript = `${PROBE}
if [ -n "$problem" ]; then
  echo "on $(uname -n), $problem" >${quoteForShell(getJobRunStateFilePath(folder, UNISOLATED_RUN_FILE))}
  ${isolation.isRequired ? 'exit 125' : `${copy}set -- /bin/sh ${quoteForShell(entry)}`}
else
${FUNCTIONS}
add 0 proc /proc
add 0 dev /dev
home=$(getent passwd "$(id -u)" 2>/dev/null | cut -d: -f6)
[ -z "$home" ] || hide "$home/.ssh"
${BATCH_PRIVATE_PATHS}
for shown in ${ISOLATED_JOB_SYSTEM_PATHS.join(' ')}; do rule 0 read "$shown"; done
for device in ${ACCELERATOR_DEVICE_PATTERNS.join(' ')}; do rule 0 write "$device"; done
${buildRuleCalls(folder, isolation).join('\n')}
${MOUNTS}
set -- $ignore bwrap ${BUBBLEWRAP_FLAGS.join(' ')} $sealed "$@" /bin/sh ${quoteForShell(entry)} $reset
fi`;
  return { argv: [], argumentsScript, environment: { [JOB_PROCESS_MARKER_ENV_VARIABLE]: folder } };
}

function buildRuleCalls(folder: string, isolation: BatchJobIsolationSpec): string[] {
  const { privateFolders = [], blobs } = isolation;
  const onDisk = privateFolders.filter((path) => path !== SHARED_MEMORY);
  const given: UnresolvedSandboxPathRule[] = listIsolationRules(folder, { ...isolation, privateFolders: onDisk });
  if (onDisk.length < privateFolders.length) given.push({ path: SHARED_MEMORY, access: 'private' });
  let rules = completeUnresolvedRules(given);
  const isTooMany = () => rules.filter(({ access }) => access === 'read').length > MOUNTS_MAX;
  // A rule inside a readable folder matters only if its path is a link.
  if (isTooMany()) rules = rules.filter(({ access, around }) => access !== 'read' || around !== 'read');
  if (isTooMany()) throw createTooManyMountsError();
  const inputs = new Set(blobs);
  const calls = rules.map(({ access, path, source = '', open }, index) => {
    const kind = access === 'private' && source === '' ? 'tmpfs' : access;
    const call = `rule ${quoteShellArguments([String(index + 1), kind, path, source, open?.path ?? '', open?.access ?? ''])}`;
    // A missing input must not go unnoticed, as it would in the first command of a pipeline.
    const isInput = inputs.has(path) || (access === 'read' && source !== '');
    return { access, text: isInput ? `need ${quoteForShell(path)}; ${call}` : call };
  });
  // Hidden folders come first, because the other rules are checked against them.
  return calls.sort((a, b) => Number(b.access === 'hidden') - Number(a.access === 'hidden')).map(({ text }) => text);
}
