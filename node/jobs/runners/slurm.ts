/** Slurm driver that uses the command line tools, because few clusters offer the REST API or DRMAA. */
import { BATCH_SYSTEMS } from '../batch-systems.js';
import type { BatchSystem, BatchSystemJobSpec, BatchSystemJobStatus, TerminatedJobRunState } from './batch.js';
import type { ExecCommand } from './local.js';
import type { JobProcessState } from './runner.js';

/** Matches Slurm's terminal job states. */
const ENDED = /^(BOOT_FAIL|CANCELLED|COMPLETED|DEADLINE|FAILED|NODE_FAIL|OUT_OF_MEMORY|PREEMPTED|TIMEOUT)\b/;
const WAITING = /^(PENDING|CONFIGURING|REQUEUE)/;
/** Matches temporary sbatch errors: the controller is down or overloaded, or the user's submit limit is reached. */
const TRANSIENT_ERROR = /unable to contact|timed out|temporarily|socket|connect|zero bytes|munge|MaxSubmit|GrpSubmit/i;

/** Slurm subtracts this from a job's priority. It outweighs the usual weights of age, size and fair share. */
const BORROWED_JOB_NICE = 1_000_000_000;

/**
 * Shell code that calls `hide` for Slurm's own paths on a job's machine: a MUNGE socket in an unusual place, through
 * which a job could submit an unisolated one, and the spool folder with the scripts of the node's other jobs.
 */
export const SLURM_PRIVATE_PATHS_SCRIPT = `hide "$(sed -n 's/^ *AuthInfo=.*socket=\\([^, #]*\\).*/\\1/Ip' "\${SLURM_CONF:-/etc/slurm/slurm.conf}" 2>/dev/null)"
case $0 in /*/job*/slurm_script) hide "\${0%/job*/slurm_script}" ;; esac`;

export class SlurmBatchSystem implements BatchSystem {
  readonly name = BATCH_SYSTEMS.slurm.name;
  /** Reads the allocation from Slurm's variables. Only the controller knows it for `--mem=0` and `--mem-per-gpu`. */
  readonly allocationScript = `cores=$((SLURM_CPUS_ON_NODE))
memory=$((SLURM_MEM_PER_NODE > 0 ? SLURM_MEM_PER_NODE : SLURM_MEM_PER_CPU * cores))
if [ "$memory" -eq 0 ]; then
  for field in $(scontrol --details show job "$SLURM_JOB_ID" | grep ' CPU_IDs='); do
    [ "\${field%%=*}" != Mem ] || memory=\${field#*=}
  done
fi`;

  constructor(private readonly exec: ExecCommand) {}

  async submit(job: BatchSystemJobSpec): Promise<{ id: string } | { refused: string }> {
    // Reject other clusters, because the job would be queried and cancelled in the wrong one.
    if (job.arguments.some((word) => /^(-M|--clusters?\b)/.test(word))) {
      return { refused: "--clusters is not supported. Select the cluster with SLURM_CONF in the node's environment." };
    }
    const { exitCode, stdout, said } = await this.exec(['sbatch', ...buildSbatchArguments(job)]);
    const id = /^(\d+)(;\S+)?$/m.exec(stdout)?.[1];
    if (exitCode === 0 && id !== undefined) return { id };
    if (exitCode === null || TRANSIENT_ERROR.test(said)) throw new Error(said);
    return { refused: said };
  }

  async list(): Promise<BatchSystemJobStatus[]> {
    const { exitCode, stdout, said } = await this.exec([
      'squeue',
      '--me',
      '-h',
      '-a',
      '-t',
      'all',
      '-o',
      '%i|%T|%r|%j',
    ]);
    if (exitCode !== 0) throw new Error(said);
    return stdout.split('\n').flatMap((line) => {
      const [id = '', state = '', reason = '', ...name] = line.split('|');
      return id === '' ? [] : [{ id, name: name.join('|'), state: stateOf(state, reason) }];
    });
  }

