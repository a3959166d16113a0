/**
 * Shell functions with which a supervisor measures its tool. They append to a file that run-folder/run-usage.ts reads.
 * They use only built-ins, so they start no process, need no privilege, and go on while the node is down.
 *
 * - `totals` writes what the shell's finished children have used. It is called before and after the tool.
 * - `measure` samples the processes that descend from `$tool`. No shell can read a child's peak memory, and the time of
 *   a process that dies with its parent reaches no total. It writes only when a figure has grown by about 1 %.
 * - `pace` sets `nap` to the seconds until the next sample. Samples are frequent at first, for short jobs.
 *
 * The only text that a tool controls is the name in /proc/PID/stat. It must never reach an arithmetic expression, in
 * which bash would run commands.
 */
import { quoteForShell } from '../../../protocol/runtime/text/shell.js';

/** Below this difference, memory that processes share is not worth looking for. */
const SHARED_KIB_MIN = 16 * 1024;
/** Looking for it costs about 5 ms for this much memory, so one sample in so many looks. */
const KIB_PER_PAUSE = 512 * 1024;
/** Reading this many threads costs a few milliseconds, for which one sample is left out. */
const THREADS_PER_PAUSE = 48;

/**
 * bash seeks after each line that it reads, upon which the kernel generates the whole file again, so it reads a file at
 * once. A parent is read before its children, so that a child which exits meanwhile cannot count twice.
 */
export function buildUsageFunctions(file: string): string {
  const append = `>>${quoteForShell(file)}`;
  return `if [ -n "\${BASH_VERSION:-}" ]; then
  slurp() { text=; read -r -d '' text <"$1"; }
else
  slurp() { text=; while read -r line; do text="$text $line"; done <"$1"; }
fi
report() { slurp "$2"; [ -z "$text" ] || echo "$1" $text ${append}; } 2>/dev/null
totals() { command times ${append}; report io /proc/$$/io; } 2>/dev/null
reset_samples() { age=0 left=$1 period=$1 rest=0 pause=0 peak=0 spent=0 page=; }
pace() {
  step=$((age < 1000 ? 40 + age / 2 : age < 10000 ? 250 : 1000))
  [ "$step" -lt "$left" ] || step=$left
  age=$((age + step)) left=$((left - step)) nap=$((1000 + step))
  if [ "$step" -lt 1000 ]; then nap=0.\${nap#1}; else nap=1; fi
}
is_tick() { [ "$left" -eq 0 ] && left=$period; }
add_time() { [ $# -lt 15 ] || cpu=$((cpu + \${12} + \${13} + \${14} + \${15})); }
add_shares() {
  while [ $# -gt 1 ]; do
    case $1 in Pss_Anon: | Pss_Shmem:) shares=$((shares + $2)) has_shares=yes ;; SwapPss:) shares=$((shares + $2)) ;; esac
    shift
  done
}
measure() {
  [ $((rest -= 1)) -lt 0 ] && [ -r /proc/$$/task/$$/children ] || return 0
  [ -n "$page" ] || while read -r name page _; do [ "$name" != KernelPageSize: ] || break; done </proc/$$/smaps
  [ -n "$page" ] || return 0
  cpu=0 used=0 largest=0 mapped=0 threads=0 pids= level=$tool
  while [ -n "$level" ]; do
    pids="$pids $level" next=
    for pid in $level; do
      read -r _ resident shared _ </proc/$pid/statm || continue
      own=$(((resident - shared) * page))
      used=$((used + own)) mapped=$((mapped + resident * page)) largest=$((own > largest ? own : largest))
      slurp /proc/$pid/stat
      case $text in *') '*) add_time \${text##*) } ;; esac
      for task in /proc/$pid/task/*; do
        line= threads=$((threads + 1))
        read -r line <"$task/children"
        next="$next\${line:+ $line}"
      done
    done
    level=$next
  done
  rest=$((threads / ${THREADS_PER_PAUSE}))
  if [ $((mapped - largest)) -gt ${SHARED_KIB_MIN} ]; then
    if [ $((pause -= 1)) -ge 0 ] || [ "$mapped" -le "$peak" ]; then
      used=$largest
    else
      shares=0 has_shares= pause=$((mapped / ${KIB_PER_PAUSE}))
      for pid in $pids; do slurp /proc/$pid/smaps_rollup; add_shares $text; done
      [ -z "$has_shares" ] || used=$((shares > largest ? shares : largest))
    fi
  fi
  [ "$used" -gt $((peak + peak / 128)) ] || [ "$cpu" -gt $((spent + spent / 128)) ] || return 0
  peak=$((used > peak ? used : peak)) spent=$((cpu > spent ? cpu : spent))
  echo "sample $peak $spent" ${append}
} 2>/dev/null`;
}

/** Builds the shell code that reports a run's control groups after the tool has exited. */
export function buildCgroupUsageReport(groups: { memory: string; cpu: string }, isV1: boolean): string {
  const report = (label: string, folder: string, file: string) =>
    `report ${label} ${quoteForShell(`${folder}/${file}`)}`;
  const memory = [
    report('peak', groups.memory, isV1 ? 'memory.max_usage_in_bytes' : 'memory.peak'),
    report('memory', groups.memory, 'memory.stat'),
    ...(isV1 ? [report('kernel', groups.memory, 'memory.kmem.max_usage_in_bytes')] : []),
  ];
  // The reads and writes of a stopped tool's processes are in no total, so its page cache is unknown.
  return `${isV1 ? report('nanoseconds', groups.cpu, 'cpuacct.usage') : report('cpu', groups.cpu, 'cpu.stat')}
[ -e stopped ] || { ${memory.join('; ')}; }`;
}

/** The samples of a container's first process, which has no other loop. An image's `sleep` may lack fractions. */
export const CONTAINER_SAMPLING_LOOP =
  '(reset_samples 1000; while pace; sleep "$nap" || sleep 1; do measure; is_tick; done) </dev/null >/dev/null 2>&1 &';