  /**
   * Determines why a job ended. The controller forgets a job after five minutes; then sacct decides or, without
   * accounting, the messages that Slurm wrote on the job's machine.
   */
  async explain(
    id: string,
    listed: TerminatedJobRunState | undefined,
    messages: string,
  ): Promise<TerminatedJobRunState> {
    if (/exceeded memory limit|oom[-_]kill/i.test(messages)) return ended('OUT_OF_MEMORY');
    if (/due to time limit/i.test(messages)) return ended('TIMEOUT');
    if (listed !== undefined) return listed;
    const { exitCode, stdout } = await this.exec(['sacct', '-n', '-X', '-P', '-o', 'State', '-j', id]);
    const state = exitCode === 0 ? ENDED.exec(stdout.trim())?.[1] : undefined;
    if (state !== undefined) return ended(state);
    if (/\bJOB \d+ ON \S+ CANCELLED\b/.test(messages))
      return { is: 'gone', why: 'Slurm stopped the job', isInterrupted: true };
    return { is: 'gone', why: 'Slurm no longer has a record of the job' };
  }

  async cancel(id: string): Promise<void> {
    await this.exec(['scancel', id]);
  }
}

/**
 * Builds the sbatch arguments. The administrator's arguments can override resources, but not the node's required
 * options.
 */
export function buildSbatchArguments(job: BatchSystemJobSpec): string[] {
  const { cores, memoryMb, gpus, walltimeMs } = job;
  const has = (option: RegExp) => job.arguments.some((word) => option.test(word));
  return [
    ...['--ntasks=1', `--cpus-per-task=${Math.ceil(cores)}`],
    ...(memoryMb === undefined || has(/^--mem(=|$|-per-)/) ? [] : [`--mem=${Math.ceil(memoryMb)}M`]),
    // Use --gpus, because an administrator's --gres would replace ours.
    ...(gpus === 0 || has(/^(-G|--gpus|(--gres=)?(\S+,)?gpu(:|$))/) ? [] : [`--gpus=${gpus}`]),
    // Add no margin to the time, because administrators often request exactly a partition's limit.
    ...(walltimeMs === null ? [] : [`--time=${Math.ceil(walltimeMs / 60_000)}`]),
    ...job.arguments,
    ...(job.isBorrowed ? [`--nice=${BORROWED_JOB_NICE}`] : []),
    ...['--parsable', '--no-requeue', `--job-name=${job.name}`, '--chdir=/'],
    ...['output', 'error'].map((stream) => `--${stream}=${job.messages.replaceAll('%', '%%')}`),
    job.script,
  ];
}

function stateOf(state: string, reason: string): JobProcessState {
  // Slurm could not open the file for its messages, so there are no markers to wait for.
  if (state === 'FAILED' && /^(JobLaunchFailure|RaisedSignal:53)/.test(reason))
    return { ...ended(state), isInterrupted: true };
  if (ENDED.test(state)) return ended(state);
  return WAITING.test(state) ? { is: 'queued', why: reason === 'None' ? 'just submitted' : reason } : { is: 'running' };
}

function ended(state: string): TerminatedJobRunState {
  if (state === 'OUT_OF_MEMORY')
    return { is: 'gone', why: 'Slurm killed the job for exceeding its memory limit', failure: 'memory_limit_reached' };
  if (state === 'TIMEOUT' || state === 'DEADLINE') {
    return { is: 'gone', why: 'Slurm killed the job for exceeding its time limit', failure: 'walltime_reached' };
  }
  if (state === 'CANCELLED') return { is: 'gone', why: 'it was cancelled in Slurm', failure: 'unknown_error' };
  const why = `Slurm reported the final state ${state}`;
  // FAILED usually reflects the tool's own exit code, which its wrapper may accept.
  if (state === 'FAILED') return { is: 'gone', why, isUnsuccessful: true };
  return { is: 'gone', why, isInterrupted: state !== 'COMPLETED' };
}
